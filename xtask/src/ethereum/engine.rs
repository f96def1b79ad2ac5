//! A stand-in for the execution layer. It calls each payload valid, and builds empty ones.
//!
//! Upstream: `ethereum/execution-apis`, the engine API of Osaka.

use std::collections::BTreeMap;

use interlock_testkit::http_server::{Server, response};
use serde_json::{Value, json};

pub(super) const CHAIN_ID: u64 = 1337;

pub(super) fn start() -> Server {
    let mut payloads = BTreeMap::new();
    Server::start(move |request| {
        let mut answer =
            |call: &Value| json!({"jsonrpc": "2.0", "id": call["id"], "result": result(call, &mut payloads)});
        let body = match request.json() {
            Value::Array(calls) => calls.iter().map(answer).collect(),
            call => answer(&call),
        };
        response("200 OK", &body.to_string())
    })
}

fn zeros(bytes: usize) -> String {
    format!("0x{}", "00".repeat(bytes))
}

/// `payloads` are by their ID.
fn result(call: &Value, payloads: &mut BTreeMap<String, Value>) -> Value {
    let (method, given) = (call["method"].as_str().unwrap_or_default(), &call["params"]);
    match method.split_once('V').map_or(method, |(name, _)| name) {
        "eth_chainId" => format!("{CHAIN_ID:#x}").into(),
        "eth_getBlockByNumber" | "eth_getBlockByHash" => {
            json!({"number": "0x0", "hash": zeros(32), "timestamp": "0x0"})
        }
        "engine_newPayload" => json!({"status": "VALID", "latestValidHash": given[0]["blockHash"]}),
        "engine_forkchoiceUpdated" => {
            let (head, wish) = (&given[0]["headBlockHash"], &given[1]);
            let id = wish.is_object().then(|| format!("{:#018x}", payloads.len() + 1));
            payloads.extend(id.clone().map(|id| (id, payload(head, wish, payloads.len() + 1))));
            json!({"payloadStatus": {"status": "VALID", "latestValidHash": head}, "payloadId": id})
        }
        "engine_getPayload" => json!({
            "executionPayload": given[0].as_str().and_then(|id| payloads.get(id)),
            "blockValue": "0x0",
            "blobsBundle": {"commitments": [], "proofs": [], "blobs": []},
            "executionRequests": [],
        }),
        _ => Value::Null,
    }
}

fn payload(parent: &Value, wish: &Value, number: usize) -> Value {
    json!({
        "parentHash": parent,
        "blockHash": format!("{number:#066x}"),
        "feeRecipient": wish["suggestedFeeRecipient"],
        "prevRandao": wish["prevRandao"],
        "timestamp": wish["timestamp"],
        "withdrawals": wish["withdrawals"],
        "stateRoot": zeros(32),
        "receiptsRoot": zeros(32),
        "logsBloom": zeros(256),
        "blockNumber": "0x1",
        "gasLimit": "0x1c9c380",
        "gasUsed": "0x0",
        "baseFeePerGas": "0x7",
        "blobGasUsed": "0x0",
        "excessBlobGas": "0x0",
        "extraData": "0x",
        "transactions": [],
    })
}
