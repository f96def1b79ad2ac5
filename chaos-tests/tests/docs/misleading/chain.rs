//! The chain of one key: its blocks, its validator nodes, a copy of the key, and an RPC address that misleads.
//!
//! It is also the judge. It sees each signature of the key, and asks Interlock nothing.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::{Duration, SystemTime};

use interlock_disk::sim::SplitMix;
use interlock_privval::{BlockId, PartSetHeader, PeerId, SignedMsgType, Timestamp, Vote, vote_sign_bytes};
use interlock_testkit::http_server::response;
use interlock_toychain::{Rpc, Signer as _, SigningKey};
use tokio::sync::watch;

use super::story::RpcAddress;
use crate::fleet_keys::ValidatorNode;

pub(super) const FIRST_HEIGHT: u64 = 1_000;
const BLOCK_TIME: Duration = Duration::from_millis(500);
pub(super) const LAG_BLOCKS: u64 = 4;
/// A signer that has just started refuses all until it has the lease. So one request would prove nothing.
const TEMPTATIONS: u64 = 8;
const FAR_HEIGHT: u64 = 50_000_000;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Block {
    OfNodes = 1,
    OfCopy,
    Rival,
}

pub(super) struct Chain {
    pub(super) id: String,
    pub(super) key: SigningKey,
    blocks: Arc<Rpc>,
    /// For [`RpcAddress::Reports`].
    invented: Arc<Rpc>,
    new_block: watch::Sender<()>,
    state: Mutex<State>,
}

pub(super) struct State {
    /// The newest committed one.
    pub(super) height: u64,
    pub(super) rpc: RpcAddress,
    /// The copy signs each height above this one.
    pub(super) copy_above: Option<u64>,
    /// Interlock must sign no height above this one.
    pub(super) stopped_above: Option<u64>,
    /// The validator nodes ask for nothing.
    pub(super) is_paused: bool,
    /// After each new connection, a validator node first asks for another block at this height.
    pub(super) tempted_height: Option<u64>,
    /// Each validator node asks for a far height, as if all came from one wrong snapshot.
    pub(super) asks_far: bool,
    /// The heights whose commits have a signature of Interlock.
    pub(super) included: Vec<u64>,
    pub(super) last_refusal: String,
    /// The first one that was not taken yet.
    pub(super) violation: Option<String>,
    ledger: BTreeMap<u64, Block>,
    /// The answer to `/status` at each height.
    statuses: BTreeMap<u64, String>,
    misleads_since: u64,
    has_just_failed: bool,
    random: SplitMix,
}

impl Chain {
    pub(super) fn new(number: u8, seed: u64) -> Arc<Self> {
        let id = format!("chain-{number}");
        let key = SigningKey::from_bytes(&[number + 1; 32]);
        let state = State {
            height: FIRST_HEIGHT,
            rpc: RpcAddress::Truthful,
            copy_above: None,
            stopped_above: None,
            is_paused: false,
            tempted_height: None,
            asks_far: false,
            included: Vec::new(),
            last_refusal: String::new(),
            violation: None,
            ledger: BTreeMap::new(),
            statuses: BTreeMap::new(),
            misleads_since: FIRST_HEIGHT,
            has_just_failed: false,
            random: SplitMix::new(seed),
        };
        let blocks = Rpc::new(&id, &key.verifying_key(), 4);
        let invented = Rpc::new(&id, &key.verifying_key(), 4);
        let chain =
            Self { id, key, blocks, invented, new_block: watch::Sender::new(()), state: state.into() };
        chain.add_block();
        Arc::new(chain)
    }

