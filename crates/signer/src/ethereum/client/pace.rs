//! Decides when a validator client has stopped asking for attestations. Pure.
//!
//! Each key attests once in each epoch, in a random slot. So gaps are normal, and their chance follows from the share
//! of busy slots. With 32 keys, chance alone would need four minutes for a verdict. But clients name the slots of their
//! attestations in advance, when they ask for selection proofs.

use std::collections::BTreeSet;
use std::time::Duration;
use tokio::time::Instant;

/// Attestations in this many slots, each at its time, show a running client. A script sends them at once.
const ON_TIME_MIN: u32 = 4;
/// The restart of a client takes less.
const SILENT_SLOTS_MIN: u32 = 7;
const SILENCE_MIN: Duration = Duration::from_secs(10);
/// So many named slots must pass without a request.
const NAMED_SLOTS_MIN: usize = 2;
/// A gap is no accident if its chance is below this. That is one false alarm in decades.
const CHANCE_MAX: f64 = 1e-8;
/// The epochs that are remembered, and those that a client can name in advance.
const WINDOW_EPOCHS: u64 = 2;
/// For so many epochs after a client has skipped a named slot, the names count for nothing.
const DOUBT_EPOCHS: u64 = 4;

#[derive(Debug)]
pub(super) struct Pace {
    slot_time: Duration,
    slots_per_epoch: u64,
    /// The slot of the newest attestation, and when it was first asked for.
    newest: Option<(u64, Instant)>,
    first_slot: u64,
    on_time: u32,
    /// The recent slots with an attestation.
    busy: BTreeSet<u64>,
    named: BTreeSet<u64>,
    /// A load balancer sends some attestations to another signer, so named slots pass without a request.
    doubted_until_slot: u64,
}

impl Pace {
    pub(super) fn new(slot_time: Duration, slots_per_epoch: u64) -> Self {
        Self {
            slot_time,
            slots_per_epoch,
            newest: None,
            first_slot: 0,
            on_time: 0,
            busy: BTreeSet::new(),
            named: BTreeSet::new(),
            doubted_until_slot: 0,
        }
    }

    fn window(&self) -> u64 {
        WINDOW_EPOCHS.saturating_mul(self.slots_per_epoch)
    }

    pub(super) fn add_selection_proof(&mut self, slot: u64) {
        self.named.insert(slot);
        if self.named.len() as u64 > self.window().saturating_mul(2) {
            self.named.pop_first();
        }
    }

    pub(super) fn add_attestation(&mut self, slot: u64, now: Instant) {
        match self.newest {
            Some((newest, _)) if slot <= newest && newest - slot <= self.window() => return,
            Some((newest, at)) if slot > newest && self.slots_since(at, now).abs_diff(slot - newest) <= 1 => {
                if self.client_asks(now) != Some(false) && self.named.range(newest + 1..slot).next().is_some()
                {
                    self.doubted_until_slot = slot.saturating_add(DOUBT_EPOCHS * self.slots_per_epoch);
                }
                self.on_time =
                    self.on_time.saturating_add(u32::from(now.duration_since(at) >= self.slot_time / 2));
            }
            _ => {
                (self.first_slot, self.on_time, self.doubted_until_slot) = (slot, 1, 0);
                self.busy.clear();
            }
        }

        self.newest = Some((slot, now));
        self.busy.insert(slot);
        self.busy = self.busy.split_off(&slot.saturating_add(1).saturating_sub(self.window()));
    }

    /// `None`: no pace is known.
    pub(super) fn client_asks(&self, now: Instant) -> Option<bool> {
        let (newest, at) = self.newest.filter(|_| self.on_time >= ON_TIME_MIN)?;
        if now.duration_since(at) < SILENCE_MIN.max(self.slot_time * SILENT_SLOTS_MIN) {
            return Some(true);
        }

        // The request of the present slot may still come.
        let empty = self.slots_since(at, now).saturating_sub(1);
        let passed = self.named.range(newest..=newest.saturating_add(empty)).filter(|slot| **slot > newest);
        let has_skipped = newest >= self.doubted_until_slot && passed.count() >= NAMED_SLOTS_MIN;
        Some(!has_skipped && empty < self.window() && self.chance_of_gap(newest, empty) >= CHANCE_MAX)
    }

