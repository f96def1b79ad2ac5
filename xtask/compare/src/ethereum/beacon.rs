//! A beacon node of mainnet for the witness of the measured signer. Its answers have the sizes of real ones.

use super::messages::{network, present_epoch};
use crate::Outcome;
use interlock_messages::ethereum::EthereumEpoch;
use interlock_testkit::ethereum::{MAINNET_ROOT, SLOTS_PER_EPOCH};
use interlock_testkit::http_server::{Request, Server, response};
use serde_json::{Value, json};
use std::collections::HashMap;

/// Those of mainnet have seven digits.
const FIRST_INDEX: usize = 1_000_000;
/// One of so many validators misses.
const MISSES_ONE_OF: usize = 100;

/// `public_keys` are without a prefix.
pub(super) fn start<'a>(public_keys: impl Iterator<Item = &'a str>) -> Outcome<Server> {
    let indices: HashMap<String, usize> =
        public_keys.map(|key| format!("0x{key}")).zip(FIRST_INDEX..).collect();
    let genesis_time = network()?.time_of(EthereumEpoch::GENESIS).ok_or("no genesis time")?;
    Ok(Server::start(move |request| match data(request, &indices, genesis_time) {
        Some(data) => response("200 OK", &format!(r#"{{"data":{data}}}"#)),
        None => response("404 Not Found", ""),
    }))
}

/// Long lists are text, because the node shares its processors with the signer.
fn data(request: &Request, indices: &HashMap<String, usize>, genesis_time: u64) -> Option<String> {
    let path = request.what.split(' ').nth(1)?.strip_prefix("/eth/v1/")?;
    let asked = std::str::from_utf8(&request.body).ok()?.split('"').skip(1).step_by(2);
    let list = |row: &dyn Fn(&str) -> Option<String>| {
        format!("[{}]", Vec::from_iter(asked.clone().filter_map(row)).join(","))
    };

    Some(match path.rsplit_once('/')? {
        ("beacon", "genesis") => {
            json!({"genesis_time": genesis_time.to_string(), "genesis_validators_root": format!("0x{MAINNET_ROOT}")}).to_string()
        }
        ("config", "spec") => "{}".to_owned(),
        ("node", "syncing") => {
            json!({"head_slot": (present_epoch().ok()? * SLOTS_PER_EPOCH).to_string(), "is_syncing": false}).to_string()
        }
        ("beacon/states/head", "validators") => list(&|key| Some(validator(key, *indices.get(key)?))),
        ("validator/liveness", _) => list(&|index| Some(format!(r#"{{"index":"{index}","is_live":true}}"#))),
        ("beacon/rewards/attestations", _) => format!(r#"{{"total_rewards":{}}}"#, list(&reward)),
        ("validator/duties/proposer", epoch) => {
            let first = epoch.parse::<u64>().ok()? * SLOTS_PER_EPOCH;
            let duty = |slot: u64| json!({"slot": slot.to_string(), "validator_index": "1"});
            (first..first + SLOTS_PER_EPOCH).map(duty).collect::<Value>().to_string()
        }
        _ => return None,
    })
}

fn validator(key: &str, index: usize) -> String {
    let never = u64::MAX;
    format!(
        r#"{{"index":"{index}","balance":"32001234567","status":"active_ongoing","validator":{{"pubkey":"{key}",
"withdrawal_credentials":"0x{MAINNET_ROOT}","effective_balance":"32000000000","slashed":false,
"activation_eligibility_epoch":"200000","activation_epoch":"200100","exit_epoch":"{never}","withdrawable_epoch":"{never}"}}}}"#
    )
}

fn reward(index: &str) -> Option<String> {
    let sign = if index.parse::<usize>().ok()?.is_multiple_of(MISSES_ONE_OF) { "-" } else { "" };
    Some(format!(
        r#"{{"validator_index":"{index}","head":"2400","target":"{sign}4500","source":"{sign}2400","inactivity":"0"}}"#
    ))
}
