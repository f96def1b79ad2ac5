//! Counts keys for the metrics, and lists some of them with their own values.

use crate::alarms::health::KeyLook;
use crate::api::Shared;
use crate::sessions::KEYS_AT_ONCE;
use interlock_core::witness::Outcome::{Foreign, Missed, NotInSet, NotIncluded, Signed};
use interlock_core::{KeyId, KeyRecord, KeyState, Protocol, SignerId};
use interlock_health::{Activity, ChainFacts, Viewpoint, WatchedNode};
use interlock_telemetry::metrics::{Kind, Page};
use serde::Serialize;
use std::collections::BTreeMap;

/// Number of keys in each state.
#[derive(Debug, Default, Clone, Copy, Serialize)]
pub(super) struct States {
    active: u64,
    frozen: u64,
    quarantined: u64,
    retired: u64,
}

impl States {
    pub(super) fn add(&mut self, state: &KeyState) {
        match state {
            KeyState::Active => self.active += 1,
            KeyState::Frozen { .. } => self.frozen += 1,
            KeyState::Quarantined { .. } => self.quarantined += 1,
            KeyState::Retired { .. } => self.retired += 1,
        }
    }
}

/// Which keys get their own series first. Thousands of Ethereum keys must not displace those of other chains.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Priority {
    Leased,
    Shared,
    SharedEthereum,
}

impl Priority {
    fn of(record: &KeyRecord) -> Self {
        match record.chain.protocol() {
            _ if !record.policy.shared => Self::Leased,
            Protocol::Ethereum => Self::SharedEthereum,
            _ => Self::Shared,
        }
    }
}

/// A key with its own series.
struct ListedKey {
    priority: Priority,
    key: KeyId,
    name: String,
    height: u64,
    epoch: u64,
    activity: Activity,
    chain: ChainFacts,
}

/// The data is read in parts, so the sums may mix slightly different times.
#[derive(Default)]
pub(super) struct Keys {
    states: States,
    leases: BTreeMap<SignerId, u64>,
    unheld: u64,
    shared: u64,
    windows: u64,
    /// By priority while keys are counted, and then by ID.
    listed: Vec<ListedKey>,
    unlisted: u64,
    unlisted_height: u64,
}

impl Keys {
    /// The first `listed_max` keys, by priority and then by ID, get their own series.
    pub(super) async fn read(shared: &Shared, viewpoint: Viewpoint, listed_max: usize) -> Self {
        let mut keys = Self::default();
        shared.for_each_key(|key, record| keys.take(key, record, listed_max)).await;
        keys.listed.sort_by_key(|listed| listed.key);
        keys.add_activity(&KeyLook::new(&shared.health, viewpoint)).await;
        keys
    }

    async fn add_activity(&mut self, checks: &KeyLook<'_>) {
        for some in self.listed.chunks_mut(KEYS_AT_ONCE) {
            let ids: Vec<KeyId> = some.iter().map(|listed| listed.key).collect();
            checks.check(&ids, |facts, health| {
                if let Ok(index) = ids.binary_search(&facts.key) {
                    some[index].activity = health.activity;
                    some[index].chain = facts
                        .chain
                        .filter(|_| facts.viewpoint == Viewpoint::Leader)
                        .cloned()
                        .unwrap_or_default();
                }
            });
            tokio::task::yield_now().await;
        }
    }

    /// Counts a key. Unless it is retired, the key gets its own series, or takes those of a lower priority.
    fn take(&mut self, key: KeyId, record: &KeyRecord, listed_max: usize) {
        self.count(record);
        if matches!(record.state, KeyState::Retired { .. }) {
            // The height of a retired key never changes. That must not raise an alarm.
            return;
        }
        let height = record.watermark.height();
        let priority = Priority::of(record);
        let place = self.listed.partition_point(|listed| listed.priority <= priority);
        if place >= listed_max {
            return self.count_unlisted(height);
        }

        let listed = ListedKey {
            priority,
            key,
            name: record.name.to_string(),
            height,
            epoch: record.epoch.0,
            activity: Activity::default(),
            chain: ChainFacts::default(),
        };
        self.listed.insert(place, listed);
        if self.listed.len() > listed_max
            && let Some(displaced) = self.listed.pop()
        {
            self.count_unlisted(displaced.height);
        }
    }

