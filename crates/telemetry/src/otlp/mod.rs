//! Exports spans to a collector: OTLP over HTTP, in JSON.
//!
//! Only spans with a field `request_id` are exported: the spans of one approval in the signer, the leader and the
//! followers. The ID is calculated from the request. So each process knows it, and all use it as the trace ID. A span
//! can also be reported after it ended: the fields `ago_ns` and `took_ns` state its start and duration. Invariants: a
//! span costs its process one non-blocking send to a limited queue. Spans that the collector does not accept after some
//! attempts are dropped and counted.

mod encode;
mod export;
mod layer;
mod sample_rate;

pub use layer::{SpanLayer, is_exported};
pub use sample_rate::{SampleRate, SampleRateError};

use crate::post::{Options, Poster, TargetError};
use interlock_http::header::{HeaderName, HeaderValue};
use interlock_http::secret_header;
use percent_encoding::percent_decode_str;
use std::env;
use std::time::{Duration, SystemTime};
use tokio::sync::mpsc;

/// Most spans that may wait. Further ones are dropped.
const SPANS_WAITING_MAX: usize = 8_192;
/// Longest wait for the collector.
const TIMEOUT: Duration = Duration::from_secs(5);
/// Where collectors take traces.
const PATH: &str = "/v1/traces";
/// OpenTelemetry defines them for headers, such as a token. The first one that is set counts.
const HEADER_VARIABLES: [&str; 2] = ["OTEL_EXPORTER_OTLP_TRACES_HEADERS", "OTEL_EXPORTER_OTLP_HEADERS"];

#[derive(Debug, thiserror::Error)]
pub enum ExportError {
    #[error(transparent)]
    Target(#[from] TargetError),
    #[error("OTEL_EXPORTER_OTLP_HEADERS must be name=value,name=value with percent-encoded values")]
    Headers,
}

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
    let headers =
        HEADER_VARIABLES.iter().find_map(|name| env::var(name).ok().filter(|text| !text.is_empty()));
    let poster = poster.with_headers(parse_headers(&headers.unwrap_or_default())?);
    let (spans, waiting) = mpsc::channel(SPANS_WAITING_MAX);
    let resource = encode::Resource { service: service.to_owned(), instance: instance.to_owned() };
    tokio::spawn(export::run(poster, resource, waiting));
    Ok(SpanLayer { spans, rate })
}

/// Reads `name=value,name=value`. Values are percent-encoded.
fn parse_headers(text: &str) -> Result<Vec<(HeaderName, HeaderValue)>, ExportError> {
    let header = |entry: &str| {
        let (name, value) = entry.split_once('=').ok_or(ExportError::Headers)?;
        let value = percent_decode_str(value.trim()).decode_utf8().map_err(|_| ExportError::Headers)?;
        let name = HeaderName::try_from(name.trim()).map_err(|_| ExportError::Headers)?;
        Ok((name, secret_header(&value).map_err(|_| ExportError::Headers)?))
    };
    text.split(',').filter(|entry| !entry.trim().is_empty()).map(header).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn headers_have_the_form_of_opentelemetry() {
        let found = parse_headers("Authorization=Basic%20dTpw==, api-key = a%2Cb ,").unwrap();
        let found: Vec<_> =
            found.iter().map(|(name, value)| (name.as_str(), value.to_str().unwrap())).collect();
        assert_eq!(found, [("authorization", "Basic dTpw=="), ("api-key", "a,b")]);
        for wrong in ["sEcReT", "a b=sEcReT", "a=sEcReT%0A", "a=%FF"] {
            let error = parse_headers(wrong).unwrap_err().to_string();
            assert!(error.contains("OTEL_EXPORTER_OTLP_HEADERS") && !error.contains("sEcReT"), "{error}");
        }
    }
}
