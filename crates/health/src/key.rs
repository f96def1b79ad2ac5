//! Judges one key by its outcomes: its last signature, its refusals, and the height of its chain.

use crate::assessment::FirstSeen;
use crate::chain::{ChainFacts, assess_chain};
use crate::kind::{Kind, Source};
use crate::new_key::{Installation, is_new_key};
use crate::problem::{Problem, Severity, Subject};
use crate::report::{RefusalCause, Refusals};
use crate::rhythm::{Rhythm, SILENCE_MIN};
use crate::shares::{assess_old_shares, assess_shares};
use crate::signers::{
    SignerFacts, assess_holder, assess_reserve, assess_signer_of_key, explain_announced, limit_absence,
};
use crate::visibility::{KeyTimeline, KeyVisibility};
use interlock_core::text::word;
use interlock_core::witness::Standing;
use interlock_core::{KeyId, KeyRecord, KeyState, Policy, Position, Protocol, Rule};
use std::time::{Duration, Instant};

/// A key that signs is never behind its chain by more heights than this. Neither is its second validator node.
const BEHIND_MAX: u64 = 10;
/// This many refused requests without a new height are a problem. Fewer can be the price of one failover.
const REFUSALS_MIN: u32 = 3;
/// Late requests are a problem only if the key signed no new height for this long.
const LATE_AFTER: Duration = Duration::from_secs(5);
/// A pause of the whole chain is only a warning for this long. Some chains need minutes for one block of each day.
const PAUSE_MAX: Duration = Duration::from_mins(10);

/// The guard node that gathered the facts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Viewpoint {
    Leader,
    /// It follows a leader and has caught up.
    Follower,
    /// It has no leader, or it is catching up. So it does not see the present signatures.
    Detached,
}

/// The newest signature of a key.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Signature {
    pub position: Position,
    /// `None`: it was made before this node watched.
    pub at: Option<Instant>,
}

#[derive(Debug, Clone, Copy)]
pub struct KeyFacts<'a> {
    pub key: KeyId,
    pub record: &'a KeyRecord,
    /// A key of another protocol with the same public key and chain ID.
    pub duplicate: Option<&'a KeyRecord>,
    pub viewpoint: Viewpoint,
    /// Automatic failover is paused for all keys.
    pub is_all_paused: bool,
    pub holder: Option<SignerFacts<'a>>,
    /// The registered signers except the holder.
    pub others: &'a [SignerFacts<'a>],
    /// A signer reports requests or signatures. Then an approval does not count as a signature.
    pub reports_signatures: bool,
    pub reported: Option<Signature>,
    /// The newest height that a validator node reports.
    pub chain_height: Option<u64>,
    /// `None`: no witness has reported about the key. A follower has only the blocks.
    pub chain: Option<&'a ChainFacts>,
    /// The refusals of the approval rules, for signers that report none.
    pub denials: Option<&'a Refusals>,
    /// The alarm about a signature without an approval.
    pub unapproved: Option<&'a str>,
    /// The leader has an alarm about the silence of this key. It outlasts the restart of all guard nodes, one by one.
    pub has_silence_alarm: bool,
    /// The same for an alarm that says that the validator has lost its place in the set.
    pub has_left_set_alarm: bool,
    /// An operator has announced work on the key, or on all its signers.
    pub is_announced: bool,
}

/// How far a chain and the signatures of its key have come.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Heights {
    pub chain: u64,
    /// Without a known signature: the last approved height, or the floor.
    pub signed: u64,
}

/// What a key has done lately.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Activity {
    pub last_signature: Option<Position>,
    /// The signers report their signatures. Otherwise `last_signature` is the newest approval.
    pub is_reported: bool,
    /// `None`: this node has not seen the key sign.
    pub signed_ago: Option<Duration>,
    /// Nothing stops the key, but it has not signed lately.
    pub is_idle: bool,
    pub heights: Option<Heights>,
    /// For a split key: the shares that answer, and all.
    pub shares: Option<(usize, usize)>,
}

/// The result for one key.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct KeyHealth {
    /// The most serious one first.
    pub problems: Vec<Problem>,
    pub advice: Vec<Problem>,
    /// The problems that its signers have with it.
    pub of_signers: Vec<Problem>,
    pub activity: Activity,
    pub visibility: KeyVisibility,
}

