//! For how many epochs in a row each validator was live, or was not. Pure.

use interlock_core::KeyId;
use std::collections::BTreeMap;
use std::ops::Range;

/// What one beacon node says about one epoch: whether each key was live.
pub(super) type Liveness = BTreeMap<KeyId, bool>;

#[derive(Debug, Clone, Copy)]
struct Streak {
    is_live: bool,
    epochs: u64,
}

/// An epoch that was not seen ends all streaks.
#[derive(Debug, Default)]
pub(super) struct Streaks {
    epoch: u64,
    keys: BTreeMap<KeyId, Streak>,
}

impl Streaks {
    /// Adds the answers about an epoch. A key was live if any node says so, because each node can miss messages.
    pub(super) fn add<'a>(&mut self, epoch: u64, answers: impl Iterator<Item = &'a Liveness>) {
        let mut before = std::mem::take(&mut self.keys);
        if epoch.checked_sub(1) != Some(self.epoch) {
            before.clear();
        }
        self.epoch = epoch;
        for (key, &is_live) in answers.flatten() {
            self.keys.entry(*key).or_insert(Streak { is_live, epochs: 1 }).is_live |= is_live;
        }
        for (key, now) in &mut self.keys {
            now.epochs +=
                before.get(key).filter(|old| old.is_live == now.is_live).map_or(0, |old| old.epochs);
        }
    }

    /// The newest epochs in a row in which no node saw the key.
    pub(super) fn quiet(&self, key: KeyId) -> Range<u64> {
        let epochs = self.keys.get(&key).filter(|streak| !streak.is_live).map_or(0, |streak| streak.epochs);
        let end = self.epoch.saturating_add(1);
        end.saturating_sub(epochs)..end
    }

    /// The keys that were live in both of the newest epochs. One epoch is not enough: an aggregate needs no approval
    /// and makes a validator live, so each short outage of the guard cluster would look like a copy.
    pub(super) fn live_twice(&self) -> Vec<KeyId> {
        self.keys
            .iter()
            .filter(|(_, streak)| streak.is_live && streak.epochs >= 2)
            .map(|(key, _)| *key)
            .collect()
    }

    /// The epochs up to now prove nothing about these keys.
    pub(super) fn forget_live(&mut self, is_meant: impl Fn(KeyId) -> bool) {
        self.keys.retain(|key, streak| !streak.is_live || !is_meant(*key));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use sha2::{Digest as _, Sha256};

    /// Nodes fail, miss messages and lie. Epochs are skipped or repeated, keys come and go, and the cluster fails.
    #[test]
    fn streaks_equal_a_count_backwards_through_all_answers() {
        let mut outcomes = BTreeMap::new();
        for seed in 0..200 {
            let mut streaks = Streaks::default();
            let mut rounds: Vec<(u64, Vec<Liveness>, bool)> = Vec::new();
            for step in 0..30 {
                let dice = Sha256::digest([seed, step]);
                let last = rounds.last().map_or(10, |round| round.0);
                let epoch = last + [0, 2, 1, 1, 1, 1, 1, 1][usize::from(dice[0] % 8)];
                let answer = |node: usize| {
                    let loaded = (0..4_u8).filter(|key| dice[4 + usize::from(*key)] > 20);
                    loaded
                        .map(|key| (KeyId([key; 32]), dice[8 + node * 4 + usize::from(key)] < key * 50))
                        .collect()
                };
                let answers: Vec<Liveness> = (0..3).filter(|node| dice[1 + node] > 90).map(answer).collect();
                streaks.add(epoch, answers.iter());
                rounds.push((epoch, answers, dice[31] > 40));
                for key in (0..4).map(|key| KeyId([key; 32])) {
                    let in_a_row = |is_live: bool| {
                        let fits =
                            |(back, (at, answers, cluster_works)): &(u64, &(u64, Vec<Liveness>, bool))| {
                                let said =
                                    answers.iter().filter_map(|answer| answer.get(&key).copied()).max();
                                at + back == epoch
                                    && said == Some(is_live)
                                    && (!is_live || *back == 0 || *cluster_works)
                            };
                        (0..).zip(rounds.iter().rev()).take_while(fits).count() as u64
                    };
                    let found = (streaks.quiet(key).count() as u64, streaks.live_twice().contains(&key));
                    assert_eq!(found, (in_a_row(false), in_a_row(true) >= 2), "seed {seed}, step {step}");
                    *outcomes.entry((found.0.min(3), found.1)).or_insert(0) += 1;
                }
                if dice[31] <= 40 {
                    streaks.forget_live(|_| true);
                }
            }
        }
        assert!(outcomes.len() == 5 && outcomes.values().all(|count| *count > 500), "{outcomes:?}");
    }
}
