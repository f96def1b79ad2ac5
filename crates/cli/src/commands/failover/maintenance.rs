//! `interlock failover --all-from` and `--allow`: the maintenance of a signer.

use crate::base::error::CliError;
use crate::base::output;
use crate::commands::failover::{FailoverArgs, send};
use crate::operator::{connect, epoch_of, holder_of, require_none_refused, wrong_argument};
use futures::{StreamExt as _, stream};
use interlock_client::{OperatorClient, OperatorError};
use interlock_proto::v1;
use interlock_proto::v1::set_automation_request::{Change, Subject};
use serde::Serialize;

/// Each failover waits for the end of a height on its own chain, so they run side by side.
const FAILOVERS_AT_ONCE: usize = 100;
/// After this time, a signer in maintenance may have been forgotten.
const ANNOUNCED_MS: u64 = 3_600_000;

/// Programs rely on the JSON names.
#[derive(Debug, Default, Serialize)]
struct MaintenanceView {
    /// Names of the keys whose lease moved.
    moved: Vec<String>,
    /// Names of the keys whose lease the signer still holds.
    held: Vec<String>,
}

pub(crate) async fn run(args: &FailoverArgs) -> Result<(), CliError> {
    let (option, signer, change) = match (&args.all_from, &args.allow) {
        (Some(signer), _) => ("--all-from", signer, Change::Pause(v1::Nothing {})),
        (_, Some(signer)) => ("--allow", signer, Change::Resume(v1::Nothing {})),
        (None, None) => unreachable!("clap requires a key or one of these options"),
    };
    let client = connect(&args.operator).await?;
    let list = client.list_keys().await?;
    let automation = list.automation.unwrap_or_default();
    if !automation.in_maintenance.contains(signer)
        && !list.keys.iter().any(|key| key.signers.contains(signer))
    {
        return Err(wrong_argument(option, signer, "no key has this signer: see `interlock key list`"));
    }
    let request = v1::SetAutomationRequest {
        subject: Some(Subject::Signer(signer.clone())),
        change: Some(change),
        expected_version: automation.version,
        reason: args.reason.clone(),
    };
    client.set_automation(request).await?;
    announce(&client, signer, args.allow.is_some()).await;
    if args.allow.is_some() {
        output::note(&format!("{signer} can get leases again"));
        return output::show(args.output, &MaintenanceView::default(), |_| String::new());
    }
    output::note(&format!("{signer} gets no lease until `interlock failover --allow {signer}`"));
    let before = held_by(&client, signer).await?;
    let moves = stream::iter(&before).map(|key| move_lease(&client, key, args));
    moves.buffer_unordered(FAILOVERS_AT_ONCE).count().await;
    // The state counts, not the answers: a lease may also have moved automatically, or after an unknown outcome.
    let held: Vec<String> = held_by(&client, signer).await?.into_iter().map(|key| key.name).collect();
    let moved = before.into_iter().map(|key| key.name).filter(|name| !held.contains(name)).collect();
    let view = MaintenanceView { moved, held };
    let (moved, refused) = (view.moved.len(), view.held.len());
    output::show(args.output, &view, |_| format!("{moved} lease(s) moved; {signer} holds {refused}\n"))?;
    require_none_refused(refused, moved + refused)
}

/// If the announcement is refused, as when there are too many, the maintenance goes on without it.
async fn announce(client: &OperatorClient, signer: &str, is_over: bool) {
    use v1::announce_request::{Change, Subject};
    let request = v1::AnnounceRequest {
        subject: Some(Subject::Signer(signer.to_owned())),
        change: Some(if is_over { Change::End(v1::Nothing {}) } else { Change::DurationMs(ANNOUNCED_MS) }),
        reason: "maintenance".to_owned(),
        ..v1::AnnounceRequest::default()
    };
    match (client.announce(request).await, is_over) {
        (Ok(_), false) => output::note(&format!("work on signer {signer} is announced for one hour")),
        (Err(error), false) => output::note(&format!("this work is not announced, so it may page: {error}")),
        // It has ended, or there was none.
        (Ok(_) | Err(OperatorError::Invalid { .. }), true) => {}
        (Err(error), true) => output::note(&format!("the announcement of this work may remain: {error}")),
    }
}

async fn held_by(client: &OperatorClient, signer: &str) -> Result<Vec<v1::Key>, CliError> {
    let mut keys = client.list_keys().await?.keys;
    keys.retain(|key| holder_of(key).is_some_and(|holder| holder.signer == signer));
    Ok(keys)
}

async fn move_lease(client: &OperatorClient, key: &v1::Key, args: &FailoverArgs) {
    let request = v1::FailoverRequest {
        name: key.name.clone(),
        reason: args.reason.clone(),
        force: args.force,
        expected_epoch: epoch_of(key).ok(),
        ..v1::FailoverRequest::default()
    };
    let (result, mut notes) = send(client, key, request).await;
    notes.extend(result.err().map(|error| error.to_string()));
    for note in notes {
        output::note(&format!("{}: {note}", key.name));
    }
}
