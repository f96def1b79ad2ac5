//! `interlock automation`: pauses and resumes automatic failover.

use crate::base::error::CliError;
use crate::base::output::{self, OutputFormat};
use crate::commands::key::change::ChangeView;
use crate::operator::{OperatorArgs, connect, key_name, read_key_and_pause, reason};
use clap::{ArgGroup, Args, Subcommand};
use interlock_proto::v1;
use interlock_proto::v1::set_automation_request::{Change, Subject};

#[derive(Debug, Subcommand)]
pub(crate) enum AutomationCommand {
    /// Stop automatic failover; the holders continue to sign
    Pause(AutomationArgs),
    /// Allow automatic failover again
    Resume(AutomationArgs),
}

#[derive(Debug, Args)]
#[command(group(ArgGroup::new("subject").required(true).args(["name", "all"])))]
pub(crate) struct AutomationArgs {
    /// Name of the key
    #[arg(value_parser = key_name)]
    pub(crate) name: Option<String>,
    /// All keys, including keys that are added later
    #[arg(long)]
    pub(crate) all: bool,
    #[command(flatten)]
    pub(crate) operator: OperatorArgs,
    /// Reason, for the audit trail and `key show`
    #[arg(long)]
    pub(crate) reason: String,
    #[command(flatten)]
    pub(crate) output: OutputFormat,
}

const KEYS_NAMED: usize = 10;

pub(crate) async fn run(command: &AutomationCommand) -> Result<(), CliError> {
    match command {
        AutomationCommand::Pause(args) => set(args, Change::Pause(v1::Nothing {}), "paused").await,
        AutomationCommand::Resume(args) => set(args, Change::Resume(v1::Nothing {}), "resumed").await,
    }
}

async fn set(args: &AutomationArgs, resumed_or_paused: Change, done: &str) -> Result<(), CliError> {
    reason(&args.reason)?;
    let client = connect(&args.operator).await?;
    // `other_pause` is a pause that remains after this change.
    let (subject, expected_version, whom, other_pause) = match &args.name {
        Some(name) => {
            let (key, all) = read_key_and_pause(&client, name).await?;
            let all = all.map(|why| format!("for all keys ({why})"));
            (Subject::KeyId(key.key_id), key.version, name.as_str(), all)
        }
        None => {
            let v1::ListKeysResponse { automation, keys, .. } = client.list_keys().await?;
            let all =
                automation.ok_or_else(|| CliError::answer("it lacks the state of automatic failover"))?;
            (Subject::All(v1::Nothing {}), all.version, "all keys", individually_paused(&keys))
        }
    };
    let request = v1::SetAutomationRequest {
        subject: Some(subject),
        change: Some(resumed_or_paused),
        expected_version,
        reason: args.reason.clone(),
    };
    let change = client.set_automation(request).await?;
    let already = if change.already { " already" } else { "" };
    output::note(&format!("automatic failover is {done}{already} for {whom}"));
    if let (Change::Resume(_), Some(other)) = (resumed_or_paused, other_pause) {
        output::note(&format!("automatic failover stays paused {other}"));
    }
    output::show(args.output, &ChangeView::of(args.name.as_deref(), &change), |_| String::new())
}

/// The keys that are paused one by one.
fn individually_paused(keys: &[v1::Key]) -> Option<String> {
    let paused = keys.iter().filter(|key| key.automation_paused.is_some()).map(|key| key.name.as_str());
    let paused: Vec<&str> = paused.collect();
    let more = if paused.len() > KEYS_NAMED { ", …" } else { "" };
    let names = paused[..paused.len().min(KEYS_NAMED)].join(", ");
    (!paused.is_empty()).then(|| format!("for {} single key(s): {names}{more}", paused.len()))
}
