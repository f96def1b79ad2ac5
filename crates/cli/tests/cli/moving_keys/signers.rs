//! Signers follow their keys into a restored cluster, or begin again with a key that was removed.

use super::{done, restore};
use crate::guard::{Guard, Running, tls};
use crate::lost_watermark::without_signal;
use crate::validator::{CHAIN, Validator, write_key, write_signer};
use interlock_messages::ethereum::Network;
use interlock_testkit::ethereum::{Attestation, sign_path};
use interlock_testkit::http;
use interlock_testkit::ports::free_port;
use rustix::process::{Pid, Resource, Rlimit, prlimit};
use serde_json::{Value, json};
use std::net::SocketAddr;

/// The public key of the private key with this number.
fn public_key(number: u8) -> String {
    let mut private = [0; 32];
    private[31] = number;
    hex::encode(blst::min_pk::SecretKey::from_bytes(&private).unwrap().sk_to_pk().compress())
}

fn name(number: u8) -> String {
    format!("eth-{}", &public_key(number)[..16])
}

/// A cluster with the Ethereum keys 1 to 3, and the epoch from which they sign.
struct Validators {
    guard: Guard,
    epoch: u64,
    listen: SocketAddr,
}

impl Validators {
    const ADD: &str = "key add-all --network hoodi --public-keys public-keys --never-signed --signer alpha";

    fn add() -> Self {
        let guard = Guard::start();
        std::fs::create_dir(guard.scratch.path("keys")).unwrap();
        for number in 1..=3 {
            let key = format!("type: file-raw\nprivateKey: \"0x{number:064x}\"\n");
            guard.scratch.write(&format!("keys/{number}.yaml"), &key);
        }
        guard.scratch.write("public-keys", &[1, 2, 3].map(public_key).join("\n"));
        guard.json(Self::ADD);
        let epoch = guard.json("key list")[0]["marks"][1]["at"]["target_epoch"].as_u64().unwrap() + 1;
        let validators = Self { guard, epoch, listen: ([127, 0, 0, 1], free_port().unwrap()).into() };
        validators.write_signer();
        validators
    }

    fn write_signer(&self) {
        let ethereum = format!(
            "[ethereum]\nnetwork = 'hoodi'\nlisten = '{}'\nkey_configurations = 'keys'\n",
            self.listen
        );
        let head = format!("state_dir = 'state-alpha'\n{}", tls("signer-alpha"));
        // The requests of these tests name the fork before Gloas.
        let fork = "gloas_epoch = 900000000\n";
        self.guard.scratch.write("alpha.toml", &(head + &self.guard.guards() + &ethereum + fork));
    }

    /// Raises the watermark of a key by this many epochs.
    fn raise(&self, number: u8, epochs: u64) {
        let target = self.epoch + epochs;
        done(
            &self.guard,
            &format!(
                "key import {} --at-slot none --at-epochs 5/{target} --confirm-jump --reason r",
                name(number)
            ),
        );
    }

    /// Returns the exit code, how many keys were enrolled now, were enrolled before and were refused, and the notes.
    fn enroll(&self, option: &str) -> (i32, Value, String) {
        let ended =
            self.guard.scratch.run(&format!("signer enroll {option} --config alpha.toml --output json"));
        let view: Value = serde_json::from_str(&ended.stdout).unwrap_or_default();
        (ended.code, json!([view["enrolled"], view["already"], view["refused"]]), ended.stderr)
    }
}

