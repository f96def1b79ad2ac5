//! Identity leases: when the leader may move one, and when it may acknowledge a renewal. As everywhere in this crate,
//! time is data. Nothing here is an approval rule, and `apply` never calls this module.
//!
//! A chain that signs inside its node requests no approvals, so nothing checks its messages one by one. The remaining
//! protection: two nodes never run with one identity at the same time. So the holder stops at [`runs_until`] on its own
//! clock, and the leader gives the lease to no other process before that time has certainly passed.
//!
//! **The argument.** Only an acknowledged renewal lets a holder run. A grant alone never does. Let `sent` be the time
//! when a renewal left the holder, and `received` the time when it reached the leader. `sent` is earlier, by any clock.
//! The holder runs until `sent + ttl` of its own clock, however late the answer arrives. Now let the lease move by a
//! log entry that the leader of term T admitted.
//!
//! 1. *The same leader acknowledged the renewal.* It noted `received` before it contacted its peers. It admitted the
//!    move only when `received + wait(ttl)` had passed on its clock. Otherwise it refused the acknowledgement, because
//!    a move had started, or because the applied state showed one ([`Gate::acknowledge`]). [`wait`] is longer than
//!    `ttl` on any clock whose rate differs from ours by less than the limit.
//! 2. *An earlier leader acknowledged the renewal.* After `received`, a majority confirmed that it was still the
//!    leader. So the leader of T was elected later than `received`. It starts its wait when it first sees its own
//!    leadership, so the wait covers the lease. A renewal that no majority confirmed was never acknowledged.
//! 3. *A later leader acknowledged the renewal.* Its confirmed read includes its own first entry. So every entry of T
//!    that can still be committed was applied before, and the acknowledgement was refused. A move that was admitted in
//!    T but is not in the log yet is never appended in another term: the log accepts it only from the leader of T.
//! 4. *The lease is free.* Then it was never granted, or its holder stopped its node and released it. Rules R32 and R35
//!    let no other command take an identity lease from its holder.
//!
//! No other signal shortens the wait: if a session is closed, or a holder is unreachable or unhealthy, its node may
//! still run. Only [`Grounds::Fenced`] shortens it, because an operator attests that the holder is fenced.
//!
//! **Assumptions:** clocks advance at the rate of time, within [`RATE_ERROR_DIVISOR`]. The machine of the holder is
//! never paused as a whole: a paused virtual machine cannot stop its node in time. `chaos-tests/model` checks this
//! module with clocks at the limit, and checks each clause by leaving it out.

use crate::command::{Action, Grounds};
use crate::denial::Denial;
use crate::ids::{Epoch, Holder, KeyId};
use crate::key::{KeyRecord, KeyState};
use crate::lease;
use alloc::collections::BTreeMap;
use core::time::Duration;

/// The leader waits longer than the time to live by this fraction: one quarter. A time daemon may change the rate of
/// `CLOCK_MONOTONIC` within the kernel's limits: 10 % by the tick and 0.05 % by the frequency. With 0.02 % for the
/// crystal, a slow holder and a fast leader differ by at most 1.1007 / 0.8993 = 1.224.
pub const RATE_ERROR_DIVISOR: u32 = 4;

/// How long the leader waits before it may move a lease with this time to live.
pub fn wait(ttl: Duration) -> Duration {
    ttl.saturating_add(ttl / RATE_ERROR_DIVISOR)
}

/// The time on the holder's own clock when its node must be stopped. It counts from when the holder *sent* the
/// acknowledged request, because the leader counts from a later moment.
pub fn runs_until(sent: Duration, ttl: Duration) -> Duration {
    sent.saturating_add(ttl)
}

/// The time to live of an identity lease; `None` for a key that needs approvals.
pub fn lease_ttl(record: &KeyRecord) -> Option<Duration> {
    record.policy.lease_ttl_ms.map(|ms| Duration::from_millis(ms.into()))
}

/// What the leader remembers about identity leases, and which moves it allows. Only in memory: a new leader starts with
/// a full wait, and so does the same node in a new term. All times are from one monotonic clock of this process.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Default)]
pub struct Gate {
    leadership: Option<Leadership>,
    keys: BTreeMap<KeyId, TrackedLease>,
}

