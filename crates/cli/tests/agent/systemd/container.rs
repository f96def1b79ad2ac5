//! A host of an agent, with real systemd. It shares the loopback network with the guard node.

use crate::world::{PATIENCE, interlock};
use interlock_testkit::container::{self, Machine, create_group, remove_group};
use interlock_testkit::process::run_to_end;
use interlock_testkit::skip;
use interlock_testkit::wait::{Seen, wait_until};
use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;

/// Only the freezer of control groups v1 delays SIGKILL.
const FREEZER: &str = "/sys/fs/cgroup/freezer";

pub(super) fn fixture(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/agent/systemd").join(name)
}

/// A minimal Debian with systemd. It is installed once, into the build directory. `None`: the test is skipped.
pub(super) fn root_file_system() -> Option<PathBuf> {
    container::root_file_system(Path::new(env!("CARGO_TARGET_TMPDIR")).join("systemd-root"), &[])
}

pub(super) struct Container {
    root: PathBuf,
    directory: PathBuf,
    /// `None` while the power is off.
    running: Option<Machine>,
}

impl Container {
    pub(super) fn new(root: &Path, directory: PathBuf) -> Self {
        for folder in ["upper/etc/interlock", "node"] {
            fs::create_dir_all(directory.join(folder)).unwrap();
        }
        fs::set_permissions(directory.join("node"), fs::Permissions::from_mode(0o777)).unwrap();
        let mut container = Self { root: root.to_owned(), directory, running: None };
        container.disobey("none");
        container.boot();
        container
    }

    pub(super) fn boot(&mut self) {
        let directory = self.directory.display();
        let options = [
            format!("--bind={directory}/node:/node"),
            format!("--bind={directory}/../shared:/mnt/shared/solana"),
            format!("--bind-ro={directory}/..:/world"),
            format!("--bind-ro={}:/usr/bin/interlock", interlock().display()),
        ];
        self.running = Some(Machine::boot(&self.root, &self.directory, &options));
    }

    /// Waits until the host has shut down in order.
    pub(super) fn shut_down(&mut self) {
        self.running.take().unwrap().shut_down();
    }

    pub(super) fn cut_power(&mut self) {
        self.running = None;
    }

    /// A file of the stand-in, or the log of the agent.
    pub(super) fn node(&self, name: &str) -> PathBuf {
        self.directory.join("node").join(name)
    }

    pub(super) fn disobey(&self, fault: &str) {
        fs::write(self.node("fault.new"), format!("{fault}\n")).unwrap();
        fs::rename(self.node("fault.new"), self.node("fault")).unwrap();
    }

    pub(super) fn log(&self) -> String {
        fs::read_to_string(self.node("agent.log")).unwrap_or_default()
    }

    /// A file in the control groups of the container.
    pub(super) fn read_group(&self, file: &str) -> String {
        let path = self.running.as_ref().map(|machine| machine.group().join(file));
        path.and_then(|path| fs::read_to_string(path).ok()).unwrap_or_default()
    }

    pub(super) fn try_run(&self, script: &str) -> Result<String, String> {
        self.running.as_ref().ok_or("the power is off")?.run(script)
    }

    #[track_caller]
    pub(super) fn run(&self, script: &str) {
        self.try_run(script).unwrap();
    }

    #[track_caller]
    pub(super) fn wait(&self, what: &str, condition: impl Fn() -> bool) {
        let found = wait_until(what, PATIENCE, || {
            if condition() { Seen::Done(()) } else { Seen::Pending(String::new()) }
        });
        let boot = fs::read_to_string(self.directory.join("boot.log")).unwrap_or_default();
        assert!(found.is_ok(), "no {what} on {}\n{boot}\n{}", self.directory.display(), self.log());
    }

    /// Makes the validator outlive SIGKILL, until the result is dropped. `None`: this machine cannot do that.
    pub(super) fn freeze_validator(&self) -> Option<Frozen> {
        if !Path::new(FREEZER).join("tasks").exists() {
            skip("a process that outlives SIGKILL needs the freezer of control groups v1");
            return None;
        }
        let mut find = Command::new("find");
        let group = self.running.as_ref().unwrap().group();
        find.arg(group).args(["-name", "cgroup.procs", "-exec", "cat", "{}", "+"]);
        let inner_id = format!("\t{}", fs::read_to_string(self.node("pid")).unwrap().trim());
        let is_validator = |id: &&str| {
            let status = fs::read_to_string(format!("/proc/{id}/status")).unwrap_or_default();
            status
                .lines()
                .any(|line| line.starts_with(&format!("NSpid:\t{id}\t")) && line.ends_with(&inner_id))
        };
        let processes = run_to_end(&mut find).unwrap();
        let frozen = Frozen(create_group(Path::new(FREEZER)));
        fs::write(frozen.0.join("cgroup.procs"), processes.lines().find(is_validator).unwrap()).unwrap();
        fs::write(frozen.0.join("freezer.state"), "FROZEN").unwrap();
        Some(frozen)
    }
}

pub(super) struct Frozen(PathBuf);

impl Drop for Frozen {
    fn drop(&mut self) {
        let _thawed = fs::write(self.0.join("freezer.state"), "THAWED");
        for id in fs::read_to_string(self.0.join("cgroup.procs")).unwrap_or_default().lines() {
            let _ended = fs::write(Path::new(FREEZER).join("cgroup.procs"), id);
        }
        remove_group(&self.0);
    }
}
