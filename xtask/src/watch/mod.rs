//! `cargo xtask watch-test`: tests the monitoring of a real cluster. A lease moves in the cluster. Then a real
//! Prometheus, which scrapes the cluster, answers every query of the dashboard and of the alerts. A real browser opens
//! the status pages of a leader and of a follower, and the monthly report.
//!
//! The modules are the cluster (`world`), Prometheus (`prometheus`), the browser (`browser`), and checks without
//! programs (`mentions`: alerts, pages and metrics must match). If this machine lacks a program, the output names it.

mod browser;
mod mentions;
pub(crate) mod pictures;
mod prometheus;
mod recording;
mod world;

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use interlock_testkit::program::{self, Profile};
use interlock_testkit::wait::{Seen, wait_until};

use crate::packages::run_command;
use crate::{Outcome, workspace_root};
pub(crate) use prometheus::Prometheus;
use world::World;
pub(crate) use world::write_key_file;

/// Witnesses record their blocks every 30 s.
const RECORDED_WITHIN: Duration = Duration::from_secs(120);

/// Returns what could not be tested here, if anything. `keep` is the directory for screenshots.
pub(crate) fn run(keep: Option<&Path>) -> Outcome<Option<String>> {
    mentions::check(&workspace_root())?;
    let mut missing = Vec::new();
    if is_there("promtool") {
        prometheus::check_rules()?;
    } else {
        missing.push("promtool");
    }
    let (has_prometheus, browser) = (is_there("prometheus"), browser::find());
    if !has_prometheus {
        missing.push("prometheus");
    }
    if browser.is_none() {
        missing.push("chromium");
    }
    if !is_there("node") {
        missing.push("node");
    }
    if has_prometheus || browser.is_some() {
        let interlock = program::build("interlock", Profile::Dev)?;
        let directory = workspace_root().join("target/watch-test").join(std::process::id().to_string());
        let tried = try_all(&interlock, &directory, has_prometheus, browser.as_deref(), keep);
        tried.map_err(|error| format!("{error}\nlogs and state are kept in {}", directory.display()))?;
        std::fs::remove_dir_all(&directory)?;
    }
    Ok((!missing.is_empty()).then(|| format!("not on this machine: {}", missing.join(", "))))
}

fn try_all(
    interlock: &Path,
    directory: &Path,
    has_prometheus: bool,
    browser: Option<&Path>,
    keep: Option<&Path>,
) -> Outcome<()> {
    eprintln!("three guard nodes, two signers, a chain");
    let mut world = World::running(interlock, directory)?;
    let nodes: Vec<_> = world.pages()?.into_iter().map(|(_, address)| address).collect();
    let prometheus = match has_prometheus {
        true => Some(Prometheus::start(directory, &nodes, &world.signers, &[])?),
        false => None,
    };
    if let Some(prometheus) = &prometheus {
        prometheus.wait_for("count(up{job=\"interlock\"} == 1) == 3")?;
        prometheus.wait_for("sum(rate(interlock_approvals_total{outcome=\"approved\"}[1m])) > 0")?;
    }
    eprintln!("the holder is killed, and a key is frozen for a hostile reason");
    world.kill_holder()?;
    world.freeze_spare()?;
    if let Some(prometheus) = &prometheus {
        prometheus.wait_for("sum(interlock_failovers_total) > 0")?;
        prometheus.wait_for("ALERTS{alertname=\"InterlockFailover\", alertstate=\"firing\"}")?;
        // It is recorded every 15 s, and is the last of its group.
        prometheus.wait_for("interlock:peer_round_trip_seconds:p50_5m")?;
        eprintln!("every query of the dashboard and of the alerts");
        prometheus.ask_everything()?;
    }
    if let Some(browser) = browser {
        eprintln!("the page of the leader and of a follower, in {}", browser.display());
        browser::look(browser, directory, &mut world, keep)?;
        if is_there("node") {
            browser::operate(browser, &mut world, keep)?;
            let report = directory.join("report.html");
            std::fs::write(&report, monthly_report(interlock, directory)?)?;
            browser::read_report(browser, &report)?;
        }
    }
    world.must_run()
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

fn is_there(program: &str) -> bool {
    Command::new(program).arg("--version").output().is_ok_and(|output| output.status.success())
}

/// The path of a file in the repository.
fn file(path: &str) -> PathBuf {
    workspace_root().join(path)
}
