//! Formats a post for its receiver. This file is pure.
//!
//! Invariant: names and reasons from operators stay plain text. They can neither format a message nor notify people.

mod chat;
mod pagerduty;

use super::message::{Message, Post};
use super::queue::QueuedPost;
use crate::config::{ChatId, Receiver};
use interlock_core::text::is_hidden;
use interlock_telemetry::http::Token;
use serde_json::{Value, json};
use std::time::{Duration, Instant};

/// Longest part of a receiver's answer in the log, in characters.
const REASON_MAX: usize = 200;

/// PagerDuty takes about 120 events a minute, and does not say how long to wait.
const PAGERDUTY_PAUSE: Duration = Duration::from_secs(30);

impl Receiver {
    /// Largest number of messages in one post. The others wait for the next one.
    pub(super) fn messages_max(&self) -> usize {
        match self {
            Self::Json => 100,
            Self::Slack | Self::PagerDuty | Self::Telegram(..) | Self::Discord => 1_000,
        }
    }

    /// The requests for one post. PagerDuty gets one for each message, so that an alarm can go first.
    pub(super) fn queued_posts(&self, post: &Post, now: Instant) -> Vec<QueuedPost> {
        let of = |post: &Post| {
            let bodies = self.bodies(post).into_iter();
            bodies.map(|body| QueuedPost::new(body, &post.messages, now)).collect::<Vec<_>>()
        };
        let Self::PagerDuty = self else { return of(post) };
        let part = |messages, more, caught_up| Post { messages, more, caught_up, ..post.clone() };
        let mut queued_posts: Vec<QueuedPost> =
            post.messages.iter().flat_map(|message| of(&part(vec![message.clone()], 0, false))).collect();
        queued_posts.extend(of(&part(Vec::new(), post.more, post.caught_up)));
        queued_posts
    }

    /// The requests for one post, in this order. [`Self::addressed`] completes each one.
    pub(super) fn bodies(&self, post: &Post) -> Vec<Vec<u8>> {
        let bodies = match self {
            Self::Json => return serde_json::to_vec(post).into_iter().collect(),
            Self::Slack => vec![chat::slack(post)],
            Self::PagerDuty => pagerduty::bodies(post),
            Self::Telegram(_) => vec![chat::telegram(post)],
            Self::Discord => vec![chat::discord(post)],
        };
        bodies.into_iter().map(|body| body.to_string().into_bytes()).collect()
    }

    /// The reason for a refusal, from the receiver's answer, without secrets. `None`: there is no reason, or the kind
    /// of receiver is unknown.
    pub(super) fn reason(&self, answer: &str, token: Option<&Token>) -> Option<String> {
        if let Self::Json = self {
            return None;
        }
        let said = match serde_json::from_str::<Value>(answer) {
            Ok(answer) => {
                let errors = answer["errors"].as_array().into_iter().flatten();
                let parts = [&answer["description"], &answer["message"]].into_iter().chain(errors);
                parts.filter_map(Value::as_str).collect::<Vec<_>>().join(": ")
            }
            Err(_) => answer.to_owned(),
        };
        // Search the whole text, because the limit could cut a secret in two.
        let has_secret = token.is_some_and(|token| said.contains(token.secret()));
        let said = one_line(&said, REASON_MAX);
        (!said.is_empty() && !has_secret).then_some(said)
    }

    /// The requests that follow lost posts. They page no one.
    pub(super) fn notice_of_loss(&self, sender: Post, at_ms: Option<u64>) -> Vec<Vec<u8>> {
        let text = "earlier messages did not arrive here: run `interlock status`";
        self.bodies(&match self {
            Self::PagerDuty => Post { caught_up: true, ..sender },
            Self::Json | Self::Slack | Self::Telegram(_) | Self::Discord => {
                Post::test(sender.cluster, sender.node, text, at_ms)
            }
        })
    }

    /// Whether this answer refuses the secret, and not the post. PagerDuty's secret is the field `routing_key`.
    pub(super) fn refuses_secret(&self, status: u16, answer: &str) -> bool {
        match (self, status) {
            (Self::PagerDuty, 400) => answer.to_lowercase().contains("routing"),
            (_, status) => matches!(status, 401 | 403 | 404 | 410),
        }
    }

