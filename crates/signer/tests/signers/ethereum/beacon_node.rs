//! A stand-in beacon node with epochs of one second and eight slots, on loopback.
//!
//! It follows `ethereum/beacon-APIs`, and these habits of clients: Lighthouse (`http_api`, `validator_seen_at_epoch`)
//! knows the liveness of no epoch before the previous one, counts an aggregate as live, and answers "not live" while it
//! syncs. Prysm (`rpc/eth/validator`, `rpc/eth/rewards`) refuses an empty list for liveness, and has rewards only two
//! epochs later. Release 7.1.2 lacks version 2 of the proposer duties. Teku has no reward for a validator that owed
//! nothing. A slot without a block has status 404.

use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;

pub(super) const NETWORK: &str = "PRESET_BASE: mainnet\nSLOTS_PER_EPOCH: 8\nSLOT_DURATION_MS: 125\n\
                                  GENESIS_FORK_VERSION: '0x00000000'\nCAPELLA_FORK_VERSION: '0x03000000'\n";
const GENESIS_TIME: u64 = 1_700_000_000;

pub(super) fn epoch_now() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_secs() - GENESIS_TIME
}

#[derive(Default, Clone)]
pub(super) struct View {
    pub(super) root: String,
    /// Public keys, by index.
    pub(super) validators: Vec<String>,
    /// Indices that attest in each epoch.
    pub(super) attesting: BTreeSet<usize>,
    /// Indices that only aggregate.
    pub(super) aggregating: BTreeSet<usize>,
    pub(super) slashed: BTreeSet<usize>,
    /// By index.
    pub(super) exit_epochs: BTreeMap<usize, u64>,
    /// Indices whose blocks have no payload.
    pub(super) losing_payloads: BTreeSet<usize>,
    pub(super) is_syncing: bool,
    pub(super) is_optimistic: bool,
    pub(super) el_offline: bool,
    pub(super) slots_behind: u64,
    /// A path with one of these parts gets this status.
    pub(super) refused: Vec<(&'static str, u16)>,
    /// The next request whose path has this part gets status 503.
    pub(super) fails_once: Option<&'static str>,
    /// The present epoch. `None`: that of the clock.
    pub(super) epoch: Option<u64>,
    /// The answer to each request for liveness, instead of the true one.
    pub(super) liveness: Option<Value>,
    /// How long each answer about liveness takes.
    pub(super) liveness_takes: Duration,
    /// How long each other answer takes.
    pub(super) others_take: Duration,
    /// It calls no validator live.
    pub(super) tracks_nothing: bool,
    /// `None`: the fork has no date.
    pub(super) gloas_epoch: Option<u64>,
    pub(super) heze_epoch: Option<u64>,
    /// The paths of all requests.
    pub(super) asked: Vec<String>,
}

pub(super) struct BeaconNode {
    pub(super) url: String,
    pub(super) view: Arc<interlock_host::Mutex<View>>,
    _server: JoinSet<()>,
}

impl BeaconNode {
    pub(super) async fn start(root: &str, validators: Vec<String>) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        let view = View { root: format!("0x{root}"), validators, ..View::default() };
        let view = Arc::new(interlock_host::Mutex::new(view));
        let served = Arc::clone(&view);
        let server = JoinSet::from_iter([async move {
            let mut connections = JoinSet::new();
            while let Ok((stream, _)) = listener.accept().await {
                let served = Arc::clone(&served);
                connections.spawn(async move { serve(stream, &served).await });
            }
        }]);
        Self { url, view, _server: server }
    }

    /// Number of requests whose path has this part.
    pub(super) fn asked(&self, part: &str) -> usize {
        self.view.lock().asked.iter().filter(|path| path.contains(part)).count()
    }
}

async fn serve(stream: TcpStream, view: &interlock_host::Mutex<View>) -> std::io::Result<()> {
    let mut stream = BufReader::new(stream);
    let mut head = String::new();
    while stream.read_line(&mut head).await? > 2 {}
    let length = head.lines().find_map(|line| line.strip_prefix("content-length: ")?.parse().ok());
    let mut body = vec![0; length.unwrap_or(0)];
    stream.read_exact(&mut body).await?;
    let path = head.split(' ').nth(1).unwrap_or_default();
    let delay = if path.contains("liveness") { view.lock().liveness_takes } else { view.lock().others_take };
    tokio::time::sleep(delay).await;
    let (status, answer) = match view.lock().answer(path, &serde_json::from_slice(&body).unwrap_or_default())
    {
        Ok(data) => (200, json!({"execution_optimistic": false, "data": data}).to_string()),
        Err(status) => (status, json!({"code": status, "message": "refused"}).to_string()),
    };
    let head =
        format!("HTTP/1.1 {status} X\r\nConnection: close\r\nContent-Length: {}\r\n\r\n", answer.len());
    stream.write_all((head + &answer).as_bytes()).await
}

