//! What the leader does for a key that returns after a long outage (R13). The core decides; this file gives it the
//! time, and the block time that witnesses report.

use crate::api::Shared;
use crate::common::wall_clock::unix_ms;
use crate::sessions::witnessed::WitnessedKey;
use interlock_core::Command;

/// Commits the explanation that `request` needs, if there is one. Otherwise R13 refuses the request.
pub(super) async fn explain(shared: &Shared, request: &Command) {
    // Most requests end here, without a lock.
    if request.action.asked_height().is_none() {
        return;
    }
    let command = shared.state.read(|applied| {
        applied.state.far_request(request)?;
        let seen_block_ms = shared.health.witnesses.lock().get(&request.key).and_then(WitnessedKey::block_ms);
        applied.state.explanation(request, unix_ms()?, seen_block_ms)
    });

    let Some(command) = command.filter(|_| shared.raft.is_leader()) else { return };
    if let Err(error) = shared.proposer.propose(command).await {
        tracing::warn!(key = %request.key, "a far height is not explained yet: {error}");
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::placement::testing::{acquire, command, holder, intent, position, report};
    use crate::sessions::KeyReport;
    use crate::test_services::LoneNode;
    use interlock_core::witness::{Block, Outcome};
    use interlock_core::{Action, Epoch, Policy};
    use std::time::Instant;

    /// Bug: two validator nodes from one wrong snapshot stopped the key permanently.
    #[tokio::test]
    async fn no_node_explains_a_height_that_the_time_does_not() {
        const FAR: u64 = 5_000_000;
        let node = LoneNode::leader().await;
        let key = node.add_keys(1, Policy::default()).await[0];
        node.apply(key, acquire(&holder("alpha", 1))).await;
        node.connect(&holder("beta", 2), &[key], report(None));
        node.sessions.heard(&holder("beta", 2), 1, &[KeyReport { key, ..report(Some(FAR)) }], Instant::now());
        let block = |height| Block { height, unix_seconds: 1, outcome: Outcome::Missed };
        let blocks: Vec<Block> = (FAR - 50..FAR).map(block).collect();
        node.health.witnesses.lock().entry(key).or_default().add_blocks(&blocks);

        let action =
            Action::Approve { holder: holder("alpha", 1), epoch: Epoch(1), intent: intent(position(FAR)) };
        let request = command(key, action);
        explain(&node, &request).await;
        assert!(node.proposer.propose(request).await.unwrap().is_denied());
    }
}
