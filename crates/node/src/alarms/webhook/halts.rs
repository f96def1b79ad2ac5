//! Finds what is stopped until an operator resumes it: frozen keys and paused automatic failover. This file is pure.
//!
//! A receiver opens an alert when something stops, and closes it when that ends. So each start must be followed by an
//! end, whatever command caused it. For example, a retired or removed key is no longer frozen.

use super::message::Message;
use interlock_core::{KeyId, KeyState, Reason, State};
use std::collections::BTreeMap;

/// Why one key, or all keys, are stopped.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
struct Halt {
    frozen: Option<Reason>,
    paused: Option<Reason>,
}

impl Halt {
    fn of(state: &State, key: KeyId) -> Self {
        if key == KeyId::of_cluster(state.cluster()) {
            return Self { frozen: None, paused: state.book().settings().automation_paused().cloned() };
        }
        let Some(record) = state.key(key) else { return Self::default() };
        let frozen = match &record.state {
            KeyState::Frozen { reason } | KeyState::Quarantined { frozen: Some(reason), .. } => Some(reason),
            KeyState::Active | KeyState::Quarantined { frozen: None, .. } => None,
            KeyState::Retired { .. } => return Self::default(),
        };
        Self { frozen: frozen.cloned(), paused: record.automation_paused.clone() }
    }
}

/// Everything that is stopped, as of the last look. The names of removed keys are kept until their end is reported. A
/// name of `None` means all keys.
#[derive(Debug, Default)]
pub(super) struct Halts(BTreeMap<KeyId, (Option<String>, Halt)>);

impl Halts {
    pub(super) fn keys(&self) -> impl Iterator<Item = KeyId> {
        self.0.keys().copied()
    }

