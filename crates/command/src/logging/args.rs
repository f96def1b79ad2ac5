//! Options for the export of traces.

use clap::Args;
use interlock_telemetry::otlp::{SampleRate, SampleRateError};

#[derive(Debug, Clone, Args)]
pub struct ExportArgs {
    /// Export a trace of each approval to this collector: OTLP over HTTP, such as http://127.0.0.1:4318
    #[arg(long, value_name = "URL", env = "OTEL_EXPORTER_OTLP_ENDPOINT", hide_env_values = true)]
    pub otlp_endpoint: Option<String>,
    /// Share of approvals to export, 0 to 1; processes with the same share export the same approvals
    #[arg(
        long,
        value_name = "SHARE",
        env = "INTERLOCK_OTLP_SAMPLE_RATE",
        hide_env_values = true,
        default_value = "1",
        value_parser = sample_rate
    )]
    pub otlp_sample_rate: SampleRate,
}

/// An empty environment variable counts as not set.
fn sample_rate(text: &str) -> Result<SampleRate, SampleRateError> {
    if text.is_empty() { "1" } else { text }.parse()
}
