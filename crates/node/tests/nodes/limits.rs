//! What admission control rejects: callers with too many requests, too large ones, or none at all.

use crate::support::{Cluster, DEADLINE, eventually, free_address};
use futures::FutureExt as _;
use interlock_node::config::Limits;
use interlock_proto::v1::operator_client::OperatorClient;
use interlock_proto::{Identity, Role, not_committed_of, v1};
use interlock_testkit::http;
use std::net::SocketAddr;
use std::time::Duration;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tonic::Code;
use tonic::transport::Channel;
use tower_service::Service as _;

async fn cluster(change: impl Fn(&mut Limits)) -> Cluster {
    let mut cluster = Cluster::formatted();
    for config in &mut cluster.configs {
        change(&mut config.limits);
    }
    cluster.configs[0].listen.http = Some(free_address());
    for index in 0..3 {
        cluster.start(index).await;
    }
    cluster
}

async fn refusals(cluster: &Cluster, reason: &str) -> f64 {
    let (_, answer) = http::ask(cluster.configs[0].listen.http.unwrap(), "GET /metrics", "").await;
    let series = format!("interlock_door_refusals_total{{reason=\"{reason}\"}} ");
    answer.lines().find_map(|line| line.strip_prefix(series.as_str())).unwrap().parse().unwrap()
}

