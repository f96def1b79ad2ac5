//! A follower far from its leader concludes commits. Held messages and a held disk show what each answer depends on.

use crate::round_trips::{messages, page};
use crate::support::signer::{Signer, add_key, prevote};
use crate::support::{Cluster, eventually, free_address};
use interlock_core::cometbft::{Position, Step};
use interlock_disk::RealDisk;
use interlock_disk::sim::{Gate, GatedDisk};
use interlock_node::config::{PeerOverride, Timing};
use interlock_node::start_on;
use interlock_proto::v1::item_outcome::Outcome;
use interlock_proto::{intent_to_wire, position_to_wire, v1};
use interlock_store::{FatalHook, StoreOptions};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;

const DELAY: Duration = Duration::from_millis(5);
/// Approvals in one entry. They make it so large that a relay can tell its connection from that of the heartbeats.
const ITEMS: u64 = 200;
const LARGE_BYTES: usize = 12 * 1024;

/// Delays all requests. While `holds` is true, a connection that got a large request passes no answers.
async fn relay(caller: TcpStream, target: SocketAddr, holds: watch::Receiver<bool>) -> std::io::Result<()> {
    let node = TcpStream::connect(target).await?;
    caller.set_nodelay(true).and(node.set_nodelay(true))?;
    let ((mut from_caller, mut to_caller), (mut from_node, mut to_node)) =
        (caller.into_split(), node.into_split());
    let is_log = watch::Sender::new(false);
    let requests = async {
        let mut buffer = vec![0; 1 << 20];
        while let length @ 1.. = from_caller.read(&mut buffer).await? {
            is_log.send_modify(|is_log| *is_log |= length >= LARGE_BYTES);
            tokio::time::sleep(DELAY).await;
            to_node.write_all(&buffer[..length]).await?;
        }
        Ok(())
    };
    let answers = async {
        let (mut buffer, mut holds) = (vec![0; 1 << 16], holds);
        while let length @ 1.. = from_node.read(&mut buffer).await? {
            drop(holds.wait_for(|holds| !(*holds && *is_log.borrow())).await);
            to_caller.write_all(&buffer[..length]).await?;
        }
        Ok(())
    };
    tokio::select! { ended = requests => ended, ended = answers => ended }
}

/// Three nodes that reach each other only through relays.
struct Sites {
    cluster: Cluster,
    disks: [Arc<Gate>; 3],
    holds: watch::Sender<bool>,
}

impl Drop for Sites {
    /// A closed gate would keep the process from ending.
    fn drop(&mut self) {
        self.disks.iter().for_each(|gate| gate.set_closed(false));
    }
}

impl Sites {
    async fn start() -> Self {
        let (mut cluster, holds) = (Cluster::formatted(), watch::Sender::new(false));
        let mut overrides = Vec::new();
        for config in &cluster.configs {
            let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
            let (target, holds) = (config.listen.peers, holds.subscribe());
            let address = listener.local_addr().unwrap().to_string();
            overrides.push(PeerOverride { id: config.node_id, instead_of: target.to_string(), address });
            tokio::spawn(async move {
                while let Ok((caller, _)) = listener.accept().await {
                    tokio::spawn(relay(caller, target, holds.clone()));
                }
            });
        }
        let disks: [Arc<Gate>; 3] = Default::default();
        for (index, config) in cluster.configs.iter_mut().enumerate() {
            config.listen.http = Some(free_address());
            config.peer_override.clone_from(&overrides);
            config.failover.heartbeat_timeout_ms = 60_000;
            config.failover.session_grace_ms = 60_000;
            config.timing = Timing {
                heartbeat_interval_ms: 150,
                election_timeout_min_ms: 1500,
                election_timeout_max_ms: 3000,
            };
            let disk = Arc::new(GatedDisk::new(RealDisk, &disks[index]));
            let node = start_on(disk, StoreOptions::new(FatalHook::stop_process()), config.clone());
            cluster.nodes[index] = Some(node.await.unwrap());
        }
        Self { cluster, disks, holds }
    }

    /// Waits for two more messages without entries from the leader to a follower. Returns false if it no longer leads.
    async fn two_heartbeats(&self, leader: usize, follower: usize) -> bool {
        let before = messages(&page(&self.cluster, leader).await, follower + 1, "nothing");
        eventually("two heartbeats", async || {
            let page = page(&self.cluster, leader).await;
            let leads = page["interlock_is_leader"] == 1.0;
            (!leads || messages(&page, follower + 1, "nothing") >= before + 2.0).then_some(leads)
        })
        .await
    }

