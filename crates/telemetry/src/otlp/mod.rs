//! Exports spans to a collector: OTLP over HTTP, in JSON.
//!
//! Only spans with a field `request_id` are exported: the spans of one approval in the signer, the leader and the
//! followers. The ID is calculated from the request. So each process knows it, and all use it as the trace ID. A span
//! can also be reported after it ended: the fields `ago_ns` and `took_ns` state its start and duration. Invariants: a
//! span costs its process one non-blocking send to a limited queue. Spans that the collector does not accept after some
//! attempts are dropped and counted.

mod encode;
mod export;
mod headers;
mod layer;
mod sample_rate;

pub use layer::{SpanLayer, is_exported};
pub use sample_rate::{SampleRate, SampleRateError};

use crate::post::{Options, Poster, TargetError};
use std::time::{Duration, SystemTime};
use tokio::sync::mpsc;

/// Most spans that may wait. Further ones are dropped.
const SPANS_WAITING_MAX: usize = 8_192;
/// Longest wait for the collector.
const TIMEOUT: Duration = Duration::from_secs(5);
/// Where collectors take traces.
const PATH: &str = "/v1/traces";

/// Why spans cannot be exported.
#[derive(Debug, thiserror::Error)]
pub enum ExportError {
    #[error(transparent)]
    Target(#[from] TargetError),
    #[error("OTEL_EXPORTER_OTLP_HEADERS must be name=value,name=value with percent-encoded values")]
    Headers,
}

/// What is exported of one span.
#[derive(Debug, Clone, PartialEq, Eq)]
struct SpanData {
    name: &'static str,
    request_id: u64,
    started: SystemTime,
    ended: SystemTime,
    fields: Vec<(&'static str, String)>,
    /// The log lines inside the span.
    events: Vec<(SystemTime, String)>,
}

/// Starts to export this share of requests to the collector at `endpoint`, a base address such as
/// `http://127.0.0.1:4318`. `OTEL_EXPORTER_OTLP_HEADERS` has its headers. Add the returned layer to the subscriber of
/// the process.
///
/// # Panics
/// Outside a tokio runtime.
pub fn start(
    endpoint: &str,
    rate: SampleRate,
    service: &str,
    instance: &str,
) -> Result<SpanLayer, ExportError> {
    let options = Options { authorities: None, token: None, allow_http: false, timeout: TIMEOUT };
    let poster = Poster::new(&format!("{}{PATH}", endpoint.trim_end_matches('/')), &options)?;
    let poster = poster.with_headers(headers::from_environment()?);
    let (spans, waiting) = mpsc::channel(SPANS_WAITING_MAX);
    let resource = encode::Resource { service: service.to_owned(), instance: instance.to_owned() };
    tokio::spawn(export::run(poster, resource, waiting));
    Ok(SpanLayer::new(spans, rate))
}
