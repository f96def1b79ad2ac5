//! The region of a node, and how fast leadership follows the leases.

use super::{ConfigError, REGION_BYTES_MAX, refuse};
use interlock_core::Region;
use interlock_planner::LeaderFollows;

/// Rejects settings with which leadership could move all the time.
pub(super) fn check(settings: LeaderFollows) -> Result<(), ConfigError> {
    let LeaderFollows { stable_ms, quiet_ms } = settings;
    if stable_ms == 0 || quiet_ms < stable_ms {
        let rule = "need 1 <= stable_ms <= quiet_ms";
        return refuse(format!("leader_follows: stable_ms is {stable_ms}, quiet_ms is {quiet_ms}: {rule}"));
    }
    Ok(())
}

pub(super) fn check_region(region: Option<&str>) -> Result<(), ConfigError> {
    match region.filter(|region| Region::parse(region).is_err()) {
        Some(found) => {
            refuse(format!("region {found:?}: use 1 to {REGION_BYTES_MAX} letters, digits, '-', '_' and '.'"))
        }
        None => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::tests::assert_refused;

    #[test]
    fn a_region_is_a_short_label() {
        for right in [None, Some("eu-west.1"), Some("A_2")] {
            assert_eq!(check_region(right), Ok(()));
        }
        for wrong in ["", "eu west", &"x".repeat(65)] {
            assert_refused(check_region(Some(wrong)), &format!("region {wrong:?}: use"));
        }
    }

    #[test]
    fn the_lead_rests() {
        assert_eq!(check(LeaderFollows::default()), Ok(()));
        for (stable_ms, quiet_ms) in [(0, 1), (2, 1)] {
            let hasty = LeaderFollows { stable_ms, quiet_ms };
            assert_refused(check(hasty), &format!("stable_ms is {stable_ms}, quiet_ms is {quiet_ms}:"));
        }
    }
}
