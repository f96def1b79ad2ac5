//! `interlock drill`: a planned failover to a standby and back. It measures how long each takes.
//!
//! It moves no lease before the cluster has found a ready standby, and it always reports where the lease is at the end.

mod watch;

use crate::base::error::{CliError, codes};
use crate::base::output::{self, OutputFormat, cell, table};
use crate::commands::failover::{drain_name, drain_text, handover_text, send};
use crate::operator::{
    OperatorArgs, check_signers, connect, epoch_of, holder_of, key_name, read_key, reason,
};
use clap::Args;
use interlock_client::{Moved, OperatorClient, OperatorError};
use interlock_core::text_forms::{DRILL_MARK, DRILL_REASON};
use interlock_proto::v1::{self, DrainOutcome};
use serde::Serialize;
use std::time::{Duration, Instant};
use watch::{Timing, Watcher, until_active};

/// How long to retry the failover back: the first signer must learn of the new height before it can take the lease.
const BACK_PATIENCE: Duration = Duration::from_secs(10);
const BACK_PAUSE: Duration = Duration::from_millis(200);
const APPROVAL_WAIT: Duration = Duration::from_secs(15);
/// A validator may have to start, and the node of the old host may have to catch up.
const VALIDATOR_WAIT: Duration = Duration::from_mins(5);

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
    #[arg(long, default_value = DRILL_REASON)]
    pub(crate) reason: String,
    /// Longest wait for the first approval of each new holder, or for its active validator; 0: no wait. Default: 15,
    /// and 300 for an identity lease
    #[arg(long, value_name = "SECONDS", value_parser = clap::value_parser!(u64).range(0..=3600))]
    pub(crate) wait: Option<u64>,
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

#[derive(Debug, Serialize)]
struct OneFailoverView {
    from: String,
    to: String,
    epoch: u64,
    drain: &'static str,
    drain_ms: Option<u64>,
    grant_ms: Option<u64>,
    #[serde(flatten)]
    seen: Timing,
    /// Heights between the two; null while one of them is not known.
    heights_missed: Option<u64>,
    /// Identity leases only: from the grant until the agent reported an active validator.
    active_ms: Option<u64>,
    #[serde(skip)]
    problem: Option<String>,
}

pub(crate) async fn run(args: &DrillArgs) -> Result<(), CliError> {
    reason(&args.reason)?;
    check_signers("--to", args.to.as_slice())?;
    let client = connect(&args.operator).await?;
    client.seek_leader().await;
    let key = read_key(&client, &args.name).await?;
    let Some(v1::Holder { signer: home, .. }) = holder_of(&key) else {
        let message = format!("no signer holds the lease of {}, so the drill cannot start", key.name);
        return Err(OperatorError::Invalid { message }.into());
    };
    let drill = Drill { args, client: &client, key: &key };
    let there = drill.fail_over_once(home, args.to.clone(), epoch_of(&key)?).await?;
    let (back, lost) = match drill.fail_back(&there.to, home, there.epoch).await {
        Ok(back) => (Some(back), drill.restore_primary(home).await.err()),
        Err(error) => (None, Some(drill.describe_holder(&error).await)),
    };
    let problems = problems_of(lost, &there, back.as_ref());
    let key_id = interlock_proto::key_id(&key.key_id)?.to_string();
    let (key_name, ok) = (args.name.clone(), problems.is_empty());
    let view = DrillView { key: args.name.clone(), key_name, key_id, there, back, ok };
    let render = if drill.has_identity_lease() { render_identity } else { render };
    output::show(args.output, &view, render)?;
    let failed = || CliError::new(&codes::DRILL_FAILED, format!("the drill failed: {}", problems.join("; ")));
    if ok { Ok(()) } else { Err(failed()) }
}

/// All that went wrong. `lost` says why the key is not as before.
fn problems_of(lost: Option<String>, there: &OneFailoverView, back: Option<&OneFailoverView>) -> Vec<String> {
    [lost, there.problem.clone(), back.and_then(|back| back.problem.clone())].into_iter().flatten().collect()
}

struct Drill<'a> {
    args: &'a DrillArgs,
    client: &'a OperatorClient,
    key: &'a v1::Key,
}

