//! A signature fits only the message that was signed.

use super::*;
use ed25519_dalek::{Signer as _, SigningKey};
use interlock_core::{ChainId, NodeName};
use interlock_messages::cometbft::{parse_sign_proposal, parse_sign_vote};
use interlock_privval::{
    BlockId, Message, PartSetHeader, Proposal, SignProposalRequest, SignVoteRequest, SignedMsgType,
    Timestamp, Vote,
};

fn key() -> SigningKey {
    SigningKey::from_bytes(&[1; 32])
}

fn block(number: u8) -> BlockId {
    BlockId { hash: vec![number; 32], part_set_header: PartSetHeader { total: 1, hash: vec![number; 32] } }
}

/// The precommit that a node requests when its clock shows this time.
fn precommit(seconds: i64) -> Vote {
    Vote {
        msg_type: SignedMsgType::Precommit.into(),
        height: 5,
        block_id: block(1),
        timestamp: Some(Timestamp { seconds, nanos: 0 }),
        extension: b"price 3".to_vec(),
        ..Vote::default()
    }
}

fn proposal(seconds: i64) -> Proposal {
    Proposal {
        msg_type: SignedMsgType::Proposal.into(),
        height: 5,
        pol_round: -1,
        block_id: block(1),
        timestamp: Some(Timestamp { seconds, nanos: 0 }),
        ..Proposal::default()
    }
}

fn of_vote(vote: Vote) -> BftMessage {
    of_request(vote, false)
}

fn of_request(vote: Vote, skip_extension_signing: bool) -> BftMessage {
    let request =
        SignVoteRequest { vote: Some(vote), chain_id: "chain-1".to_owned(), skip_extension_signing };
    let node = NodeName::parse("node-a").unwrap();
    BftMessage::Vote(parse_sign_vote(&ChainId::parse("chain-1").unwrap(), request, &node).unwrap())
}

fn of_proposal(proposal: Proposal) -> BftMessage {
    let request = SignProposalRequest { proposal: Some(proposal), chain_id: "chain-1".to_owned() };
    let node = NodeName::parse("node-a").unwrap();
    BftMessage::Proposal(parse_sign_proposal(&ChainId::parse("chain-1").unwrap(), request, &node).unwrap())
}

/// The holder's signature of a message that its own node requested.
fn made(message: &BftMessage) -> HolderSignature {
    let timestamp = message.intent().timestamp().unwrap();
    let sign = |bytes: &[u8]| key().sign(bytes).to_vec();
    HolderSignature {
        position: message.position(),
        signature: sign(&message.sign_bytes(timestamp)),
        timestamp,
        extension_signature: message
            .extensions()
            .iter()
            .flat_map(|extension| sign(extension.as_bytes()))
            .collect(),
    }
}

fn reply(made: &HolderSignature, asked: &BftMessage) -> Option<Message> {
    reply_of(&key(), made, asked)
}

fn reply_of(key: &SigningKey, made: &HolderSignature, asked: &BftMessage) -> Option<Message> {
    let key = SchemeKey::Ed25519(key.verifying_key().to_bytes());
    let HolderSignature { signature, timestamp, extension_signature, .. } =
        fitting(made.clone(), asked, &key)?;
    let extension = Some(extension_signature.as_slice()).filter(|bytes| !bytes.is_empty());
    Some(match asked {
        BftMessage::Vote(vote) => {
            Message::SignedVoteResponse(vote.reply(&signature, extension, timestamp).unwrap())
        }
        BftMessage::Proposal(proposal) => {
            Message::SignedProposalResponse(proposal.reply(&signature).unwrap())
        }
        other => panic!("{other:?}"),
    })
}

#[test]
fn a_vote_gets_the_signature_with_the_holders_time() {
    let holders = made(&of_vote(precommit(100)));
    let Some(Message::SignedVoteResponse(answer)) = reply(&holders, &of_vote(precommit(200))) else {
        panic!("the same vote")
    };
    assert_eq!(answer.vote.timestamp, Some(Timestamp { seconds: 100, nanos: 0 }));
    assert_eq!((answer.vote.signature, answer.error), (holders.signature.clone(), None));
    assert_eq!(answer.vote.extension_signature, holders.extension_signature);

    let nil = Vote { block_id: BlockId::default(), extension: Vec::new(), ..precommit(100) };
    // A node panics on an extension signature here, so the answer must not have the surplus one.
    let surplus = HolderSignature { extension_signature: vec![1; 64], ..made(&of_vote(nil.clone())) };
    let Some(Message::SignedVoteResponse(answer)) = reply(&surplus, &of_vote(nil)) else {
        panic!("the same")
    };
    assert!(answer.vote.extension_signature.is_empty());
}

/// Nodes of 1.x, on a chain without vote extensions. During an upgrade only one of the two may be such a node.
#[test]
fn the_extension_signature_is_passed_on_only_to_a_node_that_wants_it() {
    let (skipping, signing) = (of_request(precommit(100), true), of_vote(precommit(100)));
    for holders in [made(&skipping), made(&signing)] {
        let Some(Message::SignedVoteResponse(answer)) = reply(&holders, &skipping) else {
            panic!("the same vote")
        };
        assert_eq!(answer.vote.signature, holders.signature);
        assert!(answer.vote.extension_signature.is_empty());
    }
    assert!(reply(&made(&skipping), &signing).is_none(), "this node panics without it");
}

#[test]
fn nothing_else_gets_a_signature() {
    let holders = made(&of_vote(precommit(100)));
    let other_extension = Vote { extension: b"price 4".to_vec(), ..precommit(100) };
    let nil = Vote { block_id: BlockId::default(), extension: Vec::new(), ..precommit(100) };
    for (what, asked) in [
        ("another block", Vote { block_id: block(2), ..precommit(100) }),
        ("nil", nil),
        ("another height", Vote { height: 6, ..precommit(100) }),
        ("another round", Vote { round: 1, ..precommit(100) }),
        ("an extension that the holder did not sign", other_extension),
    ] {
        assert!(reply(&holders, &of_vote(asked)).is_none(), "{what}");
    }
    let without = HolderSignature { extension_signature: Vec::new(), ..holders.clone() };
    assert!(reply(&without, &of_vote(precommit(100))).is_none(), "a node panics without it");
    let (stranger, asked) = (SigningKey::from_bytes(&[2; 32]), of_vote(precommit(100)));
    assert!(reply_of(&stranger, &holders, &asked).is_none(), "of another key");
}

#[test]
fn a_proposal_gets_a_signature_only_when_all_bytes_are_equal() {
    let holders = made(&of_proposal(proposal(100)));
    assert!(reply(&holders, &of_proposal(proposal(100))).is_some());
    assert!(reply(&holders, &of_proposal(proposal(101))).is_none());
}
