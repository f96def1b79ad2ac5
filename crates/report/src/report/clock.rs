//! Finds events that a wrong clock has dated outside the period. The order of the trail depends on no clock: an event
//! between two events of the period belongs to it. Pure.

use super::period::Period;
use interlock_core::events::{Event, Fact};

/// The clocks of two leaders may differ by this much.
const TOLERANCE_MS: u64 = 60_000;
/// Most events that are found for one jump of a clock.
const EVENTS_MAX: usize = 10_000;

#[derive(Debug, Default)]
pub(super) struct ClockCheck {
    has_begun: bool,
    /// Since the last event of the period.
    outside: Vec<Event>,
}

impl ClockCheck {
    /// Returns the earlier events that this one proves to be misdated.
    pub(super) fn add(&mut self, period: Period, event: &Event) -> Vec<Event> {
        // A count has the time of its last command, not that of its place in the trail.
        if matches!(event.fact, Fact::Repeats { .. }) {
            return Vec::new();
        }
        if period.contains(event.unix_ms) {
            self.has_begun = true;
            // The sum of an hour follows the first commands of the next hour, in the same log entry.
            return self.outside.extract_if(.., |other| other.at.log_index != event.at.log_index).collect();
        }

        let near = period.from_ms.saturating_sub(TOLERANCE_MS)..period.to_ms.saturating_add(TOLERANCE_MS);
        let has_own_times = matches!(event.fact, Fact::Blocks(_) | Fact::Epochs(..) | Fact::Restored { .. });
        if self.has_begun
            && !has_own_times
            && !near.contains(&event.unix_ms)
            && self.outside.len() < EVENTS_MAX
        {
            self.outside.push(event.clone());
        }
        Vec::new()
    }
}
