//! Changes many keys in one call. Each change has its own outcome.
//!
//! Nothing is proposed unless every change is valid. The whole call returns "not committed" only if no change was
//! committed. Otherwise, the caller may repeat the changes without an outcome, which is harmless.

use crate::api::Shared;
use crate::api::answer::{changed, no_verdict, none_committed};
use crate::consensus::proposer::{ProposeError, Proposer};
use interlock_core::{Action, Command, KeyId, Verdict};
use interlock_proto::{CHANGES_MAX, v1};
use tonic::Status;

/// Returns the commands for these changes. If a change is not valid, the error contains its index.
pub(super) fn parse<T, C>(changes: &[T], parse: impl Fn(&T) -> Result<C, Status>) -> Result<Vec<C>, Status> {
    let count = changes.len();
    if count == 0 || count > CHANGES_MAX {
        return Err(Status::invalid_argument(format!("{count} keys: give 1 to {CHANGES_MAX}")));
    }
    let named = |(index, change): (usize, &T)| {
        parse(change).map_err(|wrong| Status::new(wrong.code(), format!("key {index}: {}", wrong.message())))
    };
    changes.iter().enumerate().map(named).collect()
}

/// Changes the command so that it adds a shared key.
pub(super) fn share(command: &mut Command) {
    if let Action::AddKey(add) = &mut command.action {
        add.policy.shared = true;
    }
}

pub(super) async fn propose(shared: &Shared, commands: Vec<Command>) -> Result<v1::ChangesResponse, Status> {
    propose_with(&shared.proposer, commands).await
}

pub(super) async fn propose_with(
    proposer: &Proposer,
    commands: Vec<Command>,
) -> Result<v1::ChangesResponse, Status> {
    let keys: Vec<KeyId> = commands.iter().map(|command| command.key).collect();
    response(keys, proposer.propose_each(commands).await)
}

/// What the leader does with one change, after a linearizable read.
pub(super) enum Step {
    Propose(Box<Command>),
    /// The change gets this verdict, and no log entry.
    Answer(KeyId, Box<Verdict>),
}

/// Like [`propose`], if some of the changes have their verdicts already.
pub(super) async fn run(shared: &Shared, steps: Vec<Step>) -> Result<v1::ChangesResponse, Status> {
    let mut commands = Vec::new();
    let mut answers = Vec::new();
    for (index, step) in steps.into_iter().enumerate() {
        match step {
            Step::Propose(command) => commands.push(*command),
            Step::Answer(key, verdict) => answers.push((index, change(key, &verdict)?)),
        }
    }

    let mut changes = if commands.is_empty() { Vec::new() } else { propose(shared, commands).await?.changes };
    for (index, answer) in answers {
        changes.insert(index, answer);
    }
    Ok(v1::ChangesResponse { changes })
}

fn response(
    keys: Vec<KeyId>,
    verdicts: Vec<Result<Verdict, ProposeError>>,
) -> Result<v1::ChangesResponse, Status> {
    if let Some(refused) = none_committed(&verdicts) {
        return Err(no_verdict(refused));
    }
    let changes = keys.into_iter().zip(verdicts).map(|(key, verdict)| match verdict {
        Ok(verdict) => change(key, &verdict),
        Err(_) => Ok(v1::ChangeResponse { outcome: None, key_id: key.0.to_vec() }),
    });
    Ok(v1::ChangesResponse { changes: changes.collect::<Result<_, _>>()? })
}

pub(super) fn change(key: KeyId, verdict: &Verdict) -> Result<v1::ChangeResponse, Status> {
    Ok(v1::ChangeResponse { outcome: Some(changed(verdict)?), key_id: key.0.to_vec() })
}

#[cfg(test)]
mod tests {
    use super::*;
    use interlock_proto::not_committed_of;

    #[test]
    fn a_change_without_a_result_has_no_outcome_and_the_others_keep_theirs() {
        let keys = || vec![KeyId([1; 32]), KeyId([2; 32])];
        let refused = || Err(ProposeError::NotCommitted { leader: Some(2), message: "follower".into() });
        let unknown = || Err(ProposeError::Unknown("late".into()));
        let done = || Ok(Verdict::Changed { version: 2 });
        let outcomes = |verdicts| -> Vec<(u8, bool)> {
            let changes = response(keys(), verdicts).unwrap().changes;
            changes.iter().map(|one| (one.key_id[0], one.outcome.is_some())).collect()
        };
        assert_eq!(outcomes(vec![unknown(), done()]), [(1, false), (2, true)]);
        assert_eq!(outcomes(vec![done(), refused()]), [(1, true), (2, false)]);
        assert_eq!(outcomes(vec![refused(), unknown()]), [(1, false), (2, false)]);
        let status = response(keys(), vec![refused(), refused()]).unwrap_err();
        assert_eq!(not_committed_of(&status).unwrap().leader, Some(2));
    }
}
