//! `interlock failover`: an operator moves a lease.

mod maintenance;

use crate::base::error::{CliError, codes};
use crate::base::output::{self, OutputFormat};
use crate::operator::{
    OperatorArgs, argument, check_signers, connect, epoch_of, holder_of, key_name, read_key, reason,
};
use clap::{ArgGroup, Args};
use interlock_client::{Moved, OperatorClient, OperatorError};
use interlock_core::identity;
use interlock_proto::v1;
use interlock_proto::v1::DrainOutcome;
use serde::Serialize;
use std::time::Duration;

#[derive(Debug, Args)]
#[command(group(ArgGroup::new("maintenance").conflicts_with_all(["name", "to", "fenced", "holder"])))]
pub(crate) struct FailoverArgs {
    /// Name of the key
    #[arg(value_parser = key_name, required_unless_present = "maintenance")]
    pub(crate) name: Option<String>,
    /// Maintenance: move all leases off this signer, and keep them off
    #[arg(long, value_name = "SIGNER", group = "maintenance")]
    pub(crate) all_from: Option<String>,
    /// End the maintenance of this signer; only the leases of a primary return
    #[arg(long, value_name = "SIGNER", group = "maintenance", conflicts_with = "force")]
    pub(crate) allow: Option<String>,
    #[command(flatten)]
    pub(crate) operator: OperatorArgs,
    /// New holder; without it, the best ready standby
    #[arg(long, value_name = "SIGNER")]
    pub(crate) to: Option<String>,
    /// Move the lease immediately, without a drain; if no standby is ready, to any connected signer of the key.
    /// An identity lease still needs a ready standby, and its holder stops first
    #[arg(long)]
    pub(crate) force: bool,
    /// Identity leases only: how you ensured that the holder cannot sign again. The lease then moves before it
    /// expires
    #[arg(long, value_name = "HOW", requires = "holder")]
    pub(crate) fenced: Option<String>,
    /// Expected holder: if another signer holds the lease, nothing changes
    #[arg(long, value_name = "SIGNER")]
    pub(crate) holder: Option<String>,
    /// Reason, for the audit trail
    #[arg(long)]
    pub(crate) reason: String,
    #[command(flatten)]
    pub(crate) output: OutputFormat,
}

/// How a lease moved. Programs rely on the JSON names.
#[derive(Debug, Serialize)]
struct FailoverView {
    key: String,
    key_name: String,
    key_id: String,
    holder: String,
    holder_signer: String,
    epoch: u64,
    /// The previous holder. Null: no signer had the lease, or the lease did not have to move.
    previous: Option<String>,
    /// finished, gave-back, gone, timed-out or not-asked.
    drain: &'static str,
    drain_ms: Option<u64>,
    grant_ms: Option<u64>,
    already: bool,
    warnings: Vec<String>,
}

pub(crate) async fn run(args: &FailoverArgs) -> Result<(), CliError> {
    let Some(name) = &args.name else {
        reason(&args.reason)?;
        return maintenance::run(args).await;
    };
    check_signers("--to", args.to.as_slice())?;
    if let Some(how) = &args.fenced {
        argument("--fenced", how, interlock_core::Reason::parse(how))?;
    }
    let client = connect(&args.operator).await?;
    client.seek_leader().await;
    // `read_key` reports "no such key". The failover itself could only report a refusal.
    let key = read_key(&client, name).await?;
    if let Some(expected) = &args.holder {
        check_holder(name, &key, expected)?;
    }
    let request = v1::FailoverRequest {
        name: name.clone(),
        to: args.to.clone(),
        force: args.force,
        reason: args.reason.clone(),
        expected_epoch: Some(epoch_of(&key)?),
        fencing_attestation: args.fenced.clone(),
    };
    let (result, warnings) = send(&client, &key, request).await;
    warnings.iter().for_each(|warning| output::note(warning));
    let moved = result.map_err(|error| with_safe_repeat(error, &key))?;
    output::show(args.output, &FailoverView::read(&key, &moved, warnings)?, |view| render(view, &key, &moved))
}

/// After an unknown outcome, the same command could move the lease a second time.
fn with_safe_repeat(error: OperatorError, key: &v1::Key) -> OperatorError {
    match (error, holder_of(key)) {
        (OperatorError::Unknown { message }, Some(holder)) => OperatorError::Unknown {
            message: format!(
                "{message}; repeat it with `--holder {}`, so that the lease moves only once",
                holder.signer
            ),
        },
        (error, _) => error,
    }
}

