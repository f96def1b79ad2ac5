//! Three guard nodes on the loopback interface, with one generic key for the signers alpha and beta.

use std::path::Path;
use std::process::Command;

use interlock_testkit::files::{ClusterFiles, Member};
use interlock_testkit::process::{Process, RunError, run_to_end};
use interlock_testkit::program::interlock;
use interlock_testkit::wait::until;
use serde_json::Value;

pub(crate) const KEY: &str = "bridge";
pub(crate) const SIGNERS: [&str; 2] = ["alpha", "beta"];
/// Patient enough for a busy machine. The same two signers fail repeatedly, so the back-off is short.
const SETTINGS: &str = "[timing]\nheartbeat_interval_ms = 200\nelection_timeout_min_ms = 1500\n\
    election_timeout_max_ms = 2500\n[failover]\nheartbeat_timeout_ms = 3000\nbackoff_ms = 200\n\
    backoff_dead_max_ms = 1000\nbackoff_max_ms = 2000\n";

pub(crate) struct Cluster {
    pub(crate) files: ClusterFiles,
    pub(crate) members: Vec<Member>,
    pub(crate) id: String,
    pub(crate) nodes: Vec<Process>,
}

impl Cluster {
    pub(crate) fn start(directory: &Path, chain_id: &str, public_key: &str) -> Self {
        let files = ClusterFiles::create(interlock(), directory).unwrap();
        let members: Vec<Member> = (1..=3).map(|id| Member::on_free_ports(id).unwrap()).collect();
        let (id, configs) = files.found(&members, |_| SETTINGS.to_owned()).unwrap();
        files.write_operator("tester", &members).unwrap();
        let nodes =
            (1..).zip(configs).map(|(id, config)| files.node_spec(id, &config).start().unwrap()).collect();
        let cluster = Self { files, members, id, nodes };
        cluster.insist("cluster raise-rules --newest");
        cluster.insist(&format!(
            "key add --name {KEY} --protocol generic --chain-id {chain_id} --public-key {public_key} --never-signed \
             --signer alpha --signer beta"
        ));
        cluster
    }

    /// Runs a command of an operator.
    pub(crate) fn operate(&self, words: &str) -> Result<String, RunError> {
        let mut command = Command::new(interlock());
        command
            .args(words.split(' '))
            .args(["--output", "json", "--config"])
            .arg(self.files.operator_config());
        run_to_end(&mut command)
    }

    /// Repeats a command until it succeeds.
    pub(crate) fn insist(&self, words: &str) -> Value {
        serde_json::from_str(&until(words, || self.operate(words).map_err(|error| error.to_string())))
            .unwrap()
    }

    /// Its index in [`SIGNERS`].
    pub(crate) fn holder(&self) -> Option<usize> {
        let key = self.insist(&format!("key show {KEY}"));
        SIGNERS.iter().position(|signer| key["holder"] == *signer)
    }

    pub(crate) fn wait_for_holder(&self, signer: usize) {
        until(&format!("{} to hold the lease", SIGNERS[signer]), || {
            (self.holder() == Some(signer)).then_some(())
        });
    }

    /// Waits until both signers are healthy, and their programs run.
    pub(crate) fn wait_for_both(&self) {
        until("two healthy signers", || {
            let status = self.insist("cluster status");
            let is_healthy = |process: &&Value| {
                let key = &process["keys"][0];
                key["fit"] == true
                    && key["node_connected"] == true
                    && process["silent_ms"].as_u64() < Some(1_000)
            };
            let healthy: Vec<&Value> =
                status["signers"].as_array().unwrap().iter().filter(is_healthy).collect();
            let is_there = |signer: &&str| healthy.iter().any(|process| process["signer"] == *signer);
            if SIGNERS.iter().all(is_there) { Ok(()) } else { Err(status.to_string()) }
        });
    }

    /// The index of the leader.
    pub(crate) fn leader(&self) -> usize {
        let id = until("a leader", || self.insist("cluster status")["leader"].as_u64());
        self.members.iter().position(|member| member.id == id).unwrap()
    }
}
