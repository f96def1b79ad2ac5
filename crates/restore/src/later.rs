//! What the chain and the memories of signers show beyond the saved state and the local watermarks of a key. Pure.

use super::signatures::{Signature, duty_height};
use super::sources::{FloorSource, Proof};
use interlock_core::{KeyId, KeyRecord, Protocol, SignerId};

pub(super) fn newest_watermark<'a>(key: KeyId, about: &[(usize, &'a FloorSource)]) -> Option<Signature<'a>> {
    let all = about.iter().filter_map(|(_, source)| match source {
        FloorSource::Watermark { claim, .. } => {
            Some(Signature { height: duty_height(claim), key, source: Some(source) })
        }
        _ => None,
    });
    all.max_by_key(|signature| signature.height)
}

/// The height of a source that shows more than the record and each local watermark. `own` is the newest of those.
pub(super) fn passed_height(
    source: &FloorSource,
    record: &KeyRecord,
    own: Option<Signature<'_>>,
) -> Option<u64> {
    let FloorSource::Reached { height, by, .. } = source else { return None };
    let known = record.reach_height().max(own.map_or(0, |signature| signature.height));

    // A signer may have died between an approval and its own mark, and the chain may wait for that vote.
    let explained = if *by == Proof::Memory { known.saturating_add(1) } else { known };
    (*height > explained && record.chain.protocol() == Protocol::Cometbft).then_some(*height)
}

/// The signer that remembers a freeze which the record lacks.
pub(super) fn stopped_by(record: &KeyRecord, about: &[(usize, &FloorSource)]) -> Option<SignerId> {
    about.iter().find_map(|(_, source)| match source {
        FloorSource::Stopped { signer, .. } if !record.state.stays_stopped() => Some(signer.clone()),
        _ => None,
    })
}
