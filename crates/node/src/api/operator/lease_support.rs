//! Refuses an operator's command that gives a key a lease, while a signer of that key takes none.
//!
//! This is no approval rule, because only the sessions know that. A signer that is not connected stops no command.

use crate::api::Shared;
use crate::sessions::{Session, of_signer};
use interlock_core::{Action, Command};
use std::time::Instant;
use tonic::Status;

/// Passes on a follower, so that the proposer can name the leader.
pub(super) fn check(shared: &Shared, Command { key, action, .. }: &Command) -> Result<(), Status> {
    if !shared.raft.is_leader() || !matches!(action, Action::SetPolicy { policy, .. } if !policy.shared) {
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
