//! Remembers the refused requests of each key until it signs a new height. Programs of others do not
//! report their refusals, but every node applies them.

use crate::placement::Findings;
use interlock_core::{Action, Command, Verdict};
use interlock_health::{REPORT_KEYS_MAX, RefusalCause, Refusals};

impl Findings {
    pub(crate) fn note_denial(&self, command: &Command, verdict: &Verdict) {
        let (Verdict::Denied(denial), Action::Approve { intent, .. }) = (verdict, &command.action) else {
            return;
        };
        let Some(is_late) = Refusals::is_late(denial.rule().number()) else { return };
        let mut keys = self.denials.lock();
        if keys.len() < REPORT_KEYS_MAX || keys.contains_key(&command.key) {
            keys.entry(command.key).or_default().add(
                Some(intent.position()),
                is_late,
                RefusalCause::Rule(denial.rule().number()),
                &denial.to_string(),
            );
        }
    }
}
