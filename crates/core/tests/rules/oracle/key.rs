//! One key of the oracle, derived from its history, and the rules for requests about it.

use super::history::{ATTESTATION_OF_ETHEREUM, BLOCK_OF_ETHEREUM, History, Mark, version_seen};
use super::rules::{far_round, raised, unsound, would_unlock};
use interlock_core::command::AddKey;
use interlock_core::tezos::Kind;
use interlock_core::{Action, Epoch, Holder, Intent, Reason, Rule, Watermark};

#[derive(Clone, PartialEq, Eq)]
pub(super) struct Key {
    pub(super) added: AddKey,
    pub(super) frozen: Option<Reason>,
    pub(super) retired: bool,
    pub(super) version: u64,
    pub(super) first_epoch: u64,    // Before the first holder in this cluster.
    pub(super) grants: Vec<Holder>, // All holders so far, in order; each grant adds one epoch.
    pub(super) held: bool,
    pub(super) history: History,
    pub(super) window: Option<u64>,
    pub(super) paused: Option<Reason>,
    pub(super) unused: bool,
    pub(super) quarantined: Option<Reason>,
    pub(super) is_late: bool, // Added after the restore that this cluster began with.
    pub(super) unstated: Option<u64>, // The duty that a statement about the old cluster must pass.
}

impl Key {
    pub(super) fn epoch(&self) -> Epoch {
        Epoch(self.first_epoch + self.grants.len() as u64)
    }

    pub(super) fn is_active(&self) -> bool {
        self.frozen.is_none() && self.quarantined.is_none() && !self.retired
    }

    pub(super) fn holder(&self) -> Option<&Holder> {
        self.grants.last().filter(|_| self.held)
    }

    /// The highest height that one step may reach from `here`.
    fn furthest(&self, here: u64) -> u64 {
        here.saturating_add(self.added.policy.max_jump_heights)
    }

    /// R13. From rule version 6 on, epochs are compared with epochs. The shortest epoch has 8 slots.
    fn is_far(&self, asked: &Mark, here: u64, rules_raised: u32) -> bool {
        if asked.kind != ATTESTATION_OF_ETHEREUM || rules_raised < 5 {
            return asked.height() > self.furthest(here);
        }
        let newest = |kind| self.history.newest(kind).map(|(at, _)| at[0]);
        let epoch = newest(ATTESTATION_OF_ETHEREUM).or(newest(BLOCK_OF_ETHEREUM).map(|slot| slot / 8));
        asked.at[0] > epoch.unwrap_or(0) + self.added.policy.max_jump_heights / 8
    }

    /// R13. From rule version 7 on, a Tezos key without any history begins at any level.
    fn is_new_baker(&self, rules_raised: u32) -> bool {
        let is_empty = self.history.marks.is_empty() && self.history.floors.is_empty();
        is_empty && self.added.chain.protocol() as u8 == 2 && rules_raised > 5
    }

    /// R39: the newest height of the messages that the key signs regularly.
    fn duty(&self) -> Option<u64> {
        let newest = |kind| self.history.newest(kind).map(|(at, _)| at[0]);
        match self.added.chain.protocol() as u8 {
            1 => newest(ATTESTATION_OF_ETHEREUM),
            2 => newest(20 + Kind::Attestation as u8).max(self.history.floors.iter().copied().max()),
            _ => Some(self.history.height()),
        }
    }

    /// R39: all that the history covers, in the unit of a duty.
    pub(super) fn covered(&self) -> u64 {
        if self.added.chain.protocol() as u8 == 1 { self.duty().unwrap_or(0) } else { self.reach() }
    }

    /// R39: its history in an old cluster was not stated.
    pub(super) fn is_silent(&self) -> bool {
        self.unstated.is_some() && self.duty() <= self.unstated
    }

    /// The key at the start of the next cluster, after a restore.
    pub(super) fn restored(&self, first_epoch: u64, reason: &Reason) -> Self {
        let mut next = self.clone();
        next.end_window();
        next.unstated = Some(next.covered());
        let quarantined = (!next.retired).then(|| reason.clone());
        let (grants, version) = (Vec::new(), self.version + 1);
        Self { first_epoch, grants, version, quarantined, held: false, unused: false, is_late: false, ..next }
    }

