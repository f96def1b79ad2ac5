//! Arguments of `interlock chaos`.

use crate::base::output::OutputFormat;
use clap::{ArgGroup, Args, Subcommand};
use std::path::PathBuf;
use std::time::Duration;

#[derive(Debug, Subcommand)]
pub enum ChaosCommand {
    /// Start a cluster, signers and validators on this machine, inject faults, and check the result
    Run(ChaosRunArgs),
    /// Try Interlock with the program of your CometBFT chain, on a local network with new keys
    Chain(ChaosChainArgs),
    /// List the included scenarios
    Presets(OutputFormat),
    /// Check a recorded history again
    Check {
        /// History, as docs/spec/history.md describes it
        #[arg(value_name = "FILE")]
        file: PathBuf,
        #[command(flatten)]
        output: OutputFormat,
    },
}

#[derive(Debug, Args)]
#[command(group(ArgGroup::new("story").required(true).args(["scenario", "preset"])))]
#[command(
    after_help = "It affects only the processes that it starts, in their own namespaces and directory.\n\
Exit codes: 0 safe and live, 10 unsafe, 11 not live, 12 inconclusive, 2 wrong usage or scenario, 5 the run failed."
)]
pub struct ChaosRunArgs {
    /// Scenario file; docs/chaos.md has every field
    #[arg(long, value_name = "FILE")]
    pub scenario: Option<PathBuf>,
    /// Name of an included scenario
    #[arg(long, value_name = "NAME")]
    pub preset: Option<String>,
    /// Shell command of your own signer, which replaces the simulated validators; docs/own-signer.md has its input
    /// and output
    #[arg(long, value_name = "COMMAND", value_parser = clap::builder::NonEmptyStringValueParser::new())]
    pub program: Option<String>,
    /// The program contains the Rust library, so no signer runs beside it
    #[arg(long, requires = "program")]
    pub library: bool,
    /// The chain of the program has slots: two different messages at one height are a double sign
    #[arg(long, requires = "program")]
    pub slots: bool,
    /// How long faults are injected: 90s, 10m, 1h
    #[arg(long, value_name = "TIME", default_value = "60s", value_parser = read_time)]
    pub duration: Duration,
    /// Seed of the fault schedule; without it, a new one, which is shown
    #[arg(long, value_name = "NUMBER")]
    pub seed: Option<u64>,
    /// Directory for report.html, junit.xml, result.json and history.jsonl; must be empty or new
    #[arg(long, value_name = "DIR")]
    pub report: PathBuf,
    /// Keep logs and state of all processes even after a good run
    #[arg(long)]
    pub keep: bool,
    #[command(flatten)]
    pub output: OutputFormat,
}

#[derive(Debug, Args)]
#[command(after_help = "The program runs in a network without a way out, and with a new home directory.\n\
Exit codes: 0 all steps work, 10 unsafe, 11 a step fails, 12 a step is unknown, 2 wrong usage, 5 the run failed.")]
pub struct ChaosChainArgs {
    /// Program of the chain, such as gaiad: a path, or a name in PATH
    #[arg(value_name = "PROGRAM")]
    pub program: PathBuf,
    /// Directory for report.html, junit.xml, result.json and genesis.sh; must be empty or new
    #[arg(long, value_name = "DIR")]
    pub report: PathBuf,
    /// Script that makes the network, for a chain with other commands: a changed copy of genesis.sh of a report
    #[arg(long, value_name = "FILE")]
    pub genesis: Option<PathBuf>,
    /// Try only these steps after the move, such as drill,witness
    #[arg(long, value_name = "STEPS", value_delimiter = ',')]
    pub only: Vec<String>,
    /// Split the key over three signers, and also try the steps of split keys
    #[arg(long)]
    pub split: bool,
    /// Connect the first signer over noise://. Only the program of CometBFT itself shows the peer ID for that
    #[arg(long, hide = true)]
    pub noise: bool,
    /// Keep logs and state of all processes even after a good run
    #[arg(long)]
    pub keep: bool,
    #[command(flatten)]
    pub output: OutputFormat,
}

/// `90s`, `10m`, `1h`: a whole number with its unit, from a second to a week.
fn read_time(text: &str) -> Result<Duration, String> {
    let wrong = || "give a whole number with a unit: 90s, 10m, 1h".to_owned();
    let (number, unit) = text.split_at_checked(text.len().saturating_sub(1)).ok_or_else(wrong)?;
    let unit_s: u64 = match unit {
        "s" => 1,
        "m" => 60,
        "h" => 3_600,
        _ => return Err(wrong()),
    };
    let number: u64 = number.parse().map_err(|_| wrong())?;
    match number.checked_mul(unit_s) {
        Some(seconds @ 1..=604_800) => Ok(Duration::from_secs(seconds)),
        _ => Err("give a time from one second to one week".to_owned()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_have_a_unit_and_an_end() {
        let seconds = |text| read_time(text).map(|time| time.as_secs()).ok();
        assert_eq!([seconds("90s"), seconds("10m"), seconds("1h")], [Some(90), Some(600), Some(3_600)]);
        for wrong in ["", "s", "90", "0s", "-5s", "1.5m", "5 s", "9é", "200h", "99999999999999999999s"] {
            assert_eq!(seconds(wrong), None, "{wrong:?}");
        }
    }
}
