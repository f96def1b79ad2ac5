//! Judges a key by what its chain shows. The witnesses in the signers read that.

use crate::expiry::rough_time;
use crate::key::KeyFacts;
use crate::kind::Kind;
use crate::problem::{Problem, Severity, Subject};
use crate::uptime::{Losses, seconds_for};
use crate::visibility::KeyTimeline;
use interlock_core::text::word;
use interlock_core::witness::{Block, Outcome, Standing};
use std::ops::Range;

/// Votes are missing if the newest block lacks one, and at least half of this many newest blocks.
const RECENT_BLOCKS: usize = 10;
/// A small loss begins with this many separate gaps for each 100 blocks, and lasts while there are that many.
const GAPS_TO_BEGIN: usize = 5;
const GAPS_TO_LAST: usize = 2;

/// The counter by which a chain jails. It does so when `missed` exceeds `allowed`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Downtime {
    pub window: u64,
    pub allowed: u64,
    pub missed: u64,
}

/// A chain node that the witness of a signer reads.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct WatchedNode {
    pub signer: String,
    pub name: String,
    pub height: Option<u64>,
    pub has_live_votes: bool,
    /// Why it shows no new commits.
    pub error: Option<String>,
    pub votes_error: Option<String>,
    /// It names the key as its own, but does not listen for the signer.
    pub has_key_file: bool,
    /// It is no validator node of this signer.
    pub is_far: bool,
    /// By its validator set, the chain cannot make a block without the key. `None`: unknown.
    pub is_essential: Option<bool>,
}

/// A validator node that runs with the key in its own file, as a signer reports.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OwnKeyFile {
    pub signer: String,
    pub node: String,
    /// That signer has confirmed it on its own host lately, so no signer signs.
    pub holds_key: bool,
}

impl OwnKeyFile {
    /// Why a request is refused.
    pub fn hold_reason(&self) -> String {
        format!(
            "held while validator node {} of signer {} runs with its own key file",
            self.node, self.signer
        )
    }

    fn text(&self) -> String {
        format!(
            "validator node {} of signer {} has the key and listens for no signer, so it can sign twice: stop that node, \
             remove its key file, and set its priv_validator_laddr",
            self.node, self.signer
        )
    }
}

/// What a witness does if a copy of the key signs. Among several witnesses, the greatest counts.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum CopyResponse {
    /// No operator chose it: the key is older than the present default.
    AlarmByDefault,
    Alarm,
    Freeze,
}

impl CopyResponse {
    /// The value of the setting `on_foreign`.
    pub fn label(self) -> &'static str {
        match self {
            Self::AlarmByDefault | Self::Alarm => "alarm",
            Self::Freeze => "freeze",
        }
    }
}

/// What the witnesses of one key have told the leader.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ChainFacts {
    /// The newest blocks, by rising height. A height that is absent is unknown.
    pub blocks: Vec<Block>,
    /// See [`Losses::of_fast_chain`]. `None`: `blocks` decide.
    pub losses: Option<Losses>,
    /// `None`: unknown.
    pub standing: Option<Standing>,
    /// A recent signature that the cluster did not allow.
    pub foreign: Option<String>,
    pub own_key_file: Option<OwnKeyFile>,
    /// Why the key has not begun to sign.
    pub waiting: Option<String>,
    /// Why no witness can read the chain now.
    pub blind: Option<String>,
    /// `None`: no witness would see a copy now.
    pub response: Option<CopyResponse>,
    /// A setting asks for a freeze, but there is no node to watch.
    pub is_unwatched: bool,
    pub downtime: Option<Downtime>,
    /// The highest height that the time since the key's last vote explains (R13).
    pub height_by_time: Option<u64>,
    pub nodes: Vec<WatchedNode>,
    /// Of an Ethereum validator: the newest recorded epochs, as far back as each lacks its attestation.
    pub missed_epochs: Range<u64>,
}

impl ChainFacts {
    /// A block in jail also counts as one outside the set.
    pub fn count(&self, outcome: Outcome) -> usize {
        let has_it = |block: &&Block| {
            block.outcome == outcome || (block.outcome, outcome) == (Outcome::Jailed, Outcome::NotInSet)
        };
        self.blocks.iter().filter(has_it).count()
    }

    /// How many more blocks the key may miss, and about how many seconds they take.
    pub fn distance_to_jail(&self) -> Option<(u64, Option<u64>)> {
        let downtime = self.downtime.filter(|_| self.standing == Some(Standing::InSet))?;
        let left = downtime.allowed.saturating_sub(downtime.missed);
        Some((left, seconds_for(left, &self.blocks)))
    }

    /// How many of the newest blocks lack the vote.
    pub(crate) fn recently_missed(&self) -> usize {
        self.blocks.iter().rev().take(RECENT_BLOCKS).filter(is_missing).count()
    }

    /// Whether a far node shows that the chain stands at the last signed height, and does not wait for this key.
    pub(crate) fn confirms_pause(&self, signed: u64) -> bool {
        let confirms = |node: &WatchedNode| {
            let is_current = node.error.is_none() && node.height >= Some(signed.saturating_sub(1));
            node.is_far && is_current && node.is_essential == Some(false)
        };
        let goes_on = self.nodes.iter().any(|node| node.height > Some(signed.saturating_add(1)));
        !goes_on && self.nodes.iter().any(confirms)
    }

    fn misses_blocks(&self) -> bool {
        let missing = self.recently_missed();
        self.blocks.last().filter(is_missing).is_some() && missing * 2 >= RECENT_BLOCKS
    }
}

fn is_missing(block: &&Block) -> bool {
    matches!(block.outcome, Outcome::Missed | Outcome::NotIncluded)
}

