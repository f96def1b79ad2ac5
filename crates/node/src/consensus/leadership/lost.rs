//! Replaces a leader that has ended or is cut off, without waiting for an election timeout (ADR 0055).
//!
//! A node has *lost* its leader if it gets no message of that leader, and a new connection to it fails. If a majority
//! has lost it, the voter with the newest log starts the election of a transfer. Invariant: the questions change no
//! vote and no lease, so a leader stays unless a majority has just lost it. Raft alone decides who wins.

use super::Leadership;
use crate::consensus::membership::is_majority;
use crate::consensus::raft::{PeerAsker, PeerNetwork};
use futures::future::{join, join_all};
use interlock_store::{LogId, Membership, Raft, TypeConfig, Vote};
use openraft::Instant as _;
use openraft::async_runtime::WatchReceiver as _;
use openraft::errors::Fatal;
use openraft::raft::{TransferLeaderRequest, VoteRequest, VoteResponse};
use std::time::Duration;
use tokio::time::{sleep, timeout};

/// A virtual machine that is paused for a moment accepts no connection either. With default settings, a shorter
/// silence causes no ordinary election.
const SILENCE_MIN: Duration = Duration::from_millis(400);

/// Whom a node follows, and how far its log is.
struct Following {
    vote: Vote,
    last_log: Option<LogId>,
    members: Membership,
}

impl Following {
    /// Asks the core, because the metrics show only what is on disk.
    async fn read(raft: &Raft) -> Result<Self, Fatal<TypeConfig>> {
        raft.with_raft_state(|state| Self {
            vote: *state.vote_ref(),
            last_log: state.log_ids.last().copied(),
            members: state.membership_state.effective().membership().clone(),
        })
        .await
    }

    fn leader(&self) -> u64 {
        self.vote.leader_id.node_id
    }
}

/// A voter that has lost the leader. The greatest one has the newest log, so each other one can vote for it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Orphan {
    pub(super) last_log: Option<LogId>,
    pub(super) node_id: u64,
}

/// The one voter that starts an election. Two elections at once can end each other.
pub(super) fn successor(orphans: &[Orphan], members: &Membership) -> Option<u64> {
    let node_ids = orphans.iter().map(|orphan| orphan.node_id).collect();
    let greatest = orphans.iter().max()?;
    is_majority(members, &node_ids).then_some(greatest.node_id)
}

/// After this time, the followers no longer hold on to a silent leader, and an ordinary election is near.
fn patience(raft: &Raft) -> Duration {
    Duration::from_millis(raft.config().election_timeout_max)
}

/// How long a leader with an open stream must be silent before it is lost.
struct SilenceLimit {
    until_probe: Duration,
    /// The wait for a new connection. With the recommended settings, it is at least two round trips.
    for_probe: Duration,
}

impl SilenceLimit {
    fn of(raft: &Raft) -> Self {
        let total = patience(raft).max(SILENCE_MIN);
        Self { until_probe: total * 2 / 3, for_probe: total / 3 }
    }
}

/// The time until the leader counts as silent, if it sends nothing more. Zero: it is silent, or there is none.
pub(super) fn until_silent(raft: &Raft) -> Duration {
    let contact = raft.metrics().borrow_watched().last_leader_contact;
    contact.map_or(Duration::ZERO, |at| SilenceLimit::of(raft).until_probe.saturating_sub(at.elapsed()))
}

/// Returns after `first` at the earliest.
async fn wait_for_silence(raft: &Raft, first: Duration) {
    let mut pause = first;
    while !pause.is_zero() {
        sleep(pause).await;
        pause = until_silent(raft);
    }
}

fn hears(raft: &Raft, asker: &PeerAsker, leader: u64) -> bool {
    asker.peers.streams.has_any(leader) && !until_silent(raft).is_zero()
}

