//! What this node tells its peers about its data, what it remembers of theirs, and which peers it accepts.
//!
//! Invariant: no message of a peer reaches openraft before [`Peers::accept_presence`] has accepted the peer's
//! data. This node sends no message of openraft before its own data is admitted.

use crate::common::old_release;
use crate::config::PeerOverride;
use crate::consensus::membership::{Steady, highest_id};
use crate::consensus::raft::admission::Admission;
use crate::consensus::raft::quorum_loss::QuorumLoss;
use crate::consensus::raft::streams::Streams;
use crate::consensus::raft::syncs::SyncNotices;
use crate::consensus::raft::{Addresses, LocalNode, wire};
use interlock_health::Problem;
use interlock_host::Mutex;
use interlock_proto::raft as proto;
use interlock_store::{DiskError, Flushed, Membership, PeerBook, PeerMark, PeerRefused};
use interlock_telemetry::metrics::Counter;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::{Duration, Instant};
use tonic::metadata::MetadataValue;
use tonic::{Code, Response, Status};

/// This header marks an answer that refuses the caller's data: this node remembers other data of it.
const REFUSED_KEY: &str = "interlock-refused";

/// A signer that has waited for an approval here is expected again for this long. That is several long blocks.
const AWAITED_FOR: Duration = Duration::from_secs(60);

/// Used for both received and sent requests.
pub(crate) struct Peers {
    pub(crate) local: LocalNode,
    pub(crate) admission: Admission,
    pub(crate) steady: Steady,
    pub(crate) addresses: Addresses,
    pub(super) quorum_loss: QuorumLoss,
    pub(crate) streams: Streams,
    pub(crate) sync_notices: Arc<SyncNotices>,
    /// Commits that this node concluded before its leader announced them.
    pub(crate) concluded: Counter,
    /// Whether the newest entries came with the notice of a sync. The leader sends these only to distant followers.
    pub(crate) is_distant: AtomicBool,
    awaited_at: Mutex<Option<Instant>>,
    pub(crate) flushed: Flushed,
    pub(crate) book: PeerBook,
    pub(crate) health: Mutex<BTreeMap<u64, PeerHealth>>,
    refusals: Mutex<BTreeMap<u64, proto::Refusal>>,
    /// Of each peer, the newest process that was asked for its release.
    releases: Mutex<BTreeMap<u64, PeerRelease>>,
    members: Mutex<Members>,
}

/// What a peer said about itself in its last answer.
pub(crate) struct PeerHealth {
    /// Empty: not configured.
    pub(crate) region: String,
    pub(crate) problems: Vec<Problem>,
}

#[derive(Clone, Copy)]
struct PeerRelease {
    run: u64,
    newest_rules: u32,
}

/// The newest committed members that this node knows. Before it knows any, no node counts as removed.
#[derive(Default)]
struct Members {
    ids: BTreeSet<u64>,
    /// The highest ID that any member ever had. No ID is used twice.
    highest_id: u64,
}

impl Peers {
    pub(crate) fn new(local: LocalNode, flushed: Flushed, book: PeerBook, steady: Steady) -> Self {
        Self {
            local,
            admission: Admission::default(),
            steady,
            addresses: Addresses::default(),
            quorum_loss: QuorumLoss::default(),
            streams: Streams::default(),
            sync_notices: Arc::default(),
            concluded: Counter::default(),
            is_distant: AtomicBool::new(false),
            awaited_at: Mutex::default(),
            flushed,
            book,
            health: Mutex::default(),
            refusals: Mutex::default(),
            releases: Mutex::default(),
            members: Mutex::default(),
        }
    }

    pub(crate) fn with_overrides(self, overrides: &[PeerOverride]) -> Self {
        Self { addresses: Addresses::new(overrides.to_vec()), ..self }
    }

    /// Notes that a signer needs approvals from this node as early as possible.
    pub(crate) fn await_approvals(&self) {
        *self.awaited_at.lock() = Some(Instant::now());
    }

    pub(super) fn approvals_can_wait(&self) -> bool {
        self.awaited_at.lock().is_none_or(|at| at.elapsed() > AWAITED_FOR)
    }

    /// Describes the data of this process, and how far it is on disk.
    pub(crate) fn presence(&self) -> proto::Presence {
        proto::Presence {
            incarnation: self.local.incarnation.to_vec(),
            run: self.local.run,
            opened: Some(wire::mark_to_wire(self.flushed.opened())),
            flushed: Some(wire::mark_to_wire(self.flushed.now())),
        }
    }

    pub(crate) fn sender(&self, target: u64) -> proto::Sender {
        proto::Sender {
            cluster_id: self.local.cluster.0.to_vec(),
            node_id: self.local.node_id,
            target,
            founders: self.local.founders,
            presence: Some(self.presence()),
            refusal: self.refusals.lock().get(&target).cloned(),
        }
    }