fn assess_downtime(chain: &ChainFacts, key: &Subject) -> Option<Problem> {
    let (Downtime { window, allowed, missed }, (left, seconds)) =
        (chain.downtime?, chain.distance_to_jail()?);
    let has_used = |part: u64| missed > 0 && missed.saturating_mul(part) >= allowed;
    let severity = if has_used(2) { Severity::Critical } else { Severity::Warning };
    let time = seconds.map(|seconds| format!(", about {}", rough_time(seconds))).unwrap_or_default();
    let text = format!(
        "it missed {missed} of the last {window} blocks, and may miss {left} more{time}, before it is jailed"
    );
    has_used(4).then(|| Problem::new(severity, Kind::JailNear, key, text))
}

fn assess_small_loss(chain: &ChainFacts, key: &Subject, had_it: bool) -> Option<Problem> {
    let gaps = chain.losses.unwrap_or_else(|| Losses::of(&chain.blocks)).in_100_blocks();
    let lasts = gaps >= if had_it { GAPS_TO_LAST } else { GAPS_TO_BEGIN };
    lasts.then(|| Problem::of(Kind::LosingBlocks, key, "it keeps missing single blocks"))
}

/// R13 refuses a vote that is too far above the last one.
/// If the time does not explain the height, an operator can confirm it.
fn assess_return(facts: &KeyFacts<'_>, chain: &ChainFacts, key: &Subject) -> Option<Problem> {
    // An import would count as the statement after a restore. That needs a margin, which the lift names (R39).
    if facts.record.state.name() == interlock_core::StateName::Quarantined {
        return None;
    }

    let (record, height) = (facts.record, chain.blocks.last()?.height);
    let limit = record.policy.max_jump_heights;
    let explained = record.reach_height().max(chain.height_by_time.unwrap_or(0));
    let is_far = height.saturating_sub(explained) > limit - limit / 4;
    (is_far && chain.standing? != Standing::Tombstoned).then(|| {
        let text = format!(
            "a vote more than {limit} heights after its last one can be refused: before it returns, run `interlock key import {} \
             --at-height HEIGHT --confirm-jump --reason TEXT`",
            word(&record.name)
        );
        Problem::of(Kind::JumpAhead, key, text)
    })
}

/// `is_explained`: another problem stops the key, so missing votes are no news.
pub(crate) fn assess_chain(
    facts: &KeyFacts<'_>,
    key: &Subject,
    is_explained: bool,
    was_losing: bool,
    timeline: &KeyTimeline,
) -> Vec<Problem> {
    let Some(chain) = facts.chain else { return Vec::new() };
    // Outside the validator set, the wait cannot end, and costs no block.
    let must_sign = facts.is_active() && chain.standing.is_none_or(|it| it == Standing::InSet);
    let waiting = match chain.own_key_file.as_ref().filter(|found| found.holds_key && facts.is_active()) {
        Some(found) => Some(format!("{}; it signs again 10 s after that node stops", found.hold_reason())),
        None => chain.waiting.clone().filter(|_| must_sign && facts.record.is_starting),
    };
    let of_standing = match chain.standing {
        Some(Standing::Tombstoned) => {
            Some(Problem::of(Kind::Jailed, key, "slashed for a double sign, permanently"))
        }
        Some(Standing::Jailed) => Some(Problem::of(
            Kind::Jailed,
            key,
            "jailed for downtime, or by another rule such as too little own stake: unjail it",
        )),
        Some(Standing::NotInSet) if timeline.was_in_set => {
            Some(Problem::new(Severity::Critical, Kind::NotInSet, key, "not in the validator set any more"))
        }
        Some(Standing::NotInSet) => Some(Problem::of(Kind::NotInSet, key, "not in the validator set")),
        Some(Standing::InSet) if !is_explained && waiting.is_none() && chain.misses_blocks() => {
            Some(Problem::of(Kind::MissingBlocks, key, "most recent blocks lack its vote"))
        }
        Some(Standing::Slashed) => Some(Problem::of(
            Kind::Slashed,
            key,
            "slashed, permanently: find and stop the copy that signed, because other keys may have the same copy",
        )),
        Some(Standing::Active | Standing::Exiting) if !is_explained && timeline.loses_attestations(facts) => {
            let text = "the chain lacks its attestations: check that its validator client has the key, and its beacon node";
            Some(Problem::of(Kind::MissingBlocks, key, text))
        }
        Some(
            Standing::InSet | Standing::Pending | Standing::Active | Standing::Exiting | Standing::Exited,
        )
        | None => None,
    };
    let problems = [
        chain.foreign.as_ref().map(|text| Problem::of(Kind::ForeignSignature, key, text)),
        waiting.map(|text| Problem::of(Kind::Waiting, key, text)),
        chain.blind.as_ref().map(|why| {
            Problem::of(Kind::WitnessBlind, key, format!("no witness reads its chain: {why}"))
        }),
        of_standing,
        assess_downtime(chain, key),
        assess_small_loss(chain, key, was_losing),
        assess_return(facts, chain, key),
        chain.own_key_file.as_ref().map(|found| Problem::of(Kind::OwnKeyFile, key, found.text())),
        (chain.is_unwatched && chain.blind.is_none() && chain.response.is_none()).then(|| {
            Problem::of(Kind::NoFreeze, key, "no witness runs, so a copy causes no freeze: give its validator node an rpc_address")
        }),
        (chain.response == Some(CopyResponse::AlarmByDefault)).then(|| {
            let text = "it signs on if a copy signs: set on_foreign in [key.witness] to \"freeze\", or to \"alarm\" to keep this";
            Problem::of(Kind::NoFreeze, key, text)
        }),
    ];
    problems.into_iter().flatten().collect()
}
