//! A second implementation of every verdict, written from `docs/spec/rules.md`. It searches the whole history instead
//! of a watermark, so it is slow but simple. It shares types with `core`, but no decisions.

mod history;
mod key;
mod rules;

use crate::build::CLUSTER;
use history::{History, Mark, version_seen};
use interlock_core::book::RULES_NEWEST;
use interlock_core::command::{AddKey, OldCluster};
use interlock_core::{
    Action, ClusterId, Command, Digest, Epoch, Grounds, Holder, Intent, KeyId, Reason, Rule,
};
use key::Key;
use rules::{raised, raises_needed, unsound};
use std::collections::BTreeMap;

/// One process and one key.
type Desk = (Holder, KeyId);

#[derive(Clone)]
pub(crate) struct Oracle {
    cluster: ClusterId,
    first_epoch: Option<u64>, // Only in a restored cluster.
    rules_raised: u32,
    paused: Option<Reason>,
    pauses: u64,
    keys: BTreeMap<KeyId, Key>,
    removed: BTreeMap<KeyId, (u64, Vec<Holder>, u64)>, // First epoch, all holders, version.
    reserved: Vec<(Desk, Key)>, // The key as each answer to a reservation shows it, in order.
    newest: BTreeMap<Desk, Epoch>,
    open: BTreeMap<Desk, Key>, // The key as seen by the process with the open window.
    closed: BTreeMap<Desk, History>,
}

impl Oracle {
    pub(crate) fn new() -> Self {
        Self {
            cluster: CLUSTER,
            first_epoch: None,
            rules_raised: 0,
            paused: None,
            pauses: 0,
            keys: BTreeMap::new(),
            removed: BTreeMap::new(),
            reserved: Vec::new(),
            newest: BTreeMap::new(),
            open: BTreeMap::new(),
            closed: BTreeMap::new(),
        }
    }

    /// The start of the next cluster after a restore. All processes are new there.
    pub(crate) fn restored(&self, cluster: ClusterId, reason: &Reason) -> Self {
        let of_removed = self.removed.values().map(|(first, grants, _)| first + grants.len() as u64);
        let epochs = self.keys.values().map(|key| key.epoch().0).chain(of_removed).chain(self.first_epoch);
        let billions = epochs.max().unwrap_or(0) / 1_000_000_000 + 1 + u64::from(cluster.0[0]);
        let first = billions * 1_000_000_000;
        Self {
            cluster,
            first_epoch: Some(first),
            rules_raised: RULES_NEWEST - 1,
            paused: self.paused.clone(),
            pauses: self.pauses,
            keys: self.keys.iter().map(|(id, key)| (*id, key.restored(first, reason))).collect(),
            removed: self.removed.iter().map(|(id, was)| (*id, (first, Vec::new(), was.2))).collect(),
            ..Self::new()
        }
    }

    /// R30 to R34, R36, R41, R37.
    fn add(&mut self, id: KeyId, add: &AddKey) -> Rule {
        let protocol = add.chain.protocol() as u8;
        if KeyId::of(&add.chain, &add.public_key) != id {
            return Rule::KeyNew;
        }
        if let Some(key @ Key { added, history, frozen, retired, quarantined, is_late, .. }) =
            self.keys.get(&id)
        {
            let same = (&added.name, &added.signers, added.policy) == (&add.name, &add.signers, add.policy);
            let covered = raised(history, &add.claim, protocol, self.rules_raised).as_ref() == Some(history);
            let waits = quarantined.is_some();
            return match () {
                () if !same || !covered || frozen.is_some() || *retired || (waits && !is_late) => {
                    Rule::KeyNew
                }
                () if waits
                    && (add.old_cluster == Some(OldCluster::Never)
                        || (add.old_cluster.is_some() && key.is_silent())) =>
                {
                    Rule::HistoryStated
                }
                () => Rule::KeyChanged,
            };
        }
        let history = raised(&History::default(), &add.claim, protocol, self.rules_raised);
        let removed = self.removed.get(&id).map(|(.., version)| *version);
        match (unsound(add, self.rules_raised), history) {
            _ if self.keys.values().any(|key| key.added.name == add.name) => Rule::NameFree,
            (Some(rule), _) => rule,
            (None, None) => Rule::ClaimSound,
            _ if self.rules_raised > 3 && removed.is_some() && add.removed_version != removed => {
                Rule::VersionExpected
            }
            _ if self.rules_raised == 0 && add.policy.window_heights > 0 => Rule::RulesInForce,
            (None, Some(history)) => {
                let first = (self.first_epoch.unwrap_or(0), Vec::new(), 0);
                let (first_epoch, grants, version) = self.removed.remove(&id).unwrap_or(first);
                let (added, version, unused) =
                    (add.clone(), version + 1, self.rules_raised > 2 && !history.repeats());
                let (frozen, window, paused, retired, held) = (None, None, None, false, false);
                let is_late = self.first_epoch.is_some();
                let waits = is_late && add.old_cluster != Some(OldCluster::Never);
                let quarantined = waits.then(|| Reason::parse("added after a restore").unwrap());
                let mut key = Key {
                    added,
                    frozen,
                    retired,
                    version,
                    first_epoch,
                    grants,
                    held,
                    history,
                    window,
                    paused,
                    unused,
                    quarantined,
                    is_late,
                    unstated: None,
                };
                key.unstated = (is_late && add.old_cluster.is_none()).then(|| key.covered());
                self.keys.insert(id, key);
                Rule::KeyChanged
            }
        }
    }

