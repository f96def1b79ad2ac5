//! What the number of keys costs: latency of an approval, and memory of each node, from one key to many.
//!
//! One cluster that gets more keys from count to count, so that the rows differ in nothing else.

use crate::guard::Guard;
use crate::options::Options;
use crate::servers::{Server, mib};
use crate::site::Site;
use crate::slow_sync::Syncs;
use crate::{Outcome, say};
use interlock_bench::{Phase, closed};
use serde_json::json;

/// Keys of the cluster: `docs/measurements.md` has a figure for the last one.
const COUNTS: [usize; 4] = [1, 1_000, 31_250, 100_000];
/// Keys of one session at most: the leases of one are waited for together.
const KEYS_OF_A_SESSION: usize = 10_000;

/// Prints a row for each count.
pub(crate) async fn run(options: &Options) -> Outcome<()> {
    let directory = tempfile::tempdir_in(&options.directory)?;
    let guard =
        Guard::start(&Site::loopback(), &options.interlock, directory.path(), Syncs::Untouched).await?;
    // Each part has its own session; all of them stay open.
    let mut leased = Vec::new();
    let mut there = 0;
    for count in COUNTS {
        say(&format!("approvals among {count} keys"));
        while there < count {
            let part = (count - there).min(KEYS_OF_A_SESSION);
            leased.push(guard.lease(part).await?);
            there += part;
        }
        let first = &mut leased[0];
        let approvers = guard.bench.approvers(first, 1, 1)?;
        let phase = Phase { warm_up: options.warm_up, measure: options.measure };
        let (approvers, measured) = closed(approvers, phase).await?;
        first.advance(approvers);
        let quantiles = measured.latencies.quantiles();
        let quantiles = quantiles.ok_or_else(|| measured.first_failure.clone().unwrap_or_default())?;
        let usages = guard.servers.iter().map(Server::usage).collect::<Outcome<Vec<_>>>()?;
        let row = json!({
            "figure": "keys", "keys": count, "p50_us": quantiles.p50_us, "p99_us": quantiles.p99_us,
            "approved": measured.latencies.count(), "failed": measured.failed, "resident_mib": mib(&usages),
        });
        println!("{row}");
    }
    Ok(())
}
