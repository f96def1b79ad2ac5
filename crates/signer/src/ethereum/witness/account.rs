//! Reads which duties the validators have done, from the last epoch that the guard cluster has recorded.
//!
//! A node may need a minute for the rewards of one epoch. So this is a task of its own, and delays no other check.

use super::Witness;
use super::beacon::{Beacon, Condition, PublicKeys, Validators};
use super::poll::Poll;
use interlock_core::KeyId;
use interlock_core::events::{Absence, EpochClock, EpochNote, Proposal, ValidatorDuties};
use interlock_messages::ethereum::{EthereumEpoch, Network, Slot};
use interlock_proto::v1::witness_request::Seen;
use interlock_proto::{WITNESSED_MAX, epoch_to_wire};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::sync::watch;

const TIMEOUT: Duration = Duration::from_secs(120);
/// For each old epoch, a node must build an old state, while it serves its validators. These are 7 hours on mainnet.
const READ_BACK_MAX: u64 = 64;

/// The validators of this signer, after one epoch has ended.
#[derive(Debug)]
pub(super) struct Roster {
    pub(super) network: Network,
    pub(super) ended_epoch: u64,
    pub(super) keys: Vec<KeyId>,
    /// What each node shows, in the order of `beacon_nodes`. `None`: it has failed, or is doubtful.
    views: Vec<Option<Arc<Validators>>>,
    /// See [`interlock_proto::v1::WitnessResponse::next_epoch`].
    pub(super) next_epoch: Option<u64>,
}

impl Roster {
    pub(super) fn new(network: &Network, ended_epoch: u64, keys: &PublicKeys, nodes: &[Beacon]) -> Self {
        Self {
            network: network.clone(),
            ended_epoch,
            keys: keys.keys().copied().collect(),
            views: nodes.iter().map(|node| node.is_sound.then(|| Arc::clone(&node.validators))).collect(),
            next_epoch: None,
        }
    }
}

/// The duties of one epoch.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Reading {
    pub(super) note: EpochNote,
    /// Two nodes agree on each duty, or only one node is configured.
    pub(super) is_confirmed: bool,
}

/// What became of one slot.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum SlotOutcome {
    Made(KeyId),
    /// The chain lacks the block, or its payload.
    Missed(KeyId),
    NotOurs,
}

#[derive(Debug)]
struct Source {
    node: Beacon,
    /// By epoch and slot. Some nodes know the proposers only during their epoch.
    proposers: BTreeMap<u64, BTreeMap<u64, u64>>,
}

#[derive(Debug)]
pub(super) struct Accountant {
    sources: Vec<Source>,
    /// The last recorded epoch, if the nodes differed about a key. The account of that key stays behind. Without this,
    /// all old epochs would be read again and again.
    disputed_epoch: Option<u64>,
}

impl Accountant {
    pub(super) fn new(urls: &[String]) -> Result<Self, String> {
        let source = |url: &String| {
            Ok(Source { node: Beacon::with_timeout(url, TIMEOUT)?, proposers: BTreeMap::new() })
        };
        let sources = urls.iter().map(source).collect::<Result<_, String>>()?;
        Ok(Self { sources, disputed_epoch: None })
    }

    pub(super) async fn run(
        mut self,
        witness: Arc<Witness>,
        mut rosters: watch::Receiver<Option<Arc<Roster>>>,
    ) {
        while rosters.changed().await.is_ok() {
            let Some(roster) = rosters.borrow_and_update().clone() else { continue };
            self.remember_proposers(&roster).await;

            // An attestation can be included until the end of the next epoch.
            let Some(newest) = roster.ended_epoch.checked_sub(1) else { continue };
            let Some(Reading { note, is_confirmed }) = self.read(&roster, newest).await else {
                witness.unread_epochs.fetch_add(1, Ordering::Relaxed);
                continue;
            };
            if is_confirmed {
                witness.unread_epochs.store(0, Ordering::Relaxed);
            } else {
                witness.unread_epochs.fetch_add(1, Ordering::Relaxed);
            }
            if let Err(error) = self.record(&witness, &roster, note).await {
                tracing::warn!("witness: cannot record epoch {newest}: {error}");
            }
        }
    }

