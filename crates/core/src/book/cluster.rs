//! What holds for all keys of a cluster: the rule version, whether automation is paused, and who is in maintenance.

use crate::denial::Denial;
use crate::ids::Epoch;
use crate::rule::Rule;
use crate::text::{Reason, SignerId};
use crate::verdict::Verdict;
use alloc::vec::Vec;
use minicbor::{Decode, Encode};

/// The cluster's own settings.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct Settings {
    rules: u32,
    automation: Automation,
}

/// Whether automation is paused for all keys. It is not encoded before its first change.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default, Encode, Decode)]
pub(super) struct Automation {
    /// Why it is paused; `None` while it runs.
    #[n(0)]
    paused: Option<Reason>,
    /// How often it was changed. Invariant: never falls.
    #[n(1)]
    version: u64,
    /// The signers that the leader gives no lease. No rule reads this.
    #[cbor(n(2), skip_if = "Vec::is_empty")]
    in_maintenance: Vec<SignerId>,
}

impl Settings {
    pub(crate) fn new(rules: u32) -> Self {
        Self { rules, automation: Automation::default() }
    }

    pub(super) fn decoded(rules: u32, automation: Option<Automation>) -> Self {
        Self { rules, automation: automation.unwrap_or_default() }
    }

    /// The automation setting for the encoding: `None` before its first change.
    pub(super) fn automation(&self) -> Option<&Automation> {
        (self.automation != Automation::default()).then_some(&self.automation)
    }

    pub fn rules(&self) -> u32 {
        self.rules
    }

    /// Why automation is paused for all keys; `None` while it runs. A single key can still be paused in its own record.
    pub fn automation_paused(&self) -> Option<&Reason> {
        self.automation.paused.as_ref()
    }

    /// How often automation was paused or resumed. The next such command must name this number.
    pub fn automation_version(&self) -> u64 {
        self.automation.version
    }

    pub fn in_maintenance(&self) -> &[SignerId] {
        &self.automation.in_maintenance
    }

    /// Begins or ends the maintenance of a signer (R36).
    pub(super) fn set_maintenance(
        &mut self,
        expected: u64,
        signer: &SignerId,
        begins: bool,
    ) -> Result<Verdict, Denial> {
        let mut changed = self.automation.clone();
        match begins {
            true if changed.in_maintenance.contains(signer) => {}
            true => changed.in_maintenance.push(signer.clone()),
            false => changed.in_maintenance.retain(|other| other != signer),
        }
        self.change_automation(expected, changed)
    }

    pub(super) fn raise_rules(&mut self, rules: u32) {
        self.rules = rules;
    }

    /// Pauses or resumes automation of all keys (R36, R37).
    pub(super) fn set_automation(
        &mut self,
        expected: u64,
        paused: Option<&Reason>,
    ) -> Result<Verdict, Denial> {
        let changed = Automation { paused: paused.cloned(), ..self.automation.clone() };
        self.change_automation(expected, changed)
    }

    fn change_automation(&mut self, expected: u64, changed: Automation) -> Result<Verdict, Denial> {
        let current = self.automation.version;
        if self.automation == changed {
            return Ok(Verdict::AlreadyDone { rule: Rule::KeyChanged, epoch: Epoch(0), version: current });
        }
        if expected != current {
            return Err(Denial::VersionMoved { current, expected });
        }
        self.automation = Automation { version: current.saturating_add(1), ..changed };
        Ok(Verdict::Changed { version: self.automation.version })
    }
}
