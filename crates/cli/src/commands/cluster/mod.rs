//! `interlock cluster`: runs its commands, and moves the leadership to another node.

pub(crate) mod args;
mod members;
mod processes;
mod raise_rules;
mod restart;
pub(crate) mod status;

use crate::base::error::{CliError, codes};
use crate::base::output::{self, OutputFormat};
use crate::operator::{OperatorArgs, connect};
use args::{ClusterAddArgs, ClusterCommand};
use interlock_proto::v1::{self, change_members_request::Goal};
use members::new_member;
use serde::Serialize;

#[derive(Debug, PartialEq, Eq, Serialize)]
struct TransferView {
    leader: u64,
    /// The node was the leader before the command.
    already: bool,
}

pub(crate) async fn run(command: &ClusterCommand) -> Result<(), CliError> {
    match command {
        ClusterCommand::Status { operator, wait, output } => status::status(operator, *wait, *output).await,
        ClusterCommand::Members { operator, output } => members::show(operator, *output).await,
        ClusterCommand::Processes { operator, output } => processes::show(operator, *output).await,
        ClusterCommand::Restart(args) => restart::run(args).await,
        ClusterCommand::Add(ClusterAddArgs { id, addresses, change }) => {
            members::change(Goal::Add(new_member(*id, addresses)), *id, change).await
        }
        ClusterCommand::Remove { id, change } => members::change(Goal::Remove(*id), *id, change).await,
        ClusterCommand::Replace { old_id, new_id, addresses, change } => {
            let with = Some(new_member(*new_id, addresses));
            members::change(Goal::Replace(v1::Replacement { old_node_id: *old_id, with }), *new_id, change)
                .await
        }
        ClusterCommand::SetAddress(ClusterAddArgs { id, addresses, change }) => {
            members::change(Goal::SetAddress(new_member(*id, addresses)), *id, change).await
        }
        ClusterCommand::RaiseRules(args) => raise_rules::raise(args).await,
        ClusterCommand::TransferLeader { operator, to, output } => transfer(operator, *to, *output).await,
    }
}

async fn transfer(operator: &OperatorArgs, to: Option<u64>, format: OutputFormat) -> Result<(), CliError> {
    let (leader, already) = connect(operator).await?.transfer_leader(to).await?;
    let what = if already { "was the leader already" } else { "is the leader now" };
    output::show(format, &transferred(to, leader, already)?, |_| format!("node {leader} {what}\n"))
}

/// If the requested node does not answer, the voters elect another one. The command then fails.
fn transferred(to: Option<u64>, leader: u64, already: bool) -> Result<TransferView, CliError> {
    if let Some(to) = to.filter(|to| *to != leader) {
        let problem = format!("node {to} did not become the leader: node {leader} leads");
        return Err(CliError::new(&codes::OTHER_LEADER, problem));
    }
    Ok(TransferView { leader, already })
}

#[cfg(test)]
mod tests {
    use super::*;
    use interlock_command::error::Failure as _;

    #[test]
    fn another_leader_than_the_one_asked_for_is_no_success() {
        let error = transferred(Some(2), 3, false).unwrap_err();
        assert_eq!((error.code().to_string().as_str(), error.code().exit as u8), ("IL-0181", 3));
        assert!(error.to_string().contains("node 3 leads"), "{error}");
        assert!(transferred(Some(2), 2, false).is_ok() && transferred(None, 3, false).is_ok());
    }
}
