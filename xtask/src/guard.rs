//! Three guard nodes, which get keys and signers while they run.

use std::ffi::OsStr;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use interlock_testkit::cometbft::Rpc;
use interlock_testkit::files::{ClusterFiles, Member, public_key_text, validator_key_file};
use interlock_testkit::json;
use interlock_testkit::process::{Process, ProcessSpec, RunError, run_to_end};
use interlock_testkit::wait::{Seen, wait_until};
use interlock_toychain::SigningKey;
use serde_json::Value;

use crate::Outcome;

/// Longest wait for a condition. It is long enough for a busy machine.
pub(crate) const DEADLINE: Duration = Duration::from_secs(180);
/// Each check runs a program or asks a node, and must leave the processors to the chain.
const LOOK_INTERVAL: Duration = Duration::from_millis(200);
const PATIENT_NODE: &str = "\n[failover]\nheartbeat_timeout_ms = 5000\n\n[timing]\nheartbeat_interval_ms = 300\n\
    election_timeout_min_ms = 3000\nelection_timeout_max_ms = 4000\n";
const PATIENT_SIGNER: &str = "\n[timing]\nattempt_timeout_ms = 2000\nprobe_timeout_ms = 5000\n";

#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Timing {
    Default,
    /// For dozens of processes that share the processors. If one cluster guards most validators of a chain, a few
    /// timeouts would halt the chain permanently: a node does not repeat a refused request.
    Patient,
}

pub(crate) struct Guard {
    timing: Timing,
    pub(crate) files: ClusterFiles,
    pub(crate) nodes: Vec<Process>,
    pub(crate) cluster_id: String,
    pub(crate) members: Vec<Member>,
}

/// Repeats `look` until it succeeds. Its error describes what is missing.
pub(crate) fn wait<T>(what: &str, mut look: impl FnMut() -> Outcome<T>) -> Outcome<T> {
    let found = wait_until(what, DEADLINE, || {
        look().map_or_else(
            |missing| {
                std::thread::sleep(LOOK_INTERVAL);
                Seen::Pending(missing.to_string())
            },
            Seen::Done,
        )
    });
    Ok(found?)
}

/// For [`wait`].
pub(crate) fn require(holds: bool, otherwise: impl ToString) -> Outcome<()> {
    if holds { Ok(()) } else { Err(otherwise.to_string().into()) }
}

/// Waits until a chain node has the height of `ahead`, and takes part in the consensus.
pub(crate) fn wait_until_current(node: Rpc, ahead: Rpc) -> Outcome<()> {
    wait("a node that has caught up", || {
        let status = node.status()?;
        require(!status.catching_up && status.height >= ahead.status()?.height, format!("{status:?}"))
    })
}

/// The most memory that a process has used.
pub(crate) fn peak_mb(process: &Process) -> Outcome<f64> {
    let status = std::fs::read_to_string(format!("/proc/{}/status", process.id()))?;
    let peak = status.lines().find_map(|line| line.strip_prefix("VmHWM:")?.strip_suffix("kB"));
    Ok(peak.ok_or("no VmHWM in /proc")?.trim().parse::<f64>()? * 1024.0 / 1e6)
}

impl Timing {
    fn section(self, patient: &str) -> &str {
        if self == Self::Patient { patient } else { "" }
    }
}

impl Guard {
    pub(crate) fn start(interlock: &Path, directory: &Path, timing: Timing) -> Outcome<Self> {
        Self::start_with(interlock, directory, timing, "", &[])
    }

    /// `settings` is further TOML for each node, and `environment` has further variables.
    pub(crate) fn start_with(
        interlock: &Path,
        directory: &Path,
        timing: Timing,
        settings: &str,
        environment: &[(&str, &str)],
    ) -> Outcome<Self> {
        let files = ClusterFiles::create(interlock, directory)?;
        let members = (1..=3).map(Member::on_free_ports).collect::<Result<Vec<_>, _>>()?;
        let (cluster_id, configs) =
            files.found(&members, |_| timing.section(PATIENT_NODE).to_owned() + settings)?;
        files.write_operator("tester", &members)?;
        let nodes = (1..).zip(configs).map(|(id, config)| {
            let spec = files.node_spec(id, &config);
            environment.iter().fold(spec, |spec, (name, value)| spec.environment(name, value)).start()
        });
        let guard = Self { nodes: nodes.collect::<Result<_, _>>()?, files, cluster_id, members, timing };
        guard.insist("cluster raise-rules --newest")?;
        Ok(guard)
    }