impl KeyHealth {
    pub fn severity(&self) -> Severity {
        self.problems.first().map_or(Severity::Well, |worst| worst.severity)
    }
}

/// What earlier looks have shown about a key.
#[derive(Debug, Clone, Default)]
pub struct KeyHistory {
    /// It never goes backwards, even if the signer that reported it is gone.
    signature: Option<Signature>,
    is_reported: bool,
    new_height_at: Option<Instant>,
    rhythm: Rhythm,
    timeline: KeyTimeline,
    /// The last look at which something else explained a silence.
    explained_at: Option<Instant>,
    /// The last look at which its signers had the problem that no client asks them.
    unasked_at: Option<Instant>,
    /// At the last look, this node saw the present approvals.
    was_watching: bool,
    /// The first look since this node last became the leader. `None`: it does not lead.
    leads_since: Option<Instant>,
    first_seen: FirstSeen<Kind>,
    /// `None`: this node has not seen the key while it was new.
    installation: Option<Box<Installation>>,
}

impl KeyFacts<'_> {
    pub(crate) fn is_active(&self) -> bool {
        self.record.state == KeyState::Active
    }

    /// Whether its Ethereum validator has no duties, so that no client asks.
    pub(crate) fn owes_nothing(&self) -> bool {
        let standing = self.chain.and_then(|chain| chain.standing);
        matches!(standing, Some(Standing::Pending | Standing::Exited | Standing::Slashed))
    }

    pub(crate) fn has_identity_lease(&self) -> bool {
        self.record.policy.lease_ttl_ms.is_some()
    }
}

impl KeyHistory {
    /// For a key that was added since the last look. It may have signed already.
    pub fn of_added_key(now: Instant) -> Self {
        Self { installation: Some(Box::new(Installation::new(now))), ..Self::default() }
    }

    /// Records the newest signature. Returns whether it has a new height: then earlier refusals no longer count. Call
    /// this before [`Self::assess`].
    pub fn observe(&mut self, facts: &KeyFacts<'_>, now: Instant) -> bool {
        let is_watching = facts.viewpoint != Viewpoint::Detached;
        let saw_it = std::mem::replace(&mut self.was_watching, is_watching) && is_watching;
        // When a key becomes shared, its approvals count again.
        let is_reported = facts.reports_signatures || self.is_reported && !facts.record.policy.shared;
        if std::mem::replace(&mut self.is_reported, is_reported) != is_reported {
            self.signature = None;
        }
        let approved = || {
            let (position, payload) = facts.record.watermark.marks().max_by_key(|(at, _)| at.height())?;
            // An imported position has no payload.
            Some(Signature { position, at: (saw_it && payload.is_some()).then_some(now) })
        };
        let newest = if self.is_reported { facts.reported } else { approved() };
        let order = |signature: Signature| (signature.position.height(), signature.position);
        let Some(newest) = newest.filter(|newest| Some(order(*newest)) > self.signature.map(order)) else {
            return false;
        };
        let before = self.signature.replace(newest);
        if before.is_some_and(|before| before.position.height() == newest.position.height()) {
            return false;
        }
        self.new_height_at = newest.at;
        match newest.at {
            Some(at) => self.rhythm.record_height(at),
            None => self.rhythm.interrupt(),
        }
        true
    }

