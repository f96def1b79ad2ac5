//! What the signer of Ethereum keys reads besides sign requests.

use crate::loopback::{Answers, lines};
use crate::targets::{Outcome, Target, outcome};
use interlock_core::PublicKey;
use interlock_messages::ethereum::Network;
use interlock_signer::fuzzing;
use serde_json::json;

/// Answers of a beacon node.
pub(super) const BEACON_NODE: Target =
    Target { name: "beacon-node", seeds: answers, run: read_answers, mutations: 200 };
/// Path, `Accept` and body of a request to the key manager, each in one line.
pub(super) const KEY_MANAGER: Target =
    Target { name: "key-manager", seeds: requests, run: read_request, mutations: 2_000 };

const ROUTES: &[&str] = &[
    "genesis",
    "head/validators",
    "liveness",
    "syncing",
    "rewards",
    "spec",
    "proposer",
    "headers",
    "blocks",
];
const KEY: [u8; 48] = [0xab; 48];

fn network() -> Network {
    Network::named("mainnet").expect("mainnet is built in")
}

fn answers() -> Vec<Vec<u8>> {
    let root = format!("0x{}", hex::encode(network().genesis_validators_root().0));
    let key = format!("0x{}", hex::encode(KEY));
    let validator =
        json!({"pubkey": key, "slashed": false, "activation_epoch": "0", "exit_epoch": "4000000000"});
    let bid = json!({"parent_block_hash": "0x01", "block_hash": "0x02"});
    let data = [
        json!({"genesis_time": "1606824023", "genesis_validators_root": root}),
        json!([{"index": "3", "validator": validator}]),
        json!([{"index": "3", "is_live": false}, {"index": "4", "is_live": true}]),
        json!({"head_slot": "4000000000", "is_syncing": false}),
        json!({"total_rewards": [{"validator_index": "3", "source": "-1", "target": "900"}]}),
        json!({"GLOAS_FORK_EPOCH": "500000"}),
        (1..32).map(|slot| json!({"slot": slot.to_string(), "validator_index": "3"})).collect(),
        json!({"root": root, "canonical": true, "header": {"message": {"proposer_index": "4"}}}),
        json!({"message": {"parent_root": root, "body": {"signed_execution_payload_bid": {"message": bid}}}}),
    ];
    vec![lines(&data.map(|data| json!({ "data": data })))]
}

fn read_answers(input: &[u8]) -> Outcome {
    let key = PublicKey::new(&KEY)?;
    let answers = Answers::of_lines(200, ROUTES, input);
    outcome(answers.serve(async |url| fuzzing::read_beacon_node(&url, network(), key).await))
}

fn requests() -> Vec<Vec<u8>> {
    let import = json!({"keystores": ["{}"], "passwords": ["a"], "slashing_protection": "{}"});
    let delete = json!({"pubkeys": [format!("0x{}", hex::encode(KEY))]});
    [import, delete]
        .map(|body| format!("/eth/v1/keystores\ntext/plain;q=0.5, application/json\n{body}").into())
        .into()
}

fn read_request(input: &[u8]) -> Outcome {
    let (path, rest) = std::str::from_utf8(input)?.split_once('\n').ok_or("one line")?;
    let (accept, body) = rest.split_once('\n').ok_or("two lines")?;
    outcome(fuzzing::read_key_manager_request(path, accept, body.as_bytes()))
}
