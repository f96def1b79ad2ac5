//! Decides which guard node leads.
//!
//! There is one order. A leader must, most important first:
//!
//! 1. commit,
//! 2. reach signers for the most keys,
//! 3. reach the most agents,
//! 4. not be slow,
//! 5. be the choice of an operator,
//! 6. be near the holders.
//!
//! Invariant: no move gives up a known higher point for a lower one. A program of others need not say which nodes
//! it reaches, so a move can still be undone. Each such move doubles the pause before the next one.

mod follow;
mod suspicion;
mod trial;

pub use follow::Holders;
pub use suspicion::{Contact, Response, Suspicion, dropped_together};
pub use trial::{NodeTime, NodeTrial};

use crate::lease::{ClusterDelays, Stall};
use crate::times::{REST, SEARCH_AGAIN, SETTLING, SHORT_REST, SLOW_LEADER, SUSPECTED_PAUSE, doubled};
use crate::{Failover, LeaderFollows};
use follow::Following;
use interlock_health::SlowPart;
use std::collections::BTreeMap;
use std::mem::take;
use std::time::{Duration, Instant};

/// A fast trial clears only a quarter of its time, because a full uplink is slow only in bursts.
const CLEARS_OF_TIME: u32 = 4;

/// What a leader knows at one moment.
#[derive(Debug, Clone)]
pub struct Facts<'a> {
    pub now: Instant,
    pub settings: &'a Failover,
    /// `None`: the leadership does not follow the leases.
    pub follows: Option<LeaderFollows>,
    /// Empty: not configured.
    pub region: &'a str,
    /// The other voters that could lead immediately, the best one first.
    pub candidates: Vec<u64>,
    /// For each other voter: the running validators whose agents say that they do not reach it.
    pub stranded_keys: BTreeMap<u64, u64>,
}

impl Facts<'_> {
    fn stranded_at(&self, id: u64) -> u64 {
        self.stranded_keys.get(&id).copied().unwrap_or(0)
    }
}

/// What another part of the leader has noticed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Sign {
    DiskHangs,
    /// See [`Suspicion`].
    SessionsLost,
    /// This node has no session with any signer of a key.
    KeyWithoutSigner,
}

/// What the candidates have answered.
#[derive(Debug, Clone)]
pub struct Survey {
    pub began: Instant,
    pub ended: Instant,
    pub own: HeardKeys,
    pub voters: BTreeMap<u64, Voter>,
}

#[derive(Debug, Clone)]
pub struct Voter {
    pub region: String,
    pub heard: HeardKeys,
}

/// For how many keys a node has a session with a process that could sign.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct HeardKeys {
    /// A signer has a session with every node that it reaches.
    pub of_signers: u64,
    /// An agent calls a follower only if it does not reach the leader. So a follower with fewer may be as good.
    pub of_agents: u64,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Step {
    Stay,
    /// The decision needs [`Memory::record_survey`].
    Survey,
    /// The decision needs [`Memory::record_holders`].
    CountHolders,
    /// `None`: to the best candidate. Call [`Memory::record_outcome`] afterwards.
    Transfer {
        to: Option<u64>,
        cause: Cause,
    },
}

