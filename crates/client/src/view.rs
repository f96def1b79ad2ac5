//! The newest description of a key by the guard nodes, merged from all sessions.
//!
//! Invariant: a view never goes back. An older log index is ignored, even if its message arrives later.

use interlock_core::cometbft::{Content, Position};
use interlock_core::{Digest, Epoch, Holder, KeyId};
use interlock_proto::{
    ConversionError, HolderSignatures, holder_from_wire, position_from_wire, timestamp_from_wire, v1,
};

/// An order from the guard cluster to a holder: finish the current height, then sign nothing more under this lease.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct DrainOrder {
    /// The order applies only to this lease.
    pub epoch: Epoch,
    pub until: tokio::time::Instant,
}

/// Lease and progress of one key at one log index.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct KeyView {
    /// The holder; `None` if the lease is free.
    pub holder: Option<Holder>,
    /// Epoch of the newest grant.
    pub epoch: Epoch,
    /// Whether the key can sign.
    pub active: bool,
    /// Whether the key is frozen or retired.
    pub stays_stopped: bool,
    /// Of the record of the key, at the last change of this view. `None`: the guard node has release 0.4.0.
    pub version: Option<u64>,
    /// Whether all registered signers use the key at the same time. Then it has no lease, and requests use
    /// [`Epoch::NONE`].
    pub shared: bool,
    /// Newest approved position; `None` if nothing was approved.
    pub approved: Option<Position>,
    /// What was approved there. `None`: it was imported without a payload.
    pub content: Option<Content>,
    /// How many heights the holder may reserve; zero disables windows.
    pub window_heights: u64,
    /// Newest position that the holder reports as signed; `None` if it reports none. It comes from the node's memory,
    /// not from the log.
    pub signed: Option<Position>,
    /// Newest signatures of the key, from any holder. They are not verified.
    pub signatures: HolderSignatures,
    pub log_index: u64,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Merged {
    /// The update is now the view.
    News,
    /// The view was equally new or newer.
    Old,
    /// The update has a newer log index, but an older epoch or position. That is impossible in one cluster.
    Contradiction,
}

impl KeyView {
    pub(crate) fn from_wire(wire: &v1::KeyUpdate) -> Result<(KeyId, Self), ConversionError> {
        let lease = wire.lease.as_ref().ok_or(ConversionError::Missing { field: "lease" })?;
        let mut signatures = HolderSignatures::default();
        signatures.add_from_wire(&wire.signatures);
        let view = Self {
            holder: lease.holder.as_ref().map(holder_from_wire).transpose()?,
            epoch: Epoch(lease.epoch),
            active: wire.active,
            stays_stopped: wire.stays_stopped,
            version: wire.version,
            shared: wire.shared,
            approved: wire.approved.as_ref().map(position_from_wire).transpose()?,
            content: content_from_wire(wire)?,
            window_heights: wire.window_heights,
            signed: wire.signed.as_ref().map(position_from_wire).transpose()?,
            signatures,
            log_index: wire.log_index,
        };
        Ok((interlock_proto::key_id(&wire.key_id)?, view))
    }

    pub(crate) fn merge(current: &mut Option<Self>, mut update: Self) -> Merged {
        if let Some(known) = current {
            let same_lease = update.epoch == known.epoch && update.holder == known.holder;
            if update.log_index <= known.log_index {
                return known.merge_extras(&update, same_lease);
            }
            // Signatures stay valid, whichever process holds the lease now.
            update.signatures.add_all(&known.signatures);
            if same_lease {
                update.signed = update.signed.max(known.signed);
            }
            if update.epoch < known.epoch || update.approved < known.approved {
                return Merged::Contradiction;
            }
        }
        *current = Some(update);
        Merged::News
    }

    /// Updates values that a node keeps outside its log. They may be new even if the log index is not.
    fn merge_extras(&mut self, update: &Self, same_lease: bool) -> Merged {
        let is_new = self.signatures.add_all(&update.signatures);
        if same_lease && update.signed > self.signed {
            self.signed = update.signed;
            return Merged::News;
        }
        if is_new { Merged::News } else { Merged::Old }
    }
}

fn content_from_wire(wire: &v1::KeyUpdate) -> Result<Option<Content>, ConversionError> {
    let (Some(payload), Some(timestamp)) = (&wire.approved_payload, &wire.approved_timestamp) else {
        return Ok(None);
    };
    let length = ConversionError::Length { field: "approved_payload", len: payload.len(), expected: 32 };
    let payload = payload.as_slice().try_into().map(Digest).map_err(|_| length)?;
    Ok(Some(Content { payload, timestamp: timestamp_from_wire(timestamp) }))
}

#[cfg(test)]
mod tests {
    use super::*;
    use interlock_core::Incarnation;
    use interlock_core::cometbft::{Step, Timestamp};
    use interlock_proto::HolderSignature;

