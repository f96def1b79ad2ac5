//! Moves the leadership to the region of most holders. Then an approval needs one long round trip, not two.
//!
//! This only saves time. So it never happens while a lease moves, or soon after another transfer.

use super::{Cause, Facts, Memory, Step, Survey, Voter};
use crate::LeaderFollows;
use crate::times::{COUNT_AGAIN, OPERATORS_LEADER, REMEMBERED, SEARCH_AGAIN, SETTLING, TICK};
use std::collections::BTreeMap;
use std::time::{Duration, Instant};

/// Another region must have this many times as many holders. So two similar regions do not alternate.
const BETTER_FACTOR: usize = 2;

/// One count of all leases.
#[derive(Debug, Clone)]
pub struct Holders {
    pub counted_at: Instant,
    /// Holders without a region count under the empty name.
    pub by_region: BTreeMap<String, usize>,
    /// A lease is moving, or may move soon.
    pub is_unsettled: bool,
    /// The sum of all lease epochs. Each grant changes it.
    pub epochs: u128,
}

#[derive(Debug, Default)]
pub(super) struct Following {
    /// The better region, and the first count since which it is better without a new lease.
    better: Option<(String, Instant)>,
    tried_at: Option<Instant>,
    /// The term of the leader that this node chose, and until when that must last.
    on_probation: Option<(u64, Instant)>,
    /// Moves in a row that did not last. This node may not see the cause, such as an agent that it cannot hear.
    failures: u32,
}

impl Following {
    pub(super) fn record_term(&mut self, term: u64, now: Instant) {
        match self.on_probation {
            Some((_, until)) if now >= until => {
                self.on_probation = None;
                self.failures = 0;
            }
            Some((chosen, _)) if term > chosen => self.record_failure(now),
            _ => {}
        }
    }

    pub(super) fn record_failure(&mut self, now: Instant) {
        self.on_probation = None;
        self.tried_at = Some(now);
        self.failures = self.failures.saturating_add(1);
    }

    fn pause(&self, quiet: Duration) -> Duration {
        quiet.saturating_mul(2_u32.saturating_pow(self.failures)).min(REMEMBERED).max(quiet)
    }
}

/// At least two counts fit into the time for which a region must be better.
fn look_every(settings: LeaderFollows) -> Duration {
    (settings.stable() / 2).clamp(TICK, COUNT_AGAIN)
}

pub(super) fn next_look(facts: &Facts<'_>) -> Option<Instant> {
    if facts.region.is_empty() {
        return None;
    }
    Some(facts.now + look_every(facts.follows?))
}

impl Memory {
    pub fn record_holders(&mut self, holders: Holders) {
        let is_same = matches!(&self.seen.holders, Some(before) if before.epochs == holders.epochs);
        if !is_same || holders.is_unsettled {
            self.following.better = None;
        }
        self.seen.holders = Some(holders);
    }

    pub(super) fn follow_holders(&mut self, facts: &Facts<'_>) -> Step {
        let (Some(settings), Some((term, elected_at))) = (facts.follows, self.leading) else {
            return Step::Stay;
        };
        let now = facts.now;
        let look = look_every(settings);
        if facts.region.is_empty()
            || now < elected_at + look
            || self.is_operators_choice(term, elected_at, now)
        {
            return Step::Stay;
        }

        // Without a voter in another region, there is no need to read all keys.
        let survey = match &self.seen.survey {
            Some(survey) if knows_regions(facts, survey, look) => survey,
            _ => return Step::Survey,
        };
        if survey.voters.values().all(|voter| voter.region.is_empty() || voter.region == facts.region) {
            return Step::Stay;
        }

        let Some(holders) = &self.seen.holders else { return Step::CountHolders };
        let wait = if now < holders.counted_at + look { Step::Stay } else { Step::CountHolders };
        let Some((to, voter)) = self.nearer_voter(facts, survey, holders) else {
            self.following.better = None;
            return wait;
        };

        // An election ignores regions. So a new leader only needs a second count that agrees.
        let since = match &self.following.better {
            Some((region, since)) if *region == voter.region => *since,
            _ => holders.counted_at,
        };
        self.following.better = Some((voter.region.clone(), since));
        let is_new = now - elected_at < settings.quiet();
        let is_stable =
            holders.counted_at > since && (is_new || holders.counted_at - since >= settings.stable());
        if !is_stable || !self.is_quiet(settings, holders.counted_at) {
            return wait;
        }

        // From a voter that reaches fewer signers, the leadership would soon come back.
        if survey.began < holders.counted_at {
            return Step::Survey;
        }
        if voter.heard.of_signers < survey.own.of_signers {
            if now >= elected_at + SETTLING {
                self.following.tried_at = Some(now);
            }
            return wait;
        }

        self.following.tried_at = Some(now);
        self.following.on_probation = now.checked_add(settings.quiet()).map(|until| (term + 1, until));
        Step::Transfer { to: Some(to), cause: Cause::NearHolders }
    }

    fn is_operators_choice(&self, term: u64, elected_at: Instant, now: Instant) -> bool {
        if matches!(self.seen.confirmed_at, Some(at) if now < at + OPERATORS_LEADER) {
            return true;
        }
        let Some((asked_in, asked_at)) = self.operator_asked else { return false };

        // A request that was refused has nothing to do with a later election.
        term == asked_in + 1 && elected_at < asked_at + SETTLING && now < elected_at + OPERATORS_LEADER
    }

    fn is_quiet(&self, settings: LeaderFollows, now: Instant) -> bool {
        if matches!(self.transferred_at, Some(at) if now - at < settings.quiet()) {
            return false;
        }
        !matches!(self.following.tried_at, Some(at) if now - at < self.following.pause(settings.quiet()))
    }

    /// The best candidate in a region with more than half of all holders, and clearly more than this one.
    fn nearer_voter<'a>(
        &self,
        facts: &Facts<'_>,
        survey: &'a Survey,
        holders: &Holders,
    ) -> Option<(u64, &'a Voter)> {
        let all: usize = holders.by_region.values().sum();
        let here = holders.by_region.get(facts.region).copied().unwrap_or(0);
        let (region, there) = holders.by_region.iter().find(|(_, count)| **count > all / 2)?;
        if region.is_empty() || *there < here * BETTER_FACTOR {
            return None;
        }

        for id in &facts.candidates {
            if let Some(voter) = survey.voters.get(id)
                && voter.region == *region
                && facts.stranded_at(*id) == 0
                && !self.was_slow(*id, facts.now)
            {
                return Some((*id, voter));
            }
        }
        None
    }
}

/// A candidate that has not answered is asked again soon.
fn knows_regions(facts: &Facts<'_>, survey: &Survey, look: Duration) -> bool {
    let is_complete = facts.candidates.iter().all(|id| survey.voters.contains_key(id));
    facts.now < survey.ended + if is_complete { SEARCH_AGAIN } else { look }
}
