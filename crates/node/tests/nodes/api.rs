//! What the author of another signer needs: reflection, health, and the transcript of `docs/api.md`.

use crate::support::signer::add_generic_key;
use crate::support::{Authority, Cluster, DEADLINE, transcript};
use interlock_proto::{Identity, Role};
use interlock_testkit::tools;
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use tonic::Code;
use tonic_health::pb::HealthCheckRequest;
use tonic_health::pb::health_check_response::ServingStatus;
use tonic_health::pb::health_client::HealthClient;
use tonic_reflection::pb::v1::ServerReflectionRequest;
use tonic_reflection::pb::v1::server_reflection_client::ServerReflectionClient;
use tonic_reflection::pb::v1::server_reflection_request::MessageRequest;
use tonic_reflection::pb::v1::server_reflection_response::MessageResponse;

/// IDs in the page. Each cluster creates new ones.
const PAGE_CLUSTER: &str = "q83vASNFZ4mrze8BI0VniQ==";

fn identity(name: &str, role: Role) -> Identity {
    Identity::new(name, role).unwrap()
}

async fn services(cluster: &Cluster, caller: &Identity) -> Result<BTreeSet<String>, tonic::Status> {
    let mut reflection = ServerReflectionClient::new(cluster.channel(0, caller));
    let request = ServerReflectionRequest {
        host: String::new(),
        message_request: Some(MessageRequest::ListServices(String::new())),
    };
    let mut answers = reflection.server_reflection_info(tokio_stream::iter([request])).await?.into_inner();
    let answer = answers.message().await?.unwrap().message_response.unwrap();
    let MessageResponse::ListServicesResponse(list) = answer else { panic!("{answer:?}") };
    Ok(list.service.into_iter().map(|service| service.name).collect())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn reflection_shows_the_public_api_to_every_role() {
    let cluster = Cluster::running().await;
    let public = BTreeSet::from(
        [
            "grpc.health.v1.Health",
            "interlock.v1.Fleet",
            "interlock.v1.Guard",
            "interlock.v1.Membership",
            "interlock.v1.Operator",
        ]
        .map(str::to_owned),
    );
    for caller in [identity("alpha", Role::Signer), identity("eve", Role::Viewer), Identity::node(2)] {
        let mut shown = services(&cluster, &caller).await.unwrap();
        shown.retain(|service| !service.starts_with("grpc.reflection."));
        assert_eq!(shown, public, "{caller}: consensus between the nodes is not for clients");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn health_is_told_to_every_role_and_to_nobody_else() {
    let cluster = Cluster::running().await;
    let check = async |caller: &Identity, service: &str| {
        let request = HealthCheckRequest { service: service.to_owned() };
        let answer = HealthClient::new(cluster.channel(0, caller)).check(request).await;
        answer.map(|answer| answer.into_inner().status())
    };
    for role in Role::ALL {
        let caller = if role == Role::Node { Identity::node(3) } else { identity("eve", role) };
        for service in ["", "interlock.v1.Guard", "interlock.v1.Operator", "interlock.v1.Membership"] {
            assert_eq!(check(&caller, service).await.unwrap(), ServingStatus::Serving, "{caller} {service}");
        }
        assert_eq!(check(&caller, "interlock.raft.v1.Raft").await.unwrap_err().code(), Code::NotFound);
    }
    let stranger = tempfile::TempDir::new().unwrap();
    let files = Authority::new(stranger.path()).issue(&identity("eve", Role::Viewer));
    let channel = cluster.channel_with(0, cluster.configs[0].listen.clients, &files);
    HealthClient::new(channel).check(HealthCheckRequest::default()).await.unwrap_err();
    let nobody = cluster.authority.issue_for_name("example.org", "nobody");
    let channel = cluster.channel_with(0, cluster.configs[0].listen.clients, &nobody);
    let status = HealthClient::new(channel).check(HealthCheckRequest::default()).await.unwrap_err();
    assert_eq!(status.code(), Code::Unauthenticated, "a certificate that names nobody: {status:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_that_stops_says_that_it_no_longer_serves() {
    let mut cluster = Cluster::running().await;
    let channel = cluster.channel(0, &identity("eve", Role::Viewer));
    let mut watched =
        HealthClient::new(channel).watch(HealthCheckRequest::default()).await.unwrap().into_inner();
    let mut next = async || {
        let message = tokio::time::timeout(DEADLINE, watched.message()).await;
        message.expect("a change of health in time").unwrap().expect("the stream goes on").status()
    };
    assert_eq!(next().await, ServingStatus::Serving);
    let ((), last) = tokio::join!(cluster.stop(0), next());
    assert_eq!(last, ServingStatus::NotServing);
}

fn target() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../../target/tools")
}

/// Runs the commands of the page. Returns the page with the new outputs, and whether the same node was the leader all
/// the time.
async fn run_page(parts: &[transcript::Part], grpcurl: &Path) -> (Vec<transcript::Part>, bool) {
    let cluster = Cluster::running().await;
    // The ID of the key depends only on the chain and the public key, so the page can contain it.
    let key = base64(&add_generic_key(&cluster).await);
    let page = transcript::print(parts);
    assert!(page.contains(&format!("\"keyId\": \"{key}\"")), "the page names another key than {key}");
    let leader = cluster.leader().await;
    let follower = (leader + 1) % 3;
    let files = cluster.authority.issue(&identity("alpha", Role::Signer));
    let directory = files.cert.parent().unwrap().to_owned();
    let id = base64(&cluster.id.0);
    let (leader_name, follower_name) = (format!("{}.node", leader + 1), format!("{}.node", follower + 1));
    let clients = |index: usize| cluster.configs[index].listen.clients.to_string();
    let (leader_address, follower_address) = (clients(leader), clients(follower));
    let path =
        format!("{}:{}", grpcurl.parent().unwrap().display(), std::env::var("PATH").unwrap_or_default());
    let into_ours = |command: &str| {
        command
            .replace("1.node", "LEADER")
            .replace("2.node", &follower_name)
            .replace("LEADER", &leader_name)
            .replace("127.0.0.1:7401", &leader_address)
            .replace("127.0.0.1:7411", &follower_address)
            .replace(PAGE_CLUSTER, &id)
    };
    let into_theirs = |output: &str| {
        let renumbered = output
            .replace(&id, PAGE_CLUSTER)
            .replace(&format!("interlock-leader: {}", leader + 1), "interlock-leader: 1")
            .replace(&format!("node {} is the leader", leader + 1), "node 1 is the leader");
        renumbered.lines().map(|line| format!("{}\n", without_log_index(line))).collect()
    };
    let ran = transcript::run(parts, &directory, &path, into_ours, into_theirs);
    let still_leads = cluster.leader().await == leader;
    (ran, still_leads)
}

/// Removes the log index. It depends on how many entries the elections of a new cluster write.
fn without_log_index(line: &str) -> String {
    match line.split_once("\"logIndex\": \"") {
        Some((before, rest)) => {
            let end = rest.trim_start_matches(|digit: char| digit.is_ascii_digit());
            format!("{before}\"logIndex\": \"12{end}")
        }
        None => line.replace("\":  ", "\": "),
    }
}

fn base64(bytes: &[u8]) -> String {
    const DIGITS: &[u8; 64] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";
    let group = |chunk: &[u8]| {
        let number = (0..3).fold(0u32, |number, at| number << 8 | u32::from(*chunk.get(at).unwrap_or(&0)));
        let digit = |at: usize| match at <= chunk.len() {
            true => char::from(DIGITS[(number >> (18 - 6 * at)) as usize & 63]),
            false => '=',
        };
        [digit(0), digit(1), digit(2), digit(3)]
    };
    bytes.chunks(3).flat_map(group).collect()
}

/// With `INTERLOCK_REWRITE=1`, this writes the new outputs to the page. Commit only changes that you understand.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "installs grpcurl with Go"]
async fn the_transcript_in_the_documentation_is_what_comes() {
    let Some(grpcurl) = tools::or_skip(tools::grpcurl(&target())) else { return };
    let grpcurl = grpcurl.canonicalize().unwrap();
    let file = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs/api.md");
    let page = std::fs::read_to_string(&file).unwrap();
    let parts = transcript::parse(&page);
    assert_eq!(transcript::print(&parts), page, "the page is read whole");
    for _ in 0..5 {
        let (ran, still_leads) = run_page(&parts, &grpcurl).await;
        if !still_leads {
            continue;
        }
        let now = transcript::print(&ran);
        if std::env::var_os("INTERLOCK_REWRITE").is_some() {
            std::fs::write(&file, now).unwrap();
        } else {
            assert_eq!(page, now, "docs/api.md differs from what comes");
        }
        return;
    }
    panic!("five clusters in a row changed their leader meanwhile");
}
