//! The chain of one key's validators. It advances with the clock, whether or not the key signs, like a chain with
//! enough other validators.
//!
//! Rounds follow each other without a pause, so a signer gets new requests all the time. At some heights, the
//! validators request different blocks, like nodes that received different proposals. If the guard cluster let both
//! sign, the test would notice immediately.

use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use interlock_privval::{
    BlockId, PartSetHeader, PeerId, Proposal, SignedMsgType, Timestamp, Vote, proposal_sign_bytes,
    vote_sign_bytes,
};
use interlock_toychain::{Rpc, VerifyingKey};

use super::answers::Place;
use super::clock::ChainClock;
use crate::random::{is_chance, mix};

/// Our index among the validators. It is not signed.
const VALIDATOR_INDEX: i32 = 3;
/// Of a public chain. Each of them proposes in turn.
const VALIDATORS: u8 = 150;
/// The commits of a public chain have only this many, because all hosts of a run share the processors of one machine.
const VALIDATORS_IN_COMMITS: u8 = 20;
/// Steps of a round: proposal, prevote, precommit.
const STEPS_PER_ROUND: u64 = 3;
/// Separates the blocks of a chain from those after its clock was set back.
const BRANCH_FLAVOURS: u64 = 1 << 20;

#[derive(Debug, Clone, Copy)]
pub(crate) struct ChainPlan {
    pub(crate) height: Duration,
    pub(crate) step: Duration,
    /// Each validator node is always late by its own part of this time.
    pub(crate) lag_max: Duration,
    /// The share of heights at which validators request different blocks, and the probability for each validator.
    pub(crate) disagreement: f64,
    pub(crate) seed: u64,
    /// Like a public chain: one round for each height, many validators, and a rhythm of its own.
    pub(crate) is_public: bool,
}

/// The clock of the chain, and its validator.
#[derive(Debug, Clone)]
pub(crate) struct Chain {
    pub(crate) clock: ChainClock,
    plan: ChainPlan,
    pub(crate) chain_id: String,
    validator_address: Vec<u8>,
    pub(crate) rpc: Arc<Rpc>,
}

/// Number of a step since the chain began.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Number(u64);

/// The step of a round.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Part {
    Proposal,
    Prevote,
    Precommit,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Step {
    pub(crate) height: i64,
    pub(crate) round: i32,
    pub(crate) part: Part,
}

/// The message to sign.
#[derive(Debug, Clone)]
pub(crate) enum Payload {
    Vote(Vote),
    Proposal(Proposal),
}

impl Part {
    fn name(self) -> &'static str {
        match self {
            Self::Proposal => "proposal",
            Self::Prevote => "prevote",
            Self::Precommit => "precommit",
        }
    }
}

impl Number {
    /// A random step up to this one.
    pub(crate) fn earlier(self, draw: u64) -> Self {
        Self(draw % (self.0 + 1))
    }
}

impl Step {
    /// The request for a user's program: `HEIGHT ROUND STEP BLOCK`.
    pub(crate) fn request_line(self, flavour: u64) -> String {
        let block = hex::encode(block_of(self.height, flavour).hash);
        format!("{} {} {} {block}", self.height, self.round, self.part as u8 + 1)
    }

    pub(crate) fn place(self) -> Place {
        Place { height: self.height, round: self.round, step: self.part.name() }
    }
}

impl Payload {
    /// The bytes that a signature covers.
    pub(crate) fn sign_bytes(&self, chain_id: &str) -> Vec<u8> {
        match self {
            Self::Vote(vote) => vote_sign_bytes(chain_id, vote),
            Self::Proposal(proposal) => proposal_sign_bytes(chain_id, proposal),
        }
    }
}

impl Chain {
    pub(crate) fn begin(chain_id: &str, validator: &VerifyingKey, plan: ChainPlan) -> Self {
        let validator_address = PeerId::of(validator).as_bytes().to_vec();
        let rpc = Rpc::new(chain_id, validator, if plan.is_public { VALIDATORS_IN_COMMITS } else { 4 });
        let mut clock = ChainClock::begin();
        if plan.is_public {
            clock.began -= plan.height * (mix(plan.seed) % 1_000) as u32 / 1_000;
        }
        Self { clock, plan, chain_id: chain_id.to_owned(), validator_address, rpc }
    }

    pub(crate) fn block_time(&self) -> Duration {
        self.plan.height
    }

    /// How late the node beside this signer is now.
    pub(super) fn lag(&self, signer: usize) -> Duration {
        let thousandths = (mix(self.plan.seed ^ mix(signer as u64)) % 1_000) as u32;
        self.clock.lag(signer) + self.plan.lag_max * thousandths / 1_000
    }

    /// Where the chain is.
    pub(crate) fn now(&self) -> Number {
        self.at(Instant::now())
    }

    pub(crate) fn at(&self, at: Instant) -> Number {
        let number = count(self.clock.age(at), self.plan.step);
        let waited = (number % self.steps_per_height()).saturating_sub(STEPS_PER_ROUND - 1);
        Number(if self.plan.is_public { number - waited } else { number })
    }

    fn steps_per_height(&self) -> u64 {
        count(self.plan.height, self.plan.step).max(1)
    }

    /// Whether our validator signs in this step.
    pub(super) fn is_ours(&self, step: Step) -> bool {
        !self.plan.is_public || step.part != Part::Proposal || step.height % i64::from(VALIDATORS) == 0
    }

