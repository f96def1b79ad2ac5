//! Follows the page about many chains, on the machines of the first page. Then it replaces a signer.

use std::fs;

use interlock_testkit::files::validator_key_file;
use interlock_testkit::lab::Lab;
use interlock_testkit::program::interlock;
use interlock_testkit::wait::{Seen, wait_until};
use interlock_toychain::SigningKey;

use super::machines::Machines;
use super::{page, replace, validators};

pub(crate) const PAGE: &str = "operating/many-chains.md";

#[test]
fn a_chain_is_added_and_a_signer_is_replaced_by_the_pages() {
    super::in_lab(walk);
}

fn walk(lab: Lab) {
    let machines = Machines::new(lab, interlock().to_owned());
    let _first = validators::start(&machines, &validators::Key::write(&machines));
    super::install(&machines, super::FAR_APART);
    let key = SigningKey::from_bytes(&[8; 32]);
    fs::write(machines.home("you").join("osmosis.json"), validator_key_file(&key)).unwrap();
    let chain = ("osmosis-1", &key, 1_200_000);
    let _second = validators::start_chain(&machines, chain, &["alpha", "beta", "delta"], "127.0.0.1:26759");
    for block in page::blocks(&super::read(PAGE)) {
        // A person is slower than the start of a signer.
        if block.text.contains("systemctl reload") {
            super::wait_until_signers_are_asked(&machines);
        }
        super::judge(&machines, PAGE, &block, &machines.run_block(&block));
    }
    both_keys_sign(&machines, "");
    let reload = |change: &str| {
        let changed =
            machines.run("alpha", &format!("cd /etc/interlock; {change}; systemctl reload interlock-signer"));
        assert!(changed.success, "{}", changed.output);
    };
    reload("mv chains away");
    both_keys_sign(&machines, "chains is gone");
    reload("mv away chains");

    machines.kill("beta");
    replace::by_the_page(&machines, replace::SIGNER, "beta", &["signer-beta"]);
    both_keys_sign(&machines, "");
    let check =
        "interlock apply keys.toml --signer beta --chain-dir ../10.2.8.1/etc/interlock/chains --check";
    assert!(machines.run("you", check).success, "the chain files are those of `apply`");
}

/// Waits until both keys have signed and have a standby, and the status has this text.
fn both_keys_sign(machines: &Machines, text: &str) {
    wait_until("both keys to sign, each with a standby", super::DEADLINE, || {
        let printed = machines.run("you", "interlock status --output json 2> /dev/null").output;
        let status: serde_json::Value = serde_json::from_str(&printed).unwrap_or_default();
        let signs = |key: &serde_json::Value| {
            key["standbys"][0].is_string() && key["last_signature"].to_string().contains("/0/")
        };
        match status["keys"].as_array() {
            Some(keys) if keys.len() == 2 && keys.iter().all(signs) && printed.contains(text) => {
                Seen::Done(())
            }
            _ => Seen::Pending(printed),
        }
    })
    .unwrap_or_else(|error| panic!("{error}\n{}", machines.logs()));
}
