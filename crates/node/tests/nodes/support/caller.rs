//! A signer process without a session, like an agent with an identity lease. It acquires, renews and releases.

use super::signer::committed;
use super::{Cluster, eventually};
use interlock_proto::{not_committed_of, v1};
use std::time::{Duration, Instant};

/// One process. It is alive while the test calls its renewals.
pub(crate) struct Caller {
    pub(crate) name: &'static str,
    pub(crate) key: Vec<u8>,
}

impl Caller {
    pub(crate) fn new(name: &'static str, key: &[u8]) -> Self {
        Self { name, key: key.to_vec() }
    }

    fn incarnation(&self) -> Vec<u8> {
        vec![self.name.as_bytes()[0]; 16]
    }

    /// Takes the lease and returns its epoch.
    pub(crate) async fn acquire(&self, cluster: &Cluster, expected_epoch: u64) -> u64 {
        let (cluster_id, key_id) = (cluster.id.0.to_vec(), self.key.clone());
        let request =
            v1::AcquireRequest { cluster_id, key_id, incarnation: self.incarnation(), expected_epoch };
        let answer = committed(async || {
            let leader = cluster.leader().await;
            cluster.signer(leader, self.name).acquire(request.clone()).await
        });
        match answer.await.outcome.unwrap() {
            v1::acquire_response::Outcome::Lease(lease) => lease.epoch,
            v1::acquire_response::Outcome::Denied(denied) => panic!("{denied:?}"),
        }
    }

    pub(crate) async fn release(&self, cluster: &Cluster, epoch: u64) {
        let (cluster_id, key_id) = (cluster.id.0.to_vec(), self.key.clone());
        let (incarnation, give_back) = (self.incarnation(), None);
        let request = v1::ReleaseRequest { cluster_id, key_id, incarnation, epoch, give_back };
        let answer = committed(async || {
            let leader = cluster.leader().await;
            cluster.signer(leader, self.name).release(request.clone()).await
        });
        let outcome = answer.await.outcome.unwrap();
        assert!(matches!(outcome, v1::release_response::Outcome::Done(_)), "{outcome:?}");
    }

    pub(crate) fn renewal(&self, cluster: &Cluster) -> v1::RenewRequest {
        let health = v1::KeyHealth { fit: true, node_connected: true, ..v1::KeyHealth::default() };
        v1::RenewRequest {
            cluster_id: cluster.id.0.to_vec(),
            key_id: self.key.clone(),
            incarnation: self.incarnation(),
            health: Some(health),
            ..v1::RenewRequest::default()
        }
    }

    /// Sends a renewal only to this node, even if it is not the leader. Returns whether it was confirmed.
    pub(crate) async fn renew_at(&self, cluster: &Cluster, node: usize) -> bool {
        cluster.signer(node, self.name).renew(self.renewal(cluster)).await.is_ok()
    }

    /// Sends one renewal. Returns when it was sent, and the answer.
    pub(crate) async fn renew(&self, cluster: &Cluster) -> (Instant, v1::RenewResponse) {
        let request = self.renewal(cluster);
        eventually("a renewal", async || {
            let leader = cluster.leader().await;
            let mut guard = cluster.signer(leader, self.name);
            let sent = Instant::now();
            match guard.renew(request.clone()).await {
                Ok(response) => Some((sent, response.into_inner())),
                Err(status) if not_committed_of(&status).is_some() => None,
                Err(status) => panic!("{status}"),
            }
        })
        .await
    }

    /// The holder of the lease, from the answer to a renewal.
    pub(crate) async fn holder(&self, cluster: &Cluster) -> Option<String> {
        self.renew(cluster).await.1.lease.unwrap().holder.map(|holder| holder.signer)
    }

    /// Renews for this time. Returns the holder at the end.
    pub(crate) async fn renew_for(&self, cluster: &Cluster, span: Duration) -> Option<String> {
        let end = Instant::now() + span;
        loop {
            let holder = self.holder(cluster).await;
            if Instant::now() >= end {
                return holder;
            }
        }
    }

    /// Renews until this process has the lease. Returns when it learned of that.
    pub(crate) async fn until_it_holds(&self, cluster: &Cluster) -> Instant {
        eventually("the lease", async || {
            let holder = self.holder(cluster).await;
            (holder.as_deref() == Some(self.name)).then(Instant::now)
        })
        .await
    }
}
