//! Running nodes, for tests of behavior that the public interface does not show.

use crate::config::{
    Failover, LeaderFollows, Limits, Listen, Member, Metrics, NodeConfig, Storage, Timing, TlsFiles,
};
use crate::{RunningNode, format, start};
use interlock_proto::Identity;
use interlock_testkit::NodeFiles;
use rcgen::{BasicConstraints, CertificateParams, IsCa, Issuer, KeyPair};
use std::net::SocketAddr;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

/// Long timeouts: these tests check what happens, not how fast.
const TIMING: Timing =
    Timing { heartbeat_interval_ms: 100, election_timeout_min_ms: 600, election_timeout_max_ms: 1200 };
/// Longest wait for anything.
const DEADLINE: Duration = Duration::from_secs(60);

pub(crate) async fn eventually<T>(what: &str, mut check: impl AsyncFnMut() -> Option<T>) -> T {
    let deadline = Instant::now() + DEADLINE;
    loop {
        if let Some(value) = check().await {
            return value;
        }
        assert!(Instant::now() < deadline, "did not happen within {DEADLINE:?}: {what}");
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
}

/// Starts a new cluster with `count` nodes. Their files are deleted with the returned `NodeFiles`.
pub(crate) async fn nodes(count: u64) -> (Vec<RunningNode>, NodeFiles) {
    let dir = NodeFiles::new().unwrap();
    let issuer = authority(dir.path());
    let address = || SocketAddr::from(([127, 0, 0, 1], interlock_testkit::ports::free_port().unwrap()));
    let members: Vec<Member> = (1..=count)
        .map(|id| Member { id, peer_address: address().to_string(), client_address: address().to_string() })
        .collect();
    let configs: Vec<NodeConfig> = members
        .iter()
        .map(|member| NodeConfig {
            node_id: member.id,
            cluster_id: None,
            data_dir: dir.path().join(format!("node-{}", member.id)),
            tls: issue(dir.path(), &issuer, member.id),
            listen: Listen {
                peers: member.peer_address.parse().unwrap(),
                clients: member.client_address.parse().unwrap(),
                http: None,
                plain_http: false,
                https: None,
            },
            member: members.clone(),
            timing: TIMING,
            failover: Failover::default(),
            storage: Storage::default(),
            region: None,
            leader_follows_lease: true,
            leader_follows: LeaderFollows::default(),
            metrics: Metrics::default(),
            limits: Limits::default(),
            webhook: None,
        })
        .collect();
    let cluster = format(&configs[0], None).unwrap();
    for config in &configs[1..] {
        format(config, Some(cluster)).unwrap();
    }
    let mut running = Vec::new();
    for config in configs {
        running.push(start(config).await.unwrap());
    }
    (running, dir)
}

pub(crate) fn authority(dir: &Path) -> Issuer<'static, KeyPair> {
    let key = KeyPair::generate().unwrap();
    let mut params = CertificateParams::default();
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    std::fs::write(dir.join("ca.pem"), params.self_signed(&key).unwrap().pem()).unwrap();
    Issuer::new(params, key)
}

pub(crate) fn issue(dir: &Path, issuer: &Issuer<'static, KeyPair>, node_id: u64) -> TlsFiles {
    let name = Identity::node(node_id).dns_name();
    let key = KeyPair::generate().unwrap();
    let certificate = CertificateParams::new(vec![name.clone()]).unwrap().signed_by(&key, issuer).unwrap();
    let file = |ending: &str, text: String| -> PathBuf {
        let path = dir.join(format!("{name}.{ending}"));
        std::fs::write(&path, text).unwrap();
        std::fs::set_permissions(&path, std::fs::Permissions::from_mode(0o600)).unwrap();
        path
    };
    TlsFiles {
        ca: dir.join("ca.pem"),
        cert: file("pem", certificate.pem()),
        key: file("key", key.serialize_pem()),
    }
}

/// The settings of node 2 of two members, for commands that start no node.
pub(crate) fn config_in(dir: &Path) -> NodeConfig {
    let text = "node_id = 2\ndata_dir = ''\ntls = { ca = 'ca', cert = 'cert', key = 'key' }\n\
        listen = { peers = '127.0.0.1:0', clients = '127.0.0.1:0' }\n\
        [[member]]\nid = 1\npeer_address = 'a:1'\nclient_address = 'a:2'\n\
        [[member]]\nid = 2\npeer_address = 'b:1'\nclient_address = 'b:2'";
    NodeConfig { data_dir: dir.join("data"), ..toml::from_str(text).unwrap() }
}
