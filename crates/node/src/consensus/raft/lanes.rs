//! Keeps the channels to the peers open. A new connection needs two round trips before the first message. openraft
//! creates new clients for each election and each leader, which is exactly when no key can sign.
//!
//! Each peer has one channel for each kind of message, so a snapshot or a large append never delays a vote or a
//! heartbeat. An election needs two of these channels. Both ends open them when a node starts. The comparison of
//! states uses each of them every two seconds, which keeps them open under every leader.

use crate::consensus::raft::network::lazy_client;
use interlock_host::Mutex;
use interlock_proto::raft::raft_client::RaftClient;
use interlock_tls::TlsMaterial;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tonic::Status;
use tonic::transport::Channel;

/// The kind of messages in a channel.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Lane {
    /// Small and urgent messages: votes, heartbeats, introductions.
    Talk,
    Log,
    Snapshot,
}

/// The address of a peer, and the channel to it.
type PeerChannel = (String, RaftClient<Channel>);

/// All channels of this node to its peers. Clones share them.
#[derive(Clone)]
pub(crate) struct Lanes {
    tls: TlsMaterial,
    pub(super) patience: Duration,
    clients: Arc<Mutex<BTreeMap<(u64, Lane), PeerChannel>>>,
}

impl Lanes {
    /// If a peer does not answer, its connection is closed after three times `patience`. Otherwise, after a network
    /// failure, TCP would send nothing for as long again as the failure lasted.
    pub(crate) fn new(tls: TlsMaterial, patience: Duration) -> Self {
        Self { tls, patience, clients: Arc::default() }
    }

    /// Returns the channel to a peer at `address`. It connects at first use, and again after it was interrupted.
    pub(crate) fn client(
        &self,
        lane: Lane,
        target: u64,
        address: &str,
    ) -> Result<RaftClient<Channel>, Status> {
        let mut clients = self.clients.lock();
        if let Some((known, client)) = clients.get(&(target, lane))
            && known == address
        {
            return Ok(client.clone());
        }
        let client = lazy_client(&self.tls, target, address, self.patience)?;
        clients.insert((target, lane), (address.to_owned(), client.clone()));
        Ok(client)
    }
}
