//! Posts of the leader: pauses, alarms and their ends. A failed post is repeated with the same IDs, and no other part
//! of the node waits for it.

use crate::shared::ethereum_key;
use crate::support::actor::{Actor, Script};
use crate::support::signer::{Signer, add_key, approved, committed, denied_rule, prevote};
use crate::support::{Cluster, DEADLINE, eventually};
use interlock_node::config::{Format, Webhook, WebhookError};
use interlock_node::{StartError, start};
use interlock_proto::v1::set_automation_request::{Change, Subject};
use interlock_proto::v1::{EventKind, operator_client::OperatorClient};
use interlock_proto::{Identity, Role, v1};
use interlock_testkit::http_server::{Request, Server, response};
use serde_json::Value;
use std::time::Duration;
use tokio::net::TcpListener;

/// A receiver that answers with these status codes in turn, and then always with 204.
struct Receiver(Server);

impl Receiver {
    fn answering(codes: &'static [u16]) -> Self {
        let mut codes = codes.iter();
        Self(Server::start(move |_| response(&format!("{} x", codes.next().unwrap_or(&204)), "")))
    }

    fn url(&self) -> String {
        format!("{}/services/s3cret", self.0.url())
    }

    /// The bodies of all posts so far.
    fn posts(&self) -> Vec<Value> {
        self.0.requests().iter().map(Request::json).collect()
    }

    /// All messages so far. Messages of repeated posts appear more than once.
    fn messages(&self) -> Vec<Value> {
        self.posts().iter().flat_map(|body| body["messages"].as_array().unwrap().clone()).collect()
    }

    async fn wait_for(&self, kind: &str, text: &str) -> Value {
        eventually(&format!("{kind} with {text:?}"), async || {
            let is_it = |message: &Value| {
                message["kind"] == kind && message["text"].as_str().is_some_and(|told| told.contains(text))
            };
            self.messages().into_iter().find(is_it)
        })
        .await
    }
}

async fn cluster(url: &str) -> Cluster {
    cluster_with(url, 20_000).await
}

async fn cluster_with(url: &str, heartbeat_timeout_ms: u64) -> Cluster {
    let mut cluster = Cluster::formatted();
    for config in &mut cluster.configs {
        config.failover.heartbeat_timeout_ms = heartbeat_timeout_ms;
        config.webhook = vec![Webhook { retry_first_ms: 100, ..Webhook::to(url) }];
    }
    for index in 0..3 {
        cluster.start(index).await;
    }
    cluster
}

async fn set_automation(cluster: &Cluster, change: Change, expected_version: u64) {
    let (subject, reason) = (Some(Subject::All(v1::Nothing {})), "works on the network".to_owned());
    let request = v1::SetAutomationRequest { subject, change: Some(change), expected_version, reason };
    let answer = committed(async || {
        let leader = cluster.leader().await;
        cluster.operator(leader).set_automation(request.clone()).await
    });
    let outcome = answer.await.outcome.unwrap();
    assert!(matches!(outcome, v1::change_response::Outcome::Done(_)), "{outcome:?}");
}

/// Waits for an event of this kind. The leader sends its alarms as events.
async fn wait_for_event(events: &mut tonic::Streaming<v1::Event>, kind: EventKind) -> v1::Event {
    loop {
        let event =
            tokio::time::timeout(DEADLINE, events.message()).await.expect("an event").unwrap().unwrap();
        if event.kind() == kind {
            return event;
        }
    }
}

