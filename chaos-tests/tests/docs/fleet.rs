//! Restores a fleet twice, each time from a backup that is a day old in heights: first with all signers, then with a
//! lost one. Each key has its own two hosts. The test prints how long each restore takes.

use std::fs;
use std::time::Instant;

use interlock_testkit::lab::Lab;
use interlock_testkit::program::interlock;
use interlock_toychain::Rpc;
use serde_json::Value;
use tokio::runtime::Runtime;
use tokio::task::JoinSet;

use super::fleet_keys::{Key, Kind, append, host};
use super::machines::Machines;

const GUARDS: [&str; 3] = ["guard-1", "guard-2", "guard-3"];
/// All processes share one machine.
const SIGNER_TIMING: &str =
    "heartbeat_interval_ms = 1000\nprobe_interval_ms = 20000\nprobe_timeout_ms = 10000\n";
const NODE_TIMING: &str = "[failover]\nheartbeat_timeout_ms = 10000\nstalled_ms = 0\n";
/// What a restore adds to the height of a chain.
const MARGIN: u64 = 24;
const ATTESTED: &str = "sh new/restore --attestation 'seen by Ann; $(false)' --fenced node-1,node-2,node-3";

#[test]
fn five_keys_are_restored_by_the_page() {
    super::in_lab(|lab| {
        let mut fleet = Fleet::install(lab, 5);
        super::follow(&fleet.machines, super::REHEARSE);
        refuses(&fleet.machines, "sh practice/restore", &["IL-0086"]);
        fleet.restore_with_all_signers();
        fleet.restore_with_a_lost_signer(Some("enable --now interlock-node"));
    });
}

#[test]
#[ignore = "starts 160 signers"]
fn eighty_keys_are_restored_by_the_page() {
    super::in_lab(|lab| {
        let mut fleet = Fleet::install(lab, 80);
        fleet.restore_with_all_signers();
        fleet.restore_with_a_lost_signer(None);
    });
}

#[track_caller]
pub(crate) fn run(machines: &Machines, host: &str, command: &str) -> String {
    let ended = machines.run(host, command);
    assert!(ended.success, "{command}: {}", ended.output);
    ended.output
}

#[track_caller]
fn refuses(machines: &Machines, command: &str, parts: &[&str]) {
    let ended = machines.run("you", command);
    eprintln!("{command}\n{}", ended.output);
    assert!(!ended.success && parts.iter().all(|part| ended.output.contains(part)), "{parts:?}");
}

fn json(machines: &Machines, command: &str) -> Value {
    serde_json::from_str(&run(machines, "you", &format!("interlock {command} --output json 2> /dev/null")))
        .unwrap()
}

struct Fleet {
    keys: Vec<Key>,
    machines: Machines,
    runtime: Runtime,
}

impl Fleet {
    fn install(lab: Lab, size: u8) -> Self {
        let machines = Machines::new(lab, interlock().to_owned());
        machines.host("you").enter().unwrap();
        let runtime =
            tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build().unwrap();

        let mut setup = "setup --dir cluster --longest-rtt-ms 500".to_owned();
        for (id, guard) in (1..).zip(GUARDS) {
            setup += &format!(" --guard {id}={}", machines.host(guard).address());
        }
        for signer in 0..2 * size {
            fs::create_dir(machines.home(&host(signer))).unwrap();
            setup += &format!(" --signer s{signer}={}", host(signer));
        }
        let created = json(&machines, &setup);
        let directory = machines.home("you").join("cluster");
        GUARDS.iter().for_each(|guard| append(&directory.join(guard).join("node.toml"), NODE_TIMING));
        (0..2 * size).for_each(|signer| {
            append(&directory.join(format!("signer-s{signer}/signer.toml")), SIGNER_TIMING)
        });
        run(
            &machines,
            "you",
            "sed -i '/^.listen/d; /^http/d' cluster/*/signer.toml; cp cluster/operator-ops/* .; sh cluster/install",
        );

        let mut keys: Vec<_> = (0..size).map(|number| Key::new(&machines, number, number)).collect();
        for key in &mut keys {
            run(&machines, "you", &key.add_command());
            runtime.block_on(key.install(&machines, created["cluster_id"].as_str().unwrap()));
            let start = match key.kind {
                Kind::Identity => "systemctl enable --now interlock-agent",
                _ => {
                    "interlock signer enroll --config /etc/interlock/signer.toml; systemctl enable --now interlock-signer"
                }
            };
            for signer in &key.signers[..2] {
                run(&machines, &host(*signer), start);
            }
        }
        super::follow(&machines, super::SAVE);
        Self { keys, machines, runtime }
    }

