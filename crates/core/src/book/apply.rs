//! `apply`, the only function that changes the records.
//!
//! It is total and deterministic: every command gets a verdict, and the verdict is equal on every replica. The checks
//! run in the order of the rules. A change is made on a copy of the record. The copy replaces the record only if the
//! invariants hold. An approval changes only the watermark, so the watermark itself checks it.

use super::{Book, RULES_NEWEST, RULES_PREVIOUS, Settings, raise_commands};
use crate::command::{Action, Command};
use crate::denial::Denial;
use crate::ids::{Epoch, Holder, KeyId, LogPosition};
use crate::intent::Intent;
use crate::key::{KeyRecord, KeyState};
use crate::rule::Rule;
use crate::rule_version::OldRules;
use crate::signing::{self, LeaseContext};
use crate::verdict::{Approved, Verdict};
use crate::{invariant, lease, old, operator, outage, split, witness};

/// The command needs a later release. This release would give it another verdict than a later one.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[error("rule version {asked} is needed, but this release knows rules up to {RULES_NEWEST}; upgrade it")]
pub struct NotUnderstood {
    /// The rule version that the command puts in force.
    pub asked: u32,
}

impl Book {
    /// Whether this code can apply a command. Check this before proposing a command, and again before applying it.
    ///
    /// # Errors
    /// If the command puts rules in force that this code does not have. If a node finds such a command in the log, it
    /// must stop and be upgraded.
    pub fn understands(&self, command: &Command) -> Result<(), NotUnderstood> {
        let Action::RaiseRules { expected_rules, rules } = command.action else { return Ok(()) };
        // Every release refuses the other commands, so this release can apply them.
        let accepted = command.cluster == self.cluster
            && command.key == KeyId::of_cluster(self.cluster)
            && expected_rules == self.rules()
            && Some(rules) == self.rules().checked_add(1);
        if accepted && rules > RULES_NEWEST { Err(NotUnderstood { asked: rules }) } else { Ok(()) }
    }

    /// Applies one command.
    ///
    /// # Panics
    /// If this code does not understand the command ([`Self::understands`]), because any verdict would be wrong.
    pub fn apply(&mut self, at: LogPosition, command: &Command) -> Verdict {
        if let Err(error) = self.understands(command) {
            panic!("{error}");
        }
        self.decide(at, command).unwrap_or_else(Verdict::Denied)
    }

    fn decide(&mut self, at: LogPosition, command: &Command) -> Result<Verdict, Denial> {
        old::check_known(&command.action, self.rules())?;
        if let Action::Approve { .. } | Action::Reserve { .. } = command.action {
            self.check_run_may_sign(command.key)?;
        }
        match &command.action {
            Action::AddKey(add) => {
                self.check_cluster(command)?;
                self.add_key(command.key, add)
            }
            Action::RaiseRules { expected_rules, rules } => {
                self.check_cluster(command)?;
                self.raise_rules(command.key, *expected_rules, *rules)
            }
            Action::Remove { expected_version, reason: _ } => self.remove_key(command, *expected_version),
            Action::Report { .. }
            | Action::CheckHistory
            | Action::DiscardJump { .. }
            | Action::LiftQuarantine { .. } => {
                if self.has_old_quarantines() {
                    return old::quarantine::decide(self, command);
                }
                self.decide_quarantine(command)
            }
            Action::SetAutomation { expected_version, paused, reason: _ }
                if command.key == KeyId::of_cluster(command.cluster) =>
            {
                self.check_cluster(command)?;
                self.settings.set_automation(*expected_version, paused.as_ref())
            }
            Action::SetMaintenance { expected_version, signer, begins, reason: _ } => {
                self.check_cluster(command)?;
                self.settings.set_maintenance(*expected_version, signer, *begins)
            }
            Action::Announce { announcement, step, reason: _ } => {
                self.check_cluster(command)?;
                Ok(self.announcements.apply(announcement, *step))
            }
            Action::Fleet(change) => {
                self.check_cluster(command)?;
                self.fleet.apply(change)
            }
            Action::Approve { holder, epoch, intent } => {
                let (cluster, old) = (self.cluster, self.old_rules());
                let record = self.record(command)?;
                let context = LeaseContext { cluster, key: command.key, epoch: *epoch, at, old };
                approve(record, context, holder, intent).map(Verdict::Approved)
            }
            _ => self.change_record(at, command),
        }
    }

    fn change_record(&mut self, at: LogPosition, command: &Command) -> Result<Verdict, Denial> {
        let (cluster, old) = (self.cluster, self.old_rules());
        let record = self.record(command)?.clone();
        let mut next = record.clone();
        let context = |epoch| LeaseContext { cluster, key: command.key, epoch, at, old };
        let verdict = change(&mut next, &command.action, context, &self.settings, old)?;
        invariant::check(&record, &next).map_err(|invariant| Denial::Broken { invariant })?;

        match &mut self.facts {
            Some(facts) => facts.follow(command.key, &record, &mut next),
            None if self.continued.is_some() => {
                old::quarantine::follow(self, command, &record, &mut next, old)
            }
            None => {}
        }
        next.is_starting |= next.state != record.state && !old.lacks_starts;

        *self.record(command)? = next;
        self.share(command.key);
        Ok(verdict)
    }

