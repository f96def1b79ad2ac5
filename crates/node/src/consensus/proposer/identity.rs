//! Runs the identity leases of [`interlock_core::identity`] with this process's monotonic clock, its term and its
//! applied state.
//!
//! A renewal is stored before a majority is asked, and acknowledged after the majority has answered. A command that
//! takes an identity lease from its holder is appended only by the leader that admitted it, in the same term. This file
//! decides nothing. The proof and the assumptions about clocks are in `interlock_core::identity`. If the machine
//! sleeps, this clock stops. That only makes the leader wait longer.

use interlock_core::identity::{Gate, Move, Receipt, lease_ttl};
use interlock_core::{Action, Command, Epoch, Grounds, Holder, KeyId, KeyRecord};
use interlock_host::Mutex;
use interlock_store::{LeaderId, Raft, StateHandle};
use std::collections::BTreeSet;
use std::sync::MutexGuard;
use std::time::{Duration, Instant};

/// What the leader knows about identity leases.
pub(crate) struct IdentityLeases {
    raft: Raft,
    state: StateHandle,
    /// Times are counted from here.
    origin: Instant,
    gate: Mutex<Gate>,
}

/// A renewal that was stored, and its lease.
pub(crate) struct StoredRenewal {
    receipt: Receipt,
    key: KeyId,
    holder: Holder,
    epoch: Epoch,
}

impl IdentityLeases {
    pub(crate) fn new(raft: Raft, state: StateHandle) -> Self {
        Self { raft, state, origin: Instant::now(), gate: Mutex::default() }
    }

    /// The term in which this node leads, as far as it knows.
    pub(crate) fn leadership(&self) -> Option<LeaderId> {
        self.raft.as_leader().ok().map(|leader| *leader.leader_id())
    }

    /// If this node leads, reports its term to the gate. Then the wait for identity leases to run out starts when this
    /// node becomes the leader, not with its first command.
    pub(crate) fn look(&self) {
        if let Some(leader) = self.leadership() {
            self.gate().look(leader.term, self.now());
        }
    }

    /// Stores a renewal. Returns `None` if the sender is not the holder of an identity lease.
    pub(crate) fn receive(&self, key: KeyId, holder: &Holder) -> Option<StoredRenewal> {
        let term = self.leadership()?.term;
        let record = self.record(key)?;
        let epoch = record.epoch;
        let mut gate = self.gate();
        let receipt = gate.receive(term, key, &record, (holder, epoch), self.now()).ok()?;
        Some(StoredRenewal { receipt, key, holder: holder.clone(), epoch })
    }

    /// How long the holder may run, counted from when it sent its renewal. `None`: the renewal is not acknowledged.
    /// Call this only after a majority has confirmed this leader since [`Self::receive`].
    pub(crate) fn acknowledge(&self, renewal: StoredRenewal) -> Option<Duration> {
        let term = self.leadership()?.term;
        let StoredRenewal { receipt, key, holder, epoch } = renewal;
        // Read the state while the gate is locked. Then a move that was settled in between is already applied.
        let gate = self.gate();
        let record = self.record(key)?;
        gate.acknowledge(receipt, term, &record, (&holder, epoch)).ok()
    }

    /// Checks whether this leader may propose a command ([`Gate::admit`]). The error says why not.
    pub(crate) fn admit(&self, leader: Option<LeaderId>, command: &Command) -> Result<Option<Move>, String> {
        if !matches!(command.action, Action::Handover { .. }) {
            return Ok(None);
        }
        let leader = leader.ok_or("this node is not the leader")?;
        let mut gate = self.gate();
        let record = self.record(command.key);
        let admitted = gate.admit(leader.term, command.key, record.as_ref(), &command.action, self.now());
        admitted.map_err(|refused| refused.to_string())
    }

    /// Call this when the result of a move is known. If the move was committed, it must be applied here first.
    pub(crate) fn settle(&self, moved: Move) {
        self.gate().settle(moved);
    }

    /// If a failover would take an identity lease before it runs out: returns the holder, and the time until then.
    pub(crate) fn may_run(
        &self,
        key: KeyId,
        record: &KeyRecord,
        grounds: Option<&Grounds>,
    ) -> Option<(Holder, Duration)> {
        let (ttl, holder) = (lease_ttl(record)?, record.holder.clone()?);
        if matches!(grounds, Some(Grounds::Fenced(_))) {
            return None;
        }
        let left = self.gate().left(key, ttl, self.now());
        (!left.is_zero()).then_some((holder, left))
    }

    /// Those of these keys whose identity leases have expired.
    pub(crate) fn expired(&self, keys: &[KeyId]) -> BTreeSet<KeyId> {
        let leases: Vec<(KeyId, Duration)> = self.state.read(|applied| {
            keys.iter().filter_map(|key| Some((*key, lease_ttl(applied.state.key(*key)?)?))).collect()
        });
        let (gate, now) = (self.gate(), self.now());
        leases
            .into_iter()
            .filter(|(key, ttl)| gate.left(*key, *ttl, now).is_zero())
            .map(|(key, _)| key)
            .collect()
    }

    fn record(&self, key: KeyId) -> Option<KeyRecord> {
        self.state.read(|applied| applied.state.key(key).cloned())
    }

    fn now(&self) -> Duration {
        self.origin.elapsed()
    }

    /// Lock the gate before the state, never while reading it: [`Self::admit`] reads the state under this lock.
    fn gate(&self) -> MutexGuard<'_, Gate> {
        interlock_store::assert_no_state_is_read();
        self.gate.lock()
    }
}
