//! The one loop that moves the leadership automatically. It asks the planner, and measures what the planner needs.

use crate::config::LeaderFollows;
use crate::consensus::leadership::TransferError;
use crate::placement::{Executor, Surveyor};
use interlock_planner::leader::{Cause, Facts, Outcome, Step};
use openraft::ServerState;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Instant;
use tokio::task::JoinSet;
use tracing::{info, warn};

/// Runs until openraft has stopped.
pub(crate) async fn place_leader(
    surveyor: Arc<Surveyor>,
    region: String,
    follows: Option<LeaderFollows>,
) -> String {
    let Executor { cluster, settings, .. } = &*surveyor.executor;
    let leadership = &cluster.leadership;
    let mut roles = cluster.roles.clone();
    // A measurement has its own task, so that it delays no urgent transfer.
    let mut measuring = JoinSet::new();
    loop {
        let (term, is_leader) = {
            let seen = roles.borrow_and_update();
            (seen.vote.leader_id.term, seen.state == ServerState::Leader)
        };
        let candidates = leadership.candidates();
        let voters = cluster.other_voters().into_iter();
        let stranded_keys = voters.map(|(id, _)| (id, leadership.stranded_keys(id) as u64)).collect();
        let facts =
            Facts { now: Instant::now(), settings, follows, region: &region, candidates, stranded_keys };
        let (step, again_at) = {
            let mut memory = leadership.memory();
            memory.record_role(term, is_leader, facts.now);
            (memory.plan(&facts), memory.again_at(&facts))
        };

        match step {
            Step::Transfer { to, cause } => {
                transfer(&surveyor.executor, to, &cause).await;
                continue;
            }
            Step::Survey if measuring.is_empty() => drop(measuring.spawn(Arc::clone(&surveyor).survey())),
            Step::CountHolders if measuring.is_empty() => {
                drop(measuring.spawn(Arc::clone(&surveyor).count_holders()))
            }
            Step::Survey | Step::CountHolders | Step::Stay => {}
        }

        tokio::select! {
            () = leadership.news.notified() => {}
            Some(_) = measuring.join_next() => {}
            () = tokio::time::sleep_until(again_at.unwrap_or(facts.now).into()), if again_at.is_some() => {}
            changed = roles.changed() => if changed.is_err() {
                return "consensus stopped".to_owned();
            },
        }
    }
}

async fn transfer(executor: &Executor, to: Option<u64>, cause: &Cause) {
    if *cause == Cause::NearHolders {
        info!(to, "{cause}");
    } else {
        warn!(to, "{cause}");
    }

    let leadership = &executor.cluster.leadership;
    let result = match (cause, to) {
        (Cause::Slow(_), Some(to)) => leadership.transfer_after_trial(to).await,
        _ => leadership.transfer(to).await,
    };
    if let Err(error) = &result {
        warn!(to, %error, "leadership not moved");
        if *cause == Cause::SessionsLost {
            executor.findings.must_lead_on.store(true, Ordering::Relaxed);
        }
    }

    let outcome = match result {
        Ok(leader) if to.is_none() || to == Some(leader) => Outcome::Moved,
        Ok(_) | Err(TransferError::NotTaken { .. }) => Outcome::NotTaken,
        Err(_) => Outcome::Refused,
    };
    leadership.memory().record_outcome(cause, outcome, Instant::now());
}
