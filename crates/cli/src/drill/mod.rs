//! `interlock drill`: a planned failover to a standby and back. It measures how long each takes.
//!
//! It moves no lease before the cluster has found a ready standby, and it always reports where the lease is at the end.

mod watch;

use crate::error::CliError;
use crate::failover::{drain_name, drain_text, epoch_of};
use crate::operator::{OperatorArgs, argument, connect, key_name, read_key, reason};
use crate::output::{self, OutputFormat, table};
use clap::Args;
use interlock_client::{Moved, OperatorClient, OperatorError};
use interlock_proto::v1::DrainOutcome;
use interlock_proto::{Identity, Role, v1};
use serde::Serialize;
use std::time::{Duration, Instant};
use watch::{Timing, Watcher};

/// How long to retry the failover back: the first signer must learn of the new height before it can take the lease.
const BACK_PATIENCE: Duration = Duration::from_secs(10);
/// Pause between two attempts to move the lease back.
const BACK_PAUSE: Duration = Duration::from_millis(200);

#[derive(Debug, Args)]
pub(crate) struct DrillArgs {
    /// Name of the key
    #[arg(value_parser = key_name)]
    pub(crate) name: String,
    #[command(flatten)]
    pub(crate) operator: OperatorArgs,
    /// Standby to test; without it, the ready standby of the highest priority
    #[arg(long, value_name = "SIGNER")]
    pub(crate) to: Option<String>,
    /// Reason, for the audit trail
    #[arg(long, default_value = "drill")]
    pub(crate) reason: String,
    /// Longest wait for the first approval of each new holder; 0: no wait
    #[arg(long, value_name = "SECONDS", default_value_t = 15, value_parser = clap::value_parser!(u64).range(0..=3600))]
    pub(crate) wait: u64,
    #[command(flatten)]
    pub(crate) output: OutputFormat,
}

/// What a drill found. Programs rely on the JSON names.
#[derive(Debug, Serialize)]
struct DrillView {
    key: String,
    key_name: String,
    key_id: String,
    there: OneFailoverView,
    /// Null: the lease did not come back.
    back: Option<OneFailoverView>,
    ok: bool,
}

/// One of the two failovers.
#[derive(Debug, Serialize)]
struct OneFailoverView {
    from: String,
    to: String,
    epoch: u64,
    drain: &'static str,
    drain_ms: Option<u64>,
    grant_ms: Option<u64>,
    /// From the grant to the first approval of the new holder, by the clock of one guard node; null: none was seen.
    first_approval_ms: Option<u64>,
    /// Newest height approved before the grant, and first one after it; null: none was seen.
    last_height: Option<u64>,
    first_height: Option<u64>,
    /// Heights between the two; null while one of them is not known.
    heights_missed: Option<u64>,
    #[serde(skip)]
    problem: Option<String>,
}

pub(crate) async fn run(args: &DrillArgs) -> Result<(), CliError> {
    reason(&args.reason)?;
    if let Some(to) = &args.to {
        argument("--to", to, Identity::new(to, Role::Signer))?;
    }
    let client = connect(&args.operator)?;
    client.seek_leader().await;
    let key = read_key(&client, &args.name).await?;
    let home = first_holder(&key)?;
    let drill = Drill { args, client: &client, key: &key };
    let there = drill.fail_over_once(&home, args.to.clone(), epoch_of(&key)?).await?;
    let (standby, epoch) = (there.to.clone(), there.epoch);
    let back = drill.fail_back(&standby, &home, epoch).await;
    let (back, lost) = match back {
        Ok(back) => (Some(back), None),
        Err(error) => (None, Some(drill.describe_holder(&error).await)),
    };
    let problems = problems_of(lost, &there, back.as_ref());
    let key_id = interlock_proto::key_id(&key.key_id)?.to_string();
    let (key_name, ok) = (args.name.clone(), problems.is_empty());
    let view = DrillView { key: args.name.clone(), key_name, key_id, there, back, ok };
    output::show(args.output, &view, render)?;
    if problems.is_empty() { Ok(()) } else { Err(CliError::Drill { problem: problems.join("; ") }) }
}

/// All that went wrong. `lost` says why the lease did not come back.
fn problems_of(lost: Option<String>, there: &OneFailoverView, back: Option<&OneFailoverView>) -> Vec<String> {
    [lost, there.problem.clone(), back.and_then(|back| back.problem.clone())].into_iter().flatten().collect()
}

/// The signer that holds the lease before the drill.
fn first_holder(key: &v1::Key) -> Result<String, CliError> {
    let holder = key.lease.as_ref().and_then(|lease| lease.holder.as_ref());
    holder.map(|holder| holder.signer.clone()).ok_or_else(|| {
        let message = format!("no signer holds the lease of {}, so the drill cannot start", key.name);
        CliError::Operator(OperatorError::Invalid { message })
    })
}

struct Drill<'a> {
    args: &'a DrillArgs,
    client: &'a OperatorClient,
    key: &'a v1::Key,
}

