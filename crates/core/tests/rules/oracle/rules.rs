//! Rules that need only a history or settings: how a claim changes a history, R12, and invalid settings.

use super::history::{History, Mark, claimed};
use interlock_core::command::AddKey;
use interlock_core::{Action, Claim, Digest, Policy, Rule};
use std::collections::BTreeSet;

/// The history after a claim. If the claim reaches the newest message, this message no longer repeats. Lower claims
/// change nothing. `None` if the claim is invalid (R34).
pub(super) fn raised(history: &History, claim: &Claim, protocol: u8, rules_raised: u32) -> Option<History> {
    let (of, floor, claims) = claimed(claim);
    let mut raised = history.clone();
    raised.floors.extend(floor.filter(|_| floor > history.floors.iter().copied().max()));
    let covered = |mark: &&Mark| {
        history.newest(mark.kind).is_some_and(|(at, _)| mark.at == at)
            && history.payload(mark).flatten().is_some()
    };
    for mark in history.marks.iter().filter(covered).filter(|mark| of != 1 && Some(mark.at[0]) <= floor) {
        raised.marks.push(Mark { payload: None, time: None, ..mark.clone() });
    }
    for mark in &claims {
        let ours = history.newest(mark.kind);
        let known = history.payload(mark).flatten();
        let other = known.is_some() && known != mark.payload.map(|payload| (payload, mark.time));
        let rises = ours.is_none_or(|(at, source)| mark.at > at || mark.source > source);
        if rises || (ours.is_some_and(|(at, _)| mark.at == at) && other) {
            raised.marks.push(mark.clone());
        }
        let Some(block) = mark.vote else { continue };
        let by_position = rules_raised >= 3;
        let lock = mark.at[2] == 2 && locks(history, mark.at, block, by_position);
        let vote = match history.votes.last() {
            Some((height, known)) if *height == mark.at[0] && by_position => {
                *known != block && Some(mark.at) >= ours.map(|(at, _)| at)
            }
            newest => newest.is_none_or(|(height, _)| *height < mark.at[0]),
        };
        let is_latest = by_position && history.votes.last().is_none_or(|(height, _)| *height <= mark.at[0]);
        raised.votes.extend((vote || lock && is_latest).then_some((mark.at[0], block)));
        raised.locks.extend(lock.then_some((mark.at[0], block, None)));
    }
    let too_high = raised.height() > i64::MAX.unsigned_abs() && raised.height() > history.height();
    let sound = of == protocol && claims.iter().all(|mark| mark.source <= mark.at[0]) && !too_high;
    sound.then_some(raised)
}

/// Whether a claimed precommit replaces the lock. A lock has no stored round, so it counts as the latest precommit that
/// the newest message allows.
fn locks(history: &History, claimed: [u64; 3], block: Digest, by_position: bool) -> bool {
    let Some((height, locked, _)) = history.locks.last() else { return true };
    let newest = history.newest(0).filter(|(at, _)| at[0] == *height);
    match newest {
        Some(([_, round, step], _)) if by_position && claimed[0] == *height => {
            let rounds = round + u64::from(step == 2);
            claimed[1] >= rounds || (claimed[1] + 1 == rounds && *locked != block)
        }
        _ => *height < claimed[0],
    }
}

/// R12.
pub(super) fn would_unlock(history: &History, asked: &Mark) -> bool {
    let lock = history.locks.last().filter(|lock| lock.0 == asked.at[0]);
    let vote = history.votes.last().filter(|vote| vote.0 == asked.at[0]);
    let Some((_, locked, by)) = lock else { return false };
    let known = by.is_some() && *by == asked.by;
    let allowed = [None, Some(*locked), vote.map(|vote| vote.1)];
    asked.kind == 0 && asked.at[2] == 1 && !known && !allowed.contains(&asked.vote)
}

/// R13 for rounds. Only CometBFT and Tezos have them.
pub(super) fn far_round(history: &History, asked: &Mark) -> bool {
    matches!(asked.kind / 10, 0 | 2) && asked.at[1] > history.round(asked) + 10_000
}

/// R41: how often the rules must have been raised, so that a leader proposes this command.
pub(super) fn raises_needed(action: &Action) -> u32 {
    match action {
        Action::AddKey(AddKey { old_cluster: Some(_), .. })
        | Action::LiftQuarantine { never_in_old_cluster: true, .. } => 5,
        Action::AddKey(AddKey { removed_version: Some(_), .. }) => 4,
        Action::AddKey(AddKey { policy, .. }) | Action::SetPolicy { policy, .. } => match policy {
            Policy { shared: true, .. } => 4,
            Policy { lease_ttl_ms: Some(_), .. } => 2,
            Policy { .. } => 0,
        },
        Action::Remove { .. } => 3,
        Action::SetAutomation { .. } | Action::Handover { grounds: Some(_), .. } => 2,
        _ => 0,
    }
}

/// R32, R33.
pub(super) fn unsound(AddKey { signers, policy, chain, .. }: &AddKey, rules_raised: u32) -> Option<Rule> {
    let twice = signers.iter().collect::<BTreeSet<_>>().len() < signers.len();
    let (ahead, jump) = if chain.protocol() as u8 == 1 { (0, 64) } else { (8, 1) };
    let window = policy.window_heights;
    let lives = policy.lease_ttl_ms;
    let lease =
        lives.is_some_and(|ms| chain.protocol() as u8 != 3 || window > 0 || !(1_000..=600_000).contains(&ms));
    let leased =
        window > 0 || lives.is_some() || matches!((chain.protocol() as u8, rules_raised), (0, _) | (2, ..6));
    let policy =
        lease || (policy.shared && leased) || policy.max_jump_heights < jump.max(window) || window > ahead;
    let signers = signers.is_empty() || signers.len() > 16 || twice;
    if signers { Some(Rule::SignersSound) } else { policy.then_some(Rule::PolicySound) }
}
