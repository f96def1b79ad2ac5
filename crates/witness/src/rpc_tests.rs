//! Which answers are accepted, and what happens if a node gives none.
//!
//! The status agrees with `rpc/core/status.go` of CometBFT (commit 05114bf). The answer without a frame agrees with
//! `rpc/jsonrpc/server/http_server.go` of sei-tendermint (commit 75ca4a4). There, errors have no frame either, and most
//! of them have status 200.

use super::*;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpListener;

fn answer(status: &str, catching_up: &str, height: &str) -> String {
    answer_of("2100-01-01T00:00:00Z", status, catching_up, height)
}

fn answer_of(block_time: &str, status: &str, catching_up: &str, height: &str) -> String {
    format!(
        "HTTP/1.0 {status} x\r\nContent-Type: application/json\r\n\r\n{{\"result\":{{\"node_info\":{{\"network\":\
         \"c-1\"}},\"sync_info\":{{\"latest_block_height\":{height},\"latest_block_time\":\"{block_time}\",\
         \"catching_up\":{catching_up}}}}}}}"
    )
}

async fn head(url: &str) -> Result<Head, String> {
    Ok(CometNode::at(url)?.newest_block().await?.unless_outdated()?.head)
}

/// A node that gives this answer to one request.
async fn node(answer: String) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    tokio::spawn(async move {
        let (mut stream, _) = listener.accept().await.unwrap();
        let mut request = [0; 1024];
        let read = stream.read(&mut request).await.unwrap();
        assert!(request[..read].starts_with(b"GET /status HTTP/1.1\r\n"));
        stream.write_all(answer.as_bytes()).await.unwrap();
    });
    format!("http://{address}")
}

#[tokio::test]
async fn the_head_of_a_node_that_keeps_up_is_taken() {
    let url = node(answer("200", "false", "\"123\"")).await;
    assert_eq!(head(&url).await, Ok(Head { chain_id: "c-1".into(), height: 123 }));
}

#[tokio::test]
async fn the_answer_of_a_sei_node_has_no_frame() {
    let framed = answer("200", "false", "\"123\"");
    let bare = framed.replace("{\"result\":", "");
    let url = node(bare.strip_suffix('}').unwrap().to_owned()).await;
    assert_eq!(head(&url).await, Ok(Head { chain_id: "c-1".into(), height: 123 }));
}

/// Bug: a signer stopped before the others, and its validator node stood still. A restore used the height of that node.
#[tokio::test]
async fn a_node_that_stands_still_is_no_witness() {
    let url = node(answer_of("2026-01-01T00:00:00.123456789Z", "200", "false", "\"123\"")).await;
    assert!(head(&url).await.unwrap_err().contains("stands still"));
    let url = node(answer_of("soon", "200", "false", "\"123\"")).await;
    assert!(head(&url).await.unwrap_err().contains("latest_block_time"));
}

#[tokio::test]
async fn a_node_that_is_behind_says_so_and_is_no_witness() {
    let url = node(answer("200", "true", "\"123\"")).await;
    assert!(head(&url).await.unwrap_err().contains("catching up"));
    let url = node(answer("200", "true", "\"123\"")).await;
    let status = CometNode::at(&url).unwrap().status().await.unwrap();
    assert_eq!((status.catching_up, status.head.height), (true, 123));
}

#[tokio::test]
async fn an_answer_that_is_unclear_is_none() {
    for (status, catching_up, height, part) in [
        ("200", "null", "\"123\"", "has no catching_up"),
        ("200", "false", "\"\"", "not a number"),
        ("200", "false", "123", "not a string"),
        ("502", "false", "\"123\"", "502"),
    ] {
        let error = head(&node(answer(status, catching_up, height)).await).await.unwrap_err();
        assert!(error.contains(part), "{part}: {error}");
    }
    for nothing in ["", "HTTP/1.0 200 OK\r\n\r\n{}", "HTTP/1.0 200 OK\r\n\r\nnothing"] {
        assert!(head(&node(nothing.to_owned()).await).await.is_err(), "{nothing:?}");
    }
}

#[tokio::test]
async fn an_answer_without_end_is_cut_off() {
    let endless = format!("HTTP/1.0 200 OK\r\n\r\n{}", " ".repeat(ANSWER_BYTES_MAX + 1));
    assert!(head(&node(endless).await).await.unwrap_err().contains("longer than"));
}

#[test]
fn an_address_that_cannot_be_asked_is_refused_and_none_shows_its_path() {
    for (url, problem) in [
        ("localhost:26657", "use http://HOST:PORT"),
        ("http://localhost:0", "use http://HOST:PORT"),
        ("tcp://localhost:26657", "use http://HOST:PORT"),
        ("http://::1:26657", "in brackets"),
        ("https://u:p@localhost", "a password"),
        ("https://localhost/?key=s3cret", "question mark"),
    ] {
        let error = target_of(url).unwrap_err();
        assert!(error.contains(problem) && !error.contains("s3cret"), "{url}: {error}");
    }
    let shown = |url: &str| target_of(url).unwrap().to_string();
    assert_eq!(shown("http://127.0.0.1:26657/"), "http://127.0.0.1:26657");
    assert_eq!(shown("https://rpc.example.org/s3cret"), "https://rpc.example.org/...");
    assert_eq!(shown("https://[::1]:26657/s3cret"), "https://[::1]:26657/...");
}

#[tokio::test(start_paused = true)]
async fn a_node_that_does_not_answer_in_time_is_left() {
    let silent = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", silent.local_addr().unwrap());
    assert_eq!(head(&url).await, Err("no answer within 5s".to_owned()));
}

#[tokio::test]
async fn a_block_older_than_a_minute_shows_a_node_that_stands_still() {
    for (age_s, is_witness) in [(30, true), (62, false)] {
        let time = (OffsetDateTime::now_utc() - time::Duration::seconds(age_s)).format(&Rfc3339).unwrap();
        let url = node(answer_of(&time, "200", "false", "\"123\"")).await;
        assert_eq!(head(&url).await.is_ok(), is_witness, "{age_s} s");
    }
}

#[tokio::test]
async fn a_missing_field_has_no_default() {
    for field in ["network", "catching_up", "latest_block_height", "latest_block_time"] {
        let url = node(answer("200", "false", "\"123\"").replace(field, "other")).await;
        assert!(head(&url).await.unwrap_err().contains(field), "{field}");
    }
}
