//! `cargo xtask bench cost`: what three sites use for chains, each with a holder and a standby.
//!
//! `interlock plan` estimates from these figures. Nothing else on the machine may write to a disk meanwhile.

use std::path::{Path, PathBuf};
use std::time::Duration;

use interlock_testkit::program::{self, Profile};
use serde::Serialize;
use serde_json::json;

use super::sites::{Plan, Product, Sites, Usage, Votes, with_sites, written_kib};
use crate::Outcome;
use crate::guard::require;

const RTT_MS: u64 = 40;
const GUARD_NODES: usize = 3;
/// A product that signs fewer of the votes would look cheaper than it is.
const SIGNED_SHARE_MIN: f64 = 0.9;

#[derive(Debug, clap::Args)]
pub(crate) struct Options {
    /// Numbers of chains
    #[arg(long, value_name = "N", value_delimiter = ',', default_value = "1,20,80",
        value_parser = clap::value_parser!(u8).range(1..))]
    chains: Vec<u8>,
    /// Numbers of signers, half of them standbys; at most two for each chain
    #[arg(long, value_name = "N", value_delimiter = ',', default_value = "2")]
    signers: Vec<u16>,
    /// Time between two blocks
    #[arg(long, value_name = "MS", default_value_t = 1_000, value_parser = clap::value_parser!(u64).range(200..=12_000))]
    block_ms: u64,
    /// Builds of Interlock, which take turns; without it, a release build of these sources
    #[arg(long, value_name = "PROGRAM")]
    interlock: Vec<PathBuf>,
    /// Time of each measurement
    #[arg(long, value_name = "S", default_value_t = 15, value_parser = clap::value_parser!(u64).range(10..=600))]
    seconds: u64,
}

#[derive(Debug, Clone, Copy)]
pub(super) struct Fleet {
    chains: u8,
    /// Each has a holder and a standby.
    pairs: u8,
    block_time: Duration,
}

impl Fleet {
    pub(super) fn new(chains: u8, signers: u16, block_ms: u64) -> Outcome<Self> {
        let most = 2 * u16::from(chains);
        require(
            signers.is_multiple_of(2) && (2..=most).contains(&signers),
            format!("--signers is {signers}: with --chains {chains}, use an even number from 2 to {most}"),
        )?;
        Ok(Self { chains, pairs: u8::try_from(signers / 2)?, block_time: Duration::from_millis(block_ms) })
    }
}

/// What all processes used.
#[derive(Debug, Serialize)]
pub(super) struct Cost {
    pub(super) traffic_kb_per_s: f64,
    pub(super) bytes_per_vote: f64,
    percent_of_core: f64,
    guard_nodes_percent: f64,
    /// The guard nodes in the order of their sites, then all holders together, and all standbys.
    percent_by_process: Vec<f64>,
    written_kb_per_s: f64,
    guard_node_mb: Option<f64>,
    signer_mb: Option<f64>,
}

/// Prints one line of JSON for each number of chains, each number of signers and each program.
pub(in crate::bench) fn run(options: &Options) -> Outcome<()> {
    let found = |path: &PathBuf| path.canonicalize().map_err(|error| format!("{}: {error}", path.display()));
    let mut programs = options.interlock.iter().map(found).collect::<Result<Vec<_>, _>>()?;
    let mut fleets = Vec::new();
    for &chains in &options.chains {
        for &signers in &options.signers {
            fleets.push(Fleet::new(chains, signers, options.block_ms)?);
        }
    }
    if let Some(ended) = super::as_root() {
        return ended;
    }
    if programs.is_empty() {
        programs.push(program::build("interlock", Profile::Release)?);
    }

    let time = Duration::from_secs(options.seconds);
    for fleet in fleets {
        for program in &programs {
            let [beside_leader, beside_follower] = measure(program, fleet, time)?;
            let line = json!({
                "program": program,
                "chains": fleet.chains,
                "signers": 2 * u16::from(fleet.pairs),
                "block_ms": options.block_ms,
                "beside_leader": beside_leader,
                "beside_follower": beside_follower,
            });
            println!("{line}");
        }
    }
    Ok(())
}

