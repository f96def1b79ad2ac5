//! Two stacks with many Ethereum keys, as the person with the pager sees them. An epoch has 4 looks.

use crate::fleet::{ALL, Pager};
use crate::world::{KeyType, OPEN, World};
use interlock_core::ethereum::{AttestationMark, EthereumRecord};
use interlock_core::key::Unused;
use interlock_core::{Digest, KeyId, KeyRecord, Rule, SignerId, Watermark};
use interlock_health::incident::{Incidents, Look, Notifier};
use interlock_health::{
    Assessment, ChainFacts, FirstSeen, KeyFacts, KeyHistory, KeyReport, Kind, LISTED_MAX, Link, RefusalCause,
    Refusals, SignerFacts, Standing, Subject, Viewpoint, link_causes,
};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

const SLOT: Duration = Duration::from_secs(6);
const SLOTS: u64 = 4;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Stack {
    Works,
    SignerDead,
    ClientDead,
    /// The signer refuses, because the keys have not begun. `true`: for longer than planned.
    Waits(bool),
    /// The signatures do not reach the chain.
    Isolated,
}
use Stack::*;

struct Key {
    record: KeyRecord,
    history: KeyHistory,
    standing: Standing,
    /// The last epoch with its attestation on the chain, as known in each of the three newest epochs.
    included: [u64; 3],
}

struct Stacks {
    keys: Vec<Key>,
    slot: u64,
    now: Instant,
    incidents: Incidents,
    notifier: Notifier,
    first_seen: FirstSeen<(Kind, Subject)>,
    pager: Pager,
}

impl Stacks {
    fn with_new_keys(count: usize) -> Self {
        let World { record, now, .. } = World::new(KeyType::Ethereum);
        let key = |number| Key {
            record: KeyRecord {
                name: format!("k{number}").parse().unwrap(),
                watermark: Watermark::Ethereum(EthereumRecord::default()),
                unused: Some(Unused::Yes),
                is_starting: true,
                ..record.clone()
            },
            history: KeyHistory::default(),
            standing: Standing::Active,
            included: [100; 3],
        };
        let incidents = Incidents::take_over(Vec::new(), 1, now);
        let notifier = incidents.notifier(&ALL, now);
        let (first_seen, pager) = Default::default();
        Self {
            keys: (0..count).map(key).collect(),
            slot: 100 * SLOTS,
            now,
            incidents,
            notifier,
            first_seen,
            pager,
        }
    }

    /// The keys have a rhythm.
    fn running(count: usize) -> Self {
        let mut stacks = Self::with_new_keys(count);
        assert_eq!(stacks.run(6, [Works; 2]), [""; 0]);
        stacks
    }

    /// Returns the new pages, of any severity.
    fn run(&mut self, epochs: u64, stacks: [Stack; 2]) -> Vec<String> {
        (0..epochs * SLOTS).for_each(|_| self.step(stacks));
        std::mem::take(&mut self.pager.pages)
    }

    fn step(&mut self, stacks: [Stack; 2]) {
        self.slot += 1;
        self.now += SLOT;
        let mut all = Assessment::new(Arc::clone(self.incidents.open()), BTreeMap::new());
        for (number, key) in (0..).zip(&mut self.keys) {
            key.attest(number, self.slot, stacks);
            key.assess(number, self.slot / SLOTS, stacks, &mut all, self.now);
        }

        let mut problems = all.problems(Vec::new(), &mut self.first_seen, self.now);
        link_causes(&mut problems, &BTreeMap::new());
        let unix_ms = Some(self.slot * 6_000);
        self.incidents.step(&Look {
            problems: &problems,
            keys: &all,
            detector_wait: SLOT,
            now: self.now,
            unix_ms,
        });
        for (change, notice) in self.notifier.tick(self.incidents.open(), &ALL, self.now) {
            self.pager.receive(change, notice);
        }
    }
}

impl Key {
    fn attest(&mut self, number: u64, slot: u64, stacks: [Stack; 2]) {
        if slot.is_multiple_of(SLOTS) {
            self.included = [self.included[0], self.included[0], self.included[1]];
        }
        let is_asked = stacks.iter().any(|stack| matches!(stack, Works | Isolated));
        if !is_asked || self.standing != Standing::Active || slot % SLOTS != number % SLOTS {
            return;
        }

        let epoch = slot / SLOTS;
        let mark =
            AttestationMark { source_epoch: 0, target_epoch: epoch, signing_root: Some(Digest([1; 32])) };
        self.record.watermark = Watermark::Ethereum(EthereumRecord { block: None, attestation: Some(mark) });
        (self.record.unused, self.record.is_starting) = (None, false);
        if stacks.contains(&Works) {
            self.included[0] = epoch;
        }
    }

