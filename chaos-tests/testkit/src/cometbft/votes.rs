//! Every vote that a node accepts, from its WebSocket. Commits show only some precommits, and no prevote.

use std::io::{self, BufRead, BufReader, Read, Write as _};
use std::net::{Shutdown, TcpStream};
use std::thread::JoinHandle;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use serde_json::Value;

use super::Rpc;
use crate::json;

const SUBSCRIBE: &str =
    r#"{"jsonrpc":"2.0","id":0,"method":"subscribe","params":{"query":"tm.event='Vote'"}}"#;
/// The first byte of a final frame of each kind (RFC 6455).
const TEXT: u8 = 0x81;
const PING: u8 = 0x89;
const PONG: u8 = 0x8a;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SeenVote {
    pub height: u64,
    pub signature: Vec<u8>,
}

/// Collects the votes of one validator.
#[derive(Debug)]
pub struct VoteLog {
    stream: TcpStream,
    thread: JoinHandle<io::Result<Vec<SeenVote>>>,
}

impl VoteLog {
    /// Returns when the node has confirmed the subscription. `address` is upper-case hex.
    pub fn start(rpc: Rpc, address: &str) -> io::Result<Self> {
        let mut stream = TcpStream::connect(rpc.address())?;
        let key = BASE64.encode([0; 16]);
        write!(
            stream,
            "GET /websocket HTTP/1.1\r\nHost: {}\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\
             Sec-WebSocket-Version: 13\r\nSec-WebSocket-Key: {key}\r\n\r\n",
            rpc.address()
        )?;
        let mut reader = BufReader::new(stream.try_clone()?);
        let head: Vec<String> =
            reader.by_ref().lines().map_while(Result::ok).take_while(|line| !line.is_empty()).collect();
        if !head.first().is_some_and(|status| status.contains(" 101 ")) {
            return Err(io::Error::other(format!("the node refuses a WebSocket: {head:?}")));
        }
        send(&stream, TEXT, SUBSCRIBE.as_bytes())?;
        receive(&mut reader)?;
        let address = address.to_owned();
        Ok(Self { stream, thread: std::thread::spawn(move || collect(reader, &address)) })
    }

    /// The votes so far. An error if the node has ended the subscription, because votes would be missing.
    pub fn end(self) -> io::Result<Vec<SeenVote>> {
        let has_ended_early = self.thread.is_finished();
        self.stream.shutdown(Shutdown::Both)?;
        let votes = self.thread.join().expect("reading does not panic")?;
        if has_ended_early { Err(io::Error::other("the node closed its WebSocket")) } else { Ok(votes) }
    }
}

fn collect(mut reader: BufReader<TcpStream>, address: &str) -> io::Result<Vec<SeenVote>> {
    let mut votes = Vec::new();
    loop {
        let result = match receive(&mut reader) {
            Err(error) if error.kind() != io::ErrorKind::InvalidData => return Ok(votes),
            result => result?,
        };
        let vote = &result["data"]["value"]["Vote"];
        if json::text(vote, "/validator_address").map_err(invalid)? == address {
            let signature =
                BASE64.decode(json::text(vote, "/signature").map_err(invalid)?).map_err(invalid)?;
            votes.push(SeenVote { height: json::number(vote, "/height").map_err(invalid)?, signature });
        }
    }
}

fn invalid(error: impl ToString) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, error.to_string())
}

/// Sends fewer than 126 bytes. A client must mask them, and this mask changes nothing.
fn send(mut stream: &TcpStream, kind: u8, payload: &[u8]) -> io::Result<()> {
    stream.write_all(&[&[kind, 0x80 | payload.len() as u8, 0, 0, 0, 0], payload].concat())
}

/// The `result` of the next message. A node sends each vote in one frame.
fn receive(reader: &mut BufReader<TcpStream>) -> io::Result<Value> {
    loop {
        let mut head = [0; 2];
        reader.read_exact(&mut head)?;
        let mut length = [0, head[1]];
        if head[1] == 126 {
            reader.read_exact(&mut length)?;
        }
        let mut payload = vec![0; u16::from_be_bytes(length).into()];
        reader.read_exact(&mut payload)?;
        if head[0] == PING {
            send(reader.get_ref(), PONG, &payload)?;
            continue;
        }
        let message: Value = serde_json::from_slice(&payload).map_err(invalid)?;
        return message.get("result").cloned().ok_or_else(|| invalid(message));
    }
}
