//! `interlock cluster`: runs its commands, and moves the leadership to another node.

pub(crate) mod args;
mod members;
mod raise_rules;
pub(crate) mod status;

use crate::error::{CliError, codes};
use crate::operator::connect;
use crate::output;
use args::{ClusterAddArgs, ClusterCommand, ClusterTransferArgs};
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
        ClusterCommand::Status(args) => status::status(args).await,
        ClusterCommand::Members(args) => members::show(args).await,
        ClusterCommand::Add(ClusterAddArgs { id, addresses, change }) => {
            members::change(Goal::Add(new_member(*id, addresses)), *id, change).await
        }
        ClusterCommand::Remove(args) => members::change(Goal::Remove(args.id), args.id, &args.change).await,
        ClusterCommand::Replace(args) => {
            let with = Some(new_member(args.new_id, &args.addresses));
            let goal = Goal::Replace(v1::Replacement { old_node_id: args.old_id, with });
            members::change(goal, args.new_id, &args.change).await
        }
        ClusterCommand::SetAddress(ClusterAddArgs { id, addresses, change }) => {
            members::change(Goal::SetAddress(new_member(*id, addresses)), *id, change).await
        }
        ClusterCommand::RaiseRules(args) => raise_rules::raise(args).await,
        ClusterCommand::TransferLeader(args) => transfer_leader(args).await,
    }
}

async fn transfer_leader(args: &ClusterTransferArgs) -> Result<(), CliError> {
    let (leader, already) = connect(&args.operator)?.transfer_leader(args.to).await?;
    let what = if already { "was the leader already" } else { "is the leader now" };
    output::show(args.output, &transferred(args.to, leader, already)?, |_| format!("node {leader} {what}\n"))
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