    fn assess(&mut self, number: u64, epoch: u64, stacks: [Stack; 2], all: &mut Assessment, now: Instant) {
        let names: [SignerId; 2] = ["alpha", "beta"].map(|name| name.parse().unwrap());
        let reports = stacks.map(|stack| {
            let cause = Some(RefusalCause::Rule(Rule::Witnessed.number()));
            let refusals =
                Refusals { count: 3, lost: u32::from(stack == Waits(true)), cause, ..Refusals::default() };
            KeyReport { refusals: matches!(stack, Waits(_)).then_some(refusals), ..KeyReport::default() }
        });
        let signers = [0, 1].map(|at| SignerFacts {
            name: &names[at],
            link: if stacks[at] == SignerDead { Link::None } else { OPEN },
            is_ready: stacks[at] != SignerDead,
            is_in_maintenance: false,
            is_announced: false,
            disk_failed: false,
            client_asks: Some(stacks[at] != ClientDead),
            report: Some(&reports[at]),
        });

        let mut chain = ChainFacts { standing: Some(self.standing), ..ChainFacts::default() };
        if self.standing == Standing::Active {
            chain.missed_epochs = (self.included[2] + 1).min(epoch - 1)..epoch - 1;
        }
        let mut key = KeyId([0; 32]);
        key.0[..8].copy_from_slice(&number.to_be_bytes());
        let facts = KeyFacts {
            key,
            record: &self.record,
            duplicate: None,
            viewpoint: Viewpoint::Leader,
            is_all_paused: false,
            holder: None,
            others: &signers,
            reports_signatures: false,
            reported: None,
            chain_height: None,
            chain: Some(&chain),
            denials: None,
            unapproved: None,
            has_silence_alarm: false,
            has_left_set_alarm: false,
            is_announced: false,
        };
        self.history.observe(&facts, now);
        all.add_key(&facts, self.history.assess(&facts, now));
    }
}

/// The account shows each outage two epochs late, and a long one makes each key silent.
#[test]
fn each_fault_is_one_message_for_any_number_of_keys_and_ends() {
    for count in [1, LISTED_MAX + 10] {
        let mut stacks = Stacks::running(count);
        for (fault, epochs) in [
            ([SignerDead, Works], 2),
            ([Works, ClientDead], 2),
            ([ClientDead; 2], 4),
            ([ClientDead; 2], 10),
            ([Isolated; 2], 7),
        ] {
            let pages = [stacks.run(epochs, fault), stacks.run(7, [Works; 2])].concat();
            assert_eq!(pages.len(), 1, "{count} keys, {fault:?}: {pages:?}");
            assert!(stacks.pager.open.is_empty(), "{count} keys, {fault:?}: {:?}", stacks.pager.open.keys());
        }
    }
}

#[test]
fn a_move_pages_only_if_the_wait_does_not_end() {
    let mut stacks = Stacks::with_new_keys(10);
    assert_eq!([stacks.run(3, [SignerDead; 2]), stacks.run(40, [Waits(false); 2])].concat(), [""; 0]);
    assert_eq!(stacks.run(1, [Waits(true); 2]), ["group waiting/waiting"]);
}

#[test]
fn an_exit_pages_no_one_and_a_slashing_pages_even_during_an_outage() {
    let mut stacks = Stacks::running(2);
    stacks.keys[0].standing = Standing::Exited;
    assert_eq!(stacks.run(12, [Works; 2]), [""; 0]);

    assert_eq!(stacks.run(10, [ClientDead; 2]), ["signer alpha/signer_without_node"]);
    stacks.keys[1].standing = Standing::Slashed;
    stacks.step([ClientDead; 2]);
    assert_eq!(std::mem::take(&mut stacks.pager.pages), ["key k1/slashed"]);

    // No key has duties any more.
    assert_eq!(stacks.run(4, [ClientDead; 2]), [""; 0]);
    assert_eq!(Vec::from_iter(stacks.pager.open.keys()), ["key k1/slashed"]);
}