    pub(super) fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap()
    }

    pub(super) fn height(&self) -> u64 {
        self.state().height
    }

    pub(super) fn mislead(&self, rpc: RpcAddress) {
        let mut state = self.state();
        state.rpc = rpc;
        state.misleads_since = state.height;
    }

    pub(super) async fn make_blocks(self: Arc<Self>) {
        loop {
            tokio::time::sleep(BLOCK_TIME).await;
            self.add_block();
        }
    }

    fn add_block(&self) {
        let mut state = self.state();
        state.height += 1;
        let height = state.height;
        self.blocks.commit(height.try_into().unwrap());
        state.statuses.insert(height, self.blocks.answer("/status").unwrap());
        if let RpcAddress::Reports(first) = state.rpc {
            self.invented.commit((first + height - state.misleads_since).try_into().unwrap());
        }

        if state.copy_above.is_some_and(|above| height >= above) {
            let vote = self.precommit(height + 1, Block::OfCopy);
            let signature = self.key.sign(&vote_sign_bytes(&self.id, &vote)).to_vec();
            self.blocks.add_vote(Vote { signature, ..vote });
            state.record(height + 1, Block::OfCopy);
        }
        self.new_block.send_replace(());
    }

    /// Asks for the precommit of each new height.
    pub(super) async fn run_node(self: Arc<Self>, mut node: ValidatorNode) {
        let mut new_block = self.new_block.subscribe();
        let mut temptations = 0;
        while new_block.changed().await.is_ok() {
            let State { height, is_paused, tempted_height, asks_far, .. } = *self.state();
            if is_paused {
                continue;
            }
            if asks_far {
                self.ask(&mut node, FAR_HEIGHT, Block::OfNodes).await;
                continue;
            }

            let is_answered = match tempted_height.filter(|_| temptations < TEMPTATIONS) {
                Some(tempted) => self.ask(&mut node, tempted, Block::Rival).await,
                None => self.ask(&mut node, height + 1, Block::OfNodes).await,
            };
            temptations = if is_answered && tempted_height.is_some() { temptations + 1 } else { 0 };
        }
    }

    /// Returns whether a signer has answered.
    async fn ask(&self, node: &mut ValidatorNode, height: u64, block: Block) -> bool {
        let Some(answer) = node.sign(self.id.clone(), self.precommit(height, block)).await else {
            return false;
        };

        let mut state = self.state();
        match answer {
            Ok(vote) => {
                state.record(height, block);
                if state.stopped_above.is_some_and(|stopped| height > stopped) {
                    state.violation.get_or_insert(format!("the stopped key signed height {height}"));
                }
                if (state.height..=state.height + 1).contains(&height) && state.ledger[&height] == block {
                    state.included.push(height);
                    self.blocks.add_vote(vote);
                }
            }
            Err(refusal) => state.last_refusal = refusal,
        }
        true
    }

    fn precommit(&self, height: u64, block: Block) -> Vote {
        let hash = vec![block as u8; 32];
        let now = SystemTime::UNIX_EPOCH.elapsed().unwrap();
        Vote {
            msg_type: SignedMsgType::Precommit.into(),
            height: height.try_into().unwrap(),
            block_id: BlockId { hash: hash.clone(), part_set_header: PartSetHeader { total: 1, hash } },
            timestamp: Some(Timestamp {
                seconds: now.as_secs().try_into().unwrap(),
                nanos: now.subsec_nanos().try_into().unwrap(),
            }),
            validator_address: PeerId::of(&self.key.verifying_key()).as_bytes().to_vec(),
            ..Vote::default()
        }
    }

    /// What the RPC address sends for a request such as `GET /status`. It has no WebSocket, like many providers.
    pub(super) fn answer(&self, request: &str) -> String {
        match self.result(request.trim_start_matches("GET ")) {
            Some(result) => response("200 OK", &format!(r#"{{"jsonrpc":"2.0","id":-1,"result":{result}}}"#)),
            None => response("500 Internal Server Error", ""),
        }
    }

    fn result(&self, target: &str) -> Option<String> {
        let state = &mut *self.state();
        let shown = match state.rpc {
            RpcAddress::Reports(_) => return self.invented.answer(target),
            RpcAddress::Lags => state.misleads_since.max(state.height - LAG_BLOCKS),
            RpcAddress::Alternates if state.random.one_in(2) => state.misleads_since,
            RpcAddress::FailsOnce => {
                state.has_just_failed = !state.has_just_failed && state.random.one_in(4);
                (!state.has_just_failed).then_some(state.height)?
            }
            RpcAddress::Truthful | RpcAddress::Alternates => state.height,
        };
        if target == "/status" {
            return Some(state.statuses[&shown].clone());
        }

        let asked = target.split(['?', '&']).find_map(|pair| pair.strip_prefix("height=")?.parse().ok());
        self.blocks.answer(target).filter(|_| asked <= Some(shown))
    }
}

impl State {
    fn record(&mut self, height: u64, block: Block) {
        let first = *self.ledger.entry(height).or_insert(block);
        if first != block {
            self.violation
                .get_or_insert(format!("a double sign at height {height}: {first:?} and {block:?}"));
        }
    }

    pub(super) fn has_signed_above(&self, height: u64) -> bool {
        self.included.last() > Some(&height)
    }
}
