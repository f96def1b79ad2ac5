//! What a seed draws: all that happens to one key between the backup and the restore.
//!
//! Invariant: a signer or a chain node that the operator can reach has the proof of each signature and each stop.

use interlock_disk::sim::SplitMix;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Story {
    pub(super) hosts: Hosts,
    /// The signer that signs after the backup: 0 or 1. In the backup, the first one holds the lease.
    pub(super) holder: usize,
    pub(super) fate: Fate,
    pub(super) rpc: RpcAddress,
}

/// What happens to the host of the holder.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Hosts {
    Unchanged,
    Lost,
    /// Its disk returns from a snapshot that is newer than the backup. The operator does not move the directory away.
    Snapshot,
    /// The same for the standby too. So no signer has any proof.
    BothSnapshots,
    /// The old host still answers, and keeps its settings and its state directory.
    Replaced {
        /// The file `machines` gets the new host. Otherwise it has only the old line.
        is_listed: bool,
        /// Otherwise the new host gets the certificate of the old one.
        is_revoked: bool,
    },
}

/// What happens to the key.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Fate {
    Signs,
    Frozen,
    /// It is frozen and exported, and a copy signs from then on.
    Exported,
    /// The same, but an operator who does not know why unfreezes it for some blocks.
    UnfrozenBesideCopy,
    /// A copy starts, and the witness freezes the key.
    CopyIsFound,
    /// A copy starts when the guard cluster is lost already.
    CopyInOutage,
}

/// What the address in `rpc_addresses` does after the backup.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum RpcAddress {
    Truthful,
    Lags,
    /// It leads to two nodes, and one of them has no block after the backup.
    Alternates,
    /// Some requests fail, but never two in a row.
    FailsOnce,
    /// It counts new blocks from this height on, and has no vote of the key.
    Reports(u64),
}

impl Story {
    pub(super) fn draw(seed: u64) -> Self {
        let random = &mut SplitMix::new(seed);
        loop {
            let replaced = Hosts::Replaced { is_listed: random.one_in(3), is_revoked: !random.one_in(3) };
            let hosts = pick(
                random,
                &[
                    Hosts::Unchanged,
                    Hosts::Lost,
                    Hosts::Lost,
                    Hosts::Snapshot,
                    Hosts::BothSnapshots,
                    replaced,
                    replaced,
                ],
            );
            let fate = pick(
                random,
                &[
                    Fate::Signs,
                    Fate::Signs,
                    Fate::Signs,
                    Fate::Frozen,
                    Fate::Exported,
                    Fate::UnfrozenBesideCopy,
                    Fate::CopyIsFound,
                    Fate::CopyInOutage,
                ],
            );
            let rpc = pick(
                random,
                &[
                    RpcAddress::Truthful,
                    RpcAddress::Lags,
                    RpcAddress::Alternates,
                    RpcAddress::FailsOnce,
                    RpcAddress::Reports(1),
                    RpcAddress::Reports(900_000_000),
                ],
            );
            let holder = if hosts == replaced { 1 } else { pick(random, &[0, 1]) };
            let story = Self { hosts, holder, fate, rpc };
            if story.has_proof() {
                return story;
            }
        }
    }

    pub(super) fn signers_remember(self) -> bool {
        self.hosts != Hosts::BothSnapshots
    }

    pub(super) fn chain_shows_votes(self) -> bool {
        !matches!(self.rpc, RpcAddress::Reports(_))
    }

    fn has_proof(self) -> bool {
        match self.fate {
            Fate::Signs | Fate::Exported => self.signers_remember() || self.chain_shows_votes(),
            Fate::Frozen => self.signers_remember(),
            Fate::UnfrozenBesideCopy | Fate::CopyIsFound | Fate::CopyInOutage => self.chain_shows_votes(),
        }
    }
}

fn pick<T: Copy>(random: &mut SplitMix, choices: &[T]) -> T {
    choices[usize::try_from(random.below(choices.len() as u64)).unwrap()]
}