    fn reach(&self) -> u64 {
        self.history.height().max(self.window.unwrap_or(0))
    }

    fn end_window(&mut self) {
        self.held &= self.window.is_none();
        self.history.floors.extend(self.window.take());
    }

    /// R7 to R14.
    pub(super) fn judge(&mut self, intent: &Intent, rules_raised: u32) -> Rule {
        let (asked, history) = (Mark::of(intent, self.epoch().0), &self.history);
        let (newest, here) = (history.newest(asked.kind), history.payload(&asked));
        let other = asked.kind / 10 != self.added.chain.protocol() as u8;
        let same = here.flatten().map(|(payload, _)| payload) == asked.payload;
        let behind = newest.is_some_and(|(at, source)| asked.at < at || asked.source < source);
        match () {
            () if other || asked.source > asked.at[0] => Rule::IntentSound,
            () if newest == Some((asked.at, asked.source)) && same => Rule::Repeat,
            () if history.excludes(asked.height()) => Rule::AboveFloor,
            () if behind => Rule::NoRegression,
            () if here == Some(None) => Rule::AboveFloor,
            () if here.is_some() => Rule::NoConflict,
            () if self.added.policy.lock_rule && would_unlock(history, &asked) => Rule::LockRespected,
            () if !self.is_new_baker(rules_raised) && self.is_far(&asked, history.height(), rules_raised) => {
                Rule::JumpBounded
            }
            () if far_round(history, &asked) => Rule::JumpBounded,
            () => {
                self.unused = false;
                self.history.push(asked);
                Rule::Advance
            }
        }
    }

    /// R20, then the same checks as for a holder.
    pub(super) fn shared(&mut self, by: &Holder, intent: &Intent, rules_raised: u32) -> Rule {
        let is_signer = self.added.signers.contains(&by.signer);
        if is_signer { self.judge(intent, rules_raised) } else { Rule::SignerRegistered }
    }

    /// R9, R10, R13, R15, R16.
    pub(super) fn reserve(&mut self, height: u64, up_to: u64) -> Rule {
        let ahead = self.added.policy.window_heights;
        match () {
            () if self.history.excludes(height) => Rule::AboveFloor,
            () if height < self.history.height() => Rule::NoRegression,
            () if height > self.furthest(self.reach()) => Rule::JumpBounded,
            () if ahead == 0 || up_to < height || up_to - height > ahead => Rule::WindowAllowed,
            () if self.added.chain.protocol() as u8 == 2 && up_to > u32::MAX.into() => Rule::WindowAllowed,
            () => {
                self.unused = false;
                self.window = self.window.max(Some(up_to));
                Rule::WindowReserved
            }
        }
    }

    /// R20 to R22, R25.
    pub(super) fn lease(
        &mut self,
        to: &Holder,
        expected: Epoch,
        handed_over: bool,
        refused: Option<Rule>,
    ) -> Rule {
        let recent = expected == self.epoch() || expected.next() == Some(self.epoch());
        match () {
            () if !self.added.signers.contains(&to.signer) => Rule::SignerRegistered,
            () if self.holder() == Some(to) && recent => Rule::LeaseGranted,
            () if expected != self.epoch() => Rule::EpochExpected,
            () if self.held && !handed_over => Rule::LeaseFree,
            () if refused.is_some() => refused.unwrap(),
            () => {
                self.end_window();
                self.unused &= self.added.policy.lease_ttl_ms.is_none();
                self.grants.push(to.clone());
                self.held = true;
                Rule::LeaseGranted
            }
        }
    }

    /// R23, R24, R26. `kept` is what the process remembers from its window.
    pub(super) fn release(
        &mut self,
        by: &Holder,
        epoch: Epoch,
        given: Option<&Watermark>,
        kept: Option<&History>,
    ) -> Rule {
        if epoch != self.epoch() || (self.held && self.holder() != Some(by)) {
            return Rule::ReleasedByHolder;
        }
        if let Some(given) = given.filter(|_| self.held) {
            let fits = |kept: &&History| kept.continues(&self.history) && Some(kept.height()) <= self.window;
            let ours = given.protocol() == self.added.chain.protocol();
            let shown = |known: &&History| ours && known.comes_to(given);
            let kept = kept.filter(fits).filter(shown).cloned();
            match kept.or_else(|| Some(&self.history).filter(shown).cloned()) {
                Some(history) => (self.history, self.window) = (history, None),
                None => return Rule::GiveBackSound,
            }
        }
        self.end_window();
        self.held = false;
        Rule::LeaseReleased
    }

