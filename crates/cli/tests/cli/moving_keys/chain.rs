//! Commands that ask a node of the chain. An answer that proves nothing never counts as a proof.

use super::{done, restore};
use crate::commits::{FOR_BLOCK, OTHER, commit, our_vote};
use crate::guard::{Guard, write_node};
use crate::key_verbs::{answered_no, declined};
use crate::support::{Ended, Scratch};
use crate::validator::{CHAIN, write_key};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};
use std::io::{BufRead as _, BufReader, Write as _};
use std::net::TcpListener;
use std::time::Duration;

/// A simulated node of the chain.
///
/// The answers agree with `rpc/core/status.go` (commit 05114bf) and `rpc/core/blocks.go` (commit 05f8af1) of CometBFT.
/// They have no frame, like those of a Sei node. Unlike a real node, this one has every old block.
#[derive(Clone)]
struct Chain {
    /// The newest height in each status. The last one stays.
    heights: Vec<u64>,
    /// The key signed only this height.
    signed: u64,
    address: String,
    /// One page for each validator: whether it is the key, and its voting power.
    validators: Vec<(bool, u64)>,
    /// Validators that the node counts, but does not list.
    unlisted: usize,
    catching_up: bool,
    block_time: &'static str,
}

impl Chain {
    fn of(public_key: &str, heights: &[u64]) -> Self {
        let address = hex::encode_upper(&Sha256::digest(BASE64.decode(public_key).unwrap())[..20]);
        let validators = vec![(false, 5), (true, 7), (false, 8)];
        let block_time = "2100-01-01T00:00:00Z";
        Self {
            heights: heights.to_vec(),
            signed: 0,
            address,
            validators,
            unlisted: 0,
            catching_up: false,
            block_time,
        }
    }

    fn answer(&mut self, path: &str) -> Value {
        let number = |name: &str| {
            let value = path.split(['?', '&']).find_map(|part| part.strip_prefix(name));
            value.unwrap().to_owned()
        };
        if path.ends_with("/status") {
            let height = if self.heights.len() > 1 { self.heights.remove(0) } else { self.heights[0] };
            return json!({"node_info": {"network": CHAIN}, "sync_info": {
                "latest_block_height": height.to_string(),
                "latest_block_time": self.block_time,
                "catching_up": self.catching_up,
            }});
        }
        let height = number("height=");
        let address = |is_ours: bool| if is_ours { &self.address } else { OTHER };
        if path.contains("/validators?") {
            let page = self.validators.get(number("page=").parse::<usize>().unwrap() - 1);
            let page = page.map(
                |(is_ours, power)| json!({"address": address(*is_ours), "voting_power": power.to_string()}),
            );
            let total = (self.validators.len() + self.unlisted).to_string();
            return json!({"block_height": height, "validators": Vec::from_iter(page), "total": total});
        }
        let height = height.parse().unwrap();
        commit(CHAIN, height, "A0", (height == self.signed).then(|| our_vote(height, FOR_BLOCK)))
    }

    /// Answers while `ask` runs. It gets the option that names this node.
    fn serve<T: Send>(self, ask: impl FnOnce(&str) -> T + Send) -> T {
        self.serve_with(|| {}, ask)
    }

    /// Calls `meanwhile` when the first request has arrived.
    fn serve_with<T: Send>(mut self, meanwhile: impl FnOnce(), ask: impl FnOnce(&str) -> T + Send) -> T {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        listener.set_nonblocking(true).unwrap();
        let option = format!("--comet-rpc http://{}", listener.local_addr().unwrap());
        let mut meanwhile = Some(meanwhile);
        std::thread::scope(|scope| {
            let asking = scope.spawn(|| ask(&option));
            while !asking.is_finished() {
                let Ok((stream, _)) = listener.accept() else {
                    std::thread::sleep(Duration::from_millis(2));
                    continue;
                };
                stream.set_nonblocking(false).unwrap();
                let lines = BufReader::new(&stream).lines().map(Result::unwrap);
                let head: Vec<String> = lines.take_while(|line| !line.is_empty()).collect();
                if let Some(meanwhile) = meanwhile.take() {
                    meanwhile();
                }
                let answer = json!({"result": self.answer(head[0].split(' ').nth(1).unwrap())});
                (&stream).write_all(format!("HTTP/1.0 200 OK\r\n\r\n{answer}").as_bytes()).unwrap();
            }
            asking.join().unwrap()
        })
    }
}