    fn slots_since(&self, at: Instant, now: Instant) -> u64 {
        let slots = now.duration_since(at).as_nanos() / self.slot_time.as_nanos().max(1);
        slots.try_into().unwrap_or(u64::MAX)
    }

    /// Two more empty slots are assumed, because the few known ones may have been busy by chance.
    fn chance_of_gap(&self, newest: u64, empty: u64) -> f64 {
        let count = |number: u64| f64::from(u32::try_from(number).unwrap_or(u32::MAX));
        let known = (newest - self.first_slot).saturating_add(1).min(self.window());
        let busy_share = count(self.busy.len() as u64) / (count(known) + 2.0);
        (1.0 - busy_share).powf(count(empty))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use sha2::{Digest as _, Sha256};

    const SLOT: Duration = Duration::from_secs(12);

    /// A client on mainnet. Behind a balancer, this signer gets each request with a chance of one half.
    struct Client {
        keys: u32,
        is_balanced: bool,
        dice: u64,
    }

    impl Client {
        fn new(keys: u32, is_balanced: bool, seed: u8) -> Self {
            let digest = Sha256::digest([seed]);
            Self { keys, is_balanced, dice: u64::from_le_bytes(digest[..8].try_into().unwrap()) }
        }

        fn roll(&mut self, sides: u64) -> u64 {
            self.dice = self.dice.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
            (self.dice >> 33) % sides
        }

        fn arrives(&mut self) -> bool {
            !self.is_balanced || self.roll(2) == 0
        }

        /// The client stops before slot `end`. Returns how long the verdict takes then.
        fn run(&mut self, end: u64) -> Duration {
            let (mut pace, genesis) = (Pace::new(SLOT, 32), Instant::now());
            let mut duties = BTreeSet::new();
            for slot in 0..end {
                for _ in (0..self.keys).filter(|_| slot % 32 == 0) {
                    let duty = slot + 32 + self.roll(32);
                    if self.arrives() {
                        pace.add_selection_proof(duty);
                    }
                    duties.extend(self.arrives().then_some(duty));
                }

                let now =
                    genesis + SLOT * u32::try_from(slot).unwrap() + Duration::from_secs(1 + self.roll(4));
                assert_ne!(pace.client_asks(now), Some(false), "{} keys, slot {slot}", self.keys);
                if duties.remove(&slot) {
                    pace.add_attestation(slot, now);
                }
            }

            let stopped = genesis + SLOT * u32::try_from(end).unwrap();
            (0..1_000)
                .map(Duration::from_secs)
                .find(|it| pace.client_asks(stopped + *it) == Some(false))
                .unwrap()
        }
    }

    #[test]
    fn a_running_client_is_never_silent() {
        for (keys, is_balanced) in
            [(1, false), (5, false), (32, false), (100, false), (32, true), (100, true)]
        {
            // A week.
            let verdict = Client::new(keys, is_balanced, 0).run(7 * 7_200);
            assert!(verdict <= SLOT * 66, "{keys} keys: {verdict:?}");
        }
    }

    /// The leader needs 12 s more for the alarm.
    #[test]
    fn with_32_keys_a_stopped_client_is_silent_within_two_minutes() {
        for keys in [32, 1_000] {
            let verdicts = (0..=255).map(|seed| Client::new(keys, false, seed).run(100 + u64::from(seed)));
            let late = verdicts.filter(|verdict| *verdict > Duration::from_secs(108)).count();
            assert!(late <= usize::from(keys == 32) * 2, "{keys} keys: {late} of 256");
        }
    }

    #[test]
    fn a_burst_is_no_pace() {
        let (mut pace, now) = (Pace::new(SLOT, 32), Instant::now());
        (0..100).for_each(|slot| pace.add_attestation(slot, now));
        assert_eq!(pace.client_asks(now + SLOT * 1_000), None);
    }
}
