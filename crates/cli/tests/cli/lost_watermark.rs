//! A signer whose disk refuses a write signs nothing more, returns its lease, and exits so that systemd restarts it.
//! Then the test kills a signer, and starts it again.

use crate::guard::{Guard, Running};
use crate::validator::{CHAIN, Validator, write_key, write_signer};
use interlock_testkit::wait::until;
use rustix::process::{Pid, Resource, Rlimit, prlimit};
use std::process::Command;

/// The file of a watermark has two slots, which are written in turn. This limit covers the first slot and half of the
/// second. So one of the next two writes fails, while all other writes of a signer still fit.
const FILE_BYTES_MAX: u64 = 3 * 4096;

/// Makes a write beyond the limit an error, as on a full disk. Otherwise a signal would end the process.
pub(crate) fn without_signal(command: &mut Command) {
    let mut shell = Command::new("sh");
    shell
        .args(["-c", "trap '' XFSZ; exec \"$0\" \"$@\""])
        .arg(command.get_program())
        .args(command.get_args());
    shell.current_dir(command.get_current_dir().unwrap()).env_remove("RUST_LOG");
    *command = shell;
}

#[test]
fn a_signer_that_cannot_write_its_watermark_ends_with_5_and_signs_after_a_new_start() {
    let guard = Guard::start();
    let mut validator = Validator::bind();
    let public_key = write_key(&guard.scratch, "key.json", 7);
    let key =
        format!("--name val --chain-id {CHAIN} --public-key {public_key} --signer alpha --never-signed");
    assert_eq!(guard.scratch.run(&format!("key add --config operator.toml {key}")).code, 0);
    write_signer(&guard.scratch, "alpha", &guard.guards(), &validator);
    let enrolled = guard.scratch.run("signer enroll --config alpha.toml");
    assert_eq!(enrolled.code, 0, "{enrolled:?}");
    let start = "signer start --config alpha.toml";
    let mut signer = Running::start_with(&guard.scratch, start, "alpha.log", without_signal);
    validator.accept();
    guard.wait_for_holder("alpha");
    assert_eq!(validator.prevote(1, 1), Ok(()));

    let id = Pid::from_raw(i32::try_from(signer.id()).unwrap()).unwrap();
    let limit = Rlimit { current: Some(FILE_BYTES_MAX), maximum: Some(FILE_BYTES_MAX) };
    prlimit(Some(id), Resource::Fsize, limit).unwrap();
    let refused = (2..4).find_map(|height| validator.prevote(height, 1).err());
    assert!(refused.is_some_and(|text| text.contains("cannot write it")));
    let exit = signer.ended();
    let log = std::fs::read_to_string(guard.scratch.path("alpha.log")).unwrap();
    assert!(exit == 5 && log.contains("error IL-0032: the signer stopped: "), "{exit}: {log}");
    assert_eq!(guard.json("key show val")["holder"], serde_json::Value::Null, "{log}");

    let signer = Running::start(&guard.scratch, start, "again.log");
    validator.accept();
    // A lease that had a holder before goes only to a signer whose validator node sends requests.
    until("a signature", || validator.prevote(4, 1));

    // This kills the signer. The validator node then asks the new process for the same vote, as if it had got no
    // answer.
    let signed = std::mem::take(&mut validator.signature);
    drop(signer);
    let signer = Running::start(&guard.scratch, start, "killed.log");
    validator.accept();
    assert_eq!(validator.prevote(4, 1), Ok(()), "it was refused for good");
    assert_eq!(validator.signature, signed);
    validator.prevote(4, 2).unwrap_err();
    assert_eq!(signer.end(), 0);
}
