//! The state of the small world, its limits, and the Raft log.

use super::clause::Clause;
use crate::setting::{holder, reason};
use crate::world::Who;
use crate::worlds::Size;
use interlock_core::generic::GenericRecord;
use interlock_core::identity::{Gate, Move, Receipt};
use interlock_core::{
    Action, ChainId, ChainIdentity, Epoch, Grounds, Holder, KeyId, KeyName, KeyRecord, KeyState, Policy,
    PublicKey, Watermark,
};
use std::time::Duration;

/// How far each clock advances per tick, in ms. The ratio is the limit that the protocol assumes.
const HOLDER_TICK_MS: u64 = 4_000;
const LEADER_TICK_MS: u64 = 5_000;
/// The leaders' clocks at the start. They start late enough for any earlier wait to be over.
const LEADER_START_MS: u64 = 1_000_000;

/// The one key.
pub(super) const KEY: KeyId = KeyId([1; 32]);

/// The size of the world.
#[derive(Clone, Debug)]
pub struct IdentitySetting {
    /// Time to live of a lease, in ticks of the holder's clock.
    pub ttl_ticks: u64,
    /// Number of ticks until the world ends.
    pub ticks: u64,
    /// Most renewals of the first holder. The second one sends one.
    pub renewals: u8,
    /// Elections after the first.
    pub elections: u8,
    /// Most moves that leaders admit.
    pub moves: u8,
    /// Releases.
    pub releases: u8,
    /// What is left out.
    pub without: Option<Clause>,
}

impl IdentitySetting {
    /// The world that tests check with each change.
    #[must_use]
    pub fn small() -> Self {
        Self { ttl_ticks: 2, ticks: 4, renewals: 2, elections: 1, moves: 1, releases: 0, without: None }
    }

    /// All worlds of this size.
    #[must_use]
    pub fn all(size: Size) -> Vec<Self> {
        let released = Self { ticks: 3, elections: 0, moves: 2, releases: 1, ..Self::small() };
        match size {
            Size::Small => vec![Self::small(), released],
            Size::Large => vec![
                Self { elections: 2, ..Self::small() },
                Self { ticks: 5, ..Self::small() },
                Self { elections: 1, ..released },
            ],
        }
    }

    /// All limits of the world in one line.
    #[must_use]
    pub fn bounds(&self) -> String {
        let Self { ttl_ticks, ticks, renewals, elections, moves, releases, without: _ } = self;
        format!(
            "nodes: 2, holders: 2, ticks: {ticks}, a lease lives {ttl_ticks} ticks; at most: \
             renewals {renewals} and 1, elections {elections}, moves {moves}, releases {releases}"
        )
    }

    pub(super) fn lacks(&self, clause: Clause) -> bool {
        self.without == Some(clause)
    }

    pub(super) fn ttl(&self) -> Duration {
        Duration::from_millis(self.ttl_ticks * HOLDER_TICK_MS)
    }

    /// The record of the key with this lease.
    pub(super) fn record(&self, lease: Lease) -> KeyRecord {
        let chain = ChainIdentity::Generic(ChainId::parse("sol").expect("a valid name"));
        let lease_ttl_ms = u32::try_from(self.ttl().as_millis()).ok();
        KeyRecord {
            name: KeyName::parse("val").expect("a valid name"),
            watermark: Watermark::Generic(GenericRecord::default()),
            chain: chain.into(),
            public_key: PublicKey::new(&[1]).expect("one byte is enough"),
            state: KeyState::Active,
            policy: Policy { lease_ttl_ms, ..Policy::default() },
            signers: [agent(0).signer, agent(1).signer].into(),
            epoch: Epoch(lease.epoch.into()),
            holder: lease.holder.map(agent),
            version: 1,
            window_height: None,
            automation_paused: None,
            unused: None,
            removed_version: None,
            old_history: None,
            shares: None,
            is_starting: false,
            freezes_by_default: false,
            explained_height: None,
            freeze_note: None,
            team_name: None,
            wait_skipped_version: None,
            primary: None,
        }
    }
}

/// A process that may hold the lease.
pub(super) fn agent(number: u8) -> Holder {
    holder(Who { signer: number, incarnation: 1 })
}

/// The holder of the lease, according to a log.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub(super) struct Lease {
    pub(super) epoch: u8,
    pub(super) holder: Option<u8>,
}

/// What the log carries.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub(super) enum Change {
    Handover { expected: u8, to: u8 },
    Release { by: u8, epoch: u8 },
}

