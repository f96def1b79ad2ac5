//! The format for each receiver. No part of a message can be more than text.

use super::*;
use crate::config::ChatId;
use interlock_telemetry::http::Token;

const HOSTILE: &str = "<!channel> *now* & <b>http://evil</b>\nsecond\u{202e}line";

fn message(kind: &'static str, alarm: Option<&'static str>, text: &str) -> Message {
    let key = Some("val".to_owned());
    Message {
        id: "2-ab-7".to_owned(),
        kind,
        alarm,
        key,
        text: text.to_owned(),
        at_ms: Some(5),
        ..Message::default()
    }
}

fn post(messages: Vec<Message>) -> Post {
    Post { messages, ..Post::new("4f1e".to_owned(), 2) }
}

fn token() -> Token {
    Token::parse("0123456789abcdef0123456789abcdef").unwrap()
}

fn bodies(receiver: &Receiver, post: &Post) -> Vec<Value> {
    let bodies = receiver.bodies(post).into_iter().map(|body| receiver.addressed(&body, Some(&token())));
    bodies.map(|body| serde_json::from_slice(&body).unwrap()).collect()
}

#[test]
fn text_of_people_stays_text_in_slack_and_telegram() {
    let post = post(vec![message("alarm", Some("no_candidate"), HOSTILE)]);
    let slack = &bodies(&Receiver::Slack, &post)[0];
    let text = "Alarm: val: &lt;!channel&gt; *now* &amp; &lt;b&gt;http://evil&lt;/b&gt; second line\n\
                Interlock cluster 4f1e, guard node 2";
    assert_eq!((slack["text"].as_str(), &slack["mrkdwn"]), (Some(text), &false.into()));

    let telegram = &bodies(&Receiver::Telegram(ChatId::Number(-1005)), &post)[0];
    let text = "<b>Alarm: val</b>: &lt;!channel&gt; *now* &amp; &lt;b&gt;http://evil&lt;/b&gt; second line\n\
                Interlock cluster 4f1e, guard node 2";
    assert_eq!((telegram["text"].as_str(), telegram["chat_id"].as_i64()), (Some(text), Some(-1005)));
    assert_eq!(telegram["parse_mode"], "HTML");
}

#[test]
fn discord_gets_one_block_of_code_that_notifies_no_one_and_fits_its_limit() {
    let discord = toml::from_str::<crate::config::Webhook>("format = 'discord'").unwrap().receiver();
    let body = &bodies(&discord, &post(vec![message("alarm", None, "``` @everyone [a](http://b)")]))[0];
    let content = "```\nAlarm: val: ''' @everyone [a](http://b)\nInterlock cluster 4f1e, guard node 2\n```";
    assert_eq!(*body, json!({ "content": content, "allowed_mentions": { "parse": [] } }));

    for text in ["a".to_owned(), "\u{1f514}".repeat(2_000)] {
        let many = Post { cluster: "4f".repeat(16), ..post(vec![message("alarm", None, &text); 1_000]) };
        let body = &bodies(&discord, &many)[0];
        let content = body["content"].as_str().unwrap();
        assert!(content.contains("Alarm: val") && content.encode_utf16().count() <= 2_000, "{content}");
    }
}

#[test]
fn many_messages_fit_into_one_text_and_the_rest_is_counted() {
    let long = "ж".repeat(2_000);
    let post = Post { more: 3, ..post(vec![message("alarm", None, &long); 50]) };
    for receiver in [Receiver::Slack, Receiver::Telegram(ChatId::Name("@ops".to_owned()))] {
        let body = &bodies(&receiver, &post)[0];
        let text = body["text"].as_str().unwrap();
        assert!(text.encode_utf16().count() <= 4_096, "{}", text.len());
        let told = text.matches("Alarm: val").count();
        assert!(told >= 3 && text.contains(&format!("{} more: see `interlock events`", 53 - told)), "{text}");
    }
}

#[test]
fn an_alert_of_pagerduty_is_resolved_by_what_ends_it_whoever_tells() {
    let receiver = Receiver::PagerDuty;
    let began = post(vec![
        message("alarm", Some("no_candidate"), HOSTILE),
        message("key_frozen", None, "stolen"),
        Message { key: None, ..message("automation_paused", None, "works") },
    ]);
    let ended = Post {
        node: 3,
        ..post(vec![
            message("alarm_over", Some("no_candidate"), "over"),
            message("key_unfrozen", None, "found"),
            Message { key: None, ..message("automation_resumed", None, "done") },
        ])
    };
    let (began, ended) = (bodies(&receiver, &began), bodies(&receiver, &ended));
    assert_eq!((began.len(), ended.len()), (3, 3));
    for (began, ended) in began.iter().zip(&ended) {
        assert_eq!((&began["event_action"], &ended["event_action"]), (&"trigger".into(), &"resolve".into()));
        assert_eq!(began["dedup_key"], ended["dedup_key"]);
        assert_eq!(began["routing_key"], token().secret());
    }
    assert_eq!(began[0]["dedup_key"], "interlock/4f1e/val/no_candidate");
    assert_eq!(began[2]["dedup_key"], "interlock/4f1e/all keys/paused");
    let severities: Vec<&Value> = began.iter().map(|event| &event["payload"]["severity"]).collect();
    assert_eq!(severities, ["critical", "critical", "warning"]);
    assert_eq!(
        began[0]["payload"]["summary"],
        format!("Alarm: val: {}", HOSTILE.replace(['\n', '\u{202e}'], " "))
    );
}

