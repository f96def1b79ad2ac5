//! Frames as gorilla/websocket writes them for CometBFT: without a mask, and long messages in parts.

use super::*;
use crate::testing::{ADDRESS, subject, vote_json};
use serde_json::json;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use tokio::io::DuplexStream;

const SUBSCRIBE: &str =
    r#"{"jsonrpc":"2.0","id":0,"method":"subscribe","params":{"query":"tm.event='Vote'"}}"#;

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
    let mut rest = &mut got[..];
    while let Some((head, after)) = rest.split_at_mut_checked(6) {
        let (payload, after) = after.split_at_mut(usize::from(head[1] & !MASKED));
        unmask(&mut head[2..], payload);
        rest = after;
    }
    (ended, votes, got)
}

/// Leaves the same frame with a mask of zero.
fn unmask(mask: &mut [u8], payload: &mut [u8]) {
    payload.iter_mut().zip(mask.iter().cycle()).for_each(|(byte, mask)| *byte ^= mask);
    mask.fill(0);
}

#[tokio::test(start_paused = true)]
async fn only_our_votes_are_passed_on_however_the_bytes_arrive() {
    for (at_once, extension_bytes) in [(7, 0), (1_000, 70_000), (1_000_000, 70_000)] {
        let long = event(ADDRESS, extension_bytes);
        let frames = [
            server_frame(LAST_FRAME | TEXT, br#"{"jsonrpc":"2.0","id":0,"result":{}}"#),
            server_frame(LAST_FRAME | TEXT, &event(&"CD".repeat(20), 0)),
            server_frame(LAST_FRAME | TEXT, &event(ADDRESS, 0)),
            server_frame(TEXT, &long[..100]),
            server_frame(LAST_FRAME | PING, b""),
            server_frame(LAST_FRAME, &long[100..]),
            server_frame(LAST_FRAME | CLOSE, b""),
        ];
        let (ended, votes, got) = play(frames.concat(), at_once).await;
        assert_eq!((ended, votes), (Ok(()), 2), "{at_once}");
        let expected = [
            &[0x81, 0x80 | SUBSCRIBE.len() as u8, 0, 0, 0, 0],
            SUBSCRIBE.as_bytes(),
            &[0x8a, 0x80, 0, 0, 0, 0],
            &[0x88, 0x80, 0, 0, 0, 0],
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

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Habit {
    Usual,
    /// `max_subscription_clients` also refuses the second subscription of a client.
    AtLimit,
    /// Like a proxy that accepts each query, and has events only for the usual one.
    KnowsOneQuery,
    IgnoresUnsubscribe,
    RefusesUnsubscribe,
}

/// Like `rpc/core/events.go`: a subscription keeps memory for each event, and its queue is lost when it ends.
#[derive(Default)]
struct NodeSubscription {
    id: Value,
    kept: usize,
    queue: VecDeque<Value>,
}

struct LeakyNode {
    habit: Habit,
    subscriptions: BTreeMap<String, NodeSubscription>,
    most_kept: usize,
}

const TICK: Duration = Duration::from_millis(100);
const BLOCKS: i64 = 200;

impl LeakyNode {
    fn answer(&mut self, request: &Value) -> Option<Value> {
        let id = &request["id"];
        let query = request["params"]["query"].as_str().unwrap_or_default().replace(' ', "");
        let works = match (request["method"].as_str().unwrap(), self.habit) {
            ("subscribe", Habit::AtLimit) if !self.subscriptions.is_empty() => false,
            ("subscribe", _) if self.subscriptions.contains_key(&query) => false,
            ("subscribe", Habit::KnowsOneQuery) if query != "tm.event='Vote'" => true,
            ("subscribe", _) => {
                self.subscriptions.entry(query).or_default().id = id.clone();
                true
            }
            (_, Habit::IgnoresUnsubscribe) => return None,
            (_, Habit::RefusesUnsubscribe) => false,
            ("unsubscribe", _) => self.subscriptions.remove(&query).is_some(),
            ("unsubscribe_all", _) => !std::mem::take(&mut self.subscriptions).is_empty(),
            _ => false,
        };
        Some(if works {
            json!({"id": id, "result": {}})
        } else {
            json!({"id": id, "error": {"code": -32603}})
        })
    }

    /// Each block takes ten ticks, with a vote in each. The vote of the key is at `own_tick`. A request takes a whole
    /// tick, and so does the queue. So each gap between two subscriptions loses votes.
    async fn serve(&mut self, mut socket: DuplexStream, own_tick: i64) -> std::io::Result<()> {
        for tick in 0..BLOCKS * 10 {
            sleep(TICK).await;
            let mut messages = Vec::new();
            let mut head = [0; 6];
            if let Ok(read) = timeout(Duration::ZERO, socket.read_exact(&mut head)).await {
                read?;
                let mut request = vec![0; usize::from(head[1] & !MASKED)];
                socket.read_exact(&mut request).await?;
                unmask(&mut head[2..], &mut request);
                messages.extend(self.answer(&serde_json::from_slice(&request).unwrap()));
            }

            let vote = if tick % 10 == own_tick { vote_json("c-1", tick / 10 + 1, true) } else { json!({}) };
            for NodeSubscription { id, kept, queue } in self.subscriptions.values_mut() {
                messages.extend(queue.pop_front());
                queue.push_back(json!({"id": id, "result": {"data": {"value": {"Vote": vote}}}}));
                *kept += 1;
            }
            self.most_kept = self.most_kept.max(self.subscriptions.values().map(|it| it.kept).sum());

            for message in messages {
                socket.write_all(&server_frame(LAST_FRAME | TEXT, message.to_string().as_bytes())).await?;
            }
        }
        socket.write_all(&server_frame(LAST_FRAME | CLOSE, b"")).await
    }
}

/// Bug: the subscription never ended, so the node kept gigabytes each day.
#[tokio::test(start_paused = true)]
async fn no_node_keeps_the_votes_of_more_than_80_seconds_and_a_renewal_loses_none() {
    for (habit, stays_connected) in [
        (Habit::Usual, true),
        (Habit::AtLimit, true),
        (Habit::KnowsOneQuery, true),
        (Habit::IgnoresUnsubscribe, false),
        (Habit::RefusesUnsubscribe, false),
    ] {
        for own_tick in 0..9 {
            let (ours, theirs) = tokio::io::duplex(1 << 16);
            let mut node = LeakyNode { habit, subscriptions: BTreeMap::new(), most_kept: 0 };
            let mut heights = BTreeSet::new();
            let note = |vote: JsonVote| {
                heights.insert(vote.verify(&subject(), false)?.position.height);
                Ok(())
            };
            let (ended, _) = tokio::join!(read_socket(ours, ADDRESS, note), node.serve(theirs, own_tick));

            let case = format!("{habit:?}, tick {own_tick}: {ended:?}, {} kept", node.most_kept);
            assert!(node.most_kept <= 800, "{case}");
            assert_eq!(ended.is_ok(), stays_connected, "{case}");
            let last = if stays_connected { BLOCKS.unsigned_abs() } else { *heights.last().unwrap() };
            assert_eq!((1..=last).find(|height| !heights.contains(height)), None, "{case}");
        }
    }
}
