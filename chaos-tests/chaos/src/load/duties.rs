//! The duties that beacon nodes of an Ethereum network give to its validators: an attestation by every key in each
//! slot, and in some slots a block by one key.
//!
//! Only the first slot of each epoch has duties, so that every key has one in each. A slot of the scenario is an epoch
//! of this network, and is called a slot here too. Sometimes, beacon nodes see different heads, checkpoints or slots.
//! Then only one of two clients gets its signature.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use interlock_checker::Digest;
use interlock_testkit::ethereum::{Attestation, Block};
use serde_json::Value;

use super::clock::ChainClock;
use crate::random::{is_chance, mix};

/// Epoch in which the keys are added. Their signatures start after it.
pub(crate) const FIRST_EPOCH: u64 = 10;
/// The chain identity of the keys.
pub(crate) const GENESIS_VALIDATORS_ROOT: &str =
    "c4a05c4a05c4a05c4a05c4a05c4a05c4a05c4a05c4a05c4a05c4a05c4a05c4a0";
/// The network has no forks, so all requests have this version.
const FORK_VERSION: [u8; 4] = [6, 0, 0, 0];
/// One slot of this many has a block of our validators.
const BLOCK_EVERY: u64 = 4;
/// Slots per epoch. A seed chooses one value.
const SLOTS_PER_EPOCH: [u64; 3] = [32, 16, 8];
const DOMAIN_PROPOSER: [u8; 4] = [0, 0, 0, 0];
const DOMAIN_ATTESTER: [u8; 4] = [1, 0, 0, 0];

// One byte represents each block. This one is the common block. After the clock was set back, it is a later one.
const COMMON: u8 = 1;
/// From this value on, each client has its own blocks.
const OWN: u8 = 0x10;
/// Larger than the number of clients. It separates the blocks of different branches.
const BRANCH: u8 = 8;
/// From this value on: blocks that a client requests after it got a signature for another one.
const SECOND: u8 = 0x80;

#[derive(Debug, Clone, Copy)]
pub(crate) struct NetworkPlan {
    pub(crate) slot: Duration,
    /// The share of slots in which beacon nodes see different things.
    pub(crate) disagreement: f64,
    pub(crate) seed: u64,
}

/// The clock of the network, and what its beacon nodes see.
#[derive(Debug, Clone)]
pub(crate) struct Network {
    pub(crate) clock: ChainClock,
    plan: NetworkPlan,
    is_agreed: Arc<AtomicBool>,
}

/// A message for which a validator client requests a signature.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Duty {
    Attestation(Attestation),
    Block(Block),
}

impl NetworkPlan {
    fn slots_per_epoch(&self) -> u64 {
        let drawn = usize::try_from(self.seed % SLOTS_PER_EPOCH.len() as u64).unwrap_or_default();
        SLOTS_PER_EPOCH[drawn]
    }
}

impl Network {
    /// The `config.yaml` of the network.
    pub(crate) fn config(&self) -> String {
        let (version, slots) = (hex::encode(FORK_VERSION), self.plan.slots_per_epoch());
        let slot_ms = (self.plan.slot.as_millis() / u128::from(slots)).max(1);
        format!(
            "PRESET_BASE: mainnet\nCONFIG_NAME: chaos\nGENESIS_FORK_VERSION: 0x{version}\nCAPELLA_FORK_VERSION: \
             0x{version}\nSLOT_DURATION_MS: {slot_ms}\nSLOTS_PER_EPOCH: {slots}\n"
        )
    }

    /// The slot of a duty, as the scenario counts.
    pub(crate) fn slot_of(&self, duty: Duty) -> u64 {
        duty.slot() / self.plan.slots_per_epoch()
    }

    pub(crate) fn last_slot_of(&self, epoch: u64) -> u64 {
        (epoch + 1) * self.plan.slots_per_epoch() - 1
    }

