//! Every signature needs an earlier approval: a committed approval of exactly this payload for its process, or a
//! committed window of its process.

use super::replay::{Approval, Replay};
use super::trails::Committed;
use super::{KeyHistory, Signature};
use crate::bytes::Digest;
use crate::history::Clock;
use crate::model::is_of;
use crate::position::{Position, Step};
use crate::report::{Check, Report};
use crate::signbytes::Message;
use std::collections::HashMap;

/// Finds every signature without an approval, or with only a later one.
pub(crate) fn check(key: &KeyHistory, replay: &Replay<'_>, clock: Clock, report: &mut Report) {
    let mut by_payload: HashMap<Digest, Vec<&Approval<'_>>> = HashMap::new();
    for ((_, payload), approvals) in &replay.approvals {
        by_payload.entry(*payload).or_default().extend(approvals);
    }
    for signature in &key.signatures {
        let (position, covers) = match signature.message {
            Message::Guarded { position, payload } => (position, cover(signature, position, payload, replay)),
            Message::Reported { position, payload, .. } => {
                let approvals = by_payload.get(&payload).into_iter().flatten();
                let own = approvals.filter(|approval| is_for(signature, approval.holder));
                (position, own.map(|approval| approval.item).collect())
            }
            Message::Extension { height, round } => {
                let position = Position::Cometbft { height, round, step: Step::Precommit };
                (position, cover_extension(signature, position, replay))
            }
            Message::Free => continue,
        };
        if covers.is_empty() {
            unapproved(key, signature, position, replay, report);
            continue;
        }
        let in_time = |item: &&Committed| item.earliest_ns <= signature.seen.at_ns;
        if clock == Clock::Shared && !covers.iter().any(in_time) {
            let evidence = vec![signature.evidence(), covers[0].evidence()];
            let message = format!(
                "it left {} ns before the first node applied its approval",
                covers[0].earliest_ns - signature.seen.at_ns
            );
            report.add(key.violation(Check::ApprovedLater, Some(position), message, evidence));
        }
    }
}

/// Whether this approval is for the signer: for its process, or for any process if the signing process is unknown.
fn is_for(signature: &Signature, holder: &str) -> bool {
    if signature.holder.contains('/') {
        *signature.holder == *holder
    } else {
        is_of(holder, &signature.holder)
    }
}

fn cover<'a>(
    signature: &Signature,
    position: Position,
    payload: Digest,
    replay: &Replay<'a>,
) -> Vec<&'a Committed> {
    let approvals = replay.approvals.get(&(position, payload)).map(Vec::as_slice).unwrap_or_default();
    let approved = approvals.iter().filter(|approval| is_for(signature, approval.holder));
    let reserved = replay.windows.iter().filter(|window| {
        is_for(signature, window.holder)
            && window.reaches(position)
            && window.record.admits(position, payload)
    });
    approved.map(|approval| approval.item).chain(reserved.map(|window| window.item)).collect()
}

/// An extension is covered by any precommit at its position.
fn cover_extension<'a>(
    signature: &Signature,
    precommit: Position,
    replay: &Replay<'a>,
) -> Vec<&'a Committed> {
    let at_place = replay.approvals.iter().filter(|((position, _), _)| *position == precommit);
    let approved = at_place.flat_map(|(_, approvals)| approvals);
    let approved = approved.filter(|approval| is_for(signature, approval.holder));
    let reserved =
        replay.windows.iter().filter(|window| is_for(signature, window.holder) && window.reaches(precommit));
    approved.map(|approval| approval.item).chain(reserved.map(|window| window.item)).collect()
}

fn unapproved(
    key: &KeyHistory,
    signature: &Signature,
    position: Position,
    replay: &Replay<'_>,
    report: &mut Report,
) {
    let here = replay.approvals.iter().filter(|((at, _), _)| *at == position);
    let nearest = here.flat_map(|(_, approvals)| approvals).min_by_key(|approval| approval.item.seen.line);
    let message = match nearest {
        Some(approval) => format!("what was approved here is another payload, or for {}", approval.holder),
        None => "nothing was approved here, and no window of this process reaches it".to_owned(),
    };
    let evidence = [Some(signature.evidence()), nearest.map(|approval| approval.item.evidence())];
    let evidence = evidence.into_iter().flatten().collect();
    report.add(key.violation(Check::Unapproved, Some(position), message, evidence));
}
