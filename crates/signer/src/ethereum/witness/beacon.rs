//! Requests to one beacon node. Its answers have no signatures, so they prove nothing.
//!
//! Upstream: `ethereum/beacon-APIs`. All numbers are JSON strings. An empty list of validators means all of them.
//! Lighthouse and Nimbus know the liveness of no epoch before the previous one. Prysm knows the rewards of an epoch
//! only after the next one has ended, and refuses a list with a validator that did not exist then. Prysm 7.1.2 has only
//! version 1 of the proposer duties, which Gloas deprecates. By default, Teku and Grandine refuse to give liveness.

use super::streaks::Liveness;
use super::validator::Validator;
use crate::ethereum::web3signer::answer::prefixed;
use futures::future::join_all;
use interlock_core::{KeyId, PublicKey};
use interlock_host::try_blocking;
use interlock_http::header::{CONTENT_TYPE, HeaderValue};
use interlock_http::{Client, Request, Settings, StatusCode};
use interlock_messages::ethereum::{EthereumEpoch, ForkDate, Network, Slot};
use interlock_witness::address::target_of;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Map, Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

const TIMEOUT: Duration = Duration::from_secs(20);
/// The liveness of one validator has 40 bytes, its reward 130, and its record 500.
const ANSWER_BYTES_MAX: usize = 16 * 1024 * 1024;
/// Public keys in one request, which are 500 kB. The lowest limit of a node is 16 MiB.
const KEYS_AT_ONCE: usize = 5_000;
/// Slots without a block at the end of an epoch, after which a node counts as behind.
const MISSED_SLOTS_MAX: u64 = 4;
/// The first slots of an epoch whose blocks show validators that were live.
const PROBED_SLOTS: u64 = 8;
const TRACKING: &str = "Teku needs --beacon-liveness-tracking-enabled, and Grandine needs --track-liveness";
const MALFORMED: &str = "this is not the answer of a beacon node";

pub(super) type PublicKeys = BTreeMap<KeyId, PublicKey>;
/// What one node shows. A key without a deposit is absent.
pub(super) type Validators = BTreeMap<KeyId, Validator>;

#[derive(Debug)]
pub(crate) struct Beacon {
    pub(super) client: Client,
    /// Each node has its own, so that a wrong index changes only what this node says.
    pub(super) validators: Arc<Validators>,
    /// Whether the node was [`Condition::Sound`] when it gave them.
    pub(super) is_sound: bool,
    /// The newest epochs in a row in which it was not sound, or gave no liveness.
    pub(super) skipped_epochs: usize,
}

/// How far a node is believed.
#[derive(Debug)]
pub(super) enum Condition {
    Sound {
        gloas_epoch: Option<EthereumEpoch>,
    },
    /// It is behind or may follow another chain, for this reason. A slashing or a live validator counts on any chain.
    /// Its other answers do not count.
    Doubtful(String),
}

/// The forks of a node that have a date, by their names.
#[derive(Debug)]
pub(crate) struct Forks {
    pub(crate) genesis_time: u64,
    pub(crate) epochs: BTreeMap<String, EthereumEpoch>,
}

/// What an attestation has earned or cost, in Gwei.
#[derive(Debug, Clone, Copy, Deserialize)]
pub(super) struct Reward {
    validator_index: Text<u64>,
    source: Text<i64>,
    target: Text<i64>,
}

impl Reward {
    /// Whether the chain has the attestation. Without finality, it earns nothing, but only its absence costs.
    pub(super) fn is_included(self) -> bool {
        self.source.0 >= 0 || self.target.0 >= 0
    }
}

/// A number in a JSON string.
#[derive(Debug, Clone, Copy)]
struct Text<T>(T);

impl<'de, T: std::str::FromStr> Deserialize<'de> for Text<T> {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        String::deserialize(deserializer)?.parse().map(Self).map_err(|_| serde::de::Error::custom(MALFORMED))
    }
}

#[derive(Deserialize)]
struct Answer<T> {
    data: T,
}

#[derive(Deserialize)]
struct ValidatorRow {
    index: Text<u64>,
    validator: ValidatorRecord,
}

#[derive(Deserialize)]
struct ValidatorRecord {
    pubkey: String,
    slashed: bool,
    activation_epoch: Text<u64>,
    exit_epoch: Text<u64>,
}

#[derive(Deserialize)]
struct LivenessRow {
    index: Text<u64>,
    is_live: bool,
}

#[derive(Deserialize)]
struct Rewards {
    total_rewards: Vec<Reward>,
}

#[derive(Deserialize)]
struct ProposerRow {
    slot: Text<u64>,
    validator_index: Text<u64>,
}

#[derive(Deserialize)]
struct Signed<T> {
    message: T,
}

/// A block of Gloas.
#[derive(Deserialize)]
struct Block {
    parent_root: String,
    body: BlockBody,
}

