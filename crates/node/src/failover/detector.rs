//! The failure detector finds the problem of a holder and decides what to do. It is pure, with time as data.
//!
//! It uses only [`Instant`]. So a wrong or changed wall clock has no effect here.

use crate::config::Failover;
use crate::failover::backoff::History;
use crate::failover::cause::Cause;
use crate::failover::stall::Unsigned;
use crate::sessions::{KeyHealth, Session, Table};
use interlock_core::SignerId;
use interlock_core::{Holder, KeyId, KeyRecord, KeyState};
use std::time::{Duration, Instant};

/// How long the first lease of a key waits for the first signer in the key's order, once another signer is ready.
/// Signers that start together connect in any order.
pub(crate) const FIRST_SIGNER_WAIT: Duration = Duration::from_secs(2);

/// What to do with a lease.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Decision {
    Keep,
    /// The lease should move, but not before `until`. Either it has moved too often, or the first signer of the key may
    /// still be starting.
    Wait {
        cause: Cause,
        until: Instant,
    },
    /// Grant the lease to `to`.
    Move {
        to: Holder,
        cause: Cause,
        since: Instant,
    },
    /// The lease should move, but no standby is ready.
    NoCandidate {
        cause: Cause,
    },
}

/// A decision, and when it can change without new messages. `None`: it changes only with new messages.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Judgement {
    pub(crate) decision: Decision,
    pub(crate) again_at: Option<Instant>,
}

impl Judgement {
    fn keep(again_at: Option<Instant>) -> Self {
        Self { decision: Decision::Keep, again_at }
    }
}

/// What the leader knows about a key in addition to its record.
#[derive(Debug, Default, PartialEq)]
pub(crate) struct Memory {
    pub(crate) history: Option<History>,
    /// The position that the holder left unsigned.
    pub(crate) unsigned: Option<Unsigned>,
    /// Since when the holder is connected without reporting on this key.
    pub(crate) unreported_since: Option<Instant>,
    /// Since when another signer is ready for the first lease of the key, but its first signer is not.
    pub(crate) first_awaited_since: Option<Instant>,
}

/// The data of one tick at the sessions.
#[derive(Clone)]
pub(crate) struct View<'a> {
    pub(crate) sessions: &'a Table,
    pub(crate) settings: &'a Failover,
    /// These signers are never ready to take a lease.
    pub(crate) in_maintenance: Vec<SignerId>,
    pub(crate) now: Instant,
    /// Since when this node observes the sessions as the leader. Missing messages from before that time do not count.
    pub(crate) watching_since: Instant,
}

/// Checks signals one after the other. Finds the first one that has lasted long enough, or when the next one will have.
struct Signals {
    now: Instant,
    trouble: Option<(Cause, Instant)>,
    again_at: Option<Instant>,
}

impl Signals {
    /// Adds a signal that began at `since`. After `long_enough_ms` it becomes the problem, if there is none yet.
    fn lasts(&mut self, cause: Cause, since: Option<Instant>, long_enough_ms: u64) {
        let (Some(since), None) = (since, self.trouble) else { return };
        let due = since + Duration::from_millis(long_enough_ms);
        if due <= self.now {
            self.trouble = Some((cause, since));
        } else {
            self.again_at = Some(self.again_at.map_or(due, |again_at| again_at.min(due)));
        }
    }
}

impl<'a> View<'a> {
    pub(crate) fn decide(&self, key: KeyId, record: &KeyRecord, memory: &Memory) -> Judgement {
        if !matches!(record.state, KeyState::Active) {
            return Judgement::keep(None);
        }
        if record.policy.shared {
            return self.decide_shared(key, record);
        }
        let signals = self.signals(key, record, memory);
        let Some((cause, since)) = signals.trouble else { return Judgement::keep(signals.again_at) };
        let unsigned = memory.unsigned.as_ref().filter(|_| cause == Cause::Stalled);
        let history = memory.history.as_ref();
        let Some(to) = self.choose(key, record, history, unsigned) else {
            // A baker connects only for its duties. If no signer has requests, the key is idle.
            let is_idle = cause == Cause::NodeGone && record.chain.protocol().defaults().connects_per_request;
            let decision = if is_idle { Decision::Keep } else { Decision::NoCandidate { cause } };
            return Judgement { decision, again_at: None };
        };
        let until = self.backoff(record, &to, history, cause).or_else(|| self.wait_for_first(memory));
        match until {
            Some(until) => Judgement { decision: Decision::Wait { cause, until }, again_at: Some(until) },
            None => Judgement { decision: Decision::Move { to, cause, since }, again_at: None },
        }
    }

