//! Sends posts to simulated servers of Slack, PagerDuty and Telegram on this machine.

use super::*;
use crate::alarms::webhook::message::Message;
use crate::alarms::webhook::{TestWebhookError, test_webhook};
use crate::config::{NodeConfig, Webhook};
use crate::test_nodes::config_in;
use serde_json::Value;
use std::path::Path;
use std::sync::Arc;
use std::time::Instant;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpListener;

const SECRET: &str = "123456:s3cret-s3cret-s3cret";

/// Starts a simulated server that gives these answers, one for each post. Then it returns the head, body and time of
/// each request.
async fn stand_in(answers: Vec<String>) -> (String, tokio::task::JoinHandle<Vec<(String, Value, Instant)>>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    let got = tokio::spawn(async move {
        let mut got = Vec::new();
        for answer in answers {
            let (mut stream, _) = listener.accept().await.unwrap();
            let mut text = String::new();
            let body = loop {
                let mut some = [0; 4096];
                let read = stream.read(&mut some).await.unwrap();
                text.push_str(std::str::from_utf8(&some[..read]).unwrap());
                let body = text.split_once("\r\n\r\n").and_then(|(_, body)| serde_json::from_str(body).ok());
                if let Some(body) = body {
                    break body;
                }
                assert!(read > 0, "the post broke off: {text}");
            };
            let head = text.split_once("\r\n\r\n").unwrap().0.to_owned();
            got.push((head, body, Instant::now()));
            stream.write_all(answer.as_bytes()).await.unwrap();
        }
        got
    });
    (url, got)
}

fn answer(head: &str, body: &str) -> String {
    format!("HTTP/1.1 {head}\r\nConnection: close\r\nContent-Length: {}\r\n\r\n{body}", body.len())
}

fn settings(directory: &Path, format: &str, url: &str) -> Webhook {
    let token = directory.join("token");
    std::fs::write(&token, SECRET).unwrap();
    toml::from_str(&format!(
        "format = '{format}'\nurl = '{url}'\nretry_first_ms = 100\n{}",
        match format {
            "slack" | "discord" => String::new(),
            "telegram" => format!("token_file = {token:?}\nchat_id = -100500\n"),
            _ => format!("token_file = {token:?}\n"),
        }
    ))
    .unwrap()
}

/// Sends an alarm and returns the path, body and time of each request.
async fn told(format: &str, path: &str, answers: Vec<String>) -> Vec<(String, Value, Instant)> {
    let directory = tempfile::tempdir().unwrap();
    let (tries, (url, got)) = (answers.len(), stand_in(answers).await);
    let settings = settings(directory.path(), format, &format!("{url}{path}"));
    let (posts, waiting) = mpsc::channel(1);
    let key = Some("val".to_owned());
    let text = "no standby <is> ready".to_owned();
    let message = Message {
        id: "1".to_owned(),
        kind: "alarm",
        alarm: Some("no_candidate"),
        key,
        text,
        at_ms: None,
        ..Message::default()
    };
    let post = Post { messages: vec![message], ..Post::new("4f1e".to_owned(), 2) };
    posts.send(post).await.unwrap();
    drop(posts);
    let metrics = Arc::new(WebhookMetrics::default());
    run(Link::new(&settings, &metrics), waiting, Duration::from_millis(20), Arc::clone(&metrics)).await;
    assert_eq!((metrics.delivered.get(), metrics.given_up.get()), (1, 0), "{format}");
    let got = got.await.unwrap();
    assert_eq!(got.len(), tries);
    let with_path = |(head, body, at): (String, Value, Instant)| {
        let has_token = head.lines().skip(1).any(|header| header.contains(SECRET));
        assert_eq!(has_token, format == "json", "only a program gets the secret as a bearer token: {head}");
        (head.split(' ').nth(1).unwrap().to_owned(), body, at)
    };
    got.into_iter().map(with_path).collect()
}