impl Drill<'_> {
    /// Makes one planned failover, and waits for the first approval of the new holder.
    async fn fail_over_once(
        &self,
        from: &str,
        to: Option<String>,
        epoch: u64,
    ) -> Result<OneFailoverView, CliError> {
        let watcher = Watcher::begin(self.client, self.key).await?;
        let request = v1::FailoverRequest {
            name: self.args.name.clone(),
            to,
            force: false,
            reason: self.args.reason.clone(),
            expected_epoch: Some(epoch),
            fencing_attestation: None,
        };
        let moved = self.client.failover(request).await?;
        output::note(&format!(
            "{} holds the lease of {} (lease epoch {}); {from} {}",
            moved.holder.signer,
            self.args.name,
            moved.epoch,
            drain_text(moved.drain, moved.drain_ms)
        ));
        let patience = Duration::from_secs(self.args.wait);
        let seen = watcher.first_approval(&moved.holder, moved.epoch, patience).await;
        Ok(OneFailoverView::read(from, &moved, seen, self.args.wait > 0))
    }

    /// Retries the failover back for a while. A refused attempt changes nothing.
    async fn fail_back(&self, from: &str, home: &str, epoch: u64) -> Result<OneFailoverView, CliError> {
        let deadline = Instant::now() + BACK_PATIENCE;
        loop {
            match self.fail_over_once(from, Some(home.to_owned()), epoch).await {
                Err(CliError::Operator(OperatorError::Invalid { message })) if Instant::now() < deadline => {
                    output::note(&format!("not back yet; retrying: {message}"));
                    tokio::time::sleep(BACK_PAUSE).await;
                }
                other => return other,
            }
        }
    }

    /// After a failover back that failed: says who holds the lease, and why it did not come back.
    async fn describe_holder(&self, why: &CliError) -> String {
        let name = &self.args.name;
        let holder = match read_key(self.client, name).await.map(|key| key.lease.unwrap_or_default()) {
            Ok(v1::Lease { holder: Some(holder), epoch }) => {
                format!("{} holds the lease of {name} (lease epoch {epoch})", holder.signer)
            }
            Ok(v1::Lease { holder: None, epoch }) => {
                format!("no signer holds the lease of {name} (lease epoch {epoch})")
            }
            Err(error) => format!("the holder of {name} is unknown ({error})"),
        };
        format!("{holder}; it did not return: {why}")
    }
}

impl OneFailoverView {
    fn read(from: &str, moved: &Moved, seen: Result<Timing, String>, waited: bool) -> Self {
        let (seen, unread) = match seen {
            Ok(seen) => (seen, None),
            Err(error) => (Timing::default(), Some(error)),
        };
        let to = moved.holder.signer.to_string();
        let missed = match (seen.last_height, seen.first_height) {
            (Some(last), Some(first)) => Some(first.saturating_sub(last.saturating_add(1))),
            _ => None,
        };
        let problem = if let Some(error) = unread {
            Some(format!("no data about {to}: {error}"))
        } else if waited && seen.first_approval_ms.is_none() {
            Some(format!("{to} got the lease, but no approval within --wait"))
        } else if missed.is_some_and(|missed| missed > 0) {
            Some(format!("{} heights were missed before {to} signed", missed.unwrap_or(0)))
        } else {
            // A holder that only uses `Renew` cannot be asked. The report says so, and has the missed heights.
            let is_in_order = [DrainOutcome::Finished, DrainOutcome::GaveBack, DrainOutcome::NotAsked];
            (!is_in_order.contains(&moved.drain))
                .then(|| format!("{from} {}", drain_text(moved.drain, moved.drain_ms)))
        };
        Self {
            from: from.to_owned(),
            to,
            epoch: moved.epoch.0,
            drain: drain_name(moved.drain),
            drain_ms: moved.drain_ms,
            grant_ms: moved.grant_ms,
            first_approval_ms: seen.first_approval_ms,
            last_height: seen.last_height,
            first_height: seen.first_height,
            heights_missed: missed,
            problem,
        }
    }
}

fn render(view: &DrillView) -> String {
    let number = |value: Option<u64>| value.map_or_else(|| "-".to_owned(), |value| value.to_string());
    let rows = [Some(&view.there), view.back.as_ref()].into_iter().flatten().map(|failover| {
        [
            failover.from.clone(),
            failover.to.clone(),
            failover.epoch.to_string(),
            format!("{} {}", failover.drain, number(failover.drain_ms)),
            number(failover.grant_ms),
            number(failover.first_approval_ms),
            number(failover.last_height),
            number(failover.first_height),
            number(failover.heights_missed),
        ]
    });
    let head = ["FROM", "TO", "EPOCH", "DRAIN MS", "GRANT MS", "APPROVAL MS", "LAST", "FIRST", "MISSED"];
    table(head, rows)
}

#[cfg(test)]
mod tests;