#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
struct Leadership {
    term: u64,
    /// When this gate first saw the term. Never earlier than the election.
    since: Duration,
}

#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Default)]
struct TrackedLease {
    /// When the newest renewal arrived. Its acknowledgement may still be pending.
    received: Option<Duration>,
    /// The epoch of a lease that is being moved, until the outcome is known.
    moving: Option<Epoch>,
}

/// A noted renewal that is not acknowledged yet. First, a majority must confirm the leader.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
#[must_use = "a renewal is acknowledged by `Gate::acknowledge`, after a majority has confirmed the leader"]
pub struct Receipt {
    term: u64,
    key: KeyId,
}

/// Permission to propose the move of a lease, only in this term. Call [`Gate::settle`] when its outcome is known.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
#[must_use = "`Gate::settle` ends it; until then no renewal of the key is acknowledged"]
pub struct Move {
    /// The term whose leader may append it.
    pub term: u64,
    key: KeyId,
    epoch: Epoch,
}

/// Why a renewal is not acknowledged, or a command is not proposed. Nothing was committed.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum Refused {
    /// The request does not match the current state of the key.
    #[error("{0}")]
    Denied(Denial),
    #[error("the key has no identity lease, so its lease is not renewed")]
    NotIdentity,
    #[error("the lease (lease epoch {epoch}) is moving")]
    Moving {
        /// The epoch that ends.
        epoch: Epoch,
    },
    /// The leader has changed since the request arrived.
    #[error("the leadership of term {received_in} ended; the current term is {term}")]
    OtherTerm { received_in: u64, term: u64 },
    /// The sender saw an epoch that this leader has not applied yet.
    #[error("the lease epoch is {applied} here, but the command expected {expected}; retry")]
    NotApplied { applied: Epoch, expected: Epoch },
    /// The holder may be running.
    #[error(
        "{holder} may run until its identity lease expires, in {} ms at the earliest", left.as_millis()
    )]
    NotRunOut {
        holder: Holder,
        /// The remaining wait, if no further renewal arrives.
        left: Duration,
    },
}

impl Gate {
    /// Notes that this node is the leader in `term`. A newer term than the known one resets everything, so every wait
    /// starts at `now`. An older term changes nothing: the caller read it before the election.
    pub fn look(&mut self, term: u64, now: Duration) {
        if self.leadership.is_none_or(|leadership| leadership.term < term) {
            self.leadership = Some(Leadership { term, since: now });
            self.keys.clear();
        }
    }

    /// Notes a renewal. The wait restarts now. Call this before a majority is asked to confirm the leader.
    ///
    /// # Errors
    /// If the sender does not hold the lease, or the term is over. Then nothing is noted.
    pub fn receive(
        &mut self,
        term: u64,
        key: KeyId,
        record: &KeyRecord,
        (holder, epoch): (&Holder, Epoch),
        now: Duration,
    ) -> Result<Receipt, Refused> {
        self.look(term, now);
        self.check_term(term)?;
        check_holds(record, holder, epoch)?;
        let tracked = self.keys.entry(key).or_default();
        tracked.received = tracked.received.max(Some(now));
        Ok(Receipt { term, key })
    }

    /// Acknowledges a renewal, and returns the time to live of the lease. Call this after a majority has confirmed the
    /// leader since the receipt. `record` must be the record as applied now.
    ///
    /// # Errors
    /// If the lease has moved or is being moved, the key was stopped, or the term has changed.
    pub fn acknowledge(
        &self,
        receipt: Receipt,
        term: u64,
        record: &KeyRecord,
        (holder, epoch): (&Holder, Epoch),
    ) -> Result<Duration, Refused> {
        let Receipt { term: received_in, key } = receipt;
        if received_in != term {
            return Err(Refused::OtherTerm { received_in, term });
        }
        self.check_term(term)?;
        if let Some(epoch) = self.moving(key) {
            return Err(Refused::Moving { epoch });
        }
        check_holds(record, holder, epoch)
    }

