//! Background tasks of Raft: admission, addresses, the marks of the peers, and the size of the log.

use crate::config::Storage;
use crate::consensus::raft::admission::ask_peers;
use crate::consensus::raft::{JOINED_LATER, PeerNetwork, Peers, Roles};
use interlock_store::{LogStore, Raft, StateHandle, StoredMembership};
use openraft::async_runtime::WatchReceiver;
use std::sync::Arc;
use std::time::Duration;

/// Pause between two writes of the peers' marks. Each write costs two fsyncs.
const SAVE_EVERY: Duration = Duration::from_secs(5);

/// Longest pause before this node reads the members again.
const LOOK_EVERY: Duration = Duration::from_secs(1);

/// Waits until this node is admitted by the newest members that it knows. These come from its log, or from a peer that
/// reports newer ones.
pub(crate) async fn join(network: PeerNetwork, raft: Raft) -> String {
    // Ask openraft itself. Its metrics come later, and would at first contain no members to ask.
    let seen =
        raft.with_raft_state(|state| StoredMembership::clone(state.membership_state.effective())).await;
    let members = match seen {
        Ok(members) => members,
        Err(error) => return format!("consensus stopped: {error}"),
    };
    let peers = &network.peers;
    let local = peers.local;
    if local.founders != JOINED_LATER && members.nodes().next().is_none() {
        return "the cluster was founded with members, and consensus knows none".to_owned();
    }
    let ask = |members| ask_peers(Arc::clone(peers), members, |id, node| network.dial(id, node));
    peers.admission.ask_newest(members, ask).await;
    std::future::pending().await
}

/// Keeps the addresses of the peers up to date, and the list of committed members. Removed nodes are refused.
pub(crate) async fn follow_members(peers: Arc<Peers>, mut roles: Roles, state: StateHandle) -> String {
    loop {
        let members = roles.borrow().membership_config.membership().clone();
        let addresses = members.nodes().map(|(id, node)| (*id, node.peer_address.clone())).collect();
        peers.addresses.set(addresses);
        // A removed leader still transfers its leadership. Until then it must stay accepted.
        let leader = roles.borrow().current_leader;
        peers.set_members(state.read(|applied| applied.membership.clone()).membership(), leader);
        // The roles do not change when a membership is applied, so look again after a while.
        if let Ok(Err(_)) = tokio::time::timeout(LOOK_EVERY, roles.changed()).await {
            return "consensus stopped".to_owned();
        }
    }
}

/// Regularly writes the peers' marks to disk.
pub(crate) async fn save_marks(peers: Arc<Peers>) -> String {
    loop {
        tokio::time::sleep(SAVE_EVERY).await;
        let saving = Arc::clone(&peers);
        match interlock_host::blocking(move || saving.save()).await {
            Ok(Ok(())) => {}
            // The marks stay in memory. They are written when the disk has space again.
            Ok(Err(error)) if error.is_only_full() => {
                tracing::warn!(%error, "not writing the list of peers now")
            }
            Ok(Err(error)) => return format!("cannot write the list of peers: {error}"),
            Err(error) => return format!("cannot write the list of peers: {error}"),
        }
    }
}

/// Takes snapshots and removes entries by their bytes. openraft only counts entries, and one can have thousands of
/// approvals. An operator who has raised `keep_entries` gets them all.
pub(crate) async fn limit_log(raft: Raft, log: LogStore, storage: Storage) -> String {
    let bytes_max = usize::from(storage.snapshot_every_mib.get()).saturating_mul(1024 * 1024);
    let may_purge = storage.keep_entries <= Storage::default().keep_entries;
    loop {
        tokio::time::sleep(LOOK_EVERY).await;
        let Some(index) = log.index_before(bytes_max) else { continue };
        let snapshot = raft.metrics().borrow_watched().snapshot;

        // openraft removes no entry that its snapshot lacks.
        let mut triggered = if may_purge { raft.trigger().purge_log(index).await } else { Ok(()) };
        if snapshot.is_none_or(|last| last.index < index) {
            triggered = raft.trigger().snapshot().await;
        }
        if let Err(error) = triggered {
            return format!("consensus stopped: {error}");
        }
    }
}
