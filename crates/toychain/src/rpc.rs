//! What a witness reads from a node: status, commits, validators, and votes as they arrive.
//!
//! The answers follow `rpc/core` of CometBFT 0.38, without the fields that no witness reads. Only the signatures of our
//! validator are real. The other validators have the same power, and always vote.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use ed25519_dalek::VerifyingKey;
use interlock_privval::{BlockId, PeerId, SignedMsgType, Timestamp, Vote};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{broadcast, watch};
use tokio::task::JoinSet;

/// Like a node, it closes the connection of a subscriber that is this many events behind.
const EVENTS_MAX: usize = 200;
/// The server's answer to the key of a WebSocket client contains this text (RFC 6455).
const WEBSOCKET_SALT: &str = "258EAFA5-E914-47DA-95CA-C5AB0DC85B11";

/// The blocks of one chain. Any number of listeners can serve them.
#[derive(Debug)]
pub struct Rpc {
    chain_id: String,
    /// The addresses of all validators. Ours is the last.
    validators: Vec<String>,
    /// The entries of the other validators in each commit, as JSON. Each ends with a comma.
    other_signatures: String,
    blocks: watch::Sender<Blocks>,
    events: broadcast::Sender<VoteEvents>,
}

#[derive(Debug, Default)]
struct Blocks {
    /// Blocks that were committed together have one entry, at the highest of them.
    times: BTreeMap<i64, Timestamp>,
    precommits: BTreeMap<i64, Vote>,
}

impl Blocks {
    fn latest(&self) -> i64 {
        self.times.keys().next_back().copied().unwrap_or_default()
    }

    /// `None`: there is no such block.
    fn time_of(&self, height: i64) -> Option<&Timestamp> {
        if height < 1 {
            return None;
        }
        self.times.range(height..).next().map(|(_, time)| time)
    }
}

/// Votes as the `result` of events, in JSON.
#[derive(Debug, Clone)]
pub struct VoteEvents(Arc<[String]>);

impl VoteEvents {
    pub fn of(votes: &[Vote]) -> Self {
        let event = |vote: &Vote| {
            let mut fields = signature_of(vote);
            fields["type"] = vote.msg_type.into();
            fields["height"] = vote.height.to_string().into();
            fields["round"] = vote.round.into();
            fields["block_id"] = block_id(&vote.block_id);
            fields["validator_index"] = vote.validator_index.into();
            let data = json!({"type": "tendermint/event/Vote", "value": {"Vote": fields}});
            json!({"query": "tm.event='Vote'", "data": data, "events": {"tm.event": ["Vote"]}}).to_string()
        };
        Self(votes.iter().map(event).collect())
    }
}

/// Accepts a WebSocket whose request has this key.
pub fn websocket_answer(key: &str) -> String {
    let salted = format!("{key}{WEBSOCKET_SALT}");
    let accept = ring::digest::digest(&ring::digest::SHA1_FOR_LEGACY_USE_ONLY, salted.as_bytes());
    let head = "HTTP/1.1 101 Switching Protocols\r\nUpgrade: websocket\r\nConnection: Upgrade";
    format!("{head}\r\nSec-WebSocket-Accept: {}\r\n\r\n", BASE64.encode(accept))
}

impl Rpc {
    /// A chain without blocks. `validators` includes ours.
    pub fn new(chain_id: &str, key: &VerifyingKey, validators: u8) -> Arc<Self> {
        Self::with_address(chain_id, PeerId::of(key).as_bytes(), validators)
    }

    /// The same for a key of any type.
    pub fn with_address(chain_id: &str, address: &[u8], validators: u8) -> Arc<Self> {
        let other = |index| Vote {
            validator_address: vec![index; 20],
            timestamp: Some(crate::block::clock_of(0)),
            signature: vec![index; 64],
            ..Vote::default()
        };
        let others = (1..validators).map(|index| hex::encode_upper(other(index).validator_address));
        Arc::new(Self {
            chain_id: chain_id.to_owned(),
            validators: others.chain([hex::encode_upper(address)]).collect(),
            other_signatures: (1..validators)
                .map(|index| format!("{},", commit_entry(&other(index))))
                .collect(),
            blocks: watch::Sender::default(),
            events: broadcast::Sender::new(EVENTS_MAX),
        })
    }

    /// Adds a signed vote of our validator for a block. A precommit counts until the next block is committed.
    pub fn add_vote(&self, vote: Vote) {
        self.announce(VoteEvents::of(std::slice::from_ref(&vote)));
        self.blocks.send_modify(|blocks| {
            if vote.msg_type() == SignedMsgType::Precommit && vote.height >= blocks.latest() {
                blocks.precommits.insert(vote.height, vote);
            }
        });
    }

