//! The period of a report, and its times as operators write them.

use crate::times::time_of;
use interlock_core::events::DAY_MS;
use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;

/// The form of a date without a time. `0` stands for any digit.
const DATE_SHAPE: &str = "0000-00-00";

/// From `from_ms` to just before `to_ms`, in ms since 1970.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
pub struct Period {
    pub(super) from_ms: u64,
    pub(super) to_ms: u64,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PeriodError {
    Start(TimeError),
    End(TimeError),
    EndsBeforeStart { from_ms: u64 },
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum TimeError {
    #[error("this is no time with a time zone")]
    Unreadable,
    #[error("this is before 1970")]
    Before1970,
}

impl Period {
    /// With the days around it. Their blocks show whether heights are missing at its ends.
    pub(super) fn with_margin(self) -> Self {
        const MARGIN_MS: u64 = 3 * DAY_MS;
        Self { from_ms: self.from_ms.saturating_sub(MARGIN_MS), to_ms: self.to_ms.saturating_add(MARGIN_MS) }
    }

    /// Parses both ends. A date means its start in UTC. At the end of the period, the whole day is included.
    pub fn parse(from: &str, to: &str) -> Result<Self, PeriodError> {
        let from_ms = parse_time_ms(from).map_err(PeriodError::Start)?;
        let to_ms = parse_time_ms(to).map_err(PeriodError::End)? + if is_date(to) { DAY_MS } else { 0 };
        if to_ms <= from_ms {
            return Err(PeriodError::EndsBeforeStart { from_ms });
        }
        Ok(Self { from_ms, to_ms })
    }

    /// Parses `2026-12`.
    pub fn of_month(text: &str) -> Option<Self> {
        let first = OffsetDateTime::parse(&format!("{text}-01T00:00:00Z"), &Rfc3339).ok()?;
        let last = first.month().length(first.year());
        Self::parse(&format!("{text}-01"), &format!("{text}-{last}")).ok()
    }

    pub(super) fn range(&self) -> std::ops::Range<u64> {
        self.from_ms..self.to_ms
    }

    pub(super) fn contains(&self, ms: u64) -> bool {
        self.range().contains(&ms)
    }
}

fn is_date(text: &str) -> bool {
    text.replace(|character: char| character.is_ascii_digit(), "0") == DATE_SHAPE
}

fn parse_time_ms(text: &str) -> Result<u64, TimeError> {
    let whole = if is_date(text) { format!("{text}T00:00:00Z") } else { text.to_owned() };
    let at = OffsetDateTime::parse(&whole, &Rfc3339).map_err(|_| TimeError::Unreadable)?;
    u64::try_from(at.unix_timestamp_nanos() / 1_000_000).map_err(|_| TimeError::Before1970)
}

/// Formats a time as `2026-11-24T05:38:07.123Z`. A time outside the calendar is shown as its number.
pub fn rfc3339(ms: u64) -> String {
    time_of(ms).replacen(' ', "T", 1)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn period(from: &str, to: &str) -> (String, String) {
        let period = Period::parse(from, to).unwrap();
        (rfc3339(period.from_ms), rfc3339(period.to_ms))
    }

    #[test]
    fn a_month_has_all_its_days() {
        for (month, last) in [("2026-12", "2026-12-31"), ("2027-02", "2027-02-28"), ("2028-02", "2028-02-29")]
        {
            assert_eq!(
                Period::of_month(month).unwrap(),
                Period::parse(&format!("{month}-01"), last).unwrap()
            );
        }
        for wrong in ["2026-13", "12", "2026-12-01", "1969-12"] {
            assert_eq!(Period::of_month(wrong), None);
        }
    }

    #[test]
    fn a_date_at_the_end_belongs_to_the_period() {
        let (from, to) = period("2026-10-01", "2026-12-31");
        assert_eq!((&*from, &*to), ("2026-10-01T00:00:00.000Z", "2027-01-01T00:00:00.000Z"));
        let day = Period::parse("2026-10-01", "2026-10-01").unwrap();
        assert_eq!(day.to_ms - day.from_ms, DAY_MS);
        assert!(day.contains(day.from_ms) && !day.contains(day.to_ms));
    }

    #[test]
    fn a_time_is_exact_and_may_have_another_zone() {
        let (from, to) = period("2026-10-01T02:00:00+02:00", "2026-10-01T06:30:00.250Z");
        assert_eq!((&*from, &*to), ("2026-10-01T00:00:00.000Z", "2026-10-01T06:30:00.250Z"));
    }

    #[test]
    fn what_is_no_period_is_refused_with_the_cause() {
        let refused = |from, to| Period::parse(from, to).unwrap_err();
        for (from, to) in [("2026-10-02", "2026-10-01"), ("2026-10-02T00:00:00Z", "2026-10-02T00:00:00Z")] {
            assert!(matches!(refused(from, to), PeriodError::EndsBeforeStart { .. }), "{from} to {to}");
        }
        for wrong in ["yesterday", "2026-13-01", "2026-10-01T00:00:00", "2026-02-30", "1", ""] {
            assert_eq!(refused(wrong, "2026-10-01"), PeriodError::Start(TimeError::Unreadable));
            assert_eq!(refused("2026-10-01", wrong), PeriodError::End(TimeError::Unreadable));
        }
        assert_eq!(refused("1969-01-01", "2026-10-01"), PeriodError::Start(TimeError::Before1970));
    }
}