    async fn remember_proposers(&mut self, roster: &Roster) {
        let present = roster.ended_epoch.saturating_add(1);
        for (source, view) in self.sources.iter_mut().zip(&roster.views) {
            source.proposers.retain(|epoch, _| epoch.saturating_add(READ_BACK_MAX + 2) >= present);
            if view.is_some()
                && let Ok(proposers) = source.node.proposers(&roster.network, present).await
            {
                source.proposers.insert(present, proposers);
            }
        }
    }

    /// A node has just answered about the newest epoch. So an older one that fails is pruned, and stays unknown.
    async fn record(&mut self, witness: &Witness, roster: &Roster, newest: EpochNote) -> Result<(), String> {
        let next_epoch = roster.next_epoch.max(self.disputed_epoch.map(|epoch| epoch.saturating_add(1)));
        let first = next_epoch.unwrap_or(newest.epoch).max(newest.epoch.saturating_sub(READ_BACK_MAX));
        for epoch in first..newest.epoch {
            if let Some(reading) = self.read(roster, epoch).await {
                send(witness, &reading.note).await?;
            }
        }
        send(witness, &newest).await?;
        self.disputed_epoch = (newest.validators.len() < roster.keys.len()).then_some(newest.epoch);
        Ok(())
    }

    /// Asks one sound node after the other about the duties that are still open. The note lacks a key whose attestation
    /// stays unknown. `None`: no node gives the attestations.
    pub(super) async fn read(&self, roster: &Roster, epoch: u64) -> Option<Reading> {
        let network = &roster.network;
        let Slot(first_slot) = network.first_slot_of(EthereumEpoch(epoch));
        let slots = Vec::from_iter(first_slot..first_slot.saturating_add(network.slots_per_epoch()));
        let mut attestations = Poll::new(&roster.keys);
        let mut proposals = Poll::new(&slots);

        for (source, view) in self.sources.iter().zip(&roster.views) {
            let Some(validators) = view else { continue };
            let warn = |what: &str, error: String| {
                tracing::warn!("witness: no {what} of epoch {epoch} from {}: {error}", source.node.client);
            };
            let has_gloas = match source.node.condition(network, epoch.saturating_add(1)).await {
                Ok(Condition::Sound { gloas_epoch }) => gloas_epoch.is_some_and(|fork| fork.0 <= epoch),
                Ok(Condition::Doubtful(error)) | Err(error) => {
                    warn("duties", error);
                    continue;
                }
            };

            let reader = Reader { source, network, validators, epoch, has_gloas };
            match reader.attestations(&attestations.open()).await {
                Ok(answers) => attestations.add(answers),
                Err(error) => warn("duties", error),
            }
            match reader.proposals(&proposals.open()).await {
                Ok(answers) => proposals.add(answers),
                Err(error) => warn("proposals", error),
            }
            if attestations.open().is_empty() && proposals.open().is_empty() {
                break;
            }
        }
        if !attestations.has_answers() {
            return None;
        }

        let (keys, slots) = (attestations.open(), proposals.open());
        let is_confirmed = self.sources.len() == 1 || (keys.is_empty() && slots.is_empty());
        if !is_confirmed {
            let first_key = keys.first().map(ToString::to_string);
            tracing::warn!(
                first_key,
                first_slot = slots.first(),
                "witness: no two beacon nodes agree on {} attestation(s) and {} slot(s) of epoch {epoch}",
                keys.len(),
                slots.len()
            );
        }
        Some(Reading { note: note_of(roster, epoch, &attestations, &proposals)?, is_confirmed })
    }
}