/// Bug: the advice led to a command that refused all other keys, and did not say that this is right.
#[test]
fn the_advice_after_a_restore_says_what_its_import_reports_and_leads_to_all_keys() {
    let mut validators = Validators::add();
    validators.guard.json("backup save --out backup");
    // Too far for a report.
    validators.raise(1, 50_000);
    validators.raise(3, 70_000);
    assert_eq!(validators.enroll("").1, json!([3, 0, 0]));
    restore(&mut validators.guard, "--bump-heights 100");
    validators.write_signer();
    assert_ne!(validators.enroll("").0, 0, "only --repin trusts another cluster");
    let (exit, counts, advice) = validators.enroll("--repin");
    assert_eq!((exit, counts), (1, json!([0, 1, 2])), "{advice}");

    let command = advice.split('`').find(|part| part.starts_with("interlock key import-all")).expect(&advice);
    let (command, _reason) = command.strip_prefix("interlock ").unwrap().split_once(" --reason").unwrap();
    let (scratch, file) = (&validators.guard.scratch, "signed-before-restore.json");
    std::fs::copy(scratch.path("state-alpha").join(file), scratch.path(file)).unwrap();
    let reported = done(&validators.guard, &format!("{command} --confirm-jump --reason r")).stderr;
    assert!(reported.contains("2 raised") && reported.contains("not in the file"), "{reported}");
    assert!(advice.contains("not in the file"), "{advice}");

    let (exit, counts, notes) = validators.enroll("--repin");
    assert_eq!((exit, counts), (0, json!([2, 1, 0])), "{notes}");
}

#[test]
fn a_signer_with_the_options_of_web3signer_accepts_a_restored_cluster() {
    let mut validators = Validators::add();
    let web3signer = |guard: &Guard, option: &str| {
        let config = format!("state_dir = 'state-alpha'\n{}{}", tls("signer-alpha"), guard.guards());
        guard.scratch.write("alpha.toml", &config);
        let options = "--interlock-config=alpha.toml --key-config-path=keys eth2 --network=hoodi";
        guard.scratch.run(&format!("web3signer {options} {option}")).code
    };
    assert_eq!(web3signer(&validators.guard, "--enroll"), 0);
    validators.guard.json("backup save --out backup");
    restore(&mut validators.guard, "--bump-heights 100");

    let guard = &validators.guard;
    assert_ne!(web3signer(guard, "--enroll"), 0, "only --repin trusts another cluster");
    assert_eq!(web3signer(guard, "--repin --enroll-again"), 2);
    assert_eq!(web3signer(guard, "--repin"), 0);
    assert_eq!(guard.json(&format!("key lift-quarantine {} --attestation off", name(1)))["state"], "active");
}

#[test]
fn a_key_that_its_signer_gave_up_during_the_freeze_stays_frozen() {
    let validators = Validators::add();
    let guard = &validators.guard;
    assert_eq!(validators.enroll("").0, 0);
    // Returns when the guard node has a report of exactly this many healthy keys.
    let start_without = |number: u8, healthy: usize| {
        std::fs::remove_file(guard.scratch.path(&format!("keys/{number}.yaml"))).unwrap();
        let signer = Running::start(&guard.scratch, "signer start --config alpha.toml", "alpha.log");
        let deadline = std::time::Instant::now() + std::time::Duration::from_secs(30);
        while guard.json("cluster status")["signers"].to_string().matches("\"fit\":true").count() != healthy {
            assert!(std::time::Instant::now() < deadline, "{}", guard.json("cluster status"));
            std::thread::sleep(std::time::Duration::from_millis(50));
        }
        signer
    };
    let unfreeze = "key unfreeze-all --network hoodi --frozen-for incident --reason over";
    let states =
        || [1, 2, 3].map(|number| guard.json(&format!("key show {}", name(number)))["state"].clone());
    let signer = start_without(1, 2);
    done(guard, "key freeze-all --network hoodi --reason incident");
    drop(signer);
    let _signer = start_without(2, 1);
    let refused = guard.refused(&format!("{unfreeze} --config operator.toml"), 1, "IL-0250");
    assert!(refused.contains("signer alpha"), "{refused}");
    assert_eq!(states(), ["active", "frozen", "active"], "the first key was gone before the freeze");
    done(guard, &format!("{unfreeze} --signed-nothing-elsewhere"));
    assert_eq!(states(), ["active"; 3]);
}

