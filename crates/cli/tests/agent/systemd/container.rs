//! A host with real systemd, in a container of `systemd-nspawn`. It has a control group of its own, below that of the
//! test. It shares the loopback network with the guard node, and may not change the network.

use crate::world::{PATIENCE, interlock};
use interlock_testkit::process::{Process, ProcessSpec, run_to_end};
use interlock_testkit::skip;
use interlock_testkit::wait::{Seen, wait_until};
use std::fs::{self, File};
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::atomic::{AtomicU32, Ordering};

/// Only the freezer of control groups v1 delays SIGKILL.
const FREEZER: &str = "/sys/fs/cgroup/freezer";

pub(super) fn fixture(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/agent/systemd").join(name)
}

/// A minimal Debian with systemd. It is installed once, into the build directory. `None`: the test is skipped.
pub(super) fn root_file_system() -> Option<PathBuf> {
    let has = |program: &str| Command::new(program).arg("--version").output().is_ok();
    if !rustix::process::geteuid().is_root()
        || !has("systemd-nspawn")
        || !has("debootstrap")
        || own_group().is_none()
    {
        skip("needs root, control groups v2, and the Debian packages systemd-container and debootstrap");
        return None;
    }
    let directory = Path::new(env!("CARGO_TARGET_TMPDIR"));
    let lock = File::create(directory.join("systemd-root.lock")).unwrap();
    lock.lock().unwrap();
    let [root, unfinished] = ["systemd-root", "systemd-root.new"].map(|name| directory.join(name));
    if !root.exists() {
        let options = ["--variant=minbase", "--include=systemd,dbus", "bookworm"];
        let output = Command::new("debootstrap").args(options).arg(&unfinished).output().unwrap();
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stdout));
        fs::rename(unfinished, &root).unwrap();
    }
    Some(root)
}

fn own_group() -> Option<PathBuf> {
    let mounts = ["/sys/fs/cgroup", "/sys/fs/cgroup/unified"].map(Path::new);
    let mount = mounts.into_iter().find(|mount| mount.join("cgroup.controllers").exists())?;
    let groups = fs::read_to_string("/proc/self/cgroup").ok()?;
    Some(mount.join(groups.lines().find_map(|line| line.strip_prefix("0::/"))?))
}

fn create_group(parent: &Path) -> PathBuf {
    static GROUPS: AtomicU32 = AtomicU32::new(0);
    let group = parent.join(format!(
        "interlock-test-{}-{}",
        std::process::id(),
        GROUPS.fetch_add(1, Ordering::Relaxed)
    ));
    fs::create_dir(&group).unwrap();
    group
}

/// Waits until the processes of the group have ended.
fn remove_group(group: &Path) {
    let remove = || run_to_end(Command::new("find").arg(group).args(["-depth", "-type", "d", "-delete"]));
    let removed = wait_until("an empty control group", PATIENCE, || {
        remove().map_or_else(|error| Seen::Pending(error.to_string()), Seen::Done)
    });
    assert!(removed.is_ok() || std::thread::panicking(), "{removed:?}");
}

pub(super) struct Container {
    root: PathBuf,
    directory: PathBuf,
    /// `systemd-nspawn` and its control group, while the power is on.
    running: Option<(Process, PathBuf)>,
}

impl Container {
    pub(super) fn new(root: &Path, directory: PathBuf) -> Self {
        for folder in ["upper/etc/interlock", "work", "root", "node"] {
            fs::create_dir_all(directory.join(folder)).unwrap();
        }
        fs::set_permissions(directory.join("node"), fs::Permissions::from_mode(0o777)).unwrap();
        let mut container = Self { root: root.to_owned(), directory, running: None };
        container.disobey("none");
        container.boot();
        container
    }

    pub(super) fn boot(&mut self) {
        let group = create_group(&own_group().unwrap());
        let spec = ProcessSpec::new("container", fixture("boot.sh"), self.node("boot.log"));
        let arguments = [&group, &self.root, &self.directory, &interlock()];
        self.running =
            Some((arguments.into_iter().fold(spec, ProcessSpec::argument).start().unwrap(), group));
        self.wait("the boot", || self.try_run("systemctl is-active multi-user.target").is_ok());
    }

    /// Waits until the host has shut down in order.
    pub(super) fn shut_down(&mut self) {
        // The shutdown may end this command too.
        let _ended =
            self.try_run("systemctl start --no-block --job-mode=replace-irreversibly poweroff.target");
        let (process, _) = self.running.as_mut().unwrap();
        let ended = wait_until("the shutdown", PATIENCE, || {
            process.exit_status().unwrap().map_or_else(|| Seen::Pending(String::new()), Seen::Done)
        });
        ended.unwrap();
        self.cut_power();
    }

    pub(super) fn cut_power(&mut self) {
        if let Some((process, group)) = self.running.take() {
            let _ended = fs::write(group.join("cgroup.kill"), "1");
            drop(process);
            remove_group(&group);
        }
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
        let path = self.running.as_ref().map(|(_, group)| group.join("payload").join(file));
        path.and_then(|path| fs::read_to_string(path).ok()).unwrap_or_default()
    }

    pub(super) fn try_run(&self, script: &str) -> Result<String, String> {
        let processes = self.read_group("init.scope/cgroup.procs");
        let init = processes.lines().next().ok_or("systemd does not run")?;
        let mut command = Command::new("nsenter");
        command.env_clear().env("PATH", "/usr/sbin:/usr/bin:/sbin:/bin");
        command.args([
            "--target", init, "--mount", "--pid", "--uts", "--ipc", "--root", "--wd", "sh", "-ec", script,
        ]);
        run_to_end(&mut command).map_err(|error| error.to_string())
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
        let boot = fs::read_to_string(self.node("boot.log")).unwrap_or_default();
        assert!(found.is_ok(), "no {what} on {}\n{boot}\n{}", self.directory.display(), self.log());
    }

    /// Makes the validator outlive SIGKILL, until the result is dropped. `None`: this machine cannot do that.
    pub(super) fn freeze_validator(&self) -> Option<Frozen> {
        if !Path::new(FREEZER).join("tasks").exists() {
            skip("a process that outlives SIGKILL needs the freezer of control groups v1");
            return None;
        }
        let mut find = Command::new("find");
        let (_, group) = self.running.as_ref().unwrap();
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

impl Drop for Container {
    fn drop(&mut self) {
        self.cut_power();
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
