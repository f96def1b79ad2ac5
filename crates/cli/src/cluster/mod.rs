//! `interlock cluster`: runs its commands, and moves the leadership to another node.

pub(crate) mod args;
pub(crate) mod members;
mod raise_rules;
pub(crate) mod status;

use crate::error::CliError;
use crate::operator::connect;
use crate::output;
use args::{ClusterCommand, ClusterTransferArgs};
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
        ClusterCommand::Add(args) => members::add(args).await,
        ClusterCommand::Remove(args) => members::remove(args).await,
        ClusterCommand::Replace(args) => members::replace(args).await,
        ClusterCommand::SetAddress(args) => members::set_address(args).await,
        ClusterCommand::RaiseRules(args) => raise_rules::raise(args).await,
        ClusterCommand::TransferLeader(args) => transfer_leader(args).await,
    }
}

async fn transfer_leader(args: &ClusterTransferArgs) -> Result<(), CliError> {
    let (leader, already) = connect(&args.operator)?.transfer_leader(args.to).await?;
    output::show(args.output, &transferred(args.to, leader, already)?, |view| {
        format!(
            "node {} {}\n",
            view.leader,
            if view.already { "was the leader already" } else { "is the leader now" }
        )
    })
}

/// If the requested node does not answer, the voters elect another one. The command then fails.
fn transferred(to: Option<u64>, leader: u64, already: bool) -> Result<TransferView, CliError> {
    match to {
        Some(to) if to != leader => Err(CliError::OtherLeader { to, leader }),
        _ => Ok(TransferView { leader, already }),
    }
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