    /// The pause that the receiver needs after this answer, if it has no HTTP header for it.
    pub(super) fn retry_after(&self, status: u16, answer: &str) -> Option<Duration> {
        match self {
            Self::Json | Self::Slack | Self::Discord => None,
            Self::PagerDuty => (status == 429).then_some(PAGERDUTY_PAUSE),
            Self::Telegram(..) => parameter(answer, "retry_after")?.as_u64().map(Duration::from_secs),
        }
    }

    /// Takes a new chat ID from the answer, and returns whether there was one. A Telegram group gets a new ID when it
    /// becomes a supergroup.
    pub(super) fn update_chat(&mut self, answer: &str) -> bool {
        let Self::Telegram(chat) = self else { return false };
        let moved = parameter(answer, "migrate_to_chat_id").and_then(|id| id.as_i64()).map(ChatId::Number);
        let Some(moved) = moved.filter(|moved| moved != chat) else { return false };
        *chat = moved;
        true
    }

    /// The present chat, for the log.
    pub(super) fn chat(&self) -> Option<String> {
        let Self::Telegram(chat) = self else { return None };
        Some(json!(chat).to_string())
    }

    /// Adds the recipient to a request. It can change while the request waits.
    pub(super) fn addressed(&self, body: &[u8], token: Option<&Token>) -> Vec<u8> {
        let (field, recipient) = match self {
            Self::Json | Self::Slack | Self::Discord => return body.to_vec(),
            Self::PagerDuty => ("routing_key", json!(token.map(Token::secret))),
            Self::Telegram(chat) => ("chat_id", json!(chat)),
        };
        let mut request: serde_json::Map<String, Value> = serde_json::from_slice(body).unwrap_or_default();
        request.insert(field.to_owned(), recipient);
        Value::Object(request).to_string().into_bytes()
    }
}

/// A parameter in an error of Telegram.
fn parameter(answer: &str, name: &str) -> Option<Value> {
    let mut answer: Value = serde_json::from_str(answer).ok()?;
    Some(answer.get_mut("parameters")?.get_mut(name)?.take())
}

fn title(message: &Message) -> String {
    let what = match message.kind {
        _ if message.retired => "Key retired",
        _ if message.replaced => "Replaced by a worse incident",
        "alarm" if message.repeat => "Alarm, still open",
        "alarm" => "Alarm",
        "alarm_over" => "Alarm over",
        "warning" => "Warning",
        "warning_over" => "Warning over",
        "advice" => "Advice",
        "advice_over" => "Advice over",
        "automation_paused" => "Automatic failover paused",
        "automation_resumed" => "Automatic failover resumed",
        "key_frozen" => "Key frozen",
        "key_unfrozen" => "Key unfrozen",
        "test" => "Test",
        other => other,
    };
    match &message.key {
        // The text of these begins with their subject.
        _ if matches!(message.kind, "test" | "warning" | "warning_over" | "advice" | "advice_over") => {
            what.to_owned()
        }
        None if message.alarm.is_some() => what.to_owned(),
        Some(key) => format!("{what}: {key}"),
        None => format!("{what}: all keys"),
    }
}

/// Converts a post to a text of at most `max` characters, before `line` adds its markup. Messages that do not fit are
/// counted.
fn digest(post: &Post, max: usize, line: impl Fn(&str, &str) -> String) -> String {
    let (mut text, mut length, mut left) = (String::new(), 0, post.messages.len() + post.more);
    for message in &post.messages {
        let (title, said) = (title(message), with_guidance(&message.text, message, max / 4));
        length += title.encode_utf16().count() + said.encode_utf16().count() + 3;
        if length > max {
            break;
        }
        text += &line(&title, &said);
        text.push('\n');
        left -= 1;
    }
    if left > 0 {
        text += &format!("{left} more: see `interlock events`\n");
    }
    text + &format!("Interlock cluster {}, guard node {}", post.cluster, post.node)
}

/// About `max` characters. A long text does not displace the guidance.
fn with_guidance(text: &str, message: &Message, max: usize) -> String {
    let guidance = one_line(&message.guidance(), max * 2 / 3);
    one_line(text, max - guidance.chars().count()) + &guidance
}

/// Returns at most `max` characters, without line ends and other hidden characters.
fn one_line(text: &str, max: usize) -> String {
    let mut line: String = text.chars().map(|c| if is_hidden(c) { ' ' } else { c }).take(max).collect();
    if text.chars().nth(max).is_some() {
        line.push('…');
    }
    line.trim().to_owned()
}

#[cfg(test)]
mod tests;