    /// R38, R35, R36, R37.
    fn remove(&mut self, id: KeyId, expected: u64, elsewhere: bool) -> Rule {
        let Some(key) = self.keys.get(&id) else {
            return match self.removed.get(&id) {
                Some((.., version)) if expected.wrapping_add(1) == *version && elsewhere => {
                    Rule::ClusterMatches
                }
                Some((.., version)) if expected.wrapping_add(1) == *version => Rule::KeyChanged,
                _ => Rule::KeyKnown,
            };
        };
        match () {
            () if elsewhere => Rule::ClusterMatches,
            () if !key.unused => Rule::KeyUnused,
            () if key.retired || key.frozen.is_some() => Rule::StateFits,
            () if key.quarantined.is_some() && !key.is_late => Rule::StateFits,
            () if key.version != expected => Rule::VersionExpected,
            () => {
                let Key { first_epoch, grants, version, .. } = self.keys.remove(&id).unwrap();
                self.removed.insert(id, (first_epoch, grants, version + 1));
                Rule::KeyChanged
            }
        }
    }

    /// R40, R42.
    fn raise_rules(&mut self, id: KeyId, expected: u32, asked: u32) -> Rule {
        let now = self.rules_raised + 1;
        match () {
            () if id != KeyId::of_cluster(self.cluster) => Rule::KeyNew,
            () if asked != now && (expected, asked) != (now, now + 1) => Rule::RulesExpected,
            () => {
                self.rules_raised = asked - 1;
                Rule::RulesRaised
            }
        }
    }

    /// R36, R41, R37, for the pause of all keys.
    fn pause(&mut self, expected: u64, paused: &Option<Reason>) -> Rule {
        match () {
            () if self.paused == *paused => Rule::KeyChanged,
            () if self.pauses != expected => Rule::VersionExpected,
            () => {
                (self.paused, self.pauses) = (paused.clone(), expected + 1);
                Rule::KeyChanged
            }
        }
    }

