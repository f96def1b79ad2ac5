//! Raises the rule version. Before this command, every voter must confirm that it knows the new version.

use crate::api::Shared;
use crate::api::answer::{no_verdict, unexpected_verdict};
use interlock_core::book::RULES_PREVIOUS;
use interlock_core::events::Act;
use interlock_core::{Action, Command, KeyId, Verdict};
use interlock_proto::{Identity, denied_to_wire, v1};
use std::sync::Arc;
use std::time::Duration;
use tonic::Status;

/// Pause between two attempts of [`raise_to`].
const RETRY_EVERY: Duration = Duration::from_millis(200);

/// Whenever this node leads, raises the rule version to its first one, and then up to the setting `raise_rules_to`.
pub(crate) async fn raise_to(shared: Arc<Shared>, setting: Option<u32>) -> String {
    let target = setting.unwrap_or(0).max(RULES_PREVIOUS);
    let in_force = || shared.state.read(|applied| applied.state.rule_version());
    while in_force() < target {
        let is_ready = shared.raft.is_leader() && shared.proposer.ensure_first_rules().await.is_ok();
        if is_ready && in_force() < target {
            // A voter is down or not upgraded yet. `status` shows the rule version, and the next attempt follows.
            drop(raise_from(&shared, in_force()).await);
        }
        tokio::time::sleep(RETRY_EVERY).await;
    }
    std::future::pending().await
}

/// Raises the rule version by one, if every voter knows the new version.
pub(super) async fn raise(shared: &Shared, who: &Identity) -> Result<v1::RaiseRulesResponse, Status> {
    shared.linearizable().await?;
    shared.proposer.ensure_first_rules().await.map_err(no_verdict)?;
    let in_force = || shared.state.read(|applied| applied.state.rule_version());
    let before = in_force();
    let answer = raise_from(shared, before).await?;
    if in_force() > before {
        let detail = format!("rule version {}", in_force());
        shared.proposer.note_act(who, Act::RulesRaised, &detail).await.map_err(no_verdict)?;
    }
    Ok(answer)
}

async fn raise_from(shared: &Shared, in_force: u32) -> Result<v1::RaiseRulesResponse, Status> {
    let known = shared.asker.rules(&shared.voters()).await.map_err(|silent| {
        let (node_id, why) = (silent.node_id, silent.why);
        Status::failed_precondition(format!(
            "node {node_id} did not report its rule version ({why}): every voter must report it, so start the node or remove it first"
        ))
    })?;
    let Some(next) = next_version(in_force, &known)? else {
        return Ok(answer(in_force, true));
    };
    let cluster = shared.local.cluster;
    let action = Action::RaiseRules { expected_rules: in_force, rules: next };
    let command = Command { cluster, key: KeyId::of_cluster(cluster), action };
    match shared.proposer.propose(command).await.map_err(no_verdict)? {
        Verdict::RulesRaised { rules } => Ok(answer(rules, false)),
        Verdict::AlreadyDone { .. } => Ok(answer(next, true)),
        Verdict::Denied(denial) => {
            let outcome = v1::raise_rules_response::Outcome::Denied(denied_to_wire(&denial));
            Ok(v1::RaiseRulesResponse { outcome: Some(outcome) })
        }
        verdict => Err(unexpected_verdict(&verdict)),
    }
}

/// `already`: this version was in force before the call.
fn answer(rules: u32, already: bool) -> v1::RaiseRulesResponse {
    let outcome = v1::raise_rules_response::Outcome::InForce(v1::RulesInForce { rules, already });
    v1::RaiseRulesResponse { outcome: Some(outcome) }
}

/// The version after the present one. `None`: no voter knows a later one.
fn next_version(in_force: u32, known: &[(u64, u32)]) -> Result<Option<u32>, Status> {
    let Some(next) = in_force.checked_add(1) else { return Ok(None) };
    if known.iter().all(|(_, newest)| *newest < next) {
        return Ok(None);
    }
    match known.iter().find(|(_, newest)| *newest < next) {
        None => Ok(Some(next)),
        Some((node_id, newest)) => Err(Status::failed_precondition(format!(
            "node {node_id} knows rules up to version {newest}, but all voters need version {next}: upgrade it first"
        ))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_rules_rise_only_when_every_voter_knows_them() {
        assert_eq!(next_version(1, &[(1, 2), (2, 2), (3, 3)]).unwrap(), Some(2));
        let refused = next_version(1, &[(1, 2), (2, 1), (3, 2)]).unwrap_err();
        assert!(refused.message().contains("node 2 knows rules up to version 1"), "{refused}");
        assert_eq!(next_version(2, &[(1, 2), (2, 2)]).unwrap(), None);
        assert_eq!(next_version(2, &[(1, 2), (2, 3)]).unwrap_err().code(), tonic::Code::FailedPrecondition);
    }
}
