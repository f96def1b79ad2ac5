//! Keeps a restored cluster from replacing one that runs. Two clusters with one key can approve a double sign.
//!
//! A restore beside a running cluster is only a test. Its node never starts, even after the old cluster has stopped:
//! the keys may have signed more than the sources of the restore showed.

use super::error::ProcedureError;
use interlock_client::{GuardEndpoint, RunningNodes, TlsFiles};
use interlock_node::{RestorePurpose, Roster, TEST_RESTORE_FILE};
use std::path::Path;

/// Asks the members of the saved state, and says what it finds. `configured` stands in if the state names none.
pub async fn find(
    roster: &Roster,
    configured: Vec<GuardEndpoint>,
    tls: &TlsFiles,
    note: fn(&str),
) -> RunningNodes {
    let nodes = roster.members.as_ref().map_or(configured, |members| {
        members
            .iter()
            .map(|member| GuardEndpoint { id: member.id, address: member.client_address.clone() })
            .collect()
    });
    let running = match tls.load() {
        Ok(tls) => RunningNodes::find(&nodes, &tls).await,
        Err(error) => {
            note(&format!("warning: cannot ask whether the old guard nodes run: {error}"));
            RunningNodes::default()
        }
    };

    if !running.ids.is_empty() {
        note(&format!(
            "warning: old guard node(s) {} still run: a restore needs them stopped",
            ids(&running)
        ));
    }
    running
}

/// Decides what a restore is good for, and warns if it is only a test.
pub fn purpose(running: &RunningNodes, note: fn(&str)) -> RestorePurpose {
    if !running.have_quorum {
        return RestorePurpose::Recovery;
    }
    note(
        "warning: the old guard cluster still answers, so this restore is only a test. Its node can never start: see `interlock explain IL-0086`",
    );
    RestorePurpose::Test
}

pub fn require_no_test_restore(data_dir: &Path) -> Result<(), ProcedureError> {
    // A directory that cannot be read fails later, with its own error.
    if !data_dir.join(TEST_RESTORE_FILE).exists() {
        return Ok(());
    }
    Err(ProcedureError::TestRestore { data_dir: data_dir.to_owned() })
}

pub fn require_no_quorum(running: &RunningNodes) -> Result<(), ProcedureError> {
    if !running.have_quorum {
        return Ok(());
    }
    Err(ProcedureError::OldClusterRuns { ids: ids(running) })
}

fn ids(running: &RunningNodes) -> String {
    running.ids.iter().map(u64::to_string).collect::<Vec<_>>().join(", ")
}
