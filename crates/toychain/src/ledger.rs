//! All signatures, and the search for conflicts between them.
//!
//! Invariant: the search parses the signed bytes, does not trust any description of them, and never forgets a
//! signature.

use crate::event::Step;
use interlock_privval::{BlockId, SignedMsgType, decode_canonical_proposal, decode_canonical_vote};
use std::collections::BTreeMap;
use std::time::Instant;

/// A valid signature from a signer.
#[derive(Clone, Debug)]
pub struct SignatureRecord {
    /// When the node received it.
    pub at: Instant,
    /// The node that requested it.
    pub node: usize,
    pub height: i64,
    pub step: Step,
    pub sign_bytes: Vec<u8>,
    pub signature: Vec<u8>,
    /// The signature was created for an earlier request, possibly of another node. It has the time of that request.
    pub is_repeat: bool,
}

#[derive(Clone, Debug)]
pub struct Conflict {
    pub first: SignatureRecord,
    pub second: SignatureRecord,
}

/// The final report of the chain.
#[derive(Clone, Debug, Default)]
pub struct Report {
    /// Completed heights: the sum of the next two values.
    pub heights: u64,
    /// Completed heights with our precommit.
    pub signed: u64,
    /// Completed heights without our precommit.
    pub missed: u64,
    /// Valid signatures of votes and proposals, including repeats, but not of vote extensions.
    pub signatures: u64,
    /// Refused requests, without attempted double signs.
    pub refused: u64,
    /// Unusable answers.
    pub invalid: u64,
    /// Attempted double signs that were refused.
    pub refused_double_signs: u64,
    pub conflicts: Vec<Conflict>,
}

/// The position of a signature in the protocol. Only one payload may ever be signed at each.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Position {
    height: i64,
    round: i64,
    msg_type: SignedMsgType,
}

/// The part that must be equal at one position: for a vote its block (times may differ), for a proposal everything.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Payload {
    Vote(Option<BlockId>),
    Proposal(Vec<u8>),
}

#[derive(Debug, Default)]
pub(crate) struct Ledger {
    /// In order of time.
    pub(crate) records: Vec<SignatureRecord>,
    /// The different payloads at each position, each with the index of its first record.
    payloads: BTreeMap<Position, Vec<(Payload, usize)>>,
    /// Type and height of the newest vote.
    pub(crate) last_vote: Option<(SignedMsgType, i64)>,
    /// Highest height with our precommit.
    pub(crate) precommitted: Option<i64>,
    pub(crate) report: Report,
}

impl Ledger {
    /// Adds a signature and returns whether it conflicts with an earlier one.
    pub(crate) fn record(&mut self, record: SignatureRecord) -> bool {
        let (position, payload) = read_position(&record);
        let index = self.records.len();
        let known = self.payloads.entry(position).or_default();
        let is_new = !known.iter().any(|(earlier, _)| *earlier == payload);
        let conflicts_with = known.first().filter(|_| is_new).map(|(_, first)| *first);
        if is_new {
            known.push((payload, index));
        }
        if let Some(first) = conflicts_with {
            let conflict = Conflict { first: self.records[first].clone(), second: record.clone() };
            self.report.conflicts.push(conflict);
        }
        if position.msg_type != SignedMsgType::Proposal {
            self.last_vote = Some((position.msg_type, position.height));
        }
        if position.msg_type == SignedMsgType::Precommit {
            self.precommitted = self.precommitted.max(Some(position.height));
        }
        self.report.signatures += 1;
        self.records.push(record);
        conflicts_with.is_some()
    }

    /// The newest signature that `node` received.
    pub(crate) fn last_of(&self, node: usize) -> Option<&SignatureRecord> {
        self.records.iter().rev().find(|record| record.node == node)
    }

    /// The first signature after `after` that was created for another node than `node`.
    pub(crate) fn first_of_others(&self, node: usize, after: Instant) -> Option<&SignatureRecord> {
        let later = self.records.partition_point(|record| record.at <= after);
        self.records[later..].iter().find(|record| record.node != node && !record.is_repeat)
    }
}

