//! Certificates while nodes run: they are renewed without a restart, a revocation closes connections, and nothing is
//! sent without encryption.

use crate::support::{Cluster, DEADLINE, eventually, free_address};
use interlock_client::{
    Channels, Guard, GuardEndpoint, KeyHealth, LeaderClient, RenewOutcome, SessionIdentity, SessionSettings,
    Sessions,
};
use interlock_core::{Incarnation, KeyId};
use interlock_proto::v1::guard_client::GuardClient;
use interlock_proto::v1::operator_client::OperatorClient;
use interlock_proto::v1::{self, session_request};
use interlock_proto::{Identity, Role};
use interlock_testkit::http;
use interlock_tls::Look;
use std::net::SocketAddr;
use std::time::Duration;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tonic::transport::Channel;
use tonic::{Code, Streaming};

const YEAR: Duration = Duration::from_secs(365 * 24 * 60 * 60);

async fn get(address: SocketAddr, path: &str) -> Option<String> {
    http::try_send(address, &format!("GET {path}"), "Host: 127.0.0.1\r\n", "")
        .await
        .ok()
        .map(|page| page.body)
}

async fn metric(address: SocketAddr, series: &str) -> Option<f64> {
    let answer = get(address, "/metrics").await?;
    let line = answer.lines().find_map(|line| line.strip_prefix(series)?.strip_prefix(' '))?;
    line.parse().ok()
}

async fn status(channel: Channel) -> Result<v1::NodeStatusResponse, tonic::Status> {
    let answer = OperatorClient::new(channel).node_status(v1::NodeStatusRequest::default()).await?;
    Ok(answer.into_inner())
}

