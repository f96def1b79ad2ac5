//! Compares a signing history or local watermark with the record of its key.

use interlock_core::ethereum::ClaimedEpochs;
use interlock_core::generic::GenericClaim;
use interlock_core::{Claim, KeyRecord, Position, Watermark};

/// The result of comparing a claim with a record.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Compared {
    pub(super) below: bool,
    pub(super) above: bool,
}

impl Compared {
    fn of<T: Ord>(parts: impl IntoIterator<Item = (T, T)>) -> Self {
        let mut compared = Self { below: false, above: false };
        for (claimed, known) in parts {
            compared.below |= claimed < known;
            compared.above |= claimed > known;
        }
        compared
    }
}

pub(super) fn compare(record: &KeyRecord, claim: &Claim) -> Compared {
    match (&record.watermark, claim) {
        (Watermark::Ethereum(known), Claim::Ethereum(claim)) => {
            let epochs = |epochs: Option<ClaimedEpochs>| {
                (epochs.map(|epochs| epochs.source_epoch), epochs.map(|epochs| epochs.target_epoch))
            };
            let (claimed, known) = (*claim, known.claim());
            let ((source, target), (known_source, known_target)) =
                (epochs(claimed.epochs), epochs(known.epochs));
            Compared::of([(claimed.slot, known.slot), (source, known_source), (target, known_target)])
        }
        // A position has three numbers. If the first is equal, the others decide which one is higher.
        (Watermark::Generic(known), Claim::Generic(GenericClaim { newest: Some(claimed), .. }))
            if claimed[0] == record.reach_height() =>
        {
            Compared::of([(Some(*claimed), known.newest.map(|newest| newest.position))])
        }
        _ => Compared::of([(claim.reach_height(), record.reach_height())]),
    }
}

/// Whether local watermarks were copied before this record was saved. A signer writes its own watermark before an
/// approval counts. So all watermarks together are at most one message behind the requests in the record. Imported
/// positions have no payload, and signers may not know them.
pub(super) fn is_older<'a>(watermarks: impl Iterator<Item = &'a Claim>, record: &KeyRecord) -> bool {
    let claimed = watermarks.map(|claim| match claim {
        Claim::Ethereum(claim) => claim.epochs.map_or(0, |epochs| epochs.target_epoch),
        _ => claim.reach_height(),
    });
    let claimed = claimed.max().unwrap_or(0);
    record.watermark.marks().filter(|(_, payload)| payload.is_some()).any(|(position, _)| {
        let known = match position {
            // A validator proposes a block once in months, so its last block does not show the age of a file.
            Position::EthereumBlock { .. } => return false,
            Position::EthereumAttestation { target_epoch, .. } => target_epoch,
            other => other.height(),
        };
        claimed.saturating_add(1) < known
    })
}
