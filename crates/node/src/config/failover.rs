//! Checks `[failover]`.

use super::{ConfigError, refuse};
use interlock_planner::Failover;

/// Shortest heartbeat timeout. Signers send one every 100 ms, and one lost heartbeat must not make them unreachable.
const HEARTBEAT_TIMEOUT_MS_MIN: u64 = 150;
pub(crate) const REGION_BYTES_MAX: usize = interlock_core::Region::BYTES_MAX;

/// Longest allowed backoff. It ensures that every wait ends without an operator.
const BACKOFF_MAX_MS: u64 = 300_000;

/// Checks the settings against each other.
pub(super) fn check(settings: &Failover) -> Result<(), ConfigError> {
    let found = settings.heartbeat_timeout_ms;
    if found < HEARTBEAT_TIMEOUT_MS_MIN {
        return refuse(format!(
            "failover: heartbeat_timeout_ms is {found}: use {HEARTBEAT_TIMEOUT_MS_MIN} or more"
        ));
    }
    let (first, dead_max, max) = (settings.backoff_ms, settings.backoff_dead_max_ms, settings.backoff_max_ms);
    if first > dead_max || dead_max > max || max > BACKOFF_MAX_MS {
        let found = format!("backoff_ms {first}, backoff_dead_max_ms {dead_max}, backoff_max_ms {max}");
        return refuse(format!("failover: {found}: use increasing values up to {BACKOFF_MAX_MS} ms"));
    }
    for (place, region) in settings.region_order.iter().enumerate() {
        let no_name = region.is_empty() || region.len() > REGION_BYTES_MAX;
        if no_name || settings.region_order[..place].contains(region) {
            let problem = format!("is repeated, empty or longer than {REGION_BYTES_MAX} bytes");
            return refuse(format!("failover: region_order: {region:?} {problem}"));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::tests::assert_refused;

    #[test]
    fn settings_that_contradict_each_other_are_refused() {
        let good = Failover::default();
        assert_eq!(check(&good), Ok(()));
        let deaf = Failover { heartbeat_timeout_ms: 149, ..good.clone() };
        assert_refused(check(&deaf), "heartbeat_timeout_ms is 149");
        for (first, dead_max, max) in [(10_001, 10_000, 300_000), (1, 9, 8), (1, 1, 300_001)] {
            let wrong = Failover {
                backoff_ms: first,
                backoff_dead_max_ms: dead_max,
                backoff_max_ms: max,
                ..good.clone()
            };
            assert_refused(
                check(&wrong),
                &format!("{first}, backoff_dead_max_ms {dead_max}, backoff_max_ms {max}:"),
            );
        }
        for regions in [vec!["eu", "us", "eu"], vec![""]] {
            let region_order = regions.into_iter().map(str::to_owned).collect();
            let wrong = Failover { region_order, ..good.clone() };
            assert_refused(check(&wrong), "failover: region_order:");
        }
        let off = Failover { backoff_ms: 0, backoff_dead_max_ms: 0, backoff_max_ms: 0, ..good };
        assert_eq!(check(&off), Ok(()));
    }
}
