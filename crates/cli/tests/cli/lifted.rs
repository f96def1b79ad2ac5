//! Lifts a quarantine because recent blocks contain no signature of the key. An answer that does not prove this must
//! not lift it.

use crate::commits::{FOR_BLOCK, FOR_NIL, OTHER, commit, our_vote};
use crate::guard::{Guard, Running, guard_section, tls, write_node};
use crate::support::Scratch;
use crate::validator::{CHAIN, write_key};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use interlock_testkit::http_server::{Server, response};
use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};

const NEWEST: u64 = 500;

/// The answers of a simulated chain node, and its faults.
#[derive(Debug, Clone)]
struct Tale {
    chain: &'static str,
    commit_chain: &'static str,
    catching_up: bool,
    newest: u64,
    /// A signature at one height, beside that of another validator.
    signature: Option<(u64, Value)>,
    /// At this height, the node answers with the height below.
    off_by_one: Option<u64>,
    /// After this number of answers, the node refuses connections.
    answers: usize,
    /// Up to this height, the key is not a validator.
    bonded_after: u64,
    /// The address of the key.
    address: String,
    /// Each status shows one more block.
    grows: bool,
    /// The key is the only validator.
    alone: bool,
}

impl Tale {
    fn clean() -> Self {
        Self {
            chain: CHAIN,
            commit_chain: CHAIN,
            catching_up: false,
            newest: NEWEST,
            signature: None,
            off_by_one: None,
            answers: usize::MAX,
            bonded_after: 0,
            address: String::new(),
            grows: false,
            alone: false,
        }
    }

    fn signed(height: u64, flag: u8, address: &str) -> Self {
        let mut signature = our_vote(height, flag);
        signature["validator_address"] = address.into();
        Self { signature: Some((height, signature)), address: address.to_owned(), ..Self::clean() }
    }

    fn answer(&self, path: &str) -> Value {
        if path == "/status" {
            return json!({"result": {
                "node_info": {"network": self.chain},
                "sync_info": {
                    "latest_block_height": self.newest.to_string(),
                    "latest_block_time": "2100-01-01T00:00:00Z",
                    "catching_up": self.catching_up,
                },
            }});
        }
        if let Some(asked) = path.strip_prefix("/validators?height=") {
            let (height, page) = asked.split_once('&').unwrap();
            // The list of validators has two pages. The key is on the second.
            let bonded = height.parse::<u64>().unwrap() > self.bonded_after && page.starts_with("page=2&");
            let address = if bonded || self.alone { &self.address } else { OTHER };
            let validators = json!([{"address": address, "voting_power": "10"}]);
            let total = if self.alone { "1" } else { "2" };
            return json!({"result": {"block_height": height, "validators": validators, "total": total}});
        }
        let asked: u64 = path.strip_prefix("/commit?height=").unwrap().parse().unwrap();
        let vote = self.signature.clone().filter(|(height, _)| *height == asked).map(|(_, vote)| vote);
        let height = asked - u64::from(self.off_by_one == Some(asked));
        let validators_hash = if asked > self.bonded_after { "B0" } else { "A0" };
        json!({"result": commit(self.commit_chain, height, validators_hash, vote)})
    }
}

/// Starts a simulated CometBFT node.
///
/// The answers agree with `rpc/core/status.go` (commit 05114bf) and `rpc/core/blocks.go` (commit 05f8af1) of CometBFT.
/// Unlike here, the newest commit of a real node is not canonical: it has only the votes that this node saw. A real
/// node can also lack an old block.
fn chain_node(mut tale: Tale) -> Server {
    Server::start_for(tale.answers, move |request| {
        let path = request.what.strip_prefix("GET ").unwrap();
        tale.newest += u64::from(tale.grows && path == "/status");
        response("200 OK", &tale.answer(path).to_string())
    })
}