impl View {
    fn answer(&mut self, path: &str, body: &Value) -> Result<Value, u16> {
        self.asked.push(path.to_owned());
        if self.fails_once.take_if(|part| path.contains(*part)).is_some() {
            return Err(503);
        }
        let texts =
            |list: &Value| serde_json::from_value::<BTreeSet<String>>(list.clone()).map_err(|_| 400_u16);
        let attests = |index: &str| !self.is_syncing && self.attesting.contains(&index.parse().unwrap());
        if let Some((_, status)) = self.refused.iter().find(|(part, _)| path.contains(part)) {
            return Err(*status);
        }
        let now = self.epoch.unwrap_or_else(epoch_now);
        let (route, last) = path.strip_prefix("/eth/").and_then(|it| it.rsplit_once('/')).ok_or(404_u16)?;
        Ok(match (route, last, last.parse::<u64>()) {
            ("v1/beacon", "genesis", _) => {
                json!({"genesis_time": GENESIS_TIME.to_string(), "genesis_validators_root": self.root})
            }
            ("v1/config", "spec", _) => {
                let [gloas, heze] = [self.gloas_epoch, self.heze_epoch].map(|it| it.unwrap_or(u64::MAX).to_string());
                json!({"FULU_FORK_EPOCH": "5", "EIP7594_FORK_EPOCH": "5", "GLOAS_FORK_EPOCH": gloas, "HEZE_FORK_EPOCH": heze})
            }
            ("v1/node", "syncing", _) => {
                json!({
                    "head_slot": (now * 8 - self.slots_behind).to_string(), "is_syncing": self.is_syncing,
                    "is_optimistic": self.is_optimistic, "el_offline": self.el_offline,
                })
            }
            ("v1/beacon/states/head", "validators", _) => {
                let ids = texts(&body["ids"])?;
                let found = self.validators.iter().enumerate().filter(|(_, key)| ids.contains(*key));
                let row = |(index, key): (usize, &String)| {
                    let (slashed, exit) = (self.slashed.contains(&index), self.exit_epoch(index).to_string());
                    let validator = json!({"pubkey": key, "slashed": slashed, "activation_epoch": "0", "exit_epoch": exit});
                    json!({"index": index.to_string(), "validator": validator})
                };
                found.map(row).collect()
            }
            ("v1/validator/liveness", _, Ok(epoch))
                if epoch.abs_diff(now) <= 1 && *body != json!([]) =>
            {
                let aggregates = |index: &str| self.aggregating.contains(&index.parse().unwrap());
                let is_live = |index: &str| !self.tracks_nothing && (attests(index) || aggregates(index));
                let all =
                    texts(body)?.iter().map(|it| json!({"index": it, "is_live": is_live(it)})).collect();
                self.liveness.clone().unwrap_or(all)
            }
            ("v1/beacon/rewards/attestations", _, Ok(epoch)) if epoch + 2 <= now => {
                let reward = |index: String| {
                    let gwei = if attests(&index) { "5000" } else { "-5000" };
                    json!({"validator_index": index, "source": gwei, "target": gwei})
                };
                let owing = texts(body)?.into_iter().filter(|it| epoch < self.exit_epoch(it.parse().unwrap()));
                json!({"ideal_rewards": [], "total_rewards": owing.map(reward).collect::<Value>()})
            }
            // The validators 0 to 7 take turns.
            ("v1/validator/duties/proposer" | "v2/validator/duties/proposer", _, Ok(epoch)) => (0..8)
                .map(|index| json!({"slot": (epoch * 8 + index).to_string(), "validator_index": index.to_string()}))
                .collect(),
            ("v1/beacon/headers" | "v2/beacon/blocks", _, Ok(slot)) if !self.has_block(slot) => return Err(404),
            ("v1/beacon/headers", _, Ok(slot)) => {
                let header = json!({"message": {"proposer_index": (slot % 8).to_string()}});
                json!({"root": format!("{slot:#066x}"), "canonical": true, "header": header})
            }
            ("v2/beacon/blocks", _, Ok(slot)) => self.block(slot),
            _ => return Err(400),
        })
    }

    fn has_block(&self, slot: u64) -> bool {
        !self.is_syncing && self.attesting.contains(&(slot as usize % 8))
    }

    /// The root of a block and the hash of its payload are its slot.
    fn block(&self, slot: u64) -> Value {
        let earlier = (slot - 8..slot).rev().filter(|slot| self.has_block(*slot));
        let full = earlier.clone().find(|slot| !self.losing_payloads.contains(&(*slot as usize % 8)));
        let [parent, full, own] =
            [earlier.max(), full, Some(slot)].map(|it| format!("{:#066x}", it.unwrap_or(0)));

        let bid = json!({"message": {"parent_block_hash": full, "block_hash": own}});
        let has_gloas = self.gloas_epoch.is_some_and(|fork| fork <= slot / 8);
        let body = if has_gloas { json!({"signed_execution_payload_bid": bid}) } else { json!({}) };
        json!({"message": {"parent_root": parent, "body": body}})
    }

    fn exit_epoch(&self, index: usize) -> u64 {
        self.exit_epochs.get(&index).copied().unwrap_or(u64::MAX)
    }
}
