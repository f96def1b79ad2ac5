//! Guard nodes, set up as an operator would, with the `interlock` program.

use crate::Outcome;
use crate::servers::Server;
use crate::site::Site;
use crate::slow_sync::Syncs;
use interlock_bench::{BenchCluster, BenchKeys};
use interlock_client::{Channels, GuardEndpoint, OperatorClient, SessionSettings, TlsFiles};
use interlock_testkit::files::{Certificate, ClusterFiles, Member};
use std::net::SocketAddr;
use std::path::Path;
use std::time::{Duration, Instant};

/// Longest wait for a leader, and how long an operator's call looks for one.
const LEADER_TIMEOUT: Duration = Duration::from_secs(60);
const PATIENCE: Duration = Duration::from_secs(30);
/// As patient as etcd beside it, so that a busy machine elects nobody anew and moves no lease.
const TIMING: &str = "\n[timing]\nheartbeat_interval_ms = 500\nelection_timeout_min_ms = 5000\n\
                      election_timeout_max_ms = 7000\n\n[failover]\nheartbeat_timeout_ms = 60000\n\
                      session_grace_ms = 60000\nnode_grace_ms = 60000\n";

/// A running cluster, its operator and its signer.
pub(crate) struct Guard {
    pub(crate) servers: Vec<Server>,
    pub(crate) bench: BenchCluster,
    pub(crate) files: ClusterFiles,
    pub(crate) members: Vec<Member>,
    /// Where each node shows its metrics.
    pub(crate) http: Vec<String>,
}

pub(crate) fn certificate(files: &ClusterFiles, role: &str, name: &str) -> Outcome<TlsFiles> {
    let Certificate { ca, cert, key } = files.certificate(role, name)?;
    Ok(TlsFiles { ca, cert, key })
}

impl Guard {
    /// Formats and starts a node at each place, and waits until they have a leader and the newest rules.
    pub(crate) async fn start(site: &Site, program: &Path, directory: &Path, syncs: Syncs) -> Outcome<Self> {
        let files = ClusterFiles::create(program, directory)?;
        let mut members = Vec::new();
        for (index, id) in (0..site.members()).zip(1..) {
            let address = || -> Outcome<SocketAddr> { Ok(site.address(index)?.parse()?) };
            members.push(Member { id, peers: address()?, clients: address()?, http: Some(address()?) });
        }
        let mut servers = Vec::new();
        for (index, config) in files.found(&members, |_| TIMING.to_owned())?.1.iter().enumerate() {
            let config = config.to_string_lossy().into_owned();
            let arguments = ["node".to_owned(), "start".to_owned(), "--config".to_owned(), config];
            let name = format!("g{}", index + 1);
            servers.push(Server::start((site, index), &name, program, &arguments, directory, syncs)?);
        }
        let http = members.iter().filter_map(|member| member.http).map(|http| http.to_string()).collect();
        let endpoint = |member: &Member| GuardEndpoint { id: member.id, address: member.clients.to_string() };
        let endpoints: Vec<GuardEndpoint> = members.iter().map(endpoint).collect();
        let operator = certificate(&files, "operator", "bench")?.load()?;
        let signer = certificate(&files, "signer", "bench")?.load()?;
        let operator = OperatorClient::new(Channels::new(&endpoints, &operator)?, PATIENCE);
        let sessions = SessionSettings {
            heartbeat_interval: Duration::from_secs(1),
            stall_timeout: Duration::from_secs(20),
        };
        let bench = BenchCluster { operator, endpoints, signer, sessions };
        let mut guard = Self { servers, bench, files, members, http };
        guard.raise_rules().await?;
        Ok(guard)
    }

    async fn raise_rules(&mut self) -> Outcome<()> {
        let deadline = Instant::now() + LEADER_TIMEOUT;
        while Instant::now() < deadline {
            if self.bench.operator.raise_rules().await.is_ok_and(|rules| rules.already) {
                return Ok(());
            }
            self.servers.iter_mut().try_for_each(Server::must_run)?;
        }
        Err("the guard found no leader that raises the rule version".into())
    }

    /// Keys for as many callers.
    pub(crate) async fn lease(&self, count: usize) -> Outcome<BenchKeys> {
        Ok(self.bench.lease_keys(count).await?)
    }
}