    /// When the next step starts.
    pub(crate) fn end_of(&self, number: Number) -> Instant {
        let is_last = self.plan.is_public && self.step(number).part == Part::Precommit;
        let next =
            if is_last { (number.0 + 1).next_multiple_of(self.steps_per_height()) } else { number.0 + 1 };
        self.clock.when(self.plan.step * u32::try_from(next).unwrap_or(u32::MAX))
    }

    pub(crate) fn step(&self, Number(number): Number) -> Step {
        let per_height = self.steps_per_height();
        let within = number % per_height;
        let part = match within % STEPS_PER_ROUND {
            0 => Part::Proposal,
            1 => Part::Prevote,
            _ => Part::Precommit,
        };
        Step {
            height: i64::try_from(number / per_height + 1).unwrap_or(i64::MAX),
            round: i32::try_from(within / STEPS_PER_ROUND).unwrap_or(i32::MAX),
            part,
        }
    }

    /// The block that this validator requests at a height. 0 is the common one, until the clock is set back.
    pub(crate) fn flavour(&self, step: Step, validator: u64) -> u64 {
        let height = step.height.unsigned_abs();
        let is_own = is_chance(mix(self.plan.seed ^ mix(height)), self.plan.disagreement);
        self.clock.branch() * BRANCH_FLAVOURS + if is_own { validator + 1 } else { 0 }
    }

    /// The message for a step and this block.
    pub(crate) fn payload(&self, step: Step, flavour: u64, validator: u64) -> Payload {
        let Step { height, round, part } = step;
        let block_id = block_of(height, flavour);
        // The real time, because a witness does not judge old votes. Each validator has its own clock.
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        let nanos = now.subsec_micros().cast_signed() * 1_000 + (validator % 1_000) as i32;
        let timestamp = Some(Timestamp { seconds: now.as_secs().cast_signed(), nanos });
        let msg_type = match part {
            Part::Proposal => {
                let msg_type = SignedMsgType::Proposal.into();
                let proposal = Proposal {
                    msg_type,
                    height,
                    round,
                    pol_round: -1,
                    block_id,
                    timestamp,
                    ..Proposal::default()
                };
                return Payload::Proposal(proposal);
            }
            Part::Prevote => SignedMsgType::Prevote,
            Part::Precommit => SignedMsgType::Precommit,
        };
        let validator_address = self.validator_address.clone();
        let validator_index = VALIDATOR_INDEX;
        let msg_type = msg_type.into();
        Payload::Vote(Vote {
            msg_type,
            height,
            round,
            block_id,
            timestamp,
            validator_address,
            validator_index,
            ..Vote::default()
        })
    }
}

fn count(whole: Duration, part: Duration) -> u64 {
    u64::try_from(whole.as_nanos() / part.as_nanos().max(1)).unwrap_or(u64::MAX)
}

/// A name for the block instead of a real digest, because nothing reads the blocks of this chain. Votes with the same
/// flavor at a height are for the same block.
fn block_of(height: i64, flavour: u64) -> BlockId {
    let mut hash = vec![0xb0; 16];
    hash.extend(flavour.to_be_bytes());
    hash.extend(height.to_be_bytes());
    BlockId { hash: hash.clone(), part_set_header: PartSetHeader { total: 1, hash } }
}

#[cfg(test)]
mod tests {
    use super::*;
    use interlock_toychain::SigningKey;

    fn chain(disagreement: f64) -> Chain {
        let key = SigningKey::from_bytes(&[1; 32]).verifying_key();
        let (height, step) = (Duration::from_millis(800), Duration::from_millis(80));
        Chain::begin(
            "c",
            &key,
            ChainPlan { height, step, lag_max: Duration::ZERO, disagreement, seed: 4, is_public: false },
        )
    }

    #[test]
    fn every_step_is_a_later_position_and_heights_begin_with_a_proposal() {
        let chain = chain(0.0);
        let steps: Vec<Step> = (0..100).map(|number| chain.step(Number(number))).collect();
        assert!(steps.windows(2).all(|pair| pair[0] < pair[1]), "{steps:?}");
        assert_eq!(steps[0], Step { height: 1, round: 0, part: Part::Proposal });
        assert_eq!(steps[9], Step { height: 1, round: 3, part: Part::Proposal });
        assert_eq!(steps[10], Step { height: 2, round: 0, part: Part::Proposal });
    }

    #[test]
    fn validators_disagree_at_the_asked_share_of_heights_and_at_all_steps_of_those() {
        let differ = |chain: &Chain, height: i64| {
            let step = |part| Step { height, round: 1, part };
            let differs = |part| chain.flavour(step(part), 0) != chain.flavour(step(part), 1);
            assert_eq!(differs(Part::Proposal), differs(Part::Precommit));
            differs(Part::Prevote)
        };
        let share =
            |disagreement: f64| (1..=1_000).filter(|height| differ(&chain(disagreement), *height)).count();
        assert_eq!([share(0.0), share(1.0)], [0, 1_000]);
        assert!((200..400).contains(&share(0.3)), "{}", share(0.3));
    }

    #[test]
    fn what_two_validators_want_differs_in_the_block_only_when_they_disagree() {
        let chain = chain(1.0);
        let step = Step { height: 3, round: 0, part: Part::Prevote };
        let block = |flavour, validator| match chain.payload(step, flavour, validator) {
            Payload::Vote(vote) => vote.block_id,
            Payload::Proposal(_) => unreachable!("a prevote was asked for"),
        };
        assert_eq!(block(0, 1), block(0, 2));
        assert_ne!(block(1, 1), block(2, 2));
    }
}
