//! The steps of each event, as the manual gives them. Each begins and ends with all machines running.

use crate::chain::{CHAIN_ID, history_options};
use crate::judge::BLOCK;
use crate::kinds::{Event, Kind, Mode, Outcome, WINDOW_HEIGHTS};
use crate::machine::Machine;
use crate::world::{NODE_SETTINGS, PROGRAM, World};
use interlock_core::Protocol;
use interlock_testkit::wait::{DEADLINE, until};

/// What a restore adds to a stated height.
const RESTORE_MARGIN: u64 = 24;

impl World {
    pub(crate) fn meet(&mut self, event: Event, outcome: Outcome) {
        match event {
            _ if outcome == Outcome::Absent => {}
            Event::Upgrade => self.upgrade(outcome),
            Event::HolderKilled => self.kill_holder(outcome),
            Event::PlannedFailover => self.move_lease("val", outcome),
            Event::ForcedFailover => self.move_lease("val --force", outcome),
            Event::Maintenance => self.maintenance(outcome),
            Event::Reload => self.reload(outcome),
            Event::QuorumLost => self.lose_quorum(outcome),
            Event::Freeze => self.freeze(outcome),
            Event::ForeignSignature if outcome == Outcome::Unseen => self.witness_is_refused(),
            Event::ForeignSignature => self.foreign_signature(),
            Event::ExportImport => self.export_and_import(outcome),
            Event::SignerReplaced => self.replace_signer(outcome),
            Event::Restore => self.restore(outcome),
        }
    }

    fn upgrade(&mut self, outcome: Outcome) {
        self.signs(Outcome::Signs);
        self.files.program = PROGRAM.into();
        for id in 1..=3 {
            self.nodes.remove(&id).unwrap().terminate(DEADLINE).unwrap();
            self.start_nodes();
            self.signs(Outcome::Signs);
        }
        self.is_well();
        for index in self.running() {
            self.machines[index].stop();
            self.signs(outcome);
            self.start_machine(index);
            self.is_well();
        }
        self.must("cluster raise-rules --newest --wait 60");
        self.signs(Outcome::Signs);
    }

    fn kill_holder(&mut self, outcome: Outcome) {
        let holder = self.holder();
        self.machines[holder].kill();
        self.signs(outcome);
        self.reports(&["no_standby", "shares_missing"]);
        self.start_machine(holder);
    }

    fn move_lease(&mut self, options: &str, outcome: Outcome) {
        let before = self.holder();
        let line = format!("failover {options} --reason test");
        if outcome == Outcome::Refused {
            self.is_refused(&line);
        } else {
            self.must(&line);
        }
        let must_stay = outcome == Outcome::Refused || self.mode == Mode::Shared;
        assert_eq!(self.signs(outcome) == before, must_stay);
    }

    fn maintenance(&mut self, outcome: Outcome) {
        let holder = self.holder();
        let name = self.machines[holder].name;
        self.move_lease(&format!("--all-from {name}"), outcome);
        assert_eq!(self.json("status")["in_maintenance"][0], name);
        self.must(&format!("failover --allow {name} --reason done"));
    }

    fn reload(&mut self, outcome: Outcome) {
        let holder = self.holder();
        self.hang_up(holder);
        self.signs(outcome);
        self.machines[holder].process.as_mut().unwrap().must_run().unwrap();
    }

    /// A CometBFT key gets another name for its node, so it starts again.
    fn hang_up(&mut self, index: usize) {
        let Machine { name, process: Some(process), .. } = &mut self.machines[index] else { return };
        let config = self.files.signer_config(name);
        let text = std::fs::read_to_string(&config).unwrap();
        std::fs::write(&config, text.replace("node-of-", "new-node-of-")).unwrap();

        let reloads =
            || std::fs::read_to_string(self.files.log(name)).unwrap().matches("keys reloaded").count();
        let before = reloads();
        process.hang_up().unwrap();
        until("the reload", || self.kind.protocol() != Protocol::Cometbft || reloads() > before);
    }

    /// The holder is reloaded meanwhile.
    fn lose_quorum(&mut self, outcome: Outcome) {
        let holder = self.holder();
        let leader = self.json("status")["leader"].clone();
        self.nodes.retain(|id, _| leader == *id);
        self.stops();
        self.reports(&["no_leader", "unconfirmed"]);
        self.hang_up(holder);
        self.start_nodes();
        self.signs(outcome);
    }

    fn freeze(&mut self, outcome: Outcome) {
        self.must("key freeze val --reason test");
        self.stops();
        self.reports(&["frozen"]);
        self.must("key unfreeze val --reason test");
        self.signs(outcome);
    }

