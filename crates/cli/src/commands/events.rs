//! `interlock events`: shows what happens to keys and leases, one line for each event.
//!
//! A log index names the same entry on every node. If the node that sends the events fails, another node continues
//! after the last event.

use crate::base::error::{CliError, codes};
use crate::base::output::{self, OutputFormat};
use crate::operator::{OperatorArgs, connect, find_key};
use clap::Args;
use interlock_client::{OperatorClient, OperatorError};
use interlock_proto::v1::{self, EventKind};
use interlock_report::time_of;
use serde::Serialize;
use std::time::{Duration, Instant};

#[derive(Debug, Args)]
pub(crate) struct EventsArgs {
    #[command(flatten)]
    pub(crate) operator: OperatorArgs,
    /// Continue with new events until interrupted
    #[arg(long)]
    pub(crate) follow: bool,
    /// Only events of this key: its name, or its ID of 64 hex digits
    #[arg(long, value_name = "NAME")]
    pub(crate) key: Option<String>,
    /// Start at this log index; without it, at the newest events that are kept
    #[arg(long, value_name = "INDEX")]
    pub(crate) since_index: Option<u64>,
    /// Node to ask; without it, the leader, and another node if the leader fails
    #[arg(long, value_name = "ID")]
    pub(crate) node: Option<u64>,
    /// Output format; as JSON, one line for each event
    #[arg(long, value_enum, default_value_t)]
    pub(crate) output: OutputFormat,
}

/// With `--follow`: how long to look for another node after a connection is lost. Longer than a restart takes.
const RECONNECT_TIMEOUT: Duration = Duration::from_secs(60);
const RECONNECT_PAUSE: Duration = Duration::from_millis(300);

/// An event in JSON. Programs rely on the names.
#[derive(Debug, Serialize)]
struct EventView<'a> {
    kind: &'static str,
    log_index: u64,
    item: u32,
    key: Option<&'a str>,
    key_name: Option<&'a str>,
    key_id: Option<String>,
    rule: Option<u32>,
    rule_name: Option<&'a str>,
    text: &'a str,
    applied_at_ms: Option<u64>,
    holder: Option<&'a str>,
    holder_signer: Option<&'a str>,
    previous: Option<&'a str>,
    epoch: Option<u64>,
    raised_at_ms: Option<u64>,
    ended_at_ms: Option<u64>,
}

pub(crate) async fn run(args: &EventsArgs) -> Result<(), CliError> {
    let client = connect(&args.operator).await?;
    let key = find_key(&client, args.key.as_deref()).await?.map(|key| key.0.to_vec());
    let mut request =
        v1::EventsRequest { since_log_index: args.since_index, key_id: key, follow: args.follow };
    if let Some(since) = args.since_index {
        warn_if_ahead(&client, since).await;
    }

    let mut last = None;
    let mut since = None::<Instant>;
    loop {
        let before = last;
        let lost = match show_events(&client, args, &request, &mut last).await {
            Ok(()) if !args.follow => return Ok(()),
            Ok(()) => "the node closed the stream".to_owned(),
            Err(CliError::Operator(OperatorError::Unavailable { message })) if args.follow => message,
            Err(error) => return Err(error),
        };
        if last != before {
            since = None;
            request.since_log_index = last.map(|(log_index, _)| log_index);
        }
        if since.get_or_insert_with(Instant::now).elapsed() >= RECONNECT_TIMEOUT {
            let after = last.map_or(0, |(log_index, _)| log_index);
            let problem = format!("no guard node sends events after log index {after}: {lost}");
            return Err(CliError::new(&codes::EVENTS_LOST, problem));
        }
        tokio::time::sleep(RECONNECT_PAUSE).await;
    }
}

/// A restored cluster has a new log. A collector with an index of the old one would get nothing.
async fn warn_if_ahead(client: &OperatorClient, since: u64) {
    let answers = client.node_status().await.into_iter().filter_map(|report| report.status.ok());
    let Some(last) = answers.map(|status| status.last_log_index).max() else { return };

    if since > last.saturating_add(1) {
        output::note(&format!(
            "warning: the log ends at index {last}, before --since-index {since}: after a restore, start again at 0"
        ));
    }
}

/// The leader in the newest term that any node reports.
async fn leader(client: &OperatorClient) -> Option<u64> {
    let reports = client.node_status().await;
    let newest = reports.into_iter().filter_map(|report| report.status.ok()).max_by_key(|status| status.term);
    newest.and_then(|status| status.leader)
}

