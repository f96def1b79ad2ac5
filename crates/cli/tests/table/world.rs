//! Three guard nodes, one key, and the commands of its operator.

use crate::chain::{Chain, history_options, key_options};
use crate::kinds::{Kind, Mode};
use crate::machine::Machine;
use interlock_testkit::files::{ClusterFiles, Member};
use interlock_testkit::process::Process;
use serde_json::Value;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};
use tempfile::TempDir;

pub(crate) const PROGRAM: &str = env!("CARGO_BIN_EXE_interlock");
/// Only the event of a cell moves a lease: not a busy machine, and not the conflicts that the judge requests.
pub(crate) const NODE_SETTINGS: &str = "[timing]\nheartbeat_interval_ms = 200\nelection_timeout_min_ms = 800\n\
    election_timeout_max_ms = 1200\n[failover]\nheartbeat_timeout_ms = 3000\nsession_grace_ms = 1000\n\
    node_grace_ms = 3000\nstalled_ms = 0\nbackoff_ms = 0\n";
const FIRST_HEIGHT: u64 = 100;

pub(crate) struct World {
    pub(crate) kind: Kind,
    pub(crate) mode: Mode,
    pub(crate) machines: Vec<Machine>,
    pub(crate) nodes: BTreeMap<u64, Process>,
    pub(crate) members: Vec<Member>,
    pub(crate) cluster_id: String,
    pub(crate) chain: Chain,
    /// The newest height that was requested.
    pub(crate) height: u64,
    /// The block that the key signed at each height, anywhere.
    pub(crate) ledger: BTreeMap<u64, u8>,
    pub(crate) files: ClusterFiles,
    directory: TempDir,
}

impl World {
    /// A world that `is_old` runs the last release, with its newest rule version.
    pub(crate) fn start(kind: Kind, mode: Mode, is_old: bool) -> Self {
        let older = std::env::var_os("INTERLOCK_UPGRADE_FROM").filter(|_| is_old);
        let members = (1..=3).map(|id| Member { http: None, ..Member::on_free_ports(id).unwrap() }).collect();
        let mut world = Self::format(kind, mode, &older.map_or(PROGRAM.into(), PathBuf::from), members);

        world.start_nodes();
        if is_old {
            world.must("cluster raise-rules --newest --wait 60");
        }

        world.add_key();
        for index in 0..world.machines.len() {
            world.install(index, "");
            world.start_machine(index);
        }
        world
    }

    /// Writes the files of these guard nodes, and starts only the chain.
    pub(crate) fn format(kind: Kind, mode: Mode, program: &Path, members: Vec<Member>) -> Self {
        let directory = TempDir::new().unwrap();
        let files = ClusterFiles::create(program, directory.path()).unwrap();
        let (cluster_id, _) = files.found(&members, |_| NODE_SETTINGS.to_owned()).unwrap();
        files.write_operator("ops", &members).unwrap();

        let names = &["alpha", "beta", "gamma"][..if kind == Kind::Split { 3 } else { 2 }];
        Self {
            kind,
            mode,
            machines: names.iter().copied().map(Machine::new).collect(),
            nodes: BTreeMap::new(),
            members,
            cluster_id,
            chain: Chain::start(kind, &files),
            height: FIRST_HEIGHT,
            ledger: BTreeMap::from([(FIRST_HEIGHT, 0)]),
            files,
            directory,
        }
    }

    pub(crate) fn add_key(&self) {
        let signers: String = self.machines.iter().flat_map(|machine| [" --signer ", machine.name]).collect();
        let key = key_options(self.kind);
        let history = history_options(self.kind, FIRST_HEIGHT);
        let policy = if self.mode == Mode::Lease { String::new() } else { self.mode.options() };

        self.must(&format!("key add --yes --name val {key} {history} {signers} {policy}"));
        if self.kind == Kind::Split {
            self.must(&format!("key-file split --threshold 2 --key-file key.json --out shares {signers}"));
        }
    }

    /// Starts those that are down.
    pub(crate) fn start_nodes(&mut self) {
        for Member { id, .. } in &self.members {
            let config = self.files.home.join(format!("guard-{id}/node.toml"));
            self.nodes.entry(*id).or_insert_with(|| self.files.node_spec(*id, &config).start().unwrap());
        }
        self.must("cluster status --wait 60");
    }

    pub(crate) fn run(&self, line: &str) -> Output {
        self.command(line).output().unwrap()
    }

    pub(crate) fn command(&self, line: &str) -> Command {
        // The judge reads the `status` of this release.
        let program =
            if line.starts_with("status") { PROGRAM.as_ref() } else { self.files.program.as_path() };
        let mut command = Command::new(program);
        command.args(line.split_whitespace()).current_dir(&self.files.home);
        command.env("INTERLOCK_CONFIG", self.files.operator_config());
        command
    }

    #[track_caller]
    pub(crate) fn must(&self, line: &str) -> String {
        let output = self.run(line);
        assert!(output.status.success(), "{line}: {output:?}");
        String::from_utf8(output.stdout).unwrap()
    }

    #[track_caller]
    pub(crate) fn is_refused(&self, line: &str) {
        let output = self.run(line);
        assert!(
            matches!(output.status.code(), Some(1 | 2)) && output.stderr.windows(3).any(|it| it == b"IL-"),
            "{line}: {output:?}"
        );
    }

    /// The output, whatever the exit code is.
    pub(crate) fn json(&self, line: &str) -> Value {
        let output = self.run(&format!("{line} --output json"));
        serde_json::from_slice(&output.stdout).unwrap_or_else(|_| panic!("{line}: {output:?}"))
    }
}

impl Drop for World {
    fn drop(&mut self) {
        if std::thread::panicking() {
            self.directory.disable_cleanup(true);
            eprintln!("logs and state of this test are kept in {}", self.directory.path().display());
        }
    }
}
