//! No two signatures of a key may conflict: two payloads at one position, or two attestations of which one surrounds
//! the other. This check only uses the signatures.

use super::{KeyHistory, Signature};
use crate::bytes::Digest;
use crate::position::Position;
use crate::report::{Check, Report};
use crate::signbytes::Message;
use std::collections::BTreeMap;

/// The position that allows only one payload. For an attestation, this is its target, with any source.
fn slot(position: Position) -> Position {
    match position {
        Position::Attestation { target_epoch, .. } => Position::Attestation { target_epoch, source_epoch: 0 },
        other => other,
    }
}

/// Finds every signature that conflicts with an earlier one.
pub(crate) fn check(key: &KeyHistory, report: &mut Report) {
    let mut in_order: Vec<&Signature> = key.signatures.iter().chain(&key.signatures_elsewhere).collect();
    in_order.sort_by_key(|signature| signature.seen.at_ns);
    let mut first_at: BTreeMap<Position, Vec<(Digest, &Signature)>> = BTreeMap::new();
    for signature in in_order {
        let (Message::Guarded { position, payload } | Message::Reported { position, content: payload, .. }) =
            signature.message
        else {
            continue;
        };
        let known = first_at.entry(slot(position)).or_default();
        if known.iter().any(|(known, _)| *known == payload) {
            continue;
        }
        if let Some((_, first)) = known.first() {
            report.add(key.violation(
                Check::DoubleSign,
                Some(position),
                "two payloads were signed here".to_owned(),
                vec![first.evidence(), signature.evidence()],
            ));
        }
        known.push((payload, signature));
    }
    surround(key, first_at.into_values().flatten().map(|(_, signature)| signature), report);
}

/// An attestation surrounds another if its source is lower and its target is higher.
fn surround<'a>(key: &KeyHistory, signed: impl Iterator<Item = &'a Signature>, report: &mut Report) {
    let mut attestations: Vec<(u64, u64, &Signature)> = signed
        .filter_map(|signature| match signature.message {
            Message::Guarded { position: Position::Attestation { target_epoch, source_epoch }, .. } => {
                Some((source_epoch, target_epoch, signature))
            }
            _ => None,
        })
        .collect();
    attestations.sort_by_key(|(source, target, _)| (*source, *target));
    // The highest target among the attestations with a lower source than the current one.
    let mut highest: Option<(u64, &Signature)> = None;
    for same_source in attestations.chunk_by(|left, right| left.0 == right.0) {
        for (source_epoch, target_epoch, inner) in same_source {
            let Some((_, outer)) = highest.filter(|(highest, _)| target_epoch < highest) else { continue };
            let position = Position::Attestation { target_epoch: *target_epoch, source_epoch: *source_epoch };
            report.add(key.violation(
                Check::Surround,
                Some(position),
                "this attestation lies inside another".to_owned(),
                vec![outer.evidence(), inner.evidence()],
            ));
        }
        for (_, target_epoch, signature) in same_source {
            if highest.is_none_or(|(highest, _)| *target_epoch > highest) {
                highest = Some((*target_epoch, signature));
            }
        }
    }
}
