//! Checks the home directory of a CometBFT node: whether the node signs with its own key, could do so, or would not
//! start.

use crate::config::SignerConfig;
use crate::doctor::{Finding, OwnKey, chain_needs, state_files};
use crate::open::noise_key;
use crate::validator::NodeHome;
use interlock_disk::RealDisk;
use interlock_history::cometbft::StateForm;
use interlock_keystores::{KeyFileError, public_half};
use interlock_messages::cometbft::chains::Chain;
use interlock_privval::{Address, NoiseId};
use std::io::ErrorKind;
use std::path::Path;

const NODE_CONFIG: &str = "node-config";
const LISTENS: &str = "node-listens";
const DOUBLE_SIGN_CHECK: &str = "double-sign-check";
const KEY_LEFT: &str = "key-left";
const CHAIN_ID: &str = "chain-id";

pub(super) fn check(home: &Path, config: &SignerConfig, keys: &[OwnKey], findings: &mut Vec<Finding>) {
    let node = match NodeHome::open(home) {
        Ok(node) => node,
        Err(problem) => {
            let fix = "give the home directory of the node, as in its --home";
            return findings.push(Finding::wrong(NODE_CONFIG, home.display(), problem, fix));
        }
    };
    findings.push(listens(home, &node.signer_address, config));
    findings.push(double_sign_check(home, node.double_sign_check_height));
    let found_id = node.chain_id();
    let chain = node.chain(found_id.as_deref().unwrap_or_default());
    check_key_file(&node, chain, keys, findings);
    findings.push(chain_id(&node, found_id, keys));
    findings.extend(chain_needs::check_node(home, &node, chain, keys));
}

fn listens(home: &Path, laddr: &str, config: &SignerConfig) -> Finding {
    let about = home.display();
    if laddr.is_empty() {
        let message = "priv_validator_laddr is empty: the node signs with its own key file";
        let fix = "set priv_validator_laddr as in docs/operating/cometbft.md, and restart the node";
        return Finding::wrong(LISTENS, about, message, fix);
    }
    let nodes = || config.keys.iter().flat_map(|key| &key.nodes);
    // If this signer has no Noise key, another check reports it.
    let ours = noise_key::read(&RealDisk, config).ok().flatten().map(|key| NoiseId::of(&key.verifying_key()));
    match laddr.parse::<Address>() {
        Ok(Address::Noise { peer_id, .. }) if ours.is_some_and(|ours| ours != peer_id) => {
            let message = "priv_validator_laddr has the peer ID of another signer";
            let fix = "copy the peer ID from the check noise, unless another signer serves this node";
            Finding::wrong(LISTENS, about, message, fix)
        }
        Ok(address) if nodes().any(|node| is_same_endpoint(&address, &node.address)) => {
            Finding::good(LISTENS, about, format!("priv_validator_laddr is {laddr}"))
        }
        Ok(_) => {
            let message = format!(
                "it waits for a signer at {laddr}, but this signer has no [[key.node]] with this address"
            );
            let fix = "correct one of the addresses, unless another signer serves this node";
            Finding::warning(LISTENS, about, message, fix)
        }
        Err(error) => {
            Finding::wrong(LISTENS, about, error, "use tcp://, noise:// or unix:// in priv_validator_laddr")
        }
    }
}

/// Node and signer may have different names for the same address, so only the port is compared.
fn is_same_endpoint(listens: &Address, dialled: &Address) -> bool {
    match (listens, dialled) {
        (Address::Tcp { port: listens, .. }, Address::Tcp { port: dialled, .. }) => listens == dialled,
        (Address::Noise { port: listens, .. }, Address::Noise { port: dialled, .. }) => listens == dialled,
        (Address::Unix { path: listens }, Address::Unix { path: dialled }) => listens == dialled,
        _ => false,
    }
}

fn double_sign_check(home: &Path, height: i64) -> Finding {
    if height == 0 {
        return Finding::good(DOUBLE_SIGN_CHECK, home.display(), "double_sign_check_height is 0");
    }
    let message = format!(
        "double_sign_check_height is {height}: the node of a standby cannot restart while another signer signs"
    );
    let fix = "set it to 0; the guard cluster and the local watermark prevent double signs";
    Finding::wrong(DOUBLE_SIGN_CHECK, home.display(), message, fix)
}

/// Checks whether the node still has the key, and whether it signed something that this signer does not know.
fn check_key_file(node: &NodeHome, chain: &Chain, keys: &[OwnKey], findings: &mut Vec<Finding>) {
    let about = node.key_file.display();
    let found = match public_half(&node.key_file) {
        Ok(found) => found,
        Err(KeyFileError::Read { source, .. }) if source.kind() == ErrorKind::NotFound => {
            findings.push(Finding::good(KEY_LEFT, about, "the node has no key file"));
            // The key file was moved away, but the record of what the node signed is still there.
            if !keys.is_empty() && node.state_file.exists() {
                check_state(keys, node, findings);
            }
            return;
        }
        Err(KeyFileError::Kind { .. }) => {
            return findings.push(Finding::good(KEY_LEFT, about, ANOTHER_KEY));
        }
        Err(error) => {
            let fix = "check the file: a node must not have the key of this signer";
            return findings.push(Finding::warning(KEY_LEFT, about, error, fix));
        }
    };
    // The same key may sign on several chains.
    let same: Vec<OwnKey> = keys.iter().filter(|key| key.public_key == Some(found)).cloned().collect();
    match same.first() {
        Some(key) if chain.keeps_validator_key() => {
            let message = format!(
                "{} needs the key {} on the node, so the node could sign without Interlock",
                chain.name, key.name
            );
            let fix = "never start this node with an empty priv_validator_laddr";
            findings.push(Finding::warning(KEY_LEFT, about, message, fix));
            check_state(&same, node, findings);
        }
        Some(key) => {
            let message = format!("the node still has the key {}: it could sign without Interlock", key.name);
            let fix = "copy the file to the signer and an offline backup, then remove it from this machine";
            findings.push(Finding::wrong(KEY_LEFT, about, message, fix));
            check_state(&same, node, findings);
        }
        None => findings.push(Finding::good(KEY_LEFT, about, ANOTHER_KEY)),
    }
}

const ANOTHER_KEY: &str = "the node has its own new key, which CometBFT creates when no key file exists; its state file does not apply to the \
    keys of this signer";

fn check_state(keys: &[OwnKey], node: &NodeHome, findings: &mut Vec<Finding>) {
    if let Err(problem) = state_files::compare_all(StateForm::Cometbft, &node.state_file, keys, findings) {
        let fix = "find out what the node signed before this signer signs";
        findings.push(Finding::warning("state-file", node.state_file.display(), problem, fix));
    }
}

fn chain_id(node: &NodeHome, found: Result<String, String>, keys: &[OwnKey]) -> Finding {
    let about = node.genesis_file.display();
    let chains = || match keys.len() {
        ..=8 => keys.iter().map(|key| key.chain_id.as_str()).collect::<Vec<_>>().join(", "),
        count => format!("{count} keys of other chains"),
    };
    match found {
        Ok(chain_id) if keys.iter().any(|key| key.chain_id == chain_id) => {
            Finding::good(CHAIN_ID, about, format!("chain ID {chain_id}"))
        }
        Ok(chain_id) => {
            let message =
                format!("the node belongs to chain {chain_id}, but this signer signs for {}", chains());
            let fix = "correct chain_id in signer.toml, or use the home directory of the right node";
            Finding::wrong(CHAIN_ID, about, message, fix)
        }
        Err(problem) => Finding::warning(CHAIN_ID, about, problem, "compare the chain ID yourself"),
    }
}