    /// Starts a cluster of one node in place of the lost one. `sources` are options of `interlock restore`.
    pub(crate) fn restore(&mut self, backup: &Path, sources: &[&OsStr]) -> Outcome<()> {
        let founders = &self.members[..1];
        let data = self.files.home.join(format!("after-{}", self.cluster_id));
        let config =
            self.files.write_node(&founders[0], &data, founders, self.timing.section(PATIENT_NODE))?;

        let mut restore = Command::new(&self.files.program);
        restore.arg("restore").arg(backup).args(sources).arg("--config").arg(&config);
        let restored = run_to_end(restore.args(["--reason", "test", "--yes", "--output", "json"]))?;
        self.cluster_id = json::text(&serde_json::from_str(&restored)?, "/cluster_id")?.to_owned();
        self.nodes = vec![self.files.node_spec(founders[0].id, &config).start()?];
        Ok(())
    }

    /// Where the nodes serve their metrics.
    pub(crate) fn pages(&self) -> Vec<SocketAddr> {
        self.members.iter().filter_map(|member| member.http).collect()
    }

    /// Runs a command of an operator. No argument may contain a space.
    pub(crate) fn operate(&self, line: &str) -> Result<String, RunError> {
        let mut command = Command::new(&self.files.program);
        run_to_end(command.args(line.split(' ')).arg("--config").arg(self.files.operator_config()))
    }

    /// Repeats a command until it succeeds. A cluster that is starting or busy may have no leader.
    pub(crate) fn insist(&self, line: &str) -> Outcome<String> {
        wait(line, || Ok(self.operate(line)?))
    }

    pub(crate) fn show_key(&self, name: &str) -> Outcome<Value> {
        Ok(serde_json::from_str(&self.insist(&format!("key show {name} --output json"))?)?)
    }

    /// Adds a key with these further options. Returns the setting that names its file.
    pub(crate) fn add_key(&self, name: &str, key: &SigningKey, options: &str) -> Outcome<String> {
        self.insist(&format!("key add --name {name} --public-key {} {options}", public_key_text(key)))?;
        let file = self.files.write_private(&format!("keys/{name}.json"), &validator_key_file(key))?;
        Ok(format!("key_file = {file:?}"))
    }

    /// Writes the chain files of a signer from a keys file. Returns their directory.
    pub(crate) fn write_chain_files(&self, keys: &Path, signer: &str) -> Outcome<PathBuf> {
        let directory = keys.with_file_name(format!("chains-{signer}"));
        std::fs::create_dir_all(&directory)?;
        let mut apply = Command::new(&self.files.program);
        run_to_end(apply.arg("apply").arg(keys).args(["--signer", signer, "--chain-dir"]).arg(&directory))?;
        Ok(directory)
    }

    /// Configures and enrolls a signer. Returns how to start it.
    pub(crate) fn signer(&self, name: &str, keys: &str) -> Outcome<ProcessSpec> {
        let files = &self.files;
        let config = files.write_signer(
            (name, name),
            &files.state_dir(name),
            &self.members,
            &format!("{keys}{}", self.timing.section(PATIENT_SIGNER)),
        )?;
        let mut enroll = Command::new(&files.program);
        enroll.args(["signer", "enroll", "--config"]).arg(&config);
        wait("an enrolled signer", || Ok(run_to_end(&mut enroll)?))?;
        let spec = ProcessSpec::new(name, &files.program, files.log(name));
        Ok(spec.argument("signer").argument("start").argument("--config").argument(config))
    }
}