/// A restored cluster whose keys `val` and `baker` are quarantined; the address of `val`.
fn restored() -> (Guard, String) {
    let mut guard = Guard::start();
    let scratch = &guard.scratch;
    let public = write_key(scratch, "key.json", 1);
    let add = format!("key add --config operator.toml --signer alpha --chain-id {CHAIN}");
    let val = format!("{add} --name val --public-key {public} --at-height 7");
    let baker = format!("{add} --name baker --protocol tezos --public-key 0102 --at-level 5");
    for line in [val, baker] {
        let added = scratch.run(&line);
        assert_eq!(added.code, 0, "{added:?}");
    }
    guard.refused(&lift("val", "http://127.0.0.1:1", 100), 2, "IL-0005");
    guard.json("backup save --out backup");
    drop(guard.node.take());
    guard.clients = write_node(scratch, "restored", 1, "data-restored", &[1]);
    scratch.write(
        "claims",
        "{\"name\":\"val\",\"protocol\":\"cometbft\",\"at_height\":16,\"by_hand\":true}\n\
         {\"name\":\"baker\",\"protocol\":\"tezos\",\"at_level\":14,\"by_hand\":true}\n",
    );
    let restore = "backup restore backup --config restored.toml --reason disaster --claims claims";
    assert_eq!(scratch.run(restore).code, 0);
    scratch.write("operator.toml", &(tls("operator-ops") + &guard_section(&guard.clients)));
    guard.node = Some(Running::start(scratch, "node start --config restored.toml", "restored.log"));
    guard.wait_for_leader();
    let digest = Sha256::digest(BASE64.decode(public).unwrap());
    (guard, hex::encode_upper(&digest[..20]))
}

fn lift(name: &str, url: &str, blocks: u64) -> String {
    format!("key lift-quarantine {name} --config operator.toml --comet-rpc {url} --blocks {blocks}")
}

#[test]
fn a_quarantine_is_lifted_only_by_a_whole_span_without_a_signature() {
    let (guard, address) = restored();
    let clean = || Tale { address: address.clone(), ..Tale::clean() };
    let first = NEWEST - 99;
    let cases = [
        (Tale::signed(NEWEST, FOR_BLOCK, &address), 1, "IL-0085", "signed height 500"),
        (Tale::signed(first, FOR_BLOCK, &address), 1, "IL-0085", "signed height 401"),
        (Tale::signed(450, FOR_NIL, &address.to_lowercase()), 1, "IL-0085", "signed height 450"),
        (Tale::signed(450, 4, &address), 3, "IL-0083", "height 450"),
        (Tale { catching_up: true, ..clean() }, 3, "IL-0083", "catching up"),
        (Tale { chain: "other", ..clean() }, 2, "IL-0005", "other"),
        (Tale { commit_chain: "other", ..clean() }, 3, "IL-0083", "another commit"),
        (
            Tale { signature: Some((450, our_vote(449, FOR_BLOCK))), ..clean() },
            3,
            "IL-0083",
            "invalid signature",
        ),
        (
            Tale { off_by_one: Some(first), ..clean() },
            3,
            "IL-0083",
            "height 401: it answers with another commit",
        ),
        (Tale { newest: 99, ..clean() }, 3, "IL-0083", "99 blocks"),
        // Not a validator up to height 430, which is in the checked span.
        (Tale { bonded_after: 430, ..clean() }, 1, "IL-0152", "not a validator at height 430"),
        // Enough answers for the status, two pages of validators and 99 of 100 commits.
        (Tale { answers: 102, ..clean() }, 3, "IL-0083", "height 401"),
        (Tale { answers: 0, ..clean() }, 3, "IL-0083", "refused"),
    ];
    // A failed request is repeated for seconds, so the cases run side by side.
    std::thread::scope(|scope| {
        for (tale, exit, code, part) in cases {
            let (guard, address) = (&guard, &address);
            scope.spawn(move || {
                let told = format!("{tale:?}");
                let node = chain_node(tale);
                let error = guard.refused(&lift("val", &node.url(), 100), exit, code);
                node.end();
                assert!(error.contains(part), "{told}: {error}");
                assert!(code != "IL-0085" || error.contains(address), "{told}: {error}");
            });
        }
    });
    assert_eq!(guard.json("key show val")["state"], "quarantined");

    let node = chain_node(clean());
    let url = node.url();
    let other_protocol = guard.refused(&lift("baker", &url, 10), 2, "IL-0005");
    assert!(other_protocol.contains("tezos"), "{other_protocol}");
    let lifted = guard.scratch.run(&format!("{} {}", lift("val", &url, 100), guard.lost_signers()));
    let words = format!("no signature in 100 blocks, heights 401 to 500, checked with {url}");
    assert!(lifted.code == 0 && lifted.stderr.contains(&words), "{lifted:?}");
    let mut asked: Vec<_> = node.end().iter().map(|request| request.what.replace("GET ", "")).collect();
    asked.retain(|path| !path.starts_with("/validators"));
    asked[1..].sort();
    let commits = (401..=500).map(|height| format!("/commit?height={height}"));
    assert_eq!(asked, std::iter::once("/status".to_owned()).chain(commits).collect::<Vec<_>>());
    assert_eq!(guard.json("key show val")["state"], "active");
    assert_eq!(guard.json("key show baker")["state"], "quarantined");
    let trail = guard.scratch.run("audit export --config operator.toml");
    assert!(trail.stdout.contains(&words), "{trail:?}");
}