/// All events of a stream without `follow`.
async fn all_events(cluster: &Cluster, index: usize) -> Vec<v1::Event> {
    let request = v1::EventsRequest { since_log_index: None, key_id: None, follow: false };
    let mut events = cluster.operator(index).events(request).await.unwrap().into_inner();
    let mut told = Vec::new();
    while let Some(event) = events.message().await.unwrap() {
        told.push(event);
    }
    told
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_pause_that_holds_a_lease_back_is_an_alarm_until_it_is_lifted() {
    let receiver = Receiver::answering(&[]);
    let cluster = cluster(&receiver.url()).await;
    let key = add_key(&cluster).await;
    let mut alpha = Signer::connect(&cluster, "alpha", 1, &key).await;
    alpha.wait_for_lease(1).await;
    let beta = Actor::start(&cluster, "beta", Script::new(&key, 2));
    set_automation(&cluster, Change::Pause(v1::Nothing {}), 0).await;
    let paused = receiver.wait_for("automation_paused", "works on the network").await;
    assert_eq!((&paused["key"], &paused["alarm"]), (&Value::Null, &Value::Null), "{paused}");

    let leader = cluster.leader().await;
    let eyes = cluster.channel(leader, &Identity::new("eyes", Role::Viewer).unwrap());
    let request = v1::EventsRequest { since_log_index: None, key_id: None, follow: true };
    let mut events = OperatorClient::new(eyes).events(request).await.unwrap().into_inner();
    drop(alpha);
    let alarm = receiver.wait_for("alarm", "automatic failover is paused").await;
    assert_eq!((&alarm["alarm"], &alarm["key"]), (&"automation_paused".into(), &"val".into()), "{alarm}");
    let told = wait_for_event(&mut events, EventKind::Alarm).await;
    assert!(told.text.contains("automatic failover is paused") && told.key_name == "val", "{told:?}");
    assert!(told.raised_at_ms.is_some() && told.ended_at_ms.is_none(), "{told:?}");
    let now = all_events(&cluster, leader).await;
    assert!(now.is_sorted_by_key(|event| event.log_index), "{now:?}");
    let last = now.last().expect("who does not follow hears of it, too");
    assert_eq!(
        (last.kind(), &last.text, last.raised_at_ms),
        (EventKind::Alarm, &told.text, told.raised_at_ms)
    );

    set_automation(&cluster, Change::Resume(v1::Nothing {}), 1).await;
    receiver.wait_for("automation_resumed", "works on the network").await;
    let over = receiver.wait_for("alarm_over", "automatic failover is paused").await;
    assert_eq!((&over["alarm"], &over["key"]), (&"automation_paused".into(), &"val".into()), "{over}");
    let over = wait_for_event(&mut events, EventKind::AlarmOver).await;
    assert!(over.raised_at_ms == told.raised_at_ms && over.ended_at_ms >= told.raised_at_ms, "{over:?}");
    let then = all_events(&cluster, leader).await;
    let ended =
        then.iter().rfind(|event| event.kind() == EventKind::AlarmOver).expect("the end of the alarm");
    assert_eq!((ended.raised_at_ms, ended.ended_at_ms), (over.raised_at_ms, over.ended_at_ms));
    assert!(then.iter().all(|event| event.kind() != EventKind::Alarm), "{then:?}");
    beta.wait_for_lease().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn refused_votes_become_an_alarm_and_a_missing_standby_a_warning() {
    let receiver = Receiver::answering(&[]);
    let cluster = cluster_with(&receiver.url(), 60_000).await;
    let key = add_key(&cluster).await;
    let mut alpha = Signer::connect(&cluster, "alpha", 1, &key).await;
    let epoch = alpha.wait_for_lease(1).await;
    // A standby that a new key never had is no news.
    let beta = Actor::start(&cluster, "beta", Script::new(&key, 2));
    approved(alpha.approve(&cluster, epoch, &prevote(1, 1, 100)).await);
    for height in 1_000_000..1_000_003 {
        assert_eq!(denied_rule(&alpha.approve(&cluster, epoch, &prevote(height, 1, 100)).await), 13);
    }
    let alarm = receiver.wait_for("alarm", "R13").await;
    assert_eq!((&alarm["alarm"], &alarm["key"]), (&"refused".into(), &"val".into()), "{alarm}");
    drop(beta);
    alpha.heartbeat(1).await;
    let warning = receiver.wait_for("warning", "key val: no standby is ready").await;
    assert_eq!((&warning["alarm"], &warning["key"]), (&"no_standby".into(), &"val".into()), "{warning}");
    let _beta = Actor::start(&cluster, "beta", Script::new(&key, 3));
    receiver.wait_for("warning_over", "no standby is ready").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_post_that_fails_is_tried_again_with_the_same_ids_and_told_by_the_leader_only() {
    let receiver = Receiver::answering(&[500, 429]);
    let cluster = cluster(&receiver.url()).await;
    let key = add_key(&cluster).await;
    let alpha = Actor::start(&cluster, "alpha", Script::new(&key, 1));
    alpha.wait_for_lease().await;
    drop(alpha);
    receiver.wait_for("alarm", "no standby is ready").await;
    eventually("three tries", async || receiver.posts().len() >= 3).await;
    let tries = receiver.posts();
    assert_eq!(tries[0], tries[1], "the same post, with the same ids");
    assert_eq!(tries[1], tries[2]);
    let request = &receiver.0.requests()[0];
    assert_eq!(request.what, "POST /services/s3cret");
    assert_eq!(request.header("content-type"), Some("application/json"));
    let body = &tries[0];
    assert_eq!((&body["version"], &body["cluster"]), (&1.into(), &cluster.id.to_string().into()));
    let beta = Actor::start(&cluster, "beta", Script::new(&key, 2));
    beta.wait_for_lease().await;
    receiver.wait_for("alarm_over", "no standby is ready").await;
    let leader = cluster.leader().await as u64 + 1;
    let tellers: Vec<Value> = receiver.posts().iter().map(|body| body["node"].clone()).collect();
    assert!(tellers.iter().all(|node| *node == leader), "node {leader} is the leader, told by {tellers:?}");
}

/// Bug: if an alarm ended while the leader changed, no node reported the end. So its alert stayed open.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_next_leader_tells_the_end_of_an_alarm_that_it_never_raised() {
    let receiver = Receiver::answering(&[]);
    let mut cluster = cluster_with(&receiver.url(), 2_000).await;
    let key = add_key(&cluster).await;
    let alpha = Actor::start(&cluster, "alpha", Script::new(&key, 1));
    alpha.wait_for_lease().await;
    drop(alpha);
    let alarm = receiver.wait_for("alarm", "no standby is ready").await;
    // Nodes exchange alarms every second.
    tokio::time::sleep(Duration::from_secs(4)).await;
    let leader = cluster.leader().await;
    cluster.stop(leader).await;
    let beta = Actor::start(&cluster, "beta", Script::new(&key, 2));
    beta.wait_for_lease().await;
    let over = receiver.wait_for("alarm_over", "").await;
    assert_eq!((&over["alarm"], &over["key"]), (&alarm["alarm"], &alarm["key"]), "one alert");
}

/// Bug: if an unfreeze was committed while the leader stopped, no node reported it. So the alert of the freeze stayed
/// open.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_next_leader_tells_what_the_last_one_applied_and_did_not_tell() {
    let receiver = Receiver::answering(&[]);
    let mut cluster = cluster(&receiver.url()).await;
    let key_id = add_key(&cluster).await;
    let leader = cluster.leader().await;
    let request = |expected_version| {
        let (key_id, reason) = (key_id.clone(), "works".to_owned());
        v1::FreezeKeyRequest { key_id, expected_version, reason }
    };
    cluster.operator(leader).freeze_key(request(1)).await.unwrap();
    receiver.wait_for("key_frozen", "works").await;
    cluster.operator(leader).unfreeze_key(request(2)).await.unwrap();
    cluster.stop(leader).await;
    let over = receiver.wait_for("key_unfrozen", "works").await;
    assert_eq!(over["key"], "val", "{over}");
}

/// Bug: a post has room for 100 messages, and the others were only counted. So the ends of these freezes were lost.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_next_leader_tells_the_end_of_each_of_many_freezes() {
    let receiver = Receiver::answering(&[]);
    let mut cluster = cluster(&receiver.url()).await;
    let request = v1::AddKeysRequest { keys: (1..=60).map(ethereum_key).collect(), shared: false };
    let added = async || cluster.operator(cluster.leader().await).add_keys(request.clone()).await;
    let keys: Vec<Vec<u8>> = committed(added).await.changes.into_iter().map(|key| key.key_id).collect();
    let leader = cluster.leader().await;
    let requests = |expected_version| {
        let request = |key_id: &Vec<u8>| {
            let (key_id, reason) = (key_id.clone(), "works".to_owned());
            v1::FreezeKeyRequest { key_id, expected_version, reason }
        };
        v1::FreezeKeysRequest { keys: keys.iter().map(request).collect() }
    };
    cluster.operator(leader).freeze_keys(requests(1)).await.unwrap();
    cluster.operator(leader).unfreeze_keys(requests(2)).await.unwrap();
    cluster.stop(leader).await;
    eventually("the ends of all freezes, by the next leader", async || {
        let posts = receiver.posts();
        let next = posts.iter().filter(|body| body["node"] != leader as u64 + 1);
        let messages = next.flat_map(|body| body["messages"].as_array().unwrap());
        (messages.filter(|message| message["kind"] == "key_unfrozen").count() == keys.len()).then_some(())
    })
    .await;
}

