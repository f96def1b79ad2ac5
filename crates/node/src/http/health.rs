//! Named checks of whether this node can do its work.

use crate::status_page::{Scraped, unix_seconds};
use crate::tls;
use interlock_telemetry::http::Check;
use openraft::async_runtime::WatchReceiver;
use std::time::SystemTime;

/// If a node lacks more committed entries than this, it is still catching up.
const BEHIND_ENTRIES_MAX: u64 = 1_000;
/// Room for some segments of the log and a snapshot. With less space, the next write could fail.
const FREE_BYTES_MIN: u64 = 128 * 1024 * 1024;

pub(super) fn checks(scraped: &Scraped, leader: Option<u64>) -> Vec<Check> {
    let now = scraped.shared.raft.metrics().borrow_watched().clone();
    let consensus = match &now.running_state {
        Ok(()) => Ok("running".to_owned()),
        Err(error) => Err(format!("stopped: {error}")),
    };
    let admitted = match scraped.shared.peers.admission.check() {
        Ok(()) => Ok("a majority accepted its data".to_owned()),
        Err(status) => Err(status.message().to_owned()),
    };
    let leader = match leader {
        Some(leader) => Ok(format!("node {leader} is the leader")),
        None => Err("no leader known".to_owned()),
    };
    let (committed, applied) =
        (now.cluster_committed.map(|id| id.index), now.last_applied.map(|id| id.index));
    let behind = committed.unwrap_or(0).saturating_sub(applied.unwrap_or(0));
    let trusted = match *scraped.trusted.borrow() {
        true => Ok("confirmed".to_owned()),
        false => Err("unconfirmed: no majority has confirmed it yet".to_owned()),
    };
    let free = match scraped.free_bytes() {
        Some(bytes) => ok_if(bytes >= FREE_BYTES_MIN, format!("{} MiB free", bytes / (1024 * 1024))),
        None => Err("cannot read the free space".to_owned()),
    };
    let seconds = unix_seconds(SystemTime::now());
    let expiries = scraped.shared.tls.status().expiries;
    let expired = expiries.iter().find(|expiry| expiry.at_unix_seconds <= seconds);
    let certificate = match expired {
        None => Ok("not expired".to_owned()),
        Some(expiry) => Err(format!("the certificate of the {} has expired", tls::name(expiry.of))),
    };
    let checks = [
        ("consensus", consensus),
        ("admitted", admitted),
        ("has_leader", leader),
        ("caught_up", ok_if(behind <= BEHIND_ENTRIES_MAX, format!("{behind} entries behind"))),
        ("state_trusted", trusted),
        ("disk_space", free),
        ("certificates", certificate),
    ];
    checks.into_iter().map(|(name, found)| Check { name, found }).collect()
}

/// The failed checks: their name and the problem.
pub(super) fn failing(checks: &[Check]) -> Vec<(&'static str, String)> {
    checks.iter().filter_map(|check| Some((check.name, check.found.as_ref().err()?.clone()))).collect()
}

fn ok_if(passes: bool, found: String) -> Result<String, String> {
    if passes { Ok(found) } else { Err(found) }
}
