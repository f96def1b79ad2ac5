//! The data of the status page on the leader and on a follower, while a lease moves. Also which callers may read it.

use crate::shared::ethereum_key;
use crate::support::actor::{Actor, Script};
use crate::support::signer::{Signer, add_key, approved, committed, denied_rule, prevote};
use crate::support::{Cluster, eventually, free_address};
use interlock_client::{Channels, GuardEndpoint, OperatorClient};
use interlock_proto::{Identity, Role, v1};
use interlock_testkit::http;
use serde_json::Value;
use std::time::Duration;

/// If this reason were not treated as text, it would run as code.
const HOSTILE: &str = "</script><img src=x onerror=alert(1)>";

async fn cluster() -> Cluster {
    let mut cluster = Cluster::formatted();
    for config in &mut cluster.configs {
        config.listen.http = Some(free_address());
        config.failover.heartbeat_timeout_ms = 20_000;
        config.region = Some(format!("region-{}", config.node_id));
        config.leader_follows_lease = false;
    }
    for index in 0..3 {
        cluster.start(index).await;
    }
    cluster
}

/// The headers and the body of an answer.
async fn get(cluster: &Cluster, index: usize, path: &str, headers: &str) -> (String, String) {
    let page =
        http::send(cluster.configs[index].listen.http.unwrap(), &format!("GET {path}"), headers, "").await;
    (page.head, page.body)
}

async fn json(cluster: &Cluster, index: usize, path: &str) -> Value {
    let (head, body) = get(cluster, index, path, "Host: 127.0.0.1\r\n").await;
    assert!(head.starts_with("HTTP/1.1 200"), "{path}: {head}\n{body}");
    serde_json::from_str(&body).unwrap_or_else(|error| panic!("{path}: {error}: {body}"))
}

fn concerns(overview: &Value) -> Vec<String> {
    let lines = overview["concerns"].as_array().unwrap().iter();
    lines
        .map(|line| format!("{}: {}", line["about"].as_str().unwrap(), line["text"].as_str().unwrap()))
        .collect()
}