    fn count_unlisted(&mut self, height: u64) {
        self.unlisted += 1;
        self.unlisted_height = self.unlisted_height.max(height);
    }

    fn count(&mut self, record: &KeyRecord) {
        self.states.add(&record.state);
        self.windows += u64::from(record.window_height.is_some());
        match &record.holder {
            Some(holder) => *self.leases.entry(holder.signer.clone()).or_default() += 1,
            None if record.policy.shared => self.shared += 1,
            None => self.unheld += 1,
        }
    }

    pub(super) fn show(&self, page: &mut Page) {
        page.family("interlock_keys", Kind::Gauge, "Keys by state.");
        page.sample(&[("state", "active")], self.states.active);
        page.sample(&[("state", "frozen")], self.states.frozen);
        page.sample(&[("state", "quarantined")], self.states.quarantined);
        page.sample(&[("state", "retired")], self.states.retired);
        page.family("interlock_leases", Kind::Gauge, "Leases held, by signer.");
        self.leases.iter().for_each(|(signer, count)| page.sample(&[("signer", signer.as_str())], count));
        page.single("interlock_leases_free", Kind::Gauge, "Keys without a holder.", self.unheld);
        page.single("interlock_keys_shared", Kind::Gauge, "Shared keys.", self.shared);
        let help = "Keys with an open reserved window.";
        page.single("interlock_windows_open", Kind::Gauge, help, self.windows);
        let help = "Height of the newest approval, or of the floor, by key.";
        self.by_key(page, "interlock_key_height", help, |key| Some(key.height));
        let help = "Newest height that a validator node reports, by key.";
        self.by_key(page, "interlock_key_chain_height", help, |key| Some(key.activity.heights?.chain));
        let help = "Last height that the key signed, by key, if the height of its chain is known.";
        self.by_key(page, "interlock_key_signed_height", help, |key| Some(key.activity.heights?.signed));
        let help = "Seconds since the last signature, by key, if this node has seen it.";
        let age = |key: &ListedKey| Some(key.activity.signed_ago?.as_secs());
        self.by_key(page, "interlock_key_signature_age_seconds", help, age);
        self.by_key(page, "interlock_key_epoch", "Lease epoch, by key.", |key| Some(key.epoch));
        self.show_chains(page);
        let help = "Keys without their own series: see metrics.keys_max.";
        page.single("interlock_keys_unlisted", Kind::Gauge, help, self.unlisted);
        let help = "Greatest height of the keys without their own series.";
        page.family("interlock_keys_unlisted_height_max", Kind::Gauge, help);
        if self.unlisted > 0 {
            page.sample(&[], self.unlisted_height);
        }
    }

    fn show_chains(&self, page: &mut Page) {
        let help = "Newest block that a witness saw, by key; only on the leader.";
        self.by_key(page, "interlock_key_witness_height", help, |key| Some(key.chain.blocks.last()?.height));
        let help = "Outcomes of the last 100 blocks that a witness saw, by key; only on the leader.";
        page.family("interlock_key_blocks", Kind::Gauge, help);
        for key in self.listed.iter().filter(|key| !key.chain.blocks.is_empty()) {
            for outcome in [Signed, Missed, NotIncluded, Foreign, NotInSet] {
                page.sample(&[("key", &key.name), ("outcome", outcome.label())], key.chain.count(outcome));
            }
        }
        let help = "Place of the validator on its chain, by key; always 1, and only on the leader.";
        page.family("interlock_key_standing", Kind::Gauge, help);
        for (key, standing) in self.listed.iter().filter_map(|key| Some((key, key.chain.standing?))) {
            page.sample(&[("key", &key.name), ("standing", standing.label())], 1);
        }
        let help = "Blocks that the key may still miss without a jail, by key; only on the leader.";
        self.by_key(page, "interlock_key_blocks_to_jail", help, |key| Some(key.chain.distance_to_jail()?.0));
        let help = "Blocks of its window that the chain lets the key miss, by key; only on the leader.";
        self.by_key(page, "interlock_key_blocks_allowed", help, |key| Some(key.chain.downtime?.allowed));

        let help = "1 if a watched node shows new commits; only on the leader.";
        self.by_node(page, "interlock_watched_node_up", help, |node| Some(node.error.is_none().into()));
        let help = "1 if a watched node sends live votes; only on the leader.";
        self.by_node(page, "interlock_watched_node_live_votes", help, |node| {
            Some(node.has_live_votes.into())
        });
        self.by_node(
            page,
            "interlock_watched_node_height",
            "Height of a watched node; only on the leader.",
            |node| node.height,
        );
    }

