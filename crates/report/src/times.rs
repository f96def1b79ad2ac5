//! Times in ms since 1970.

use std::time::SystemTime;
use time::OffsetDateTime;

pub(crate) fn now_ms() -> u64 {
    interlock_proto::millis(SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default())
}

/// Formats a time as `2026-11-24 05:38:07.123Z`. A time outside the calendar is shown as its number.
pub fn time_of(ms: u64) -> String {
    let at = i128::from(ms) * 1_000_000;
    let Ok(at) = OffsetDateTime::from_unix_timestamp_nanos(at) else { return ms.to_string() };
    let (date, time, ms) = (at.date(), at.time(), at.millisecond());
    format!("{date} {:02}:{:02}:{:02}.{ms:03}Z", time.hour(), time.minute(), time.second())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_are_shown_in_utc() {
        assert_eq!(time_of(0), "1970-01-01 00:00:00.000Z");
        assert_eq!(time_of(1_795_498_687_123), "2026-11-24 05:38:07.123Z");
        assert_eq!(time_of(u64::MAX), u64::MAX.to_string());
    }
}