/// Bug: when a site returned, its guard node sent the old alarm `no_leader`, and its end a second later.
#[tokio::test]
async fn an_alarm_without_a_leader_waits_for_its_end_after_the_receiver_has_returned() {
    let directory = tempfile::tempdir().unwrap();
    let address = TcpListener::bind("127.0.0.1:0").await.unwrap().local_addr().unwrap();
    let settings = settings(directory.path(), "json", &format!("http://{address}"));
    let metrics = Arc::new(WebhookMetrics::default());
    let mut delivery = Delivery::new(Link::new(&settings, &metrics), Duration::ZERO, metrics);
    let post = |kind| {
        let message = Message { kind, alarm: Some("no_leader"), ..Message::default() };
        Post { messages: vec![message], ..Post::new(String::new(), 1) }
    };

    delivery.add(&post("alarm"));
    let alarm = delivery.queue.take().unwrap();
    assert_eq!(delivery.deliver(alarm).await, Some(Duration::ZERO));

    let _receiver = TcpListener::bind(address).await.unwrap();
    let alarm = delivery.queue.take().unwrap();
    assert_eq!(delivery.deliver(alarm).await, Some(LEADER_KNOWN_WITHIN));
    let (_, alarm) = delivery.queue.take().unwrap();
    assert!(!delivery.has_just_returned(&alarm).await.unwrap_or(true), "an alarm that lasts is sent");

    delivery.queue.put_back((0, alarm));
    delivery.add(&post("alarm_over"));
    assert!(!delivery.queue.take().unwrap().1.is_alarm() && delivery.queue.take().is_none());
}

/// Bug: a pause of 1,500 ms was taken for seconds.
#[tokio::test]
async fn the_address_of_discord_gets_a_version() {
    for path in ["/api/webhooks/1/x", "/api/v10/webhooks/1/x"] {
        assert_eq!(told("discord", path, vec![answer("200 OK", "")]).await[0].0, "/api/v10/webhooks/1/x");
    }
}

/// The answers of Slack in this file have no recorded source.
#[tokio::test]
async fn slack_gets_a_text() {
    let got = told("slack", "/services/T0/B0/x", vec![answer("200 OK", "ok")]).await;
    assert_eq!(got[0].0, "/services/T0/B0/x");
    assert!(got[0].1["text"].as_str().unwrap().starts_with("Alarm: val: no standby &lt;is&gt; ready\n"));
}

/// The statuses agree with `docs/events-API-v2` of `PagerDuty/developer-docs` (commit 1da9f6a). This server checks no
/// limits: 255 characters for `dedup_key`, 1,024 for the summary, and the rate of events.
#[tokio::test]
async fn pagerduty_gets_an_event_again_after_an_error_of_its_own() {
    let accepted = r#"{"status":"success","message":"Event processed"}"#;
    let answers = vec![answer("500 Oops", "{}"), answer("202 Accepted", accepted)];
    let got = told("pagerduty", "/v2/enqueue", answers).await;
    let (path, event, _) = &got[1];
    assert_eq!((path.as_str(), &got[0].1), ("/v2/enqueue", event), "the same event, so one alert");
    assert_eq!((&event["routing_key"], &event["event_action"]), (&SECRET.into(), &"trigger".into()));
}

/// Status 429 agrees with `telegram-bot-api/Query.cpp` of tdlib/telegram-bot-api (commit 04825c4).
#[tokio::test]
async fn telegram_gets_a_message_and_is_left_alone_for_as_long_as_it_asks() {
    let flood = r#"{"ok":false,"description":"Too Many Requests","parameters":{"retry_after":1}}"#;
    let answers = vec![answer("429 Too Many Requests", flood), answer("200 OK", "{\"ok\":true}")];
    let got = told("telegram", "", answers).await;
    assert_eq!(got[0].0, format!("/bot{SECRET}/sendMessage"));
    assert_eq!(got[0].1["chat_id"], -100_500);
    assert!(got[1].2 - got[0].2 >= Duration::from_secs(1), "it asked for a second, and the pause is 100 ms");
}

/// Bug: an alarm was dropped after six attempts within 31 seconds, although the limit of the receiver lasted longer.
#[tokio::test]
async fn an_alarm_arrives_after_more_failures_than_were_allowed_once() {
    let mut answers = vec![answer("503 Busy", "{}"); 7];
    answers.push(answer("200 OK", "{}"));
    let got = told("json", "/", answers).await;
    assert_eq!(got[0].1["messages"], got[7].1["messages"], "the same IDs");
}

