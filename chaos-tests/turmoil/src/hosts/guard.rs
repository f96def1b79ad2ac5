//! A guard node on a simulated host: its disk, its configuration, and the process that restarts on them.

use crate::hosts::{Clock, Health};
use crate::pki::Authority;
use crate::plan::{Plan, guard_name};
use interlock_core::ClusterId;
use interlock_disk::{Disk as _, SimDisk};
use interlock_node::config::{
    Failover, LeaderFollows, Limits, Listen, Member, Metrics, NodeConfig, Storage, Timing,
};
use interlock_node::{FormatError, format_on, format_to_join_on, start_on};
use interlock_proto::Identity;
use interlock_store::{FatalHook, StoreOptions};
use std::cell::RefCell;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::rc::Rc;
use std::sync::Arc;

/// Where peers and clients reach every node.
const PEER_PORT: u16 = 7400;
const CLIENT_PORT: u16 = 7401;
/// Where the data of every node lies on its disk.
pub(crate) const DATA: &str = "/data";

/// One node.
pub(crate) struct Guard {
    pub(crate) name: String,
    pub(crate) disk: SimDisk,
    /// Of the next process.
    pub(crate) config: Rc<RefCell<NodeConfig>>,
    pub(crate) health: Health,
    pub(crate) clock: Clock,
}

/// Where clients dial node `id`.
pub(crate) fn client_address(id: u64) -> String {
    format!("{}:{CLIENT_PORT}", guard_name(id))
}

/// Where peers dial node `id`.
pub(crate) fn peer_address(id: u64) -> String {
    format!("{}:{PEER_PORT}", guard_name(id))
}

/// Formats the founding nodes, and the one that may join.
pub(crate) fn create(plan: &Plan, authority: &Authority) -> Result<Vec<Guard>, CreateError> {
    let founders: Vec<Member> = (1..=plan.guards).map(member).collect();
    let mut guards = Vec::new();
    let mut cluster: Option<ClusterId> = None;
    for id in 1..=plan.guards + u64::from(plan.joiner) {
        let joins = id > plan.guards;
        let members = if joins { Vec::new() } else { founders.clone() };
        let disk = SimDisk::new();
        let config = config(plan, id, authority, members);
        match cluster.filter(|_| joins) {
            Some(cluster) => format_to_join_on(&disk, &config, cluster)?,
            None => cluster = Some(format_on(&disk, &config, cluster)?),
        }
        // The names that `format` made directly under the root.
        disk.sync_dir(std::path::Path::new("/")).map_err(CreateError::Disk)?;
        let (config, health, clock) = (Rc::new(RefCell::new(config)), Health::default(), Clock::default());
        guards.push(Guard { name: guard_name(id), disk, config, health, clock });
    }
    Ok(guards)
}

/// Why the nodes were not made.
#[derive(Debug, thiserror::Error)]
pub(crate) enum CreateError {
    #[error(transparent)]
    Format(#[from] FormatError),
    #[error(transparent)]
    Disk(interlock_disk::DiskError),
}

pub(crate) fn member(id: u64) -> Member {
    Member { id, peer_address: peer_address(id), client_address: client_address(id) }
}

pub(crate) fn config(plan: &Plan, id: u64, authority: &Authority, member: Vec<Member>) -> NodeConfig {
    let everywhere = |port| SocketAddr::from(([0, 0, 0, 0], port));
    NodeConfig {
        node_id: id,
        cluster_id: None,
        data_dir: PathBuf::from(DATA),
        tls: authority.issue(&Identity::node(id)),
        listen: Listen {
            peers: everywhere(PEER_PORT),
            clients: everywhere(CLIENT_PORT),
            http: None,
            plain_http: false,
            https: None,
        },
        member,
        peer_override: Vec::new(),
        raise_rules_to: None,
        timing: Timing::default(),
        failover: Failover::default(),
        storage: Storage {
            snapshot_every_entries: plan.snapshot_every_entries,
            keep_entries: plan.snapshot_every_entries / 4,
            ..Storage::default()
        },
        region: None,
        leader_follows_lease: true,
        leader_follows: LeaderFollows::default(),
        metrics: Metrics::default(),
        limits: Limits::default(),
        webhook: Vec::new(),
    }
}

/// The process. It never returns; it ends with its host.
pub(crate) async fn run(disk: SimDisk, config: NodeConfig, health: Health, clock: Clock) {
    health.begin();
    clock.begin();
    let (dying, failed) = (disk.clone(), health.clone());
    let hook = FatalHook::new(move |error| {
        failed.storage_failed(&error.to_string());
        // The process ends here: nothing that it still does reaches the disk.
        dying.kill_process();
    });
    let mut options = StoreOptions::new(hook);
    // Needs real files, and is rebuilt from what is here.
    options.audit.index = false;
    // A thread that makes the next segment early.
    options.wal.prepare_ahead = false;
    match start_on(Arc::new(disk), options, config).await {
        Ok(mut node) => {
            health.runs();
            let Err(why) = node.stopped().await;
            health.ended(why.to_string());
            // Its parts stay until the host is taken down.
            std::future::pending::<()>().await;
        }
        Err(error) => {
            health.ended(error.to_string());
            std::future::pending::<()>().await;
        }
    }
}