/// The key signed only before the checked span, so the quarantine can be lifted.
#[test]
fn a_signature_older_than_the_span_does_not_count() {
    let (guard, address) = restored();
    let node = chain_node(Tale::signed(NEWEST - 10, FOR_BLOCK, &address));
    let url = node.url();
    guard.refused(&lift("val", &url, 11), 1, "IL-0085");
    let lifted = guard.scratch.run(&format!("{} {}", lift("val", &url, 10), guard.lost_signers()));
    node.end();
    assert!(lifted.code == 0 && lifted.stderr.contains("heights 491 to 500"), "{lifted:?}");
    assert_eq!(guard.json("key show val")["state"], "active");
}

/// Bug: the command of the guide needed an address that cannot be read after the stop. It could not tell a chain of one
/// validator apart.
#[test]
fn a_stopped_validator_is_known_by_new_blocks() {
    let scratch = Scratch::new();
    let digest = Sha256::digest(BASE64.decode(write_key(&scratch, "key.json", 1)).unwrap());
    let address = hex::encode_upper(&digest[..20]);
    let check = |tale: Tale| {
        let wait = if tale.grows { 30 } else { 1 };
        let node = chain_node(tale);
        let line = format!("key check-stopped --validator key.json --wait {wait} --comet-rpc");
        let ended = scratch.run(&format!("{line} http://{}", node.address));
        node.end();
        ended
    };
    let grows = Tale { grows: true, address: address.clone(), ..Tale::clean() };
    let stopped = check(grows.clone());
    assert!(stopped.code == 0 && stopped.stdout.starts_with("stopped: "), "{stopped:?}");
    // It signs the second new block, after the one that may have been on its way.
    let signature = Some((NEWEST + 4, our_vote(NEWEST + 4, FOR_BLOCK)));
    let signs = check(Tale { signature, ..grows.clone() });
    assert!(signs.code == 1 && signs.stderr.contains("IL-0085"), "{signs:?}");
    let alone = check(Tale { grows: false, alone: true, ..grows.clone() });
    assert!(alone.code == 3 && alone.stderr.contains("has 10 of 10 voting power"), "{alone:?}");
    let wrong = scratch.run("key check-stopped --public-key x --comet-rpc http://127.0.0.1:1");
    assert_eq!(wrong.code, 2, "{wrong:?}");
}