/// Bug: this alert was never resolved.
#[test]
fn an_alert_of_pagerduty_about_messages_left_out_ends_when_no_message_waits() {
    let receiver = Receiver::PagerDuty;
    let began = bodies(&receiver, &Post { more: 3, ..post(Vec::new()) });
    let ended = bodies(&receiver, &Post { caught_up: true, ..post(Vec::new()) });
    assert_eq!((began.len(), ended.len()), (1, 1));
    assert_eq!([&began[0]["event_action"], &ended[0]["event_action"]], ["trigger", "resolve"]);
    assert_eq!(began[0]["dedup_key"], ended[0]["dedup_key"]);
}

#[test]
fn a_refusal_is_explained_without_the_secret() {
    let telegram = Receiver::Telegram(ChatId::Number(1));
    let flood = r#"{"ok":false,"description":"Too Many Requests","parameters":{"retry_after":35}}"#;
    assert_eq!(telegram.reason(flood, Some(&token())).as_deref(), Some("Too Many Requests"));
    assert_eq!(telegram.retry_after(429, flood), Some(Duration::from_secs(35)));
    let pagerduty = Receiver::PagerDuty;
    let wrong = r#"{"status":"invalid event","message":"Event object is invalid","errors":["no key"]}"#;
    assert_eq!(pagerduty.reason(wrong, Some(&token())).as_deref(), Some("Event object is invalid: no key"));
    let repeated = format!("{{\"message\":\"unknown {}\"}}", token().secret());
    assert_eq!(pagerduty.reason(&repeated, Some(&token())), None);
    assert_eq!(Receiver::Slack.reason("no_service", Some(&token())).as_deref(), Some("no_service"));
    assert_eq!(Receiver::Json.reason("anything", Some(&token())), None);
}

/// Bug: after a Telegram group became a supergroup, every alarm was dropped.
#[test]
fn a_chat_that_has_moved_gets_what_waits() {
    let mut receiver = Receiver::Telegram(ChatId::Number(-52_345_678));
    let body = receiver.bodies(&post(vec![message("alarm", Some("no_candidate"), "x")])).remove(0);
    let answer =
        r#"{"ok":false,"description":"Bad Request","parameters":{"migrate_to_chat_id":-1001234567890}}"#;
    assert!(receiver.update_chat(answer));
    assert!(!receiver.update_chat(answer), "it writes there already");
    let body = receiver.addressed(&body, None);
    let body: Value = serde_json::from_slice(&body).unwrap();
    assert_eq!(body["chat_id"], -1_001_234_567_890_i64);
    assert!(body["text"].as_str().unwrap().contains("Alarm: val"));
    assert!(!Receiver::Slack.update_chat(answer));
}

#[test]
fn pagerduty_is_left_alone_for_half_a_minute_after_too_many_events() {
    let pause = |status| Receiver::PagerDuty.retry_after(status, "{}");
    assert_eq!((pause(429), pause(500)), (Some(Duration::from_secs(30)), None));
}

/// Bug: if the limit of the text cut a secret in two, its first part was logged.
#[test]
fn no_part_of_a_secret_is_in_the_reason_of_a_long_refusal() {
    for receiver in [Receiver::PagerDuty, Receiver::Telegram(ChatId::Number(1))] {
        for before in [0, REASON_MAX - 31, REASON_MAX - 10] {
            let said = format!("{}{}", "x".repeat(before), token().secret());
            for answer in [json!({ "description": said }).to_string(), said] {
                assert_eq!(receiver.reason(&answer, Some(&token())), None, "{before}");
            }
        }
    }
}

#[test]
fn pagerduty_gets_each_message_once_as_its_own_request_and_alarms_first() {
    let messages = vec![message("key_unfrozen", None, "found"), message("alarm", Some("not_voting"), "x")];
    for (more, caught_up, last) in
        [(3, false, "trigger interlock/4f1e/more"), (0, true, "resolve interlock/4f1e/more")]
    {
        let (post, mut queue) =
            (Post { more, caught_up, ..post(messages.clone()) }, super::super::queue::Queue::default());
        for request in Receiver::PagerDuty.queued_posts(&post, Instant::now()) {
            queue.add(request);
        }
        let events = std::iter::from_fn(|| {
            let event: Value = serde_json::from_slice(&queue.take()?.1.body).unwrap();
            Some(format!("{} {}", event["event_action"].as_str()?, event["dedup_key"].as_str()?))
        });
        let expected = ["trigger interlock/4f1e/val/not_voting", "resolve interlock/4f1e/val/frozen", last];
        assert_eq!(events.collect::<Vec<_>>(), expected);
    }
}

/// Telegram rejects a longer text, and counts an emoji twice.
#[test]
fn many_short_or_wide_messages_fit_into_a_text_of_telegram() {
    for text in [String::new(), "\u{1f6a8}".repeat(100)] {
        let post = post(vec![message("alarm", None, &text); 1_000]);
        let body = &bodies(&Receiver::Telegram(ChatId::Number(1)), &post)[0];
        let shown = body["text"].as_str().unwrap().replace("<b>", "").replace("</b>", "");
        assert!((3_000..=4_096).contains(&shown.encode_utf16().count()), "{shown}");
    }
}

#[test]
fn advice_reaches_a_chat_and_opens_no_alert() {
    let post = post(vec![Message { key: None, ..message("advice", Some("fork_unprepared"), "set it") }]);
    assert!(bodies(&Receiver::Slack, &post)[0]["text"].as_str().unwrap().starts_with("Advice: set it"));
    assert_eq!(pagerduty::bodies(&post)[0]["event_action"], "resolve");
}