/// Shows the events of one node. `last` is the log position of the last event that was shown.
async fn show_events(
    client: &OperatorClient,
    args: &EventsArgs,
    request: &v1::EventsRequest,
    last: &mut Option<(u64, u32)>,
) -> Result<(), CliError> {
    let mut events = match args.node {
        Some(_) => client.events(args.node, request).await?,
        // Ask the leader first: only it has the alarms of the failure detector. Every node has the other events.
        None => match client.events(leader(client).await, request).await {
            Err(OperatorError::Unavailable { .. } | OperatorError::Invalid { .. }) => {
                client.events(None, request).await?
            }
            asked => asked?,
        },
    };
    output::note(&format!("from node {}", events.node_id));
    while let Some(event) = events.next().await? {
        let place = (event.log_index, event.item);
        // Gaps and alarms have no log position of their own.
        if !matches!(event.kind(), EventKind::Gap | EventKind::Alarm | EventKind::AlarmOver) {
            if last.is_some_and(|last| place <= last) {
                continue;
            }
            *last = Some(place);
        }
        output::show(args.output, &EventView::read(&event), |_| line_of(&event))?;
    }
    Ok(())
}

fn kind_name(kind: EventKind) -> &'static str {
    match kind {
        EventKind::Unspecified => "unknown",
        EventKind::Grant => "grant",
        EventKind::Release => "release",
        EventKind::Refusal => "refusal",
        EventKind::Change => "change",
        EventKind::Gap => "gap",
        EventKind::Alarm => "alarm",
        EventKind::AlarmOver => "alarm-over",
    }
}

impl<'a> EventView<'a> {
    fn read(event: &'a v1::Event) -> Self {
        let non_empty = |text: &'a str| (!text.is_empty()).then_some(text);
        let signer = |holder: &'a Option<v1::Holder>| holder.as_ref().map(|holder| holder.signer.as_str());
        Self {
            kind: kind_name(event.kind()),
            log_index: event.log_index,
            item: event.item,
            key: non_empty(&event.key_name),
            key_name: non_empty(&event.key_name),
            key_id: (!event.key_id.is_empty()).then(|| hex::encode(&event.key_id)),
            rule: (event.rule > 0).then_some(event.rule),
            rule_name: non_empty(&event.rule_name),
            text: &event.text,
            applied_at_ms: event.applied_at_ms,
            holder: signer(&event.holder),
            holder_signer: signer(&event.holder),
            previous: signer(&event.previous),
            epoch: event.epoch,
            raised_at_ms: event.raised_at_ms,
            ended_at_ms: event.ended_at_ms,
        }
    }
}

/// One line for people.
fn line_of(event: &v1::Event) -> String {
    let at = output::cell(event.applied_at_ms.or(event.ended_at_ms).or(event.raised_at_ms).map(time_of));
    let key = if event.key_name.is_empty() { "-" } else { &event.key_name };
    let place = format!("{}.{}", event.log_index, event.item);
    let raised = event.raised_at_ms.filter(|_| event.kind() == EventKind::AlarmOver);
    let raised = raised.map_or_else(String::new, |raised| format!(" (raised {})", time_of(raised)));
    format!("{at}  {place:<10}  {:<8}  {key:<16}  {}{raised}\n", kind_name(event.kind()), event.text)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_not_said_is_null_and_never_zero() {
        let gap = v1::Event {
            kind: EventKind::Gap.into(),
            log_index: 7,
            text: "lost".into(),
            ..Default::default()
        };
        let json = serde_json::to_value(EventView::read(&gap)).unwrap();
        assert_eq!((&json["kind"], &json["log_index"]), (&"gap".into(), &7.into()));
        for absent in ["key", "key_id", "rule", "rule_name", "applied_at_ms", "holder", "previous", "epoch"] {
            assert!(json[absent].is_null(), "{absent}: {json}");
        }
        assert!(json["raised_at_ms"].is_null() && json["ended_at_ms"].is_null(), "{json}");
        assert_eq!(line_of(&gap), "-  7.0         gap       -                 lost\n");
    }

    #[test]
    fn an_alarm_has_its_time_and_its_end_both() {
        let alarm = v1::Event {
            kind: EventKind::Alarm.into(),
            log_index: 7,
            key_name: "val".into(),
            text: "no standby".into(),
            raised_at_ms: Some(1_000),
            ..Default::default()
        };
        let over =
            v1::Event { kind: EventKind::AlarmOver.into(), ended_at_ms: Some(61_000), ..alarm.clone() };
        let (raised, ended) = (time_of(1_000), time_of(61_000));
        assert!(line_of(&alarm).starts_with(&format!("{raised}  7.0")), "{}", line_of(&alarm));
        let line = line_of(&over);
        assert!(
            line.starts_with(&ended) && line.ends_with(&format!("no standby (raised {raised})\n")),
            "{line}"
        );
    }
}