    /// Finds all problems of a key, and remembers when they began. A retired key has none.
    pub fn assess(&mut self, facts: &KeyFacts<'_>, now: Instant) -> KeyHealth {
        let key = Subject::Key(facts.record.name.clone(), facts.key);
        let signed_at = self.signature.and_then(|signature| signature.at);
        let mut activity = Activity {
            last_signature: self.signature.map(|signature| signature.position),
            is_reported: self.is_reported,
            signed_ago: signed_at.map(|at| now.saturating_duration_since(at)),
            ..Activity::default()
        };
        let mut problems = match facts.record.state {
            KeyState::Retired { .. } => return KeyHealth { activity, ..KeyHealth::default() },
            KeyState::Frozen { .. } => vec![Problem::of(Kind::Frozen, &key, "frozen")],
            KeyState::Quarantined { .. } => vec![Problem::of(Kind::Quarantined, &key, "quarantined")],
            KeyState::Active => self.assess_active(facts, &key, &mut activity, now),
        };
        problems.extend(facts.unapproved.map(|text| Problem::of(Kind::SignedUnapproved, &key, text)));
        problems.extend(assess_old_shares(facts, &key));
        let late_report = facts.record.stopped_by_report();
        problems.extend(late_report.map(|reason| Problem::of(Kind::LateReport, &key, reason.as_str())));
        let explains = |problem: &Problem| problem.stops_signing() || problem.kind == Kind::HolderNotHeard;
        self.timeline.observe(facts, now);
        problems.extend(assess_chain(
            facts,
            &key,
            problems.iter().any(explains),
            self.first_seen.has(&Kind::LosingBlocks),
            &self.timeline,
        ));
        let is_explained = facts.viewpoint == Viewpoint::Detached || problems.iter().any(explains);
        if is_explained {
            self.rhythm.interrupt();
            self.explained_at = Some(now);
        }
        problems.extend(self.assess_silence(facts, &key, &activity, now));
        let is_stopped = is_explained || problems.iter().any(explains);
        let lately = self.grace(facts);
        activity.is_idle =
            !is_stopped && !facts.has_identity_lease() && activity.signed_ago.is_none_or(|ago| ago > lately);
        self.first_seen.date(&mut problems, |problem| problem.kind, now);
        let lost_holder = facts.holder.iter().filter(|holder| !holder.is_connected());
        let signers = lost_holder.chain(facts.others);
        let mut of_signers: Vec<_> =
            signers.filter_map(|signer| assess_signer_of_key(facts, signer)).collect();

        self.explain_unasked(facts, &mut problems, &of_signers, now);

        self.leads_since = (facts.viewpoint == Viewpoint::Leader).then(|| self.leads_since.unwrap_or(now));
        if let Some(since) = self.leads_since.filter(|_| facts.has_identity_lease()) {
            let led = now.saturating_duration_since(since);
            problems.iter_mut().chain(&mut of_signers).for_each(|problem| limit_absence(problem, led));
        }
        problems.sort();
        let (advice, mut problems): (_, Vec<_>) = problems.into_iter().partition(Problem::is_advice);

        if self.installation.is_none() && is_new_key(facts.record) {
            self.installation = Some(Box::new(Installation::new(now)));
        }
        if let Some(installation) = &mut self.installation {
            installation.explain(facts, problems.iter_mut().chain(&mut of_signers), now);
        }
        explain_announced(facts, &mut problems, &of_signers);

        let visibility = self.visibility(facts, &problems, &activity, now);
        KeyHealth { problems, advice, of_signers, activity, visibility }
    }

    /// The signer has paged long before its keys become silent. After that outage, each key needs time for its duty.
    fn explain_unasked(
        &mut self,
        facts: &KeyFacts<'_>,
        problems: &mut [Problem],
        of_signers: &[Problem],
        now: Instant,
    ) {
        if of_signers.iter().any(|problem| problem.severity == Severity::Critical) {
            self.unasked_at = Some(now);
        }
        if self.unasked_at.is_some_and(|at| now.saturating_duration_since(at) < self.grace(facts)) {
            problems.iter_mut().filter(|it| it.kind == Kind::Silent).for_each(|it| it.is_expected = true);
        }
    }

    /// How long a key may need for its next duty.
    fn grace(&self, facts: &KeyFacts<'_>) -> Duration {
        self.silence_max(facts).unwrap_or(SILENCE_MIN) / 2
    }

    fn visibility(
        &self,
        facts: &KeyFacts<'_>,
        problems: &[Problem],
        activity: &Activity,
        now: Instant,
    ) -> KeyVisibility {
        let mut visibility = self.timeline.visibility(facts, now);
        visibility.is_stopped = problems.iter().any(Problem::stops_signing);
        visibility.is_idle = activity.is_idle && !facts.owes_nothing();

        // After an outage, a silence is no problem for some time. But it is no recovery either.
        let is_judged = problems.iter().any(|problem| problem.kind.source() == Source::Signatures);
        visibility.is_recovering |= visibility.is_idle && !is_judged && self.is_overdue(facts, activity);
        visibility
    }

    fn is_overdue(&self, facts: &KeyFacts<'_>, activity: &Activity) -> bool {
        match activity.signed_ago {
            _ if facts.owes_nothing() => false,
            Some(ago) => self.silence_max(facts).is_some_and(|limit| ago > limit),
            None => facts.has_silence_alarm,
        }
    }