fn viewer(cluster: &Cluster, name: &str) -> OperatorClient<Channel> {
    OperatorClient::new(cluster.channel(0, &Identity::new(name, Role::Viewer).unwrap()))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_caller_that_asks_too_often_is_told_that_nothing_was_done_and_others_go_on() {
    let cluster = cluster(|limits| {
        limits.operator_requests_per_s = 10;
        limits.large_requests_per_caller_max = 1_024;
    })
    .await;
    let (greedy, mut other) = (viewer(&cluster, "greedy"), viewer(&cluster, "other"));
    let mut calls = tokio::task::JoinSet::new();
    for _ in 0..400 {
        let mut greedy = greedy.clone();
        calls.spawn(async move { greedy.node_status(v1::NodeStatusRequest::default()).await });
    }
    let mut turned_away = 0;
    while let Some(answer) = calls.join_next().await {
        if let Err(status) = answer.unwrap() {
            assert_eq!(status.code(), Code::ResourceExhausted, "{status:?}");
            assert!(not_committed_of(&status).is_some(), "{status:?}");
            turned_away += 1;
        }
    }
    assert!(turned_away > 0, "400 requests at once are more than 10 a second");
    other.node_status(v1::NodeStatusRequest::default()).await.unwrap();
    assert!(refusals(&cluster, "rate").await >= f64::from(turned_away));
    // Another connection of the same owner shares its tokens, so it must wait too.
    let mut again = viewer(&cluster, "greedy");
    eventually("tokens to come back", async || {
        again.node_status(v1::NodeStatusRequest::default()).await.ok()
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn streams_and_connections_of_one_caller_are_counted() {
    let cluster = cluster(|limits| {
        limits.streams_per_caller_max = 2;
        limits.connections_per_caller_max = 3;
    })
    .await;
    let events = async |client: &mut OperatorClient<Channel>| {
        let request = v1::EventsRequest { follow: true, ..v1::EventsRequest::default() };
        client.events(request).await.map(tonic::Response::into_inner)
    };
    let (mut first, mut second) = (viewer(&cluster, "eve"), viewer(&cluster, "eve"));
    let one = events(&mut first).await.unwrap();
    let _two = events(&mut second).await.unwrap();
    assert_eq!(events(&mut first).await.unwrap_err().code(), Code::ResourceExhausted);
    let mut other = viewer(&cluster, "other");
    let _others = events(&mut other).await.unwrap();
    drop(one);
    let _again = eventually("the place of a stream that ended", async || events(&mut first).await.ok()).await;

    let mut third = viewer(&cluster, "eve");
    third.node_status(v1::NodeStatusRequest::default()).await.unwrap();
    let mut fourth = viewer(&cluster, "eve");
    fourth.node_status(v1::NodeStatusRequest::default()).await.unwrap_err();
    // The node closes the connection before it counts it.
    eventually("a counted refusal", async || (refusals(&cluster, "connections").await >= 1.0).then_some(()))
        .await;
    drop(third);
    eventually("the place of a connection that ended", async || {
        viewer(&cluster, "eve").node_status(v1::NodeStatusRequest::default()).await.ok()
    })
    .await;
}

/// Bug: after a change of the leader, a signer canceled its requests for many keys at once. It lost its connection, and
/// so the session that keeps its leases.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn whoever_withdraws_many_questions_at_once_keeps_its_connection() {
    let cluster = cluster(|limits| limits.large_requests_per_caller_max = 1_024).await;
    let mut client = viewer(&cluster, "eve");
    let request = v1::EventsRequest { follow: true, ..v1::EventsRequest::default() };
    let mut events = client.events(request).await.unwrap().into_inner();
    for round in 0..40_u64 {
        let asked = (0..400).map(|_| {
            let mut client = client.clone();
            async move { client.node_status(v1::NodeStatusRequest::default()).await.map(drop) }
        });
        let withdrawn = Duration::from_micros(250 * (round % 8));
        let _withdrawn = tokio::time::timeout(withdrawn, futures::future::join_all(asked)).await;
    }
    // This answer arrives after everything that the node sends about the canceled requests.
    client.node_status(v1::NodeStatusRequest::default()).await.unwrap();
    while let Some(event) = events.message().now_or_never() {
        event.unwrap().expect("the stream goes on");
    }
}

async fn closed(mut stream: impl tokio::io::AsyncRead + Unpin) {
    let mut answer = Vec::new();
    let read = tokio::time::timeout(DEADLINE, stream.read_to_end(&mut answer)).await;
    // A reset connection or a timeout of the connection also counts as closed.
    let _ended = read.expect("the connection is closed");
}

async fn stalled(address: SocketAddr) -> TcpStream {
    TcpStream::connect(address).await.unwrap()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn whoever_stalls_before_its_first_words_is_cut_off_and_holds_up_nobody() {
    let cluster = cluster(|limits| {
        limits.handshake_timeout_ms = 1_000;
        limits.handshakes_per_address_max = 8;
    })
    .await;
    let listen = cluster.configs[0].listen.clone();
    for address in [listen.clients, listen.peers] {
        // Stop before TLS, and within its first record.
        closed(stalled(address).await).await;
        let mut half = stalled(address).await;
        half.write_all(&[0x16, 0x03, 0x01, 0x02, 0x00, 0x01]).await.unwrap();
        closed(half).await;
        // Stop after TLS, before HTTP/2.
        let files = cluster.authority.issue(&Identity::node(2));
        let mut connector = files.load().unwrap().connector(&Identity::node(1));
        let stream = connector.call(format!("http://{address}").parse().unwrap()).await.unwrap().into_inner();
        closed(stream).await;
    }
    eventually("counted refusals", async || (refusals(&cluster, "handshake").await >= 4.0).then_some(()))
        .await;
    // Open as many handshakes as one address may have, and then a real connection.
    let idle: Vec<TcpStream> = futures::future::join_all((0..32).map(|_| stalled(listen.clients))).await;
    eventually("somebody else to be served", async || {
        viewer(&cluster, "eve").node_status(v1::NodeStatusRequest::default()).await.ok()
    })
    .await;
    drop(idle);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_message_that_is_too_long_is_refused_and_the_connection_goes_on() {
    let cluster = cluster(|_| {}).await;
    let mut guard = cluster.signer(0, "alpha");
    let request = v1::ApproveBatchRequest { cluster_id: vec![7; 9 * 1024 * 1024], ..Default::default() };
    let status = tokio::time::timeout(DEADLINE, guard.approve_batch(request)).await.unwrap().unwrap_err();
    assert!(matches!(status.code(), Code::OutOfRange | Code::ResourceExhausted), "{status:?}");
    let status = guard.approve_batch(v1::ApproveBatchRequest::default()).await.unwrap_err();
    assert_eq!(status.code(), Code::InvalidArgument, "{status:?}");
}

/// Bug: 8 MiB of empty items used 640 MB of memory before their number was checked.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_message_of_too_many_parts_is_refused_before_it_is_decoded() {
    let cluster = cluster(|_| {}).await;
    let items = vec![v1::ApproveItem::default(); 100_000];
    let request = v1::ApproveBatchRequest { items, ..Default::default() };
    let status = cluster.signer(0, "alpha").approve_batch(request).await.unwrap_err();
    assert_eq!(status.code(), Code::InvalidArgument, "{status:?}");
    assert!(status.message().contains("100000 parts"), "the service itself says something else: {status:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn what_one_caller_holds_in_memory_is_bounded_and_others_go_on() {
    let cluster = cluster(|limits| limits.request_bytes_per_caller_max = 9 * 1024 * 1024).await;
    let large = || v1::ApproveBatchRequest { cluster_id: vec![7; 7 * 1024 * 1024], ..Default::default() };
    let mut calls = tokio::task::JoinSet::new();
    for _ in 0..16 {
        let mut guard = cluster.signer(0, "alpha");
        calls.spawn(async move { guard.approve_batch(large()).await.unwrap_err() });
    }
    let mut codes = Vec::new();
    while let Some(status) = tokio::time::timeout(DEADLINE, calls.join_next()).await.unwrap() {
        let status = status.unwrap();
        if status.code() == Code::ResourceExhausted {
            assert!(not_committed_of(&status).is_some(), "{status:?}");
        }
        codes.push(status.code());
    }
    assert!(codes.contains(&Code::ResourceExhausted), "16 x 7 MiB at once are more than 9 MiB: {codes:?}");
    // The memory of these requests is free again.
    eventually("room for one", async || {
        let status = cluster.signer(0, "alpha").approve_batch(large()).await.unwrap_err();
        (status.code() == Code::InvalidArgument).then_some(())
    })
    .await;
    let status = cluster.signer(0, "beta").approve_batch(large()).await.unwrap_err();
    assert_eq!(status.code(), Code::InvalidArgument);
    assert!(refusals(&cluster, "memory").await >= 1.0);
}
