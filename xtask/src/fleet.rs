//! `cargo xtask fleet`: the chaos preset `fleet`, with an upgrade from the newest release and a real chain.

use std::process::Command;

use interlock_testkit::program::{self, Profile};

use crate::guard::require;
use crate::upgrade;
use crate::{Outcome, go, workspace_root};

#[derive(Debug, clap::Args)]
pub(crate) struct Options {
    /// How long faults and tasks occur
    #[arg(long, value_name = "N", default_value_t = 90, value_parser = clap::value_parser!(u32).range(3..))]
    minutes: u32,
    /// Decides their order
    #[arg(long, value_name = "N", default_value_t = 1)]
    seed: u64,
}

pub(crate) fn run(options: &Options) -> Outcome<()> {
    let interlock = program::build("interlock", Profile::Release)?;
    let older = upgrade::older(Profile::Release)?;
    let chain = go::stakechain(None)?;

    let directory = workspace_root().join(format!("target/fleet/{}", std::process::id()));
    let scenario = directory.join("fleet.toml");
    let preset = std::fs::read_to_string(workspace_root().join("chaos-tests/chaos/presets/fleet.toml"))?;
    // With the name of the preset, the report would give a wrong command to repeat the run.
    let preset = preset.replace("name = \"fleet\"", "name = \"real-fleet\"");
    std::fs::create_dir_all(&directory)?;
    std::fs::write(&scenario, format!("upgrade_from = {older:?}\nsdk_chain = {chain:?}\n{preset}"))?;

    let mut command = Command::new(interlock);
    command.args(["chaos", "run", "--scenario"]).arg(scenario).arg("--report").arg(directory.join("report"));
    command.args([format!("--duration={}m", options.minutes), format!("--seed={}", options.seed)]);
    require(command.status()?.success(), "the fleet run failed")
}
