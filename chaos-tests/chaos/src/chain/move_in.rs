//! Moves the validator in, with the commands that the script `add-KEY` runs.

use std::ffi::OsStr;
use std::process::Command;

use interlock_testkit::cometbft::GUARDED_NODES;
use interlock_testkit::json;
use interlock_testkit::process::{RunError, run_to_end};

use super::outcome::{Finding, Status};
use super::steps::Tried;
use super::world::{Healthy, SIGNERS, World, blocks, json_of};
use crate::ChaosError;

pub(super) const NAME: &str = "move-in";
/// The exit code of `key check-stopped` for a validator that signs.
const STILL_SIGNS: i32 = 1;

/// After it has worked, the validator signs through Interlock, and a standby is ready.
pub fn move_in(world: &mut World) -> Finding {
    match try_to_move(world) {
        Ok(text) => Finding::new(NAME, Status::Works, &text),
        // A node that lacks a setting of its chain often just stays silent.
        Err(error) => match examine(world) {
            Ok(wrong) if !wrong.is_empty() => failed(&error).with_remedy(&wrong.join("\n")),
            _ => failed(&ChaosError::Other(format!("{error}{}", world.problems()))),
        },
    }
}

pub(super) fn failed(error: &ChaosError) -> Finding {
    let remedy = "do not move a validator of this chain in; report this with the report directory";
    Finding::new(NAME, Status::Fails, &error.to_string()).with_remedy(remedy)
}

pub(super) fn cannot_split() -> Finding {
    let text = "only Ed25519 keys can be split, and this chain has others";
    Finding::new(NAME, Status::Fails, text)
        .with_remedy("run the test without --split, and keep the key whole")
}

fn try_to_move(world: &mut World) -> Result<String, ChaosError> {
    world.cluster.start_nodes()?;
    match check_stopped(world) {
        Err(ChaosError::Command(RunError::Failed { status, .. })) if status.code() == Some(STILL_SIGNS) => {}
        Err(error) => return Err(error),
        Ok(()) => {
            return Err(ChaosError::Other("`key check-stopped` missed a validator that signs".to_owned()));
        }
    }

    let before = world.height()?;
    world.network.kill(GUARDED_NODES[0])?;
    check_stopped(world)?;
    let home = world.network.layout().home(GUARDED_NODES[0])?.directory.display().to_string();
    let rpc = format!("http://{}", world.observer()?.address());
    world.cluster.start_signers_with_history(&["--validator", &home, "--comet-rpc", &rpc])?;

    world.first_guarded_height = world.height()?;
    world.network.kill(GUARDED_NODES[1])?;
    world.connect_nodes()?;
    let signed = world.recover().and_then(|_| world.wait_for_vote(world.first_guarded_height))?;
    Ok(format!("the key signs through Interlock; {} missed", blocks(world.missed(before..signed)?.len())))
}

fn check_stopped(world: &World) -> Result<(), ChaosError> {
    let public_key = &world.network.layout().identity.public_key_base64;
    let rpc = format!("http://{}", world.observer()?.address());
    let mut check = Command::new(&world.interlock);
    check.args(["key", "check-stopped", "--public-key", public_key, "--comet-rpc", &rpc]);
    run_to_end(check.args(["--wait", &world.patience().as_secs().to_string()]))?;
    Ok(())
}

pub(super) fn doctor(world: &mut World, _: &Healthy) -> Tried {
    match examine(world)? {
        wrong if wrong.is_empty() => {
            Ok((Status::Works, "nothing is wrong with the signers and their nodes".to_owned()))
        }
        wrong => Err(ChaosError::Other(wrong.join("\n"))),
    }
}

/// What `interlock doctor` finds wrong with each signer and its node, and what to do.
fn examine(world: &World) -> Result<Vec<String>, ChaosError> {
    let mut wrong = Vec::new();
    for (signer, node) in SIGNERS {
        let config = world.cluster.signer_config(signer)?;
        let home = &world.network.layout().home(node)?.directory;
        let mut doctor = Command::new(&world.interlock);
        doctor.args(["doctor", "--output", "json"]);
        doctor.args([OsStr::new("--signer"), config.as_ref(), OsStr::new("--comet-home"), home.as_ref()]);

        let checks = json_of("doctor", run_to_end(&mut doctor))?;
        for check in json::array(&checks, "")?.iter().filter(|check| check["result"] == "WRONG") {
            let fix = json::text(check, "/fix").unwrap_or_default();
            wrong.push(format!("{signer}: {}: {fix}", json::text(check, "/message")?));
        }
    }
    Ok(wrong)
}
