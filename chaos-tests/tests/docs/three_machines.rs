//! Follows the page about three machines, and adds a whole and a split key. It loses and replaces one machine, renews
//! the certificates, and then loses and restores all.
//!
//! They have the addresses of the guard nodes in the other pages, so they are the same hosts.

use std::fs;

use interlock_testkit::files::validator_key_file;
use interlock_testkit::history::{Entry, conflicts};
use interlock_testkit::lab::Lab;
use interlock_testkit::program::interlock;
use interlock_testkit::wait::{Seen, wait_until};
use interlock_toychain::SigningKey;

use super::machines::Machines;
use super::page::{self, Block};
use super::{many_chains, replace, validators};

pub(crate) const PAGE: &str = "operating/three-machines.md";
/// The hosts of the machines alpha, beta and gamma.
const HOSTS: [&str; 3] = ["guard-1", "guard-2", "guard-3"];
/// The hosts after gamma was replaced.
const LATER: [&str; 3] = ["guard-1", "guard-2", "guard-4"];
const EVER: [&str; 4] = ["guard-1", "guard-2", "guard-3", "guard-4"];
const WITH_KEYS_FILE: (&str, &str) = ("interlock setup ", "interlock setup --keys-file keys.toml ");
const WELL: [&str; 3] = ["All is well.", "val", "active"];

#[test]
fn three_machines_are_installed_replaced_and_restored_by_the_pages() {
    super::in_lab(walk);
}

fn walk(lab: Lab) {
    let machines = Machines::new(lab, interlock().to_owned());
    let text = super::read(PAGE);
    for (name, address) in page::addresses(&text, &HOSTS) {
        assert_eq!(machines.host(&name).address().to_string(), address, "{name}");
    }
    let key = validators::Key::write(&machines, HOSTS[0]);
    let _nodes = validators::start_on(&machines, &key, &EVER);
    let mut blocks = page::blocks(&text);
    let mut status = blocks.pop().expect("the page has commands");
    assert_eq!(status.text, "interlock status\n");
    for block in blocks {
        if block.text.contains("--check") {
            validators::use_signers(&machines, &HOSTS, "my-chain");
        }
        // Elections must succeed on a busy machine too.
        let patient = format!("interlock setup {} ", super::FAR_APART);
        let ended = machines.run(&block.host, &block.text.replace("interlock setup ", &patient));
        super::judge(&machines, PAGE, &block, &ended);
    }
    let _chains = add_chains(&machines);
    remove_split_key_for_a_while(&machines);
    wait_for_status(&machines, &status, 0, &WELL);

    let moved = || machines.run("you", "interlock failover val --to gamma --reason test").output;
    wait_until("gamma to hold the lease", super::DEADLINE, || match super::holder(&machines) {
        Some(holder) if holder == "gamma" => Seen::Done(()),
        _ => Seen::Pending(moved()),
    })
    .unwrap();
    machines.kill("guard-3");
    let of = |hosts: &[&str]| machines.signatures(hosts, key.public());
    signs_above(&machines, &of(&HOSTS), || of(&HOSTS));
    let missing = [
        "guard node 3: it does not answer\n    interlock explain InterlockNodeDown",
        "signer gamma: not connected",
    ];
    wait_for_status(&machines, &status, 1, &missing);
    let json =
        Block { text: "interlock status --output json".to_owned(), ..page::blocks(&text).pop().unwrap() };
    wait_for_status(&machines, &json, 1, &["\"well\":false"]);

    let lost = ["node-3", "signer-gamma", "viewer-gamma"];
    machines.adapt(&[WITH_KEYS_FILE, ("--new-shares", "--new-shares osmosis.secrets/osmosis.key.json")]);
    replace::by_the_page(&machines, replace::MACHINE, "guard-3", &lost);
    let deleted = machines.run("you", "sh add-juno --copy-shares; sh add-juno --delete-old-shares");
    assert!(deleted.success, "{}", deleted.output);
    status.host = "guard-4".to_owned();
    wait_for_status(&machines, &status, 0, &WELL);
    let share = |host| fs::read(machines.directory(host).join("share.json")).unwrap();
    assert_ne!(share("guard-3"), share("guard-4"));
    assert!(!machines.directory("guard-4").join("priv_validator_key.json").exists());
    // Without beta, the key needs the new share.
    machines.run("guard-2", "systemctl stop interlock-signer");
    signs_above(&machines, &of(&EVER), || of(&EVER));

    renew(&machines);
    save(&machines);
    LATER.into_iter().for_each(|host| machines.kill(host));
    let mut all = of(&EVER);
    LATER.into_iter().for_each(|host| machines.lose(host));
    restore(&machines);
    signs_above(&machines, &all, || of(&LATER));
    wait_for_status(&machines, &status, 0, &WELL);
    replace::wait_until_accepted(&machines, "guard-3", &lost, false);
    all.extend(of(&LATER));
    let conflicts = conflicts(&all);
    assert!(conflicts.is_empty(), "{}", conflicts[0]);
}

