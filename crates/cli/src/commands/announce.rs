//! `interlock announce`: planned work that must not page.

use crate::base::error::CliError;
use crate::base::output::{self, OutputFormat};
use crate::operator::{OperatorArgs, connect, key_name, read_key, reason, wrong_argument};
use clap::{ArgGroup, Args};
use interlock_client::OperatorClient;
use interlock_core::announcement::{BLOCKS_AFTER, BLOCKS_BEFORE, DURATION_MAX_MS};
use interlock_health::rough_time;
use interlock_proto::v1;
use interlock_proto::v1::announce_request::{Change, Subject};
use interlock_report::time_of;
use serde::Serialize;
use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;

const UNITS_MS: [(char, u64); 4] = [('s', 1_000), ('m', 60_000), ('h', 3_600_000), ('d', 86_400_000)];

#[derive(Debug, Args)]
#[command(group(ArgGroup::new("subject").required(true).args(["names", "signer", "all"])))]
#[command(after_help = "A possible double sign, a copy of the key and a near jail always page.\n\
`interlock status` lists the announcements.")]
pub(crate) struct AnnounceArgs {
    /// Names of the keys that may stop
    #[arg(value_name = "KEY", value_parser = key_name)]
    names: Vec<String>,
    /// A signer that may stop; repeat it for several
    #[arg(long, value_name = "NAME")]
    signer: Vec<String>,
    /// All keys and signers
    #[arg(long)]
    all: bool,
    /// How long the work may take, such as 90s, 30m or 2h; at most 7d
    #[arg(long = "for", value_name = "DURATION", default_value = "1h", value_parser = parse_duration_ms)]
    duration_ms: u64,
    /// When the work is over, such as 2026-12-31T18:00:00Z
    #[arg(long = "until", value_name = "TIME", value_parser = parse_ms_until)]
    #[arg(conflicts_with_all = ["duration_ms", "at_height"])]
    remaining_ms: Option<u64>,
    /// Begin shortly before the chain reaches this height, and end soon after it continues
    #[arg(long, value_name = "HEIGHT", conflicts_with_all = ["signer", "all"])]
    at_height: Option<u64>,
    /// End the announcement with this --reason, or all without one
    #[arg(long, conflicts_with_all = ["duration_ms", "remaining_ms", "at_height"])]
    end: bool,
    /// Reason, for the audit trail; it replaces an announcement with the same reason
    #[arg(long, required_unless_present = "end")]
    reason: Option<String>,
    #[command(flatten)]
    operator: OperatorArgs,
    #[command(flatten)]
    output: OutputFormat,
}

/// Programs rely on the JSON names.
#[derive(Debug, Default, Serialize)]
struct ChangedView {
    /// Such as `key val`.
    changed: Vec<String>,
}

/// Programs rely on the JSON names.
#[derive(Debug, Clone, Serialize)]
pub(crate) struct AnnouncementView {
    about: String,
    reason: String,
    duration_ms: u64,
    height: Option<u64>,
    /// Null: it waits for its height.
    until_ms: Option<u64>,
}

impl AnnouncementView {
    pub(crate) fn of(wire: &v1::Announcement) -> Self {
        let v1::Announcement { about, reason, duration_ms, height, until_ms } = wire.clone();
        Self { about, reason, duration_ms, height, until_ms }
    }

    pub(crate) fn line(&self) -> String {
        let until = self.until_ms.map(|ms| format!(", until {}", time_of(ms))).unwrap_or_default();
        let period = period(self.duration_ms, self.height);
        format!("work on {} is announced {period}{until} ({})\n", self.about, self.reason)
    }
}

fn period(duration_ms: u64, height: Option<u64>) -> String {
    let duration = rough_time(duration_ms.div_ceil(1_000));
    let Some(height) = height else { return format!("for {duration}") };
    let first = height.saturating_sub(BLOCKS_BEFORE);
    let last = height.saturating_add(BLOCKS_AFTER);
    format!("from height {first} to {last}, for at most {duration}")
}

pub(crate) async fn run(args: &AnnounceArgs) -> Result<(), CliError> {
    let text = args.reason.clone().unwrap_or_default();
    reason(&text)?;
    let duration_ms = args.remaining_ms.unwrap_or(args.duration_ms);
    let change = if args.end { Change::End(v1::Nothing {}) } else { Change::DurationMs(duration_ms) };
    let client = connect(&args.operator).await?;

    let mut view = ChangedView::default();
    for (about, subject) in subjects(&client, args).await? {
        let request = v1::AnnounceRequest {
            subject: Some(subject),
            change: Some(change),
            height: args.at_height,
            reason: text.clone(),
            ends_at_first_signature: false,
        };
        let already = client.announce(request).await?.already;
        output::note(&match (args.end, already) {
            (false, _) => format!("work on {about} is announced {}", period(duration_ms, args.at_height)),
            (true, false) => format!("the announced work on {about} has ended"),
            (true, true) => format!("no work on {about} is announced"),
        });
        if !already {
            view.changed.push(about);
        }
    }
    output::show(args.output, &view, |_| String::new())
}

/// Checks all names first, so that a mistyped one changes nothing.
async fn subjects(client: &OperatorClient, args: &AnnounceArgs) -> Result<Vec<(String, Subject)>, CliError> {
    if args.all {
        return Ok(vec![("all keys".to_owned(), Subject::All(v1::Nothing {}))]);
    }

    // The work on a signer may have removed it from its keys.
    if !args.signer.is_empty() && !args.end {
        let keys = client.list_keys().await?.keys;
        if let Some(unknown) =
            args.signer.iter().find(|name| !keys.iter().any(|key| key.signers.contains(name)))
        {
            return Err(wrong_argument(
                "--signer",
                unknown,
                "no key has this signer: see `interlock key list`",
            ));
        }
    }

    let mut subjects = Vec::new();
    for name in &args.signer {
        subjects.push((format!("signer {name}"), Subject::Signer(name.clone())));
    }
    for name in &args.names {
        let key = read_key(client, name).await?;
        if args.at_height.is_some() && !has_far_node(&key) {
            output::note(&format!(
                "warning: no witness of {name} reads a node in `rpc_addresses`. If its own nodes fail at this height, \
                 nothing pages until the time of --for is over"
            ));
        }
        subjects.push((format!("key {name}"), Subject::KeyId(key.key_id)));
    }
    Ok(subjects)
}

/// Only such a node shows that the chain continues without the nodes of the key.
fn has_far_node(key: &v1::Key) -> bool {
    let chain = key.condition.as_ref().and_then(|it| it.activity.as_ref()?.chain.as_ref());
    chain.is_some_and(|chain| chain.nodes.iter().any(|node| node.is_far && node.error.is_none()))
}

fn parse_duration_ms(text: &str) -> Result<u64, &'static str> {
    let in_unit = |(unit, ms): (char, u64)| text.strip_suffix(unit)?.parse::<u64>().ok()?.checked_mul(ms);
    match UNITS_MS.into_iter().find_map(in_unit) {
        Some(ms @ 1..=DURATION_MAX_MS) => Ok(ms),
        _ => Err("give a whole number with s, m, h or d, from 1s to 7d"),
    }
}

fn parse_ms_until(text: &str) -> Result<u64, &'static str> {
    let until = OffsetDateTime::parse(text, &Rfc3339)
        .map_err(|_| "give a time with a time zone, such as 2026-12-31T18:00:00Z")?;
    match u64::try_from((until - OffsetDateTime::now_utc()).whole_milliseconds()) {
        Ok(ms @ 1..=DURATION_MAX_MS) => Ok(ms),
        _ => Err("give a time within the next 7 days"),
    }
}