    fn by_node(
        &self,
        page: &mut Page,
        name: &'static str,
        help: &str,
        value: fn(&WatchedNode) -> Option<u64>,
    ) {
        page.family(name, Kind::Gauge, help);
        for key in &self.listed {
            for (node, value) in key.chain.nodes.iter().filter_map(|node| Some((node, value(node)?))) {
                page.sample(&[("key", &key.name), ("signer", &node.signer), ("watched", &node.name)], value);
            }
        }
    }

    /// A gauge for each listed key whose value is known.
    fn by_key(&self, page: &mut Page, name: &'static str, help: &str, value: fn(&ListedKey) -> Option<u64>) {
        page.family(name, Kind::Gauge, help);
        for key in &self.listed {
            value(key).into_iter().for_each(|value| page.sample(&[("key", &key.name)], value));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::placement::testing::{KEY, holder, reason, record};
    use interlock_core::{ChainIdentity, Digest, Policy};

    #[test]
    fn every_key_is_counted_and_a_retired_one_has_no_height() {
        let held = |height| record(Some(holder("alpha", 1)), Some(height));
        let stopped = |state, height| KeyRecord { state, ..record(None, Some(height)) };
        let records = [
            stopped(KeyState::Retired { reason: reason("old") }, 99),
            KeyRecord { window_height: Some(60), ..held(50) },
            held(9),
            stopped(KeyState::Frozen { reason: reason("works") }, 3),
            stopped(KeyState::Quarantined { reason: reason("lost"), frozen: None }, 2),
            KeyRecord { policy: Policy { shared: true, ..Policy::default() }, ..record(None, Some(1)) },
        ];
        let mut keys = Keys::default();
        for one in &records {
            keys.take(KEY, one, 1);
        }
        let States { active, frozen, quarantined, retired } = keys.states;
        assert_eq!([active, frozen, quarantined, retired], [3, 1, 1, 1]);
        assert_eq!(
            [keys.leases[&holder("alpha", 1).signer], keys.unheld, keys.shared, keys.windows],
            [2, 3, 1, 1]
        );
        assert_eq!(keys.listed.iter().map(|key| key.height).collect::<Vec<_>>(), [50]);
        assert_eq!((keys.unlisted, keys.unlisted_height), (4, 9));
    }

    /// The height of a key is its rank here.
    #[test]
    fn in_any_order_keys_with_a_lease_are_listed_first_and_ethereum_keys_last() {
        let shared = |height| KeyRecord {
            policy: Policy { shared: true, ..Policy::default() },
            ..record(None, Some(height))
        };
        let chain = ChainIdentity::Ethereum { genesis_validators_root: Digest([1; 32]) }.into();
        let records = [record(None, Some(1)), shared(2), KeyRecord { chain, ..shared(3) }];
        for (number, listed_max) in (0..81).flat_map(|number| (0..=4).map(move |max| (number, max))) {
            let order = [1, 3, 9, 27].map(|digit| &records[number / digit % 3]);
            let mut keys = Keys::default();
            order.iter().for_each(|record| keys.take(KEY, record, listed_max));

            let mut heights = order.map(|record| record.watermark.height());
            heights.sort_unstable();
            let (listed, unlisted) = heights.split_at(listed_max);
            assert_eq!(keys.listed.iter().map(|key| key.height).collect::<Vec<_>>(), listed);
            assert_eq!(
                (keys.unlisted, keys.unlisted_height),
                (unlisted.len() as u64, *unlisted.last().unwrap_or(&0))
            );
        }
    }
}
