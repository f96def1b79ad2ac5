//! For chats: one text with a line for each message.

use super::digest;
use crate::alarms::webhook::message::Post;
use serde_json::{Value, json};

/// Slack's own limit is much higher.
const SLACK_TEXT_MAX: usize = 3_500;
/// Telegram allows 4,096 characters without markup. The rest is for the last lines.
const TELEGRAM_TEXT_MAX: usize = 3_800;
/// Discord allows 2,000 characters with markup.
const DISCORD_TEXT_MAX: usize = 1_800;

/// For an incoming webhook of Slack.
pub(super) fn slack(post: &Post) -> Value {
    let text = digest(post, SLACK_TEXT_MAX, |title, said| escaped(&format!("{title}: {said}")));
    // Markup is disabled, so Slack does not format the text of a reason. Slack has no way to escape asterisks.
    json!({ "text": text, "mrkdwn": false, "unfurl_links": false })
}

/// For `sendMessage` of a Telegram bot.
pub(super) fn telegram(post: &Post) -> Value {
    let line = |title: &str, said: &str| format!("<b>{}</b>: {}", escaped(title), escaped(said));
    let text = digest(post, TELEGRAM_TEXT_MAX, line);
    json!({ "text": text, "parse_mode": "HTML", "link_preview_options": { "is_disabled": true } })
}

/// For a webhook of Discord. It cannot disable markup, but a block of code has none. Only backticks end that block.
pub(super) fn discord(post: &Post) -> Value {
    let text = digest(post, DISCORD_TEXT_MAX, |title, said| format!("{title}: {said}")).replace('`', "'");
    json!({ "content": format!("```\n{text}\n```"), "allowed_mentions": { "parse": [] } })
}

/// Even without markup, these three characters start links and notifications of people and channels in Slack.
fn escaped(text: &str) -> String {
    text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;")
}