/// The cost with the holders beside the leader, and with the holders beside a follower.
pub(super) fn measure(program: &Path, fleet: Fleet, time: Duration) -> Outcome<[Cost; 2]> {
    let plan = Plan {
        many_chains: Some(fleet.chains),
        block_time: Some(fleet.block_time),
        signers_per_site: Some(fleet.pairs),
        has_standbys: true,
        is_leader_fixed: true,
        ..Plan::at(RTT_MS)
    };
    with_sites(&Product::Interlock(program.to_owned()), plan, |sites| {
        sites.hold_on_first_site(fleet.pairs)?;
        Ok([measure_led_from(sites, 0, fleet, time)?, measure_led_from(sites, 1, fleet, time)?])
    })
}

fn measure_led_from(sites: &mut Sites, leader: usize, fleet: Fleet, time: Duration) -> Outcome<Cost> {
    sites.lead_from(leader)?;
    let written_before = written_kib()?;
    let votes = sites.votes_and_refusals(time)?;
    let written = written_kib()? - written_before;
    sites.check_leader(leader)?;
    Cost::of(&votes, fleet, written)
}

impl Cost {
    fn of(votes: &Votes, fleet: Fleet, written_kib: u64) -> Outcome<Self> {
        let seconds = votes.within.as_secs_f64();
        let signed = votes.signatures as f64;
        let asked = (2.0 * f64::from(fleet.chains) * seconds / fleet.block_time.as_secs_f64()).floor();
        require(
            signed >= SIGNED_SHARE_MIN * asked,
            format!("only {signed} of {asked:.0} votes were signed"),
        )?;

        let percent = |used: &[Usage]| {
            rounded(100.0 * used.iter().map(|usage| usage.processor.as_secs_f64()).sum::<f64>() / seconds)
        };
        let (guard_nodes, signers) = votes.used.split_at(GUARD_NODES);
        Ok(Self {
            traffic_kb_per_s: rounded(votes.bytes as f64 / 1e3 / seconds),
            bytes_per_vote: (votes.bytes as f64 / signed).round(),
            percent_of_core: percent(&votes.used),
            guard_nodes_percent: percent(guard_nodes),
            percent_by_process: guard_nodes
                .chunks(1)
                .chain(signers.chunks(fleet.pairs.into()))
                .map(percent)
                .collect(),
            written_kb_per_s: rounded(written_kib as f64 * 1.024 / seconds),
            guard_node_mb: peak_mb(guard_nodes),
            signer_mb: peak_mb(signers),
        })
    }
}

fn peak_mb(used: &[Usage]) -> Option<f64> {
    let kib = used.iter().filter_map(|usage| usage.peak_memory_kib).max()?;
    Some(rounded(kib as f64 * 1024.0 / 1e6))
}

fn rounded(figure: f64) -> f64 {
    (figure * 10.0).round() / 10.0
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn signers_come_in_pairs_and_each_has_a_chain() {
        let valid: Vec<u16> = (0..600).filter(|signers| Fleet::new(3, *signers, 1_000).is_ok()).collect();
        assert_eq!(valid, [2, 4, 6]);
    }

    #[test]
    fn a_vote_counts_once_although_two_validator_nodes_get_it() {
        let within = Duration::from_secs(10);
        let usage = Usage { processor: within / 10, wake_ups: 0, peak_memory_kib: None, within };
        let votes = |signatures| Votes {
            count: 2 * signatures,
            signatures,
            used: vec![usage; 5],
            bytes: 40_000,
            within,
            ..Votes::default()
        };

        let fleet = Fleet::new(1, 2, 1_000).unwrap();
        assert_eq!(Cost::of(&votes(20), fleet, 0).unwrap().bytes_per_vote, 2_000.0);
        assert_eq!(
            Cost::of(&votes(10), fleet, 0).unwrap_err().to_string(),
            "only 10 of 20 votes were signed"
        );
    }
}