    fn assess_active(
        &self,
        facts: &KeyFacts<'_>,
        key: &Subject,
        activity: &mut Activity,
        now: Instant,
    ) -> Vec<Problem> {
        let (record, mut found) = (facts.record, Vec::new());
        if !record.policy.shared {
            assess_holder(facts, key, &mut found);
            if facts.is_all_paused || record.automation_paused.is_some() {
                found.push(Problem::of(Kind::Paused, key, "automatic failover is paused"));
            }
        }
        found.extend(assess_reserve(facts, key));
        found.extend(assess_defaults(facts, key));
        found.extend(assess_store(facts, key));
        found.extend(facts.duplicate.map(|other| {
            let text = format!(
                "key {} has the same public key and chain ID, so both can sign at one height: retire one",
                other.name
            );
            Problem::of(Kind::TwoProtocols, key, text)
        }));
        if let Some((shares, problem)) = assess_shares(facts, key) {
            activity.shares = Some(shares);
            found.extend(problem);
        }
        found.extend(assess_wait(facts, key));
        // Refusals are the effect of the problems above, if there is one.
        if !found.iter().any(|problem| problem.severity == Severity::Critical) {
            let refused = refusals(facts).find(|(_, refusals)| self.loses_votes(facts, refusals, now));
            found.extend(refused.map(|(by, refusals)| {
                let is_skipped =
                    |floor: &u64| refusals.position.is_some_and(|asked| asked.height() <= *floor);
                let floor = record.watermark.floor_height().filter(|_| record.is_starting).filter(is_skipped);
                let until =
                    floor.map(|floor| format!("; it signs again at height {}", floor.saturating_add(1)));
                let text =
                    format!("{by} refuses its requests: {}{}", refusals.text, until.unwrap_or_default());
                Problem::of(Kind::Refused, key, text)
            }));
        }
        let signed = activity.last_signature.map_or(record.watermark.height(), Position::height);
        activity.heights = facts.chain_height.filter(|_| signed > 0).map(|chain| Heights { chain, signed });
        found
    }

    fn loses_votes(&self, facts: &KeyFacts<'_>, refusals: &Refusals, now: Instant) -> bool {
        let signed = self.signature.map(|signature| signature.position.height());
        let asked = refusals.position.map(Position::height);
        // Another signer of a shared key may have signed instead.
        let is_covered = facts.record.policy.shared && signed.is_some() && asked <= signed;
        let is_far_below = asked.is_some_and(|asked| Some(asked.saturating_add(BEHIND_MAX)) < signed);
        let stands = self.new_height_at.is_none_or(|at| now.saturating_duration_since(at) >= LATE_AFTER);
        refusals.lost >= REFUSALS_MIN && !is_covered
            || refusals.count >= REFUSALS_MIN && is_far_below && stands && !facts.record.policy.shared
    }

    fn silence_max(&self, facts: &KeyFacts<'_>) -> Option<Duration> {
        self.rhythm.silence_max(facts.record.chain.protocol())
    }

    /// Finds a key that is behind its chain, or has been silent for many of its usual intervals.
    fn assess_silence(
        &self,
        facts: &KeyFacts<'_>,
        key: &Subject,
        activity: &Activity,
        now: Instant,
    ) -> Option<Problem> {
        // After another outage, the key gets some time for its next duty.
        let grace = self.grace(facts);
        let is_explained = self.explained_at.is_some_and(|at| now.saturating_duration_since(at) < grace);
        let is_silent = self.is_overdue(facts, activity) && !is_explained && !facts.has_identity_lease();
        let behind = activity.heights.map_or(0, |heights| heights.chain.saturating_sub(heights.signed));
        let is_behind = behind > BEHIND_MAX && facts.viewpoint != Viewpoint::Detached;
        let (kind, mut text) = match activity.heights {
            Some(Heights { signed, .. }) if is_behind || is_silent && behind > 1 => {
                (Kind::NotVoting, format!("no signature after height {signed}, but the chain goes on"))
            }
            _ if is_silent && is_short_pause(facts, activity) => {
                let text = "no signatures: a far node confirms that the chain pauses";
                return Some(
                    Problem::new(Severity::Warning, Kind::Silent, key, text).lasting(activity.signed_ago),
                );
            }
            _ if is_silent => (Kind::Silent, format!("no signatures: {}", silence_causes(facts))),
            _ => return None,
        };
        // A single late request is normal, and says nothing about the cause.
        if let Some((by, refusals)) = refusals(facts).find(|(_, it)| it.lost > 0 || it.count >= REFUSALS_MIN)
        {
            text += &format!("; {by} refused a request: {}", refusals.text);
        } else if let Some(holder) = facts.holder {
            text += &format!("; {} has the lease", holder.name);
        }
        let is_outside = facts.chain.is_some_and(|chain| chain.standing == Some(Standing::NotInSet));
        let severity = if is_outside { Severity::Warning } else { Severity::Critical };
        Some(Problem::new(severity, kind, key, text).lasting(activity.signed_ago))
    }
}