    fn raise_rules(&mut self, subject: KeyId, expected: u32, asked: u32) -> Result<Verdict, Denial> {
        let computed = KeyId::of_cluster(self.cluster);
        if subject != computed {
            return Err(Denial::KeyIdMismatch { computed, asked: subject });
        }
        let current = self.rules();
        if asked == current {
            let (epoch, version) = (Epoch(0), u64::from(current));
            return Ok(Verdict::AlreadyDone { rule: Rule::RulesRaised, epoch, version });
        }
        if expected != current || current.checked_add(1) != Some(asked) {
            return Err(Denial::RulesMoved { current, expected, asked });
        }

        self.settings.raise_rules(asked);
        if asked > RULES_PREVIOUS {
            old::quarantine::convert(self);
        }
        Ok(Verdict::RulesRaised { rules: asked })
    }

    /// How the rule version in force differs from today's rules.
    pub(crate) fn old_rules(&self) -> OldRules {
        old::rules_of(self.rules())
    }

    /// Whether an older release has restored this cluster, or may have, and version 10 has not converted it yet.
    pub(super) fn has_old_quarantines(&self) -> bool {
        self.facts.is_none() && self.rules() <= RULES_PREVIOUS
    }

    /// This book after the commands that raise it to the newest rule version.
    pub fn with_newest_rules(mut self) -> Self {
        for command in raise_commands(self.cluster, self.rules(), RULES_NEWEST) {
            self.apply(LogPosition { log_index: 0, item: 0 }, &command);
        }
        self
    }
}

/// Decides an approval, both in the log and in a preview (R3 to R14, R17, R18, R20).
pub(crate) fn approve(
    record: &mut KeyRecord,
    context: LeaseContext,
    holder: &Holder,
    intent: &Intent,
) -> Result<Approved, Denial> {
    check_active(record)?;
    lease::check_asker(record, holder, context.epoch)?;
    signing::approve(record, context, intent)
}

/// Applies every command that changes a record, except approvals. Checks R3 to R5 where they apply.
fn change(
    record: &mut KeyRecord,
    action: &Action,
    context: impl Fn(Epoch) -> LeaseContext,
    settings: &Settings,
    old: OldRules,
) -> Result<Verdict, Denial> {
    match action {
        Action::AddKey(_)
        | Action::RaiseRules { .. }
        | Action::Approve { .. }
        | Action::Remove { .. }
        | Action::SetMaintenance { .. }
        | Action::Announce { .. }
        | Action::Fleet(_)
        | Action::DiscardJump { .. }
        | Action::CheckHistory
        | Action::LiftQuarantine { .. }
        | Action::Report { .. } => unreachable!("decided before"),
        Action::Acquire { holder, expected_epoch } => {
            check_active(record)?;
            lease::acquire(record, holder, *expected_epoch)
        }
        Action::Release { holder, epoch, give_back } => {
            lease::release(record, holder, *epoch, give_back.as_ref(), old)
        }
        Action::Handover { expected_epoch, to, reason: _, grounds, cause: _ } => {
            check_active(record)?;
            lease::handover(record, to, *expected_epoch, grounds.as_ref(), settings)
        }
        Action::Reserve { holder, epoch, height, up_to_height } => {
            check_active(record)?;
            lease::check_leased(record)?;
            lease::check_holder(record, holder, *epoch)?;
            signing::reserve(record, context(*epoch), *height, *up_to_height)
        }
        Action::Freeze { expected_version, reason, note } => {
            operator::freeze(record, *expected_version, reason, note)
        }
        Action::Unfreeze { expected_version, reason: _ } => operator::unfreeze(record, *expected_version),
        Action::Import { expected_version, claim, jump_confirmed, reason: _ } => {
            operator::import(record, *expected_version, claim, *jump_confirmed, old)
        }
        Action::SetPolicy { expected_version, policy, reason } => {
            operator::set_policy(record, *expected_version, *policy, reason, old)
        }
        Action::SetAutomation { expected_version, paused, reason: _ } => {
            operator::set_automation(record, *expected_version, paused.as_ref())
        }
        Action::SetSigners { expected_version, signers, reason: _ } => {
            operator::set_signers(record, *expected_version, signers)
        }
        Action::SetPrimary { expected_version, signer, reason: _ } => {
            operator::set_primary(record, *expected_version, signer.as_ref())
        }
        Action::SetTeam { expected_version, team_name, reason: _ } => {
            operator::set_team(record, *expected_version, team_name)
        }
        Action::SkipWait { expected_version, reason: _ } => operator::skip_wait(record, *expected_version),
        Action::ExplainHeight { height } => Ok(outage::explain(record, *height)),
        Action::SetShare { signer, share } => split::set_share(record, signer, *share),
        Action::Witness { signer, seen: _ } => witness::accept(record, signer),
        Action::Retire { expected_version, reason } => operator::retire(record, *expected_version, reason),
    }
}

fn check_active(record: &KeyRecord) -> Result<(), Denial> {
    match &record.state {
        KeyState::Active => Ok(()),
        state => Err(Denial::NotActive { state: state.clone() }),
    }
}
