//! The machines of the page, as containers with systemd and sshd in a network of their own. Nothing is a stand-in.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use interlock_testkit::container::{Machine, root_file_system};
use interlock_testkit::lab::{Host, HostPlan, Lab};
use interlock_testkit::process::run_to_end;
use interlock_testkit::program::interlock;
use interlock_testkit::{cometbft, skip, software, tools};

const REPOSITORY: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/..");
const PACKAGES: [&str; 4] = ["ca-certificates", "openssh-server", "sudo", "ansible-core"];
/// Name, region and owner of each host. Their order determines the addresses in the page.
const HOSTS: [(&str, &str, &str); 12] = [
    ("guard-1", "fra", "admin"),
    ("guard-2", "ams", "admin"),
    ("guard-3", "par", "admin"),
    ("osmosis-a", "fra", "osmosis"),
    ("osmosis-b", "ams", "osmosis"),
    ("osmosis-c", "par", "osmosis"),
    ("juno-a", "fra", "juno"),
    ("juno-b", "ams", "juno"),
    ("spare", "ams", "osmosis"),
    ("osmosis-rpc", "fra", "osmosis"),
    (JUMP_HOST, "fra", "juno"),
    (OFFICE, "fra", "admin"),
];
/// Each person has an account here, without sudo.
pub(super) const OFFICE: &str = "office";
/// The other hosts of the team `juno` accept logins only from here.
const JUMP_HOST: &str = "juno-rpc";
/// Ends a command that hangs.
const COMMAND_SECONDS: u32 = 900;

pub(super) struct Site {
    machines: BTreeMap<&'static str, Machine>,
    lab: Lab,
    directory: tempfile::TempDir,
}

impl Site {
    /// Boots all hosts. Only the office has Interlock. `None`: the test is skipped.
    pub(super) fn start() -> Option<Self> {
        if !software::has_or_skip(&["dpkg-deb"]) {
            return None;
        }
        let root = root_file_system(Path::new(env!("CARGO_TARGET_TMPDIR")).join("teams-root"), &PACKAGES)?;
        let chains = Path::new(REPOSITORY).join("target/chains");
        let cometbft = tools::or_skip(cometbft::install(&chains, cometbft::VERSION))?;
        let plan = HOSTS.map(|(name, region, _)| HostPlan::new(name, region));
        let lab = Lab::start(&plan, 1).map_err(skip).ok()?;
        let mut site = Self { machines: BTreeMap::new(), lab, directory: tempfile::tempdir().unwrap() };

        let world = site.world();
        let mut build = Command::new(format!("{REPOSITORY}/deploy/debian/build"));
        build.envs([("DPKG_DEB_COMPRESSOR_TYPE", "zstd"), ("DPKG_DEB_COMPRESSOR_LEVEL", "3")]);
        run_to_end(build.arg(interlock()).arg(&world)).unwrap();
        fs::copy(cometbft, world.join("cometbft")).unwrap();
        fs::write(world.join("prepare.sh"), include_str!("prepare.sh")).unwrap();

        let options = [
            format!("--bind-ro={}:/world", world.display()),
            format!("--bind-ro={REPOSITORY}/deploy/ansible:/ansible"),
        ];
        for (name, ..) in HOSTS {
            let directory = site.directory.path().join(name);
            let machine = site.host(name).within(|| Machine::boot(&root, &directory, &options)).unwrap();
            site.machines.insert(name, machine);
        }

        site.as_root(OFFICE, "dpkg --install /world/interlock_*.deb");
        site.add_user("admin", "");
        site.add_user("osmosis", "");
        site.add_user("juno", &site.host(JUMP_HOST).address().to_string());
        Some(site)
    }

    fn add_user(&self, user: &str, jump_host: &str) {
        let key = self.as_root(OFFICE, &format!("sh /world/prepare.sh user {user} {jump_host}"));
        for (host, ..) in HOSTS.into_iter().filter(|(host, _, owner)| *owner == user && *host != OFFICE) {
            let from = if jump_host.is_empty() || host == JUMP_HOST { "*" } else { jump_host };
            self.as_root(host, &format!("sh /world/prepare.sh host 'from=\"{from}\" {key}'"));
        }
    }

    /// The directory that all hosts can read as `/world`.
    pub(super) fn world(&self) -> PathBuf {
        self.directory.path().join("world")
    }

    pub(super) fn host(&self, name: &str) -> &Host {
        self.lab.host(name).unwrap()
    }

    /// Prepares or examines a host, without a login.
    #[track_caller]
    pub(super) fn as_root(&self, host: &str, script: &str) -> String {
        self.machines[host].run(script).unwrap_or_else(|error| panic!("on {host}: {error}"))
    }

    /// Runs commands of a person in the office.
    pub(super) fn try_run(&self, user: &str, script: &str) -> Result<String, String> {
        let quoted = script.replace('\'', r"'\''");
        let shell = format!("runuser -u {user} -- env LANG=C.UTF-8 timeout {COMMAND_SECONDS} sh");
        self.machines[OFFICE].run(&format!("cd ~{user}; {shell} -ec '{quoted}' 2>&1"))
    }

    #[track_caller]
    pub(super) fn run(&self, user: &str, script: &str) -> String {
        self.try_run(user, script).unwrap_or_else(|error| panic!("{error}"))
    }

    pub(super) fn cut_power(&mut self, host: &str) {
        self.machines.remove(host).unwrap();
    }

    /// How often the sshd of `host` has accepted a login.
    pub(super) fn logins(&self, host: &str) -> usize {
        self.as_root(host, "journalctl --sync; journalctl --identifier sshd").matches("Accepted ").count()
    }
}

impl Drop for Site {
    fn drop(&mut self) {
        if !std::thread::panicking() {
            return;
        }
        for (name, machine) in &self.machines {
            let logs = "journalctl -q -n 40 -u 'interlock-*' || true; journalctl -q -n 10 -t cometbft";
            eprintln!("==> {name}\n{}", machine.run(logs).unwrap_or_else(|error| error));
        }
    }
}