fn read_position(record: &SignatureRecord) -> (Position, Payload) {
    // Only verified signatures get here, and this crate created their signed bytes.
    const OURS: &str = "sign bytes that this crate built are canonical";
    if record.step == Step::Proposal {
        let proposal = decode_canonical_proposal(&record.sign_bytes).expect(OURS);
        let position =
            Position { height: proposal.height, round: proposal.round, msg_type: SignedMsgType::Proposal };
        return (position, Payload::Proposal(record.sign_bytes.clone()));
    }
    let vote = decode_canonical_vote(&record.sign_bytes).expect(OURS);
    let position = Position { height: vote.height, round: vote.round, msg_type: vote.msg_type };
    (position, Payload::Vote(vote.block_id))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::block;
    use crate::request::Request;
    use interlock_privval::{proposal_sign_bytes, vote_sign_bytes};

    fn record(node: usize, request: &Request) -> SignatureRecord {
        let sign_bytes = match request {
            Request::Proposal(proposal) => proposal_sign_bytes("toy", proposal),
            Request::Vote(vote) => vote_sign_bytes("toy", vote),
        };
        SignatureRecord {
            at: Instant::now(),
            node,
            height: request.height(),
            step: request.step(),
            sign_bytes,
            signature: vec![1; 64],
            is_repeat: false,
        }
    }

    fn asked(height: i64, step: Step, node: usize) -> SignatureRecord {
        record(node, &block::request(height, step, node, &[]))
    }

    #[test]
    fn votes_that_differ_only_in_time_do_not_conflict() {
        let mut ledger = Ledger::default();
        assert!(!ledger.record(asked(3, Step::Prevote, 0)));
        assert!(!ledger.record(asked(3, Step::Prevote, 1)));
        assert!(!ledger.record(asked(3, Step::Precommit, 1)));
        assert!(!ledger.record(asked(4, Step::Prevote, 0)));
        assert_eq!((ledger.report.signatures, ledger.report.conflicts.len()), (4, 0));
    }

    #[test]
    fn votes_for_two_blocks_conflict_also_much_later() {
        let mut ledger = Ledger::default();
        let rival = |node| record(node, &block::rival_vote(SignedMsgType::Precommit, 3, node, &[]));
        ledger.record(asked(3, Step::Precommit, 0));
        for height in 4..100 {
            ledger.record(asked(height, Step::Precommit, 0));
        }
        assert!(ledger.record(rival(1)));
        let conflict = &ledger.report.conflicts[0];
        assert_eq!((conflict.first.node, conflict.second.node, conflict.first.height), (0, 1, 3));
        // The same bytes again repeat a known conflict, and do not add another one.
        assert!(!ledger.record(rival(1)));
        assert_eq!(ledger.report.conflicts.len(), 1);
    }

    #[test]
    fn a_vote_for_no_block_conflicts_with_one_for_a_block() {
        let mut ledger = Ledger::default();
        ledger.record(asked(3, Step::Prevote, 0));
        let Request::Vote(mut vote) = block::request(3, Step::Prevote, 0, &[]) else { panic!("a vote") };
        vote.block_id = BlockId::default();
        assert!(ledger.record(record(0, &Request::Vote(vote))));
    }

    #[test]
    fn proposals_that_differ_only_in_time_do_conflict() {
        let mut ledger = Ledger::default();
        let first = asked(4, Step::Proposal, 0);
        assert!(!ledger.record(first.clone()));
        assert!(!ledger.record(SignatureRecord { node: 1, ..first }));
        assert!(ledger.record(asked(4, Step::Proposal, 1)));
    }

    #[test]
    fn another_round_is_another_position() {
        let mut ledger = Ledger::default();
        ledger.record(asked(3, Step::Prevote, 0));
        let Request::Vote(mut vote) = block::rival_vote(SignedMsgType::Prevote, 3, 0, &[]) else {
            panic!("a vote")
        };
        vote.round = 1;
        assert!(!ledger.record(record(0, &Request::Vote(vote))));
    }

    #[test]
    fn signatures_of_other_nodes_are_found_by_time() {
        let mut ledger = Ledger::default();
        ledger.record(asked(3, Step::Prevote, 0));
        ledger.record(asked(3, Step::Prevote, 1));
        let after = Instant::now();
        assert!(ledger.first_of_others(0, after).is_none());
        ledger.record(SignatureRecord {
            at: after + std::time::Duration::from_millis(5),
            ..asked(4, Step::Prevote, 0)
        });
        let passed_on = asked(4, Step::Prevote, 1);
        let at = after + std::time::Duration::from_millis(7);
        ledger.record(SignatureRecord { at, is_repeat: true, ..passed_on });
        assert!(ledger.first_of_others(0, after).is_none(), "made for node 0");
        ledger.record(SignatureRecord {
            at: after + std::time::Duration::from_millis(9),
            ..asked(4, Step::Precommit, 1)
        });
        assert_eq!(ledger.first_of_others(0, after).unwrap().step, Step::Precommit);
        assert_eq!(ledger.last_of(0).unwrap().height, 4);
        assert!(ledger.last_of(7).is_none());
    }
}
