//! A real cluster in one process, with real sockets, TLS and files. Each node has its own directory.

pub(crate) mod actor;
pub(crate) mod caller;
pub(crate) mod failovers;
pub(crate) mod members;
pub(crate) mod process;
pub(crate) mod signer;
pub(crate) mod transcript;

use interlock_core::ClusterId;
use interlock_disk::{Disk as _, RealDisk};
use interlock_node::config::{
    Failover, LeaderFollows, Limits, Listen, Member, Metrics, NodeConfig, Storage, Timing, TlsFiles,
};
use interlock_node::{RunningNode, StartError, StopError, format, format_to_join, start};
use interlock_proto::v1::guard_client::GuardClient;
use interlock_proto::v1::operator_client::OperatorClient;
use interlock_proto::{Identity, Role, v1};
use interlock_store::{IdentityError, StoreOpenError};
use interlock_testkit::NodeFiles;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;
use tonic::transport::{Certificate, Channel, ClientTlsConfig, Endpoint, Identity as TlsIdentity};

pub(crate) use interlock_testkit::wait::eventually;
pub(crate) use interlock_tls::test_ca::CaDirectory as Authority;

/// Longest wait for an answer.
pub(crate) const DEADLINE: Duration = Duration::from_secs(30);

/// Removes the data of a stopped node. Its last threads may still write to their files, and these must not appear
/// again.
pub(crate) async fn remove_data(directory: &Path) {
    eventually("the data of a stopped node to be closed and removed", async || {
        let closed = RealDisk.lock(&directory.join("lock")).is_ok();
        (closed && std::fs::remove_dir_all(directory).is_ok()).then_some(())
    })
    .await;
}

pub(crate) fn free_address() -> SocketAddr {
    SocketAddr::from(([127, 0, 0, 1], interlock_testkit::ports::free_port().unwrap()))
}

fn config(dir: &Path, authority: &Authority, member: &Member, founders: Vec<Member>) -> NodeConfig {
    NodeConfig {
        node_id: member.id,
        cluster_id: None,
        data_dir: dir.join(format!("node-{}", member.id)),
        tls: authority.issue(&Identity::node(member.id)),
        listen: Listen {
            peers: member.peer_address.parse().unwrap(),
            clients: member.client_address.parse().unwrap(),
            http: None,
            plain_http: false,
            https: None,
        },
        raise_rules_to: None,
        member: founders,
        peer_override: Vec::new(),
        timing: TIMING,
        failover: Failover::default(),
        storage: Storage::default(),
        region: None,
        leader_follows_lease: true,
        leader_follows: LeaderFollows::default(),
        metrics: Metrics::default(),
        limits: Limits::default(),
        webhook: Vec::new(),
    }
}

/// Three nodes, the nodes that joined later, and their CA.
pub(crate) struct Cluster {
    pub(crate) id: ClusterId,
    pub(crate) authority: Authority,
    pub(crate) configs: Vec<NodeConfig>,
    pub(crate) nodes: Vec<Option<RunningNode>>,
    dir: NodeFiles,
}

/// Long timeouts: these tests check what happens, not how fast, and the machine may be busy.
const TIMING: Timing =
    Timing { heartbeat_interval_ms: 100, election_timeout_min_ms: 600, election_timeout_max_ms: 1200 };

impl Cluster {
    /// Formats three nodes without starting them.
    pub(crate) fn formatted() -> Self {
        Self::formatted_with(3)
    }

    pub(crate) fn formatted_with(count: u64) -> Self {
        let dir = NodeFiles::new().unwrap();
        let authority = Authority::new(&dir.path().join("pki"));
        let members: Vec<Member> = (1..=count)
            .map(|id| Member {
                id,
                peer_address: free_address().to_string(),
                client_address: free_address().to_string(),
            })
            .collect();
        let configs: Vec<NodeConfig> =
            members.iter().map(|member| config(dir.path(), &authority, member, members.clone())).collect();
        let id = format(&configs[0], None).unwrap();
        for config in &configs[1..] {
            assert_eq!(format(config, Some(id)).unwrap(), id);
        }
        let nodes = configs.iter().map(|_| None).collect();
        Self { id, authority, configs, nodes, dir }
    }