    pub(crate) fn begin(plan: NetworkPlan) -> Self {
        Self { clock: ChainClock::begin(), plan, is_agreed: Arc::default() }
    }

    /// From now on, all beacon nodes see the same, so every client can get its signature.
    pub(crate) fn agree(&self) {
        self.is_agreed.store(true, Ordering::Release);
    }

    pub(crate) fn slot_at(&self, at: Instant) -> u64 {
        let since = self.clock.age(at).as_nanos();
        let slots = since / self.plan.slot.as_nanos().max(1);
        u64::try_from(slots).unwrap_or(u64::MAX / 2) + FIRST_EPOCH + 1
    }

    pub(crate) fn begin_of(&self, slot: u64) -> Instant {
        let slots = slot.saturating_sub(FIRST_EPOCH + 1);
        self.clock.when(self.plan.slot * u32::try_from(slots).unwrap_or(u32::MAX))
    }

    /// The key that proposes the block of a slot, if there is one.
    pub(crate) fn proposer(&self, slot: u64, keys: usize) -> Option<usize> {
        let turn = usize::try_from(slot / BLOCK_EVERY).unwrap_or_default();
        (slot.is_multiple_of(BLOCK_EVERY) && keys > 0).then(|| turn % keys)
    }

    /// The attestation that the beacon node of this client requests in a slot.
    pub(crate) fn attestation(&self, slot: u64, client: u8) -> Duty {
        let draw = mix(self.plan.seed ^ mix(slot));
        let branch = self.branch();
        let (seen, own) = (COMMON + branch, OWN + BRANCH * branch + client);
        let common = attestation(slot, seen);
        if self.is_agreed.load(Ordering::Acquire) || !is_chance(draw, self.plan.disagreement) {
            return self.due(common);
        }
        let is_late = client % 2 == 1;
        self.due(match mix(draw) % 5 {
            0 | 1 => Attestation { head: own, ..common },
            2 => Attestation { target: (slot, own), ..common },
            // An attestation from far behind would surround others.
            3 if is_late => Attestation { source: (slot - 2 - mix(slot) % 3, seen), ..common },
            4 if is_late => attestation(slot - 1, seen),
            _ => common,
        })
    }

    /// The block of this client's beacon node. No two beacon nodes build the same block.
    pub(crate) fn block(&self, slot: u64, client: u8) -> Duty {
        let (slot, parent) = (slot * self.plan.slots_per_epoch(), OWN + BRANCH * self.branch() + client);
        Duty::Block(Block { slot, proposer: 0, parent })
    }

    fn due(&self, vote: Attestation) -> Duty {
        Duty::Attestation(Attestation { slot: vote.slot * self.plan.slots_per_epoch(), ..vote })
    }

    /// A run sets the clock back only a few times.
    fn branch(&self) -> u8 {
        u8::try_from(self.clock.branch()).unwrap_or_default()
    }
}

/// The attestation of all up-to-date beacon nodes.
fn attestation(slot: u64, seen: u8) -> Attestation {
    Attestation { slot, head: seen, source: (slot - 1, seen), target: (slot, seen) }
}

impl Duty {
    /// The same duty, but for a block that no other beacon node has seen.
    pub(crate) fn second_thought(self, client: u8) -> Self {
        match self {
            Self::Attestation(vote) => Self::Attestation(Attestation { head: SECOND + client, ..vote }),
            Self::Block(block) => Self::Block(Block { parent: SECOND + client, ..block }),
        }
    }

