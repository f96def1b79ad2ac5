//! Messages of any other chain. Interlock does not understand them, so it never signs them: it only tells the program
//! with the key that it may. That program also states their position.

use interlock_core::cometbft::{Position, Step};
use interlock_core::generic::GenericIntent;
use interlock_core::{ChainId, Digest};
use sha2::{Digest as _, Sha256};

/// Bytes that a program wants to sign with its own key.
#[derive(Debug)]
pub struct GenericMessage {
    pub(crate) chain_id: ChainId,
    pub(crate) intent: GenericIntent,
    pub(crate) bytes: Vec<u8>,
}

impl GenericMessage {
    pub fn new(chain_id: ChainId, position: [u64; 3], bytes: Vec<u8>) -> Self {
        let payload = Digest(Sha256::digest(&bytes).into());
        Self { chain_id, intent: GenericIntent { position, payload }, bytes }
    }
}

/// A generic position as heartbeats and drains know it. It keeps the order, but several positions have the same
/// result. So it must not decide whether two messages conflict.
pub fn progress([height, second, third]: [u64; 3]) -> Position {
    let (round, step) = match (u32::try_from(second), third) {
        (Ok(round), 0 | 1) => (round, Step::Proposal),
        (Ok(round), 2) => (round, Step::Prevote),
        (round, _) => (round.unwrap_or(u32::MAX), Step::Precommit),
    };
    Position { height, round, step }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn progress_keeps_the_order() {
        let numbers = [0, 1, 2, 3, 4, u64::from(u32::MAX), 1 << 32, u64::MAX];
        let all = numbers.map(|first| numbers.map(|second| numbers.map(|third| [first, second, third])));
        assert!(all.as_flattened().as_flattened().iter().map(|position| progress(*position)).is_sorted());
    }
}