    /// Sends votes to the subscribers. Returns how many there are.
    pub fn announce(&self, votes: VoteEvents) -> usize {
        self.events.send(votes).unwrap_or_default()
    }

    /// Commits all blocks up to this height.
    pub fn commit(&self, height: i64) {
        let now = crate::block::clock_of(0);
        self.blocks.send_modify(|blocks| {
            if height > blocks.latest() {
                blocks.times.insert(height, now);
            }
        });
    }

    /// Gives the newest block the present time. So a test can keep one height, and the chain does not look halted.
    pub fn refresh(&self) {
        self.blocks.send_modify(|blocks| {
            blocks.times.insert(blocks.latest(), crate::block::clock_of(0));
        });
    }

    /// The committed heights without the vote of our validator, and the newest height that can no longer get one.
    pub fn missed(&self) -> (Vec<i64>, i64) {
        let blocks = self.blocks.borrow();
        let missed = (1..blocks.latest()).filter(|height| !blocks.precommits.contains_key(height));
        (missed.collect(), blocks.latest() - 1)
    }

    /// Answers until this future is dropped. That also closes all connections.
    pub async fn serve(self: Arc<Self>, listener: TcpListener) {
        let mut connections = JoinSet::new();
        loop {
            if let Ok((stream, _)) = listener.accept().await {
                connections.spawn(Arc::clone(&self).converse(BufReader::new(stream)));
            }
            while connections.try_join_next().is_some() {}
        }
    }

    async fn converse(self: Arc<Self>, mut stream: BufReader<TcpStream>) -> io::Result<()> {
        stream.get_ref().set_nodelay(true)?;
        loop {
            let mut head = String::new();
            while !head.ends_with("\r\n\r\n") {
                if stream.read_line(&mut head).await? == 0 {
                    return Ok(());
                }
            }
            let mut headers = head.lines().filter_map(|line| line.split_once(": "));
            if let Some((_, key)) = headers.find(|(name, _)| name.eq_ignore_ascii_case("sec-websocket-key")) {
                return self.send_votes(stream, key).await;
            }
            let (status, body) = match self.answer(head.split(' ').nth(1).unwrap_or_default()) {
                Some(result) => ("200 OK", framed(-1, &result)),
                None => ("500 Internal Server Error", json!({"error": {"code": -32603}}).to_string()),
            };
            let answer = format!("HTTP/1.1 {status}\r\nContent-Length: {}\r\n\r\n{body}", body.len());
            stream.write_all(answer.as_bytes()).await?;
        }
    }

    /// Takes each query as one for votes. Like a node, it sends a vote once for each subscription.
    async fn send_votes(&self, mut stream: BufReader<TcpStream>, key: &str) -> io::Result<()> {
        stream.write_all(websocket_answer(key).as_bytes()).await?;

        let mut subscriptions = BTreeMap::new();
        answer_request(&mut stream, &mut subscriptions).await?;
        let mut events = self.events.subscribe();
        loop {
            tokio::select! {
                _ = stream.fill_buf() => answer_request(&mut stream, &mut subscriptions).await?,
                votes = events.recv() => {
                    let Ok(VoteEvents(votes)) = votes else { return Ok(()) };
                    for id in subscriptions.values() {
                        let frames: Vec<_> = votes.iter().map(|vote| frame(&framed(*id, vote))).collect();
                        stream.write_all(&frames.concat()).await?;
                    }
                }
            }
        }
    }

    /// The `result` for a path, as JSON.
    pub fn answer(&self, target: &str) -> Option<String> {
        let (path, query) = target.split_once('?').unwrap_or((target, ""));
        let number = |name| query.split('&').find_map(|pair| pair.strip_prefix(name)?.parse::<usize>().ok());
        match path {
            "/status" => {
                let blocks = self.blocks.borrow();
                let sync_info = json!({
                    "latest_block_height": blocks.latest().to_string(),
                    "latest_block_time": time_text(blocks.time_of(blocks.latest())),
                    "catching_up": false,
                });
                Some(json!({"node_info": {"network": self.chain_id}, "sync_info": sync_info}).to_string())
            }
            "/commit" => self.commit_of(number("height=")?.try_into().ok()?),
            "/validators" => {
                let mut pages = self.validators.chunks(number("per_page=").unwrap_or(30).clamp(1, 100));
                let page = pages.nth(number("page=").unwrap_or(1).checked_sub(1)?)?.iter();
                let page: Vec<_> =
                    page.map(|address| json!({"address": address, "voting_power": "1"})).collect();
                let [height, count, total] =
                    [number("height=").unwrap_or(0), page.len(), self.validators.len()]
                        .map(|it| it.to_string());
                Some(
                    json!({"block_height": height, "validators": page, "count": count, "total": total})
                        .to_string(),
                )
            }
            _ => None,
        }
    }