    pub(crate) fn slot(self) -> u64 {
        match self {
            Self::Attestation(vote) => vote.slot,
            Self::Block(block) => block.slot,
        }
    }

    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Attestation(_) => "attestation",
            Self::Block(_) => "block",
        }
    }

    /// The request to a signer.
    pub(crate) fn request(self) -> Value {
        match self {
            Self::Attestation(vote) => vote.request(GENESIS_VALIDATORS_ROOT),
            Self::Block(block) => block.request(GENESIS_VALIDATORS_ROOT),
        }
    }

    /// The message in the checker's format: the domain, then the object in SSZ.
    pub(crate) fn sign_bytes(self) -> Vec<u8> {
        let network = hex::decode(GENESIS_VALIDATORS_ROOT).expect("hex digits");
        let fork = Digest::of(&[&FORK_VERSION[..], &[0; 28], &network].concat());
        let domain = |purpose: [u8; 4]| [&purpose[..], &fork.0[..28]].concat();
        let root = |block: u8| [block; 32];
        match self {
            Self::Attestation(Attestation { slot, head, source, target }) => {
                let checkpoint =
                    |(epoch, block): (u64, u8)| [&epoch.to_le_bytes()[..], &root(block)].concat();
                let start = [&slot.to_le_bytes()[..], &[0; 8], &root(head)].concat();
                [domain(DOMAIN_ATTESTER), start, checkpoint(source), checkpoint(target)].concat()
            }
            Self::Block(Block { slot, proposer, parent }) => {
                let start = [slot.to_le_bytes(), proposer.to_le_bytes()].concat();
                let roots = [root(parent), root(0), root(0)].concat();
                [domain(DOMAIN_PROPOSER), start, roots].concat()
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use interlock_checker::signbytes::{Message, message};
    use interlock_checker::{Bytes, Key, Position, Scheme};
    use std::collections::BTreeSet;

    fn network(disagreement: f64) -> Network {
        Network::begin(NetworkPlan { slot: Duration::from_millis(400), disagreement, seed: 3 })
    }

    #[test]
    fn a_slot_begins_where_the_one_before_ends() {
        let network = network(0.0);
        assert_eq!(network.slot_at(network.clock.began), FIRST_EPOCH + 1);
        for slot in FIRST_EPOCH + 1..FIRST_EPOCH + 50 {
            assert_eq!(network.slot_at(network.begin_of(slot)), slot);
        }
    }

    #[test]
    fn beacon_nodes_differ_in_the_asked_share_of_slots_and_in_every_way() {
        let votes = |network: &Network, slot| [0, 1].map(|client| network.attestation(slot, client));
        let agreed = network(0.0);
        assert!((20..400).all(|slot| votes(&agreed, slot)[0] == votes(&agreed, slot)[1]));
        let disagreed = network(1.0);
        let mut ways = BTreeSet::new();
        for slot in 20..400 {
            let [Duty::Attestation(one), Duty::Attestation(other)] = votes(&disagreed, slot) else {
                panic!("attestations")
            };
            ways.insert([
                one.slot != other.slot,
                one.head != other.head,
                one.source != other.source,
                one.target != other.target,
            ]);
        }
        let one = |place: usize| [0, 1, 2, 3].map(|at| at == place);
        let a_slot_late = [true, false, true, true];
        let expected = [one(1), one(2), one(3), a_slot_late];
        assert!(expected.iter().all(|way| ways.contains(way)), "{ways:?}");
        disagreed.agree();
        assert!((20..400).all(|slot| votes(&disagreed, slot) == votes(&agreed, slot)));
    }

    #[test]
    fn the_checker_reads_what_is_asked_for() {
        let key = Key {
            key: String::new(),
            public_key: Bytes::default(),
            scheme: Scheme::EthereumBls,
            chain: String::new(),
            windows: false,
            within_ns: None,
        };
        let position = |duty: Duty| match message(&key, &duty.sign_bytes()) {
            Ok(Message::Guarded { position, .. }) => position,
            other => panic!("{other:?}"),
        };
        let attestation = network(0.0).attestation(20, 0);
        assert_eq!(position(attestation), Position::Attestation { target_epoch: 20, source_epoch: 19 });
        assert_eq!(position(network(0.0).block(20, 0)), Position::Block { slot: 20 * SLOTS_PER_EPOCH[0] });
        assert_ne!(attestation.second_thought(0).sign_bytes(), attestation.sign_bytes());
    }
}
