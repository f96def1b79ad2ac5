//! Votes and commits for tests, with the fields of `types/block.go` and `types/vote.go` of CometBFT. A signature is a
//! copy of its sign bytes.

use crate::Subject;
use crate::wire::{CommitAnswer, SeenCommit};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use interlock_privval::{BlockId, PartSetHeader, Timestamp, Vote, vote_sign_bytes};
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpListener;

pub(crate) const ADDRESS: &str = "ABABABABABABABABABABABABABABABABABABABAB";

pub(crate) fn subject() -> Subject {
    let verify = Box::new(|bytes: &[u8], signature: &[u8]| bytes == signature);
    Subject { name: "val".to_owned(), chain_id: "c-1".parse().expect("valid"), address: [0xab; 20], verify }
}

/// A precommit for a block, or for nil.
pub(crate) fn vote_json(chain_id: &str, height: i64, has_block: bool) -> Value {
    let hash = if has_block { vec![1; 32] } else { Vec::new() };
    let (text, total) = (hex::encode_upper(&hash), u32::from(has_block));
    let block_id = BlockId { hash: hash.clone(), part_set_header: PartSetHeader { total, hash } };
    let timestamp = Some(Timestamp { seconds: 60, nanos: 123_456_780 });
    let vote = Vote { msg_type: 2, height, round: 1, block_id, timestamp, ..Vote::default() };
    json!({
        "type": 2, "height": height.to_string(), "round": 1,
        "block_id": {"hash": text, "parts": {"total": total, "hash": text}},
        "timestamp": "1970-01-01T00:01:00.12345678Z", "validator_address": ADDRESS,
        "signature": BASE64.encode(vote_sign_bytes(chain_id, &vote)),
    })
}

/// A commit of chain `c-1`, with an absent validator and this vote.
pub(crate) fn commit_json(height: i64, vote: Option<Value>) -> Value {
    let absent = json!({"block_id_flag": 1, "validator_address": "", "timestamp": "0001-01-01T00:00:00Z", "signature": null});
    let ours = vote.map(|mut vote| {
        vote["block_id_flag"] = json!(if vote["block_id"]["hash"] == "" { 3 } else { 2 });
        vote
    });
    let signatures: Vec<Value> = [absent].into_iter().chain(ours).collect();
    let header = json!({"chain_id": "c-1", "height": height.to_string(), "time": "1970-01-01T00:00:59Z", "validators_hash": "AA"});
    let commit =
        json!({"round": 1, "block_id": vote_json("c-1", height, true)["block_id"], "signatures": signatures});
    json!({"signed_header": {"header": header, "commit": commit}, "canonical": true})
}

pub(crate) fn check(commit: Value, height: u64) -> Result<SeenCommit, String> {
    serde_json::from_value::<CommitAnswer>(commit)
        .map_err(|error| error.to_string())?
        .check(&subject(), height)
}

/// Starts a node, and returns its address.
///
/// `proxy` gets each request first, and can answer it with a status line and headers.
pub(crate) async fn serve(
    mut proxy: impl FnMut(&str) -> Option<&'static str> + Send + 'static,
    answer: impl Fn(&str) -> Option<Value> + Send + 'static,
) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = format!("http://{}", listener.local_addr().unwrap());
    tokio::spawn(async move {
        while let Ok((mut stream, _)) = listener.accept().await {
            let mut request = [0; 1024];
            let read = stream.read(&mut request).await.unwrap();
            let request = String::from_utf8_lossy(&request[..read]);
            let reply = match (proxy(&request), request.split(' ').nth(1).and_then(&answer)) {
                (None, Some(result)) => format!("HTTP/1.0 200 OK\r\n\r\n{}", json!({"result": result})),
                (status, _) => format!("HTTP/1.0 {}\r\n\r\n", status.unwrap_or("500 x")),
            };
            let _gone = stream.write_all(reply.as_bytes()).await;
        }
    });
    address
}
