//! Reads votes from the logs of Agave, and finds slots that two hosts voted for. Agave logs each vote before it sends
//! it.

use std::collections::{BTreeMap, BTreeSet};
use std::time::SystemTime;

use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Vote {
    pub(super) at: SystemTime,
    pub(super) slot: u64,
}

/// All votes of `identity`, of any kind. A line is like `[TIME INFO  MODULE] IDENTITY: Voting skip for 7`.
pub(super) fn read(log: &str, identity: &str) -> Vec<Vote> {
    let marker = format!("] {identity}: Voting ");
    let vote = |line: &str| {
        let (head, text) = line.split_once(&marker)?;
        let at = OffsetDateTime::parse(head.strip_prefix('[')?.split(' ').next()?, &Rfc3339).ok()?;
        Some(Vote { at: at.into(), slot: first_number(text)? })
    };
    log.lines().filter_map(vote).collect()
}

/// The last vote of `identity` in an answer to `getVoteAccounts`.
pub(super) fn last_counted(answer: &str, identity: &str) -> Option<u64> {
    let answer: serde_json::Value = serde_json::from_str(answer).ok()?;
    let lists = ["current", "delinquent"].into_iter().filter_map(|list| answer["result"][list].as_array());
    lists.flatten().find(|account| account["nodePubkey"] == identity)?["lastVote"].as_u64()
}

/// The slots for which more than one host has a vote.
pub(super) fn shared_slots(hosts: &[Vec<Vote>]) -> Vec<u64> {
    let mut voters: BTreeMap<u64, BTreeSet<usize>> = BTreeMap::new();
    for (host, votes) in hosts.iter().enumerate() {
        for vote in votes {
            voters.entry(vote.slot).or_default().insert(host);
        }
    }
    voters.into_iter().filter(|(_, hosts)| hosts.len() > 1).map(|(slot, _)| slot).collect()
}

fn first_number(text: &str) -> Option<u64> {
    text.split(|letter: char| !letter.is_ascii_digit()).find(|digits| !digits.is_empty())?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;

    fn log(texts: &[&str]) -> String {
        texts
            .iter()
            .map(|text| format!("[1970-01-01T00:00:02.500000000Z INFO  agave_votor::event_handler] {text}\n"))
            .collect()
    }

    #[test]
    fn votes_of_each_kind_are_read_and_those_of_other_identities_are_not() {
        let log = log(&[
            "Va1: Voting notarize for 7 9xQ",
            "Va1: Voting notarize-fallback for Block { slot: 8, block_id: 9xQ }",
            "Va1: Voting skip for 9",
            "Spare: Voting finalize for 10",
            "XVa1: Voting finalize for 11",
        ]);
        let at = SystemTime::UNIX_EPOCH + Duration::from_millis(2_500);
        assert_eq!(read(&log, "Va1"), [7, 8, 9].map(|slot| Vote { at, slot }));
    }

    #[test]
    fn a_slot_is_shared_only_if_two_hosts_voted_for_it() {
        let votes =
            |slots: &[u64]| slots.iter().map(|&slot| Vote { at: SystemTime::UNIX_EPOCH, slot }).collect();
        assert_eq!(shared_slots(&[votes(&[1, 1, 2, 5]), votes(&[3, 4])]), [0; 0]);
        assert_eq!(shared_slots(&[votes(&[1, 2, 3]), votes(&[3, 4])]), [3]);
    }

    #[test]
    fn the_last_vote_is_that_of_the_identity_also_while_it_is_delinquent() {
        let answer = r#"{"result":{"current":[{"nodePubkey":"B00t","lastVote":9}],
            "delinquent":[{"nodePubkey":"Va1","lastVote":4}]}}"#;
        assert_eq!(["B00t", "Va1", "Spare"].map(|key| last_counted(answer, key)), [Some(9), Some(4), None]);
    }
}
