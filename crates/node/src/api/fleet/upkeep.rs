//! Keeps the log equal to what the leader knows of the fleet, and gives each node the revocations of the log.

use super::certificates::{LIST_BYTES_MAX, log_list};
use super::check_in::learn;
use super::{has_fleet, propose, read_fleet};
use crate::api::Shared;
use crate::common::wall_clock::unix_ms;
use crate::sessions::check_ins::Reported;
use interlock_core::fleet::{FleetChange, Home};
use interlock_core::{Reason, SignerId};
use interlock_proto::Role;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use tonic::Status;

const CHECK_EVERY: Duration = Duration::from_secs(1);

/// It compares the two, so a failed entry needs no retry of its own. It never returns.
pub(crate) async fn keep_log(shared: Arc<Shared>) -> String {
    let mut learned = None;
    loop {
        // A list of the log can also come into force because the file has a new CA.
        let ids: Vec<u64> = read_fleet(&shared, |fleet| fleet.lists.keys().copied().collect());
        let now = Some((ids, shared.tls.status().renewals));
        if learned != now {
            learn_logged_lists(&shared).await;
            learned = now;
        }

        if shared.leader_with_quorum() == Some(shared.local.node_id)
            && has_fleet(&shared)
            && let Err(error) = propose_news(&shared).await
        {
            tracing::debug!(%error, "news about the fleet are not committed yet");
        }
        tokio::time::sleep(CHECK_EVERY).await;
    }
}

/// A restored node has these lists only in its state. So call this before it serves a client.
pub(crate) async fn learn_logged_lists(shared: &Shared) {
    let lists: Vec<Vec<u8>> =
        read_fleet(shared, |fleet| fleet.lists.values().map(|list| list.to_vec()).collect());
    if !lists.is_empty()
        && let Err(error) = learn(shared, lists).await
    {
        tracing::error!(%error, "the revocations of the log are not in force");
    }
}

async fn propose_news(shared: &Shared) -> Result<(), Status> {
    let trust = shared.tls.trust();
    for list in trust.lists().iter().filter(|list| list.der.len() <= LIST_BYTES_MAX) {
        log_list(shared, &trust, list).await?;
    }

    let expired = unix_ms().filter(|now_ms| read_fleet(shared, |fleet| fleet.has_expired(*now_ms)));
    for change in expired.map(FleetChange::Expire).into_iter().chain(new_homes(shared)) {
        propose(shared, &shared.proposer, change).await?;
    }
    Ok(())
}

/// A signer keeps its homes while it is away. It loses them only if it runs somewhere new, and not there.
fn new_homes(shared: &Shared) -> Vec<FleetChange> {
    let mut present: BTreeMap<SignerId, BTreeSet<Home>> = BTreeMap::new();
    let reports = shared.sessions.check_ins.recent();
    for reported in
        reports.chunk_by(|one, next| one.owner == next.owner).filter(|all| run_together(all)).flatten()
    {
        let (Role::Signer, Ok(signer), Some(address)) =
            (reported.owner.role, reported.owner.name.parse(), reported.address)
        else {
            continue;
        };
        present.entry(signer).or_default().insert(Home {
            host: Reason::lossy(&reported.report.host),
            address: Reason::lossy(&address.to_string()),
            state_dir: Reason::lossy(&reported.report.state_dir),
        });
    }

    read_fleet(shared, |fleet| {
        present
            .retain(|signer, homes| !fleet.homes.get(signer).is_some_and(|logged| logged.is_superset(homes)));
    });
    present.into_iter().map(|(signer, homes)| FleetChange::SetHomes(signer, homes)).collect()
}

/// The report of a replaced host is still recent when its successor starts. So wait until it repeats or is forgotten.
fn run_together(reports: &[Reported]) -> bool {
    reports.iter().map(|reported| reported.since).max() <= reports.iter().map(|reported| reported.at).min()
}
