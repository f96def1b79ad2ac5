//! Signatures of a lease holder, which are sent to the validator nodes of its standbys.
//!
//! Signing does not depend on them. So a signature that is unreadable or too long is skipped, and never ends a session.
//! Limits: at most [`HOLDER_SIGNATURES_MAX`] signatures per key, each with a maximum size.

use crate::convert::{
    position_from_wire, position_to_wire, required, timestamp_from_wire, timestamp_to_wire,
};
use crate::{ConversionError, v1};
use interlock_core::cometbft::{Position, Timestamp};
use std::sync::Arc;

/// Signatures per key that are stored and sent. A height has two or three, and a standby's validator node may be one
/// height behind the holder's.
pub const HOLDER_SIGNATURES_MAX: usize = 4;
/// Longest signature, in bytes: that of an ML-DSA-65 key.
pub(crate) const SIGNATURE_BYTES_MAX: usize = 3309;

/// One signature, without the message.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HolderSignature {
    pub position: Position,
    /// The signature of the message with [`Self::timestamp`].
    pub signature: Vec<u8>,
    pub timestamp: Timestamp,
    /// The signature of the vote extension. Only precommits for a block have one; otherwise empty. On Polygon, that of
    /// the second extension follows it.
    pub extension_signature: Vec<u8>,
}

impl HolderSignature {
    fn from_wire(wire: &v1::HolderSignature) -> Result<Self, ConversionError> {
        Ok(Self {
            position: position_from_wire(required("position", wire.position.as_ref())?)?,
            signature: wire.signature.clone(),
            timestamp: timestamp_from_wire(required("timestamp", wire.timestamp.as_ref())?),
            extension_signature: wire.extension_signature.clone(),
        })
    }

    fn to_wire(&self) -> v1::HolderSignature {
        v1::HolderSignature {
            position: Some(position_to_wire(self.position)),
            signature: self.signature.clone(),
            timestamp: Some(timestamp_to_wire(self.timestamp)),
            extension_signature: self.extension_signature.clone(),
        }
    }
}

/// The newest signatures of one key, at most one per position. Cheap to clone.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct HolderSignatures(Arc<[HolderSignature]>);

impl HolderSignatures {
    pub fn at(&self, position: Position) -> Option<&HolderSignature> {
        self.0.iter().find(|known| known.position == position)
    }

    /// Adds a signature, and drops the oldest one if there are too many. Returns whether anything changed. A position
    /// keeps its first signature.
    pub fn add(&mut self, new: HolderSignature) -> bool {
        let at = self.0.partition_point(|known| known.position < new.position);
        let surplus = (self.0.len() + 1).saturating_sub(HOLDER_SIGNATURES_MAX);
        let is_too_long = new.signature.len().max(new.extension_signature.len()) > SIGNATURE_BYTES_MAX;
        if at < surplus || is_too_long || self.at(new.position).is_some() {
            return false;
        }
        let mut all = self.0.to_vec();
        all.insert(at, new);
        all.drain(..surplus);
        self.0 = all.into();
        true
    }

    /// Adds all signatures of `others`. Returns whether anything changed.
    pub fn add_all(&mut self, others: &Self) -> bool {
        others.0.iter().filter(|other| self.add((*other).clone())).count() > 0
    }

    /// Adds the readable signatures of a message. Returns whether anything changed.
    pub fn add_from_wire(&mut self, wire: &[v1::HolderSignature]) -> bool {
        let read =
            wire.iter().take(HOLDER_SIGNATURES_MAX).filter_map(|wire| HolderSignature::from_wire(wire).ok());
        read.map(|new| self.add(new)).filter(|is_news| *is_news).count() > 0
    }

    /// The signatures whose positions are missing in `sent`, as messages.
    pub fn to_wire_since(&self, sent: Option<&Self>) -> Vec<v1::HolderSignature> {
        let is_new = |known: &&HolderSignature| sent.is_none_or(|sent| sent.at(known.position).is_none());
        self.0.iter().filter(is_new).map(HolderSignature::to_wire).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use interlock_core::cometbft::Step;

    fn made(height: u64, byte: u8) -> HolderSignature {
        HolderSignature {
            position: Position { height, round: 0, step: Step::Precommit },
            signature: vec![byte; 64],
            timestamp: Timestamp { seconds: 5, nanos: 6 },
            extension_signature: vec![byte; 64],
        }
    }

    fn heights(signatures: &HolderSignatures) -> Vec<u64> {
        signatures.0.iter().map(|known| known.position.height).collect()
    }

    #[test]
    fn the_newest_are_kept_and_the_first_of_a_position_stays() {
        let mut signatures = HolderSignatures::default();
        for height in [5, 3, 4, 6, 7] {
            assert!(signatures.add(made(height, 1)));
        }
        assert_eq!(heights(&signatures), [4, 5, 6, 7]);
        assert!(!signatures.add(made(3, 1)), "older than all that are kept");
        assert!(!signatures.add(made(6, 2)));
        assert_eq!(signatures.at(made(6, 1).position), Some(&made(6, 1)));
        assert!(!signatures.add(HolderSignature { signature: vec![1; 3310], ..made(8, 1) }), "too long");
        assert!(signatures.add(HolderSignature { signature: vec![1; 3309], ..made(8, 1) }), "ML-DSA-65");
    }

    #[test]
    fn only_news_are_sent_and_what_cannot_be_read_is_left_out() {
        let (mut before, mut after) = (HolderSignatures::default(), HolderSignatures::default());
        before.add(made(5, 1));
        after.add(made(5, 1));
        after.add(made(6, 1));
        let mut wire = after.to_wire_since(Some(&before));
        assert_eq!(wire.len(), 1);
        wire.insert(0, v1::HolderSignature::default());
        assert!(before.add_from_wire(&wire));
        assert_eq!(before, after);
        assert!(!before.add_from_wire(&after.to_wire_since(None)), "told again");
    }
}
