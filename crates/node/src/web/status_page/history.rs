//! The recent history of leases, keys and rules. It is pure, and gets the applied commands in the order of the log.
//!
//! Each list has a limit, and unknown values stay unknown. The time without a signature is measured between two
//! approvals that this node has applied. If it did not apply both, the time is unknown.

use crate::common::audit_wire::{Item, summary};
use interlock_core::{Action, Holder, KeyId, LogPosition, MoveCause, Verdict};
use serde::Serialize;
use std::collections::{BTreeMap, HashMap, VecDeque};

/// Number of lease changes that are kept.
const MOVES_MAX: usize = 200;
/// Number of changes by operators that are kept.
const CHANGES_MAX: usize = 100;

#[derive(Serialize)]
#[serde(remote = "LogPosition")]
struct Place {
    log_index: u64,
    item: u32,
}

/// A lease was granted or returned.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub(super) struct Move {
    #[serde(flatten, with = "Place")]
    pub(super) at: LogPosition,
    pub(super) at_ms: Option<u64>,
    pub(super) key: String,
    /// The previous holder. `None`: there was none.
    pub(super) from: Option<String>,
    /// The new holder. `None`: the lease was returned.
    pub(super) to: Option<String>,
    pub(super) epoch: u64,
    pub(super) why: String,
    /// It was an automatic failover.
    pub(super) by_itself: bool,
    /// The key's last approval before this, if this node saw one.
    pub(super) last_before_ms: Option<u64>,
    /// The key's first approval after this. `None`: there was none yet, or this node did not see it.
    pub(super) first_after_ms: Option<u64>,
    /// The key has not signed since.
    pub(super) waiting: bool,
}

/// A change by an operator or by the cluster itself.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub(super) struct Change {
    #[serde(flatten, with = "Place")]
    pub(super) at: LogPosition,
    pub(super) at_ms: Option<u64>,
    pub(super) key: String,
    pub(super) text: String,
}

/// The refusals of one rule.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub(super) struct Refused {
    pub(super) rule: u32,
    pub(super) name: &'static str,
    pub(super) count: u64,
    pub(super) last_at_ms: Option<u64>,
    pub(super) last_key: String,
    pub(super) last_text: String,
}

#[derive(Debug, Default)]
pub(super) struct History {
    moves: VecDeque<Move>,
    changes: VecDeque<Change>,
    refusals: BTreeMap<u32, Refused>,
    /// When the newest approval or reservation of each key was applied.
    approvals: HashMap<KeyId, Option<u64>>,
    /// For each of these keys, the lease change whose first approval is still missing.
    waiting: HashMap<KeyId, LogPosition>,
    begins_at: Option<LogPosition>,
    last: Option<LogPosition>,
    lost: bool,
}

impl History {
    /// Adds one command. Known commands are skipped, because the audit trail and the channel overlap.
    pub(super) fn take(&mut self, item: &Item<'_>, name: impl FnOnce() -> String) {
        if self.last.is_some_and(|last| item.at <= last) {
            return;
        }
        self.begins_at.get_or_insert(item.at);
        self.last = Some(item.at);
        match item.verdict {
            Verdict::Approved(_) | Verdict::Reserved(_) => self.signed(item),
            Verdict::Granted(grant) => {
                self.moved(item, name(), grant.previous.as_ref(), Some(&grant.holder), grant.epoch.0);
            }
            Verdict::Released { epoch } => {
                self.moved(item, name(), item.command.action.holder(), None, epoch.0)
            }
            Verdict::Denied(denial) => self.refused(item, name(), denial.rule().number()),
            Verdict::Changed { .. } | Verdict::RulesRaised { .. } => {
                let text = summary(item.command, item.verdict);
                let change = Change { at: item.at, at_ms: item.at_ms, key: name(), text };
                push(&mut self.changes, change, CHANGES_MAX);
            }
            Verdict::AlreadyDone { .. } => {}
        }
    }

    /// Some applied entries were missed. Values that depend on them are unknown from now on.
    pub(super) fn lost_some(&mut self) {
        self.forget_approvals();
        self.lost = true;
    }