/// The field agrees with `aiogram/types/response_parameters.py` of aiogram (commit 0306695), a client of Telegram. A
/// real ID can have 52 bits.
#[tokio::test]
async fn a_telegram_group_with_a_new_id_gets_the_alarm_at_once() {
    let moved = r#"{"ok":false,"error_code":400,"parameters":{"migrate_to_chat_id":-1007}}"#;
    let answers = vec![answer("400 Bad Request", moved), answer("200 OK", "{\"ok\":true}")];
    let got = told("telegram", "", answers).await;
    assert_eq!((&got[0].1["chat_id"], &got[1].1["chat_id"]), (&(-100_500).into(), &(-1007).into()));
}

#[tokio::test]
async fn a_lost_alarm_is_counted_for_operators() {
    let directory = tempfile::tempdir().unwrap();
    let (url, got) = stand_in(vec![answer("400 Bad Request", "invalid_payload")]).await;
    let settings = settings(directory.path(), "slack", &url);
    let (posts, waiting) = mpsc::channel(1);
    let (id, alarm, text) = ("1".to_owned(), Some("no_candidate"), "x".to_owned());
    let message = Message { id, kind: "alarm", alarm, key: None, text, at_ms: None, ..Message::default() };
    posts.send(Post { messages: vec![message], ..Post::new("4f1e".to_owned(), 2) }).await.unwrap();
    drop(posts);
    let metrics = Arc::new(WebhookMetrics::default());
    run(Link::new(&settings, &metrics), waiting, Duration::from_millis(100), Arc::clone(&metrics)).await;
    got.await.unwrap();
    let (lost, why) = metrics.alarms.read(Instant::now());
    assert!(lost == 1 && why.ends_with("400 Bad Request: invalid_payload"), "{lost} {why}");
}

fn post_of(kind: &'static str, key: &str) -> Post {
    let (alarm, key) = ((kind == "alarm").then_some("no_candidate"), Some(key.to_owned()));
    let message = Message {
        id: "1".to_owned(),
        kind,
        alarm,
        key,
        text: "x".to_owned(),
        at_ms: None,
        ..Message::default()
    };
    Post { messages: vec![message], ..Post::new("4f1e".to_owned(), 2) }
}

/// A delivery to a simulated server with these answers. It pauses for one second after the first failure.
async fn delivery(answers: Vec<String>) -> Delivery {
    let (url, _got) = stand_in(answers).await;
    delivery_to(Webhook::to(&url))
}

fn delivery_to(settings: Webhook) -> Delivery {
    let metrics = Arc::default();
    let link = Link::new(&Webhook { timeout_ms: 60_000, ..settings }, &metrics);
    Delivery::new(link, Duration::from_secs(1), metrics)
}

/// Tries the next post. Returns the pause in seconds, and the number of alarms that operators are warned of.
async fn attempt(delivery: &mut Delivery) -> (Option<u64>, usize) {
    let next = delivery.queue.take().expect("a post that waits");
    let pause = delivery.deliver(next).await;
    (pause.map(|pause| pause.as_secs()), delivery.metrics.alarms.read(Instant::now()).0)
}

#[tokio::test]
async fn the_pause_doubles_up_to_its_limit_and_starts_again_after_a_success() {
    let busy = |head: &str| answer(head, "{}");
    // An empty answer is a connection that breaks.
    let mut answers = vec![String::new(), busy("408 Late"), busy("429 Busy"), busy("502 Down")];
    answers.extend(["503 Busy", "503 Busy", "503 Busy", "200 OK", "503 Busy"].map(busy));
    answers.extend([120, 9_000, 0].map(|seconds| busy(&format!("429 Busy\r\nRetry-After: {seconds}"))));
    let mut delivery = delivery(answers).await;
    delivery.add(&post_of("alarm", "a"));
    for seconds in [1, 2, 4, 8, 16, 30, 30] {
        assert_eq!(attempt(&mut delivery).await, (Some(seconds), 1));
    }
    assert_eq!(attempt(&mut delivery).await, (None, 0));
    delivery.add(&post_of("key_frozen", "a"));
    for seconds in [1, 120, 300, 8] {
        assert_eq!(attempt(&mut delivery).await, (Some(seconds), 0));
    }
}

