//! When certificates expire, and how urgent it is to renew them.

use std::time::{SystemTime, UNIX_EPOCH};

const DAY_SECONDS: i64 = 24 * 60 * 60;
/// From this many days before its end, a certificate causes a warning.
const WARN_DAYS: i64 = 30;
/// From this many days before its end, a certificate causes an error.
const ERROR_DAYS: i64 = 7;

/// Whose certificate.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Of {
    /// This process's own.
    Own,
    /// The CA's certificate. If there are several, the first to expire.
    Authority,
}

/// When one of the current certificates expires.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Expiry {
    pub of: Of,
    pub at_unix_seconds: i64,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Urgency {
    /// The certificate expires within 30 days.
    Soon,
    /// The certificate expires within 7 days.
    Now,
    /// The certificate has expired.
    Over,
}

impl Expiry {
    /// How urgent a renewal is; `None` if there is enough time.
    pub fn urgency(&self, now_unix_seconds: i64) -> Option<Urgency> {
        let left = self.at_unix_seconds.saturating_sub(now_unix_seconds);
        match left {
            ..=0 => Some(Urgency::Over),
            _ if left <= ERROR_DAYS * DAY_SECONDS => Some(Urgency::Now),
            _ if left <= WARN_DAYS * DAY_SECONDS => Some(Urgency::Soon),
            _ => None,
        }
    }

    /// When the renewal became urgent, in seconds since 1970.
    pub fn presses_since(&self) -> i64 {
        self.at_unix_seconds.saturating_sub(WARN_DAYS * DAY_SECONDS)
    }

    /// One line for operators; `None` if there is enough time.
    pub fn warning(&self, now_unix_seconds: i64) -> Option<String> {
        let urgency = self.urgency(now_unix_seconds)?;
        let whose = match self.of {
            Of::Own => "the certificate",
            Of::Authority => "the certificate of the CA",
        };
        let days = self.at_unix_seconds.saturating_sub(now_unix_seconds) / DAY_SECONDS;
        Some(match urgency {
            Urgency::Over => format!("{whose} has expired, so new connections fail; renew it"),
            Urgency::Now | Urgency::Soon => format!("{whose} expires in {days} day(s): renew it"),
        })
    }
}

/// Seconds since 1970; 0 for earlier times.
pub fn unix_seconds(at: SystemTime) -> i64 {
    at.duration_since(UNIX_EPOCH).map_or(0, |since| i64::try_from(since.as_secs()).unwrap_or(i64::MAX))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_end_presses_from_thirty_days_on_and_more_from_seven() {
        let now = 1_800_000_000;
        let ends_in = |seconds: i64| Expiry { of: Of::Own, at_unix_seconds: now + seconds };
        for (seconds, urgency) in [
            (30 * DAY_SECONDS + 1, None),
            (30 * DAY_SECONDS, Some(Urgency::Soon)),
            (7 * DAY_SECONDS + 1, Some(Urgency::Soon)),
            (7 * DAY_SECONDS, Some(Urgency::Now)),
            (1, Some(Urgency::Now)),
            (0, Some(Urgency::Over)),
            (i64::MIN / 2, Some(Urgency::Over)),
        ] {
            assert_eq!(ends_in(seconds).urgency(now), urgency, "{seconds}");
            assert_eq!(ends_in(seconds).warning(now).is_some(), urgency.is_some(), "{seconds}");
        }
        assert!(ends_in(3 * DAY_SECONDS + 5).warning(now).unwrap().contains("3 day(s)"));
    }
}
