//! The states of a subject in an incident. Two questions have separate answers: whether the outage that paged is over,
//! and whether the subject may leave the incident.
//!
//! They differ for a validator that signs again, while its missed blocks still count for the jail. It stays in its
//! incident, but a second outage must page again.

use std::time::Duration;

/// An outage is over, and a subject leaves its incident, after it was seen healthy for this long.
pub const QUIET: Duration = Duration::from_mins(1);
/// After this time without a loss, leaving the set is no longer the effect of the outage before.
const RECOVERY_MIN: Duration = Duration::from_secs(10);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Recovery {
    outage: Outage,
    alarms: Alarms,
    /// Since it joined, under this leader.
    has_left_set: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Outage {
    Lasts,
    /// The subject has worked for this long. A relapse is still the same outage.
    Ends(Duration),
    /// A relapse is a second outage, and pages again.
    Over,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Alarms {
    Open,
    /// Nothing has kept the subject in its incident for this long.
    Quiet(Duration),
    /// It leaves the incident.
    Gone,
}

impl Recovery {
    /// For a subject that has just joined, or that the previous leader has logged.
    pub(super) const START: Self = Self { outage: Outage::Lasts, alarms: Alarms::Open, has_left_set: false };

    /// Only the first time is news: a validator with the smallest stake can leave the set again and again.
    pub(super) fn saw_outside_set(&mut self) {
        let is_news = !std::mem::replace(&mut self.has_left_set, true);
        if is_news && matches!(self.outage, Outage::Ends(worked) if worked >= RECOVERY_MIN) {
            self.outage = Outage::Over;
        }
    }

    pub(super) fn saw_working(&mut self, elapsed: Duration) {
        let worked = match self.outage {
            Outage::Lasts => elapsed,
            Outage::Ends(before) => before + elapsed,
            Outage::Over => return,
        };
        self.outage = if worked < QUIET { Outage::Ends(worked) } else { Outage::Over };
    }

    pub(super) fn saw_failing(&mut self) {
        if self.outage != Outage::Over {
            self.outage = Outage::Lasts;
        }
    }

    pub(super) fn saw_trouble(&mut self) {
        self.alarms = Alarms::Open;
    }

    pub(super) fn saw_no_trouble(&mut self, elapsed: Duration) {
        let quiet = match self.alarms {
            Alarms::Open => elapsed,
            Alarms::Quiet(before) => before + elapsed,
            Alarms::Gone => return,
        };
        self.alarms = if quiet < QUIET { Alarms::Quiet(quiet) } else { Alarms::Gone };
    }

    pub(super) fn is_outage_over(self) -> bool {
        self.outage == Outage::Over
    }

    pub(super) fn stays(self) -> bool {
        self.alarms != Alarms::Gone
    }
}