#[derive(Debug, Clone, PartialEq, Eq, derive_more::Display)]
pub enum Cause {
    #[display("disk stalled: this node gives up the leadership")]
    DiskHangs,
    #[display("more than half of the sessions ended together: moving the leadership before any lease")]
    SessionsLost,
    #[display("moving the leadership to a node that more signers can reach")]
    MoreSigners,
    #[display("this leader is slow: {_0}")]
    Slow(SlowPart),
    #[display("moving the leadership to the region of the holders")]
    NearHolders,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Outcome {
    Moved,
    /// The cluster has waited, but the chosen voter does not lead.
    NotTaken,
    /// Nothing was done.
    Refused,
}

/// What a node remembers about the leadership.
#[derive(Debug, Default)]
pub struct Memory {
    /// When each node was last found slow.
    slow_at: BTreeMap<u64, Instant>,
    /// When any leader last gave way.
    transferred_at: Option<Instant>,
    /// The term in which an operator last asked for a transfer, and when.
    operator_asked: Option<(u64, Instant)>,
    next_search: Option<Instant>,
    next_slow_transfer: Option<Instant>,
    /// When this node last gave way because it was slow, until it leads again.
    left_slow_at: Option<Instant>,
    /// How often in a row another leader then gave the leadership back.
    returns: usize,
    following: Following,
    delays: ClusterDelays,
    /// The term that this node leads, and since when.
    leading: Option<(u64, Instant)>,
    seen: Observations,
}

/// These end with the term.
#[derive(Debug, Default)]
struct Observations {
    /// When an operator last chose this node while it led already.
    confirmed_at: Option<Instant>,
    disk_hangs: bool,
    sessions_lost: bool,
    lacks_signers: bool,
    search: Option<Search>,
    survey: Option<Survey>,
    holders: Option<Holders>,
    /// For how long trials have found a better leader.
    slow_for: Duration,
    /// The trial with which that became long enough.
    slow_trial: Option<NodeTrial>,
}

#[derive(Debug, Clone, Copy)]
struct Search {
    ask_at: Instant,
    has_found: bool,
}

impl Memory {
    /// Decides the next step. Call it after each new fact, and at [`Self::again_at`].
    pub fn plan(&mut self, facts: &Facts<'_>) -> Step {
        if self.leading.is_none() {
            return Step::Stay;
        }

        // These cannot wait for a measurement or a pause.
        if take(&mut self.seen.disk_hangs) {
            return Step::Transfer { to: None, cause: Cause::DiskHangs };
        }
        if take(&mut self.seen.sessions_lost) {
            return Step::Transfer { to: None, cause: Cause::SessionsLost };
        }

        // The trial has compared the signers too. So it need not wait for a survey, which is slow on a slow leader.
        if let Some(mut trial) = self.seen.slow_trial.take()
            && self.next_slow_transfer <= Some(facts.now)
        {
            trial.others.retain(|node| facts.stranded_at(node.id) == 0);
            if let Some(to) = trial.successor() {
                self.record_slow(trial.leader.id, facts.now);
                return Step::Transfer {
                    to: Some(to),
                    cause: Cause::Slow(trial.slowest_part(&trial.leader)),
                };
            }
        }

        match self.search_signers(facts) {
            Step::Stay => self.follow_holders(facts),
            step => step,
        }
    }

    /// When time alone can change the plan. `None`: only new facts can.
    pub fn again_at(&self, facts: &Facts<'_>) -> Option<Instant> {
        self.leading?;

        let search = self.seen.search.map(|search| search.ask_at).filter(|at| *at > facts.now);
        search.into_iter().chain(follow::next_look(facts)).min()
    }

    /// Two surveys must find a better node, each after a heartbeat timeout. By the first, a dead signer is unreachable
    /// from every node. By the second, a new signer has reached the distant nodes too.
    fn search_signers(&mut self, facts: &Facts<'_>) -> Step {
        let ask_at = facts.now + facts.settings.heartbeat_timeout();
        if take(&mut self.seen.lacks_signers) && self.next_search <= Some(facts.now) {
            self.seen.search.get_or_insert(Search { ask_at, has_found: false });
        }

        let search = match self.seen.search {
            Some(search) if search.ask_at <= facts.now => search,
            _ => return Step::Stay,
        };
        let better = match &self.seen.survey {
            Some(survey) if survey.began >= search.ask_at => Self::reaches_more(facts, survey),
            _ => return Step::Survey,
        };
        if better.is_some() && !search.has_found {
            self.seen.search = Some(Search { ask_at, has_found: true });
            return Step::Stay;
        }

        self.seen.search = None;
        self.next_search = Some(facts.now + SETTLING);
        match better {
            Some(_) => Step::Transfer { to: better, cause: Cause::MoreSigners },
            None => Step::Stay,
        }
    }

    /// The first candidate that is best by the points 2 and 3, if it is better than this node.
    fn reaches_more(facts: &Facts<'_>, survey: &Survey) -> Option<u64> {
        let mut most = (survey.own.of_signers, survey.own.of_agents);
        let mut best = None;
        for id in &facts.candidates {
            let Some(Voter { heard, .. }) = survey.voters.get(id) else { continue };
            let merit = (heard.of_signers.saturating_sub(facts.stranded_at(*id)), heard.of_agents);
            if merit > most {
                most = merit;
                best = Some(*id);
            }
        }
        best
    }

