//! The period of a report, and its times as operators write them.

use crate::audit::time_of;
use crate::error::CliError;
use crate::operator::wrong_argument;
use interlock_core::events::DAY_MS;
use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;

/// The form of a date without a time. `0` stands for any digit.
const DATE_SHAPE: &str = "0000-00-00";

/// From `from_ms` to just before `to_ms`, in ms since 1970.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
pub(super) struct Period {
    pub(super) from_ms: u64,
    pub(super) to_ms: u64,
}

impl Period {
    /// With the days around it. Their blocks show whether heights are missing at its ends.
    pub(super) fn with_margin(self) -> Self {
        const MARGIN_MS: u64 = 3 * DAY_MS;
        Self { from_ms: self.from_ms.saturating_sub(MARGIN_MS), to_ms: self.to_ms.saturating_add(MARGIN_MS) }
    }

    /// Parses both ends. A date means its start in UTC. At the end of the period, the whole day is included.
    pub(super) fn parse(from: &str, to: &str) -> Result<Self, CliError> {
        let from_ms = parse_time_ms("--from", from)?;
        let to_ms = parse_time_ms("--to", to)? + if is_date(to) { DAY_MS } else { 0 };
        if to_ms <= from_ms {
            let problem = format!(
                "the period ends before it starts ({}); give a --to that is later than --from",
                rfc3339(from_ms)
            );
            return Err(wrong_argument("--to", to, problem));
        }
        Ok(Self { from_ms, to_ms })
    }

    /// Parses `2026-12`.
    pub(super) fn of_month(text: &str) -> Result<Self, CliError> {
        let wrong = || wrong_argument("--month", text, "give a month such as 2026-12");
        let first = OffsetDateTime::parse(&format!("{text}-01T00:00:00Z"), &Rfc3339).map_err(|_| wrong())?;
        let last = first.month().length(first.year());
        Self::parse(&format!("{text}-01"), &format!("{text}-{last}")).map_err(|_| wrong())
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

fn parse_time_ms(argument: &'static str, text: &str) -> Result<u64, CliError> {
    let whole = if is_date(text) { format!("{text}T00:00:00Z") } else { text.to_owned() };
    let wrong = |problem: &str| {
        let remedy = "give a date such as 2026-12-31, or a time such as 2026-12-31T18:00:00Z";
        wrong_argument(argument, text, format!("{problem}; {remedy}"))
    };
    let at =
        OffsetDateTime::parse(&whole, &Rfc3339).map_err(|_| wrong("this is no time with a time zone"))?;
    u64::try_from(at.unix_timestamp_nanos() / 1_000_000).map_err(|_| wrong("this is before 1970"))
}

/// Formats a time as `2026-11-24T05:38:07.123Z`. A time outside the calendar is shown as its number.
pub(super) fn rfc3339(ms: u64) -> String {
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
            Period::of_month(wrong).unwrap_err();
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
    fn what_is_no_period_is_refused_with_the_cause_and_the_remedy() {
        let refused = |from, to| Period::parse(from, to).unwrap_err().to_string();
        let reversed = refused("2026-10-02", "2026-10-01");
        assert!(reversed.starts_with("--to \"2026-10-01\": the period ends before it starts"), "{reversed}");
        assert!(reversed.contains("give a --to that is later"), "{reversed}");
        let empty = refused("2026-10-02T00:00:00Z", "2026-10-02T00:00:00Z");
        assert!(empty.contains("the period ends before it starts"), "{empty}");
        for wrong in ["yesterday", "2026-13-01", "2026-10-01T00:00:00", "2026-02-30", "1", ""] {
            let wrong = refused(wrong, "2026-10-01");
            assert!(wrong.starts_with("--from ") && wrong.contains("such as 2026-12-31"), "{wrong}");
        }
        assert!(refused("1969-01-01", "2026-10-01").contains("before 1970"));
    }
}
