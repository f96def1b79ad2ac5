//! Follows the page about three machines, and kills one of them.
//!
//! They have the addresses of the guard nodes in the other pages, so they are the same hosts.

use std::fs;

use interlock_testkit::history::conflicts;
use interlock_testkit::lab::Lab;
use interlock_testkit::program::interlock;
use interlock_testkit::wait::{Seen, wait_until};

use super::machines::Machines;
use super::page::{self, Block};
use super::validators;

pub(crate) const PAGE: &str = "operating/three-machines.md";
/// The hosts of the machines alpha, beta and gamma.
const HOSTS: [&str; 3] = ["guard-1", "guard-2", "guard-3"];
const SIGNERS: [&str; 3] = ["alpha", "beta", "gamma"];

#[test]
fn a_key_signs_on_when_one_of_three_machines_is_lost() {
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
    let nodes = validators::start_on(&machines, &key, HOSTS);
    wait_for_status(&machines, &status, 0, &["All is well.", "val", "active"]);

    let holder = super::holder(&machines).expect("a signer holds the lease");
    let lost = SIGNERS.iter().position(|signer| *signer == holder).expect("one of the three");
    let signatures = || machines.signatures(&HOSTS, key.public());
    machines.kill(HOSTS[lost]);
    let before = signatures().iter().map(|entry| entry.signed.height).max().expect("the key signed");
    wait_until("the key to sign on", super::DEADLINE, || match signatures().last() {
        Some(newest) if newest.signed.height > before => Seen::Done(()),
        newest => Seen::Pending(format!("{newest:?}, and before {before}")),
    })
    .unwrap_or_else(|error| panic!("{error}\n{}", machines.logs()));
    status.host = HOSTS[(lost + 1) % HOSTS.len()].to_owned();
    let missing = [
        format!("guard node {}: it does not answer\n    interlock explain InterlockNodeDown", lost + 1),
        format!("signer {holder}: not connected"),
    ];
    wait_for_status(&machines, &status, 1, &missing.each_ref().map(String::as_str));
    status.text = "interlock status --output json".to_owned();
    wait_for_status(&machines, &status, 1, &["\"well\":false"]);
    let conflicts = conflicts(&signatures());
    assert!(conflicts.is_empty(), "{}", conflicts[0]);
    drop(nodes);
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
