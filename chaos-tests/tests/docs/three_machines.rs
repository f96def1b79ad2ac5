//! Follows the page about three machines, loses and replaces one of them, and then loses and restores all.
//!
//! They have the addresses of the guard nodes in the other pages, so they are the same hosts.

use std::fs;

use interlock_testkit::history::{Entry, conflicts};
use interlock_testkit::lab::Lab;
use interlock_testkit::program::interlock;
use interlock_testkit::wait::{Seen, wait_until};

use super::machines::Machines;
use super::page::{self, Block};
use super::{replace, validators};

pub(crate) const PAGE: &str = "operating/three-machines.md";
/// The hosts of the machines alpha, beta and gamma.
const HOSTS: [&str; 3] = ["guard-1", "guard-2", "guard-3"];
/// The hosts after gamma was replaced.
const LATER: [&str; 3] = ["guard-1", "guard-2", "guard-4"];
const EVER: [&str; 4] = ["guard-1", "guard-2", "guard-3", "guard-4"];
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
    let key = validators::Key::write(&machines);
    let [old, new] = ["alpha", HOSTS[0]].map(|host| machines.home(host).join("var/lib"));
    fs::create_dir_all(new.parent().expect("it is below var")).unwrap();
    fs::rename(old, new).unwrap();
    let mut blocks = page::blocks(&text);
    let mut status = blocks.pop().expect("the page has commands");
    assert_eq!(status.text, "interlock status\n");
    for block in blocks {
        // Elections must succeed on a busy machine too.
        let patient = format!("interlock setup {} ", super::FAR_APART);
        let ended = machines.run(&block.host, &block.text.replace("interlock setup ", &patient));
        super::judge(&machines, PAGE, &block, &ended);
    }
    let _nodes = validators::start_on(&machines, &key, &EVER);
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
    replace::by_the_page(&machines, replace::MACHINE, "guard-3", &lost);
    status.host = "guard-4".to_owned();
    wait_for_status(&machines, &status, 0, &WELL);
    let share = |host| fs::read(machines.directory(host).join("share.json")).unwrap();
    assert_ne!(share("guard-3"), share("guard-4"));
    assert!(!machines.directory("guard-4").join("priv_validator_key.json").exists());
    // Without beta, the key needs the new share.
    machines.run("guard-2", "systemctl stop interlock-signer");
    signs_above(&machines, &of(&EVER), || of(&EVER));

    for (name, host) in ["alpha", "beta", "gamma"].into_iter().zip(LATER) {
        fs::write(machines.home("you").join(format!("shares/{name}/share.json")), share(host)).unwrap();
    }
    super::follow(&machines, super::SAVE);
    LATER.into_iter().for_each(|host| machines.kill(host));
    let mut all = of(&EVER);
    LATER.into_iter().for_each(|host| machines.lose(host));
    super::follow(&machines, replace::RESTORE);
    signs_above(&machines, &all, || of(&LATER));
    wait_for_status(&machines, &status, 0, &WELL);
    replace::wait_until_accepted(&machines, "guard-3", &lost, false);
    all.extend(of(&LATER));
    let conflicts = conflicts(&all);
    assert!(conflicts.is_empty(), "{}", conflicts[0]);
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
