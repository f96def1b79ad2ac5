//! Sends SIGHUP to real processes, as `systemctl reload` does. They read certificates and guard nodes again, and
//! continue to run.

use crate::guard::{Guard, Running};
use crate::validator::{CHAIN, Validator, write_key, write_signer};
use interlock_testkit::wait::until;
use rustix::process::{Pid, Signal, kill_process};

pub(crate) fn hang_up(process: &Running) {
    let id = Pid::from_raw(i32::try_from(process.id()).unwrap()).unwrap();
    kill_process(id, Signal::HUP).unwrap();
}

/// Repeats SIGHUP until the log shows a reload. A process that has just started already survives SIGHUP, but does not
/// react to it yet.
fn hang_up_until_it_looks(guard: &Guard, process: &Running, log: &str) {
    until(&format!("a reload in {log}"), || {
        hang_up(process);
        let text = std::fs::read_to_string(guard.scratch.path(log)).unwrap();
        if text.contains("SIGHUP: reloading certificates") { Ok(()) } else { Err(text) }
    });
}

fn renew(guard: &Guard, role: &str, name: &str) {
    let renewed = guard.scratch.run(&format!("pki renew --dir pki --role {role} --name {name}"));
    assert_eq!(renewed.code, 0, "{renewed:?}");
}

#[test]
fn a_node_and_a_signer_take_new_certificates_on_sighup_and_go_on() {
    let guard = Guard::start();
    let node = guard.node.as_ref().unwrap();
    hang_up_until_it_looks(&guard, node, "node.log");
    renew(&guard, "node", "1");
    hang_up(node);
    guard.wait_for_log("node.log", "certificates reloaded");
    guard.wait_for_leader();

    let validator = Validator::bind();
    let public_key = write_key(&guard.scratch, "key.json", 7);
    let key =
        format!("--name val --chain-id {CHAIN} --public-key {public_key} --signer alpha --never-signed");
    assert_eq!(guard.scratch.run(&format!("key add --config operator.toml {key}")).code, 0);
    write_signer(&guard.scratch, "alpha", &guard.guards(), &validator);
    let enrolled = guard.scratch.run("signer enroll --config alpha.toml");
    assert_eq!(enrolled.code, 0, "{enrolled:?}");
    let signer = Running::start(&guard.scratch, "signer start --config alpha.toml", "alpha.log");
    guard.wait_for_log("alpha.log", "runs");
    hang_up_until_it_looks(&guard, &signer, "alpha.log");
    renew(&guard, "signer", "alpha");
    hang_up(&signer);
    guard.wait_for_log("alpha.log", "certificates reloaded");

    // The signer also follows changes of its guard nodes. A mistake in the file removes none of them.
    let config = std::fs::read_to_string(guard.scratch.path("alpha.toml")).unwrap();
    let one_more =
        |section: &str| guard.scratch.write("alpha.toml", &format!("{config}[[guard]]\n{section}\n"));
    one_more("id = 1\naddress = \"127.0.0.1:9\"");
    hang_up(&signer);
    guard.wait_for_log("alpha.log", "guard node 1 is configured twice");
    one_more("id = 9\naddress = \"127.0.0.1:9\"");
    hang_up(&signer);
    guard.wait_for_log("alpha.log", "guard node has a new address");
    assert_eq!(signer.end(), 0, "it ends in order when it is told to");
}
