//! The two kinds of keys in pods of the chart.

use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::path::Path;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use interlock_testkit::lab::Lab;
use interlock_testkit::wait::{Seen, wait_until};
use interlock_toychain::SigningKey;

use super::cluster::{Cluster, DEADLINE};
use super::trial::Trial;
use super::validators;
use crate::watch::write_key_file;
use crate::{Outcome, attestation};

type Parts<'a> = (&'a Cluster, &'a Lab, &'a Path);

/// Validator nodes get signatures from signers that find them by name. Then a guard node loses its disk.
pub(super) fn cometbft(parts: Parts<'_>, home: &Path) -> Outcome<()> {
    eprintln!("three guard nodes and two signers of a CometBFT key");
    let setup = ["--signer", "alpha", "--signer", "beta", "--key", "val=my-chain-1"];
    let mut trial = Trial::prepare(parts, "cosmos", home, &setup)?;
    let key = SigningKey::from_bytes(&[42; 32]);
    let key_file = write_key_file(&trial.home, &key)?;
    trial.secret("interlock-key-val", &key_file)?;
    trial.helm("install", "cosmos.yaml", "spread=\"required\"")?;
    trial.found()?;
    let public = BASE64.encode(key.verifying_key().as_bytes());
    let add = ["key", "add", "--name", "val", "--chain-id", "my-chain-1", "--public-key", &public];
    let signers = ["--never-signed", "--signer", "alpha", "--signer", "beta"];
    trial.operate(&[&["cluster", "raise-rules", "--newest"], &[&add[..], &signers].concat()])?;
    trial.scale_validators(1)?;
    trial.pod("signer-alpha")?.start(true)?;
    trial.pod("signer-beta")?.start(true)?;
    validators::sign(&mut trial, &key, 0, "signer-alpha", 1)?;

    // The node of this signer does not exist. That is no reason for a restart.
    let outside = trial.outside()?.clone();
    let beta = trial.pod("signer-beta")?;
    beta.wait_for("readinessProbe", &outside, Some("node_connected"))?;
    beta.wait_for("livenessProbe", &outside, None)?;

    eprintln!("a validator pod moves to another address, and another one is added");
    trial.replace_validator(0)?;
    validators::sign(&mut trial, &key, 0, "signer-alpha", 5_000)?;
    // Now only this signer has a validator node, so the lease moves to it.
    trial.scale_validators(2)?;
    validators::sign(&mut trial, &key, 1, "signer-beta", 10_000)?;
    lose_disk(&mut trial)
}

/// A guard node with an empty disk waits. If an operator formats it again, its peers reject it. Then another one
/// replaces it.
fn lose_disk(trial: &mut Trial<'_>) -> Outcome<()> {
    eprintln!("a guard node loses its disk");
    let outside = trial.outside()?.clone();
    let lost = trial.pod("guard-3")?;
    lost.stop()?;
    std::fs::remove_dir_all(lost.disk().join("node"))?;
    let log = lost.start(false)?.ok_or("a guard node with an empty disk started")?;
    if !log.contains("its disk is lost. Never format it again") {
        return Err(format!("the log does not say what to do: {log}").into());
    }
    trial.pod("guard-1")?.wait_until_ready(&outside)?;
    trial.pod("guard-2")?.wait_until_ready(&outside)?;
    let lost = trial.pod("guard-3")?;
    lost.format_again(&log)?;
    let end = lost.wait_for_end()?;
    if !end.contains("IL-0025") {
        return Err(format!("the log lacks IL-0025: {end}").into());
    }
    trial.replace_guard("cosmos.yaml")
}

/// A validator client gets a signature through the service.
pub(super) fn ethereum(parts: Parts<'_>, home: &Path) -> Outcome<()> {
    eprintln!("three guard nodes and two signers of an Ethereum key");
    let mut trial = Trial::prepare(parts, "ethereum", home, &["--signer", "gamma", "--signer", "delta"])?;
    let key = trial.file("key.yaml", &attestation::key_configuration())?;
    trial.secret("interlock-keys", &key)?;
    trial.helm("install", "ethereum.yaml", "spread=\"required\"")?;
    trial.found()?;
    let public_keys = trial.file("public-keys.json", &attestation::public_keys())?;
    let public_keys = public_keys.display().to_string();
    let add = ["key", "add-all", "--network", "mainnet", "--never-signed", "--public-keys", &public_keys];
    let signers = ["--signer", "gamma", "--signer", "delta"];
    trial.operate(&[&["cluster", "raise-rules", "--newest"], &[&add[..], &signers].concat()])?;
    let outside = trial.outside()?.clone();
    for signer in ["signer-gamma", "signer-delta"] {
        trial.pod(signer)?.start(true)?;
        trial.pod(signer)?.wait_until_ready(&outside)?;
    }
    let (path, [body, _]) = attestation::conflicting_votes()?;
    let service = "interlock-ethereum";
    let address = trial.service(service)?;
    let ask = || -> std::io::Result<String> {
        let mut stream = TcpStream::connect((address, 9000))?;
        let length = body.len();
        write!(
            stream,
            "POST {path} HTTP/1.0\r\nHost: {service}:9000\r\nContent-Type: application/json\r\n\
             Content-Length: {length}\r\n\r\n{body}"
        )?;
        let mut answer = String::new();
        stream.read_to_string(&mut answer)?;
        Ok(answer)
    };
    // Validator clients repeat a request that a busy guard cluster answered too late.
    wait_until("a signature", DEADLINE, || match outside.within(ask) {
        Ok(Ok(answer)) if answer.starts_with("HTTP/1.0 200") => Seen::Done(()),
        other => Seen::Pending(format!("{other:?}")),
    })?;
    Ok(())
}