#[tokio::test]
async fn a_rejected_post_is_dropped_alone_and_only_an_alarm_is_a_warning() {
    let answers = ["400 Bad", "400 Bad", "200 OK"].map(|head| answer(head, "{}")).to_vec();
    let mut delivery = delivery(answers).await;
    for (kind, lost) in [("key_frozen", 0), ("alarm", 1)] {
        delivery.add(&post_of(kind, "a"));
        delivery.add(&post_of("key_unfrozen", kind));
        assert_eq!(attempt(&mut delivery).await, (None, lost));
    }
    assert_eq!(attempt(&mut delivery).await, (None, 1), "a success brings no lost alarm back");
    assert_eq!((delivery.metrics.given_up.get(), delivery.metrics.delivered.get()), (2, 1));
    assert_eq!(delivery.queue.len(), 1);
}

#[tokio::test]
async fn an_alarm_that_is_too_old_or_has_no_room_is_counted_as_lost() {
    let mut delivery = delivery(vec![answer("503 Busy", "{}")]).await;
    let (mut post, long_ago) =
        (post_of("alarm", "a"), Instant::now().checked_sub(Duration::from_secs(3_600)));
    delivery.queue.add(QueuedPost::new(b"{}".to_vec(), &post.messages, long_ago.unwrap()));
    assert_eq!(attempt(&mut delivery).await, (Some(1), 1));
    assert_eq!((delivery.metrics.given_up.get(), delivery.queue.len()), (1, 0));
    delivery.queue.add(QueuedPost::new(vec![b' '; 8 * 1024 * 1024], &post.messages, Instant::now()));
    post.messages[0].key = None;
    delivery.add(&post);
    assert_eq!((delivery.metrics.dropped.get(), delivery.metrics.alarms.read(Instant::now()).0), (1, 2));
}

const MOVED: &str = r#"{"ok":false,"error_code":400,"parameters":{"migrate_to_chat_id":-1007}}"#;

#[tokio::test]
async fn all_waiting_posts_go_to_the_new_chat() {
    let directory = tempfile::tempdir().unwrap();
    let taken = answer("200 OK", "{}");
    let (url, got) = stand_in(vec![answer("400 Bad Request", MOVED), taken.clone(), taken]).await;
    let mut delivery = delivery_to(settings(directory.path(), "telegram", &url));
    delivery.add(&post_of("alarm", "a"));
    delivery.add(&post_of("alarm", "b"));
    assert_eq!([attempt(&mut delivery).await, attempt(&mut delivery).await], [(None, 0); 2]);
    let chats = got.await.unwrap().into_iter().map(|(_, body, _)| body["chat_id"].clone());
    assert_eq!(chats.collect::<Vec<_>>(), [-100_500, -1007, -1007]);
}

