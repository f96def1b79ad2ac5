//! Raises a cluster to a rule version that running code knows, before any other entry (ADR 0009).
//!
//! Each log begins at version 1. A new cluster rises to the version of its `node format`, and an older cluster to
//! [`RULES_PREVIOUS`]. A majority commits this entry like any other, so a dead voter stops nothing.

use super::{Appender, ProposeError, Proposer, not_leader_text, not_proposed, write};
use interlock_core::book::{RULES_PREVIOUS, raise_commands};
use interlock_store::Batch;
use openraft::errors::{LinearizableReadError, RaftError};
use openraft::raft::ReadPolicy;
use tokio::sync::OnceCell;

#[derive(Default)]
pub(super) struct FirstRules {
    /// From the data directory. `None`: an older release has formatted it, or this node has joined later.
    of_new_cluster: Option<u32>,
    /// Rule versions never decrease. So later commands need not read the state, which can wait for `apply`.
    are_in_force: OnceCell<()>,
}

impl FirstRules {
    pub(super) fn new(of_new_cluster: Option<u32>) -> Self {
        Self { of_new_cluster, are_in_force: OnceCell::new() }
    }
}

impl Proposer {
    /// See [`Appender::ensure_first_rules`].
    pub(crate) async fn ensure_first_rules(&self) -> Result<(), ProposeError> {
        self.appender.ensure_first_rules().await
    }
}

impl Appender {
    /// Returns when the cluster has at least [`RULES_PREVIOUS`]. After an error, the caller must append nothing.
    pub(super) async fn ensure_first_rules(&self) -> Result<(), ProposeError> {
        self.first_rules.are_in_force.get_or_try_init(|| Box::pin(self.raise_first_rules())).await.copied()
    }

    /// Under the previous rules, a guard node of the last release may have to read the entry.
    pub(super) fn stores_types(&self) -> bool {
        self.state.read(|applied| applied.state.rule_version()) > RULES_PREVIOUS
    }

    async fn raise_first_rules(&self) -> Result<(), ProposeError> {
        let in_force = || self.state.read(|applied| applied.state.rule_version());
        if in_force() >= RULES_PREVIOUS {
            return Ok(());
        }

        // A restarted node may not have applied its log yet. It would then take an old cluster for a new one.
        match self.raft.ensure_linearizable(ReadPolicy::ReadIndex).await {
            Ok(_) => {}
            Err(RaftError::APIError(LinearizableReadError::ForwardToLeader(forward))) => {
                let message = not_leader_text(&forward);
                return Err(ProposeError::NotCommitted { leader: forward.leader_id, message });
            }
            Err(error) => return Err(not_proposed(error)),
        }

        let (mut commands, has_events) = self.state.read(|applied| {
            let state = &applied.state;

            // A founder can be formatted late, for a cluster of 0.4.0, whose nodes would stop at the newest version.
            let of_new_cluster = self.first_rules.of_new_cluster.filter(|_| state.applied().is_none());
            let target = of_new_cluster.unwrap_or(0).max(RULES_PREVIOUS);
            (raise_commands(state.cluster(), state.rule_version(), target), state.trail().is_some())
        });
        if commands.is_empty() {
            return Ok(());
        }

        // A stamp would begin the event trail of each new cluster with nine raises.
        let batch = Batch::of_front(&mut commands, has_events.then(|| self.stamp())).map_err(not_proposed)?;
        match write(&self.raft, batch, None).await {
            Ok(_) if in_force() >= RULES_PREVIOUS => Ok(()),
            Ok(verdicts) => Err(not_proposed(format!("the rule version was not raised: {verdicts:?}"))),
            Err(ProposeError::Unknown(why)) => {
                Err(not_proposed(format!("the rule version is not raised yet: {why}")))
            }
            Err(not_committed) => Err(not_committed),
        }
    }
}
