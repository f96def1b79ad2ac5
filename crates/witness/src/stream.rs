//! Reads votes from a node as they arrive, over a WebSocket (RFC 6455).
//!
//! A node cannot filter votes, so it sends hundreds for each block. They are read in bulk, and only the votes with our
//! address are parsed. Source: `rpc/core/events.go` and `rpc/jsonrpc/server/ws_handler.go` of CometBFT.

use crate::rpc::{CometNode, parse};
use crate::subscription::Subscription;
use crate::wire::JsonVote;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use interlock_http::header::{
    CONNECTION, HeaderValue, SEC_WEBSOCKET_ACCEPT, SEC_WEBSOCKET_KEY, SEC_WEBSOCKET_VERSION, UPGRADE,
};
use memchr::memmem;
use ring::digest::{SHA1_FOR_LEGACY_USE_ONLY, digest};
use ring::rand::{SecureRandom as _, SystemRandom};
use serde_json::Value;
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use tokio::time::{Instant, sleep, timeout};

/// The pause between reads. It bounds the work that a node can cause, and is the longest delay of a vote.
const PAUSE: Duration = Duration::from_millis(50);
/// The pause after a vote of the key, so that a node cannot keep a processor busy with signatures.
const VOTE_PAUSE: Duration = Duration::from_millis(5);
/// The most that one round reads: 5 MB a second.
const READ_BYTES: usize = 256 * 1024;
/// A vote can have a large extension.
const MESSAGE_BYTES_MAX: usize = 4 * 1024 * 1024;
/// A node sends a ping every 27 s.
const SILENCE_MAX: Duration = Duration::from_secs(60);

const LAST_FRAME: u8 = 0x80;
const MASKED: u8 = 0x80;
const TEXT: u8 = 1;
const CLOSE: u8 = 8;
const PING: u8 = 9;
const PONG: u8 = 10;

/// RFC 6455, section 1.3.
const ACCEPT_SALT: &str = "258EAFA5-E914-47DA-95CA-C5AB0DC85B11";

pub(crate) async fn connect(node: &CometNode) -> Result<impl AsyncRead + AsyncWrite + Unpin, String> {
    let key = BASE64.encode(random::<16>()?);
    let request = node
        .request(interlock_http::Request::get("/websocket"))
        .await
        .header(CONNECTION, HeaderValue::from_static("Upgrade"))
        .header(UPGRADE, HeaderValue::from_static("websocket"))
        .header(SEC_WEBSOCKET_VERSION, HeaderValue::from_static("13"))
        .header(SEC_WEBSOCKET_KEY, HeaderValue::from_str(&key).map_err(|error| error.to_string())?);
    let (headers, socket) = node.client.upgrade(request).await.map_err(|error| error.to_string())?;

    let expected = BASE64.encode(digest(&SHA1_FOR_LEGACY_USE_ONLY, (key + ACCEPT_SALT).as_bytes()));
    if headers.get(SEC_WEBSOCKET_ACCEPT).is_none_or(|accept| *accept != expected) {
        return Err("its answer is not that of a WebSocket".to_owned());
    }
    Ok(socket)
}

fn random<const N: usize>() -> Result<[u8; N], String> {
    let mut bytes = [0; N];
    SystemRandom::new().fill(&mut bytes).map_err(|_| "the operating system gives no random bytes")?;
    Ok(bytes)
}

