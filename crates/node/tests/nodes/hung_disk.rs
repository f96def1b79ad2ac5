//! A node's disk neither answers nor fails.

use crate::links::listed;
use crate::support::signer::committed;
use crate::support::{Cluster, eventually};
use interlock_disk::RealDisk;
use interlock_disk::sim::{Gate, GatedDisk};
use interlock_node::start_on;
use interlock_proto::v1;
use interlock_store::{FatalHook, StoreOptions};
use std::sync::Arc;

/// Opens the gates even if the test fails. A closed gate would keep the process from ending.
struct Gates([Arc<Gate>; 3]);

impl Drop for Gates {
    fn drop(&mut self) {
        self.0.iter().for_each(|gate| gate.set_closed(false));
    }
}

async fn gated_cluster() -> (Cluster, Gates) {
    let mut cluster = Cluster::formatted();
    let gates = Gates(Default::default());
    for (index, gate) in gates.0.iter().enumerate() {
        let (disk, options) = (GatedDisk::new(RealDisk, gate), StoreOptions::new(FatalHook::stop_process()));
        let node = start_on(Arc::new(disk), options, cluster.configs[index].clone());
        cluster.nodes[index] = Some(node.await.unwrap());
    }
    (cluster, gates)
}

/// The approval rules refuse this request, but it is still an entry in the log.
fn any_entry(cluster: &Cluster) -> v1::ReleaseRequest {
    v1::ReleaseRequest {
        cluster_id: cluster.id.0.to_vec(),
        key_id: vec![1; 32],
        incarnation: vec![1; 16],
        epoch: 1,
        give_back: None,
    }
}

/// Bug: the other voters commit without this disk until its queue is full. After that, nothing was committed.
/// Heartbeats do not need the disk, so no other node was elected.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_whose_disk_hangs_gives_way() {
    let (mut cluster, gates) = gated_cluster().await;
    let stuck = cluster.leader().await;
    let others = [(stuck + 1) % 3, (stuck + 2) % 3];
    let request = any_entry(&cluster);
    gates.0[stuck].set_closed(true);
    committed(async || cluster.signer(stuck, "alpha").release(request.clone()).await).await;
    let leader = eventually("another leader", async || {
        let leader = cluster.leader_of(&others).await;
        (leader != stuck).then_some(leader)
    })
    .await;
    committed(async || cluster.signer(leader, "alpha").release(request.clone()).await).await;
    gates.0[stuck].set_closed(false);
    for index in 0..3 {
        cluster.stop(index).await;
    }
}

/// Transfers, maintenance and changes of members rely on the voters that answer.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_follower_whose_disk_hangs_counts_as_unreachable_until_it_syncs_again() {
    let (cluster, gates) = gated_cluster().await;
    let leader = cluster.leader().await;
    let stuck = (leader + 1) % 3;
    let others = [leader, (leader + 2) % 3];
    let answers = async || {
        let members = listed(&cluster, cluster.leader_of(&others).await).await?;
        Some(members[stuck].silent_ms.is_some_and(|silent_ms| silent_ms < 2000))
    };
    eventually("a follower that answers", async || answers().await?.then_some(())).await;

    gates.0[stuck].set_closed(true);
    committed(async || {
        let leader = cluster.leader_of(&others).await;
        cluster.signer(leader, "alpha").release(any_entry(&cluster)).await
    })
    .await;
    eventually("an unreachable follower", async || (!answers().await?).then_some(())).await;

    gates.0[stuck].set_closed(false);
    eventually("a follower that answers again", async || answers().await?.then_some(())).await;
}