#[test]
fn an_ethereum_key_begins_again_only_if_the_operator_asks_for_it() {
    let validators = Validators::add();
    let guard = &validators.guard;
    let web3signer = |option: &str| {
        let options = format!("--interlock-config=alpha.toml {option} --key-config-path=keys");
        guard.scratch.run(&format!("web3signer {options} eth2 --network=hoodi"))
    };
    let add_again = |number: u8| {
        done(guard, &format!("key remove {} --reason typing", name(number)));
        assert_eq!(guard.json(Validators::ADD)["changed"], 1);
    };
    validators.raise(1, 500);
    validators.raise(2, 500);
    assert_eq!(web3signer("--enroll").code, 0);
    add_again(1);
    assert_eq!((validators.enroll("").0, web3signer("--enroll").code), (2, 2), "all keys are enrolled");
    assert_eq!(validators.enroll("--again").1, json!([1, 2, 0]));
    add_again(2);
    let again = web3signer("--enroll-again");
    assert!(again.code == 0 && again.stderr.contains("enrolled 1 keys"), "{again:?}");
}

#[test]
fn an_ethereum_signer_that_cannot_write_its_watermarks_ends_with_5() {
    let validators = Validators::add();
    let Validators { guard, epoch, listen } = &validators;
    assert_eq!(validators.enroll("").0, 0);
    let start = "signer start --config alpha.toml";
    let mut signer = Running::start_with(&guard.scratch, start, "alpha.log", without_signal);
    guard.wait_for_log("alpha.log", "runs with 3 key(s)");
    let id = Pid::from_raw(i32::try_from(signer.id()).unwrap()).unwrap();
    prlimit(Some(id), Resource::Fsize, Rlimit { current: Some(1), maximum: Some(1) }).unwrap();
    let root = Network::named("hoodi").unwrap().genesis_validators_root().to_string();
    let vote = Attestation { slot: epoch * 32, head: 1, source: (epoch - 1, 1), target: (*epoch, 1) };
    // On a busy machine, the guard cluster may answer too late. So the client asks until the signer has ended.
    let deadline = std::time::Instant::now() + std::time::Duration::from_secs(30);
    while let Ok(answer) = http::post(*listen, &sign_path(&public_key(1)), &vote.request(&root).to_string()) {
        assert!(!answer.is_ok() && std::time::Instant::now() < deadline, "{answer:?}");
        std::thread::sleep(std::time::Duration::from_millis(50));
    }
    assert_eq!(signer.ended(), 5);
}

#[test]
fn a_lift_fails_until_an_operator_confirms_what_is_too_far_for_a_report() {
    let mut guard = Guard::start();
    let key = write_key(&guard.scratch, "key.json", 1);
    done(
        &guard,
        &format!("key add --name val --chain-id {CHAIN} --public-key {key} --signer alpha --at-height 7"),
    );
    guard.json("backup save --out backup");
    let import = "key import val --at-height 90000 --confirm-jump --reason r";
    done(&guard, import);
    let validator = Validator::bind();
    write_signer(&guard.scratch, "alpha", &guard.guards(), &validator);
    assert_eq!(guard.scratch.run("signer enroll --config alpha.toml").code, 0);
    restore(&mut guard, &format!("--chain-height {CHAIN}=100"));
    write_signer(&guard.scratch, "alpha", &guard.guards(), &validator);
    let pinned = guard.scratch.run("signer enroll --repin --config alpha.toml --output json");
    let view: Value = serde_json::from_str(&pinned.stdout).unwrap();
    assert_eq!((pinned.code, &view[0]["floor_height"]), (0, &json!(124)), "{pinned:?}");

    let lift = "key lift-quarantine val --attestation fenced";
    let refused = guard.refused(&format!("{lift} --config operator.toml"), 1, "IL-0040");
    assert!(refused.contains("height 90000") && refused.contains("--confirm-jump"), "{refused}");
    assert_eq!(guard.json(&format!("{lift} --confirm-jump"))["state"], "active");
    assert_eq!(guard.json("key show val")["reach_height"], 90_000);
}
