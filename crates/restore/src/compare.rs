//! Compares a signing history with the record of its key.

use interlock_core::ethereum::ClaimedEpochs;
use interlock_core::generic::GenericClaim;
use interlock_core::{Claim, KeyRecord, Watermark};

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
