//! The chain of the validators. It advances with the clock, whether or not the key signs, like a chain with enough
//! other validators.
//!
//! Heights are as short as on a fast chain. Inside a height, rounds follow each other without a pause. So a signer gets
//! new requests all the time, and the result does not depend on the start of the next height.

use std::time::{Duration, Instant};

use interlock_privval::{BlockId, PartSetHeader, PeerId, SignedMsgType, Timestamp, Vote};
use interlock_toychain::VerifyingKey;

/// Goes into every signature.
pub(super) const CHAIN_ID: &str = "bench-1";
/// Duration of a height.
pub(super) const HEIGHT_MS: u64 = 400;
/// Duration of a step: prevote, precommit, then the next round.
const STEP_MS: u64 = 20;
const STEPS_PER_HEIGHT: u64 = HEIGHT_MS / STEP_MS;
/// Our index among the validators. It is not signed.
const VALIDATOR_INDEX: i32 = 3;

/// The clock of the chain, and its validator.
#[derive(Debug, Clone)]
pub(super) struct Chain {
    id: String,
    began: Instant,
    step: Duration,
    validator_address: Vec<u8>,
}

/// Number of a step since the chain began.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Step(u64);

/// Height, round and kind of a step.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Position {
    pub(super) height: i64,
    pub(super) round: i32,
    pub(super) is_precommit: bool,
}

impl Step {
    /// The step with this number, for validators that do not use the clock.
    pub(super) fn numbered(number: u64) -> Self {
        Self(number)
    }

    pub(super) fn position(self) -> Position {
        let within = self.0 % STEPS_PER_HEIGHT;
        let small = |number: u64| i32::try_from(number).unwrap_or(i32::MAX);
        let height = i64::try_from(self.0 / STEPS_PER_HEIGHT + 1).unwrap_or(i64::MAX);
        Position { height, round: small(within / 2), is_precommit: within % 2 == 1 }
    }
}

impl Chain {
    pub(super) fn begin(validator: &VerifyingKey) -> Self {
        let validator_address = PeerId::of(validator).as_bytes().to_vec();
        let step = Duration::from_millis(STEP_MS);
        Self { id: CHAIN_ID.to_owned(), began: Instant::now(), step, validator_address }
    }

    /// Another chain, with steps of another duration. It began earlier by `ahead`.
    pub(super) fn other(self, id: String, step: Duration, ahead: Duration) -> Self {
        Self { id, step, began: self.began.checked_sub(ahead).unwrap_or(self.began), ..self }
    }

    pub(super) fn id(&self) -> &str {
        &self.id
    }

    /// Where the chain is.
    pub(super) fn step(&self) -> Step {
        Step(u64::try_from(self.began.elapsed().as_millis() / self.step.as_millis()).unwrap_or(u64::MAX))
    }

    /// When the next step starts.
    pub(super) fn end_of(&self, step: Step) -> Instant {
        self.began + self.step * u32::try_from(step.0 + 1).unwrap_or(u32::MAX)
    }

    /// The vote for which the validator of this signer requests a signature. Each validator has its own clock.
    pub(super) fn vote(&self, step: Step, signer: usize) -> Vote {
        let Position { height, round, is_precommit } = step.position();
        let msg_type = if is_precommit { SignedMsgType::Precommit } else { SignedMsgType::Prevote };
        let since_began = i64::try_from(self.began.elapsed().as_secs()).unwrap_or(i64::MAX);
        Vote {
            msg_type: msg_type.into(),
            height,
            round,
            block_id: block_of(height),
            timestamp: Some(Timestamp {
                seconds: 1_700_000_000 + since_began,
                nanos: i32::try_from(signer).unwrap_or_default(),
            }),
            validator_address: self.validator_address.clone(),
            validator_index: VALIDATOR_INDEX,
            ..Vote::default()
        }
    }
}

/// A name for the block instead of a real digest, because nothing reads the blocks of this chain.
fn block_of(height: i64) -> BlockId {
    let mut hash = vec![0xb0; 24];
    hash.extend(height.to_be_bytes());
    BlockId { hash: hash.clone(), part_set_header: PartSetHeader { total: 1, hash } }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_step_is_a_later_position_and_heights_begin_with_round_zero() {
        let positions: Vec<Position> = (0..100).map(|step| Step(step).position()).collect();
        assert!(positions.windows(2).all(|pair| pair[0] < pair[1]), "{positions:?}");
        assert_eq!(positions[0], Position { height: 1, round: 0, is_precommit: false });
        assert_eq!(positions[20], Position { height: 2, round: 0, is_precommit: false });
        assert_eq!(positions[39], Position { height: 2, round: 9, is_precommit: true });
    }
}
