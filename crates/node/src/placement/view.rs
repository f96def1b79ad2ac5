//! Turns sessions and the applied state into the facts of the planner.

use crate::config::Failover;
use crate::sessions::{Session, Table, of_signer};
use interlock_core::{Holder, KeyId, KeyRecord, Reason, SignerId, State};
use interlock_planner::SlowParts;
use interlock_planner::leader::{self, Contact};
use interlock_planner::lease::{Facts, Process};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Instant;

/// The part of [`Facts`] that is common to all keys.
pub(crate) struct View<'a> {
    pub(crate) sessions: &'a Table,
    pub(crate) settings: &'a Failover,
    pub(crate) in_maintenance: Vec<SignerId>,
    /// Why automatic failover is paused for all keys.
    pub(crate) all_paused: Option<Reason>,
    pub(crate) slow_parts: SlowParts,
    /// The last moment at which each of these keys was held. No holder could sign then.
    pub(crate) held_at: BTreeMap<KeyId, Instant>,
    /// The keys whose identity leases are known to have expired.
    pub(crate) expired: BTreeSet<KeyId>,
    pub(crate) is_leader_suspected: bool,
    pub(crate) now: Instant,
    pub(crate) watching_since: Instant,
}

impl<'a> View<'a> {
    /// A view without a past. It is enough to tell which processes are ready.
    pub(crate) fn new(sessions: &'a Table, settings: &'a Failover, state: &State, now: Instant) -> Self {
        let wishes = state.book().settings();
        Self {
            sessions,
            settings,
            in_maintenance: wishes.in_maintenance().to_vec(),
            all_paused: wishes.automation_paused().cloned(),
            slow_parts: SlowParts::default(),
            held_at: BTreeMap::new(),
            expired: BTreeSet::new(),
            is_leader_suspected: false,
            now,
            watching_since: now,
        }
    }

    pub(crate) fn facts<'b>(&'b self, key: KeyId, record: &'b KeyRecord) -> Facts<'b> {
        let sessions = record.signers.iter().flat_map(|signer| of_signer(self.sessions, signer));
        let processes = sessions.map(|(id, session)| Process {
            id,
            region: &session.region,
            heard_at: session.quiet_since().min(self.now).max(session.heard_at),
            closed_at: session.closed_at,
            takes_trials: session.report.takes_trials,
            takes_stop_orders: session.takes_stop_orders,
            health: session.keys.get(&key),
        });
        Facts {
            now: self.now,
            watching_since: self.watching_since,
            cluster_failed_at: None,
            settings: self.settings,
            key,
            record,
            processes: processes.collect(),
            slow_parts: &self.slow_parts,
            primary: record
                .primary
                .as_ref()
                .filter(|primary| !primary.is_suspended)
                .map(|primary| &primary.signer),
            in_maintenance: &self.in_maintenance,
            is_paused: self.all_paused.is_some() || record.automation_paused.is_some(),
            is_lease_expired: self.expired.contains(&key),
            is_leader_suspected: self.is_leader_suspected,
        }
    }

    /// Any reachable process of this signer that serves the key, healthy or not.
    pub(crate) fn live_process(&self, key: KeyId, signer: &SignerId) -> Option<Holder> {
        self.processes(signer)
            .filter(|(_, session)| session.keys.contains_key(&key))
            .max_by_key(|(_, session)| session.heard_at)
            .map(|(holder, _)| holder.clone())
    }

    /// The connected and reachable processes of a signer.
    pub(crate) fn processes(
        &self,
        signer: &SignerId,
    ) -> impl Iterator<Item = (&'a Holder, &'a Session)> + use<'a, '_> {
        of_signer(self.sessions, signer).filter(|(_, session)| self.is_live(session))
    }

    /// Whether the process is connected and reachable.
    pub(crate) fn is_live(&self, session: &Session) -> bool {
        session.closed_at.is_none() && !self.is_silent(session)
    }

    pub(crate) fn is_silent(&self, session: &Session) -> bool {
        self.now.saturating_duration_since(session.quiet_since()) >= self.settings.heartbeat_timeout()
    }
}

pub(super) fn dropped_together(sessions: &Table, settings: &Failover, now: Instant) -> bool {
    let contacts = sessions
        .values()
        .map(|session| Contact { quiet_since: session.quiet_since(), closed_at: session.closed_at });
    leader::dropped_together(contacts, settings, now)
}
