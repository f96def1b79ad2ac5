//! If a leader or an operator stops in the middle of a membership change, the present leader completes the change.

use crate::consensus::membership::change::{commit, view};
use crate::consensus::membership::plan::{Stage, Step, end_of_joint};
use interlock_store::Raft;
use std::collections::BTreeSet;
use std::time::Duration;

/// A membership change that stays unfinished for this long is completed. A normal change takes far less.
const FINISH_AFTER: Duration = Duration::from_secs(3);

/// Completes unfinished changes while this node runs.
pub(crate) async fn finish_changes(raft: Raft) -> String {
    let mut abandoned = None;
    loop {
        tokio::time::sleep(FINISH_AFTER).await;
        let view = raft.is_leader().then(|| view(&raft, BTreeSet::new())).flatten();
        let Some((uniform, seen)) =
            view.and_then(|(view, seen)| Some((end_of_joint(&view.membership)?, seen)))
        else {
            abandoned = None;
            continue;
        };
        // The change is abandoned if it was unfinished at two looks in a row, without any progress.
        if abandoned.replace(seen) != Some(seen) {
            continue;
        }
        tracing::warn!(members = %uniform, "completing an unfinished membership change");
        if let Err(error) = commit(&raft, Step::Voters(uniform, Stage::NewVoters), seen).await {
            tracing::warn!(%error, "the membership change is still unfinished");
        }
    }
}
