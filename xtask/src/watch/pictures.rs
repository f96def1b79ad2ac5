//! `cargo xtask pictures`: the pictures of the manual, each from a real run.

use std::fs;
use std::process::Command;

use interlock_testkit::program::{self, Profile};

use super::world::World;
use super::{browser, monthly_report, recording};
use crate::packages::run_command;
use crate::{Missing, Outcome, workspace_root};

pub(crate) fn run() -> Outcome<()> {
    let browser = browser::find().ok_or(Missing("chromium".to_owned()))?;
    let interlock = program::build("interlock", Profile::Dev)?;
    let scratch = workspace_root().join("target/pictures");
    if scratch.exists() {
        fs::remove_dir_all(&scratch)?;
    }
    let take = |name: &str, size: &str, url: &str| {
        let picture = workspace_root().join(format!("docs/pictures/{name}.png"));
        println!("{}", picture.display());
        let options = [format!("--screenshot={}", picture.display()), format!("--window-size={size}")];
        browser::run(&browser, &scratch, &options, url)
    };
    let file_url = |name: &str| format!("file://{}", scratch.join(name).display());

    let mut demo = Command::new(&interlock);
    demo.arg("demo");
    fs::write(
        workspace_root().join("docs/pictures/failover.svg"),
        recording::record(demo, "interlock demo")?,
    )?;

    let mut world = World::running(&interlock, &scratch)?;
    world.sign_on(30)?;
    world.kill_holder()?;
    world.sign_on(10)?;
    let leader = world.leader()?;
    for (_, address) in world.pages()?.into_iter().filter(|(id, _)| *id == leader) {
        take("status-page", "1200,900", &format!("http://{address}/"))?;
    }
    fs::write(scratch.join("report.html"), monthly_report(&interlock, &scratch)?)?;
    take("monthly-report", "900,900", &file_url("report.html"))?;
    drop(world);

    let options = "chaos run --preset smoke --seed 1 --duration 60s --report chaos";
    run_command(Command::new(&interlock).args(options.split(' ')).current_dir(&scratch))?;
    take("chaos-report", "1200,900", &file_url("chaos/report.html"))?;
    Ok(())
}
