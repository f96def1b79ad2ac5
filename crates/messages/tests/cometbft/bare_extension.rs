//! The second vote extension of Polygon's fork. Its bytes are signed as they are, so they must never be a vote.

use crate::build::{nil, parse_vote, precommit, prevote, proposal};
use interlock_core::cometbft::Timestamp;
use interlock_messages::cometbft::{RequestError, VoteToSign};
use interlock_privval::{Proposal, Vote, proposal_sign_bytes, vote_extension_sign_bytes, vote_sign_bytes};
use proptest::prelude::*;

fn on_polygon(vote: Vote, bare_extension: Vec<u8>) -> Result<VoteToSign, RequestError> {
    parse_vote(Vote { bare_extension, ..vote })?.with_bare_extension()
}

proptest! {
    #[test]
    fn no_consensus_message_of_any_chain_is_signed_as_a_bare_extension(
        chain in ".{0,200}",
        height: i64,
        round: i32,
    ) {
        let votes = [prevote(), nil(prevote()), precommit(b"price")].map(|vote| Vote { height, round, ..vote });
        let mut messages: Vec<_> = votes.iter().map(|vote| vote_sign_bytes(&chain, vote)).collect();
        messages.push(vote_extension_sign_bytes(&chain, &votes[2]));
        messages.push(proposal_sign_bytes(&chain, &Proposal { height, round, ..proposal() }));

        for bytes in messages {
            prop_assert_eq!(on_polygon(precommit(b""), bytes), Err(RequestError::BareExtensionLikeVote));
        }
    }
}

/// The forms are those of `app/vote_ext_utils.go` in heimdall-v2 (commit 523d17c2).
#[test]
fn only_a_precommit_for_a_block_on_polygon_gets_its_bare_extension_signed() {
    let checkpoint = [&[1][..], &[0; 192]].concat();
    for bytes in [Vec::new(), b"\t\r\n#a text without a checkpoint".to_vec(), checkpoint] {
        let vote = on_polygon(precommit(b"side votes"), bytes.clone()).unwrap();
        assert_eq!(vote.extensions()[1].as_bytes(), bytes);
        let both = [[2; 65], [3; 65]].concat();
        let reply = vote.reply(&[1; 65], Some(&both), Timestamp { seconds: 1, nanos: 0 }).unwrap().vote;
        assert_eq!((reply.extension_signature, reply.bare_extension_signature), (vec![2; 65], vec![3; 65]));

        for other in [prevote(), nil(precommit(b""))] {
            assert_eq!(on_polygon(other, bytes.clone()).unwrap().extensions(), []);
        }
        let elsewhere = parse_vote(Vote { bare_extension: bytes, ..precommit(b"") }).unwrap();
        assert_eq!(elsewhere.extensions().len(), 1);
    }
}