    /// A shared key has no lease that could move. The only possible problem is that none of its signers can sign.
    /// Before the first approval, that is no problem, because the signers may not have been started yet.
    fn decide_shared(&self, key: KeyId, record: &KeyRecord) -> Judgement {
        if record.unused.is_some() || self.any_can_sign(key, record) {
            return Judgement::keep(None);
        }
        let mut signals = Signals { now: self.now, trouble: None, again_at: None };
        let gone_since = self.no_signer_since(key, record).max(self.watching_since);
        signals.lasts(Cause::NoSigner, Some(gone_since), self.settings.heartbeat_timeout_ms);
        let decision = signals.trouble.map_or(Decision::Keep, |(cause, _)| Decision::NoCandidate { cause });
        Judgement { decision, again_at: signals.again_at }
    }

    /// A backoff is for a lease that moves back and forth between signers. It is useless if the old process has ended,
    /// because it does not return. It is also useless if the new process is a restart of the same signer.
    fn backoff(
        &self,
        record: &KeyRecord,
        to: &Holder,
        history: Option<&History>,
        cause: Cause,
    ) -> Option<Instant> {
        let restarted = record.holder.as_ref().is_some_and(|holder| holder.signer == to.signer);
        history.filter(|_| !restarted && !cause.holder_ended())?.wait_until(self.settings, cause, self.now)
    }

    /// The time until which a new key waits for its first signer. `None`: it does not wait.
    fn wait_for_first(&self, memory: &Memory) -> Option<Instant> {
        let until = memory.first_awaited_since? + FIRST_SIGNER_WAIT;
        (until > self.now).then_some(until)
    }

    fn signals(&self, key: KeyId, record: &KeyRecord, memory: &Memory) -> Signals {
        let mut signals = Signals { now: self.now, trouble: None, again_at: None };
        let Some(holder) = &record.holder else {
            return Signals { trouble: Some((Cause::NoHolder, self.watching_since)), ..signals };
        };
        let Some(session) = self.sessions.get(holder) else {
            // This node has never had a session of this holder. The holder may be connecting, so it gets the time of an
            // unreachable one.
            let timeout = self.settings.heartbeat_timeout_ms;
            signals.lasts(Cause::SessionClosed, Some(self.watching_since), timeout);
            return signals;
        };
        if session.closed_at.is_some() {
            signals.lasts(Cause::SessionClosed, session.closed_at, self.settings.session_grace_ms);
            return signals;
        }
        if self.is_silent(session) {
            let heard = session.heard_at.max(self.watching_since);
            signals.lasts(Cause::HeartbeatsMissed, Some(heard), self.settings.heartbeat_timeout_ms);
        }
        if let Some(health) = session.keys.get(&key) {
            self.health_of_key(&mut signals, health, session);
            let drained = health.drained_epoch == Some(record.epoch);
            let since = memory
                .unsigned
                .as_ref()
                .filter(|_| !drained)
                .map(|it| it.stalled_since(self, session, health));
            self.grace(&mut signals, Cause::Stalled, since, self.settings.stalled_ms);
        } else {
            // The process is alive, but maybe only for other keys. It is unknown whether it can sign with this one.
            let unreported_since = memory.unreported_since.map(|since| since.max(self.watching_since));
            signals.lasts(Cause::Unfit, unreported_since, self.settings.heartbeat_timeout_ms);
        }
        signals
    }

    /// Returns since when the holder is connected without reporting on this key. `before` is the result of the last
    /// look.
    pub(super) fn unreported_since(
        &self,
        key: KeyId,
        record: &KeyRecord,
        before: Option<Instant>,
    ) -> Option<Instant> {
        let session = self.sessions.get(record.holder.as_ref()?)?;
        let is_unreported = session.closed_at.is_none() && !session.keys.contains_key(&key);
        is_unreported.then(|| before.unwrap_or(self.now))
    }

    fn health_of_key(&self, signals: &mut Signals, health: &KeyHealth, session: &Session) {
        if !health.fit && self.settings.unfit {
            signals.lasts(Cause::Unfit, Some(session.heard_at), 0);
        }
        self.grace(signals, Cause::NodeGone, health.node_gone_since, self.settings.node_grace_ms);
        let patience = self.settings.catching_up_grace_ms;
        self.grace(signals, Cause::CatchingUp, health.catching_up_since, patience);
    }

    /// Adds a signal, unless its setting is zero.
    fn grace(&self, signals: &mut Signals, cause: Cause, since: Option<Instant>, patience_ms: u64) {
        if patience_ms > 0 {
            signals.lasts(cause, since, patience_ms);
        }
    }

    /// Whether the process is connected and reachable.
    pub(crate) fn is_live(&self, session: &Session) -> bool {
        session.closed_at.is_none() && !self.is_silent(session)
    }

    pub(crate) fn is_silent(&self, session: &Session) -> bool {
        let timeout = Duration::from_millis(self.settings.heartbeat_timeout_ms);
        self.now.saturating_duration_since(session.heard_at) >= timeout
    }
}
