//! Validator clients of Ethereum: one for each signer, on a host of its own, with the same keys and so the same duties
//! at the same time. Each has its own beacon node, and these do not always agree.

use crate::hosts::{Votes, now};
use crate::plan::{Plan, client_host};
use interlock_disk::sim::SplitMix;
use interlock_http::{Client as Http, Request, Settings, StatusCode};
use interlock_testkit::ethereum::{
    Attestation, Block, MAINNET_ROOT, SLOTS_PER_EPOCH, selection_proof, sign_path,
};
use std::cell::RefCell;
use std::collections::BTreeSet;
use std::pin::Pin;
use std::rc::Rc;
use std::time::Duration;

/// Where signers of Ethereum keys are asked.
pub(crate) const PORT: u16 = 9000;
/// Each validator votes once in an epoch.
const EPOCH: Duration = Duration::from_millis(500);
/// Heights of the CometBFT chains here that pass in an epoch.
const HEIGHTS_PER_EPOCH: u64 = 2;
const FIRST_EPOCH: u64 = 10;
/// As long as the most impatient client waits.
const TIMEOUT: Duration = Duration::from_secs(3);
/// After these pauses Nimbus asks again. Other clients do not.
const AGAIN: [Duration; 2] = [Duration::from_millis(10), Duration::from_millis(100)];
/// The least epochs in which each validator must have voted.
const VOTES_MIN: usize = 10;
const ANSWER_BYTES_MAX: usize = 64 * 1024;

/// What came of the duties, for all clients together.
#[derive(Debug, Default)]
pub(crate) struct Duties {
    /// Of each validator, the epochs with a vote.
    voted: Vec<BTreeSet<u64>>,
    /// How many votes each client got. One signer that never came back must show, though the other signs everything.
    of_client: Vec<u64>,
    blocks: u64,
    /// The newest epoch in which a client asked for something.
    pub(crate) newest_epoch: u64,
    /// Requests that were refused because of what was signed before.
    pub(crate) refused: u64,
    proofs: u64,
    /// Of any validator, by epoch.
    pub(crate) votes: Votes,
}

impl Duties {
    pub(crate) fn of(plan: &Plan) -> Rc<RefCell<Duties>> {
        let (voted, of_client) = (vec![BTreeSet::new(); plan.validators], vec![0; plan.clients()]);
        Rc::new(RefCell::new(Duties { voted, of_client, ..Duties::default() }))
    }

    fn note(&mut self, client: usize, validator: usize, work: Work, status: StatusCode) {
        match (status, work) {
            (StatusCode::OK, Work::Vote { epoch }) => {
                self.voted[validator].insert(epoch);
                self.votes.signed(epoch);
                self.of_client[client] += 1;
            }
            (StatusCode::OK, Work::Block) => self.blocks += 1,
            (StatusCode::OK, Work::SelectionProof) => self.proofs += 1,
            (StatusCode::PRECONDITION_FAILED, _) => self.refused += 1,
            _ => {}
        }
    }

    /// What happened too seldom for a world with validators.
    pub(crate) fn missing(&self) -> Option<String> {
        let least = self.voted.iter().map(BTreeSet::len).min()?;
        let Self { refused, proofs, blocks, .. } = self;
        let is_enough = least >= VOTES_MIN && [refused, proofs, blocks].iter().all(|count| **count > 0);
        (!is_enough).then(|| {
            format!(
                "a validator voted in {least} epochs; {refused} refusals, {proofs} selection proofs and {blocks} blocks"
            )
        })
    }

    /// For how many heights each validator voted, and how many votes each client got.
    pub(crate) fn voted(&self) -> impl Iterator<Item = u64> {
        let heights = self.voted.iter().map(|epochs| epochs.len() as u64 * HEIGHTS_PER_EPOCH);
        heights.chain(self.of_client.iter().copied())
    }
}

/// One client.
#[derive(Clone)]
pub(crate) struct ClientHost {
    pub(crate) name: String,
    /// Its beacon node is never behind or on a fork, and an epoch is this long. `None`: the usual client.
    pub(crate) steady_epoch: Option<Duration>,
    number: usize,
    seed: u64,
    signer: String,
    /// Public keys, in hex.
    keys: Rc<Vec<String>>,
    duties: Rc<RefCell<Duties>>,
}

/// What a validator is to sign.
#[derive(Debug, Clone, Copy)]
enum Work {
    Vote { epoch: u64 },
    Block,
    SelectionProof,
}

/// One request.
struct Duty {
    validator: usize,
    work: Work,
    body: String,
}