impl Change {
    /// R21, R23, R25, R26.
    pub(super) fn apply(self, lease: Lease) -> Lease {
        match self {
            Self::Handover { expected, to } if expected == lease.epoch && lease.holder != Some(to) => {
                Lease { epoch: expected + 1, holder: Some(to) }
            }
            Self::Release { by, epoch } if (epoch, Some(by)) == (lease.epoch, lease.holder) => {
                Lease { holder: None, ..lease }
            }
            _ => lease,
        }
    }

    pub(super) fn handover(expected: u8, to: u8, grounds: Grounds) -> Action {
        let (expected_epoch, to) = (Epoch(expected.into()), agent(to));
        Action::Handover { expected_epoch, to, reason: reason(), grounds: Some(grounds), cause: None }
    }
}

/// A guard node.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Default)]
pub(super) struct Node {
    /// The term in which it assumes to be the leader. A node never learns that it has lost its leadership. That allows
    /// everything that an informed node could do, and more.
    pub(super) leads: Option<u8>,
    pub(super) applied: Option<Lease>,
    pub(super) gate: Gate,
}

/// A change that a leader has decided but not appended yet.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(super) struct Staged {
    pub(super) node: u8,
    pub(super) change: Change,
    pub(super) moved: Option<Move>,
}

/// An uncommitted entry.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(super) struct Entry {
    /// The term of the leader whose log contains it: the one that appended it, or a later one that took it over.
    pub(super) term: u8,
    /// The term in which a leader appended it.
    pub(super) appended_in: u8,
    pub(super) node: u8,
    pub(super) change: Change,
    pub(super) moved: Option<Move>,
}

/// A renewal that has not arrived: when it was sent in ticks, by which holder, and with which epoch.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub(super) struct Renewal {
    pub(super) sent: u64,
    pub(super) by: u8,
}

/// A renewal that a leader has noted.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(super) struct Read {
    pub(super) node: u8,
    pub(super) term: u8,
    pub(super) renewal: Renewal,
    pub(super) epoch: u8,
    pub(super) receipt: Receipt,
    pub(super) confirmed: bool,
}

/// A holder.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Default)]
pub(super) struct Agent {
    /// Until when its node runs, by its own clock. If the node is stopped, this is in the past.
    pub(super) runs_until: Duration,
    /// Whether it has released its lease. Then no late answer allows it to run.
    pub(super) released: bool,
    pub(super) renewals: u8,
}

/// One state.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(super) struct World {
    pub(super) tick: u64,
    /// The newest term. The next fields are its leader, and whether its first entry is committed.
    pub(super) newest: u8,
    pub(super) leader: u8,
    pub(super) established: bool,
    pub(super) committed: Lease,
    pub(super) nodes: [Node; 2],
    pub(super) staged: Vec<Staged>,
    pub(super) log: Vec<Entry>,
    pub(super) renewals: Vec<Renewal>,
    pub(super) reads: Vec<Read>,
    /// Acknowledgements that have not arrived yet.
    pub(super) answers: Vec<Renewal>,
    pub(super) agents: [Agent; 2],
    pub(super) moves: u8,
    pub(super) releases: u8,
}

impl World {
    /// Holder 0 has the lease but is not running yet. Node 0 is the leader.
    pub(super) fn start() -> Self {
        let committed = Lease { epoch: 1, holder: Some(0) };
        let mut first = Node { leads: Some(1), applied: Some(committed), ..Node::default() };
        first.gate.look(1, leader_clock(0));
        Self {
            tick: 0,
            newest: 1,
            leader: 0,
            established: true,
            committed,
            nodes: [first, Node::default()],
            staged: Vec::new(),
            log: Vec::new(),
            renewals: Vec::new(),
            reads: Vec::new(),
            answers: Vec::new(),
            agents: [Agent::default(); 2],
            moves: 0,
            releases: 0,
        }
    }

    pub(super) fn leader_now(&self) -> Duration {
        leader_clock(self.tick)
    }

    pub(super) fn holder_now(&self) -> Duration {
        holder_clock(self.tick)
    }

    /// Whether this holder's node is running.
    pub(super) fn runs(&self, number: u8) -> bool {
        self.agents[usize::from(number)].runs_until > self.holder_now()
    }

    pub(super) fn node(&mut self, number: u8) -> &mut Node {
        &mut self.nodes[usize::from(number)]
    }
}

pub(super) fn leader_clock(tick: u64) -> Duration {
    Duration::from_millis(LEADER_START_MS + tick * LEADER_TICK_MS)
}

/// Starts at one tick, so that no holder runs at the start.
pub(super) fn holder_clock(tick: u64) -> Duration {
    Duration::from_millis((tick + 1) * HOLDER_TICK_MS)
}
