//! Encodes spans in the JSON format of OTLP 1: IDs in hex, times in nanoseconds as text.

use super::SpanData;
use serde_json::{Value, json};
use std::time::{SystemTime, UNIX_EPOCH};

/// The span of the requesting process, which is the root of the trace. Its ID is the request ID, so the other processes
/// know their parent.
const ROOT: &str = "approve";

/// Whose spans they are.
pub(super) struct Resource {
    pub(super) service: String,
    pub(super) instance: String,
}

/// One request to the collector.
pub(super) fn request(resource: &Resource, spans: &[(SpanData, u64)]) -> Value {
    let attributes =
        [("service.name", resource.service.as_str()), ("service.instance.id", &resource.instance)];
    json!({"resourceSpans": [{
        "resource": {"attributes": attributes.map(|(key, value)| attribute(key, value))},
        "scopeSpans": [{
            "scope": {"name": "interlock", "version": env!("CARGO_PKG_VERSION")},
            "spans": spans.iter().map(|(span, id)| encode(span, *id)).collect::<Vec<_>>(),
        }],
    }]})
}

fn encode(span: &SpanData, id: u64) -> Value {
    let (root, request) = (span.name == ROOT, span.request_id);
    let fields = span.fields.iter().map(|(key, value)| attribute(key, value)).collect::<Vec<_>>();
    let event = |(at, text): &(SystemTime, String)| json!({"timeUnixNano": nanos(*at), "name": text});
    let mut encoded = json!({
        "traceId": format!("{request:032x}"),
        "spanId": format!("{:016x}", if root { request } else { id }),
        "name": span.name,
        // 3 client, 2 server, 1 internal.
        "kind": match span.name { ROOT => 3, "lead" => 2, _ => 1 },
        "startTimeUnixNano": nanos(span.started),
        "endTimeUnixNano": nanos(span.ended),
        "attributes": fields,
        "events": span.events.iter().map(event).collect::<Vec<_>>(),
    });
    if !root {
        encoded["parentSpanId"] = Value::from(format!("{request:016x}"));
    }
    encoded
}

fn attribute(key: &str, value: &str) -> Value {
    json!({"key": key, "value": {"stringValue": value}})
}

fn nanos(at: SystemTime) -> String {
    at.duration_since(UNIX_EPOCH).map_or(0, |since| since.as_nanos()).to_string()
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;

    fn span(name: &'static str) -> SpanData {
        let started = UNIX_EPOCH + Duration::from_nanos(5);
        let fields = vec![("key", "k\"\u{7}".to_owned())];
        SpanData {
            name,
            request_id: 0xab,
            started,
            ended: started,
            fields,
            events: vec![(started, "approved".into())],
        }
    }

    #[test]
    fn the_one_who_asks_is_the_root_and_parent_of_the_others() {
        let resource = Resource { service: "interlock-signer".into(), instance: "alpha".into() };
        let sent = request(&resource, &[(span(ROOT), 1), (span("lead"), 2)]);
        let spans = &sent["resourceSpans"][0]["scopeSpans"][0]["spans"];
        assert_eq!(spans[0]["traceId"], "000000000000000000000000000000ab");
        assert_eq!(
            (&spans[0]["spanId"], &spans[0]["parentSpanId"]),
            (&"00000000000000ab".into(), &Value::Null)
        );
        assert_eq!(
            (&spans[1]["spanId"], &spans[1]["parentSpanId"]),
            (&"0000000000000002".into(), &"00000000000000ab".into())
        );
        assert_eq!((&spans[1]["kind"], &spans[1]["startTimeUnixNano"]), (&2.into(), &"5".into()));
        assert_eq!(sent["resourceSpans"][0]["resource"]["attributes"][1]["value"]["stringValue"], "alpha");
        assert_eq!(spans[0]["attributes"][0]["value"]["stringValue"], "k\"\u{7}");
    }
}
