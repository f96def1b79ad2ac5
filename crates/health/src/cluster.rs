//! Judges the guard nodes together: which voters work, and how many more may fail.

use crate::kind::Kind;
use crate::problem::{Problem, Subject};
use interlock_core::book::RULES_NEWEST;
use std::time::Duration;

/// A member is down after this time without an answer. Each member is asked once a second.
const SILENT_AFTER: Duration = Duration::from_secs(5);
/// A member has stalled if it confirms no sync for this long.
const STALLED_AFTER: Duration = Duration::from_secs(10);
/// The smallest cluster that survives a failure.
const VOTERS_MIN: usize = 3;

/// The cluster as one guard node sees it.
#[derive(Debug, Clone, Default)]
pub struct ClusterFacts {
    pub has_leader: bool,
    pub has_keys: bool,
    pub members: Vec<MemberFacts>,
}

#[derive(Debug, Clone, Default)]
pub struct MemberFacts {
    pub id: u64,
    pub is_voter: bool,
    /// Time since its last answer. Zero for the node itself.
    pub silent_for: Duration,
    /// For how long it has neither followed the leader nor synced what it lacks. `None`: only the leader knows.
    pub unsynced_for: Option<Duration>,
    /// Why its own disk probe fails.
    pub disk_error: Option<String>,
}

impl MemberFacts {
    pub fn answers(&self) -> bool {
        self.silent_for < SILENT_AFTER
    }

    fn problem(&self) -> Option<Problem> {
        let warning = |kind, text: String| Problem::of(kind, &Subject::Node(self.id), text);
        if !self.answers() {
            return Some(
                warning(Kind::NodeDown, "it does not answer".to_owned()).lasting(Some(self.silent_for)),
            );
        }
        if let Some(error) = &self.disk_error {
            return Some(warning(Kind::NodeStalled, format!("its disk does not sync: {error}")));
        }
        let unsynced = self.unsynced_for.filter(|unsynced| *unsynced >= STALLED_AFTER)?;
        let text = "it answers, but does not sync the log: hung disk, or bad network from the leader";
        Some(warning(Kind::NodeStalled, text.to_owned()).lasting(Some(unsynced)))
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClusterHealth {
    pub problems: Vec<Problem>,
    /// How many more voters may fail. `None`: there is no leader.
    pub failures_survivable: Option<usize>,
}

pub fn assess_cluster(facts: &ClusterFacts) -> ClusterHealth {
    let (mut problems, mut voters, mut working) = (Vec::new(), 0, 0_usize);
    for member in &facts.members {
        let problem = member.problem();
        voters += usize::from(member.is_voter);
        working += usize::from(member.is_voter && problem.is_none());
        problems.extend(problem);
    }
    let cluster = &Subject::Cluster;
    if !facts.has_leader {
        problems.push(Problem::of(Kind::NoLeader, cluster, "no leader: it approves nothing"));
        return ClusterHealth { problems, failures_survivable: None };
    }
    let survivable = working.saturating_sub(voters / 2 + 1);
    if voters < VOTERS_MIN {
        let text = format!("it has {voters} of the {VOTERS_MIN} voters that it needs to survive a failure");
        problems.push(Problem::of(Kind::TooFewVoters, cluster, text));
    } else if survivable == 0 {
        let text = format!("{working} of {voters} voters work: one more failure stops all keys");
        problems.push(Problem::of(Kind::MajorityAtRisk, cluster, text));
    }
    if !facts.has_keys {
        problems.push(Problem::of(Kind::NoKeys, cluster, "it has no keys: add one"));
    }
    ClusterHealth { problems, failures_survivable: Some(survivable) }
}

/// Advice, if this release knows later rules than those in force.
pub fn assess_rules(in_force: u32) -> Option<Problem> {
    (in_force < RULES_NEWEST).then(|| {
        let text = format!(
            "it has rule version {in_force} of {RULES_NEWEST}: when all guard nodes have this release and will keep it, \
             run `interlock cluster raise-rules --newest`"
        );
        Problem::of(Kind::OldRules, &Subject::Cluster, text)
    })
}
