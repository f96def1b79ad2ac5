//! The options of `cargo xtask bench failover`.

use super::fault::Fault;
use crate::Format;
use interlock_testkit::program::Profile;
use std::path::PathBuf;

/// Default number of faults of each kind.
const RUNS: u32 = 50;
/// Number of faults of each kind in a quick run. It mainly shows that everything works.
const RUNS_QUICK: u32 = 2;
/// Milliseconds.
const RTTS: [u64; 3] = [1, 20, 80];
const RTT_QUICK: u64 = 1;

#[derive(Debug, clap::Args)]
pub(crate) struct Options {
    /// Faults of each kind
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
    runs: Option<u32>,
    /// Round trips between hosts, milliseconds
    #[arg(long, value_name = "1,20,80", value_delimiter = ',', value_parser = clap::value_parser!(u64).range(1..=500))]
    rtt: Vec<u64>,
    #[arg(long, value_enum, value_delimiter = ',')]
    faults: Vec<Fault>,
    /// Few faults with one round trip: mainly shows that everything works
    #[arg(long)]
    quick: bool,
    /// Size of the reserved window in heights; 0: every vote needs its own approval
    #[arg(long, value_name = "1..8", default_value_t = 0, value_parser = clap::value_parser!(u64).range(0..=8))]
    pub(super) window_heights: u64,
    /// Build without optimization: faster to build, but with less meaningful results
    #[arg(long)]
    dev: bool,
    /// Measure this program, such as the last release, instead of a build of these sources
    #[arg(long, value_name = "PROGRAM", conflicts_with = "dev")]
    pub(super) interlock: Option<PathBuf>,
    /// Keep logs and state
    #[arg(long)]
    pub(super) keep: bool,
    #[arg(long, value_enum, default_value = "table")]
    pub(super) output: Format,
}

impl Options {
    pub(super) fn runs(&self) -> u32 {
        self.runs.unwrap_or(if self.quick { RUNS_QUICK } else { RUNS })
    }

    pub(super) fn rtt_ms(&self) -> Vec<u64> {
        match (self.rtt.is_empty(), self.quick) {
            (false, _) => self.rtt.clone(),
            (true, true) => vec![RTT_QUICK],
            (true, false) => RTTS.to_vec(),
        }
    }

    pub(super) fn faults(&self) -> &[Fault] {
        if self.faults.is_empty() { &Fault::ALL } else { &self.faults }
    }

    pub(super) fn profile(&self) -> Profile {
        if self.dev { Profile::Dev } else { Profile::Release }
    }
}