/// The expiry of the node's own certificate, as the node reports it.
async fn told_end(cluster: &Cluster, index: usize) -> Option<i64> {
    let channel = cluster.channel(index, &Identity::new("eve", Role::Viewer).unwrap());
    let told = status(channel).await.ok()?;
    told.certificates.iter().find(|certificate| certificate.owner == "node").map(|own| own.expires_at)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_renewed_certificate_is_used_without_a_restart_and_a_bad_one_is_not() {
    let mut cluster = Cluster::formatted();
    let http = free_address();
    cluster.configs[0].listen.http = Some(http);
    let name = Identity::node(1).dns_name();
    // Ten days: this causes a warning as soon as the node starts.
    cluster.authority.issue_until(&name, "node-1", YEAR / 36);
    for index in 0..3 {
        cluster.start(index).await;
    }
    let ends_in = "interlock_certificate_expires_in_seconds{certificate=\"node\"}";
    let first = metric(http, ends_in).await.unwrap();
    assert!(first < 11.0 * 86_400.0, "{first}");
    let before = told_end(&cluster, 0).await.unwrap();
    let viewer = Identity::new("eve", Role::Viewer).unwrap();
    let request = v1::EventsRequest { follow: true, ..v1::EventsRequest::default() };
    let events = OperatorClient::new(cluster.channel(0, &viewer)).events(request).await;
    let mut events = events.unwrap().into_inner();
    let warned = async {
        loop {
            let event = events.message().await.unwrap().expect("the stream goes on");
            if event.kind() == v1::EventKind::Alarm && event.text.contains("node 1: the certificate expires")
            {
                break;
            }
        }
    };
    tokio::time::timeout(DEADLINE, warned).await.expect("an alarm about the certificate");

    // An incomplete renewal: the key does not belong to the certificate.
    let other = cluster.authority.issue_until(&name, "other", YEAR * 2);
    std::fs::copy(&other.cert, &cluster.configs[0].tls.cert).unwrap();
    eventually("the bad files to be told", async || {
        (metric(http, "interlock_certificate_files_wrong").await? == 1.0).then_some(())
    })
    .await;
    assert_eq!(told_end(&cluster, 0).await, Some(before), "the old certificate stays");
    let told = status(cluster.channel(0, &viewer)).await.unwrap();
    assert!(told.certificate_problem.contains("node-1.pem"), "{}", told.certificate_problem);

    std::fs::copy(&other.key, &cluster.configs[0].tls.key).unwrap();
    eventually("the end to move", async || (metric(http, ends_in).await? > first + 86_400.0).then_some(()))
        .await;
    // The certificate is in use a moment before the metrics show it.
    eventually("the files to be right", async || {
        (metric(http, "interlock_certificate_files_wrong").await? == 0.0).then_some(())
    })
    .await;
    assert_eq!(metric(http, "interlock_certificate_renewals_total").await, Some(1.0));
    assert!(told_end(&cluster, 0).await.unwrap() > before);
    // Peers that must reconnect accept it.
    cluster.stop(1).await;
    cluster.start(1).await;
    cluster.leader().await;
}

type Events = Streaming<v1::SessionEvent>;

async fn session(cluster: &Cluster, channel: Channel, incarnation: u8) -> (Events, impl Sized + use<>) {
    let hello = v1::Hello {
        cluster_id: cluster.id.0.to_vec(),
        incarnation: vec![incarnation; 16],
        ..v1::Hello::default()
    };
    let (requests, stream) = tokio::sync::mpsc::channel(4);
    let kind = Some(session_request::Kind::Hello(hello));
    requests.send(v1::SessionRequest { kind }).await.unwrap();
    let stream = tokio_stream::wrappers::ReceiverStream::new(stream);
    let mut events = GuardClient::new(channel).session(stream).await.unwrap().into_inner();
    events.message().await.unwrap().expect("a welcome");
    (events, requests)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_revoked_signer_loses_its_session_and_others_keep_theirs() {
    let cluster = Cluster::running().await;
    let signer = |name: &str| Identity::new(name, Role::Signer).unwrap();
    let (alpha, beta) = (cluster.authority.issue(&signer("alpha")), cluster.authority.issue(&signer("beta")));
    let clients = cluster.configs[0].listen.clients;
    let (mut lost, _alpha) = session(&cluster, cluster.channel_with(0, clients, &alpha), 1).await;
    let (mut kept, _beta) = session(&cluster, cluster.channel_with(0, clients, &beta), 2).await;

    cluster.authority.revoke(1, &[&alpha]);
    // This takes at most one look at the files. The signer does nothing for it.
    let ended = async {
        loop {
            match lost.message().await {
                Ok(Some(_)) => {}
                Ok(None) => break None,
                Err(status) => break Some(status),
            }
        }
    };
    tokio::time::timeout(DEADLINE, ended).await.expect("the session of a revoked signer ends");
    let renew = async |files| {
        let mut guard = GuardClient::new(cluster.channel_with(0, clients, files));
        guard.renew(v1::RenewRequest::default()).await.unwrap_err()
    };
    assert!(!matches!(renew(&alpha).await.code(), Code::InvalidArgument), "a revoked signer is not heard");
    assert_eq!(renew(&beta).await.code(), Code::InvalidArgument, "another one is");
    let quiet = tokio::time::timeout(Duration::from_millis(200), kept.message()).await;
    assert!(!matches!(quiet, Ok(Ok(None) | Err(_))), "the other session goes on: {quiet:?}");

    // A new certificate of the same owner is accepted.
    let renewed = cluster.authority.issue_for_name(&signer("alpha").dns_name(), "alpha-again");
    assert_eq!(renew(&renewed).await.code(), Code::InvalidArgument);
}

/// The expiry of its certificate that a signer or an agent reports to a node.
async fn signer_end(cluster: &Cluster, index: usize, signer: &str) -> Option<i64> {
    let channel = cluster.channel(index, &Identity::new("eve", Role::Viewer).unwrap());
    let told = status(channel).await.ok()?.signers.into_iter().find(|told| told.signer == signer)?;
    told.certificate_expires_at
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn signers_and_agents_say_when_their_certificate_ends_and_older_ones_count_as_unknown() {
    let mut cluster = Cluster::formatted();
    let http = free_address();
    cluster.configs[0].listen.http = Some(http);
    for index in 0..3 {
        cluster.start(index).await;
    }
    let endpoint = |config: &interlock_node::config::NodeConfig| GuardEndpoint {
        id: config.node_id,
        address: config.listen.clients.to_string(),
    };
    let endpoints: Vec<GuardEndpoint> = cluster.configs.iter().map(endpoint).collect();
    let name = |signer: &str| Identity::new(signer, Role::Signer).unwrap().dns_name();
    let ends_in =
        |signer: &str| format!("interlock_signer_certificate_expires_in_seconds{{signer=\"{signer}\"}}");
    // A signer with a session.
    let material = cluster.authority.issue_until(&name("alpha"), "alpha", YEAR / 36).load().unwrap();
    let leader = LeaderClient::new(Channels::new(&endpoints, &material).unwrap());
    let identity = SessionIdentity {
        cluster: cluster.id,
        incarnation: Incarnation([1; 16]),
        keys: Vec::new(),
        region: String::new(),
    };
    let second = Duration::from_secs(1);
    let settings = SessionSettings { heartbeat_interval: second / 20, stall_timeout: second * 10 };
    let token_expires_at = interlock_client::unix_seconds(std::time::SystemTime::now() + second * 820_800);
    let key = KeyHealth { token_expires_at: Some(token_expires_at), ..KeyHealth::fresh(KeyId([9; 32])) };
    let (_health, health) = tokio::sync::watch::channel(vec![key]);
    let _sessions = Sessions::start(leader, identity, settings, health);
    let first = eventually("alpha's end", async || metric(http, &ends_in("alpha")).await).await;
    assert!((9.0 * 86_400.0..11.0 * 86_400.0).contains(&first), "{first}");
    let told = signer_end(&cluster, 0, "alpha").await.unwrap();

    let token_ends_in = "interlock_signer_token_expires_in_seconds{signer=\"alpha\"}";
    let left = eventually("the end of alpha's token", async || metric(http, token_ends_in).await).await;
    assert!((820_000.0..=820_800.0).contains(&left), "{left}");
    let page = get(http, "/page/overview").await.unwrap();
    assert!(page.contains("the token for its key store expires in 9 day(s)"), "{page}");

    // The certificate is renewed while the session and its connection stay open.
    cluster.authority.issue_until(&name("alpha"), "alpha", YEAR);
    assert!(matches!(material.look(), Look::Renewed { closed: 0 }));
    eventually("the end to move", async || {
        (metric(http, &ends_in("alpha")).await? > first + 86_400.0).then_some(())
    })
    .await;
    assert!(signer_end(&cluster, 0, "alpha").await.unwrap() > told);

    // An agent has no session. Only the leader knows it.
    let key = KeyId(crate::support::signer::add_key(&cluster).await.try_into().unwrap());
    let material = cluster.authority.issue(&Identity::new("beta", Role::Signer).unwrap()).load().unwrap();
    let leader = LeaderClient::new(Channels::new(&endpoints, &material).unwrap());
    let agent = Guard::new(leader, cluster.id, Incarnation([3; 16]), second * 5);
    eventually("the end of an agent's certificate", async || {
        let deadline = tokio::time::Instant::now() + second * 5;
        let renewed = agent.renew(&KeyHealth::fresh(key), deadline).await;
        let told = signer_end(&cluster, cluster.leader().await, "beta").await;
        matches!(renewed, RenewOutcome::Confirmed(_)).then_some(told?)
    })
    .await;

    // An older release does not report the expiry.
    let older = cluster.authority.issue(&Identity::new("older", Role::Signer).unwrap());
    let channel = cluster.channel_with(0, cluster.configs[0].listen.clients, &older);
    let (_events, requests) = session(&cluster, channel, 2).await;
    assert!(metric(http, "interlock_sessions_open").await >= Some(2.0));
    assert_eq!((metric(http, &ends_in("older")).await, signer_end(&cluster, 0, "older").await), (None, None));
    drop(requests);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_client_leaves_a_node_whose_certificate_was_revoked() {
    let cluster = Cluster::running().await;
    let files = cluster.authority.issue(&Identity::new("ops", Role::Operator).unwrap());
    let material = files.load().unwrap();
    let address =
        interlock_client::GuardEndpoint { id: 1, address: cluster.configs[0].listen.clients.to_string() };
    let channels = interlock_client::Channels::new(&[address], &material).unwrap();
    status(channels.channel(1).unwrap()).await.unwrap();
    cluster.authority.revoke(1, &[&cluster.configs[0].tls]);
    assert!(matches!(material.look(), Look::Renewed { closed: 1 }));
    eventually("the revoked node to be left alone", async || {
        status(channels.channel(1).unwrap()).await.is_err().then_some(())
    })
    .await;
    // An older revocation list does not accept it again either.
    cluster.authority.revoke(0, &[]);
    assert!(matches!(material.look(), Look::Renewed { .. }));
    status(channels.channel(1).unwrap()).await.unwrap_err();
}

/// Sends unencrypted bytes. Returns the answer when the server has closed the connection.
async fn answer_in_clear(address: SocketAddr, words: &[u8]) -> Vec<u8> {
    let mut stream = TcpStream::connect(address).await.unwrap();
    stream.write_all(words).await.unwrap();
    let mut answer = Vec::new();
    let read = tokio::time::timeout(DEADLINE, stream.read_to_end(&mut answer)).await;
    // A reset connection counts as closed.
    let _ended = read.expect("the connection is closed");
    answer
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_port_answers_in_clear() {
    let cluster = Cluster::running().await;
    const HTTP2: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0";
    const HTTP1: &[u8] = b"POST /interlock.v1.Operator/NodeStatus HTTP/1.1\r\nHost: guard\r\n\r\n";
    let listen = &cluster.configs[0].listen;
    for address in [listen.peers, listen.clients] {
        for words in [HTTP2, HTTP1, &[0; 64]] {
            let answer = answer_in_clear(address, words).await;
            // Either no answer, or an alert of TLS.
            assert!(answer.first().is_none_or(|kind| *kind == 0x15), "{answer:x?}");
        }
        let uri = format!("http://{address}");
        let channel = tonic::transport::Endpoint::from_shared(uri).unwrap().connect_lazy();
        status(channel).await.unwrap_err();
    }
}
