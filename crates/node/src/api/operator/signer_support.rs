//! Refuses an operator's command that gives a key a [`Feature`] or a lease which one of its signers cannot use.
//!
//! This is no approval rule, because only the sessions know the releases. A signer that is not connected stops no
//! command. If it returns with an old release, the health of the key names it.

use crate::api::Shared;
use crate::sessions::{Session, of_signer, release_of};
use interlock_core::{Action, Command, KeyRecord, SignerId};
use interlock_health::Feature;
use std::time::Instant;
use tonic::Status;

/// Passes on a follower, so that the proposer can name the leader.
pub(super) fn check(shared: &Shared, command: &Command) -> Result<(), Status> {
    if !shared.raft.is_leader() {
        return Ok(());
    }
    check_lease(shared, command)?;

    let needs = shared.state.read(|applied| new_needs(applied.state.key(command.key), &command.action));
    for (signer, feature) in needs {
        let release = shared.sessions.read(|table| release_of(table, &signer, command.key, Instant::now()));
        if release.is_some_and(|release| !release.supports(feature)) {
            return Err(Status::failed_precondition(format!(
                "signer {signer} is too old to sign with {feature}: first upgrade it to release {} or later",
                feature.since()
            )));
        }
    }
    Ok(())
}

fn check_lease(shared: &Shared, Command { key, action, .. }: &Command) -> Result<(), Status> {
    if !matches!(action, Action::SetPolicy { policy, .. } if !policy.shared) {
        return Ok(());
    }
    let signers = shared.state.read(|applied| {
        applied.state.key(*key).filter(|record| record.policy.shared).map(|record| record.signers.clone())
    });

    let would_stop = |session: &Session| {
        session.report.takes_no_lease && session.keys.contains_key(key) && session.is_there(Instant::now())
    };
    for signer in signers.as_deref().unwrap_or_default() {
        if shared.sessions.read(|table| of_signer(table, signer).any(|(_, session)| would_stop(session))) {
            return Err(Status::failed_precondition(format!(
                "signer {signer} signs only with shared keys: first remove this key from it"
            )));
        }
    }
    Ok(())
}

/// What each signer must support after the action, but not before. So a key that is already wrong can be corrected.
fn new_needs(record: Option<&KeyRecord>, action: &Action) -> Vec<(SignerId, Feature)> {
    let features = |record: &KeyRecord, policy| Feature::of_key(&record.chain, &record.public_key, policy);
    let mut after = match (action, record) {
        (Action::AddKey(add), None) => {
            needs(&add.signers, Feature::of_key(&add.chain, &add.public_key, add.policy))
        }
        (Action::SetPolicy { policy, .. }, Some(record)) => needs(&record.signers, features(record, *policy)),
        (Action::SetSigners { signers, .. }, Some(record)) => needs(signers, features(record, record.policy)),
        _ => return Vec::new(),
    };

    let before =
        record.map_or_else(Vec::new, |record| needs(&record.signers, features(record, record.policy)));
    after.retain(|need| !before.contains(need));
    after
}

fn needs(signers: &[SignerId], features: impl Iterator<Item = Feature>) -> Vec<(SignerId, Feature)> {
    features.flat_map(|feature| signers.iter().map(move |signer| (signer.clone(), feature))).collect()
}

#[cfg(test)]
#[path = "signer_support_tests.rs"]
mod tests;