/// Creates a key. Alpha signs with it, and beta is ready.
async fn signing(cluster: &Cluster) -> (Vec<u8>, Signer, Actor) {
    let key = add_key(cluster).await;
    let mut alpha = Signer::connect(cluster, "alpha", 1, &key).await;
    let epoch = alpha.wait_for_lease(1).await;
    approved(alpha.approve(cluster, epoch, &prevote(5, 1, 100)).await);
    assert_eq!(denied_rule(&alpha.approve(cluster, epoch, &prevote(5, 2, 100)).await), 11);
    alpha.heartbeat(5).await;
    let beta = Actor::start(cluster, "beta", Script { asked_height: 5, ..Script::new(&key, 2) });
    (key, alpha, beta)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_node_shows_keys_members_and_a_failover_and_says_what_it_does_not_know() {
    let cluster = cluster().await;
    let (_key, alpha, beta) = signing(&cluster).await;
    let leader = cluster.leader().await;
    for index in 0..3 {
        let well = eventually("a page that shows the key as well", async || {
            let keys = json(&cluster, index, "/page/keys").await;
            (keys["keys"][0]["severity"] == "well").then_some(keys)
        })
        .await;
        let key = &well["keys"][0];
        assert_eq!((&key["name"], &key["epoch"], &key["height"]), (&"val".into(), &1.into(), &5.into()));
        assert!(key["holder"]["name"].as_str().unwrap().starts_with("alpha/"), "{key}");
        assert_eq!(key["holder"]["heard"], "now");
        assert!(key["approved_at_ms"].as_u64().unwrap() > 0, "each node saw the approval applied: {key}");
        let overview = eventually("a page that knows all regions", async || {
            let overview = json(&cluster, index, "/page/overview").await;
            let regions =
                overview["members"].as_array().unwrap().iter().map(|member| member["region"].clone());
            (regions.collect::<Vec<_>>() == ["region-1", "region-2", "region-3"]).then_some(overview)
        })
        .await;
        assert_eq!(overview["node"]["id"], index as u64 + 1);
        assert_eq!(overview["cluster"]["leader"], leader as u64 + 1);
        assert_eq!(overview["refusals"][0]["name"], "NoConflict");
        assert!(!overview["alarms"].is_null(), "each node knows the alarms");
        let lag = &overview["members"][(index + 1) % 3]["behind_entries"];
        assert_eq!(
            lag.is_null(),
            index != leader,
            "only the leader knows how far the others are: {overview}"
        );
    }
    drop(alpha);
    beta_takes_over(&cluster, &beta, leader).await;
}

async fn beta_takes_over(cluster: &Cluster, beta: &Actor, leader: usize) {
    beta.wait_for_lease().await;
    for index in [leader, (leader + 1) % 3] {
        let moved = eventually("the failover on the page", async || {
            let overview = json(cluster, index, "/page/overview").await;
            let newest = overview["moves"][0].clone();
            newest["to"].as_str()?.starts_with("beta/").then_some(newest)
        })
        .await;
        assert_eq!((&moved["by_itself"], &moved["waiting"]), (&true.into(), &true.into()), "{moved}");
        assert!(moved["from"].as_str().unwrap().starts_with("alpha/") && moved["last_before_ms"].is_u64());
        assert!(moved["why"].as_str().unwrap().contains("session closed"), "{moved}");
        // The status page looks at the keys at its own times.
        eventually("a warning that the key has no standby", async || {
            let overview = json(cluster, index, "/page/overview").await;
            let told = concerns(&overview);
            let is_told = told.iter().any(|line| line.contains("standby") && line.contains("val"));
            (is_told && overview["severity"] != "well").then_some(())
        })
        .await;
    }
}

/// An operator whose configuration has a wrong address for one node.
fn operator_who_mistakes(cluster: &Cluster, wrong: usize) -> OperatorClient {
    let endpoints = cluster.configs.iter().enumerate().map(|(index, config)| {
        let address = if index == wrong { config.listen.peers } else { config.listen.clients };
        GuardEndpoint { id: config.node_id, address: address.to_string() }
    });
    let files = cluster.authority.issue(&Identity::new("ops", Role::Operator).unwrap());
    let channels = Channels::new(&endpoints.collect::<Vec<_>>(), &files.load().unwrap()).unwrap();
    OperatorClient::new(channels, Duration::from_secs(10))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn without_a_leader_the_page_says_so_first() {
    let mut cluster = cluster().await;
    let leader = cluster.leader().await;
    // The configuration contains the port for peers. The other nodes tell the client the correct address.
    let operator = operator_who_mistakes(&cluster, leader);
    operator.list_keys().await.unwrap();
    for index in (0..3).filter(|index| *index != leader) {
        cluster.stop(index).await;
    }
    let overview = eventually("a page without a leader", async || {
        let overview = json(&cluster, leader, "/page/overview").await;
        overview["cluster"]["leader"].is_null().then_some(overview)
    })
    .await;
    assert_eq!(overview["severity"], "critical");
    assert_eq!(concerns(&overview)[0], "guard cluster: no leader: it approves nothing");
    assert!(overview["alarms"].is_null(), "nobody knows them now: {overview}");
    let status =
        cluster.operator(leader).node_status(v1::NodeStatusRequest::default()).await.unwrap().into_inner();
    assert_eq!((status.leader, status.leader_heard), (Some(leader as u64 + 1), Some(false)), "{status:?}");
    eventually("the others as silent", async || {
        let told = concerns(&json(&cluster, leader, "/page/overview").await);
        (told.iter().filter(|line| line.ends_with("does not answer")).count() == 2).then_some(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn what_operators_write_stays_text_and_keys_are_found_and_paged() {
    let cluster = cluster().await;
    let key = add_key(&cluster).await;
    let request = v1::FreezeKeyRequest { key_id: key, expected_version: 1, reason: HOSTILE.into() };
    let answer = committed(async || {
        let leader = cluster.leader().await;
        cluster.operator(leader).freeze_key(request.clone()).await
    });
    assert!(matches!(answer.await.outcome, Some(v1::change_response::Outcome::Done(_))));
    let leader = cluster.leader().await;
    let overview = eventually("the freeze", async || {
        let overview = json(&cluster, leader, "/page/overview").await;
        (overview["keys"]["states"]["frozen"] == 1).then_some(overview)
    })
    .await;
    assert!(overview["changes"][0]["text"].as_str().unwrap().contains(HOSTILE), "{overview}");
    assert!(concerns(&overview).contains(&"key val: frozen".to_owned()), "{overview}");
    let (head, _) = get(&cluster, leader, "/page/overview", "Host: 127.0.0.1\r\n").await;
    assert!(head.contains("content-type: application/json") && head.contains("nosniff"), "{head}");
    for (query, matching) in
        [("", 1), ("?text=VAL", 1), ("?text=nobody", 0), ("?troubled=1", 1), ("?page=7", 1)]
    {
        let found = json(&cluster, leader, &format!("/page/keys{query}")).await;
        let listed = found["keys"].as_array().unwrap().len();
        let expected = if query == "?page=7" { 0 } else { matching };
        assert_eq!(
            (found["matching"].as_u64(), listed),
            (Some(matching as u64), expected),
            "{query}: {found}"
        );
    }
    let (head, _) = get(&cluster, leader, "/page/keys?page=x", "Host: 127.0.0.1\r\n").await;
    assert!(head.starts_with("HTTP/1.1 400"), "{head}");
}

/// A validator client has thousands of keys in the same state.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn many_keys_are_shown_as_groups_that_open() {
    let cluster = cluster().await;
    let request = v1::AddKeysRequest { keys: (1..=70).map(ethereum_key).collect(), shared: false };
    let added = async || cluster.operator(cluster.leader().await).add_keys(request.clone()).await;
    let added = committed(added).await.changes;
    assert_eq!(added.len(), 70);
    let leader = cluster.leader().await;
    let found = eventually("all keys in one group", async || {
        let found = json(&cluster, leader, "/page/keys").await;
        (found["matching"] == 70 && found["groups"][0]["keys"] == 70).then_some(found)
    })
    .await;
    let (group, pages) = (&found["groups"][0], (&found["pages"], &found["keys"]));
    assert_eq!(pages, (&1.into(), &Value::Array(Vec::new())), "{found}");
    assert_eq!(group["severity"], "critical", "nobody signs: {found}");
    let id = group["id"].as_str().unwrap();
    let opened = format!("/page/keys?group={id}&opened=7&page=1");
    assert_eq!(json(&cluster, leader, &opened).await["matching"], 70);
    for (query, matching, listed) in
        [(format!("?group={id}&page=1"), 70, 20), ("?text=eth-7".to_owned(), 2, 2)]
    {
        let found = json(&cluster, leader, &format!("/page/keys{query}")).await;
        let keys = found["keys"].as_array().unwrap().len();
        assert_eq!((&found["matching"], keys), (&matching.into(), listed), "{query}: {found}");
        assert_eq!(found["groups"], Value::Array(Vec::new()));
    }
    // Bug: an open group became empty as soon as its keys changed, as in each failover.
    let freeze = |key: v1::ChangeResponse| v1::FreezeKeyRequest {
        key_id: key.key_id,
        expected_version: 1,
        reason: "works".into(),
    };
    let request = v1::FreezeKeysRequest { keys: added.into_iter().map(freeze).collect() };
    let frozen = async || cluster.operator(cluster.leader().await).freeze_keys(request.clone()).await;
    assert_eq!(committed(frozen).await.changes.len(), 70);
    eventually("the open group with its keys frozen", async || {
        let found = json(&cluster, leader, &opened).await;
        assert_eq!(found["matching"], 70, "{found}");
        found["keys"][0]["state"].as_str()?.starts_with("frozen").then_some(())
    })
    .await;
    // Bug: a reader who opened the group later got the same keys, although they were no longer in it.
    for later in ["&opened=8", ""] {
        eventually("the group without the keys that left it", async || {
            let found = json(&cluster, leader, &format!("/page/keys?group={id}{later}")).await;
            (found["matching"] == 0).then_some(())
        })
        .await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_page_of_another_site_reads_nothing_without_the_token() {
    let mut cluster = Cluster::formatted();
    let token = cluster.configs[0].data_dir.join("../metrics.token");
    std::fs::write(&token, "0123456789abcdef\n").unwrap();
    cluster.configs[0].listen.http = Some(free_address());
    cluster.configs[0].metrics.token_file = Some(token);
    cluster.start(0).await;
    let status = async |path: &str, headers: &str| {
        let (head, body) = get(&cluster, 0, path, headers).await;
        (head.split(' ').nth(1).unwrap().to_owned(), head, body)
    };
    for path in ["/page/overview", "/page/keys", "/metrics"] {
        assert_eq!(status(path, "Host: localhost:7402\r\n").await.0, "200", "{path}");
        assert_eq!(status(path, "Host: evil.example\r\n").await.0, "403", "{path}");
        let right = "Host: evil.example\r\nAuthorization: Bearer 0123456789abcdef\r\n";
        assert_eq!(status(path, right).await.0, "200", "{path}");
        let wrong = "Host: evil.example\r\nAuthorization: Bearer 0123456789abcdeg\r\n";
        assert_eq!(status(path, wrong).await.0, "403", "{path}");
    }
    let (code, head, body) = status("/", "Host: guard.example\r\n").await;
    assert_eq!(code, "200", "the page itself says nothing of the cluster");
    assert!(head.contains("content-security-policy: default-src 'none'; script-src 'self'"), "{head}");
    assert!(!head.to_lowercase().contains("access-control-allow"), "{head}");
    assert!(body.starts_with("<!doctype html>") && !body.contains("region"), "{body}");
    for (path, kind) in [("/page/main.js", "text/javascript"), ("/page/style.css", "text/css")] {
        assert!(status(path, "Host: x\r\n").await.1.contains(&format!("content-type: {kind}")), "{path}");
    }
}
