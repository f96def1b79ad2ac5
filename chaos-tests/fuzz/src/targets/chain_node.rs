//! What a CometBFT node answers to the witness.

use crate::loopback::{Answers, lines};
use crate::targets::{Outcome, Target};
use interlock_proto::v1::{ChainReport, Standing};
use interlock_witness::{Notes, Subject};
use serde_json::{Value, json};
use std::time::Duration;
use tokio::sync::watch;

/// Status, commits, validators and staking records.
pub(super) const ANSWERS: Target =
    Target { name: "chain-node", seeds: answers, run: read_answers, mutations: 150 };
/// Frames with live votes.
pub(super) const WEBSOCKET: Target =
    Target { name: "websocket", seeds: streams, run: read_stream, mutations: 300 };

const ROUTES: [&str; 8] =
    ["/status", "/status", "/commit", "/commit", "/validators", "slashing", "data=0x22", "data=0x21"];
const ADDRESS: [u8; 20] = [0xab; 20];
const TIME: &str = "2100-01-01T00:00:00.5Z";

fn status(height: &str) -> Value {
    let sync_info = json!({
        "latest_block_height": height, "earliest_block_height": "4", "latest_block_time": TIME, "catching_up": false,
    });
    json!({"result": {"node_info": {"network": "chain-1"}, "sync_info": sync_info}})
}

fn block_id() -> Value {
    json!({"hash": "CD".repeat(32), "parts": {"total": 1, "hash": "EF".repeat(32)}})
}

/// The key signs height 4, and is jailed at 5.
fn answers() -> Vec<Vec<u8>> {
    let address = hex::encode_upper(ADDRESS);
    let ours =
        json!([{"block_id_flag": 2, "validator_address": address, "timestamp": TIME, "signature": "c2ln"}]);
    let commit = |height: &str, set: &str, signatures: Value| {
        let header = json!({"chain_id": "chain-1", "height": height, "time": TIME, "validators_hash": set});
        let commit = json!({"round": 1, "block_id": block_id(), "signatures": signatures});
        json!({"result": {"signed_header": {"header": header, "commit": commit}, "canonical": true}})
    };
    let validators =
        json!([{"address": address, "voting_power": "0"}, {"address": "CD", "voting_power": "9"}]);
    let stored = |value: &str| json!({"result": {"response": {"value": value}}});
    vec![lines(&[
        status("5"),
        status("6"),
        commit("4", "AA", ours),
        commit("5", "BB", json!([])),
        json!({"result": {"validators": validators, "total": "2"}}),
        stored("MAk="),
        stored("Bw=="),
        stored("GAE="),
    ])]
}

/// Each signature counts as valid, so that damaged votes reach the report too.
fn report_after(time: Duration, wait_blocks: usize, answers: Answers) -> ChainReport {
    let subject = Subject {
        name: "val".to_owned(),
        chain_id: "chain-1".parse().expect("a chain's name"),
        address: ADDRESS,
        verify: Box::new(|_, _| true),
    };
    answers.serve(async |url| {
        let notes = watch::Sender::new(Notes::new(1, Some(wait_blocks)));
        let _followers = interlock_witness::watch(
            subject,
            vec![interlock_witness::Node { address: url, ..Default::default() }],
            &notes,
            &interlock_witness::CatchUpTurns::default(),
        );
        tokio::time::sleep(time).await;
        notes.send_replace(Notes::new(1, Some(0))).report(true)
    })
}

fn read_answers(input: &[u8]) -> Outcome {
    let report = report_after(Duration::from_millis(1_400), 3, Answers::of_lines(200, &ROUTES, input));
    if report.votes.is_empty() || report.standing() != Standing::Jailed {
        return Err(format!("not all answers were used: {report:?}").into());
    }
    Ok(())
}

/// One vote, with each form of length, and in parts around a ping.
fn streams() -> Vec<Vec<u8>> {
    let vote = json!({
        "type": 1, "height": "7", "round": 1, "block_id": block_id(), "timestamp": TIME,
        "validator_address": hex::encode_upper(ADDRESS), "signature": "c2ln",
    });
    let event = json!({"id": 0, "result": {"data": {"value": {"Vote": vote}}}}).to_string().into_bytes();
    let (first, rest) = event.split_at(100);
    let parts = [&[0x01, 100], first, &[0x89, 1, 7], &[0x80, 126], &(rest.len() as u16).to_be_bytes(), rest];
    vec![parts.concat(), [whole_frame(&event), vec![0x88, 0]].concat(), event]
}

fn whole_frame(message: &[u8]) -> Vec<u8> {
    [&[0x81, 127][..], &(message.len() as u64).to_be_bytes(), message].concat()
}

/// JSON gets a correct frame, so that its numbers can change their length.
fn read_stream(input: &[u8]) -> Outcome {
    let frames = if input.starts_with(b"{") { whole_frame(input) } else { input.to_vec() };
    let answers = Answers::of_lines(200, &["/status"], &lines(&[status("4")])).with_websocket(&frames);
    report_after(Duration::from_millis(300), 0, answers).votes.first().ok_or("no vote")?;
    Ok(())
}
