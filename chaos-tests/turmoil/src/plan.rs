//! What one seed decides before its world begins: how large it is, how slow, and for how long it is broken.

use crate::left_behind;
use interlock_disk::sim::SplitMix;

/// Signers of Ethereum keys, each with a validator client.
const CLIENTS: usize = 2;

/// How the hosts of validator clients are called, before their number.
const CLIENT: &str = "client";

/// How a world is made.
#[derive(Debug, Clone)]
pub(crate) struct Plan {
    pub(crate) seed: u64,
    /// Founding guard nodes: 3, sometimes 5.
    pub(crate) guards: u64,
    /// One more guard node, which an operator may add.
    pub(crate) joiner: bool,
    pub(crate) signers: usize,
    /// Keys of CometBFT chains, each with one holder among these signers.
    pub(crate) keys: usize,
    /// Keys of Ethereum validators, in every second seed, which two further signers use at the same time.
    pub(crate) validators: usize,
    /// How many signers sign together, if the first key is split, as in every second seed from 5 on.
    pub(crate) threshold: Option<u16>,
    /// Message latency of the network, ms.
    pub(crate) latency_ms: (u64, u64),
    /// Each signer is beside one guard node, and all other hosts are distant, as in three of seven seeds.
    pub(crate) has_sites: bool,
    /// How long a disk takes, us.
    pub(crate) disk_us: u64,
    /// For how long faults begin, ms.
    pub(crate) broken_ms: u64,
    /// Whether links lose messages, as in every third seed.
    pub(crate) loses: bool,
    /// Heights that the holder of each key may reserve.
    pub(crate) windows: Vec<u64>,
    /// At the end one node is away until it needs a snapshot, as in every fourth seed.
    pub(crate) leaves_one_behind: bool,
    /// At the end all guard nodes are lost and a backup is restored, as in every fifth seed.
    pub(crate) loses_all: bool,
    /// After a signer of the split key was taken over, the seed waits until the chain has passed its heights. This
    /// takes minutes, so only few seeds do it.
    pub(crate) outlasts_thief: bool,
    /// Entries between two snapshots.
    pub(crate) snapshot_every_entries: u64,
    /// Each signer of CometBFT keys also serves a program with a generic key.
    pub(crate) has_program: bool,
    /// One step of the simulation, ms.
    pub(crate) tick_ms: u64,
}

impl Plan {
    pub(crate) fn of(seed: u64, broken_ms: u64) -> (Plan, SplitMix) {
        let mut random = SplitMix::new(seed.wrapping_mul(0x9e37_79b9).wrapping_add(1));
        let keys = 1 + random.below(2) as usize;
        let slowest_ms = [2, 5, 10, 20][random.below(4) as usize];
        let has_sites = matches!(seed % 7, 2 | 5 | 6);
        let mut plan = Plan {
            seed,
            guards: if random.one_in(5) { 5 } else { 3 },
            joiner: random.one_in(2),
            signers: 2 + usize::from(random.one_in(3)),
            keys,
            validators: if seed.is_multiple_of(2) { 2 + (seed as usize / 2) % 3 } else { 0 },
            threshold: match seed % 8 {
                // Planted bugs rely on the first seeds.
                _ if seed.is_multiple_of(2) || seed < 5 => None,
                7 => Some(3),
                _ => Some(2),
            },
            latency_ms: if has_sites { (8, 8 + slowest_ms / 2) } else { (1, slowest_ms) },
            has_sites,
            disk_us: [200, 1_000, 3_000][random.below(3) as usize],
            broken_ms,
            loses: seed.is_multiple_of(3),
            leaves_one_behind: seed.is_multiple_of(4),
            loses_all: seed % 5 == 2,
            outlasts_thief: matches!(seed % 128, 9 | 15),
            windows: (0..keys).map(|_| if random.one_in(4) { 4 } else { 0 }).collect(),
            snapshot_every_entries: if random.one_in(2) { 60 } else { 20_000 },
            has_program: false,
            tick_ms: 1,
        };
        if plan.validators > 0 {
            // As many hosts as without validators, or it would take longer.
            (plan.keys, plan.signers) = (1, 2);
            plan.windows.truncate(plan.keys);
        }
        if let Some(threshold) = plan.threshold {
            plan.signers = usize::from(threshold) + 1;
            plan.windows[0] = 0;
        }
        // Its nodes are the founding ones.
        plan.joiner &= !plan.loses_all;
        if plan.leaves_one_behind {
            // The node that is left behind must still be a member, and every signature an entry.
            plan.joiner = false;
            plan.windows.fill(0);
            plan.snapshot_every_entries = left_behind::SNAPSHOT_EVERY_ENTRIES;
        }
        (plan, random)
    }

    /// The names of all keys: those of CometBFT chains, and then those of validators.
    pub(crate) fn key_names(&self) -> impl Iterator<Item = String> + use<> {
        (0..self.keys + self.validators).map(key_name)
    }

    /// How many of these keys exercises freeze and unfreeze. The last validator key goes to another client meanwhile,
    /// and an operator who unfroze it would cause a double sign.
    pub(crate) fn exercised(&self) -> usize {
        self.keys + self.validators.saturating_sub(1)
    }

    /// How many signers Ethereum keys have, and so how many validator clients there are.
    pub(crate) fn clients(&self) -> usize {
        if self.validators > 0 { CLIENTS } else { 0 }
    }

    /// The name of the signer that a validator client asks.
    pub(crate) fn signer_of_client(&self, client: usize) -> String {
        signer_name(self.signers + client)
    }
}

pub(crate) fn guard_name(id: u64) -> String {
    format!("n{id}")
}

pub(crate) fn signer_name(index: usize) -> String {
    ["alpha", "beta", "gamma", "delta", "epsilon"][index].to_owned()
}

pub(crate) fn key_name(index: usize) -> String {
    format!("val{index}")
}

pub(crate) fn chain_host(index: usize) -> String {
    format!("chain{index}")
}

pub(crate) fn client_host(client: usize) -> String {
    format!("{CLIENT}{client}")
}

pub(crate) fn is_client(host: &str) -> bool {
    host.starts_with(CLIENT)
}

/// Where a signer answers the other signers of a split key.
pub(crate) const COSIGNER_PORT: u16 = 7405;

/// Where the node of a signer listens on the host of a chain.
pub(crate) fn chain_port(signer: usize) -> u16 {
    26_600 + u16::try_from(signer).expect("there are few signers")
}
