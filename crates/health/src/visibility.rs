//! What one look could see of a key, apart from its problems. It tells a recovery from a lack of news.

use crate::expiry::rough_time;
use crate::key::{KeyFacts, Viewpoint};
use crate::kind::{Kind, Source};
use crate::problem::{Subject, first_few};
use crate::signers::SignerFacts;
use interlock_core::witness::{Outcome, Standing};
use interlock_core::{Epoch, KeyState, Watermark, identity};
use std::collections::BTreeMap;
use std::ops::Range;
use std::time::{Duration, Instant};

/// If all signers are connected for this long and none watches the chain, an operator has removed the witness.
const UNWATCHED_AFTER: Duration = Duration::from_secs(30);
/// A healthy key may miss this many of the newest blocks.
const MISSED_MAX: usize = 1;
/// An Ethereum validator has a problem after this many missed epochs in a row.
const MISSED_EPOCHS_MIN: u64 = 3;
/// If an account is so many epochs behind the signatures, an operator has removed the witness. That is a day.
const ACCOUNT_AGE_MAX: u64 = 225;
/// A message mentions a failover for this long.
const FAILOVER_SHOWN: Duration = Duration::from_mins(15);
/// A longer word in a reason is a signature. It would fill the screen of a pager.
const WORD_MAX: usize = 100;

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct KeyVisibility {
    /// No witness shows the present chain.
    is_blind: bool,
    /// The key has missed blocks, and no witness shows how many the chain counts.
    lacks_downtime: bool,
    pub(crate) is_stopped: bool,
    pub(crate) is_idle: bool,
    /// The newest duties that are known were not done.
    pub(crate) is_recovering: bool,
    /// For this long, a new leader cannot know whether a standby will take an identity lease.
    pub(crate) lease_wait: Duration,
    /// Since the present lease was granted, if that was recently.
    lease_age: Option<Duration>,
}

impl KeyVisibility {
    pub(crate) fn is_blind_to(self, kind: Kind) -> bool {
        self.is_blind && kind.source() == Source::Chain || self.lacks_downtime && kind == Kind::JailNear
    }

    /// Whether the key may still have this problem, although the look has not found it.
    pub(crate) fn may_hide(self, kind: Kind) -> bool {
        match kind.source() {
            Source::Signatures => self.is_stopped || self.is_idle,
            _ => kind == Kind::MissingBlocks && self.is_recovering,
        }
    }
}

/// What earlier looks have shown about the lease and the chain of a key.
#[derive(Debug, Clone, Default)]
pub(crate) struct KeyTimeline {
    /// The validator was in the set since an operator last stopped the key.
    pub(crate) was_in_set: bool,
    unwatched_since: Option<Instant>,
    epoch: Option<Epoch>,
    granted_at: Option<Instant>,
    /// The newest epochs in a row with an approved attestation.
    attested: Range<u64>,
}

impl KeyTimeline {
    pub(crate) fn observe(&mut self, facts: &KeyFacts<'_>, now: Instant) {
        let mut is_watched = false;
        if let Some(chain) = facts.chain {
            // A follower has only the blocks. At its first look, the validator may have left already.
            let unseen = if self.epoch.is_none() { chain.blocks.len() } else { 1 };
            let mut blocks = chain.blocks.iter().rev().take(unseen);
            let had_duty = blocks.any(|it| !matches!(it.outcome, Outcome::NotInSet | Outcome::Jailed));
            self.was_in_set |= had_duty || chain.standing == Some(Standing::InSet);
            is_watched = chain.standing.is_some() || chain.blind.is_some() && !chain.is_unwatched;
            is_watched |= !chain.nodes.is_empty();
        }
        self.was_in_set = facts.is_active() && (self.was_in_set || facts.has_left_set_alarm);

        let hears_all = facts.holder.iter().chain(facts.others).all(SignerFacts::is_connected);
        if facts.viewpoint == Viewpoint::Leader && hears_all && !is_watched {
            self.unwatched_since.get_or_insert(now);
        } else {
            self.unwatched_since = None;
        }

        if self.epoch.replace(facts.record.epoch).is_some_and(|before| before != facts.record.epoch) {
            self.granted_at = Some(now);
        }

        if let Watermark::Ethereum(marks) = &facts.record.watermark
            && let Some(epoch) = marks.attestation.map(|newest| newest.target_epoch)
        {
            let first = if epoch > self.attested.end { epoch } else { self.attested.start };
            self.attested = first..epoch.saturating_add(1);
        }
    }