    /// Returns what started or ended for a key since the last look. `text` describes the command.
    pub(super) fn look(&mut self, state: &State, key: KeyId, text: &str) -> Vec<Message> {
        let now = Halt::of(state, key);
        let name = || state.key(key).map(|record| record.name.to_string());
        let (name, before) = self.0.remove(&key).unwrap_or_else(|| (name(), Halt::default()));
        let retired = state.key(key).is_some_and(|record| matches!(record.state, KeyState::Retired { .. }));
        let both = [
            (before.frozen, &now.frozen, "key_frozen", "key_unfrozen"),
            (before.paused, &now.paused, "automation_paused", "automation_resumed"),
        ];
        let news = both.into_iter().filter(|(before, now, ..)| before != *now);
        let messages = news.map(|(_, why, begun, ended)| {
            let (kind, text) = match why {
                // A command can also stop a key as a side effect, with a separate reason.
                Some(why) if !text.contains(why.as_str()) => (begun, format!("{text}; {why}")),
                Some(_) => (begun, text.to_owned()),
                None => (ended, text.to_owned()),
            };
            Message {
                id: String::new(),
                kind,
                alarm: None,
                key: name.clone(),
                text,
                retired,
                ..Message::default()
            }
        });
        let messages = messages.collect();
        if now != Halt::default() {
            self.0.insert(key, (name, now));
        }
        messages
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::placement::testing::holder;
    use interlock_core::book::RULES_NEWEST;
    use interlock_core::command::AddKey;
    use interlock_core::generic::GenericClaim;
    use interlock_core::{
        Action, ChainId, ChainIdentity, Claim, ClusterId, Command, Epoch, KeyName, LogPosition, Policy,
        Protocol, PublicKey,
    };

    const CLUSTER: ClusterId = ClusterId([1; 16]);

    struct World {
        state: State,
        halts: Halts,
        log_index: u64,
        key: KeyId,
    }

    impl World {
        /// Creates a key with an identity lease, under the newest rule version.
        fn new() -> Self {
            let (state, key) = (State::genesis(CLUSTER), KeyId::of_cluster(CLUSTER));
            let mut world = Self { state, halts: Halts::default(), log_index: 0, key };
            for rules in 2..=RULES_NEWEST {
                assert_eq!(world.apply(Action::RaiseRules { expected_rules: rules - 1, rules }), []);
            }
            let add = AddKey {
                name: KeyName::parse("val").unwrap(),
                chain: ChainIdentity::Generic(ChainId::parse("c").unwrap()),
                public_key: PublicKey::new(&[1; 32]).unwrap(),
                signers: vec![holder("alpha", 1).signer],
                claim: Claim::Generic(GenericClaim::default()),
                policy: Policy { lease_ttl_ms: Some(8_000), ..Policy::of(Protocol::Generic) },
                removed_version: None,
                old_cluster: None,
            };
            let add = add.into_command(CLUSTER);
            world.key = add.key;
            assert_eq!(world.apply(add.action), []);
            world
        }

        /// Returns the kind, key and text of each message.
        fn apply(&mut self, action: Action) -> Vec<(&'static str, Option<String>, String)> {
            self.log_index += 1;
            let command = Command { cluster: CLUSTER, key: self.key, action };
            let verdict = self.state.apply(LogPosition { log_index: self.log_index, item: 0 }, &command);
            assert!(!verdict.is_denied(), "{verdict:?}");
            let told = self.halts.look(&self.state, self.key, "by a command");
            told.into_iter().map(|message| (message.kind, message.key, message.text)).collect()
        }

        fn change(&mut self, action: impl FnOnce(u64, Reason) -> Action) -> Vec<(&'static str, String)> {
            let version = self.state.key(self.key).map_or(0, |record| record.version);
            let told = self.apply(action(version, reason("works")));
            assert!(told.iter().all(|(_, key, _)| key.as_deref() == Some("val")), "{told:?}");
            told.into_iter().map(|(kind, _, text)| (kind, text)).collect()
        }
    }

    fn reason(text: &str) -> Reason {
        Reason::parse(text).unwrap()
    }

    fn told(kind: &'static str, text: &str) -> (&'static str, String) {
        (kind, text.to_owned())
    }

    fn pause(expected_version: u64, reason: Reason) -> Action {
        Action::SetAutomation { expected_version, paused: Some(reason.clone()), reason }
    }

    #[test]
    fn a_freeze_and_a_pause_are_told_with_their_ends() {
        let mut world = World::new();
        let frozen =
            world.change(|expected_version, reason| Action::Freeze { expected_version, reason, note: None });
        assert_eq!(frozen, [told("key_frozen", "by a command; works")]);
        assert_eq!(world.change(pause), [told("automation_paused", "by a command; works")]);
        let unfrozen = world.change(|expected_version, reason| Action::Unfreeze { expected_version, reason });
        assert_eq!(unfrozen, [told("key_unfrozen", "by a command")]);
        let resume =
            |expected_version, reason| Action::SetAutomation { expected_version, paused: None, reason };
        assert_eq!(world.change(resume), [told("automation_resumed", "by a command")]);
        world.key = KeyId::of_cluster(CLUSTER);
        let all = world.apply(pause(0, reason("works")));
        assert_eq!(all, [("automation_paused", None, "by a command; works".to_owned())]);
    }

    /// Bug: the alerts of these keys stayed open permanently.
    #[test]
    fn a_key_that_is_retired_or_removed_stands_still_no_more() {
        let mut world = World::new();
        world.change(pause);
        let removed = world.change(|expected_version, reason| Action::Remove { expected_version, reason });
        assert_eq!(removed, [told("automation_resumed", "by a command")]);
        let mut world = World::new();
        world.change(pause);
        world.change(|expected_version, reason| Action::Freeze { expected_version, reason, note: None });
        let retired = world.change(|expected_version, reason| Action::Retire { expected_version, reason });
        let ended = ["key_unfrozen", "automation_resumed"].map(|kind| told(kind, "by a command"));
        assert_eq!(retired, ended);
        assert_eq!(world.halts.keys().count(), 0);
    }

    /// Bug: this freeze was not reported.
    #[test]
    fn a_key_that_leaves_its_identity_lease_is_frozen_and_says_what_is_missing() {
        let mut world = World::new();
        let alpha = holder("alpha", 1);
        world.change(|_, _| Action::Acquire { holder: alpha.clone(), expected_epoch: Epoch(0) });
        world.change(|_, _| Action::Release { holder: alpha, epoch: Epoch(1), give_back: None });
        let policy = Policy::of(Protocol::Generic);
        let left =
            world.change(|expected_version, reason| Action::SetPolicy { expected_version, policy, reason });
        let missing = "by a command; left its identity lease: import its signing history, then unfreeze it";
        assert_eq!(left, [told("key_frozen", missing)]);
    }
}
