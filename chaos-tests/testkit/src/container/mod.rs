//! A host with real systemd, in a container of `systemd-nspawn`. It has a control group of its own, below that of the
//! test. It has the network of the thread that boots it, and may not change that network.
#![allow(clippy::unwrap_used, clippy::missing_panics_doc, reason = "a test cannot continue without its host")]

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use crate::process::{Process, ProcessSpec, run_to_end};
use crate::skip;
use crate::software::has_or_skip;
use crate::wait::{Seen, wait_until};

const BOOT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/src/container/boot.sh");
const DEADLINE: Duration = Duration::from_secs(90);

/// Installs a minimal Debian with systemd and `packages` at `root`, unless it is there. `None`: the test is skipped.
#[must_use]
pub fn root_file_system(root: PathBuf, packages: &[&str]) -> Option<PathBuf> {
    if !rustix::process::geteuid().is_root() || own_group().is_none() {
        skip("a container needs root and control groups v2");
        return None;
    }
    if !has_or_skip(&["systemd-nspawn", "mmdebstrap"]) {
        return None;
    }

    let lock = File::create(root.with_extension("lock")).unwrap();
    lock.lock().unwrap();
    if !root.exists() {
        let unfinished = root.with_extension(std::process::id().to_string());
        let mut install = Command::new("mmdebstrap");
        install.args(["--variant=minbase", "--hook-dir=/usr/share/mmdebstrap/hooks/merged-usr"]);
        install.arg("--include=usr-is-merged,systemd,dbus");
        install.args(packages.iter().map(|package| format!("--include={package}")));
        run_to_end(install.arg("bookworm").arg(&unfinished)).unwrap();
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

/// Creates a control group with a name of its own.
#[must_use]
pub fn create_group(parent: &Path) -> PathBuf {
    static GROUPS: AtomicU32 = AtomicU32::new(0);
    let number = GROUPS.fetch_add(1, Ordering::Relaxed);
    let group = parent.join(format!("interlock-test-{}-{number}", std::process::id()));
    fs::create_dir(&group).unwrap();
    group
}

/// Waits until the processes of the group have ended.
pub fn remove_group(group: &Path) {
    let remove = || run_to_end(Command::new("find").arg(group).args(["-depth", "-type", "d", "-delete"]));
    let removed = wait_until("an empty control group", DEADLINE, || {
        remove().map_or_else(|error| Seen::Pending(error.to_string()), Seen::Done)
    });
    assert!(removed.is_ok() || std::thread::panicking(), "{removed:?}");
}

/// A running host. Dropping it cuts its power.
#[derive(Debug)]
pub struct Machine {
    nspawn: Process,
    group: PathBuf,
}

impl Machine {
    /// `directory` keeps what the host changes in `root`. `options` are for `systemd-nspawn`.
    #[must_use]
    pub fn boot(root: &Path, directory: &Path, options: &[String]) -> Self {
        fs::create_dir_all(directory).unwrap();
        let group = create_group(&own_group().unwrap());
        let spec = ProcessSpec::new("container", BOOT, directory.join("boot.log"));
        let spec = spec.argument(&group).argument(root).argument(directory);
        let nspawn = options.iter().fold(spec, ProcessSpec::argument).start().unwrap();

        let mut machine = Self { nspawn, group };
        let booted = wait_until("the boot", DEADLINE, || {
            if let Err(error) = machine.nspawn.must_run() {
                return Seen::Hopeless(error.to_string());
            }
            machine.run("systemctl is-active multi-user.target").map_or_else(Seen::Pending, Seen::Done)
        });
        booted.unwrap();
        machine
    }

    /// Waits until the host has shut down in order.
    pub fn shut_down(mut self) {
        // The shutdown may end this command too.
        let _ended = self.run("systemctl start --no-block --job-mode=replace-irreversibly poweroff.target");
        let ended = wait_until("the shutdown", DEADLINE, || {
            self.nspawn.exit_status().unwrap().map_or_else(|| Seen::Pending(String::new()), Seen::Done)
        });
        ended.unwrap();
    }

    /// The control group of all its processes.
    #[must_use]
    pub fn group(&self) -> PathBuf {
        self.group.join("payload")
    }

    /// Runs a shell script as root, and returns its standard output.
    ///
    /// # Errors
    /// With all its output, if a command of the script fails.
    pub fn run(&self, script: &str) -> Result<String, String> {
        let processes = fs::read_to_string(self.group().join("init.scope/cgroup.procs")).unwrap_or_default();
        let init = processes.lines().next().ok_or("systemd does not run")?;
        let mut command = Command::new("nsenter");
        command.env_clear().env("PATH", "/usr/sbin:/usr/bin:/sbin:/bin");
        command.args(["--target", init, "--mount", "--pid", "--uts", "--ipc", "--net", "--root", "--wd"]);
        run_to_end(command.args(["sh", "-ec", script])).map_err(|error| error.to_string())
    }
}

impl Drop for Machine {
    fn drop(&mut self) {
        let _ended = fs::write(self.group.join("cgroup.kill"), "1");
        let _ended = self.nspawn.kill();
        remove_group(&self.group);
    }
}
