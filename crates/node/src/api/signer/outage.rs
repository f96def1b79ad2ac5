//! What the leader does for a key that returns after a long outage (R13). The core decides; this file gives it the
//! time, and the reports of the other signers.

use crate::api::Shared;
use crate::common::wall_clock::unix_ms;
use crate::sessions::of_signer;
use interlock_core::{Command, KeyId, SignerId};
use std::time::Duration;

/// An older request of a validator node says nothing about the present.
const REQUEST_AGE_MAX: Duration = Duration::from_secs(30);

/// Commits the explanation that `request` needs, if there is one. Otherwise R13 refuses the request.
pub(super) async fn explain(shared: &Shared, request: &Command) {
    // Most requests end here, without a lock.
    let Some((holder, _)) = request.action.asked_height() else { return };
    let signers = shared.state.read(|applied| {
        applied.state.far_request(request)?;
        Some(applied.state.key(request.key)?.signers.clone())
    });
    let Some(signers) = signers.filter(|_| shared.raft.is_leader()) else { return };

    let others = signers.iter().filter(|signer| **signer != holder.signer);
    let seen_height = others.filter_map(|signer| asked_height(shared, request.key, signer)).max();
    let now_ms = unix_ms().unwrap_or(0);
    let Some(command) = shared.state.read(|applied| applied.state.explanation(request, now_ms, seen_height))
    else {
        return;
    };
    if let Err(error) = shared.proposer.propose(command).await {
        tracing::warn!(key = %request.key, "a far height is not explained yet: {error}");
    }
}

/// The height that the validator node of this signer requests now. The height of an RPC address does not count, because
/// several signers can read the same node.
fn asked_height(shared: &Shared, key: KeyId, signer: &SignerId) -> Option<u64> {
    shared.sessions.read(|table| {
        let open = of_signer(table, signer).filter(|(_, session)| session.closed_at.is_none());
        let reports = open.filter_map(|(_, session)| session.keys.get(&key));
        reports
            .filter(|report| report.node_gone_since.is_none())
            .filter(|report| report.asked_at.is_some_and(|at| at.elapsed() <= REQUEST_AGE_MAX))
            .filter_map(|report| Some(report.asked?.height))
            .max()
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::placement::testing::{acquire, command, holder, intent, position, report};
    use crate::sessions::KeyReport;
    use crate::test_services::LoneNode;
    use interlock_core::{Action, Epoch, Policy};
    use std::time::Instant;

    const FAR: u64 = 5_000_000;

    #[tokio::test]
    async fn only_a_present_request_at_another_signer_explains_a_height() {
        let asks = report(Some(FAR));
        for (signer, said, is_explained) in [
            ("beta", asks, true),
            ("alpha", asks, false),
            ("gamma", asks, false),
            ("beta", report(Some(7)), false),
            ("beta", KeyReport { node_connected: false, ..asks }, false),
            ("beta", KeyReport { chain_height: Some(FAR), ..report(None) }, false),
        ] {
            let node = LoneNode::leader().await;
            let key = node.add_keys(1, Policy::default()).await[0];
            node.apply(key, acquire(&holder("alpha", 1))).await;
            let process = holder(signer, 2);
            node.connect(&process, &[key], report(None));
            node.sessions.heard(&process, 1, &[KeyReport { key, ..said }], Instant::now());

            let action = Action::Approve {
                holder: holder("alpha", 1),
                epoch: Epoch(1),
                intent: intent(position(FAR)),
            };
            let request = command(key, action);
            explain(&node, &request).await;
            let verdict = node.proposer.propose(request).await.unwrap();
            assert_eq!(!verdict.is_denied(), is_explained, "{signer} {said:?}");
        }
    }
}