    /// R35: whether the change would drop the holder of an identity lease, or change its time to live.
    fn takes_identity(&self, next: &Self) -> bool {
        let (is, shall) = (&self.added, &next.added);
        let dropped = self.holder().is_some_and(|by| !shall.signers.contains(&by.signer));
        is.policy.lease_ttl_ms != shall.policy.lease_ttl_ms || (dropped && is.policy.lease_ttl_ms.is_some())
    }

    /// R39.
    fn may_lift(&self, action: &Action) -> bool {
        match action {
            Action::LiftQuarantine { never_in_old_cluster: true, .. } => self.is_late,
            Action::LiftQuarantine { .. } => !self.is_silent() || self.added.policy.lease_ttl_ms.is_some(),
            _ => true,
        }
    }

    /// R32 to R37, R39, R13, R41: makes an operator's change, if no rule refuses it.
    pub(super) fn operate(&mut self, action: &Action, rules_raised: u32) -> Rule {
        let mut next = self.clone();
        let mut far = false;
        match action {
            Action::Freeze { reason, .. } => next.frozen = Some(reason.clone()),
            Action::Unfreeze { .. } => next.frozen = None,
            Action::Retire { .. } => next.retired = true,
            Action::SetPolicy { policy, .. } => {
                let (was, shall) = (self.added.policy.lease_ttl_ms, policy.lease_ttl_ms);
                if was.is_some() && shall.is_none() && !self.unused && rules_raised > 3 {
                    let missing = "left its identity lease: import its signing history, then unfreeze it";
                    next.frozen = Reason::parse(missing).ok();
                }
                let leaves_unknown = was.is_some() && shall.is_none() && self.is_late && self.is_silent();
                if leaves_unknown && self.quarantined.is_none() {
                    next.quarantined = Reason::parse("added after a restore").ok();
                }
                next.added.policy = *policy;
            }
            Action::SetSigners { signers, .. } => next.added.signers.clone_from(signers),
            Action::SetAutomation { paused, .. } => next.paused.clone_from(paused),
            Action::Import { claim, jump_confirmed, .. } => {
                let protocol = self.added.chain.protocol() as u8;
                let Some(raised) = raised(&self.history, claim, protocol, rules_raised) else {
                    return Rule::ClaimSound;
                };
                let newest = |mark: &&Mark| raised.newest(mark.kind).is_some_and(|(at, _)| at == mark.at);
                let mut marks = raised.marks.iter().filter(newest);
                let is_far = if protocol == 1 && rules_raised > 4 {
                    marks.any(|mark| self.is_far(mark, self.reach(), rules_raised))
                } else {
                    marks.any(|mark| far_round(&self.history, mark))
                        || raised.height() > self.furthest(self.reach())
                };
                far = !jump_confirmed && is_far;
                next.unused &= !raised.repeats();
                next.history = raised;
            }
            Action::LiftQuarantine { never_in_old_cluster, .. } if self.quarantined.is_some() => {
                next.quarantined = None;
                next.unstated = self.unstated.filter(|_| !never_in_old_cluster);
            }
            _ => {}
        }
        let broken = unsound(&next.added, rules_raised);
        match () {
            () if broken.is_some() => return broken.unwrap(),
            () if self.retired && !matches!(action, Action::Retire { .. }) => return Rule::StateFits,
            () if next == *self => return Rule::KeyChanged,
            () if self.held && self.takes_identity(&next) => return Rule::StateFits,
            () if version_seen(action) != Some(self.version) => return Rule::VersionExpected,
            () if far => return Rule::JumpBounded,
            () if !self.may_lift(action) => return Rule::HistoryStated,
            () if rules_raised == 0 && next.added.policy.window_heights > 0 => return Rule::RulesInForce,
            () if next.paused == self.paused => next.end_window(),
            () => {}
        }
        let may_hold = !next.retired && !next.added.policy.shared;
        next.held = may_hold && next.holder().is_some_and(|by| next.added.signers.contains(&by.signer));
        next.version += 1;
        *self = next;
        Rule::KeyChanged
    }
}
