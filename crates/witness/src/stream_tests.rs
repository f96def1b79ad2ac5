//! Frames as gorilla/websocket writes them for CometBFT: without a mask, and long messages in parts.

use super::*;
use crate::testing::{ADDRESS, vote_json};
use serde_json::json;

fn server_frame(first: u8, payload: &[u8]) -> Vec<u8> {
    let length = match payload.len() {
        short @ ..126 => vec![short as u8],
        medium @ ..65_536 => [&[126][..], &(medium as u16).to_be_bytes()].concat(),
        long => [&[127][..], &(long as u64).to_be_bytes()].concat(),
    };
    [&[first][..], &length, payload].concat()
}

fn event(address: &str, extension_bytes: usize) -> Vec<u8> {
    let mut vote = vote_json("c-1", 7, true);
    (vote["validator_address"], vote["extension"]) = (json!(address), json!("A".repeat(extension_bytes)));
    let data = json!({"type": "tendermint/event/Vote", "value": {"Vote": vote}});
    serde_json::to_vec_pretty(&json!({"jsonrpc": "2.0", "id": 0, "result": {"data": data}})).unwrap()
}

/// Returns how the stream ended, the number of votes, and what the node got.
async fn play(sent: Vec<u8>, at_once: usize) -> (Result<(), String>, usize, Vec<u8>) {
    let ((ours, theirs), mut votes, mut got) = (tokio::io::duplex(at_once), 0, Vec::new());
    let (mut from_us, mut to_us) = tokio::io::split(theirs);
    let count = |_| {
        votes += 1;
        Ok(())
    };
    let (ended, ..) = tokio::join!(
        read_socket(ours, ADDRESS, count),
        to_us.write_all(&sent),
        from_us.read_to_end(&mut got)
    );
    (ended, votes, got)
}

#[tokio::test(start_paused = true)]
async fn only_our_votes_are_passed_on_however_the_bytes_arrive() {
    let long = event(ADDRESS, 70_000);
    let frames = [
        server_frame(LAST_FRAME | TEXT, br#"{"jsonrpc":"2.0","id":0,"result":{}}"#),
        server_frame(LAST_FRAME | TEXT, &event(&"CD".repeat(20), 0)),
        server_frame(LAST_FRAME | TEXT, &event(ADDRESS, 0)),
        server_frame(TEXT, &long[..100]),
        server_frame(LAST_FRAME | PING, b""),
        server_frame(LAST_FRAME, &long[100..]),
        server_frame(LAST_FRAME | CLOSE, b""),
    ];
    for at_once in [7, 1_000, 1_000_000] {
        let (ended, votes, got) = play(frames.concat(), at_once).await;
        assert_eq!((ended, votes), (Ok(()), 2), "{at_once}");
        let expected = [
            &[0x81, 0x80 | SUBSCRIBE.len() as u8, 0, 0, 0, 0],
            SUBSCRIBE.as_bytes(),
            &[0x8a, 0x80, 0, 0, 0, 0],
        ];
        assert_eq!(got, expected.concat());
    }
}

#[tokio::test(start_paused = true)]
async fn an_error_a_message_without_end_and_silence_end_the_stream() {
    let canceled = br#"{"jsonrpc":"2.0","id":0,"error":{"code":-32000,"message":"Server error"}}"#;
    for (sent, problem) in [
        (server_frame(LAST_FRAME | TEXT, canceled), "canceled"),
        (server_frame(LAST_FRAME | TEXT, &vec![0; 2 * MESSAGE_BYTES_MAX]), "longer than"),
        (server_frame(TEXT, &[0; 60_000]).repeat(100), "longer than"),
        (Vec::new(), "nothing arrived"),
    ] {
        let ended = play(sent, 1 << 20).await.0.unwrap_err();
        assert!(ended.contains(problem), "{problem}: {ended}");
    }
}