    /// `None`: the machine was so slow that a time limit ended a step.
    async fn approve_through_a_follower(&self, alpha: &Signer, epoch: u64, height: u64) -> Option<()> {
        let Self { cluster, disks, holds } = self;
        let leader = cluster.leader().await;
        let follower = (leader + 1) % 3;
        let item = |height| {
            let intent = Some(intent_to_wire(&prevote(height, 1, 100)));
            v1::ApproveItem { key_id: alpha.key.clone(), epoch, intent, further_key_ids: Vec::new() }
        };
        let request = v1::ApproveBatchRequest {
            cluster_id: cluster.id.0.to_vec(),
            incarnation: alpha.incarnation.clone(),
            items: (height + 1 - ITEMS..=height).map(item).collect(),
        };
        let read_key = || {
            let selector = Some(v1::get_key_request::Selector::KeyId(alpha.key.clone()));
            let mut guard = cluster.signer(leader, "alpha");
            tokio::spawn(async move { guard.get_key(v1::GetKeyRequest { selector }).await })
        };
        let applied = async |node| page(cluster, node).await["interlock_log_applied_index"];
        disks[leader].set_closed(true);
        // The leader also writes entries of its own. A follower may apply one that was synced before the gate closed.
        let before = applied(leader).await;
        (page(cluster, leader).await["interlock_log_last_index"] == before).then_some(())?;
        holds.send_replace(true);
        let (mut near, same) = (cluster.signer(follower, "alpha"), request.clone());
        let of_follower = tokio::spawn(async move { near.await_approvals(same).await });
        let mut distant = cluster.signer(leader, "alpha");
        let of_leader = tokio::spawn(async move { distant.approve_batch(request).await });
        let has_entry = async || page(cluster, follower).await["interlock_log_last_index"] > before;
        eventually("the entry at the follower", has_entry).await;
        self.two_heartbeats(leader, follower).await.then_some(())?;
        let is_early = applied(follower).await > before;
        (applied(leader).await == before).then_some(())?;
        assert!(!is_early, "the follower applied an entry that only it has synced");

        disks[leader].set_closed(false);
        let outcomes = of_follower.await.unwrap().ok()?.into_inner().outcomes;
        assert!(outcomes.iter().all(|item| matches!(item.outcome, Some(Outcome::Approved(_)))));
        // One trip was enough: no answer of a follower has reached the leader.
        (applied(leader).await == before).then_some(())?;
        assert!(page(cluster, follower).await["interlock_follower_commits_total"] > 0.0);

        let signed = Some(position_to_wire(Position { height, round: 0, step: Step::Prevote }));
        let health = v1::KeyHealth {
            key_id: alpha.key.clone(),
            fit: true,
            node_connected: true,
            signed,
            ..Default::default()
        };
        let heartbeat = v1::Heartbeat { sequence: height, keys: vec![health], ..Default::default() };
        let kind = Some(v1::session_request::Kind::Heartbeat(heartbeat));
        alpha.sessions[leader].0.send(v1::SessionRequest { kind }).await.unwrap();
        let early_read = read_key();
        self.two_heartbeats(leader, follower).await.then_some(())?;
        self.two_heartbeats(leader, follower).await.then_some(())?;
        holds.send_replace(false);
        assert_eq!(of_leader.await.unwrap().ok()?.into_inner().outcomes, outcomes);
        let early = early_read.await.unwrap().ok()?.into_inner().key.unwrap();
        let late = read_key().await.unwrap().ok()?.into_inner().key.unwrap();
        assert_eq!(late.state, "active", "the signature had an approval: {}", late.state_reason);
        assert_eq!(early, late, "a read at the leader has what a follower has approved");
        Some(())
    }
}

/// All nodes share one thread, so that the items of a call get into one entry.
#[tokio::test]
async fn a_follower_approves_one_trip_after_the_sync_of_the_leader_and_reads_at_the_leader_wait_for_that() {
    let sites = Sites::start().await;
    let key = add_key(&sites.cluster).await;
    let mut alpha = Signer::connect(&sites.cluster, "alpha", 1, &key).await;
    let epoch = alpha.wait_for_lease(1).await;
    let mut height = 0;
    eventually("approvals of a follower that the leader has not committed yet", async || {
        height += ITEMS;
        let done = sites.approve_through_a_follower(&alpha, epoch, height).await;
        sites.disks.iter().for_each(|gate| gate.set_closed(false));
        sites.holds.send_replace(false);
        done
    })
    .await;
}