    /// Accepts a peer's description of its data, or returns why the peer is refused. The requests and answers of a
    /// refused peer are ignored.
    pub(crate) fn accept_presence(
        &self,
        node_id: u64,
        presence: Option<&proto::Presence>,
    ) -> Result<(), Status> {
        let presence = wire::presence_from_wire(presence)?;
        // This process probes its own address. It is not its own peer.
        if (presence.run, presence.incarnation.to_be_bytes()) == (self.local.run, self.local.incarnation)
            && node_id == self.local.node_id
        {
            return Ok(());
        }
        // Unlike a refusal of its data, this does not stop the peer. Otherwise one upgraded node would stop an old
        // cluster.
        if let Some(newest_rules) = self.newest_rules(node_id, presence.run) {
            old_release::check_peer(node_id, newest_rules)?;
        }
        let Err(refused) = self.book.hear(node_id, &presence) else {
            self.refusals.lock().remove(&node_id);
            return Ok(());
        };
        let refusal = proto::Refusal { run: presence.run, reason: refused.to_string() };
        if matches!(refused, PeerRefused::Full { .. } | PeerRefused::Disk { .. }) {
            tracing::error!(node_id, "{refused}");
            return Err(Status::failed_precondition(refusal.reason));
        }
        let known = self.refusals.lock().insert(node_id, refusal.clone());
        if known.as_ref() != Some(&refusal) {
            tracing::error!(node_id, "{refused}");
        }
        Err(refused_status(&refusal.reason))
    }

    /// The newest rule version that this process of a peer knows. `None`: it has not told that yet.
    pub(super) fn newest_rules(&self, node_id: u64, run: u64) -> Option<u32> {
        let release = self.releases.lock().get(&node_id).copied()?;
        (release.run == run).then_some(release.newest_rules)
    }

    /// If the release is too old, this and each later message of that process is refused.
    pub(super) fn accept_release(
        &self,
        node_id: u64,
        known: &proto::KnownRulesResponse,
    ) -> Result<(), Status> {
        let run = wire::presence_from_wire(known.presence.as_ref())?.run;
        self.releases.lock().insert(node_id, PeerRelease { run, newest_rules: known.newest });
        old_release::check_peer(node_id, known.newest)
            .inspect_err(|refusal| tracing::error!("{}", refusal.message()))
    }

    /// Stops this node if the peer refuses exactly this process.
    pub(crate) fn stop_if_refused(&self, refusal: Option<&proto::Refusal>) -> Result<(), Status> {
        match refusal {
            Some(refusal) if refusal.run == self.local.run => {
                self.admission.refuse(&refusal.reason);
                self.admission.check()
            }
            _ => Ok(()),
        }
    }

    /// Unwraps the answer of a peer. If it refuses this node, the node stops.
    pub(crate) fn answer<T>(&self, answer: Result<Response<T>, Status>) -> Result<T, Status> {
        answer.map(Response::into_inner).inspect_err(|status| self.stop_if_answer_refuses(status))
    }

    /// Stops this node if the answer refuses it.
    pub(crate) fn stop_if_answer_refuses(&self, status: &Status) {
        if status.code() == Code::FailedPrecondition && status.metadata().contains_key(REFUSED_KEY) {
            self.admission.refuse(status.message());
        }
    }

    /// How far the data of each peer has come, as this node remembers it.
    pub(crate) fn marks(&self) -> Vec<proto::PeerMark> {
        self.book.marks().into_iter().map(|(node_id, peer)| wire::peer_mark_to_wire(node_id, &peer)).collect()
    }

    /// Stores what a peer remembers about the data of the others, and checks what it remembers about this node.
    pub(crate) fn learn(&self, marks: &[proto::PeerMark]) -> Result<(), Status> {
        for reported in marks {
            let peer = wire::peer_mark_from_wire(reported)?;
            if reported.node_id == self.local.node_id {
                self.check_own_mark(&peer)?;
            } else if let Err(refused) = self.book.learn(reported.node_id, peer) {
                // This report is about another node, so the peer that sent it is still accepted.
                tracing::warn!(node_id = reported.node_id, "{refused}");
            }
        }
        Ok(())
    }

    /// Stops this node if a peer remembers other or newer data of it.
    fn check_own_mark(&self, reported: &PeerMark) -> Result<(), Status> {
        let node_id = self.local.node_id;
        let found = u128::from_be_bytes(self.local.incarnation);
        let opened = self.flushed.opened();
        let refused = if reported.incarnation != found {
            PeerRefused::OtherData { node_id, known: reported.incarnation, found }
        } else if reported.run != self.local.run && reported.mark > opened {
            PeerRefused::RolledBack { node_id, known: reported.mark, found: opened }
        } else {
            return Ok(());
        };
        self.admission.refuse(&refused.to_string());
        self.admission.check()
    }

    /// Writes the marks to disk. This call blocks.
    pub(crate) fn save(&self) -> Result<(), DiskError> {
        self.book.save()
    }

    /// Whether a node is a former member. Its certificate may still be valid, and may have been stolen.
    pub(crate) fn is_removed(&self, node_id: u64) -> bool {
        let members = self.members.lock();
        node_id <= members.highest_id && !members.ids.contains(&node_id)
    }

    /// Stores the committed members and their leader.
    pub(crate) fn set_members(&self, membership: &Membership, leader: Option<u64>) {
        let ids = membership.nodes().map(|(id, _)| *id).chain(leader).collect();
        *self.members.lock() = Members { ids, highest_id: highest_id(membership) };
    }
}

fn refused_status(reason: &str) -> Status {
    let mut status = Status::failed_precondition(reason);
    status.metadata_mut().insert(REFUSED_KEY, MetadataValue::from_static("data"));
    status
}
