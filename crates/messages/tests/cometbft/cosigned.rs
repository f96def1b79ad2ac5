//! Bytes that other signers of a split key ask for. A vote or a proposal must never pass as a message that needs no
//! approval.

use crate::build::{
    CHAIN, STAMP, block, chain_id, nil, parse_proposal, parse_vote, precommit, prevote, proposal,
};
use interlock_core::ChainId;
use interlock_core::cometbft::{ClaimedMessage, CometbftIntent, Content, Position, Step, Timestamp};
use interlock_messages::cometbft::{Cosigned, claimed_message, parse_cosigned, parse_sign_bytes};
use interlock_privval::{
    BlockId, Proposal, SignBytesRequest, Vote, proposal_sign_bytes, raw_bytes_sign_bytes,
    vote_extension_sign_bytes, vote_sign_bytes,
};

const TIME: Timestamp = Timestamp { seconds: STAMP.seconds, nanos: STAMP.nanos };

fn guarded(intent: &CometbftIntent) -> Option<Cosigned> {
    let content = Content { payload: intent.payload, timestamp: intent.timestamp };
    Some(Cosigned::Guarded { position: intent.position, content })
}

#[test]
fn votes_and_proposals_need_the_approval_of_exactly_their_intent() {
    for vote in [prevote(), precommit(b"price"), precommit(b"")] {
        let vote = parse_vote(vote).unwrap();
        let read = parse_cosigned(&chain_id(), vote.sign_bytes(TIME).as_bytes());
        assert_eq!(read, guarded(vote.cometbft_intent()));
        let later = Timestamp { seconds: 9, ..TIME };
        assert_ne!(parse_cosigned(&chain_id(), vote.sign_bytes(later).as_bytes()), read, "the time counts");
    }
    let proposal = parse_proposal(proposal()).unwrap();
    let read = parse_cosigned(&chain_id(), proposal.sign_bytes().as_bytes());
    assert_eq!(read, guarded(proposal.cometbft_intent()));
}

#[test]
fn an_extension_names_its_precommit() {
    let vote = parse_vote(precommit(b"price")).unwrap();
    let extension = vote.extension_sign_bytes().unwrap();
    let of = Position { height: 42, round: 1, step: Step::Precommit };
    assert_eq!(vote.position(), of);
    assert_eq!(parse_cosigned(&chain_id(), extension.as_bytes()), Some(Cosigned::Extension { of }));
}

#[test]
fn other_chains_and_other_bytes_are_refused() {
    let request = |chain: &str| SignBytesRequest {
        value: chain.as_bytes().to_vec(),
        raw_bytes: block(1).hash,
        unique_id: b"id".to_vec(),
    };
    let raw = parse_sign_bytes(&chain_id(), &request("chain-7")).unwrap();
    assert_eq!(parse_cosigned(&chain_id(), raw.as_bytes()), Some(Cosigned::RawBytes));
    let (vote, other) = (parse_vote(precommit(b"price")).unwrap(), ChainId::parse("chain-8").unwrap());
    let extension = vote.extension_sign_bytes().unwrap();
    for bytes in [raw.as_bytes(), vote.sign_bytes(TIME).as_bytes(), extension.as_bytes()] {
        assert_eq!(parse_cosigned(&other, bytes), None);
        assert_eq!(parse_cosigned(&chain_id(), &[bytes, &[0]].concat()), None);
        assert_eq!(parse_cosigned(&chain_id(), &bytes[1..]), None);
    }
    assert_eq!(parse_cosigned(&chain_id(), b""), None);
}

#[test]
fn signed_bytes_claim_the_position_content_and_block_of_their_request() {
    let check = |bytes: Vec<u8>, intent: &CometbftIntent| {
        let content = Some(Content { payload: intent.payload, timestamp: intent.timestamp });
        let expected =
            ClaimedMessage { position: intent.position, content, block: intent.block, pending: None };
        assert_eq!(claimed_message(&chain_id(), &bytes), Some(expected));
        assert_eq!(parse_cosigned(&chain_id(), &bytes), guarded(intent));
        assert_eq!(claimed_message(&ChainId::parse("chain-8").unwrap(), &bytes), None);
    };
    for vote in [prevote(), nil(prevote()), precommit(b""), nil(precommit(b""))] {
        for round in [0, 7] {
            let vote = Vote { round, ..vote.clone() };
            check(vote_sign_bytes(CHAIN, &vote), parse_vote(vote).unwrap().cometbft_intent());
        }
    }
    for (round, pol_round) in [(0, -1), (7, 0), (7, 3)] {
        let proposal = Proposal { round, pol_round, ..proposal() };
        check(proposal_sign_bytes(CHAIN, &proposal), parse_proposal(proposal).unwrap().cometbft_intent());
    }
}

/// A round of 2^32 + 1 must not pass for round 1, whose approval is for other bytes.
#[test]
fn bytes_that_no_node_would_ask_for_are_refused() {
    let with_wide_round = |mut bytes: Vec<u8>| {
        let round = bytes.windows(9).position(|field| field == [0x19, 1, 0, 0, 0, 0, 0, 0, 0]).unwrap();
        bytes[round + 5] = 1;
        bytes
    };
    let without_id = SignBytesRequest { value: CHAIN.into(), raw_bytes: vec![1], unique_id: Vec::new() };
    for bytes in [
        with_wide_round(vote_sign_bytes(CHAIN, &prevote())),
        with_wide_round(proposal_sign_bytes(CHAIN, &proposal())),
        with_wide_round(vote_extension_sign_bytes(CHAIN, &precommit(b"price"))),
        vote_extension_sign_bytes(CHAIN, &Vote { height: 0, ..precommit(b"price") }),
        vote_extension_sign_bytes(CHAIN, &Vote { round: -1, ..precommit(b"price") }),
        vote_sign_bytes(CHAIN, &Vote { msg_type: 3, ..prevote() }),
        proposal_sign_bytes(CHAIN, &Proposal { block_id: BlockId::default(), ..proposal() }),
        [proposal_sign_bytes(CHAIN, &proposal()), vec![0]].concat(),
        raw_bytes_sign_bytes(&without_id),
    ] {
        assert_eq!(parse_cosigned(&chain_id(), &bytes), None, "{}", hex::encode(&bytes));
    }
}