    /// The newest recorded epochs without an attestation, if they are a problem.
    fn missed_epochs<'a>(&self, facts: &KeyFacts<'a>) -> Option<&'a Range<u64>> {
        let missed = &facts.chain?.missed_epochs;
        let is_recent = self.attested.end.saturating_sub(missed.end) < ACCOUNT_AGE_MAX;
        (is_recent && missed.end - missed.start >= MISSED_EPOCHS_MIN).then_some(missed)
    }

    /// The account is two epochs late, so it shows an outage after its end. Only these misses are news: those of
    /// signed attestations, and those of a key that was never asked.
    pub(crate) fn loses_attestations(&self, facts: &KeyFacts<'_>) -> bool {
        self.missed_epochs(facts).is_some_and(|missed| {
            let signed =
                missed.end.min(self.attested.end).saturating_sub(missed.start.max(self.attested.start));
            signed >= MISSED_EPOCHS_MIN || facts.record.unused.is_some()
        })
    }

    pub(crate) fn visibility(&self, facts: &KeyFacts<'_>, now: Instant) -> KeyVisibility {
        let age = |since| now.saturating_duration_since(since);
        let ttl = Duration::from_millis(facts.record.policy.lease_ttl_ms.unwrap_or(0).into());
        let mut visibility = KeyVisibility {
            lease_wait: identity::wait(ttl),
            lease_age: self.granted_at.map(age).filter(|age| *age < FAILOVER_SHOWN),
            ..KeyVisibility::default()
        };
        if self.unwatched_since.map(age) >= Some(UNWATCHED_AFTER) {
            return visibility;
        }

        let Some(chain) = facts.chain else { return KeyVisibility { is_blind: true, ..visibility } };
        let has_missed = chain.count(Outcome::Signed) < chain.blocks.len();
        visibility.is_blind = chain.standing.is_none();
        visibility.lacks_downtime =
            has_missed && chain.standing == Some(Standing::InSet) && chain.downtime.is_none();
        visibility.is_recovering =
            chain.recently_missed() > MISSED_MAX || self.missed_epochs(facts).is_some();
        visibility
    }
}

/// For a message: the chain, the hosts, what still works, and what Interlock has done.
pub(crate) fn describe(
    facts: &KeyFacts<'_>,
    visibility: KeyVisibility,
    hosts: &BTreeMap<Subject, String>,
) -> String {
    let place = |signer: &SignerFacts<'_>| match hosts.get(&Subject::Signer(signer.name.clone())) {
        Some(host) => format!("{} at {host}", signer.name),
        None => signer.name.to_string(),
    };
    let state = match &facts.record.state {
        KeyState::Frozen { reason } => {
            let words = reason.as_str().split(' ').map(|word| if word.len() > WORD_MAX { "…" } else { word });
            format!("is frozen ({})", words.collect::<Vec<_>>().join(" "))
        }
        _ if visibility.is_stopped => "does not sign".to_owned(),
        _ => "can sign".to_owned(),
    };
    let mut parts = vec![format!("{} on chain {} {state}", facts.record.name, facts.record.chain.name())];

    match (&facts.holder, visibility.lease_age) {
        (Some(holder), Some(age)) => {
            parts.push(format!("{} got the lease {} ago", place(holder), rough_time(age.as_secs())));
        }
        (Some(holder), None) => parts.push(format!("{} holds the lease", place(holder))),
        (None, _) => {}
    }
    for signer in facts.others {
        let state = match (signer.is_cosigner_only(), signer.is_ready) {
            (true, _) => "a cosigner",
            (false, true) => "ready",
            (false, false) => "not ready",
        };
        parts.push(format!("{} is {state}", place(signer)));
    }
    first_few(parts, ", ")
}
