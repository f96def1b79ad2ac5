//! `cargo xtask pictures`: the pictures of the manual, each from a real run.

use std::fs;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use interlock_testkit::program::{self, Profile};
use interlock_testkit::wait::{Seen, wait_until};

use super::world::World;
use super::{browser, recording};
use crate::packages::run_command;
use crate::{Missing, Outcome, workspace_root};

/// Witnesses record their blocks every 30 s.
const RECORDED_WITHIN: Duration = Duration::from_secs(120);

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

/// The command fails, because this month has not ended. The report says so too.
fn monthly_report(interlock: &Path, scratch: &Path) -> Outcome<String> {
    let month = String::from_utf8(run_command(Command::new("date").args(["-u", "+%Y-%m"]))?.stdout)?;
    let mut command = Command::new(interlock);
    command
        .args(["audit", "report", "--key", "val", "--format", "html", "--month", month.trim()])
        .current_dir(scratch);
    Ok(wait_until("blocks in the report", RECORDED_WITHIN, || match command.output() {
        Ok(ended) => match String::from_utf8(ended.stdout) {
            Ok(page) if page.contains(" %: ") => Seen::Done(page),
            _ => Seen::Pending(String::from_utf8_lossy(&ended.stderr).into_owned()),
        },
        Err(error) => Seen::Hopeless(error.to_string()),
    })?)
}