fn check_stopped(scratch: &Scratch, chain: Chain, options: &str) -> Ended {
    chain.serve(|node| scratch.run(&format!("key check-stopped {node} {options}")))
}

#[test]
fn a_validator_has_stopped_if_the_second_and_third_new_block_lack_it() {
    let scratch = Scratch::new();
    let key = write_key(&scratch, "key.json", 1);
    let (grows, stands) = (Chain::of(&key, &[500, 503]), Chain::of(&key, &[500, 502]));
    let in_flight = Chain { signed: 501, ..Chain::of(&key, &[500, 502, 503]) };
    let stopped = check_stopped(&scratch, in_flight, &format!("--public-key {key} --output json"));
    let expected = json!({
        "stopped": true, "address": grows.address, "chain_id": CHAIN, "first_height": 502, "last_height": 503,
    });
    assert_eq!(serde_json::from_str::<Value>(&stopped.stdout).ok(), Some(expected), "{stopped:?}");
    let without_key = vec![(false, 5), (false, 8)];
    for (chain, exit, part) in [
        (Chain { signed: 502, ..grows.clone() }, 1, "signed height 502"),
        (Chain { signed: 503, ..grows.clone() }, 1, "signed height 503"),
        (Chain { catching_up: true, ..grows.clone() }, 3, "catching up"),
        (Chain { validators: without_key.clone(), ..grows.clone() }, 1, "IL-0152"),
        (Chain { validators: without_key, unlisted: 1, ..grows }, 3, "2 of 3 validators"),
        (stands.clone(), 3, "has 7 of 20 voting power"),
        (Chain { validators: vec![(true, 7), (false, 5), (false, 10)], ..stands }, 3, "ask another node"),
    ] {
        let ended = check_stopped(&scratch, chain, "--validator key.json --wait 1");
        assert!(
            ended.code == exit && ended.stderr.contains(part) && ended.stdout.is_empty(),
            "{part}: {ended:?}"
        );
    }
}