    /// The approvals around the last command are unknown.
    pub(super) fn forget_approvals(&mut self) {
        self.approvals.clear();
        self.moves.iter_mut().for_each(|known| known.waiting = false);
        self.waiting.clear();
    }

    fn signed(&mut self, item: &Item<'_>) {
        let key = item.command.key;
        self.approvals.insert(key, item.at_ms);
        let Some(at) = self.waiting.remove(&key) else { return };
        if let Some(known) = self.moves.iter_mut().rev().find(|known| known.at == at) {
            (known.first_after_ms, known.waiting) = (item.at_ms, false);
        }
    }

    fn moved(
        &mut self,
        item: &Item<'_>,
        key: String,
        from: Option<&Holder>,
        to: Option<&Holder>,
        epoch: u64,
    ) {
        let before = match to {
            Some(_) => self.waiting.insert(item.command.key, item.at),
            None => self.waiting.remove(&item.command.key),
        };
        // The previous lease ended before it was used.
        let unused = |known: &&mut Move| before == Some(known.at);
        if let Some(known) = self.moves.iter_mut().rev().find(unused) {
            known.waiting = false;
        }
        let (why, by_itself) = reason(&item.command.action);
        let last_before_ms = self.approvals.get(&item.command.key).copied().flatten();
        let moved = Move {
            at: item.at,
            at_ms: item.at_ms,
            key,
            from: from.map(ToString::to_string),
            to: to.map(ToString::to_string),
            epoch,
            why,
            by_itself,
            last_before_ms,
            first_after_ms: None,
            waiting: to.is_some(),
        };
        push(&mut self.moves, moved, MOVES_MAX);
    }

    fn refused(&mut self, item: &Item<'_>, last_key: String, rule: u32) {
        let count = self.refusals.get(&rule).map_or(0, |before| before.count) + 1;
        let last_text = summary(item.command, item.verdict);
        let name = item.verdict.rule().name();
        self.refusals
            .insert(rule, Refused { rule, name, count, last_at_ms: item.at_ms, last_key, last_text });
    }

    /// The newest lease changes. The newest is first.
    pub(super) fn moves(&self, count: usize) -> Vec<Move> {
        self.moves.iter().rev().take(count).cloned().collect()
    }

    /// When the key with this name got a new holder.
    pub(super) fn grants_ms(&self, key: &str) -> Vec<u64> {
        self.moves.iter().filter(|it| it.key == key && it.to.is_some()).filter_map(|it| it.at_ms).collect()
    }

    /// The newest changes by operators. The newest is first.
    pub(super) fn changes(&self, count: usize) -> Vec<Change> {
        self.changes.iter().rev().take(count).cloned().collect()
    }

    /// The refusals by rule. The newest is first.
    pub(super) fn refusals(&self) -> Vec<Refused> {
        let mut refusals: Vec<Refused> = self.refusals.values().cloned().collect();
        refusals.sort_by_key(|refused| std::cmp::Reverse(refused.last_at_ms));
        refusals
    }

    /// When the newest approval of a key was applied. `None`: this node has not seen one, or does not know when.
    pub(super) fn approved_at_ms(&self, key: KeyId) -> Option<u64> {
        self.approvals.get(&key).copied().flatten()
    }

    /// The log index where this history starts, and whether entries were missed after it.
    pub(super) fn starts_at(&self) -> (Option<u64>, bool) {
        (self.begins_at.map(|at| at.log_index), self.lost)
    }
}

fn push<T>(list: &mut VecDeque<T>, newest: T, max: usize) {
    if list.len() == max {
        list.pop_front();
    }
    list.push_back(newest);
}

/// The reason of a lease change, and whether it was an automatic failover.
fn reason(action: &Action) -> (String, bool) {
    match action {
        Action::Handover { reason, .. } => {
            (reason.to_string(), matches!(action.move_cause(), Some(MoveCause::Automatic(_))))
        }
        Action::Acquire { .. } => ("it requested the free lease".to_owned(), false),
        Action::Release { .. } => ("it returned the lease".to_owned(), false),
        _ => (String::new(), false),
    }
}

#[cfg(test)]
#[path = "history_tests.rs"]
mod tests;
