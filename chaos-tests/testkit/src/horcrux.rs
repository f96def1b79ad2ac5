//! A cluster of Horcrux with threshold 2, created by the commands of its guide.

use std::io;
use std::path::{Path, PathBuf};
use std::process::Command;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;

use crate::process::{ProcessSpec, RunError, run_to_end};

/// How often keys for the connections between cosigners are made again.
const ATTEMPTS_MAX: usize = 10;

#[derive(Debug, thiserror::Error)]
pub enum HorcruxError {
    #[error(transparent)]
    Command(#[from] RunError),
    #[error("a file of Horcrux: {0}")]
    File(#[from] io::Error),
    #[error("`horcrux create-ecies-shards` wrote a wrong public key {ATTEMPTS_MAX} times")]
    Keys,
}

/// What the cluster signs, and where it runs.
#[derive(Debug)]
pub struct HorcruxPlan<'a> {
    pub chain_id: &'a str,
    pub key_file: &'a Path,
    /// `tcp://HOST:PORT` of each validator node.
    pub nodes: &'a [String],
    /// The same for each cosigner.
    pub cosigners: &'a [String],
}

/// One cosigner.
#[derive(Debug)]
pub struct HorcruxHome {
    /// It has `config.yaml`, the shard and the directory `state`.
    pub directory: PathBuf,
    pub spec: ProcessSpec,
}

/// Creates the homes of all cosigners under `directory`. Nothing runs yet.
pub fn create(
    program: &Path,
    directory: &Path,
    plan: &HorcruxPlan<'_>,
) -> Result<Vec<HorcruxHome>, HorcruxError> {
    std::fs::create_dir_all(directory)?;
    let horcrux = |arguments: &[&str]| {
        let mut command = Command::new(program);
        command.current_dir(directory).arg("--home").arg(directory).args(arguments);
        command
    };
    let count = plan.cosigners.len().to_string();
    for attempt in 1.. {
        run_to_end(&mut horcrux(&["create-ecies-shards", "--shards", &count]))?;
        if has_valid_keys(&std::fs::read(directory.join("cosigner_1/ecies_keys.json"))?) {
            break;
        } else if attempt == ATTEMPTS_MAX {
            return Err(HorcruxError::Keys);
        }
    }
    let shards =
        ["create-ed25519-shards", "--chain-id", plan.chain_id, "--threshold", "2", "--shards", &count];
    run_to_end(horcrux(&shards).arg("--key-file").arg(plan.key_file))?;
    let home = |number: usize| {
        let home = directory.join(format!("cosigner_{number}"));
        let mut init = Command::new(program);
        init.arg("--home").arg(&home).args(["config", "init", "--threshold", "2"]);
        init.args(["--grpc-timeout", "1000ms", "--raft-timeout", "1000ms"]);
        init.args(plan.nodes.iter().flat_map(|node| ["--node", node]));
        run_to_end(init.args(plan.cosigners.iter().flat_map(|cosigner| ["--cosigner", cosigner])))?;
        let name = format!("horcrux-{number}");
        let spec = ProcessSpec::new(&name, program, directory.join(format!("{name}.log")));
        Ok(HorcruxHome { spec: spec.argument("start").argument("--home").argument(&home), directory: home })
    };
    (1..=plan.cosigners.len()).map(home).collect()
}

/// Horcrux 3.3.2 loses leading zeros of these public keys, in about one cluster of 50. Such a cluster never signs.
fn has_valid_keys(file: &[u8]) -> bool {
    let document: serde_json::Value = serde_json::from_slice(file).unwrap_or_default();
    let is_valid = |key: &serde_json::Value| {
        let bytes = BASE64.decode(key.as_str().unwrap_or_default()).unwrap_or_default();
        k256::PublicKey::from_sec1_bytes(&bytes).is_ok()
    };
    document["eciesPubs"].as_array().is_some_and(|keys| keys.iter().all(is_valid))
}
