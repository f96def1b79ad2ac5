//! What a validator node sends: frames, the handshake, requests, sign bytes.

use crate::targets::{Target, said};
use ed25519_dalek::SigningKey;
use interlock_core::{ChainId, NodeName};
use interlock_messages::cometbft::{parse_sign_bytes, parse_sign_proposal, parse_sign_vote};
use interlock_privval::{
    BlockId, MAX_REQUEST_BYTES, Message, MessageStream, PartSetHeader, PingRequest, Proposal, PubKeyRequest,
    SecretConnection, SignBytesRequest, SignProposalRequest, SignVoteRequest, SignedMsgType, Timestamp, Vote,
    decode_canonical_proposal, decode_canonical_vote, proposal_sign_bytes, vote_sign_bytes,
};
use std::future::Future;
use std::time::Duration;

/// Messages with their lengths, as they come over a link.
pub(super) const FRAMES: Target = Target { name: "privval-frames", seeds: frames, run: read_frames };
/// The peer's half of a SecretConnection handshake.
pub(super) const HANDSHAKE: Target =
    Target { name: "secret-connection", seeds: handshakes, run: shake_hands };
/// Signed bytes, parsed again.
pub(super) const SIGN_BYTES: Target = Target { name: "sign-bytes", seeds: sign_bytes, run: read_sign_bytes };
/// Requests, converted to what the guard cluster gets.
pub(super) const REQUESTS: Target = Target { name: "privval-requests", seeds: frames, run: read_requests };

const CHAIN: &str = "chain-1";

fn block_id() -> BlockId {
    BlockId { hash: vec![7; 32], part_set_header: PartSetHeader { total: 1, hash: vec![8; 32] } }
}

fn vote(msg_type: SignedMsgType) -> Vote {
    Vote {
        msg_type: msg_type.into(),
        height: 12,
        round: 1,
        block_id: block_id(),
        timestamp: Some(Timestamp { seconds: 1_700_000_000, nanos: 5 }),
        validator_address: vec![3; 20],
        validator_index: 2,
        ..Vote::default()
    }
}

fn proposal() -> Proposal {
    Proposal {
        msg_type: SignedMsgType::Proposal.into(),
        height: 12,
        round: 1,
        pol_round: -1,
        block_id: block_id(),
        timestamp: Some(Timestamp { seconds: 1_700_000_000, nanos: 5 }),
        ..Proposal::default()
    }
}

/// One runtime for all inputs, because creating one takes longer than the parser. None of these futures waits for
/// anything.
fn now<T>(future: impl Future<Output = T>) -> T {
    thread_local! {
        static RUNTIME: tokio::runtime::Runtime = tokio::runtime::Builder::new_current_thread()
            .enable_time()
            .build()
            .expect("a runtime without threads needs nothing from the system");
    }
    RUNTIME.with(|runtime| runtime.block_on(future))
}

fn written(message: Message) -> Vec<u8> {
    let mut written = Vec::new();
    {
        let mut stream = MessageStream::new(tokio::io::join(tokio::io::empty(), &mut written), 0);
        now(stream.send(message)).expect("memory takes all there is");
    }
    written
}

fn frames() -> Vec<Vec<u8>> {
    let chain_id = || CHAIN.to_owned();
    let mut extended = vote(SignedMsgType::Precommit);
    extended.extension = vec![9; 40];
    let votes = [vote(SignedMsgType::Prevote), vote(SignedMsgType::Precommit), extended];
    let mut all: Vec<Vec<u8>> = votes
        .into_iter()
        .map(|vote| SignVoteRequest { vote: Some(vote), chain_id: chain_id(), ..Default::default() })
        .map(|request| written(Message::SignVoteRequest(request)))
        .collect();
    let request = SignProposalRequest { proposal: Some(proposal()), chain_id: chain_id() };
    all.push(written(Message::SignProposalRequest(request)));
    all.push(written(Message::PingRequest(PingRequest {})));
    all.push(written(Message::SignBytesRequest(SignBytesRequest {
        value: vec![6; 40],
        ..SignBytesRequest::default()
    })));
    all.push(written(Message::SignBytesRequest(SignBytesRequest {
        value: CHAIN.into(),
        raw_bytes: vote_sign_bytes(CHAIN, &vote(SignedMsgType::Prevote)),
        unique_id: b"block".to_vec(),
    })));
    all.push(written(Message::PubKeyRequest(PubKeyRequest { chain_id: chain_id() })));
    all
}

