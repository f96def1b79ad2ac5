//! The content of a post. Other programs rely on the JSON names, which `docs/operating/webhook.md` describes.

use serde::Serialize;
use std::sync::Arc;

/// What a message is about: a topic, and a key or another part. `None`: all keys.
pub(super) type Subject = (&'static str, Option<String>);

/// Which message goes first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Urgency {
    Alarm,
    /// An operator stopped something, a warning, or advice.
    Change,
    /// An alarm or a stop has ended.
    End,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub(super) struct Post {
    pub(super) version: u32,
    pub(super) cluster: String,
    /// A pager knows an incident by this cluster. A restore keeps it, so that the new cluster can end old incidents.
    #[serde(skip)]
    pub(super) paging_cluster: String,
    /// The node that sends the post.
    pub(super) node: u64,
    pub(super) messages: Vec<Message>,
    /// Number of older messages that were left out, because too many were waiting.
    pub(super) more: usize,
    /// True if no message is waiting any more after some were left out. Some receivers keep an alert open until then.
    #[serde(skip)]
    pub(super) caught_up: bool,
    #[serde(skip)]
    pub(super) ticket: Ticket,
}

/// The posts of one poster that are neither delivered nor given up.
#[derive(Debug, Default)]
pub(super) struct PostsInFlight(Arc<()>);

/// A post is in flight while any copy of its ticket exists.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Ticket(Arc<()>);

impl PostsInFlight {
    pub(super) fn add(&self) -> Ticket {
        Ticket(Arc::clone(&self.0))
    }

    pub(super) fn is_empty(&self) -> bool {
        Arc::strong_count(&self.0) == 1
    }
}

impl Post {
    pub(super) fn new(cluster: String, node: u64) -> Self {
        Self {
            version: 1,
            paging_cluster: cluster.clone(),
            cluster,
            node,
            messages: Vec::new(),
            more: 0,
            caught_up: false,
            ticket: Ticket::default(),
        }
    }

    /// A post that only shows whether posts arrive.
    pub(super) fn test(cluster: String, node: u64, text: &str, at_ms: Option<u64>) -> Self {
        let id = format!("{node}-test-{}", at_ms.unwrap_or_default());
        let message = Message { id, kind: "test", text: text.to_owned(), at_ms, ..Message::default() };
        Self { messages: vec![message], ..Self::new(cluster, node) }
    }
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
pub(super) struct Message {
    /// Each message has its own ID. It stays the same in all attempts.
    pub(super) id: String,
    pub(super) kind: &'static str,
    /// The kind of the alarm. `None`: the message is not about an alarm.
    pub(super) alarm: Option<&'static str>,
    /// `None`: the message is about all keys.
    pub(super) key: Option<String>,
    pub(super) text: String,
    /// When the node noticed it, by its own clock, in ms since 1970.
    pub(super) at_ms: Option<u64>,
    /// Such as `guard node 3`, if it is about neither one key nor the whole cluster.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) about: Option<String>,
    /// The problem from which it follows.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) cause: Option<String>,
    /// The receiver has got its start before.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(super) repeat: bool,
    /// The chain, the hosts, what still works, and what Interlock has done.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) context: Option<String>,
    /// A command, or a file of the manual.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) help: Option<String>,
    /// It ends because the key was retired.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(super) retired: bool,
    /// It ends because a worse incident takes its place.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(super) replaced: bool,
}

impl Message {
    /// For people: what follows the text.
    pub(super) fn guidance(&self) -> String {
        let context = self.context.iter().map(|context| format!(". Now: {context}"));
        context.chain(self.help.iter().map(|help| format!(". Help: {help}"))).collect()
    }

    /// The start and the end of something have the same topic.
    pub(super) fn topic(&self) -> &'static str {
        match (self.kind, self.alarm) {
            (_, Some(alarm)) => alarm,
            ("automation_paused" | "automation_resumed", None) => "paused",
            ("key_frozen" | "key_unfrozen", None) => "frozen",
            (other, None) => other,
        }
    }

    pub(super) fn subject(&self) -> Subject {
        (self.topic(), self.key.clone().or_else(|| self.about.clone()))
    }

    pub(super) fn urgency(&self) -> Urgency {
        match self.kind {
            "alarm" => Urgency::Alarm,
            "alarm_over" | "warning_over" | "advice_over" | "automation_resumed" | "key_unfrozen" => {
                Urgency::End
            }
            _ => Urgency::Change,
        }
    }
}
