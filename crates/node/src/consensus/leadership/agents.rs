//! The guard nodes that holders of identity leases do not reach. Agents renew only at the leader, so no other node can
//! tell.

use interlock_core::KeyId;
use std::collections::BTreeMap;
use std::time::Instant;

#[derive(Default)]
pub(super) struct AgentReports(BTreeMap<KeyId, Report>);

struct Report {
    unreachable: Vec<u64>,
    lease_end: Instant,
}

impl AgentReports {
    pub(super) fn record(&mut self, key: KeyId, unreachable: Vec<u64>, lease_end: Instant) {
        self.0.insert(key, Report { unreachable, lease_end });
    }

    pub(super) fn stranded_keys(&mut self, node_id: u64, now: Instant) -> usize {
        self.0.retain(|_, report| now < report.lease_end);
        self.0.values().filter(|report| report.unreachable.contains(&node_id)).count()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;

    #[test]
    fn the_newest_report_about_a_key_counts_until_its_lease_ends() {
        let now = Instant::now();
        let lease_end = now + Duration::from_secs(6);
        let mut reports = AgentReports::default();
        for (key, unreachable) in [(1, vec![1, 2]), (2, vec![2, 3]), (1, vec![2])] {
            reports.record(KeyId([key; 32]), unreachable, lease_end);
        }
        assert_eq!([1, 2, 3].map(|node_id| reports.stranded_keys(node_id, now)), [0, 2, 1]);
        assert_eq!(reports.stranded_keys(2, lease_end), 0);
    }
}
