//! Remembers the refused requests of each key until it signs a new height. Programs of others and older signers do not
//! report their refusals, but every node applies them.

use interlock_core::{Action, Command, KeyId, Verdict};
use interlock_health::{REPORT_KEYS_MAX, Refusals};
use interlock_host::Mutex;
use std::collections::HashMap;
use std::sync::MutexGuard;

#[derive(Debug, Default)]
pub(crate) struct Denials(Mutex<HashMap<KeyId, Refusals>>);

impl Denials {
    pub(crate) fn lock(&self) -> MutexGuard<'_, HashMap<KeyId, Refusals>> {
        self.0.lock()
    }

    pub(crate) fn applied(&self, command: &Command, verdict: &Verdict) {
        let (Verdict::Denied(denial), Action::Approve { intent, .. }) = (verdict, &command.action) else {
            return;
        };
        let Some(is_late) = Refusals::is_late(denial.rule().number()) else { return };
        let mut keys = self.lock();
        if keys.len() < REPORT_KEYS_MAX || keys.contains_key(&command.key) {
            keys.entry(command.key).or_default().add(Some(intent.position()), is_late, &denial.to_string());
        }
    }
}
