//! Watches all spans, and exports those of approvals when they end.

use super::{SampleRate, SpanData};
use std::fmt;
use std::time::{Duration, SystemTime};
use tokio::sync::mpsc;
use tracing::field::{Field, Visit};
use tracing::span::{Attributes, Id, Record};
use tracing::{Event, Subscriber, dispatcher};
use tracing_subscriber::Layer;
use tracing_subscriber::filter::LevelFilter;
use tracing_subscriber::layer::Context;
use tracing_subscriber::registry::LookupSpan;

/// A span with this field belongs to an approval. The field comes first, so spans without it cost almost nothing.
const REQUEST_ID: &str = "request_id";
/// How long ago the span started.
const AGO: &str = "ago_ns";
/// How long the span lasted.
const TOOK: &str = "took_ns";
/// Most log lines that are exported with a span.
const EVENTS_MAX: usize = 8;

#[derive(Debug)]
pub struct SpanLayer {
    pub(super) spans: mpsc::Sender<SpanData>,
    pub(super) rate: SampleRate,
}

/// Whether this process exports spans of this request. Check it before creating spans that are only needed for the
/// export.
pub fn is_exported(request_id: u64) -> bool {
    let takes = |dispatch: &dispatcher::Dispatch| {
        dispatch.downcast_ref::<SpanLayer>().is_some_and(|layer| layer.rate.takes(request_id))
    };
    LevelFilter::current() >= LevelFilter::DEBUG && dispatcher::get_default(takes)
}

#[derive(Default)]
struct Fields {
    /// For a span: which requests are not exported.
    rate_filter: Option<SampleRate>,
    request_id: Option<u64>,
    fields: Vec<(&'static str, String)>,
    message: Option<String>,
    ago: Duration,
    took: Option<Duration>,
}

impl Fields {
    fn is_left_out(&self) -> bool {
        let (Some(rate), Some(id)) = (self.rate_filter, self.request_id) else { return false };
        !rate.takes(id)
    }

    fn take(&mut self, field: &Field, value: String) {
        match field.name() {
            "message" => self.message = Some(value),
            name => self.fields.push((name, value)),
        }
    }
}

impl Visit for Fields {
    fn record_debug(&mut self, field: &Field, value: &dyn fmt::Debug) {
        if field.name() == REQUEST_ID {
            self.request_id = u64::from_str_radix(&format!("{value:?}"), 16).ok();
        } else if !self.is_left_out() {
            self.take(field, format!("{value:?}"));
        }
    }

    fn record_str(&mut self, field: &Field, value: &str) {
        if !self.is_left_out() {
            self.take(field, value.to_owned());
        }
    }

    fn record_u64(&mut self, field: &Field, value: u64) {
        match field.name() {
            AGO => self.ago = Duration::from_nanos(value),
            TOOK => self.took = Some(Duration::from_nanos(value)),
            _ => self.record_debug(field, &value),
        }
    }
}

/// A span that has not ended yet, or was reported after it ended.
struct OpenSpan {
    span: SpanData,
    took: Option<Duration>,
}

impl OpenSpan {
    /// Adds the fields. If a name repeats, the first value stays.
    fn add(&mut self, fields: Vec<(&'static str, String)>) {
        for (name, value) in fields {
            if self.span.fields.iter().all(|(known, _)| *known != name) {
                self.span.fields.push((name, value));
            }
        }
    }
}

impl<S: Subscriber + for<'a> LookupSpan<'a>> Layer<S> for SpanLayer {
    fn on_new_span(&self, attributes: &Attributes<'_>, id: &Id, context: Context<'_, S>) {
        let mut fields = Fields { rate_filter: Some(self.rate), ..Fields::default() };
        attributes.record(&mut fields);
        let Some(request_id) = fields.request_id.filter(|id| self.rate.takes(*id)) else { return };
        let Some(span) = context.span(id) else { return };
        let started = SystemTime::now() - fields.ago;
        let name = attributes.metadata().name();
        let open =
            SpanData { name, request_id, started, ended: started, fields: fields.fields, events: Vec::new() };
        span.extensions_mut().insert(OpenSpan { span: open, took: fields.took });
    }

