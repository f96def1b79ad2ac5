//! `interlock key team`: passes a key to another team.

use super::change::changed;
use crate::base::error::CliError;
use crate::base::output::OutputFormat;
use crate::operator::{OperatorArgs, connect, key_name, read_key, reason};
use clap::Args;
use interlock_core::KeyName;
use interlock_proto::v1;

#[derive(Debug, Args)]
pub(crate) struct KeyTeamArgs {
    /// Name of the key
    #[arg(value_parser = key_name)]
    name: String,
    /// A name that the certificates of the new team match, such as green-juno; the key's own name undoes it
    #[arg(long = "as", value_name = "NAME")]
    team_name: KeyName,
    /// Reason, for the audit trail
    #[arg(long)]
    reason: String,
    #[command(flatten)]
    operator: OperatorArgs,
    #[command(flatten)]
    output: OutputFormat,
}

pub(super) async fn run(args: &KeyTeamArgs) -> Result<(), CliError> {
    reason(&args.reason)?;
    let client = connect(&args.operator).await?;
    let key = read_key(&client, &args.name).await?;

    let request = v1::SetTeamRequest {
        key_id: key.key_id,
        expected_version: key.version,
        team_name: args.team_name.to_string(),
        reason: args.reason.clone(),
    };
    let change = client.set_team(request).await?;
    changed(args.output, &args.name, &format!("with the team of {}", args.team_name), &change)
}
