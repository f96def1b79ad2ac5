//! PagerDuty's Events API v2: one event for each message. The end of an alarm resolves its alert, even if another node
//! reports it. The reason is that the common key is made from the subject of the message.

use super::{title, with_guidance};
use crate::alarms::webhook::message::{Message, Post, Urgency};
use interlock_core::text::printable;
use serde_json::{Value, json};

/// The summary is the title of an alert.
const SUMMARY_MAX: usize = 1_000;

pub(super) fn bodies(post: &Post) -> Vec<Value> {
    let event = |action: &str, about: &str, payload: Value| {
        json!({
            "event_action": action,
            "dedup_key": format!("interlock/{}/{about}", post.paging_cluster),
            "client": "Interlock",
            "payload": payload,
        })
    };
    let mut events: Vec<Value> = Vec::new();
    for message in &post.messages {
        let (subject, (action, severity)) = (message.topic(), meaning(message));
        let about = format!("{}/{subject}", message.subject().1.as_deref().unwrap_or("all keys"));
        let details = json!({
            "text": printable(&message.text),
            "context": message.context.as_deref().map(printable),
            "help": message.help,
            "id": message.id,
            "node": post.node,
            "at_ms": message.at_ms,
        });
        let payload = json!({
            "summary": with_guidance(&format!("{}: {}", title(message), message.text), message, SUMMARY_MAX),
            "source": format!("interlock {}", post.cluster),
            "severity": severity,
            "component": message.key,
            "class": subject,
            "custom_details": details,
        });
        events.push(event(action, &about, payload));
    }
    let left_out = |action: &str, summary: String| {
        let source = format!("interlock {}", post.cluster);
        event(action, "more", json!({ "summary": summary, "source": source, "severity": "critical" }))
    };
    if post.more > 0 {
        events.push(left_out("trigger", format!("{} more messages: see `interlock events`", post.more)));
    }
    if post.caught_up {
        events.push(left_out("resolve", "no message waits".to_owned()));
    }
    events
}

/// Returns the action for the alert, and its severity. A frozen key does not sign.
fn meaning(message: &Message) -> (&'static str, &'static str) {
    match (message.urgency(), message.kind) {
        // A trigger of any severity can page, and advice must not.
        (Urgency::End, _) | (_, "advice") => ("resolve", "info"),
        (Urgency::Alarm, _) | (_, "key_frozen" | "test") => ("trigger", "critical"),
        (Urgency::Change, _) => ("trigger", "warning"),
    }
}
