//! Counts of whole votes for `cargo xtask bench gate`, on three sites: one-way trips, fsyncs, messages, bytes and
//! wake-ups.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use super::cost::{self, Fleet};
use super::sites::{Plan, Product, Sites, with_sites};
use crate::Outcome;

/// So long that the fastest vote works for less than one trip, also on a busy machine.
const RTT_MS: u64 = 80;
const TIME: Duration = Duration::from_secs(6);
/// On a busy machine, a vote can time out, and the leader can change.
const ATTEMPTS: usize = 4;
/// Enough that keys share their heartbeats, and few enough for a program that is not optimized.
const CHAINS: u8 = 20;
/// Each chain has its own pair. With long blocks, their heartbeats are most of the traffic.
const SIGNERS: u16 = 2 * CHAINS as u16;

/// Each count by its name.
pub(in crate::bench) fn of_votes(program: &Path) -> Outcome<BTreeMap<String, f64>> {
    let whole = Product::Interlock(program.to_owned());
    let split = Product::InterlockSplit(program.to_owned());
    let near = Plan { is_traced: true, ..Plan::at(0) };
    let far = Plan { rtt_ms: RTT_MS, is_leader_fixed: true, ..near };
    let mut counts = BTreeMap::new();
    let idle = with_sites(&whole, near, |sites| sites.idle_calls(TIME))?;
    counts.insert("messages_per_idle_second".to_owned(), idle.messages);
    // The tracer would stop each thread at each system call.
    let votes = with_sites(&whole, Plan::at(0), |sites| sites.votes_led_from(0, TIME))?;
    counts.insert("wake_ups_per_vote".to_owned(), votes.wake_ups_per_vote());
    with_sites(&whole, far, |sites| count(sites, 1, "vote_beside_follower", &mut counts))?;
    with_sites(&split, far, |sites| {
        count(sites, 0, "split_vote", &mut counts)?;
        count(sites, 1, "split_vote_beside_follower", &mut counts)
    })?;

    let [beside_leader, beside_follower] = cost::measure(program, Fleet::new(CHAINS, 2, 1_000)?, TIME)?;
    counts.insert(format!("bytes_per_vote_{CHAINS}_chains"), beside_leader.bytes_per_vote);
    counts.insert(format!("bytes_per_vote_{CHAINS}_chains_beside_follower"), beside_follower.bytes_per_vote);

    let [beside_leader, beside_follower] = cost::measure(program, Fleet::new(CHAINS, SIGNERS, 6_000)?, TIME)?;
    counts.insert(format!("kb_per_second_{SIGNERS}_signers"), beside_leader.traffic_kb_per_s);
    counts
        .insert(format!("kb_per_second_{SIGNERS}_signers_beside_follower"), beside_follower.traffic_kb_per_s);
    Ok(counts)
}

/// What the processes also do without votes is subtracted.
fn count(sites: &mut Sites, leader: usize, name: &str, counts: &mut BTreeMap<String, f64>) -> Outcome<()> {
    let mut attempt = || -> Outcome<_> {
        sites.lead_from(leader)?;
        let (before, votes, after) = (sites.calls()?, sites.votes(TIME)?, sites.calls()?);
        sites.check_leader(leader)?;
        Ok((before, votes, after))
    };
    let repeated =
        (1..ATTEMPTS).find_map(|_| attempt().inspect_err(|error| eprintln!("again: {error}")).ok());
    let (before, votes, after) = repeated.map_or_else(attempt, Ok)?;
    let idle = sites.idle_calls(TIME / 2)?;
    let per_vote = |grown: f64, idle: f64| (grown - idle * votes.within.as_secs_f64()) / votes.count as f64;
    counts.insert(format!("syncs_per_{name}"), per_vote(after.syncs - before.syncs, idle.syncs));
    counts.insert(format!("messages_per_{name}"), per_vote(after.messages - before.messages, idle.messages));
    // With the idle share, which is larger for each vote on a busy machine.
    counts.insert(format!("bytes_per_{name}"), votes.bytes as f64 / votes.count as f64);
    // With an extension, so that it costs no further trip.
    let trips = votes.precommits.at(0).div_duration_f64(Duration::from_millis(RTT_MS / 2));
    counts.insert(format!("one_way_trips_per_{name}"), trips.floor());
    Ok(())
}