    /// Formats a further node that can join later. For every node, the index is the ID minus one.
    pub(crate) fn format_joiner(&mut self) -> usize {
        let index = self.configs.len();
        let member = Member {
            id: index as u64 + 1,
            peer_address: free_address().to_string(),
            client_address: free_address().to_string(),
        };
        let config = config(self.dir.path(), &self.authority, &member, Vec::new());
        format_to_join(&config, self.id).unwrap();
        self.configs.push(config);
        self.nodes.push(None);
        index
    }

    /// Formats and starts three nodes.
    pub(crate) async fn running() -> Self {
        let mut cluster = Self::formatted();
        for index in 0..3 {
            cluster.start(index).await;
        }
        cluster
    }

    pub(crate) async fn start(&mut self, index: usize) {
        let config = self.configs[index].clone();
        let node = eventually("a node whose directory is free", async || match start(config.clone()).await {
            Ok(node) => Some(node),
            // The last task of the stopped node still uses the directory.
            Err(StartError::Open(StoreOpenError::Identity(IdentityError::Lock(_)))) => None,
            Err(error) => panic!("{error}"),
        });
        self.nodes[index] = Some(node.await);
    }

    pub(crate) async fn stop(&mut self, index: usize) {
        self.nodes[index].take().unwrap().shutdown().await;
    }

    /// Waits until the peers refuse a node's data. Then stops the node and returns the reason.
    pub(crate) async fn refused(&mut self, index: usize) -> String {
        let mut node = self.nodes[index].take().unwrap();
        let stopped = tokio::time::timeout(DEADLINE, node.stopped()).await.expect("a refusal");
        node.shutdown().await;
        match stopped {
            Err(StopError::Refused(reason)) => reason,
            other => panic!("stopped for another reason: {other:?}"),
        }
    }

    pub(crate) fn channel(&self, index: usize, caller: &Identity) -> Channel {
        self.channel_to(index, self.configs[index].listen.clients, caller)
    }

    pub(crate) fn peer_channel(&self, index: usize, caller: &Identity) -> Channel {
        self.channel_to(index, self.configs[index].listen.peers, caller)
    }

    fn channel_to(&self, index: usize, address: SocketAddr, caller: &Identity) -> Channel {
        self.channel_with(index, address, &self.authority.issue(caller))
    }

    /// A channel with a certificate of any CA. The server must have one of this cluster's CA.
    pub(crate) fn channel_with(&self, index: usize, address: SocketAddr, files: &TlsFiles) -> Channel {
        let config = &self.configs[index];
        let read = |path: &PathBuf| std::fs::read(path).unwrap();
        let tls = ClientTlsConfig::new()
            .ca_certificate(Certificate::from_pem(read(&config.tls.ca)))
            .identity(TlsIdentity::from_pem(read(&files.cert), read(&files.key)))
            .domain_name(Identity::node(config.node_id).dns_name());
        let uri = format!("https://{address}");
        Endpoint::from_shared(uri).unwrap().tls_config(tls).unwrap().connect_lazy()
    }

    pub(crate) fn operator(&self, index: usize) -> OperatorClient<Channel> {
        OperatorClient::new(self.channel(index, &Identity::new("ops", Role::Operator).unwrap()))
    }

    pub(crate) fn signer(&self, index: usize, name: &str) -> GuardClient<Channel> {
        GuardClient::new(self.channel(index, &Identity::new(name, Role::Signer).unwrap()))
    }

    /// The index of the leader, once all running nodes agree on one that runs.
    pub(crate) async fn leader(&self) -> usize {
        let running: Vec<usize> =
            (0..self.nodes.len()).filter(|index| self.nodes[*index].is_some()).collect();
        self.leader_of(&running).await
    }

    /// The index of the leader, once these nodes agree on one that runs.
    pub(crate) async fn leader_of(&self, asked: &[usize]) -> usize {
        eventually("a leader", async || {
            let mut leaders = Vec::new();
            for index in asked {
                let status = self.operator(*index).node_status(v1::NodeStatusRequest::default()).await;
                let status = status.map_err(|error| format!("node {}: {error}", index + 1))?.into_inner();
                let leader = status.leader.ok_or_else(|| format!("a node without one: {status:?}"))?;
                leaders.push(usize::try_from(leader).unwrap() - 1);
            }
            let is_agreed =
                leaders.iter().all(|leader| *leader == leaders[0] && self.nodes[*leader].is_some());
            if is_agreed { Ok(leaders[0]) } else { Err(format!("the leaders {leaders:?}")) }
        })
        .await
    }
}
