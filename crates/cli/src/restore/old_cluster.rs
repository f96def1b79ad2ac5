//! Refuses a restore beside a cluster that runs. Two clusters with one key can approve a double sign.

use crate::error::{CliError, codes};
use crate::output;
use interlock_client::{GuardEndpoint, RunningNodes, TlsFiles};
use interlock_node::Roster;

/// Asks the members of the saved state, and says what it finds. `configured` stands in if the state names none.
pub(crate) async fn find(roster: &Roster, configured: Vec<GuardEndpoint>, tls: &TlsFiles) -> RunningNodes {
    let nodes = roster.members.as_ref().map_or(configured, |members| {
        members
            .iter()
            .map(|member| GuardEndpoint { id: member.id, address: member.client_address.clone() })
            .collect()
    });
    let running = match tls.load() {
        Ok(tls) => RunningNodes::find(&nodes, &tls).await,
        Err(error) => {
            output::note(&format!("warning: cannot ask whether the old guard nodes run: {error}"));
            RunningNodes::default()
        }
    };

    if !running.ids.is_empty() {
        output::note(&format!(
            "warning: old guard node(s) {} still run: a restore needs them stopped",
            ids(&running)
        ));
    }
    running
}

pub(crate) fn require_no_quorum(running: &RunningNodes) -> Result<(), CliError> {
    if !running.have_quorum {
        return Ok(());
    }
    let message = format!(
        "the old guard cluster still answers, and can approve signatures: guard node(s) {} run",
        ids(running)
    );
    Err(CliError::new(&codes::OLD_CLUSTER_RUNS, message))
}

fn ids(running: &RunningNodes) -> String {
    running.ids.iter().map(u64::to_string).collect::<Vec<_>>().join(", ")
}