impl Drill<'_> {
    fn has_identity_lease(&self) -> bool {
        self.key.lease_ttl_ms.is_some()
    }

    fn patience(&self) -> Duration {
        let default = if self.has_identity_lease() { VALIDATOR_WAIT } else { APPROVAL_WAIT };
        self.args.wait.map_or(default, Duration::from_secs)
    }

    /// Makes one planned failover, and waits for the first approval of the new holder, or for its active validator.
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
            reason: match self.args.reason.as_str() {
                DRILL_REASON => DRILL_REASON.to_owned(),
                given => format!("{given}{DRILL_MARK}"),
            },
            expected_epoch: Some(epoch),
            ..Default::default()
        };
        let (result, warnings) = send(self.client, self.key, request).await;
        // After a success, they are about a move that the drill undoes.
        let moved = result.inspect_err(|_| warnings.iter().for_each(|warning| output::note(warning)))?;
        output::note(&format!(
            "{} holds the lease of {} (lease epoch {}); {from} {}",
            moved.holder.signer,
            self.args.name,
            moved.epoch,
            handover_text(self.key, &moved)
        ));
        let patience = self.patience();
        if !self.has_identity_lease() {
            let seen = watcher.first_approval(&moved.holder, moved.epoch, patience).await;
            return Ok(OneFailoverView::read(from, &moved, seen, !patience.is_zero()));
        }

        let mut view = OneFailoverView::read(from, &moved, Ok(Timing::default()), false);
        if !patience.is_zero() {
            match until_active(self.client, &self.args.name, moved.epoch, patience).await {
                Ok(ms) => view.active_ms = Some(ms),
                Err(problem) => view.problem = Some(format!("{} got the lease, but {problem}", view.to)),
            }
        }
        Ok(view)
    }

    /// Retries the failover back for a while. A refused attempt changes nothing.
    async fn fail_back(&self, from: &str, home: &str, epoch: u64) -> Result<OneFailoverView, CliError> {
        let mut deadline = Instant::now() + BACK_PATIENCE;
        if self.has_identity_lease() {
            deadline += self.patience();
        }
        let mut last_message = String::new();
        loop {
            match self.fail_over_once(from, Some(home.to_owned()), epoch).await {
                Err(CliError::Operator(OperatorError::Invalid { message })) if Instant::now() < deadline => {
                    if message != last_message {
                        output::note(&format!("not back yet; retrying: {message}"));
                    }
                    last_message = message;
                    tokio::time::sleep(BACK_PAUSE).await;
                }
                other => return other,
            }
        }
    }

    /// The failover back has suspended a primary that was waiting for its lease.
    async fn restore_primary(&self, home: &str) -> Result<(), String> {
        let Some(primary) = &self.key.primary else { return Ok(()) };
        if self.key.primary_suspended || primary == home {
            return Ok(());
        }

        let request = v1::SetPrimaryRequest {
            key_id: self.key.key_id.clone(),
            expected_version: self.key.version,
            signer: Some(primary.clone()),
            reason: self.args.reason.clone(),
        };
        match self.client.set_primary(request).await {
            Ok(_) => Ok(()),
            Err(error) => Err(format!(
                "the primary may be suspended now ({error}); run `interlock key signers {} --primary {primary} \
                 --reason TEXT`",
                self.args.name
            )),
        }
    }

    /// After a failover back that failed: says who holds the lease, and why it did not come back.
    async fn describe_holder(&self, why: &CliError) -> String {
        let name = &self.args.name;
        let holder = match read_key(self.client, name).await.map(|key| key.lease.unwrap_or_default()) {
            Ok(v1::Lease { holder, epoch }) => {
                let signer = holder.as_ref().map_or("no signer", |holder| &holder.signer);
                format!("{signer} holds the lease of {name} (lease epoch {epoch})")
            }
            Err(error) => format!("the holder of {name} is unknown ({error})"),
        };
        format!("{holder}; it did not return: {why}")
    }
}

impl OneFailoverView {
    fn read(from: &str, moved: &Moved, seen: Result<Timing, String>, waited: bool) -> Self {
        let unread = seen.as_ref().err();
        let seen = seen.clone().unwrap_or_default();
        let to = moved.holder.signer.to_string();
        let heights = seen.last_height.zip(seen.first_height);
        let missed = heights.map(|(last, first)| first.saturating_sub(last.saturating_add(1)));
        let problem = if let Some(error) = unread {
            Some(format!("no data about {to}: {error}"))
        } else if waited && seen.first_approval_ms.is_none() {
            Some(format!("{to} got the lease, but no approval within --wait"))
        } else if let Some(missed @ 1..) = missed {
            Some(format!("{missed} heights were missed before {to} signed"))
        } else {
            // A holder that only uses `Renew` cannot be asked. The report says so, and has the missed heights.
            let is_in_order = [DrainOutcome::Finished, DrainOutcome::GaveBack, DrainOutcome::NotAsked];
            (!is_in_order.contains(&moved.drain)).then(|| format!("{from} {}", drain_text(moved)))
        };
        Self {
            from: from.to_owned(),
            to,
            epoch: moved.epoch.0,
            drain: drain_name(moved.drain),
            drain_ms: moved.drain_ms,
            grant_ms: moved.grant_ms,
            seen,
            heights_missed: missed,
            active_ms: None,
            problem,
        }
    }
}

fn render(view: &DrillView) -> String {
    let rows = [Some(&view.there), view.back.as_ref()].into_iter().flatten().map(|failover| {
        [
            failover.from.clone(),
            failover.to.clone(),
            failover.epoch.to_string(),
            format!("{} {}", failover.drain, cell(failover.drain_ms)),
            cell(failover.grant_ms),
            cell(failover.seen.first_approval_ms),
            cell(failover.seen.last_height),
            cell(failover.seen.first_height),
            cell(failover.heights_missed),
        ]
    });
    let head = ["FROM", "TO", "EPOCH", "DRAIN MS", "GRANT MS", "APPROVAL MS", "LAST", "FIRST", "MISSED"];
    table(head, rows)
}

/// An identity lease has no approvals and no heights.
fn render_identity(view: &DrillView) -> String {
    let rows = [Some(&view.there), view.back.as_ref()].into_iter().flatten().map(|failover| {
        [
            failover.from.clone(),
            failover.to.clone(),
            failover.epoch.to_string(),
            cell(failover.drain_ms),
            cell(failover.grant_ms),
            cell(failover.active_ms),
        ]
    });
    table(["FROM", "TO", "EPOCH", "STOP MS", "GRANT MS", "ACTIVE MS"], rows)
}

#[cfg(test)]
mod tests;
