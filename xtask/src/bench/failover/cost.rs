//! `cargo xtask bench cost`: what three sites use for chains with blocks of 1 s, each with a holder and a standby.
//!
//! `interlock plan` estimates from these figures. Nothing else on the machine may write to a disk meanwhile.

use std::path::PathBuf;
use std::time::Duration;

use interlock_testkit::program::{self, Profile};
use serde_json::{Value, json};

use super::sites::{Plan, Product, Sites, Usage, with_sites, written_kib};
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
    /// Builds of Interlock, which take turns; without it, a release build of these sources
    #[arg(long, value_name = "PROGRAM")]
    interlock: Vec<PathBuf>,
    /// Time of each measurement
    #[arg(long, value_name = "S", default_value_t = 15, value_parser = clap::value_parser!(u64).range(10..=600))]
    seconds: u64,
}

/// Prints one line of JSON for each number of chains and each program.
pub(in crate::bench) fn run(options: &Options) -> Outcome<()> {
    let found = |path: &PathBuf| path.canonicalize().map_err(|error| format!("{}: {error}", path.display()));
    let mut programs = options.interlock.iter().map(found).collect::<Result<Vec<_>, _>>()?;
    if let Some(ended) = super::as_root() {
        return ended;
    }
    if programs.is_empty() {
        programs.push(program::build("interlock", Profile::Release)?);
    }

    let time = Duration::from_secs(options.seconds);
    for &chains in &options.chains {
        let plan =
            Plan { many_chains: Some(chains), has_standbys: true, is_leader_fixed: true, ..Plan::at(RTT_MS) };
        for program in &programs {
            let line = with_sites(&Product::Interlock(program.clone()), plan, |sites| {
                sites.hold_on_first_site()?;
                Ok(json!({
                    "program": program,
                    "chains": chains,
                    "beside_leader": measure(sites, 0, chains, time)?,
                    "beside_follower": measure(sites, 1, chains, time)?,
                }))
            })?;
            println!("{line}");
        }
    }
    Ok(())
}

fn measure(sites: &mut Sites, leader: usize, chains: u8, time: Duration) -> Outcome<Value> {
    sites.lead_from(leader)?;
    let written_before = written_kib()?;
    let votes = sites.votes_and_refusals(time)?;
    let written = written_kib()? - written_before;
    sites.check_leader(leader)?;

    let seconds = votes.within.as_secs_f64();
    let signed = (votes.count - votes.refusals.len()) as f64;
    let asked = 2.0 * f64::from(chains) * seconds;
    require(signed >= SIGNED_SHARE_MIN * asked, format!("only {signed} of {asked:.0} votes were signed"))?;

    let (guard_nodes, signers) = votes.used.split_at(GUARD_NODES);
    Ok(json!({
        "traffic_kb_per_s": rounded(votes.bytes as f64 / 1e3 / seconds),
        "percent_of_core": rounded(100.0 * votes.processor().as_secs_f64() / seconds),
        "written_kb_per_s": rounded(written as f64 * 1.024 / seconds),
        "guard_node_mb": peak_mb(guard_nodes),
        "signer_mb": peak_mb(signers),
    }))
}

fn peak_mb(used: &[Usage]) -> Option<f64> {
    let kib = used.iter().filter_map(|usage| usage.peak_memory_kib).max()?;
    Some(rounded(kib as f64 * 1024.0 / 1e6))
}

fn rounded(figure: f64) -> f64 {
    (figure * 10.0).round() / 10.0
}