    /// Applies one command, and returns the rule that must decide it.
    pub(crate) fn decide(&mut self, command: &Command) -> Rule {
        let Command { cluster, key: id, action } = command;
        let elsewhere = *cluster != self.cluster;
        let key = match action {
            _ if raises_needed(action) > self.rules_raised => return Rule::RulesInForce,
            Action::SetAutomation { expected_version, paused, .. } if *id == KeyId::of_cluster(*cluster) => {
                return if elsewhere { Rule::ClusterMatches } else { self.pause(*expected_version, paused) };
            }
            Action::AddKey(_) | Action::RaiseRules { .. } if elsewhere => return Rule::ClusterMatches,
            Action::LiftQuarantine { .. } if elsewhere && self.first_epoch.is_some() => {
                return Rule::ClusterMatches;
            }
            Action::AddKey(add) => return self.add(*id, add),
            Action::Remove { expected_version, .. } => return self.remove(*id, *expected_version, elsewhere),
            Action::RaiseRules { expected_rules, rules } => {
                return self.raise_rules(*id, *expected_rules, *rules);
            }
            _ => self.keys.get_mut(id),
        };
        let Some(key) = key else { return Rule::KeyKnown };
        let (holds, active) = (key.holder() == action.holder(), key.is_active());
        match action {
            _ if elsewhere => Rule::ClusterMatches,
            Action::Release { holder, epoch, give_back } => {
                let kept = self.closed.get(&(holder.clone(), *id));
                key.release(holder, *epoch, give_back.as_ref(), kept)
            }
            _ if version_seen(action).is_some() => key.operate(action, self.rules_raised),
            _ if !active => Rule::KeyActive,
            _ if key.added.policy.shared => match action {
                Action::Approve { holder, epoch: Epoch(0), intent } => {
                    key.shared(holder, intent, self.rules_raised)
                }
                _ => Rule::NoLease,
            },
            Action::Acquire { holder, expected_epoch } => key.lease(holder, *expected_epoch, false, None),
            Action::Handover { to, expected_epoch, grounds, .. } => {
                let paused = self.paused.is_some() || key.paused.is_some();
                let refused = match grounds {
                    Some(Grounds::Automatic) if paused => Some(Rule::AutomationRuns),
                    _ => None,
                };
                key.lease(to, *expected_epoch, true, refused)
            }
            _ if !holds => Rule::HolderMatches,
            Action::Approve { epoch, .. } | Action::Reserve { epoch, .. } if *epoch != key.epoch() => {
                Rule::EpochCurrent
            }
            _ if key.added.policy.lease_ttl_ms.is_some() => Rule::LeaseOnly,
            Action::Approve { .. } if key.window.is_some() => Rule::WindowRespected,
            Action::Approve { intent, .. } => key.judge(intent, self.rules_raised),
            Action::Reserve { holder, height, up_to_height, .. } => {
                let rule = key.reserve(*height, *up_to_height);
                if rule == Rule::WindowReserved {
                    self.reserved.push(((holder.clone(), *id), key.clone()));
                }
                rule
            }
            _ => unreachable!("every other command was decided above"),
        }
    }

    /// S3: the holder of a key and the epoch.
    pub(crate) fn lease(&self, key: KeyId) -> Option<(Epoch, Option<&Holder>)> {
        self.keys.get(&key).map(|key| (key.epoch(), key.holder()))
    }

    /// The values for R12: the lock and the newest vote of a key, with their heights.
    pub(crate) fn votes(&self, key: KeyId) -> [Option<(u64, Digest)>; 2] {
        let Some(Key { history, .. }) = self.keys.get(&key) else { return [None; 2] };
        [history.locks.last().map(|(height, block, _)| (*height, *block)), history.votes.last().copied()]
    }

    /// Delivers the answer to a reservation. Returns whether the process uses it.
    pub(crate) fn deliver(&mut self, number: usize) -> bool {
        let (desk, key) = self.reserved[number].clone();
        match self.open.get_mut(&desk) {
            Some(open) if open.epoch() == key.epoch() => open.window = open.window.max(key.window),
            _ if self.newest.get(&desk) >= Some(&key.epoch()) => return false,
            _ => {
                self.newest.insert(desk.clone(), key.epoch());
                self.open.insert(desk, key);
            }
        }
        true
    }

    /// The rule that decides inside a window; `None` without a window.
    pub(crate) fn inside(&mut self, desk: &Desk, intent: &Intent) -> Option<Rule> {
        let key = self.open.get_mut(desk)?;
        let beyond = Some(Mark::of(intent, 0).height()) > key.window;
        // A holder applies the first rules with windows. So here, the first level of a new baker has a limit too.
        Some(if beyond { Rule::WindowRespected } else { key.judge(intent, 1) })
    }

    pub(crate) fn close(&mut self, desk: &Desk, epoch: Epoch) {
        let newest = self.newest.entry(desk.clone()).or_insert(epoch);
        *newest = (*newest).max(epoch);
        if let Some(open) = self.open.remove(desk) {
            match open.epoch().cmp(&epoch) {
                std::cmp::Ordering::Greater => drop(self.open.insert(desk.clone(), open)),
                std::cmp::Ordering::Equal => drop(self.closed.insert(desk.clone(), open.history)),
                std::cmp::Ordering::Less => {}
            }
        }
    }
}