    fn on_record(&self, id: &Id, values: &Record<'_>, context: Context<'_, S>) {
        let Some(span) = context.span(id) else { return };
        if let Some(open) = span.extensions_mut().get_mut::<OpenSpan>() {
            let mut fields = Fields::default();
            values.record(&mut fields);
            open.add(fields.fields);
        }
    }

    fn on_event(&self, event: &Event<'_>, context: Context<'_, S>) {
        let Some(span) = context.event_span(event) else { return };
        let mut extensions = span.extensions_mut();
        let Some(open) = extensions.get_mut::<OpenSpan>().filter(|open| open.span.events.len() < EVENTS_MAX)
        else {
            return;
        };
        let mut fields = Fields::default();
        event.record(&mut fields);
        open.span.events.push((SystemTime::now(), fields.message.unwrap_or_default()));
        open.add(fields.fields);
    }

    fn on_close(&self, id: Id, context: Context<'_, S>) {
        let Some(span) = context.span(&id) else { return };
        let open = span.extensions_mut().remove::<OpenSpan>();
        if let Some(OpenSpan { span, took }) = open {
            let ended = took.map_or_else(SystemTime::now, |took| span.started + took);
            // If the queue is full, the span is dropped, because an approval must never wait for a collector.
            let _dropped = self.spans.try_send(SpanData { ended, ..span });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tracing_subscriber::layer::SubscriberExt as _;

    fn exported(inside: impl FnOnce()) -> Vec<SpanData> {
        exported_at("1", inside)
    }

    fn exported_at(rate: &str, inside: impl FnOnce()) -> Vec<SpanData> {
        let (spans, mut waiting) = mpsc::channel(2);
        let layer = SpanLayer { spans, rate: rate.parse().unwrap() };
        tracing::subscriber::with_default(tracing_subscriber::registry().with(layer), inside);
        std::iter::from_fn(|| waiting.try_recv().ok()).collect()
    }

    #[test]
    fn a_span_of_an_approval_is_exported_with_what_was_logged_inside_it() {
        let seen = exported(|| {
            let span = tracing::debug_span!("approve", request_id = %"00000000000000ab", key = %"k");
            span.in_scope(|| tracing::debug!(log_index = 7, key = %"k", "approved"));
            drop(span);
            drop(tracing::debug_span!("something else", key = %"k"));
        });
        let [span] = seen.as_slice() else { panic!("{seen:?}") };
        assert_eq!((span.name, span.request_id), ("approve", 0xab));
        assert_eq!(span.fields, [("key", "k".to_owned()), ("log_index", "7".to_owned())]);
        assert_eq!(span.events[0].1, "approved");
        assert!(span.started <= span.ended);
    }

    #[test]
    fn a_collector_that_is_slow_costs_spans_and_nothing_else() {
        let seen = exported(|| {
            for _ in 0..5 {
                drop(tracing::debug_span!("approve", request_id = %"00000000000000ab"));
            }
        });
        assert_eq!(seen.len(), 2);
    }

    #[test]
    fn a_rate_leaves_out_whole_requests_and_says_so_beforehand() {
        let low = 0x0100_0000_0000_0000;
        let seen = exported_at("0.5", || {
            assert!(is_exported(low) && !is_exported(u64::MAX));
            drop(tracing::debug_span!("approve", request_id = %"ffffffffffffffff", key = %"k"));
            drop(tracing::debug_span!("approve", request_id = %"0100000000000000"));
        });
        assert_eq!(seen.iter().map(|span| span.request_id).collect::<Vec<_>>(), [low]);
        assert!(!is_exported(low), "nobody exports here");
    }

    #[test]
    fn a_span_can_be_told_afterwards() {
        let before = SystemTime::now();
        let seen = exported(|| {
            let (ago_ns, took_ns) = (60_000_000_000_u64, 5_000_u64);
            drop(tracing::debug_span!("queue", request_id = %"00000000000000ab", ago_ns, took_ns));
        });
        let [span] = seen.as_slice() else { panic!("{seen:?}") };
        assert_eq!(span.ended.duration_since(span.started).unwrap(), Duration::from_micros(5));
        assert!(span.ended < before && span.fields.is_empty(), "{span:?}");
    }
}
