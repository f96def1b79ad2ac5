//! The promises to an operator who has only the webhook: one start and one end for each problem. It is pure.

use std::collections::BTreeMap;

use super::expected::Expected;
use super::{Facts, Shown};

/// How much later than `status` the webhook may report a problem.
pub(super) const DELAY_MS: u64 = 15_000;

#[derive(Debug, Clone)]
pub(crate) struct Message {
    pub(super) at_ms: u64,
    /// Such as `warning`, or `alarm_over`.
    pub(super) kind: String,
    pub(super) problem: Shown,
}

impl Message {
    fn id(&self) -> (&str, &str) {
        (&self.problem.kind, &self.problem.about)
    }

    fn is_end(&self) -> bool {
        self.kind.ends_with("_over")
    }
}

/// The starts that have no end.
pub(super) fn open<'a>(messages: impl IntoIterator<Item = &'a Message>) -> Vec<&'a Message> {
    let last: BTreeMap<_, _> = messages.into_iter().map(|message| (message.id(), message)).collect();
    last.into_values().filter(|message| !message.is_end()).collect()
}

/// Returns the broken promises. It reads no look at `status`, the page or the metrics.
pub(super) fn judge(messages: &[Message], facts: &Facts<'_>) -> Vec<String> {
    let mut broken = Vec::new();
    for (index, message) in messages.iter().enumerate() {
        let before = messages[..index].iter().rfind(|earlier| earlier.id() == message.id());
        let mistake = match before.filter(|before| !before.is_end()) {
            None if message.is_end() => "an end without a start",
            None if facts.is_quiet(message.at_ms) => "a start without a fault",
            None if facts.follows_only_tasks(message.at_ms) => "a start for planned work",
            Some(start) if start.kind == message.kind => "a second start",
            _ => continue,
        };
        broken.push(format!(
            "the webhook sent {mistake} at {} ms: {}",
            message.at_ms,
            message.problem.line()
        ));
    }
    broken.extend(
        open(messages).iter().map(|start| format!("the webhook sent no end: {}", start.problem.line())),
    );

    for (fault, from_ms, to_ms) in facts.spans() {
        let due_ms = from_ms + facts.promised_ms + DELAY_MS;
        if to_ms < due_ms || !facts.is_alone(from_ms, to_ms) {
            continue;
        }
        let open = open(messages.iter().filter(|message| message.at_ms <= due_ms));
        let is_sent = |expected: &Expected| open.iter().any(|start| expected.accepts(&start.problem));
        for expected in facts.expected(fault) {
            if !is_sent(&expected) && !expected.substitutes(facts.judged_keys).iter().any(is_sent) {
                broken.push(expected.missing("the webhook", fault));
            }
        }
    }
    broken
}