impl ClientHost {
    pub(crate) fn all(
        plan: &Plan,
        keys: impl Iterator<Item = String>,
        duties: &Rc<RefCell<Duties>>,
    ) -> Vec<ClientHost> {
        let keys = Rc::new(keys.collect());
        let one = |number| ClientHost {
            name: client_host(number),
            steady_epoch: None,
            number,
            seed: plan.seed,
            signer: plan.signer_of_client(number),
            keys: Rc::clone(&keys),
            duties: Rc::clone(duties),
        };
        (0..plan.clients()).map(one).collect()
    }

    /// What the host runs. A client is never restarted.
    pub(crate) fn process(&self) -> impl Fn() -> Pin<Box<dyn Future<Output = turmoil::Result>>> + use<> {
        let client = self.clone();
        move || Box::pin(client.clone().run())
    }

    async fn run(self) -> turmoil::Result {
        let settings = Settings {
            authorities: None,
            certificate: None,
            timeout: TIMEOUT,
            answer_bytes_max: ANSWER_BYTES_MAX,
            reuse: true,
        };
        let http = Rc::new(Http::new(format!("http://{}:{PORT}", self.signer).parse()?, &settings)?);
        let mut epochs = tokio::time::interval(self.steady_epoch.unwrap_or(EPOCH));
        for epoch in FIRST_EPOCH..=u64::MAX {
            epochs.tick().await;
            self.duties.borrow_mut().newest_epoch = epoch;
            self.duties.borrow().votes.began(epoch, now());
            for duty in self.duties_of(epoch) {
                tokio::task::spawn_local(self.clone().fulfil(Rc::clone(&http), duty));
            }
        }
        Ok(())
    }

    fn duties_of(&self, epoch: u64) -> Vec<Duty> {
        let (seen, slot) = (self.vote(epoch), epoch * SLOTS_PER_EPOCH);
        let (work, body) = (Work::Vote { epoch: seen.target.0 }, seen.request(MAINNET_ROOT).to_string());
        let vote = |validator| Duty { validator, work, body: body.clone() };
        let mut duties: Vec<Duty> = (0..self.keys.len()).map(vote).collect();
        let proposer = epoch / 2 % self.keys.len() as u64;
        let (work, request) = if epoch.is_multiple_of(2) {
            // Each client gets a block of its own.
            let block = Block { slot, proposer, parent: self.number as u8 };
            (Work::Block, block.request(MAINNET_ROOT))
        } else {
            (Work::SelectionProof, selection_proof(slot, MAINNET_ROOT))
        };
        duties.push(Duty { validator: proposer as usize, work, body: request.to_string() });
        duties
    }

    /// As the beacon node of this client sees the chain: mostly like the others.
    fn vote(&self, epoch: u64) -> Attestation {
        let mut random = SplitMix::new(self.seed << 32 ^ epoch << 8 ^ self.number as u64);
        let is_behind = random.one_in(16) && self.steady_epoch.is_none();
        let epoch = epoch - u64::from(is_behind);
        let block = |epoch: u64| epoch as u8;
        let (source, other) = (epoch - 1, u8::MAX - self.number as u8);
        let mut vote = Attestation {
            slot: epoch * SLOTS_PER_EPOCH,
            head: block(epoch),
            source: (source, block(source)),
            target: (epoch, block(epoch)),
        };
        match random.below(16) {
            _ if self.steady_epoch.is_some() => {}
            0 | 1 => vote.head = other,
            2 => vote.target.1 = other,
            // It has seen no newer checkpoint.
            3 => {
                let source = source - 1 - random.below(3);
                vote.source = (source, block(source));
            }
            _ => {}
        }
        vote
    }

    async fn fulfil(self, http: Rc<Http>, duty: Duty) {
        let Duty { validator, work, body } = duty;
        let request = Request::post(sign_path(&self.keys[validator]), body);
        // Every second client is Nimbus.
        let mut pauses = if self.number % 2 == 1 { &AGAIN[..] } else { &[] }.iter();
        loop {
            match http.send(request.clone()).await {
                Ok(answer) => {
                    tracing::info!("validator {validator}, {work:?}: {}", answer.status);
                    self.duties.borrow_mut().note(self.number, validator, work, answer.status);
                    if matches!(answer.status, StatusCode::OK | StatusCode::SERVICE_UNAVAILABLE) {
                        return;
                    }
                }
                Err(error) => tracing::info!("validator {validator}, {work:?}: {error}"),
            }
            let Some(pause) = pauses.next() else { return };
            tokio::time::sleep(*pause).await;
        }
    }
}