    fn commit_of(&self, height: i64) -> Option<String> {
        let blocks = self.blocks.borrow();
        let header = json!({
            "chain_id": self.chain_id,
            "height": height.to_string(),
            "time": time_text(Some(blocks.time_of(height)?)),
            "validators_hash": hex::encode_upper([1; 32]),
        });
        let ours = blocks.precommits.get(&height);
        let absent = json!({"block_id_flag": 1, "validator_address": "", "timestamp": time_text(None), "signature": null});
        let signatures = format!("[{}{}]", self.other_signatures, ours.map_or(absent, commit_entry));
        let round = ours.map_or(0, |vote| vote.round);
        let block =
            block_id(&ours.map_or_else(|| crate::block::agreed(height), |vote| vote.block_id.clone()));
        let commit = format!(
            r#"{{"height":"{height}","round":{round},"block_id":{block},"signatures":{signatures}}}"#
        );
        let canonical = height < blocks.latest();
        Some(format!(
            r#"{{"signed_header":{{"header":{header},"commit":{commit}}},"canonical":{canonical}}}"#
        ))
    }
}

/// Answers one request of at most 125 bytes on a WebSocket. `subscriptions` has the request ID for each query.
async fn answer_request(
    stream: &mut BufReader<TcpStream>,
    subscriptions: &mut BTreeMap<String, i64>,
) -> io::Result<()> {
    let mut head = [0; 6];
    stream.read_exact(&mut head).await?;
    let [_, length, mask @ ..] = head;
    let mut payload = vec![0; usize::from(length & 0x7f)];
    stream.read_exact(&mut payload).await?;
    payload.iter_mut().zip(mask.iter().cycle()).for_each(|(byte, mask)| *byte ^= mask);

    let request: Value = serde_json::from_slice(&payload)?;
    let id = request["id"].as_i64().unwrap_or_default();
    let query = request["params"]["query"].to_string();
    let works = match request["method"].as_str() {
        Some("subscribe") if !subscriptions.contains_key(&query) => subscriptions.insert(query, id).is_none(),
        Some("unsubscribe") => subscriptions.remove(&query).is_some(),
        Some("unsubscribe_all") => !std::mem::take(subscriptions).is_empty(),
        _ => false,
    };

    let answer =
        if works { framed(id, &"{}") } else { json!({"id": id, "error": {"code": -32603}}).to_string() };
    stream.write_all(&frame(&answer)).await
}

fn framed(id: i64, result: &dyn std::fmt::Display) -> String {
    format!(r#"{{"jsonrpc":"2.0","id":{id},"result":{result}}}"#)
}

/// A final text frame of a WebSocket server.
fn frame(text: &str) -> Vec<u8> {
    let [high, low] = u16::try_from(text.len()).expect("a vote is short").to_be_bytes();
    let head: &[u8] = if text.len() < 126 { &[0x81, low] } else { &[0x81, 126, high, low] };
    [head, text.as_bytes()].concat()
}

fn commit_entry(vote: &Vote) -> Value {
    let mut entry = signature_of(vote);
    entry["block_id_flag"] = 2.into();
    entry
}

fn signature_of(vote: &Vote) -> Value {
    json!({
        "validator_address": hex::encode_upper(&vote.validator_address),
        "timestamp": time_text(vote.timestamp.as_ref()),
        "signature": BASE64.encode(&vote.signature),
    })
}

fn block_id(id: &BlockId) -> Value {
    let parts =
        json!({"total": id.part_set_header.total, "hash": hex::encode_upper(&id.part_set_header.hash)});
    json!({"hash": hex::encode_upper(&id.hash), "parts": parts})
}

fn time_text(time: Option<&Timestamp>) -> Option<String> {
    let Timestamp { seconds, nanos } = *time.unwrap_or(&Timestamp::GO_ZERO);
    let time = OffsetDateTime::from_unix_timestamp(seconds).ok()? + time::Duration::nanoseconds(nanos.into());
    time.format(&Rfc3339).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_old_chain_has_all_its_blocks_without_storing_each() {
        let rpc = Rpc::new("c-1", &crate::SigningKey::from_bytes(&[1; 32]).verifying_key(), 4);
        rpc.commit(1_000);
        rpc.commit(999);

        assert_eq!(rpc.blocks.borrow().times.len(), 1);
        let exists = [0, 1, 1_000, 1_001].map(|height| rpc.commit_of(height).is_some());
        assert_eq!(exists, [false, true, true, false]);
    }
}
