//! Follows the page about many chains, on signers that all chains share. Then it replaces a signer, and
//! restores a backup that lacks the second chain.

#[path = "own_hosts.rs"]
mod own_hosts;

use interlock_testkit::files::validator_key_file;
use interlock_testkit::lab::Lab;
use interlock_testkit::program::interlock;
use interlock_testkit::wait::{Seen, wait_until};
use interlock_toychain::SigningKey;

use super::machines::Machines;
use super::{page, replace, steps, validators};

pub(crate) const PAGE: &str = "operating/many-chains.md";

#[test]
fn a_chain_is_added_and_a_signer_is_replaced_by_the_pages() {
    super::in_lab(walk);
}

fn walk(lab: Lab) {
    let machines = Machines::new(lab, interlock().to_owned());
    let _first = validators::start(&machines, &validators::Key::write(&machines, "alpha"));
    super::install(&machines, super::FAR_APART);
    super::follow(&machines, super::SAVE);
    let _second = start_chain(&machines, ("osmosis", 8), &["alpha", "beta", "delta"], "127.0.0.1:26759");
    let sections = ["A first keys file", "A chain on installed signers", "Change signers and policies"];
    for block in sections.iter().flat_map(|section| page::blocks(&super::read(&format!("{PAGE}#{section}"))))
    {
        if block.text.contains("--validator") {
            add_with_failures(&machines, block.text.trim());
        } else if block.text.contains("--check") {
            connect_with_mistakes(&machines, &block.text);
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
    add_again_after_a_restore(&machines);
}

/// The script of a key takes no position from its first run, and starts no signer that a restore has stopped.
fn add_again_after_a_restore(machines: &Machines) {
    run(
        machines,
        "you",
        "for host in 10.1.4.1 10.2.8.1; do ssh root@$host systemctl disable --now interlock-signer; done",
    );
    refuses(
        machines,
        "sh add-osmosis --validator 10.1.4.1:/var/lib/osmosis --fenced",
        "enrolled and disabled",
    );

    ["guard-1", "guard-2", "guard-3"].into_iter().for_each(|guard| machines.lose(guard));
    let mut printed = String::new();
    for block in page::blocks(&super::read(super::BY_HAND)) {
        let ended = machines.run_block(&block);
        super::judge(machines, super::BY_HAND, &block, &ended);
        printed = ended.output;
    }
    let steps = steps::printed(&printed.replace("beta", "delta"));
    let follow = |steps: &[steps::Step]| {
        for (block, ended) in steps.iter().flat_map(|step| steps::follow(machines, "guard-1", step)) {
            super::judge(machines, super::BY_HAND, &block, &ended);
        }
    };
    follow(&steps[..1]);

    let add = "sh add-osmosis --fenced --covers-old-cluster";
    refuses(machines, &format!("{add} --validator 10.1.4.1:/var/lib/osmosis"), "no longer has the key");
    run(machines, "you", &format!("{add} --key-file osmosis.secrets/osmosis.key.json --at-height 1209000"));
    assert_eq!(machines.signers(), 0);
    follow(&steps[1..]);
}

/// Starts the chain `NAME-1`, whose stopped validator is on the first host.
pub(crate) fn start_chain(
    machines: &Machines,
    (name, seed): (&str, u8),
    hosts: &[&str],
    address: &str,
) -> validators::Validators {
    let (key, chain_id) = (SigningKey::from_bytes(&[seed; 32]), format!("{name}-1"));
    validators::write_home(machines, (hosts[0], name), &chain_id, &validator_key_file(&key), 1_200_000);
    validators::start_chain(machines, (&chain_id, &key, 1_200_005), hosts, address)
}

fn run(machines: &Machines, host: &str, command: &str) -> String {
    let ended = machines.run(host, command);
    assert!(ended.success, "{command}: {}", ended.output);
    ended.output
}

fn refuses(machines: &Machines, command: &str, cause: &str) {
    let ended = machines.run("you", command);
    assert!(!ended.success && ended.output.contains(cause), "{command}: {}", ended.output);
}

/// Makes mistakes, and then loses each connection of the script in turn. In between, the old validator signs again.
fn add_with_failures(machines: &Machines, command: &str) {
    refuses(machines, &command.replace("lib/osmosis", "lib/my-chain-3"), "has another key");
    refuses(machines, &command.replace("lib/osmosis", "lib/'$(id)'"), "use only letters");
    run(machines, "you", "echo other > osmosis.secrets/osmosis.key.json");
    refuses(machines, command, "is of another key");
    run(machines, "you", "grep other osmosis.secrets/osmosis.key.json; rm -r osmosis.secrets");
    refuses(machines, &command.replace("26757", "26657"), "no signer has the key yet");
    run(machines, "beta", "echo other > /etc/interlock/osmosis.key.json");
    refuses(machines, command, "no secret is overwritten");
    run(machines, "beta", "grep other /etc/interlock/osmosis.key.json; rm /etc/interlock/osmosis.key.json");

    let on_alpha = |file: &str| machines.home("alpha").join(file).exists();
    let mut has_signed_again = false;
    for call in 1.. {
        let ended = machines.run("you", &format!("rm -f calls; FAIL_AT={call} {command} --fenced"));
        let node_has_key = on_alpha("var/lib/osmosis/config/priv_validator_key.json");
        assert!(!(node_has_key && on_alpha("etc/interlock/chains/osmosis.toml")), "{}", ended.output);
        assert!(node_has_key || machines.home("you").join("osmosis.secrets/osmosis.key.json").exists());
        if node_has_key && machines.run("you", "interlock key show osmosis").success {
            run(
                machines,
                "alpha",
                "sed -i s/1200000/1200004/ /var/lib/osmosis/data/priv_validator_state.json",
            );
            // The same key, saved again with other bytes.
            run(machines, "alpha", "echo >> /var/lib/osmosis/config/priv_validator_key.json");
            has_signed_again = true;
        }
        if ended.success {
            break;
        }
        assert!(call < 100, "{}", ended.output);
    }
    let trail = run(machines, "you", "interlock audit export");
    assert!(has_signed_again && trail.contains("signed during the installation"));
}

fn connect_with_mistakes(machines: &Machines, check: &str) {
    refuses(machines, check, "uses no signer");
    validators::use_signers(machines, &["alpha", "beta"], "osmosis");
    run(machines, "beta", "cp /etc/interlock/osmosis.key.json /var/lib/osmosis/config/old.json");
    refuses(machines, check, "still has the key");
    run(machines, "beta", "rm /var/lib/osmosis/config/old.json");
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