/// Whether this node loses its leader soon. The end of a process does not reach all nodes at the same time.
async fn loses_leader(raft: &Raft, asker: &PeerAsker, following: &Following) -> bool {
    let (leader, streams) = (following.leader(), &asker.peers.streams);
    let Some(node) = following.members.get_node(&leader) else { return false };
    if !following.vote.committed || leader == asker.peers.local.node_id {
        return false;
    }

    let is_lost = async {
        tokio::select! {
            biased;
            () = streams.wait_for_none(leader) => {}
            () = wait_for_silence(raft, until_silent(raft)) => {}
        }

        // The kernel of a busy leader still accepts connections. So does a proxy in front of one that has ended.
        let is_unreachable = !asker.machine_accepts(leader, node, SilenceLimit::of(raft).for_probe).await
            || !streams.has_any(leader) && asker.cannot_connect(leader, node).await;
        is_unreachable && !hears(raft, asker, leader)
    };
    timeout(patience(raft), is_lost).await.unwrap_or(false)
}

/// Answers a peer that has lost the leader of `vote`. "Granted" means that this node has lost it too.
pub(crate) async fn answer_lost(
    raft: &Raft,
    asker: &PeerAsker,
    vote: Vote,
) -> Result<VoteResponse<TypeConfig>, Fatal<TypeConfig>> {
    let before = Following::read(raft).await?;
    let is_lost = before.vote == vote && loses_leader(raft, asker, &before).await;

    // The last entries of the leader may have arrived meanwhile.
    let now = Following::read(raft).await?;
    Ok(VoteResponse::new(now.vote, now.last_log, is_lost && now.vote == vote))
}

/// The other voters that have lost the leader too. A node of release 0.4.0 does not know the question, and is none.
async fn other_orphans(raft: &Raft, network: &PeerNetwork, following: &Following) -> Vec<Orphan> {
    let Following { vote, last_log, members } = following;
    let is_other = |id: &u64| *id != following.leader() && *id != network.peers.local.node_id;

    let answers = members.voter_ids().filter(is_other).map(async |node_id| {
        let mut peer = network.dial(node_id, members.get_node(&node_id)?);
        let answer = peer.leader_lost(&VoteRequest::new(*vote, *last_log), patience(raft)).await.ok()?;
        answer.vote_granted.then_some(Orphan { last_log: answer.last_log_id, node_id })
    });
    join_all(answers).await.into_iter().flatten().collect()
}

impl Leadership {
    /// Runs until openraft has stopped. On a leader, it sleeps while no stream opens.
    pub(crate) async fn replace_lost_leaders(self, asker: PeerAsker, network: PeerNetwork) -> String {
        let mut changes = network.peers.streams.changes();
        loop {
            let has_streams = !changes.borrow().is_empty();
            tokio::select! {
                biased;
                // `network` has the sender, so this does not fail.
                _ = changes.changed() => {}
                () = wait_for_silence(&self.raft, SilenceLimit::of(&self.raft).until_probe), if has_streams => {}
            }
            if let Err(error) = self.replace_if_lost(&asker, &network).await {
                return format!("consensus stopped: {error}");
            }
        }
    }

    pub(super) async fn replace_if_lost(
        &self,
        asker: &PeerAsker,
        network: &PeerNetwork,
    ) -> Result<(), Fatal<TypeConfig>> {
        let (raft, node_id) = (&self.raft, network.peers.local.node_id);
        let following = Following::read(raft).await?;
        let hears_leader = || hears(raft, asker, following.leader());
        let is_voter = following.members.voter_ids().any(|voter| voter == node_id);
        if !is_voter || !following.vote.committed || following.leader() == node_id || hears_leader() {
            return Ok(());
        }

        let own_check = async {
            let is_lost = loses_leader(raft, asker, &following).await;
            if is_lost {
                self.expect_takeover(following.vote.leader_id.term);
            }
            is_lost
        };
        let (is_lost, mut orphans) = join(own_check, other_orphans(raft, network, &following)).await;
        orphans.push(Orphan { last_log: following.last_log, node_id });
        if !is_lost || hears_leader() || successor(&orphans, &following.members) != Some(node_id) {
            return Ok(());
        }

        tracing::info!(leader = following.leader(), "a majority has lost the leader: starting an election");
        // openraft does nothing if this node has another vote by now.
        let transfer = TransferLeaderRequest::new(following.vote, node_id, following.last_log);
        raft.handle_transfer_leader(transfer).await.map(drop)
    }
}
