//! Raises the rule version. Before this command, every voter must confirm that it knows the new version.

use crate::api::Shared;
use crate::api::answer::{no_verdict, unexpected_verdict};
use interlock_core::book::RULES_OLDEST;
use interlock_core::events::Act;
use interlock_core::{Action, Command, KeyId, Verdict};
use interlock_proto::{Identity, denied_to_wire, v1};
use std::sync::Arc;
use std::time::Duration;
use tonic::Status;

/// Pause between two attempts of [`raise_to`] or [`raise_once`].
const RETRY_EVERY: Duration = Duration::from_millis(200);

/// Raises the rule version up to `target` whenever this node leads. Then it does nothing more.
pub(crate) async fn raise_to(shared: Arc<Shared>, target: u32) -> String {
    loop {
        let in_force = shared.state.read(|applied| applied.state.rule_version());
        if in_force >= target {
            return std::future::pending().await;
        }
        if !shared.raft.is_leader() || raise_from(&shared, in_force).await.is_err() {
            tokio::time::sleep(RETRY_EVERY).await;
        }
    }
}

/// Gives a new cluster the newest rule version that all voters know, at most `target`. All steps are in one entry, and
/// only a cluster at the oldest version takes them. So no later upgrade raises the version.
pub(crate) async fn raise_once(shared: Arc<Shared>, target: u32) -> String {
    let cluster = shared.local.cluster;
    let is_new = || shared.state.read(|applied| applied.state.rule_version()) == RULES_OLDEST;

    while is_new() {
        // Before a linearizable read, a restarted node may not have applied the steps of its last run.
        if shared.raft.is_leader()
            && shared.linearizable().await.is_ok()
            && is_new()
            && let Ok(known) = shared.asker.rules(&shared.voters()).await
        {
            let common = known.iter().map(|(_, newest)| *newest).fold(target, u32::min);
            let steps = (RULES_OLDEST..common)
                .map(|from| Action::RaiseRules { expected_rules: from, rules: from + 1 });
            let commands = steps.map(|action| Command { cluster, key: KeyId::of_cluster(cluster), action });
            let results = shared.proposer.propose_all(commands.collect()).await;
            if let Some(error) = results.into_iter().find_map(Result::err) {
                tracing::warn!(
                    "cannot raise the rule version of the new cluster yet: {}",
                    no_verdict(error).message()
                );
            }
        }
        tokio::time::sleep(RETRY_EVERY).await;
    }
    std::future::pending().await
}

/// Raises the rule version by one, if every voter knows the new version.
pub(super) async fn raise(shared: &Shared, who: &Identity) -> Result<v1::RaiseRulesResponse, Status> {
    shared.linearizable().await?;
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
    use crate::test_nodes::eventually;
    use crate::test_services::LoneNode;
    use interlock_core::book::RULES_NEWEST;

    #[tokio::test]
    async fn a_new_cluster_rises_once_and_no_further_than_its_voters_know() {
        for (target, expected) in [(4, 4), (RULES_NEWEST + 1, RULES_NEWEST)] {
            let node = LoneNode::with_rules(RULES_OLDEST).await;
            let rules = || node.state.read(|applied| applied.state.rule_version());
            let before = node.applied_index();
            let raising = tokio::spawn(raise_once(Arc::clone(&node.shared), target));
            eventually("new rules", async || (node.applied_index() > before).then_some(())).await;
            raising.abort();
            assert_eq!((rules(), node.applied_index()), (expected, before + 1));

            let again = raise_once(Arc::clone(&node.shared), RULES_NEWEST);
            tokio::time::timeout(RETRY_EVERY, again).await.unwrap_err();
            assert_eq!(rules(), expected);
        }
    }

    #[test]
    fn the_rules_rise_only_when_every_voter_knows_them() {
        assert_eq!(next_version(1, &[(1, 2), (2, 2), (3, 3)]).unwrap(), Some(2));
        let refused = next_version(1, &[(1, 2), (2, 1), (3, 2)]).unwrap_err();
        assert!(refused.message().contains("node 2 knows rules up to version 1"), "{refused}");
        assert_eq!(next_version(2, &[(1, 2), (2, 2)]).unwrap(), None);
        assert_eq!(next_version(2, &[(1, 2), (2, 3)]).unwrap_err().code(), tonic::Code::FailedPrecondition);
    }
}