/// Calls `each` for the votes that name this address, for some of them twice. Returns why the stream ended.
pub(crate) async fn read_socket(
    mut socket: impl AsyncRead + AsyncWrite + Unpin,
    address: &str,
    mut each: impl FnMut(JsonVote) -> Result<(), String>,
) -> Result<(), String> {
    let (mut subscription, request) = Subscription::begin(Instant::now());
    send(&mut socket, TEXT, &[request]).await?;

    let (ours, mut unread, mut message) = (memmem::Finder::new(address), Vec::new(), Vec::new());
    loop {
        receive(&mut socket, &mut unread).await?;
        let now = Instant::now();
        let mut rest = unread.as_slice();
        while let Some((first, payload, after)) = frame(rest) {
            rest = after;
            match first & !LAST_FRAME {
                CLOSE => {
                    // The node need not wait for this answer.
                    let _gone = send(&mut socket, CLOSE, &[payload.get(..2).unwrap_or_default()]).await;
                    return Ok(());
                }
                PING => send(&mut socket, PONG, &[payload.get(..125).unwrap_or(payload)]).await?,
                PONG => {}
                _ if first & LAST_FRAME == 0 => message.extend(payload),
                _ => {
                    message.extend(payload);
                    subscription.note_message(&message, now)?;
                    if ours.find(&message).is_some() {
                        if let Some(vote) = vote_of(&message).filter(|vote| vote.validator_address == address)
                        {
                            if vote.is_precommit() {
                                subscription.note_precommit(now);
                            }
                            each(vote)?;
                        }
                        sleep(VOTE_PAUSE).await;
                    }
                    message.clear();
                }
            }
        }
        unread.drain(..unread.len() - rest.len());
        if unread.len() + message.len() > MESSAGE_BYTES_MAX {
            return Err(format!("a message is longer than {MESSAGE_BYTES_MAX} bytes"));
        }

        let requests = subscription.due_requests(now)?;
        if !requests.is_empty() {
            send(&mut socket, TEXT, &requests).await?;
        }
        sleep(PAUSE).await;
    }
}

/// Waits for bytes, and then takes all that have arrived. One read of TLS returns only a part of them.
async fn receive(socket: &mut (impl AsyncRead + Unpin), unread: &mut Vec<u8>) -> Result<(), String> {
    let mut limited = socket.take(READ_BYTES as u64);
    match timeout(SILENCE_MAX, limited.read_buf(unread)).await {
        Ok(Ok(1..)) => {}
        Ok(_) => return Err("the connection ended".to_owned()),
        Err(_) => return Err(format!("nothing arrived for {SILENCE_MAX:?}")),
    }
    // An error comes again in the next round.
    tokio::select! {
        biased;
        _ = limited.read_to_end(unread) => {}
        () = std::future::ready(()) => {}
    }
    Ok(())
}

fn vote_of(message: &[u8]) -> Option<JsonVote> {
    let event: Value = parse(message).ok()?;
    serde::Deserialize::deserialize(event.pointer("/result/data/value/Vote")?).ok()
}

/// The first byte of a frame, its payload, and the bytes after it. `None`: the frame is not complete yet.
fn frame(bytes: &[u8]) -> Option<(u8, &[u8], &[u8])> {
    let ([first, length], rest) = bytes.split_first_chunk()?;
    let (length, rest) = match length {
        126 => rest.split_first_chunk().map(|(length, rest)| (u16::from_be_bytes(*length).into(), rest))?,
        127 => rest.split_first_chunk().map(|(length, rest)| (u64::from_be_bytes(*length), rest))?,
        _ => (u64::from(*length), rest),
    };
    let (payload, rest) = rest.split_at_checked(length.try_into().ok()?)?;
    Some((*first, payload, rest))
}

/// Each payload has at most 125 bytes.
async fn send(
    socket: &mut (impl AsyncWrite + Unpin),
    opcode: u8,
    payloads: &[impl AsRef<[u8]>],
) -> Result<(), String> {
    let mut frames = Vec::new();
    for payload in payloads.iter().map(AsRef::as_ref) {
        let mask = random::<4>()?;
        frames.extend([LAST_FRAME | opcode, MASKED | payload.len() as u8]);
        frames.extend(mask);
        frames.extend(payload.iter().zip(mask.iter().cycle()).map(|(byte, mask)| byte ^ mask));
    }
    let write = async {
        socket.write_all(&frames).await?;
        socket.flush().await
    };
    timeout(SILENCE_MAX, write).await.map_err(|_| "it reads nothing")?.map_err(|error| error.to_string())
}

#[cfg(test)]
#[path = "stream_tests.rs"]
mod tests;
