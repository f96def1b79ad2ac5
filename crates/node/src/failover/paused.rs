//! Alarms about leases that would move if automatic failover were not paused. They end when the pause is lifted or the
//! holder is healthy again.

use crate::failover::cause::Cause;
use crate::failover::signer_health::CheckedKeys;
use crate::failover::{AlarmKind, Alarms};
use interlock_core::{KeyId, KeyName, Reason};
use std::collections::BTreeSet;
use std::time::Instant;

#[derive(Debug, Default)]
pub(super) struct Paused(BTreeSet<KeyId>);

impl Paused {
    /// The lease of this key stays in place only because of a pause.
    pub(super) fn raise(
        &mut self,
        alarms: &Alarms,
        (key, name): (KeyId, &KeyName),
        (cause, why): (Cause, &Reason),
        now: Instant,
    ) {
        let text = format!("{cause}, and automatic failover is paused ({why})");
        alarms.raise(key, AlarmKind::AutomationPaused, name, text, now);
        self.0.insert(key);
    }

    /// No pause keeps the lease of this key in place.
    pub(super) fn clear(&mut self, alarms: &Alarms, key: KeyId) {
        if self.0.remove(&key) {
            alarms.clear(key, AlarmKind::AutomationPaused);
        }
    }

    /// Ends the alarms of checked keys whose leases need not move.
    pub(super) fn clear_resolved(&mut self, alarms: &Alarms, keys: &[KeyId], checked: &CheckedKeys) {
        if self.0.is_empty() {
            return;
        }
        let moves = checked
            .lease_moves
            .iter()
            .map(|lease_move| lease_move.key)
            .chain(checked.stuck_keys.iter().map(|stuck| stuck.key));
        let moves: BTreeSet<KeyId> = moves.collect();
        for key in keys.iter().filter(|key| !moves.contains(*key)) {
            self.clear(alarms, *key);
        }
    }

    /// Another node is the leader and takes care of the keys.
    pub(super) fn stop_leading(&mut self) {
        self.0.clear();
    }
}
