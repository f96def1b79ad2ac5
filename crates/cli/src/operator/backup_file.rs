//! Opens a backup, and says what it lacks.

use crate::base::error::CliError;
use crate::base::output;
use interlock_disk::RealDisk;
use interlock_node::{BackupFile, EventCoverage};
use interlock_report::time_of;
use std::path::Path;

/// A warning names at most so many periods without events.
const GAPS_NAMED: usize = 5;

/// Opens a backup, and warns if only its state is proven.
pub(crate) fn open(path: &Path) -> Result<BackupFile, CliError> {
    let file = BackupFile::open(&RealDisk, path).map_err(|error| CliError::backup(path, error))?;
    if !file.is_label_proven() {
        output::note(&format!(
            "warning: {} has damaged events. Its state is verified, but this older format cannot prove its members, \
             revocations and date. Check them in the output of `interlock backup verify`, or use another backup",
            path.display()
        ));
    }
    Ok(file)
}

pub(crate) fn warn_of_gaps(events: &EventCoverage) {
    if events.missing_pages == 0 {
        return;
    }
    output::note(&format!(
        "warning: {} of {} pages of events are missing or damaged. The state is complete. Keep an older backup if you need these events:",
        events.missing_pages,
        events.missing_pages + events.pages
    ));
    for gap in events.gaps_ms.iter().take(GAPS_NAMED) {
        output::note(&format!("  from {} to {}", date(gap.start / 1_000), date(gap.end / 1_000)));
    }
    if events.gaps_ms.len() > GAPS_NAMED {
        output::note(&format!("  and {} later period(s)", events.gaps_ms.len() - GAPS_NAMED));
    }
}

/// A time in UTC, such as `2026-11-24 05:38:07 UTC`.
pub(crate) fn date(unix_seconds: u64) -> String {
    let time = time_of(unix_seconds.saturating_mul(1_000));
    time.strip_suffix(".000Z")
        .map_or_else(|| format!("{unix_seconds} s after 1970"), |at| format!("{at} UTC"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_time_is_a_date_and_not_a_number() {
        assert_eq!(date(1_795_498_687), "2026-11-24 05:38:07 UTC");
        assert_eq!(date(u64::MAX), format!("{} s after 1970", u64::MAX));
    }
}