/// PagerDuty's two answers are reported in issue 571 of robusta-dev/robusta, and in issue 10 of blockpane/tenderduty.
#[tokio::test]
async fn a_waiting_alarm_outlasts_a_revoked_and_a_missing_secret() {
    const NEW: &str = "654321:new-new-new-new";
    for (format, refusal) in [
        ("json", answer("401 Revoked", "{}")),
        ("telegram", answer("401 Revoked", "{}")),
        ("pagerduty", answer("400 Bad Request", "Invalid routing key")),
        ("pagerduty", answer("400 Bad Request", r#"{"errors":["Length of 'routing_key' is incorrect"]}"#)),
    ] {
        let directory = tempfile::tempdir().unwrap();
        let (url, got) = stand_in(vec![refusal, answer("200 OK", "{}")]).await;
        let mut delivery = delivery_to(settings(directory.path(), format, &url));
        delivery.add(&post_of("alarm", "a"));
        assert_eq!(attempt(&mut delivery).await, (Some(1), 1));

        std::fs::remove_file(directory.path().join("token")).unwrap();
        assert_eq!(attempt(&mut delivery).await, (Some(2), 1));
        assert!(delivery.metrics.receivers.error().unwrap().starts_with("webhook.token_file: "));

        std::fs::write(directory.path().join("token"), NEW).unwrap();
        assert_eq!(attempt(&mut delivery).await, (None, 0));
        let request = format!("{:?}", got.await.unwrap()[1]);
        assert!(request.contains(NEW) && !request.contains(SECRET), "{request}");
    }
}

#[tokio::test]
async fn after_a_lost_post_only_a_post_that_pages_no_one_clears_the_receiver() {
    let directory = tempfile::tempdir().unwrap();
    let (url, got) = stand_in(["400 Bad", "400 Bad", "202 OK"].map(|head| answer(head, "{}")).to_vec()).await;
    let mut delivery = delivery_to(settings(directory.path(), "pagerduty", &url));
    delivery.first_pause = Duration::ZERO;
    delivery.add(&post_of("alarm", "a"));
    attempt(&mut delivery).await;
    for is_blocked in [true, false] {
        delivery.check_receiver().await;
        assert_eq!(delivery.metrics.receivers.are_alarms_blocked(), is_blocked);
    }
    assert_eq!(got.await.unwrap()[2].1["event_action"], "resolve");
}

#[tokio::test]
async fn alarms_overtake_what_waits_and_posts_that_come_during_a_pause_are_kept() {
    let directory = tempfile::tempdir().unwrap();
    let heads = ["503 Busy", "200 OK", "200 OK", "200 OK"];
    let (url, got) = stand_in(heads.map(|head| answer(head, "{}")).to_vec()).await;
    let settings = settings(directory.path(), "json", &url);
    let ((posts, waiting), metrics) = (mpsc::channel(2), Arc::new(WebhookMetrics::default()));
    posts.send(post_of("key_unfrozen", "end")).await.unwrap();
    posts.send(post_of("alarm", "first")).await.unwrap();
    let running = tokio::spawn(run(
        Link::new(&settings, &metrics),
        waiting,
        Duration::from_millis(100),
        Arc::clone(&metrics),
    ));
    let has_failed = async || (!metrics.alarms.read(Instant::now()).1.is_empty()).then_some(());
    crate::test_nodes::eventually("a failed attempt", has_failed).await;
    posts.send(post_of("alarm", "late")).await.unwrap();
    drop(posts);
    running.await.unwrap();
    assert_eq!(metrics.delivered.get(), 3);
    let got = got.await.unwrap();
    assert_eq!(got[0].1["messages"][0]["key"], "first");
    assert!(got[1].2 - got[0].2 >= Duration::from_millis(100));
}

#[tokio::test]
async fn a_test_succeeds_only_if_the_receiver_took_the_message() {
    let directory = tempfile::tempdir().unwrap();
    let (moved, taken) = (answer("400 Bad Request", MOVED), answer("200 OK", "{}"));
    let refused = answer("403 Forbidden", r#"{"description":"bot was kicked"}"#);
    for (answers, why) in [
        (vec![taken.clone()], None),
        (vec![moved.clone(), taken], None),
        (vec![refused.clone()], Some("bot was kicked")),
        (vec![moved, refused], Some("bot was kicked")),
        (vec![answer("503 Busy", "{}")], Some("503")),
    ] {
        let (url, got) = stand_in(answers).await;
        let webhook = Some(settings(directory.path(), "telegram", &url));
        let result =
            test_webhook(&NodeConfig { webhook: Vec::from_iter(webhook), ..config_in(directory.path()) })
                .await;
        assert_eq!(result.is_err(), why.is_some(), "{result:?}");
        let said = result.unwrap_or_else(|error| error.to_string());
        assert!(said.contains(why.unwrap_or(&url)) && !said.contains("s3cret"), "{said}");
        let chats: Vec<Value> =
            got.await.unwrap().iter().map(|(_, body, _)| body["chat_id"].clone()).collect();
        assert_eq!(chats, [-100_500, -1007][..chats.len()]);
    }
    let missing = test_webhook(&config_in(directory.path())).await;
    assert!(matches!(missing, Err(TestWebhookError::NotConfigured)), "{missing:?}");
}

#[tokio::test]
async fn an_address_from_a_file_is_used_and_a_missing_file_is_an_error() {
    let (directory, (url, got)) =
        (tempfile::tempdir().unwrap(), stand_in(vec![answer("200 OK", "ok")]).await);
    let file = directory.path().join("url");
    let settings =
        Webhook { url: None, url_file: Some(file.clone()), ..settings(directory.path(), "slack", &url) };
    assert!(settings.open().unwrap_err().to_string().starts_with("webhook.url_file: "));
    std::fs::write(&file, format!("{url}/services/s3cret\n")).unwrap();
    settings.open().unwrap().0.post_json(b"{}".to_vec()).await.unwrap();
    assert!(got.await.unwrap()[0].0.starts_with("POST /services/s3cret "));
    let no_token = Webhook { token_file: Some(directory.path().join("missing")), ..Webhook::to(&url) };
    assert!(no_token.open().unwrap_err().to_string().starts_with("webhook.token_file: "));
}
