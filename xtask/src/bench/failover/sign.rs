//! `cargo xtask bench sign`: the time from a validator's vote request to the answer. It compares a signer with its
//! guard cluster to CometBFT's own `priv_val_server`, which only writes a file.
//!
//! Both sign with the same type of key, on the same disk, over the same encrypted connection. The same validator sends
//! them requests in turn. So the difference is the cost of the guard cluster.

use std::path::{Path, PathBuf};
use std::process::Command;

use interlock_privval::Listener;
use interlock_testkit::cometbft;
use interlock_testkit::process::{Process, ProcessSpec, run_to_end};
use interlock_testkit::program::{self, Profile};
use interlock_toychain::SigningKey;

use super::chain::CHAIN_ID;
use super::files::{Files, KEY_NAME};
use super::loopback::{Times, Validator, add_key, listen, members, start_nodes};
use crate::{Outcome, workspace_root};

const SIGNER: &str = "alpha";
/// Seeds of the two test keys.
const KEY_SEEDS: [[u8; 32]; 2] = [[42; 32], [43; 32]];
/// Signatures before the measurement starts.
const WARM_UP: usize = 50;
/// Votes of one turn.
const TURN: usize = 50;

/// Default number of turns for each.
pub(in crate::bench) const TURNS: usize = 10;

/// Runs the measurement.
pub(in crate::bench) fn run(turns: usize) -> Outcome<()> {
    let server = priv_val_server()?;
    eprintln!("building interlock");
    let program = program::build("interlock", Profile::Release)?;
    let home = workspace_root().join("target/bench-sign").join(std::process::id().to_string());
    let measured = measure(&program, &server, &home, turns);
    let [guarded, local] =
        measured.map_err(|error| format!("{error}\nlogs and state are kept in {}", home.display()))?;
    std::fs::remove_dir_all(&home)?;
    let report = serde_json::json!({
        "figure": "sign", "votes": turns * TURN, "interlock": guarded, "priv_val_server": local,
    });
    println!("{report}");
    Ok(())
}

/// Built from the same version as the nodes in the tests.
fn priv_val_server() -> Outcome<PathBuf> {
    cometbft::go_is_there()?;
    let directory = workspace_root().join("target/bench");
    std::fs::create_dir_all(&directory)?;
    let package = format!("github.com/cometbft/cometbft/cmd/priv_val_server@{}", cometbft::VERSION);
    eprintln!("building {package}");
    let mut go = Command::new("go");
    go.args(["install", &package]).env("GOBIN", &directory).env("GOFLAGS", "-mod=mod");
    run_to_end(&mut go)?;
    Ok(directory.join("priv_val_server"))
}

#[tokio::main(flavor = "current_thread")]
async fn measure(
    program: &Path,
    server: &Path,
    home: &Path,
    turns: usize,
) -> Outcome<[serde_json::Value; 2]> {
    let [key, own_key] = KEY_SEEDS.map(|seed| SigningKey::from_bytes(&seed));
    let files = Files::create(program, home, members()?)?;
    let _nodes = start_nodes(program, &files)?;
    add_key(program, &files.operator_config(), SIGNER, (KEY_NAME, &key))?;
    let listener = listen().await?;
    let _signer = start_signer(program, &files, &key, &listener)?;
    let mut guarded = Validator::accept(&listener, &key).await?;
    let listener = listen().await?;
    let _server = start_server(server, &files, &own_key, &listener)?;
    let mut local = Validator::accept(&listener, &own_key).await?;
    for validator in [&mut guarded, &mut local] {
        validator.warm_up(WARM_UP).await?;
    }
    let mut times = [Times::default(), Times::default()];
    for _ in 0..turns {
        for (validator, times) in [&mut guarded, &mut local].into_iter().zip(&mut times) {
            // A refusal has no meaningful time, so it ends the run.
            for _ in 0..TURN {
                times.add(validator.ask().await??);
            }
        }
    }
    Ok(times.map(|times| times.report()))
}

fn start_signer(program: &Path, files: &Files, key: &SigningKey, listener: &Listener) -> Outcome<Process> {
    let config = files.signer(SIGNER, key, &listener.local_address().to_string())?;
    run_to_end(Command::new(program).args(["signer", "enroll", "--config"]).arg(&config))?;
    let spec = ProcessSpec::new(SIGNER, program, files.log(SIGNER));
    Ok(spec.argument("signer").argument("start").argument("--config").argument(config).start()?)
}

fn start_server(server: &Path, files: &Files, key: &SigningKey, listener: &Listener) -> Outcome<Process> {
    let key_file = files.key_file("local", key)?;
    let state = files.write("local-state.json", r#"{"height":"0","round":0,"step":0}"#)?;
    let spec = ProcessSpec::new("priv_val_server", server, files.log("priv_val_server"));
    let spec = spec.argument("-addr").argument(listener.local_address().to_string());
    let spec = spec.argument("-chain-id").argument(CHAIN_ID);
    Ok(spec.argument("-priv-key").argument(key_file).argument("-priv-state").argument(state).start()?)
}
