//! What must hold for each case.

use super::case::{Case, Course, Part, Place};
use super::events::{EVENTS, TRANSFERS};
use crate::hosts::Vote;
use interlock_proto::millis;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// However long a block takes, it lacks a vote that is signed later than this.
const VOTE_MAX_MS: u64 = 3_000;
const LEASES: usize = 4;

pub(super) struct KeyVotes {
    pub(super) name: &'static str,
    pub(super) block_ms: u64,
    /// Before each precommit.
    pub(super) pause_ms: u64,
    pub(super) votes: Vec<Vote>,
}

#[derive(Debug, Default, Serialize, Deserialize)]
pub struct SlowOutcome {
    /// Blocks without the vote, for each key.
    pub missed: BTreeMap<String, usize>,
    /// The longest time from the start of a block to its precommit, for each key.
    pub slowest_ms: BTreeMap<String, u64>,
    /// The reason of each.
    pub lease_moves: Vec<String>,
    pub elections: u64,
    /// What the leader reports at the end.
    pub problems: Vec<String>,
    pub violations: Vec<String>,
}

impl SlowOutcome {
    pub(super) fn judge(&mut self, case: Case, struck_ms: u64, keys: &[KeyVotes]) {
        for key in keys {
            self.judge_key(case, struck_ms, key);
        }

        let (moves, elections) = (self.lease_moves.len(), self.elections);
        let must_stay = case.delay_ms <= 20
            || matches!(case.place, Place::FollowerAndStandby | Place::LastFollower | Place::Everywhere);
        // A sudden delay can look like a death at first. An election can need more than one term.
        let (moves_max, elections_max) = match case.course {
            // Each event can move each lease away and back.
            _ if case.events.is_some() => ((1 + 2 * EVENTS) * LEASES, 4 + 2 * EVENTS as u64),
            Course::Transfers => (0, TRANSFERS),
            _ if must_stay => (0, 0),
            Course::Alternating => (LEASES, 2),
            _ => (2 * LEASES, 4),
        };
        if moves > moves_max || elections > elections_max {
            self.violations.push(format!("{moves} leases moved, and {elections} terms passed"));
        }

        let returns =
            self.lease_moves.iter().filter(|cause| cause.starts_with("return to the primary")).count();
        if case.course == Course::Once && returns != super::CHAINS.len() {
            self.violations.push(format!("{returns} leases returned to their primary"));
        }

        // A restart or an election ends what is known about an idle part.
        if case.events.is_some() || case.course == Course::Stalling {
            return;
        }

        let lost_blocks = self.missed.values().any(|missed| *missed > 1);
        let has_lost_lease = self.lease_moves.iter().any(|cause| cause.starts_with("holder slow"));
        let must_be_named = match case.part {
            Part::Disk | Part::Link | Part::Uplink | Part::Downlink => lost_blocks && has_lost_lease,
            _ => false,
        };
        let slow_signer = if case.strikes(1).1 { "signer alpha" } else { "signer beta" };
        if must_be_named && !self.problems.iter().any(|problem| problem.contains(slow_signer)) {
            self.violations.push("health does not name the slow signer".to_owned());
        }

        // The problem is the same below and above each timeout. So it lasts, also if the delay changes.
        let has_slow_disk = case.part == Part::Disk && case.strikes(1).1 && moves > 0;
        if has_slow_disk && !self.problems.iter().any(|problem| problem.contains("a sync on alpha")) {
            self.violations.push("health does not name the slow disk".to_owned());
        }
    }

    fn judge_key(&mut self, case: Case, struck_ms: u64, key: &KeyVotes) {
        let KeyVotes { name, block_ms, pause_ms, votes } = key;
        let limit_ms = (pause_ms + VOTE_MAX_MS).min(*block_ms);
        let ends = struck_ms..struck_ms + case.lasts_ms();
        let blocks: Vec<&Vote> =
            votes.iter().filter(|vote| ends.contains(&(millis(vote.began) + limit_ms))).collect();
        let is_missed =
            |vote: &&&Vote| vote.signed.is_none_or(|signed| millis(signed - vote.began) > limit_ms);
        let missed_ms: Vec<u64> = blocks
            .iter()
            .filter(is_missed)
            .map(|vote| millis(vote.began).saturating_sub(struck_ms))
            .collect();
        self.missed.insert((*name).to_owned(), missed_ms.len());
        let took_ms = blocks.iter().filter_map(|vote| Some(millis(vote.signed? - vote.began)));
        self.slowest_ms.extend(took_ms.max().map(|slowest| ((*name).to_owned(), slowest)));

        let is_right = match case.place {
            _ if (blocks.len() as u64) < case.lasts_ms() / block_ms * 9 / 10 => false,
            _ if case.course == Course::Transfers => missed_ms.is_empty(),
            // A standby never costs a vote. Those of a split key are also its cosigners.
            Place::FollowerAndStandby if case.events.is_none() && *name != "split" => missed_ms.is_empty(),
            _ if case.events.is_some() || case.course == Course::Stalling => {
                missed_ms.iter().all(|ms| *ms < case.settled_ms())
            }
            // Several lost packets in one block can take all its time.
            _ if case.part == Part::Loss => missed_ms.len() * 200 <= blocks.len(),
            // A sync can wait for the one before it, and a block can have three messages.
            Place::LastFollower | Place::Everywhere => {
                missed_ms.is_empty() || 3 * (2 * case.delay_ms + 100) > limit_ms
            }
            _ => {
                let allowed = if *block_ms > 1_000 { 1 } else { 5 };
                missed_ms.len() <= allowed && missed_ms.iter().all(|ms| *ms < case.settled_ms())
            }
        };
        if !is_right {
            self.violations
                .push(format!("{name}: of {} blocks, those at {missed_ms:?} ms were missed", blocks.len()));
        }
    }
}
