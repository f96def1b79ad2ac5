//! Checks what a chain needs beyond CometBFT, by the table of chains.

use crate::config::KeyConfig;
use crate::doctor::{Finding, OwnKey};
use crate::validator::{NodeHome, has_setting, read_text};
use interlock_keystores::public_half;
use interlock_messages::cometbft::chains::{Chain, Check, Need};
use std::path::Path;

const CHAIN_NEEDS: &str = "chain-needs";

pub(super) fn check_node(home: &Path, node: &NodeHome, chain: &Chain, keys: &[OwnKey]) -> Vec<Finding> {
    let about = home.display();
    let finding = |Need { check, remedy, harm }: &Need| match is_met(check, home, node, keys) {
        Some(true) => Finding::good(CHAIN_NEEDS, &about, format!("done for {}: {remedy}", chain.name)),
        Some(false) => Finding::wrong(CHAIN_NEEDS, &about, format!("{}: {harm}", chain.name), remedy),
        None => {
            let message = format!("not checked: on {}, there is a risk that {harm}", chain.name);
            Finding::warning(CHAIN_NEEDS, &about, message, remedy)
        }
    };
    chain.needs.iter().map(finding).collect()
}

/// `None`: unknown.
fn is_met(check: &Check, home: &Path, node: &NodeHome, keys: &[OwnKey]) -> Option<bool> {
    match *check {
        Check::Setting { file, path, value } => {
            Some(has_setting(&read_text(&home.join(file)).ok()?, path, value))
        }
        Check::NoOption(option) => {
            let words = std::fs::read(format!("/proc/{}/cmdline", node.running_process()?)).ok()?;
            Some(!has_option(&String::from_utf8_lossy(&words), option))
        }
        Check::AnyKey => node.key_file.try_exists().ok(),
        Check::ValidatorKey if !node.key_file.try_exists().ok()? => Some(false),
        Check::ValidatorKey => {
            let found = public_half(&node.key_file).ok()?;
            Some(keys.iter().any(|key| key.public_key == Some(found)))
        }
        Check::ByHand => None,
    }
}

/// Whether a command line turns this option of a Go program on.
fn has_option(words: &str, option: &str) -> bool {
    let is_off = |value: &str| ["false", "f", "0"].contains(&value.to_lowercase().as_str());
    words.split('\0').any(|word| match word.split_once('=') {
        Some((name, value)) => name == option && !is_off(value),
        None => word == option,
    })
}

/// A key store that is too small for the raw bytes of its chain signs each vote, so nothing else shows the problem.
pub(super) fn check_store(key: &KeyConfig) -> Option<Finding> {
    let chain = Chain::find(key.chain_id.as_str(), &[]);
    let most = key.place.message_max_bytes();
    (most < chain.raw_bytes_max).then(|| {
        let message = format!(
            "{} signs at most {most} bytes, but {} asks for up to {} raw bytes: large blocks that you propose are lost",
            key.place, chain.name, chain.raw_bytes_max
        );
        Finding::warning(CHAIN_NEEDS, &key.name, message, "use a key file, a split key, or Vault")
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_option_counts_unless_it_is_turned_off() {
        let is_on = |word: &str| has_option(&format!("node\0start\0{word}\0"), "--full");
        assert!(["--full", "--full=true", "--full=1"].map(is_on).iter().all(|is_on| *is_on));
        assert!(!["", "--full=False", "--full=0", "--fuller", "--a=--full"].map(is_on).contains(&true));
    }
}