/// `None`: the time of the network is unknown.
fn note_of(
    roster: &Roster,
    epoch: u64,
    attestations: &Poll<'_, KeyId, Option<Absence>>,
    proposals: &Poll<'_, u64, SlotOutcome>,
) -> Option<EpochNote> {
    let mut by_key: BTreeMap<KeyId, Vec<Proposal>> = BTreeMap::new();
    let mut has_proposals = true;
    for &slot in proposals.duties {
        let mut add = |key, is_made| by_key.entry(key).or_default().push(Proposal { slot, is_made });
        match proposals.result(slot) {
            Some(SlotOutcome::Made(key)) => add(key, true),
            Some(SlotOutcome::Missed(key)) => add(key, false),
            Some(SlotOutcome::NotOurs) => {}
            None => has_proposals = false,
        }
    }

    let duties = |&key: &KeyId| {
        let absence = attestations.result(key)?;
        Some(ValidatorDuties { key, absence, proposals: by_key.remove(&key).unwrap_or_default() })
    };
    let validators = roster.keys.iter().filter_map(duties).collect();
    let network = &roster.network;
    let clock = EpochClock {
        genesis_seconds: network.time_of(EthereumEpoch::GENESIS)?,
        epoch_ms: network.epoch_ms(),
        slots_per_epoch: network.slots_per_epoch(),
    };
    Some(EpochNote { clock, epoch, has_proposals, validators })
}

/// Reads one epoch from one node. It uses nothing that another node has said.
struct Reader<'a> {
    source: &'a Source,
    network: &'a Network,
    validators: &'a Validators,
    epoch: u64,
    has_gloas: bool,
}

impl Reader<'_> {
    async fn attestations(&self, keys: &[KeyId]) -> Result<BTreeMap<KeyId, Option<Absence>>, String> {
        let owing =
            keys.iter().filter_map(|key| self.validators.get(key)).filter(|it| it.must_attest(self.epoch));
        let rewards = self.source.node.rewards(self.epoch, owing.map(|validator| validator.index)).await?;

        let mut answers = BTreeMap::new();
        for key in keys {
            let absence = match self.validators.get(key) {
                Some(validator) if validator.must_attest(self.epoch) => {
                    let reward = rewards.get(&validator.index).ok_or("its answer lacks some validators")?;
                    (!reward.is_included()).then_some(Absence::Missed)
                }
                Some(validator) if self.epoch >= validator.exit_epoch => Some(Absence::Exited),
                _ => Some(Absence::Pending),
            };
            answers.insert(*key, absence);
        }
        Ok(answers)
    }

    /// Leaves out a slot that the node cannot show.
    async fn proposals(&self, slots: &[u64]) -> Result<BTreeMap<u64, SlotOutcome>, String> {
        let proposers = match self.source.proposers.get(&self.epoch) {
            Some(known) => known.clone(),
            None => self.source.node.proposers(self.network, self.epoch).await?,
        };
        let indices = BTreeSet::from_iter(proposers.values());
        let ours = self
            .validators
            .iter()
            .filter(|(_, it)| indices.contains(&it.index) && it.must_attest(self.epoch));
        let keys: BTreeMap<u64, KeyId> = ours.map(|(key, validator)| (validator.index, *key)).collect();

        let mut answers = BTreeMap::new();
        for &slot in slots {
            let outcome = match proposers.get(&slot).and_then(|index| keys.get_key_value(index)) {
                Some((&index, &key)) => self.proposal(slot, index, key).await,
                None => Ok(SlotOutcome::NotOurs),
            };
            match outcome {
                Ok(outcome) => {
                    answers.insert(slot, outcome);
                }
                Err(error) => {
                    tracing::warn!(
                        "witness: no proposal of slot {slot} from {}: {error}",
                        self.source.node.client
                    );
                }
            }
        }
        Ok(answers)
    }

    async fn proposal(&self, slot: u64, index: u64, key: KeyId) -> Result<SlotOutcome, String> {
        let Some(header) = self.source.node.header(slot).await? else { return Ok(SlotOutcome::Missed(key)) };
        // With another author, a reorganization has changed the duties.
        if header.proposer_index != index {
            return Ok(SlotOutcome::NotOurs);
        }
        if self.has_gloas && !self.source.node.has_payload(self.network, &header).await? {
            return Ok(SlotOutcome::Missed(key));
        }
        Ok(SlotOutcome::Made(key))
    }
}

async fn send(witness: &Witness, note: &EpochNote) -> Result<(), String> {
    for some in note.validators.chunks(WITNESSED_MAX) {
        let part = EpochNote { validators: some.to_vec(), ..*note };
        witness.call(Seen::Epoch(epoch_to_wire(&part))).await?.ok_or("the guard cluster refuses it")?;
    }
    Ok(())
}