    fn view(log_index: u64, epoch: u64, height: Option<u64>) -> KeyView {
        KeyView {
            holder: None,
            epoch: Epoch(epoch),
            active: true,
            stays_stopped: false,
            version: None,
            shared: false,
            approved: height.map(|height| Position { height, round: 0, step: Step::Prevote }),
            content: None,
            window_heights: 0,
            signed: None,
            signatures: HolderSignatures::default(),
            log_index,
        }
    }

    #[test]
    fn what_the_holder_signed_only_rises_within_a_lease() {
        let position = |height| Some(Position { height, round: 0, step: Step::Prevote });
        let with = |log_index, epoch, signed: Option<u64>| KeyView {
            signed: signed.and_then(position),
            ..view(log_index, epoch, Some(3))
        };
        let mut current = Some(with(7, 2, None));
        assert_eq!(KeyView::merge(&mut current, with(7, 2, Some(3))), Merged::News);
        assert_eq!(KeyView::merge(&mut current, with(7, 2, Some(2))), Merged::Old);
        assert_eq!(KeyView::merge(&mut current, with(6, 1, Some(9))), Merged::Old, "of another lease");
        assert_eq!(KeyView::merge(&mut current, with(8, 2, None)), Merged::News);
        assert_eq!(
            current.as_ref().unwrap().signed,
            position(3),
            "a node that has not heard yet takes nothing back"
        );
        assert_eq!(KeyView::merge(&mut current, with(9, 3, None)), Merged::News);
        assert_eq!(current.unwrap().signed, None);
    }

    #[test]
    fn signatures_are_learned_from_every_node_and_outlive_the_lease() {
        let with = |log_index, epoch, height: Option<u64>| {
            let mut update = view(log_index, epoch, Some(3));
            if let Some(height) = height {
                update.signatures.add(HolderSignature {
                    position: Position { height, round: 0, step: Step::Prevote },
                    signature: vec![1; 64],
                    timestamp: Timestamp { seconds: 0, nanos: 0 },
                    extension_signature: Vec::new(),
                });
            }
            update
        };
        let mut current = Some(with(7, 2, Some(3)));
        assert_eq!(
            KeyView::merge(&mut current, with(6, 2, Some(4))),
            Merged::News,
            "of a node that is behind"
        );
        assert_eq!(KeyView::merge(&mut current, with(6, 2, Some(4))), Merged::Old);
        assert_eq!(KeyView::merge(&mut current, with(8, 3, None)), Merged::News);
        let known = current.unwrap().signatures;
        assert_eq!(known.to_wire_since(None).len(), 2);
    }

    #[test]
    fn the_newest_log_index_wins_and_nothing_goes_back() {
        let mut current = None;
        assert_eq!(KeyView::merge(&mut current, view(5, 1, None)), Merged::News);
        assert_eq!(KeyView::merge(&mut current, view(7, 2, Some(3))), Merged::News);
        for old in [view(6, 1, Some(2)), view(7, 2, Some(3)), view(7, 9, Some(9))] {
            assert_eq!(KeyView::merge(&mut current, old), Merged::Old);
        }
        for contradiction in [view(8, 1, Some(3)), view(8, 2, Some(2)), view(8, 2, None)] {
            assert_eq!(KeyView::merge(&mut current, contradiction), Merged::Contradiction);
        }
        assert_eq!(current, Some(view(7, 2, Some(3))));
    }

    #[test]
    fn an_update_without_a_lease_is_malformed_and_not_an_empty_lease() {
        let wire = v1::KeyUpdate { key_id: vec![1; 32], log_index: 3, ..Default::default() };
        assert_eq!(KeyView::from_wire(&wire), Err(ConversionError::Missing { field: "lease" }));
    }

    #[test]
    fn a_returned_lease_keeps_nothing_that_its_holder_reported() {
        let holder = Holder { signer: "alpha".parse().unwrap(), incarnation: Incarnation([1; 16]) };
        let signed = Some(Position { height: 3, round: 0, step: Step::Prevote });
        let held = KeyView { holder: Some(holder), signed, ..view(7, 2, Some(3)) };
        let mut current = Some(held.clone());
        assert_eq!(KeyView::merge(&mut current, view(8, 2, Some(3))), Merged::News);
        assert_eq!(KeyView::merge(&mut current, held), Merged::Old);
        assert_eq!(current, Some(view(8, 2, Some(3))));
    }

    #[test]
    fn what_was_approved_needs_a_whole_payload_and_its_time() {
        let read = |length: Option<usize>, approved_timestamp| {
            let approved_payload = length.map(|length| vec![1; length]);
            content_from_wire(&v1::KeyUpdate { approved_payload, approved_timestamp, ..Default::default() })
        };
        let timestamp = Timestamp { seconds: 5, nanos: 6 };
        let time = || Some(interlock_proto::timestamp_to_wire(timestamp));
        assert_eq!(read(Some(32), time()), Ok(Some(Content { payload: Digest([1; 32]), timestamp })));
        assert_eq!((read(Some(32), None), read(None, time())), (Ok(None), Ok(None)));
        assert!(read(Some(31), time()).is_err() && read(Some(33), time()).is_err());
    }
}