    /// All keys sign at once: for a day, or only their next height.
    fn sign(&mut self, for_a_day: bool) {
        let _context = self.runtime.enter();
        let tasks = self.keys.drain(..).map(|mut key| async move {
            if for_a_day {
                key.sign_for_a_day().await
            } else {
                key.sign(1).await
            }
            key
        });
        self.keys = self.runtime.block_on(tasks.collect::<JoinSet<_>>().join_all());
        self.keys.sort_by_key(Key::name);
    }

    /// The cluster knows each signature of the lost one, and no key skips a height that it need not skip.
    fn signs_again(&mut self, case: &str, started: Instant) {
        let script = started.elapsed().as_secs();
        let listed = json(&self.machines, "key list");
        for key in self.keys.iter().filter(|key| !matches!(key.kind, Kind::Identity | Kind::Ethereum)) {
            let all = listed.as_array().unwrap();
            let shown = all.iter().find(|shown| shown["name"] == key.name()).unwrap();
            assert_eq!(shown["reach_height"], key.height, "{shown}");
        }
        self.sign(false);
        let (count, all) = (self.keys.len(), started.elapsed().as_secs());
        eprintln!(
            "{count} keys, {case}: the commands took {script} s, and the last key signed after {all} s"
        );

        let members = run(&self.machines, "you", "interlock cluster members");
        assert_eq!(members.matches(" voter ").count(), 3, "{members}");
    }

    fn restore_with_all_signers(&mut self) {
        self.sign(true);
        GUARDS.into_iter().for_each(|guard| self.machines.lose(guard));

        let started = Instant::now();
        super::follow(&self.machines, super::RESTORE);
        self.signs_again("all signers", started);
    }

    /// The holder of a key is lost, and its signers have another key that is newer than the backup.
    /// The first guard node moves to another host. One run loses its connection at the command `cut`.
    fn restore_with_a_lost_signer(&mut self, cut: Option<&str>) {
        if json(&self.machines, "key show key-1")["holder_signer"] != "s3" {
            run(&self.machines, "you", "interlock failover key-1 --to s3 --force --reason test");
        }
        let mut newer = Key::new(&self.machines, 99, 1);
        run(&self.machines, "you", &format!("{} --never-in-old-cluster", newer.add_command()));
        self.runtime.block_on(newer.install(&self.machines, ""));
        for signer in &newer.signers {
            run(&self.machines, &host(*signer), "systemctl reload interlock-signer");
        }
        self.runtime.block_on(newer.sign(1));
        self.sign(true);
        assert_eq!(self.keys[1].signers[0], 3, "the signer that is lost has signed last");

        GUARDS.into_iter().for_each(|guard| self.machines.lose(guard));
        self.machines.destroy(&host(3));
        self.start_chain_nodes();

        let started = Instant::now();
        run(
            &self.machines,
            "you",
            "rm -r new; interlock setup --dir new --restore --backup restored-* --like settings \
             --guard 1=10.3.7.1 --guard 2=10.2.2.1 --guard 3=10.3.3.1",
        );
        refuses(
            &self.machines,
            ATTESTED,
            &["the host does not answer", "--fenced node-1,node-2,node-3,signer-s3"],
        );
        let attested = format!("{ATTESTED},signer-s3");
        if let Some(cut) = cut {
            refuses(&self.machines, &format!("FAIL_ON='{cut}' {attested}"), &["no key signs yet"]);
        }
        refuses(&self.machines, &attested, &["newer than the restored state: key-99"]);
        self.keys[1].height += MARGIN;
        self.signs_again("a lost signer", started);

        newer.height += MARGIN;
        run(&self.machines, "you", &format!("{} --covers-old-cluster", newer.add_command()));
        let repeated = run(&self.machines, "you", &format!("{attested} --freeze key-99"));
        assert!(repeated.contains("To enroll and restart: signer-s2\n"), "{repeated}");
        assert_eq!(json(&self.machines, "key show key-99")["state"], "frozen");
        run(&self.machines, "you", "interlock key unfreeze key-99 --reason checked");
        self.runtime.block_on(newer.sign(1));
    }

    /// The witnesses of two keys get a node of their chain. Only the key of the lost signer needs it.
    fn start_chain_nodes(&self) {
        let etc = self.machines.directory(&host(2));
        for (key, file) in self.keys.iter().zip(["signer.toml", "chains/key-1.toml"]) {
            let bind = tokio::net::TcpListener::bind((self.machines.host("you").address(), 0));
            let listener = self.runtime.block_on(bind).unwrap();
            let witness =
                format!("[key.witness]\nrpc_addresses = ['http://{}']\n", listener.local_addr().unwrap());
            append(&etc.join(file), &witness);

            let rpc = Rpc::new(&key.chain_id(), &key.ed25519().verifying_key(), 4);
            rpc.commit(key.height.try_into().unwrap());
            self.runtime.spawn(rpc.serve(listener));
        }
    }
}
