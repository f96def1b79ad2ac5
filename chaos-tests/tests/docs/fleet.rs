//! Restores a fleet twice, each time from a backup that is a day old in heights: first with all signers, then with a
//! lost one. Each key has its own two hosts. The test prints how long each restore takes.

use std::fs;
use std::sync::Arc;
use std::time::{Duration, Instant};

use interlock_testkit::lab::Lab;
use interlock_testkit::program::interlock;
use interlock_toychain::Rpc;
use serde_json::Value;
use tokio::runtime::Runtime;
use tokio::task::JoinSet;

use super::fleet_keys::{Key, Kind, append, host};
use super::machines::Machines;

pub(crate) const GUARDS: [&str; 3] = ["127.2.1.1", "127.2.2.1", "127.2.3.1"];
const SPARE: &str = "127.2.4.1";
/// All processes share one machine.
const SIGNER_TIMING: &str =
    "heartbeat_interval_ms = 1000\nprobe_interval_ms = 20000\nprobe_timeout_ms = 10000\n";
const NODE_TIMING: &str =
    "[failover]\nheartbeat_timeout_ms = 10000\nsession_grace_ms = 2000\nstalled_ms = 0\n";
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

/// Installs guard nodes, and signers without keys. Returns the output of `interlock setup`.
pub(crate) fn install_hosts(machines: &Machines, guards: &[&str], signers: &[u8]) -> Value {
    let mut setup = "setup --dir cluster --longest-rtt-ms 500".to_owned();
    for (id, guard) in (1..).zip(guards) {
        fs::create_dir(machines.home(guard)).unwrap();
        setup += &format!(" --guard {id}={guard}");
    }
    for &signer in signers {
        fs::create_dir(machines.home(&host(signer))).unwrap();
        setup += &format!(" --signer s{signer}={}", host(signer));
    }
    let created = json(machines, &setup);
    let directory = machines.home("you").join("cluster");
    for (id, guard) in (1..).zip(guards) {
        append(&directory.join(format!("guard-{id}/node.toml")), NODE_TIMING);
        run(
            machines,
            "you",
            &format!("sed -i 's/0[.]0[.]0[.]0/{guard}/; /^http/d' cluster/guard-{id}/node.toml"),
        );
    }
    signers
        .iter()
        .for_each(|signer| append(&directory.join(format!("signer-s{signer}/signer.toml")), SIGNER_TIMING));
    run(
        machines,
        "you",
        "sed -i '/^.listen/d; /^http/d' cluster/*/signer.toml; cp cluster/operator-ops/* .; sh cluster/install",
    );
    created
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

        let created = install_hosts(&machines, &GUARDS, &Vec::from_iter(0..2 * size));

        let mut keys: Vec<_> = (0..size).map(|number| Key::new(&machines, number, number)).collect();
        for key in &mut keys {
            run(&machines, "you", &key.add_command());
            runtime.block_on(key.install(&machines, created["cluster_id"].as_str().unwrap()));
            for signer in key.signers[..2].iter().filter(|_| key.kind != Kind::Identity) {
                run(&machines, &host(*signer), "interlock signer enroll --config /etc/interlock/signer.toml");
            }
        }
        for key in &keys {
            let unit = if key.kind == Kind::Identity { "interlock-agent" } else { "interlock-signer" };
            key.signers[..2].iter().for_each(|signer| machines.restart(&host(*signer), unit));
        }

        machines.adapt(&[("10.1.1.1", GUARDS[0])]);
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
        let mut newer = Key::new(&self.machines, 99, 1);
        run(&self.machines, "you", &format!("{} --never-in-old-cluster", newer.add_command()));
        self.runtime.block_on(newer.install(&self.machines, ""));
        for signer in &newer.signers {
            run(&self.machines, &host(*signer), "systemctl reload interlock-signer");
        }
        self.runtime.block_on(newer.sign(1));
        // So only the signer that is lost knows the signatures of this day.
        run(&self.machines, &host(2), "systemctl stop interlock-signer");
        self.sign(true);

        GUARDS.into_iter().for_each(|guard| self.machines.lose(guard));
        self.machines.destroy(&host(3));
        fs::create_dir(self.machines.home(SPARE)).unwrap();
        self.start_chain_nodes();

        let started = Instant::now();
        run(
            &self.machines,
            "you",
            &format!(
                "rm -r new; interlock setup --dir new --restore --backup restored-* --like settings \
             --guard 1={SPARE} --guard 2={} --guard 3={}",
                GUARDS[1], GUARDS[2]
            ),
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
        // The lost signer had the Tezos key too, so a height that is too low must not end its quarantine.
        let baker = self.keys.iter_mut().find(|key| key.name() == "key-3").unwrap();
        let stated = format!("{attested} --added-signer key-3=s3 --chain-height {}", baker.chain_id());
        let waits = ["restored state: key-99", "key key-3 waits: its signers", "key key-2 waits: you gave"];
        refuses(&self.machines, &format!("{stated}={} --skip-key key-2", baker.height - 10), &waits);
        // This chain has made the blocks of a day in seconds, so its node is not believed without the operator.
        let refusal = self.machines.run("you", &format!("{stated}={}", baker.height)).output;
        let remedy = refusal.lines().find_map(|line| line.trim().strip_prefix("If it is correct: "));
        refuses(&self.machines, remedy.expect(&refusal), &["the jump was confirmed", "--lost-signer"]);
        refuses(&self.machines, &format!("{stated}={}", baker.height), &waits[..1]);
        baker.height += MARGIN;
        self.keys[1].height += MARGIN;
        self.signs_again("a lost signer", started);

        run(&self.machines, "you", &newer.add_command());
        let repeated =
            run(&self.machines, "you", &format!("{attested} --freeze key-99 --chain-height chain-99=199"));
        newer.height = 199 + MARGIN;
        assert_eq!(json(&self.machines, "key show key-99")["reach_height"], newer.height);
        assert!(repeated.contains("To enroll and restart: signer-s2\n"), "{repeated}");
        assert_eq!(json(&self.machines, "key show key-99")["state"], "frozen");
        run(&self.machines, "you", "interlock key unfreeze key-99 --reason checked");
        self.runtime.block_on(newer.sign(1));

        [SPARE, GUARDS[1], GUARDS[2]].into_iter().for_each(|guard| self.machines.kill(guard));
        refuses(&self.machines, &attested, &["Start its guard nodes"]);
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
            self.runtime.spawn(Arc::clone(&rpc).serve(listener));
            self.runtime.spawn(async move {
                loop {
                    tokio::time::sleep(Duration::from_secs(5)).await;
                    rpc.refresh();
                }
            });
        }
    }
}