    /// Call this on every node, whenever its term or its role changes.
    pub fn record_role(&mut self, term: u64, is_leader: bool, now: Instant) {
        self.following.record_term(term, now);
        if is_leader && matches!(self.leading, Some((known, _)) if known == term) {
            return;
        }

        if is_leader {
            self.record_return(now);
        }
        self.leading = if is_leader { Some((term, now)) } else { None };
        // The planner of the leases may have seen the election first.
        let lacks_signers = is_leader && self.seen.lacks_signers;
        self.seen = Observations { lacks_signers, ..Observations::default() };
    }

    /// A slow node that is handed the leadership back again and again is needed for a higher point. The choice of an
    /// operator is a lower one.
    fn record_return(&mut self, now: Instant) {
        let Some(left_at) = self.left_slow_at.take() else { return };
        let is_chosen = self.operator_asked.is_some_and(|(_, asked_at)| asked_at >= left_at);
        if is_chosen || self.transferred_at <= Some(left_at) || now > left_at + SEARCH_AGAIN + SETTLING {
            self.returns = 0;
            return;
        }

        // Once can be chance.
        if self.returns > 0 {
            self.next_slow_transfer = Some(now + doubled(SEARCH_AGAIN, self.returns));
        }
        self.returns += 1;
    }

    pub fn record_sign(&mut self, sign: Sign) {
        match sign {
            Sign::DiskHangs => self.seen.disk_hangs = true,
            Sign::SessionsLost => self.seen.sessions_lost = true,
            Sign::KeyWithoutSigner => self.seen.lacks_signers = true,
        }
    }

    pub fn record_survey(&mut self, survey: Survey) {
        self.seen.survey = Some(survey);
    }

    /// Returns the pause before the next trial while this leader is suspected. `None`: that is decided.
    pub fn record_trial(
        &mut self,
        settings: &Failover,
        trial: &NodeTrial,
        took: Duration,
    ) -> Option<Duration> {
        let slow_for = &mut self.seen.slow_for;
        if !settings.slow || trial.successor().is_none() {
            *slow_for = slow_for.saturating_sub((took + SUSPECTED_PAUSE) / CLEARS_OF_TIME);
            return if slow_for.is_zero() { None } else { Some(SUSPECTED_PAUSE) };
        }

        // One trial is never enough.
        *slow_for += took.min(SLOW_LEADER * 3 / 4);
        if *slow_for < SLOW_LEADER {
            return Some(Duration::ZERO);
        }

        *slow_for = Duration::ZERO;
        self.seen.slow_trial = Some(trial.clone());
        None
    }

    pub fn record_outcome(&mut self, cause: &Cause, outcome: Outcome, now: Instant) {
        match cause {
            Cause::MoreSigners if outcome != Outcome::Refused => self.next_search = Some(now + SEARCH_AGAIN),
            Cause::Slow(_) if outcome != Outcome::Moved => self.next_slow_transfer = Some(now + SHORT_REST),
            Cause::Slow(_) => self.left_slow_at = Some(now),
            Cause::NearHolders if outcome != Outcome::Moved => self.following.record_failure(now),
            _ => {}
        }
    }

    /// Call this for the transfers of other leaders too.
    pub fn record_transfer(&mut self, now: Instant) {
        self.transferred_at = Some(now);
    }

    /// The log says that an operator asked the leader of this term for a transfer.
    pub fn record_operator(&mut self, term: u64, now: Instant) {
        self.operator_asked = Some((term, now));
    }

    /// An operator asked this leader for a transfer to itself.
    pub fn record_confirmation(&mut self, now: Instant) {
        self.seen.confirmed_at = Some(now);
    }

    /// A request has waited this long for this leader, until now.
    pub fn record_delay(&mut self, waited: Duration, now: Instant) {
        self.delays.record(waited, now);
    }

    /// Whether the guard cluster may have caused the stall of a signer.
    pub fn explains(&self, stall: &Stall) -> bool {
        let Some((_, elected_at)) = self.leading else { return true };
        self.delays.explain(stall, elected_at)
    }

    pub fn record_slow(&mut self, node_id: u64, now: Instant) {
        self.slow_at.insert(node_id, now);
    }

    pub fn was_slow(&self, node_id: u64, now: Instant) -> bool {
        matches!(self.slow_at.get(&node_id), Some(at) if now < *at + REST)
    }
}