#[derive(Deserialize)]
struct BlockBody {
    signed_execution_payload_bid: Signed<Bid>,
}

/// The hashes are those of payloads.
#[derive(Deserialize)]
struct Bid {
    parent_block_hash: String,
    block_hash: String,
}

#[derive(Debug)]
pub(super) struct Header {
    slot: u64,
    root: String,
    pub(super) proposer_index: u64,
}

impl Beacon {
    pub(crate) fn new(url: &str) -> Result<Self, String> {
        Self::with_timeout(url, TIMEOUT)
    }

    pub(super) fn with_timeout(url: &str, timeout: Duration) -> Result<Self, String> {
        let settings = Settings {
            authorities: None,
            certificate: None,
            timeout,
            answer_bytes_max: ANSWER_BYTES_MAX,
            reuse: true,
        };
        let client = Client::new(target_of(url)?, &settings).map_err(|error| error.to_string())?;
        Ok(Self { client, validators: Arc::default(), is_sound: false, skipped_epochs: 0 })
    }

    /// Returns `data` of the answer. With a body, the request is a POST. `None`: the status is 404.
    async fn find<T: DeserializeOwned + Send + 'static>(
        &self,
        path: &str,
        body: Option<Value>,
    ) -> Result<Option<T>, String> {
        let url = format!("/eth/{path}");
        let request = body.map_or(Request::get(&url), |body| Request::post(&url, body.to_string()));
        let request = request.header(CONTENT_TYPE, HeaderValue::from_static("application/json"));
        let answer = self.client.send(request).await.map_err(|error| error.to_string())?;
        if answer.status == StatusCode::NOT_FOUND {
            return Ok(None);
        }
        if !answer.status.is_success() {
            return Err(format!("{url}: status {}", answer.status));
        }

        // A large answer must not delay a signature.
        let body = answer.body.map_err(|error| format!("{url}: {error}"))?;
        let parse = move || serde_json::from_slice::<Answer<T>>(&body).map_err(|_| MALFORMED);
        Ok(Some(try_blocking(parse).await?.data))
    }

    async fn ask<T: DeserializeOwned + Send + 'static>(
        &self,
        path: &str,
        body: Option<Value>,
    ) -> Result<T, String> {
        self.find(path, body).await?.ok_or_else(|| format!("/eth/{path}: status {}", StatusCode::NOT_FOUND))
    }

    /// The Unix time of slot 0, if the node serves this network.
    pub(super) async fn genesis_time(&self, network: &Network) -> Result<u64, String> {
        let genesis: Value = self.ask("v1/beacon/genesis", None).await?;
        if genesis["genesis_validators_root"] != prefixed(&network.genesis_validators_root().0) {
            return Err(format!("its network is not {}", network.name()));
        }
        Ok(number(&genesis["genesis_time"]).ok_or(MALFORMED)?)
    }

    /// Fails if the node serves another network.
    pub(crate) async fn forks(&self, network: &Network) -> Result<Forks, String> {
        let genesis_time = self.genesis_time(network).await?;
        Ok(Forks { genesis_time, epochs: self.fork_epochs().await? })
    }

    async fn fork_epochs(&self) -> Result<BTreeMap<String, EthereumEpoch>, String> {
        let spec: Map<String, Value> = self.ask("v1/config/spec", None).await?;

        let mut epochs = BTreeMap::new();
        for (setting, value) in &spec {
            let Some(name) = setting.strip_suffix("_FORK_EPOCH") else { continue };
            epochs.insert(name.to_owned(), number(value).map(EthereumEpoch).ok_or(MALFORMED)?);
        }
        epochs.retain(|_, epoch| *epoch != EthereumEpoch::NEVER);
        Ok(epochs)
    }

    /// A sound node has the blocks of this network up to the end of the epoch. A node that is behind calls validators
    /// not live, and their duties missed.
    pub(super) async fn condition(&self, network: &Network, epoch: u64) -> Result<Condition, String> {
        let syncing = self.ask::<Value>("v1/node/syncing", None);
        let (genesis, node, forks) = tokio::join!(self.genesis_time(network), syncing, self.fork_epochs());
        genesis?;

        let node = node?;
        let head = number(&node["head_slot"]).ok_or(MALFORMED)?;
        let reached = network.epoch_of(Slot(head.saturating_add(MISSED_SLOTS_MAX)));
        if node["is_syncing"] != false || reached <= EthereumEpoch(epoch) {
            return Ok(Condition::Doubtful(format!("it is behind, at slot {head}")));
        }

        if node["is_optimistic"] == true {
            return Ok(Condition::Doubtful("it is optimistic".to_owned()));
        }
        if node["el_offline"] == true {
            return Ok(Condition::Doubtful("it has lost its execution client".to_owned()));
        }
        let gloas_epoch = match forks {
            Ok(epochs) => epochs.get("GLOAS").copied(),
            Err(error) => return Ok(Condition::Doubtful(error)),
        };

        // A wrong `gloas_epoch` must not exclude all nodes permanently. So the two epochs need not be equal.
        let has_begun = |fork: EthereumEpoch| fork.0 <= epoch.saturating_add(1);
        if let ForkDate::Epoch(ours) = network.gloas()
            && has_begun(ours) != gloas_epoch.is_some_and(has_begun)
        {
            return Ok(Condition::Doubtful(format!("it does not have the Gloas fork at epoch {ours}")));
        }
        Ok(Condition::Sound { gloas_epoch })
    }

    /// Replaces [`Self::validators`]. After an error, there are none.
    pub(super) async fn read_validators(
        &mut self,
        network: &Network,
        epoch: u64,
        keys: &PublicKeys,
    ) -> Result<(), String> {
        self.validators = Arc::default();
        self.is_sound = false;

        // A request for a signature can wait for this, so the questions go out together.
        let (condition, validators) =
            tokio::join!(Box::pin(self.condition(network, epoch)), self.find_validators(keys));
        let condition = condition?;
        self.validators = Arc::new(validators?);
        match condition {
            Condition::Sound { .. } => self.is_sound = true,
            Condition::Doubtful(reason) => {
                tracing::warn!("witness: {} can show only a copy or a slashing: {reason}", self.client);
            }
        }
        Ok(())
    }

    async fn find_validators(&self, keys: &PublicKeys) -> Result<Validators, String> {
        let mut validators = BTreeMap::new();
        let mut keys = keys.iter().peekable();
        while keys.peek().is_some() {
            let some = keys.by_ref().take(KEYS_AT_ONCE);
            let ids: BTreeMap<_, _> = some.map(|(id, key)| (prefixed(key.as_bytes()), *id)).collect();
            let body = json!({ "ids": Vec::from_iter(ids.keys()) });
            let rows: Vec<ValidatorRow> = self.ask("v1/beacon/states/head/validators", Some(body)).await?;

            for ValidatorRow { index: Text(index), validator: record } in rows {
                let validator = Validator {
                    index,
                    activation_epoch: record.activation_epoch.0,
                    exit_epoch: record.exit_epoch.0,
                    is_slashed: record.slashed,
                };
                validators.insert(*ids.get(&record.pubkey).ok_or(MALFORMED)?, validator);
            }
        }
        Ok(validators)
    }

    /// Whether each key was live in an epoch that has ended. Call [`Self::read_validators`] first. A doubtful
    /// node gives only the live keys, so it cannot end a wait.
    pub(super) async fn liveness(
        &self,
        network: &Network,
        epoch: u64,
        keys: &PublicKeys,
    ) -> Result<Liveness, String> {
        let found = self.unchecked_liveness(epoch, keys).await?;
        if self.is_sound && !found.values().any(|is_live| *is_live) {
            self.check_tracking(network, epoch).await?;
        }
        Ok(found)
    }

    /// Fails if the node gives no liveness, or calls none of the proposers of its own blocks live. A node that shows no
    /// block is believed.
    pub(super) async fn check_tracking(&self, network: &Network, epoch: u64) -> Result<(), String> {
        let Slot(first_slot) = network.first_slot_of(EthereumEpoch(epoch));
        let slots = (first_slot..).take(PROBED_SLOTS.min(network.slots_per_epoch()) as usize);
        let headers = join_all(slots.map(|slot| self.header(slot))).await;
        let proposers =
            BTreeSet::from_iter(headers.into_iter().filter_map(|it| Some(it.ok()??.proposer_index)));

        // Each network has validator 0, so the request is never empty.
        let indices = proposers.iter().copied().chain(proposers.is_empty().then_some(0));
        let live = self.live_indices(epoch, indices).await?;
        if proposers.is_empty() || live.values().any(|is_live| *is_live) {
            return Ok(());
        }
        Err(format!("it calls no proposer of epoch {epoch} live, so it may track no liveness; {TRACKING}"))
    }

    async fn live_indices(
        &self,
        epoch: u64,
        indices: impl Iterator<Item = u64>,
    ) -> Result<BTreeMap<u64, bool>, String> {
        let Some(indices) = list(indices) else { return Ok(BTreeMap::new()) };
        let rows = self.ask(&format!("v1/validator/liveness/{epoch}"), Some(indices)).await;
        let rows: Vec<LivenessRow> = rows.map_err(|error| format!("{error}; {TRACKING}"))?;
        Ok(rows.iter().map(|row| (row.index.0, row.is_live)).collect())
    }

    /// The same as [`Self::liveness`], for any epoch. Only the live keys count, because the node may track nothing.
    pub(super) async fn unchecked_liveness(&self, epoch: u64, keys: &PublicKeys) -> Result<Liveness, String> {
        let live =
            self.live_indices(epoch, self.validators.values().map(|validator| validator.index)).await?;
        let is_live = |id| self.validators.get(id).map_or(Some(false), |it| live.get(&it.index).copied());
        let found: Option<Liveness> = keys.keys().map(|id| Some((*id, is_live(id)?))).collect();
        let mut found = found.ok_or("its answer lacks some validators")?;
        found.retain(|_, is_live| *is_live || self.is_sound);
        Ok(found)
    }

    /// By validator index. Some nodes leave out a validator that owed nothing.
    pub(super) async fn rewards(
        &self,
        epoch: u64,
        indices: impl Iterator<Item = u64>,
    ) -> Result<BTreeMap<u64, Reward>, String> {
        let Some(indices) = list(indices) else { return Ok(BTreeMap::new()) };
        let rewards: Rewards =
            self.ask(&format!("v1/beacon/rewards/attestations/{epoch}"), Some(indices)).await?;
        Ok(rewards.total_rewards.into_iter().map(|reward| (reward.validator_index.0, reward)).collect())
    }

    /// Those of the keys that got a reward for their target vote. Only an attestation in a block earns it.
    pub(super) async fn attested(&self, epoch: u64, keys: &[KeyId]) -> Result<Vec<KeyId>, String> {
        let index_of = |key| self.validators.get(key).filter(|it| it.must_attest(epoch)).map(|it| it.index);
        let rewards = self.rewards(epoch, keys.iter().filter_map(index_of)).await?;
        let has_earned = |key| Some(rewards.get(&index_of(key)?)?.target.0 > 0);
        Ok(keys.iter().filter(|key| has_earned(key) == Some(true)).copied().collect())
    }

    /// The index of the proposer of each slot.
    pub(super) async fn proposers(
        &self,
        network: &Network,
        epoch: u64,
    ) -> Result<BTreeMap<u64, u64>, String> {
        let path = |version| format!("{version}/validator/duties/proposer/{epoch}");
        // Nodes have no common status for a version that they lack.
        let rows: Vec<ProposerRow> = match self.ask(&path("v2"), None).await {
            Ok(rows) => rows,
            Err(_) => self.ask(&path("v1"), None).await?,
        };
        let proposers: BTreeMap<_, _> = rows.iter().map(|row| (row.slot.0, row.validator_index.0)).collect();

        // Slot 0 has no proposer.
        let is_whole = proposers.len() as u64 + u64::from(epoch == 0) >= network.slots_per_epoch();
        let is_of_epoch = proposers.keys().all(|slot| network.epoch_of(Slot(*slot)).0 == epoch);
        if is_whole && is_of_epoch { Ok(proposers) } else { Err(MALFORMED.to_owned()) }
    }

    /// `None`: the chain has no block in this slot.
    pub(super) async fn header(&self, slot: u64) -> Result<Option<Header>, String> {
        let found: Option<Value> = self.find(&format!("v1/beacon/headers/{slot}"), None).await?;
        let Some(block) = found.filter(|block| block["canonical"] != false) else { return Ok(None) };
        let root = block["root"].as_str().ok_or(MALFORMED)?.to_owned();
        let proposer_index = number(&block["header"]["message"]["proposer_index"]).ok_or(MALFORMED)?;
        Ok(Some(Header { slot, root, proposer_index }))
    }

    /// Whether the chain has the payload of a block of Gloas: the next block builds on it.
    ///
    /// The request for the envelope cannot show that. A node also keeps an envelope that came too late.
    pub(super) async fn has_payload(&self, network: &Network, header: &Header) -> Result<bool, String> {
        let path = |slot| format!("v2/beacon/blocks/{slot}");
        let block: Signed<Block> = self.ask(&path(header.slot), None).await?;
        let payload = block.message.body.signed_execution_payload_bid.message.block_hash;

        for later in 1..=network.slots_per_epoch() {
            let found = self.find(&path(header.slot.saturating_add(later)), None).await?;
            let Some(Signed::<Block> { message: next }) = found else { continue };
            if next.parent_root != header.root {
                break;
            }
            return Ok(next.body.signed_execution_payload_bid.message.parent_block_hash == payload);
        }
        Err("it shows no next block".to_owned())
    }
}

fn number(value: &Value) -> Option<u64> {
    value.as_str()?.parse().ok()
}

/// `None`: it would be empty.
fn list(indices: impl Iterator<Item = u64>) -> Option<Value> {
    let indices: Vec<String> = indices.map(|index| index.to_string()).collect();
    (!indices.is_empty()).then(|| indices.into())
}

#[cfg(test)]
#[path = "beacon_tests.rs"]
mod tests;