fn is_short_pause(facts: &KeyFacts<'_>, activity: &Activity) -> bool {
    match (facts.chain, activity.last_signature, activity.signed_ago) {
        (Some(chain), Some(signed), Some(ago)) => ago < PAUSE_MAX && chain.confirms_pause(signed.height()),
        _ => false,
    }
}

/// An Ethereum key is refused until beacon nodes show that no copy signs. Its signer counts a refusal as lost only if
/// that takes longer than planned.
fn assess_wait(facts: &KeyFacts<'_>, key: &Subject) -> Option<Problem> {
    let waits = RefusalCause::Rule(Rule::Witnessed.number());
    let (_, wait) = refusals(facts).find(|(_, it)| facts.record.is_starting && it.cause == Some(waits))?;
    Some(Problem { is_expected: wait.lost == 0, ..Problem::of(Kind::Waiting, key, &wait.text) })
}

fn assess_store(facts: &KeyFacts<'_>, key: &Subject) -> Option<Problem> {
    facts.holder.iter().chain(facts.others).filter(|signer| signer.is_connected()).find_map(|signer| {
        let cause = signer.report?.too_long.as_ref()?;
        let text = format!(
            "the key store of signer {} has refused raw bytes, so large proposals are lost: {cause}. Use another key store",
            signer.name
        );
        Some(Problem::of(Kind::StoreTooSmall, key, text))
    })
}

/// Earlier releases gave Tezos keys the policy of CometBFT keys. No release changes the policy of a key automatically.
fn assess_defaults(facts: &KeyFacts<'_>, key: &Subject) -> Option<Problem> {
    let record = facts.record;
    let Policy { max_jump_heights, window_heights, shared, .. } = record.policy;
    let is_old =
        record.chain.protocol() == Protocol::Tezos && max_jump_heights == Policy::default().max_jump_heights;
    is_old.then(|| {
        let share = if !shared && window_heights == 0 { " --shared on" } else { "" };

        let text = format!(
            "a pause of {max_jump_heights} levels stops it: run `interlock key policy {} --max-jump {}{share} --reason TEXT`",
            word(&record.name),
            Protocol::Tezos.defaults().max_jump_heights
        );
        Problem::of(Kind::OldDefaults, key, text)
    })
}

/// The refusals of those that may sign now, each with the name of who refused.
fn refusals<'a>(facts: &KeyFacts<'a>) -> impl Iterator<Item = (String, &'a Refusals)> {
    let sharing = if facts.record.policy.shared { facts.others } else { &[] };
    let signers = facts.holder.into_iter().chain(sharing.iter().copied()).filter(SignerFacts::is_connected);
    let reported = signers.filter_map(|signer| {
        let refusals = signer.report?.refusals.as_ref()?;
        Some((format!("signer {}", signer.name), refusals))
    });
    reported.chain(facts.denials.map(|denials| ("the guard cluster".to_owned(), denials)))
}

/// Why a healthy signer gets no requests. These causes look the same from here.
fn silence_causes(facts: &KeyFacts<'_>) -> &'static str {
    let witnessed = facts.chain.and_then(|chain| Some(chain.blocks.last()?.height));
    match facts.record.chain.protocol() {
        Protocol::Cometbft if witnessed > Some(facts.record.reach_height().saturating_add(BEHIND_MAX)) => {
            "the chain goes on, but its validator node asks for none"
        }
        Protocol::Cometbft if facts.chain_height.is_some() => "halted chain, or no peers",
        Protocol::Cometbft => "halted chain, or no peers, or not in the validator set",
        Protocol::Ethereum => "no validator client asks, or the validator has exited",
        Protocol::Tezos => "no baker asks, or it has no rights",
        Protocol::Generic => "its program asks for no approvals",
    }
}
