//! Decides what a person is told. It is one pure state machine, with time as data.
//!
//! | Term | Meaning | File |
//! |---|---|---|
//! | problem | what one look finds | |
//! | alarm | a problem that has lasted, until a look shows that it is gone | `alarms` |
//! | incident | the subjects with alarms from one cause, until each was seen healthy for [`QUIET`] | `members` |
//! | notice | what one receiver gets about an incident or an alarm | `notice`, `notifier` |
//!
//! Invariants: a subject belongs to at most one incident. An alarm stays open while its subject cannot be observed.
//! Receivers learn only what the log has, so that the next leader can end it.

mod alarms;
mod members;
mod notice;
mod notifier;
mod open;
mod recovery;

pub use notice::{Audience, Notice, Style};
pub use notifier::{Change, Notifier};
pub use open::{Alarm, AlarmId, IncidentPage, Member, Open};
pub use recovery::QUIET;

use crate::{Assessment, Problem};
use interlock_core::KeyId;
use interlock_core::events::AlarmRecord;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

/// Of a longer time between two looks, the rest counts for nothing: the leader had no quorum, or did not run.
const STEP_MAX: Duration = Duration::from_secs(6);

type RecordId = (KeyId, String);

/// One look of the leader at the whole cluster.
#[derive(Debug, Clone, Copy)]
pub struct Look<'a> {
    /// With their causes, the most serious one first.
    pub problems: &'a [Problem],
    pub keys: &'a Assessment,
    /// How long the failure detector of a new leader needs to find its problems.
    pub detector_wait: Duration,
    pub now: Instant,
    pub unix_ms: Option<u64>,
}

/// The machine of one leader, for one term.
#[derive(Debug)]
pub struct Incidents {
    open: Arc<Open>,
    history: alarms::History,
    looked_at: Instant,
    /// What the log was last asked to store, and the newest state that it has.
    proposed: Arc<Open>,
    logged: Arc<Open>,
    inherited: Vec<AlarmRecord>,
    /// What each receiver takes for open.
    delivered: Vec<BTreeSet<RecordId>>,
}

impl Incidents {
    /// Goes on with the records of the previous leader.
    pub fn take_over(records: Vec<AlarmRecord>, receivers: usize, now: Instant) -> Self {
        let open = Arc::new(Open::from_records(records.iter().filter(|record| record.is_open)));
        let delivered = records.iter().filter(|it| it.is_delivered).map(|it| it.id.clone()).collect();
        Self {
            proposed: Arc::clone(&open),
            logged: Arc::clone(&open),
            open,
            history: alarms::History::default(),
            looked_at: now,
            inherited: records,
            delivered: vec![delivered; receivers],
        }
    }

    pub fn open(&self) -> &Arc<Open> {
        &self.open
    }

    /// The newest state that [`Self::unlogged`] has found in the log.
    pub fn logged(&self) -> &Arc<Open> {
        &self.logged
    }

    /// The one transition. It ignores a look whose [`Assessment`] did not begin with [`Self::open`].
    pub fn step(&mut self, look: &Look<'_>) {
        if !look.keys.continues(&self.open) {
            return;
        }
        let elapsed = look.now.saturating_duration_since(self.looked_at).min(STEP_MAX);
        self.looked_at = look.now;

        let mut open = Open::clone(&self.open);
        let due = self.history.update(&mut open.alarms, look, elapsed);
        members::release(&mut open, look, elapsed);
        members::admit(&mut open, &due, look);

        let subjects = open.alarms.iter().map(|((id, _), alarm)| (*id, &alarm.subject));
        open.contexts =
            subjects.filter_map(|(id, subject)| Some((id, look.keys.context(subject)?))).collect();
        self.open = Arc::new(open);
    }

    /// What is open, for the next leader.
    pub fn records(&self) -> Vec<AlarmRecord> {
        let mut records = self.open.records();
        for record in &mut records {
            record.is_delivered =
                !self.delivered.is_empty() && self.delivered.iter().all(|open| open.contains(&record.id));
        }
        records
    }

    /// The records that make the log equal to this machine. Starts come before ends.
    pub fn unlogged(&mut self, logged: &[AlarmRecord]) -> Vec<AlarmRecord> {
        let proposed = std::mem::replace(&mut self.proposed, Arc::clone(&self.open));
        if proposed.record_ids() == logged.iter().filter(|it| it.is_open).map(|it| it.id.clone()).collect() {
            self.logged = proposed;
        }

        let mut logged: BTreeMap<_, _> = logged.iter().map(|record| (record.id.clone(), record)).collect();
        let mut changes = self.records();
        changes.retain(|record| logged.remove(&record.id).is_none_or(|logged| !logged.says_the_same(record)));
        for (id, record) in logged {
            let is_delivered = self.delivered.iter().any(|open| open.contains(&id));
            let ended = AlarmRecord { is_open: false, is_delivered, ..record.clone() };
            if ended != *record {
                changes.push(ended);
            }
        }
        changes
    }

    /// For a receiver that has got from the previous leader what the records call delivered.
    pub fn notifier(&self, audience: &Audience<'_>, now: Instant) -> Notifier {
        // The end of an alarm may have been sent. If it has begun again, it needs a new start.
        let open = self.open.record_ids();
        let is_known = |it: &&AlarmRecord| it.is_delivered && (it.is_open || !open.contains(&it.id));
        Notifier::new(&Open::from_records(self.inherited.iter().filter(is_known)), audience, now)
    }

    /// The receiver has got each message up to this state.
    pub fn set_delivered(&mut self, receiver: usize, open: &Open) {
        if let Some(delivered) = self.delivered.get_mut(receiver) {
            *delivered = open.record_ids();
        }
    }
}