    fn witness_is_refused(&self) {
        // The other kinds have no `[[key]]`.
        if self.kind.has_local_watermark() {
            let text = std::fs::read_to_string(self.files.signer_config("alpha")).unwrap();
            self.files
                .write("watched/signer.toml", &format!("{text}[key.witness]\n{}", self.chain.witness))
                .unwrap();
            let output = self.run("config check --signer watched/signer.toml");
            assert!(!output.status.success() && format!("{output:?}").contains("witness"), "{output:?}");
        }
    }

    fn foreign_signature(&mut self) {
        let height = self.height + 2 * WINDOW_HEIGHTS;
        let proof = until("the proof", || {
            let proof = self.chain.copy_signs(height);
            std::thread::sleep(std::time::Duration::from_millis(300));
            self.must("audit tail --key val").contains(&proof).then_some(proof)
        });
        let log_of = |id| std::fs::read_to_string(self.files.log(&format!("guard-{id}"))).unwrap();
        until("the proof in a log", || {
            self.kind == Kind::Ethereum || self.nodes.keys().any(|id| log_of(id).contains(&proof))
        });
        self.reports(&["foreign_signature"]);
        self.reports(&["frozen"]);
        self.chain.copy_stops();
        self.stops();

        // The key begins after two final blocks without the copy.
        self.chain.rpc.commit((height + 3).cast_signed());
        self.continue_after(height + 3, Outcome::Signs);
    }

    fn export_and_import(&mut self, outcome: Outcome) {
        self.must("key freeze val --reason moving");
        let export: serde_json::Value = serde_json::from_str(&self.must("key export val")).unwrap();
        let stated = export.as_object().unwrap().iter().filter(|(name, _)| name.starts_with("at_"));
        let stated: String = stated.map(|(_, value)| value.to_string() + " ").collect();
        let highest = stated.split(|it: char| !it.is_ascii_digit()).filter_map(|it| it.parse().ok()).max();
        assert!(highest >= Some(self.height), "{export} does not cover {}", self.height);

        self.continue_after(self.height + 2 * WINDOW_HEIGHTS, outcome);
    }

    /// The frozen key has signed this height elsewhere.
    fn continue_after(&mut self, height: u64, outcome: Outcome) {
        self.height = height;
        self.ledger.insert(height, 0);
        self.must(&format!("key import val {} --reason back", history_options(self.kind, height)));
        self.must("key unfreeze val --reason back");
        self.signs(outcome);
    }

    /// The holder loses its disk. Its replacement must refuse what the old machine has signed.
    fn replace_signer(&mut self, outcome: Outcome) {
        let lost = self.holder();
        let other = (lost + 1) % self.machines.len();
        self.machines[other].stop();
        self.machines[lost].kill();
        std::fs::rename(self.files.state_dir(self.machines[lost].name), self.files.home.join("lost"))
            .unwrap();

        self.install(lost, "");
        self.start_machine(lost);
        self.signs(outcome);
        self.start_machine(other);
    }

    /// All guard nodes are lost after a backup, a further signature, and during a request.
    fn restore(&mut self, outcome: Outcome) {
        self.must("backup save --out backup");
        let holder = self.signs(Outcome::Signs);
        self.nodes.clear();
        let pending = self.height + 1;
        self.ask(&[holder], pending, BLOCK);
        if self.kind.protocol() == Protocol::Cometbft {
            let log = self.files.log(self.machines[holder].name);
            until("the warning", || {
                std::fs::read_to_string(&log).unwrap().contains("report of the witness failed")
            });
        }
        self.machines.iter_mut().for_each(Machine::kill);

        let sources: String = match self.kind {
            Kind::Identity => String::new(),
            Kind::Grpc => format!("--chain-height {CHAIN_ID}={pending}"),
            _ => self.machines.iter().flat_map(|machine| [" --watermark ", machine.name, "/state"]).collect(),
        };
        self.members.truncate(1);
        let data = self.files.home.join("restored");
        self.files.write_node(&self.members[0], &data, &self.members, NODE_SETTINGS).unwrap();
        self.must(&format!("restore backup {sources} --config guard-1/node.toml --reason lost --yes"));
        self.start_nodes();
        self.reports(&["quarantined"]);

        self.cluster_id = self.json("status")["cluster_id"].as_str().unwrap().to_owned();
        (0..self.machines.len()).for_each(|index| self.install(index, "--repin"));
        self.must(&format!("key lift-quarantine val --attestation fenced --cluster-id {}", self.cluster_id));
        (0..self.machines.len()).for_each(|index| self.start_machine(index));
        if outcome == Outcome::Skips {
            self.height = if self.kind == Kind::Grpc { pending + RESTORE_MARGIN } else { pending };
        }
        self.signs(outcome);
    }
}
