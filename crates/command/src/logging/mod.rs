//! Writes the log lines of long-running processes to stderr. `RUST_LOG` selects the lines, and `--log-format` their
//! format. With a collector, it also exports traces of approvals.

pub mod args;
mod repeats;
mod stderr;

use crate::error::CommandError;
use args::ExportArgs;
use interlock_telemetry::otlp;
use repeats::{SUMMARIES, WithoutRepeats};
use std::io::IsTerminal as _;
use tracing::{Level, Metadata, Subscriber};
use tracing_subscriber::filter::filter_fn;
use tracing_subscriber::layer::SubscriberExt as _;
use tracing_subscriber::registry::LookupSpan;
use tracing_subscriber::util::SubscriberInitExt as _;
use tracing_subscriber::{EnvFilter, Layer, fmt, registry};

/// openraft logs many details that only its authors need.
const DEFAULT_FILTER: &str = "info,openraft=warn";

/// How a line looks.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub enum LogFormat {
    /// For people.
    Text,
    /// One JSON object in each line, with the fields of the event and of its spans.
    Json,
}

/// Starts logging. Only long-running commands call this, once.
pub fn start(format: LogFormat) {
    registry().with(lines(format)).init();
}

fn lines<S>(format: LogFormat) -> impl Layer<S>
where
    S: Subscriber + for<'span> LookupSpan<'span>,
{
    // A line that cannot be written is lost. With this setting on, the layer would report that on the same stderr, and
    // panic. A full disk under the log must not end a guard node, or a signer before it has reported that it is not
    // healthy.
    let lines = fmt::layer().with_writer(stderr::stderr).log_internal_errors(false);
    let lines = match format {
        LogFormat::Text => lines.with_ansi(colours()).boxed(),
        LogFormat::Json => lines.json().flatten_event(true).with_span_list(false).boxed(),
    };
    WithoutRepeats::new(lines).with_filter(filter())
}

fn filter() -> EnvFilter {
    let filter = EnvFilter::try_from_default_env().unwrap_or_else(|_| EnvFilter::new(DEFAULT_FILTER));
    // The filter must always pass the summaries, so that a reader of a line also sees how often it was repeated.
    filter.add_directive(format!("{SUMMARIES}=warn").parse().expect("a module and a level"))
}

fn colours() -> bool {
    std::io::stderr().is_terminal() && std::env::var_os("NO_COLOR").is_none()
}

/// Starts logging, and the export of traces if a collector is given. The log lines do not depend on the export.
/// `service` is the kind of process, such as `interlock-signer`. `instance` distinguishes processes of one kind.
pub fn start_exporting(
    format: LogFormat,
    export: &ExportArgs,
    service: &'static str,
    instance: &str,
) -> Result<(), CommandError> {
    let rate = export.otlp_sample_rate;
    let endpoint = export.otlp_endpoint.as_deref().filter(|endpoint| !endpoint.is_empty());
    let Some(endpoint) = endpoint.filter(|_| !rate.is_off()) else {
        start(format);
        return Ok(());
    };
    let spans = otlp::start(endpoint, rate, service, instance).map_err(CommandError::Export)?;
    // With this hint, the layers below do not have to check each span.
    let ours = filter_fn(is_exported).with_max_level_hint(Level::DEBUG);
    registry().with(lines(format)).with(spans.with_filter(ours)).init();
    Ok(())
}

/// Exports the spans of Interlock and the events inside them. `RUST_LOG` has no influence on that.
fn is_exported(metadata: &Metadata<'_>) -> bool {
    metadata.target().starts_with("interlock") && *metadata.level() <= Level::DEBUG
}

/// Writes a line about the process itself, in the format of the other log lines.
pub fn note(format: LogFormat, text: &str) {
    match format {
        LogFormat::Text => {
            // Write it like a log line: a reader that has stalled must not block this process.
            let _nobody_reads =
                std::io::Write::write_all(&mut stderr::stderr(), format!("{text}\n").as_bytes());
        }
        // Filters and searches of operators contain this target.
        LogFormat::Json => tracing::info!(target: "interlock_cli::logging", "{text}"),
    }
}