fn read_all(input: &[u8], mut each: impl FnMut(Message) -> String) -> String {
    let mut stream = MessageStream::new(tokio::io::join(input, tokio::io::sink()), MAX_REQUEST_BYTES);
    let mut answers = String::new();
    // An empty message has one byte, so there are at most as many messages as bytes.
    for _ in 0..=input.len() {
        match now(stream.recv()) {
            Ok(message) => answers += &each(message),
            Err(error) => return answers + &error.to_string(),
        }
    }
    panic!("more messages than bytes");
}

fn read_frames(input: &[u8]) -> String {
    read_all(input, |message| {
        let again = written(message.clone());
        let mut stream =
            MessageStream::new(tokio::io::join(again.as_slice(), tokio::io::sink()), MAX_REQUEST_BYTES);
        let read = now(stream.recv()).expect("what is written is read");
        assert!(read == message, "what was written is read as something else");
        "message, ".to_owned()
    })
}

fn read_requests(input: &[u8]) -> String {
    let chain = ChainId::parse(CHAIN).expect("a chain's name");
    let node = NodeName::parse("node-a").expect("a node's name");
    read_all(input, |message| match message {
        Message::SignVoteRequest(request) => match parse_sign_vote(&chain, request, &node) {
            Ok(vote) => {
                let intent = vote.cometbft_intent();
                let signed = vote.sign_bytes(intent.timestamp);
                decode_canonical_vote(signed.as_bytes()).expect("what is signed is canonical");
                let _extension = vote.extension_sign_bytes();
                "vote, ".to_owned()
            }
            Err(error) => error.to_string(),
        },
        Message::SignProposalRequest(request) => match parse_sign_proposal(&chain, request, &node) {
            Ok(proposal) => {
                decode_canonical_proposal(proposal.sign_bytes().as_bytes())
                    .expect("what is signed is canonical");
                "proposal, ".to_owned()
            }
            Err(error) => error.to_string(),
        },
        Message::SignBytesRequest(request) => match parse_sign_bytes(&chain, &request) {
            Ok(raw_bytes) => {
                let signed = raw_bytes.as_bytes();
                assert!(decode_canonical_vote(signed).is_err() && decode_canonical_proposal(signed).is_err());
                assert!(signed.starts_with(b"COMET::RAW_BYTES::SIGN"));
                "raw bytes, ".to_owned()
            }
            Err(error) => error.to_string(),
        },
        _ => "other, ".to_owned(),
    })
}

fn handshakes() -> Vec<Vec<u8>> {
    let begin = |key: [u8; 32]| [&[0x22, 0x0a, 0x20][..], &key].concat();
    let mut with_frame = begin([9; 32]);
    with_frame.extend([5; 1044]);
    vec![begin([0; 32]), begin([1; 32]), with_frame]
}

fn shake_hands(input: &[u8]) -> String {
    let identity = SigningKey::from_bytes(&[4; 32]);
    let stream = tokio::io::join(input, tokio::io::sink());
    let shaken = now(SecretConnection::handshake(stream, &identity, Duration::from_secs(10)));
    assert!(shaken.is_err(), "nobody proved anything");
    said(shaken.map(drop))
}

fn sign_bytes() -> Vec<Vec<u8>> {
    vec![
        vote_sign_bytes(CHAIN, &vote(SignedMsgType::Prevote)),
        vote_sign_bytes(CHAIN, &vote(SignedMsgType::Precommit)),
        proposal_sign_bytes(CHAIN, &proposal()),
    ]
}

fn read_sign_bytes(input: &[u8]) -> String {
    let (vote, proposal) = (decode_canonical_vote(input), decode_canonical_proposal(input));
    assert!(vote.is_err() || proposal.is_err(), "one text is two things");
    format!("{} / {}", said(vote), said(proposal))
}
