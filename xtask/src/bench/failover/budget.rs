//! The time budget of each fault in milliseconds. `docs/measurements.md` says where the time goes.

use super::chain::HEIGHT_MS;
use super::fault::Fault;

/// The default of `heartbeat_timeout_ms` and `node_grace_ms`, which the benchmark does not change.
const DETECTION_MS: u64 = 500;
/// A killed signer, at a round trip of 1 ms and of 80 ms. Other values are on the line through both points.
const SIGNER_KILLED_MS: [(u64, u64); 2] = [(1, 250), (80, 1_000)];
/// A lost leader, at a round trip of up to 20 ms and of 80 ms. Other values are on the line through both points.
const LEADER_LOST_MS: [(u64, u64); 2] = [(20, 1_000), (80, 2_500)];
/// Additional time if a signer is lost together with its leader.
const SIGNER_TOO_MS: u64 = 250;
/// Time for everything except waiting and network transfers.
const WORK_MS: u64 = 100;
/// A planned failover commits twice. Before that, the operator's program connects (TCP, TLS) and sends one query.
const PLANNED_ROUND_TRIPS: u64 = 2 + 4;
/// A slow part may cost five blocks of one second.
const SLOW_PART_MS: u64 = 5_000;

/// The limit for the 99th percentile.
pub(super) fn budget_ms(fault: Fault, rtt_ms: u64) -> u64 {
    match fault {
        // A dead disk is reported at the next request, and a dead process immediately. So there is no timeout in either
        // case.
        Fault::SignerKilled | Fault::SignerDiskDead => line(SIGNER_KILLED_MS, rtt_ms),
        Fault::SignerPaused | Fault::SignerCutOff | Fault::ValidatorNodeKilled => {
            DETECTION_MS + rtt_ms * 7 / 2 + WORK_MS
        }
        Fault::LeaderKilled | Fault::LeaderCutOff => line(LEADER_LOST_MS, rtt_ms),
        Fault::LeaderAndSignerKilled => line(LEADER_LOST_MS, rtt_ms) + SIGNER_TOO_MS,
        // The holder finishes its height first.
        Fault::PlannedFailover => HEIGHT_MS + rtt_ms * PLANNED_ROUND_TRIPS + WORK_MS,
        Fault::SignerLinkSlow | Fault::SignerDiskSlow | Fault::LeaderSiteSlow => SLOW_PART_MS,
    }
}

/// The value on the line through two points. Before the first point, its value.
fn line([(from, low), (to, high)]: [(u64, u64); 2], rtt_ms: u64) -> u64 {
    low + (high - low) * rtt_ms.saturating_sub(from) / (to - from)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_budgets_are_those_of_the_design() {
        assert_eq!([1, 80].map(|rtt| budget_ms(Fault::SignerKilled, rtt)), [250, 1_000]);
        assert_eq!([1, 20, 80].map(|rtt| budget_ms(Fault::SignerPaused, rtt)), [603, 670, 880]);
        assert_eq!([1, 20, 80].map(|rtt| budget_ms(Fault::LeaderKilled, rtt)), [1_000, 1_000, 2_500]);
        assert_eq!(budget_ms(Fault::LeaderAndSignerKilled, 1), 1_250);
    }
}