    /// Whether the leader of this term may propose a command. `record` is the key's record as this leader has applied
    /// it, or `None` for an unknown key. If the command takes an identity lease from its holder, the result is a
    /// [`Move`].
    ///
    /// # Errors
    /// If the holder's node may still run, the lease is already being moved, or this leader has not applied what the
    /// sender saw.
    pub fn admit(
        &mut self,
        term: u64,
        key: KeyId,
        record: Option<&KeyRecord>,
        action: &Action,
        now: Duration,
    ) -> Result<Option<Move>, Refused> {
        let Action::Handover { to, expected_epoch: expected, grounds, .. } = action else { return Ok(None) };
        let applied = record.map_or(Epoch(0), |record| record.epoch);
        if *expected > applied {
            return Err(Refused::NotApplied { applied, expected: *expected });
        }
        // Other commands take no lease from a holder: the lease is free, it stays with its holder, or the rules refuse
        // the older epoch.
        let Some((record, ttl)) = record.and_then(|record| Some((record, lease_ttl(record)?))) else {
            return Ok(None);
        };
        let taken_from = record.holder.as_ref().filter(|holder| *holder != to && *expected == applied);
        let Some(holder) = taken_from else { return Ok(None) };
        self.look(term, now);
        self.check_term(term)?;
        if let Some(epoch) = self.moving(key) {
            return Err(Refused::Moving { epoch });
        }
        if !matches!(grounds, Some(Grounds::Fenced(_))) {
            self.check_run_out(key, holder, ttl, now)?;
        }
        self.keys.entry(key).or_default().moving = Some(applied);
        Ok(Some(Move { term, key, epoch: applied }))
    }

    /// Ends a move whose outcome is known, so that it no longer blocks renewals and other moves of the key. This does
    /// not apply the move. If the move was committed, call this only after this node has applied it to its state.
    pub fn settle(&mut self, moved: Move) {
        let same_term = self.leadership.is_some_and(|leadership| leadership.term == moved.term);
        if let Some(tracked) = self.keys.get_mut(&moved.key)
            && same_term
            && tracked.moving == Some(moved.epoch)
        {
            tracked.moving = None;
        }
    }

    /// How long until the lease of a key may move, if no further renewal arrives. Zero if it may move now.
    pub fn left(&self, key: KeyId, ttl: Duration, now: Duration) -> Duration {
        let Some(Leadership { since, .. }) = self.leadership else { return wait(ttl) };
        let received = self.keys.get(&key).and_then(|tracked| tracked.received);
        received.unwrap_or(since).max(since).saturating_add(wait(ttl)).saturating_sub(now)
    }

    /// Refuses a term that is not the newest known one.
    fn check_term(&self, term: u64) -> Result<(), Refused> {
        match self.leadership {
            Some(leadership) if leadership.term == term => Ok(()),
            newest => Err(Refused::OtherTerm {
                received_in: term,
                term: newest.map_or(0, |leadership| leadership.term),
            }),
        }
    }

    fn check_run_out(
        &self,
        key: KeyId,
        holder: &Holder,
        ttl: Duration,
        now: Duration,
    ) -> Result<(), Refused> {
        match self.left(key, ttl, now) {
            Duration::ZERO => Ok(()),
            left => Err(Refused::NotRunOut { holder: holder.clone(), left }),
        }
    }

    fn moving(&self, key: KeyId) -> Option<Epoch> {
        self.keys.get(&key).and_then(|tracked| tracked.moving)
    }
}

/// Checks R3 to R5 for a key with an identity lease. Returns its time to live.
fn check_holds(record: &KeyRecord, holder: &Holder, epoch: Epoch) -> Result<Duration, Refused> {
    let ttl = lease_ttl(record).ok_or(Refused::NotIdentity)?;
    match &record.state {
        KeyState::Active => {}
        state => return Err(Refused::Denied(Denial::NotActive { state: state.clone() })),
    }
    lease::check_holder(record, holder, epoch).map_err(Refused::Denied)?;
    Ok(ttl)
}

#[cfg(test)]
#[path = "identity_tests.rs"]
mod tests;