fn add_chains(machines: &Machines) -> [validators::Validators; 2] {
    super::follow(machines, "operating/many-chains.md#A first keys file");
    let public_key = |seed| {
        let file = validator_key_file(&SigningKey::from_bytes(&[seed; 32]));
        serde_json::from_str::<serde_json::Value>(&file).unwrap()["pub_key"]["value"].to_string()
    };
    [("osmosis", 8, ":267", ""), ("juno", 9, ":268", "threshold = 2")].map(|(name, seed, ports, split)| {
        let chain = many_chains::start_chain(machines, (name, seed), &EVER, &format!("127.0.0.1{ports}59"));
        machines.adapt(&[
            ("osmosis", name),
            (":267", ports),
            ("10.1.4.1", "10.1.1.1"),
            ("\"beta\"]", &format!("\"beta\", \"gamma\"]\n{split}")),
            (&public_key(8), &public_key(seed)),
        ]);
        for block in page::blocks(&super::read("operating/many-chains.md#A chain on installed signers")) {
            if block.text.contains("--check") {
                validators::use_signers(machines, &HOSTS, name);
            }
            super::judge(machines, many_chains::PAGE, &block, &machines.run_block(&block));
        }
        let show = || machines.run("you", "interlock key show osmosis").output;
        interlock_testkit::wait::until("a witness", || show().contains("alarm, and the key is frozen"));
        let shown = show();
        assert_eq!(shown.contains("fingerprint"), !split.is_empty(), "{shown}");
        chain
    })
}

fn remove_split_key_for_a_while(machines: &Machines) {
    for (change, is_open) in [("chains/juno.toml away", false), ("away chains/juno.toml", true)] {
        machines.adapt(&[]);
        assert!(
            machines
                .run(HOSTS[0], &format!("cd /etc/interlock; mv {change}; systemctl reload interlock-signer"))
                .success
        );
        interlock_testkit::wait::until(change, || machines.has_open(HOSTS[0], "juno") == is_open);
    }
}

fn renew(machines: &Machines) {
    let files = [
        ("you", "operator-ops"),
        ("guard-1", "node-1"),
        ("guard-2", "viewer-beta"),
        ("guard-4", "node-5"),
        ("guard-4", "signer-gamma"),
    ];
    let read = || {
        files.map(|(host, owner)| fs::read(machines.directory(host).join(format!("{owner}.pem"))).unwrap())
    };
    let before = read();
    let key = || fs::read(machines.directory("guard-1").join("node-1.key")).unwrap();
    let old_key = key();
    let mut renewal = page::blocks(&super::read(replace::RENEW)).remove(0);
    renewal.text.insert_str(0, "export FAIL_ON=node-1.pem.part\n");
    // The first attempt of the replacement has left a certificate that no machine has.
    let first = machines.run_block(&renewal);
    assert!(key() == old_key, "a lost connection has left a key without its certificate");
    assert!(!first.success && first.output.contains("certificate: node-1 node-4."), "{}", first.output);
    assert!(machines.run("you", "interlock pki revoke --dir cluster/authority --role node --name 4").success);
    super::follow(machines, replace::RENEW);
    assert!(before.iter().zip(read()).all(|(old, new)| *old != new));
    assert!(
        machines
            .run("guard-4", "cd /etc/interlock; interlock config check --node node.toml --signer signer.toml")
            .success
    );
}

/// Saves a backup, and the offline copies of all secrets.
fn save(machines: &Machines) {
    for (name, host) in ["alpha", "beta", "gamma"].into_iter().zip(LATER) {
        let copies = machines.home("you").join("shares").join(name);
        fs::create_dir_all(&copies).unwrap();
        for file in ["share.json", "juno.share.json", "osmosis.key.json"] {
            fs::copy(machines.directory(host).join(file), copies.join(file)).unwrap();
        }
    }
    super::follow(machines, super::SAVE);
    super::follow(machines, "operating/backup-and-restore.md#The settings of a signer");
}

/// The page shows the commands for one key.
fn restore(machines: &Machines) {
    machines.adapt(&[
        WITH_KEYS_FILE,
        (
            "10.2.8.1:26657",
            "10.2.8.1:26657 --comet-rpc http://10.2.8.1:26757 --comet-rpc http://10.2.8.1:26857",
        ),
    ]);
    super::follow(machines, replace::RESTORE);
}

fn signs_above(machines: &Machines, before: &[Entry], signatures: impl Fn() -> Vec<Entry>) {
    let before = before.iter().map(|entry| entry.signed.height).max().expect("the key signed");
    wait_until("the key to sign on", super::DEADLINE, || match signatures().last() {
        Some(newest) if newest.signed.height > before => Seen::Done(()),
        newest => Seen::Pending(format!("{newest:?}, and before {before}")),
    })
    .unwrap_or_else(|error| panic!("{error}\n{}", machines.logs()));
}

/// Repeats the command until it ends with this exit code and prints all parts.
fn wait_for_status(machines: &Machines, command: &Block, code: i32, parts: &[&str]) {
    wait_until(&format!("exit code {code} and {parts:?}"), super::DEADLINE, || {
        let ended = machines.run_block(command);
        if ended.code == Some(code) && parts.iter().all(|part| ended.output.contains(part)) {
            return Seen::Done(());
        }
        Seen::Pending(format!("{:?}: {}", ended.code, ended.output))
    })
    .unwrap_or_else(|error| panic!("{error}\n{}", machines.logs()));
}