/// Returns the result of a failover, and its warnings. The holder of an identity lease may need a whole lease to stop.
pub(crate) async fn send(
    client: &OperatorClient,
    key: &v1::Key,
    request: v1::FailoverRequest,
) -> (Result<Moved, OperatorError>, Vec<String>) {
    let stop_limit = match key.lease_ttl_ms {
        Some(ms) => identity::wait(Duration::from_millis(ms.into())),
        None => Duration::ZERO,
    };
    let mut warnings = Vec::new();
    let result = client.failover_within(request, stop_limit, &mut warnings).await;
    (result, warnings)
}

/// Checks that `expected` still holds the lease. The request names a lease epoch and no signer, so without this check
/// it could move the lease away from another holder.
fn check_holder(name: &str, key: &v1::Key, expected: &str) -> Result<(), CliError> {
    let holder = holder_of(key).map(|holder| holder.signer.as_str());
    if holder == Some(expected) {
        return Ok(());
    }
    let problem = format!("{} holds the lease of {name}, not {expected}", holder.unwrap_or("no signer"));
    Err(CliError::new(&codes::NOT_POSSIBLE, problem))
}

/// The name of the outcome in JSON.
pub(crate) fn drain_name(drain: DrainOutcome) -> &'static str {
    match drain {
        DrainOutcome::Unspecified => "unknown",
        DrainOutcome::NotAsked => "not-asked",
        DrainOutcome::Finished => "finished",
        DrainOutcome::GaveBack => "gave-back",
        DrainOutcome::Gone => "gone",
        DrainOutcome::TimedOut => "timed-out",
    }
}

/// What the previous holder of this key did, as text for people.
pub(crate) fn handover_text(key: &v1::Key, moved: &Moved) -> String {
    match moved.drain {
        DrainOutcome::TimedOut if key.lease_ttl_ms.is_some() => {
            "did not confirm its stop, but its lease has ended".to_owned()
        }
        _ => drain_text(moved),
    }
}

/// The same for a key with heights.
pub(crate) fn drain_text(moved: &Moved) -> String {
    let ms = moved.drain_ms.unwrap_or(0);
    match moved.drain {
        DrainOutcome::Unspecified => "sent an answer that this release does not know".to_owned(),
        DrainOutcome::NotAsked => "was not drained".to_owned(),
        DrainOutcome::Finished => format!("finished its height in {ms} ms"),
        DrainOutcome::GaveBack => format!("returned its lease in {ms} ms"),
        DrainOutcome::Gone => "had no session with the leader".to_owned(),
        DrainOutcome::TimedOut => {
            format!("did not finish its height within {ms} ms: a height may have been missed")
        }
    }
}

impl FailoverView {
    fn read(key: &v1::Key, moved: &Moved, warnings: Vec<String>) -> Result<Self, CliError> {
        Ok(Self {
            key: key.name.clone(),
            key_name: key.name.clone(),
            key_id: interlock_proto::key_id(&key.key_id)?.to_string(),
            holder: moved.holder.signer.to_string(),
            holder_signer: moved.holder.signer.to_string(),
            epoch: moved.epoch.0,
            previous: moved.previous.as_ref().map(|holder| holder.signer.to_string()),
            drain: drain_name(moved.drain),
            drain_ms: moved.drain_ms,
            grant_ms: moved.grant_ms,
            already: moved.already,
            warnings,
        })
    }
}

fn render(view: &FailoverView, key: &v1::Key, moved: &Moved) -> String {
    let mut text =
        format!("{} now has the lease of {} (lease epoch {})\n", view.holder, view.key, view.epoch);
    if view.already {
        text += "nothing changed: it already had the lease\n";
    } else if let Some(previous) = &view.previous {
        text += &format!("the old holder, {previous}, {}\n", handover_text(key, moved));
    }
    if let Some(ms) = view.grant_ms {
        text += &format!("lease granted in {ms} ms\n");
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_unknown_outcome_names_a_repeat_that_cannot_move_the_lease_twice() {
        let held_by = |signer: &str| {
            let holder = Some(v1::Holder { signer: signer.to_owned(), ..Default::default() });
            v1::Key { lease: Some(v1::Lease { holder, ..Default::default() }), ..Default::default() }
        };
        let error =
            with_safe_repeat(OperatorError::Unknown { message: "lost".to_owned() }, &held_by("alpha"));
        assert!(matches!(error, OperatorError::Unknown { message } if message.contains("`--holder alpha`")));
        assert!(check_holder("val", &held_by("alpha"), "alpha").is_ok());
        assert!(check_holder("val", &held_by("beta"), "alpha").is_err());
    }
}
