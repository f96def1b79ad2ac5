//! Running nodes, for tests of behavior that the public interface does not show.

use crate::config::{Failover, LeaderFollows, Limits, Listen, Member, Metrics, NodeConfig, Storage, Timing};
use crate::{RunningNode, format, start};
use interlock_proto::Identity;
use interlock_testkit::NodeFiles;
use interlock_tls::test_ca::CaDirectory;
use std::net::SocketAddr;
use std::path::Path;

pub(crate) use interlock_testkit::wait::eventually;

/// Long timeouts: these tests check what happens, not how fast.
const TIMING: Timing =
    Timing { heartbeat_interval_ms: 100, election_timeout_min_ms: 600, election_timeout_max_ms: 1200 };

/// Starts a new cluster with `count` nodes. Their files are deleted with the returned `NodeFiles`.
pub(crate) async fn nodes(count: u64) -> (Vec<RunningNode>, NodeFiles) {
    nodes_with(count, |_| {}).await
}

/// Like [`nodes`], with changed settings.
pub(crate) async fn nodes_with(
    count: u64,
    change: impl FnOnce(&mut [NodeConfig]),
) -> (Vec<RunningNode>, NodeFiles) {
    let dir = NodeFiles::new().unwrap();
    let authority = CaDirectory::new(dir.path());
    let address = || SocketAddr::from(([127, 0, 0, 1], interlock_testkit::ports::free_port().unwrap()));
    let members: Vec<Member> = (1..=count)
        .map(|id| Member { id, peer_address: address().to_string(), client_address: address().to_string() })
        .collect();
    let mut configs: Vec<NodeConfig> = members
        .iter()
        .map(|member| NodeConfig {
            node_id: member.id,
            cluster_id: None,
            data_dir: dir.path().join(format!("node-{}", member.id)),
            tls: authority.issue(&Identity::node(member.id)),
            listen: Listen {
                peers: member.peer_address.parse().unwrap(),
                clients: member.client_address.parse().unwrap(),
                http: None,
                plain_http: false,
                https: None,
            },
            member: members.clone(),
            peer_override: Vec::new(),
            raise_rules_to: None,
            timing: TIMING,
            failover: Failover::default(),
            storage: Storage::default(),
            region: None,
            leader_follows_lease: true,
            leader_follows: LeaderFollows::default(),
            metrics: Metrics::default(),
            limits: Limits::default(),
            webhook: Vec::new(),
        })
        .collect();
    change(&mut configs);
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

/// The settings of node 2 of two members, for commands that start no node.
pub(crate) fn config_in(dir: &Path) -> NodeConfig {
    let text = "node_id = 2\ndata_dir = ''\ntls = { ca = 'ca', cert = 'cert', key = 'key' }\n\
        listen = { peers = '127.0.0.1:0', clients = '127.0.0.1:0' }\n\
        [[member]]\nid = 1\npeer_address = 'a:1'\nclient_address = 'a:2'\n\
        [[member]]\nid = 2\npeer_address = 'b:1'\nclient_address = 'b:2'";
    NodeConfig { data_dir: dir.join("data"), ..toml::from_str(text).unwrap() }
}