#[test]
fn the_key_of_a_stopped_validator_is_found_in_each_file_and_no_error_repeats_the_file() {
    let scratch = Scratch::new();
    std::fs::create_dir_all(scratch.path("home/config")).unwrap();
    let key = write_key(&scratch, "home/config/priv_validator_key.json", 1);
    scratch.write("read.json", &json!({"public_key": key}).to_string());
    scratch.write("softsign", "sEcReT");
    scratch.write("private.json", r#"{"priv_key": {"value": "sEcReT"}}"#);
    for (file, exit) in [("home", 1), ("read.json", 1), ("softsign", 2), ("private.json", 2)] {
        let signs = Chain { signed: 503, ..Chain::of(&key, &[500, 503]) };
        let ended = check_stopped(&scratch, signs, &format!("--validator {file}"));
        assert!(ended.code == exit && !ended.stderr.contains("sEcReT"), "{file}: {ended:?}");
        assert_eq!(ended.stderr.contains("signed height 503"), exit == 1, "{file}: {ended:?}");
    }
}

#[test]
fn a_height_that_does_not_fit_the_chain_needs_a_confirmation() {
    let guard = Guard::start();
    let key = write_key(&guard.scratch, "key.json", 1);
    let chain = || Chain::of(&key, &[5_000]);
    let add = |seed: u8, options: &str, node: &str| {
        let key = write_key(&guard.scratch, "key.json", seed);
        let key = format!("--name val-{seed} --chain-id {CHAIN} --public-key {key} --signer alpha");
        format!("key add {key} {options} {node} --config operator.toml")
    };
    guard.scratch.write("ahead.json", r#"{"height":"5002","round":0,"step":2}"#);
    guard.scratch.write("behind.json", r#"{"height":"70","round":0,"step":2}"#);
    for ahead in ["--at-height 5002", "--state ahead.json"] {
        chain().serve(|node| guard.refused(&add(1, ahead, node), 2, "IL-0150"));
    }
    for behind in ["--at-height 3999", "--never-signed", "--state behind.json"] {
        chain().serve(|node| declined(&guard, &add(1, behind, node)));
    }
    let signs_on = Chain { signed: 4_990, ..chain() };
    signs_on.serve(|node| guard.refused(&add(1, "--state behind.json --yes", node), 1, "IL-0085"));
    let late = Chain { catching_up: true, ..chain() };
    late.serve(|node| guard.refused(&add(1, "--at-height 5000", node), 3, "IL-0083"));
    assert_eq!(guard.json("key list"), json!([]), "nothing was added");

    for (seed, options, warns) in [
        (1, "--at-height 5001", false),
        (2, "--at-height 4000 --max-jump 1000", false),
        (3, "--at-height 4000 --max-jump 999", true),
        (4, "--at-height 5002 --yes", false),
    ] {
        let added = chain().serve(|node| answered_no(&guard, &add(seed, options, node)));
        assert_eq!((added.code, added.stdout.contains("--confirm-jump")), (0, warns), "{options}: {added:?}");
    }
    let asked = chain().serve(|node| declined(&guard, &add(5, "--at-height 5000 --signer gama", node)));
    assert!(asked.contains("knows no signer gama"), "{asked}");
}

/// Bug: a validator could not move in while its chain was halted for an upgrade.
#[test]
fn an_old_block_is_a_warning_for_a_new_key_and_no_evidence_for_a_restore() {
    let mut guard = Guard::start();
    let key = write_key(&guard.scratch, "key.json", 1);
    let halted = || Chain { block_time: "2020-01-01T00:00:00Z", ..Chain::of(&key, &[100]) };
    let add =
        format!("key add --name val --chain-id {CHAIN} --public-key {key} --signer alpha --at-height 100");
    halted().serve(|node| declined(&guard, &format!("{add} {node} --config operator.toml")));
    let added = halted().serve(|node| done(&guard, &format!("{add} {node}")));
    assert!(added.stderr.contains("warning: the node stands at height 100"), "{added:?}");

    guard.json("backup save --out backup");
    write_node(&guard.scratch, "restored", 1, "data-restored", &[1]);
    let from_backup = "backup restore backup --config restored.toml --reason r";
    halted().serve(|node| guard.refused(&format!("{from_backup} {node}"), 3, "IL-0083"));
    restore(&mut guard, &format!("--chain-height {CHAIN}=100"));
    let lift = "key lift-quarantine val --config operator.toml";
    halted().serve(|node| guard.refused(&format!("{lift} {node}"), 3, "IL-0083"));
}

#[test]
fn a_quarantine_stays_if_the_key_changes_during_the_check() {
    let mut guard = Guard::start();
    let key = write_key(&guard.scratch, "key.json", 1);
    done(
        &guard,
        &format!("key add --name val --chain-id {CHAIN} --public-key {key} --signer alpha --at-height 7"),
    );
    guard.json("backup save --out backup");
    restore(&mut guard, &format!("--chain-height {CHAIN}=100"));
    let lift =
        |node: &str| guard.scratch.run(&format!("key lift-quarantine val {node} --config operator.toml"));
    // Without --blocks, the newest 100 blocks count.
    let signed = Chain { signed: 401, ..Chain::of(&key, &[500]) }.serve(lift);
    assert!(signed.code == 1 && signed.stderr.contains("signed height 401"), "{signed:?}");
    let import = || drop(done(&guard, "key import val --at-height 600 --reason found"));
    let changed = Chain::of(&key, &[500]).serve_with(import, |node| lift(&format!("{node} --blocks 10")));
    assert!(changed.code == 1 && changed.stderr.contains("R36 VersionExpected"), "{changed:?}");
    assert_eq!(guard.json("key show val")["state"], "quarantined");

    // The path of the address may be a secret of the provider.
    let lifted = Chain::of(&key, &[10])
        .serve(|node| lift(&format!("{node}/sEcReT --blocks 10 {}", guard.lost_signers())));
    assert_eq!(lifted.code, 0, "{lifted:?}");
    let trail = done(&guard, "audit export").stdout;
    assert!(trail.contains("heights 1 to 10") && !trail.contains("sEcReT"), "{trail}");
}
