//! Follows the date of the next fork: asks the beacon nodes of the witness, and reports what an operator should do.

mod schedule;
#[cfg(test)]
mod schedule_tests;

use super::witness::{Beacon, Forks};
use crate::config::EthereumConfig;
use crate::health::Reporter;
use interlock_client::unix_seconds;
use interlock_messages::ethereum::{EthereumEpoch, ForkDate, Network};
use schedule::{Answer, Sources, later_fork};
use std::time::{Duration, SystemTime};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

/// Longest pause between two rounds of requests. With shorter epochs, there is one round in each epoch.
const PAUSE_MAX: Duration = Duration::from_secs(60);
/// An answer outlasts the restart of its node. But a node that is gone must not keep a date that has moved.
const ANSWER_LIFETIME: Duration = Duration::from_secs(3600);

/// Returns the network by which requests are judged. It changes when the beacon nodes confirm or withdraw an epoch.
pub(super) fn follow(
    network: &Network,
    config: &EthereumConfig,
    reporter: Reporter,
    tasks: &mut JoinSet<()>,
) -> Result<watch::Receiver<Network>, String> {
    let urls = config.witness.iter().flat_map(|witness| &witness.beacon_nodes);
    let nodes: Vec<Beacon> = urls.map(|url| Beacon::new(url)).collect::<Result<_, _>>()?;
    let fixed = match network.gloas() {
        ForkDate::Epoch(epoch) => Some(epoch),
        ForkDate::Provisional(_) | ForkDate::Open => config.gloas_epoch.map(EthereumEpoch),
    };
    let sources = Sources {
        fixed,
        announced: network.announced_gloas_epoch(),
        answers: vec![Answer::Unknown; nodes.len()],
    };

    let (sender, receiver) = watch::channel(network.clone());
    tasks.spawn(run(sender, nodes, sources, reporter));
    Ok(receiver)
}

async fn run(in_force: watch::Sender<Network>, nodes: Vec<Beacon>, mut sources: Sources, reporter: Reporter) {
    let configured = in_force.borrow().clone();
    let mut answered_at = vec![Instant::now(); nodes.len()];
    let mut schedules: Vec<Option<Forks>> = nodes.iter().map(|_| None).collect();
    loop {
        for (index, node) in nodes.iter().enumerate() {
            match node.forks(&configured).await {
                Ok(forks) => {
                    sources.answers[index] =
                        forks.epochs.get("GLOAS").copied().map_or(Answer::NoDate, Answer::Epoch);
                    schedules[index] = Some(forks);
                    answered_at[index] = Instant::now();
                }
                Err(error) => {
                    tracing::warn!("no fork schedule from beacon node {}: {error}", index + 1);
                    if answered_at[index].elapsed() >= ANSWER_LIFETIME {
                        sources.answers[index] = Answer::Unknown;
                        schedules[index] = None;
                    }
                }
            }
        }

        let epoch = sources.epoch();
        let network =
            epoch.map_or_else(|| configured.clone(), |epoch| configured.clone().with_gloas_epoch(epoch));
        if network != *in_force.borrow() {
            tracing::info!(epoch = ?epoch.map(|epoch| epoch.0), "the beacon nodes changed the epoch of Gloas");
            in_force.send_replace(network);
        }

        let mut fork = sources.report(present_epoch(&configured));
        let mut epoch = sources.expected().filter(|_| fork.advice.is_some());
        // Without a new release, that fork costs each block. So its advice replaces that about Gloas.
        if let Some((later, advice)) =
            schedules.iter().flatten().filter_map(|it| later_fork(&it.epochs)).min()
        {
            (epoch, fork.advice) = (Some(later), Some(advice));
        }
        let time_of = |epoch| {
            let of_node = || {
                configured
                    .clone()
                    .with_genesis_time(schedules.iter().flatten().next()?.genesis_time)
                    .time_of(epoch)
            };
            configured.time_of(epoch).or_else(of_node)?.try_into().ok()
        };
        fork.at_unix_seconds = epoch.and_then(time_of);
        reporter.change(|report| std::mem::replace(&mut report.fork, fork.clone()) != fork);
        sleep(Duration::from_millis(configured.epoch_ms()).min(PAUSE_MAX)).await;
    }
}

fn present_epoch(network: &Network) -> Option<EthereumEpoch> {
    let now = u64::try_from(unix_seconds(SystemTime::now())).ok()?;
    network.epoch_at(now)
}