/// A receiver that accepts connections but never answers must not delay approvals or failovers.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_receiver_that_hangs_holds_nothing_up() {
    let silent = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let cluster = cluster(&format!("http://{}/", silent.local_addr().unwrap())).await;
    let key = add_key(&cluster).await;
    let lonely = Actor::start(&cluster, "beta", Script::new(&key, 2));
    lonely.wait_for_lease().await;
    drop(lonely);
    let (_held, _) = tokio::time::timeout(DEADLINE, silent.accept()).await.expect("a post").unwrap();
    let mut alpha = Signer::connect(&cluster, "alpha", 1, &key).await;
    let epoch = alpha.wait_for_lease(1).await;
    approved(alpha.approve(&cluster, epoch, &prevote(5, 1, 100)).await);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_missing_file_fails_the_check_and_an_unsafe_address_the_start() {
    let mut cluster = Cluster::formatted();
    let config = &mut cluster.configs[0];
    config.webhook =
        vec![Webhook { ca_file: Some("nowhere.pem".into()), ..Webhook::to("https://localhost/s3cret") }];
    let error = interlock_node::check_start(config).unwrap_err();
    assert!(matches!(error, StartError::Webhook(WebhookError::Target(_))), "{error}");
    assert!(error.to_string().contains("nowhere.pem") && !error.to_string().contains("s3cret"), "{error}");
    config.webhook = vec![Webhook::to("http://192.0.2.1/s3cret")];
    let Err(error) = start(config.clone()).await else { panic!("started with plain http to elsewhere") };
    assert!(
        error.to_string().contains("is another machine") && !error.to_string().contains("s3cret"),
        "{error}"
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn each_receiver_gets_its_alarms_and_their_ends_across_a_restart_of_all_nodes() {
    let [all, other_keys, outside, pager] = [(); 4].map(|()| Receiver::answering(&[]));
    let mut cluster = Cluster::formatted();
    for index in 0..3 {
        cluster.configs[index].webhook = vec![
            Webhook::to(&all.url()),
            Webhook { incidents: true, ..Webhook::to(&pager.url()) },
            Webhook { except_keys: vec!["v*".into()], ..Webhook::to(&other_keys.url()) },
            Webhook { format: Format::Heartbeat, every_seconds: Some(1), ..Webhook::to(&outside.url()) },
        ];
        cluster.start(index).await;
    }
    let key = add_key(&cluster).await;
    Actor::start(&cluster, "alpha", Script::new(&key, 1)).wait_for_lease().await;
    all.wait_for("alarm", "no standby is ready").await;
    let page = pager.wait_for("alarm", "the holder alpha has disconnected").await;
    assert!(page["context"].as_str().unwrap().contains("does not sign, alpha at 127."), "{page}");
    let signs = outside.posts().len();
    eventually("signs of life", async || outside.posts().len() >= signs + 4).await;

    cluster.stop(0).await;
    cluster.stop(1).await;
    let signs = outside.posts().len();
    other_keys.wait_for("alarm", "guard node 3: it reaches no leader").await;
    assert!(outside.posts().len() <= signs + 1, "signs of life without a majority");

    cluster.stop(2).await;
    for index in 0..3 {
        cluster.start(index).await;
    }
    let _beta = Actor::start(&cluster, "beta", Script::new(&key, 2));
    other_keys.wait_for("alarm_over", "guard node 3: it reaches no leader").await;
    let is_end = |message: &Value| message["kind"] == "alarm_over" && message["alarm"] == "no_candidate";
    eventually("the end of the first alarm", async || {
        let messages = all.messages();
        if messages.iter().any(is_end) { Ok(()) } else { Err(Value::from(messages).to_string()) }
    })
    .await;
    assert!(other_keys.messages().iter().all(|message| message["key"].is_null()));
    assert_eq!(outside.messages(), [] as [Value; 0]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nodes_run_without_their_secret_but_send_no_sign_of_life_until_they_have_it() {
    let directory = tempfile::tempdir().unwrap();
    let url_file = directory.path().join("url");
    let chat = Receiver::answering(&[]);
    // Like Uptime Kuma before 2.0.
    let outside =
        Server::start(|request| response(if request.what == "GET /" { "200 x" } else { "404 x" }, ""));
    let mut cluster = Cluster::formatted();
    for index in 0..3 {
        cluster.configs[index].webhook = vec![
            Webhook { format: Format::Heartbeat, every_seconds: Some(1), ..Webhook::to(&outside.url()) },
            Webhook { url_file: Some(url_file.clone()), retry_first_ms: 100, ..Webhook::default() },
        ];
        cluster.start(index).await;
    }
    let key = add_key(&cluster).await;
    Actor::start(&cluster, "alpha", Script::new(&key, 1)).wait_for_lease().await;
    eventually("a problem of each node", async || {
        let request = v1::NodeStatusRequest { with_health: true, brief: true };
        let status = cluster.operator(cluster.leader().await).node_status(request).await;
        let problems = status.map_err(|error| error.to_string())?.into_inner().health.unwrap().problems;
        let count = problems.iter().filter(|problem| problem.text.contains("webhook.url_file: ")).count();
        if count == 3 { Ok(()) } else { Err(format!("{problems:?}")) }
    })
    .await;
    assert!(outside.requests().is_empty(), "a sign of life, although no alarm can arrive");

    let test = async |index| {
        let answer = cluster.operator(index).test_webhook(v1::TestWebhookRequest {}).await.unwrap();
        (answer.get_ref().sent_to.len(), answer.get_ref().failures.len())
    };
    std::fs::write(&url_file, chat.url()).unwrap();
    chat.wait_for("alarm", "no standby is ready").await;
    eventually("a sign of life", async || outside.requests().iter().any(|it| it.what == "GET /")).await;

    assert_eq!([test(0).await, test(1).await, test(2).await], [(2, 0); 3]);
    std::fs::remove_file(&url_file).unwrap();
    assert_eq!(test(0).await, (1, 1));
}
