//! Decides whether a key may begin to sign after it was added, unfrozen or restored. Pure.
//!
//! By default, a key waits only if its validator was live after its last approval. With `wait_epochs`, it always waits.
//! Invariant: only the newest epochs end a wait, and each epoch in which the validator is live extends it.

use interlock_core::ethereum::EthereumRecord;
use interlock_messages::ethereum::{Network, Slot};
use std::ops::Range;

/// A copy can miss one attestation, so one quiet epoch does not show that it has stopped.
pub(super) const QUIET_EPOCHS_AFTER_COPY: u64 = 2;
/// The operator has stopped the old signer, and one epoch confirms it. A move then costs one attestation.
const QUIET_EPOCHS_AFTER_IMPORT: u64 = 1;

/// The newest epoch in which a node calls a validator live.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Sighting {
    pub(super) epoch: u64,
    /// Its position in `beacon_nodes`, from 1.
    pub(super) node: usize,
}

/// What the beacon nodes show about one key.
#[derive(Debug, Clone)]
pub(super) struct Sight {
    /// The nodes were asked since this process started, even if all of them have failed.
    pub(super) has_looked: bool,
    pub(super) sighting: Option<Sighting>,
    /// The newest epochs in a row in which a sound node answered, and no node called the validator live.
    pub(super) quiet: Range<u64>,
    /// The quiet epochs must reach this one.
    pub(super) recent_epoch: u64,
}

impl Sight {
    fn quiet_epochs(&self) -> u64 {
        if self.quiet.end <= self.recent_epoch {
            return 0;
        }
        let after_sighting = self.sighting.map_or(0, |it| it.epoch.saturating_add(1));
        self.quiet.end.saturating_sub(self.quiet.start.max(after_sighting))
    }
}

/// How far the guard cluster explains the activity of a validator.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct History {
    /// The newest epoch with an approval.
    approved_epoch: Option<u64>,
    /// The same with imports. An import does not show that the old signer has stopped.
    stated_epoch: Option<u64>,
}

impl History {
    /// A restore imports the approvals of the old cluster. They end at `old_cluster_epoch`, if this signer knows that.
    pub(super) fn of(record: &EthereumRecord, network: &Network, old_cluster_epoch: Option<u64>) -> Self {
        let block = record.block.map(|it| (network.epoch_of(Slot(it.slot)).0, it.signing_root));
        let attestation = record.attestation.map(|it| (it.target_epoch, it.signing_root));
        let marks = block.into_iter().chain(attestation);

        let stated_epoch = marks.clone().map(|(epoch, _)| epoch).max();
        let approved_epoch = marks.filter_map(|(epoch, root)| root.and(Some(epoch))).max();
        Self { approved_epoch: approved_epoch.max(stated_epoch.min(old_cluster_epoch)), stated_epoch }
    }
}

/// Why a key does not begin yet.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub(super) enum Wait {
    #[error("the key waits for a first look at the chain")]
    FirstLook,
    #[error("the key waits until its validator was not live for {needed} epochs; so far {quiet}")]
    Configured { needed: u64, quiet: u64 },
    #[error(
        "the key waits for an epoch without its old signer: beacon node {} saw the validator in epoch {}",
        .0.node, .0.epoch
    )]
    OldSigner(Sighting),
    #[error(
        "the key waits until its validator was not live for {QUIET_EPOCHS_AFTER_COPY} epochs: beacon node {} saw it in \
         epoch {} without an approval, so find the copy and stop it", .0.node, .0.epoch
    )]
    Copy(Sighting),
}

/// `wait_epochs` is `None` by default.
pub(super) fn decide(wait_epochs: Option<u64>, history: History, sight: &Sight) -> Result<(), Wait> {
    let quiet = sight.quiet_epochs();
    let unapproved = sight.sighting.filter(|it| Some(it.epoch) > history.approved_epoch);
    let (needed, wait) = match (wait_epochs, unapproved) {
        (Some(needed), _) => (needed, Wait::Configured { needed, quiet }),
        (None, None) if sight.has_looked => return Ok(()),
        (None, None) => return Err(Wait::FirstLook),
        (None, Some(it)) if Some(it.epoch) > history.stated_epoch => {
            (QUIET_EPOCHS_AFTER_COPY, Wait::Copy(it))
        }
        (None, Some(it)) => (QUIET_EPOCHS_AFTER_IMPORT, Wait::OldSigner(it)),
    };
    if quiet >= needed { Ok(()) } else { Err(wait) }
}

#[cfg(test)]
mod tests {
    use super::super::streaks::{Liveness, Streaks};
    use super::*;
    use interlock_core::ethereum::{AttestationMark, BlockMark};
    use interlock_core::{Digest, KeyId};

    const KEY: KeyId = KeyId([1; 32]);
    /// The key starts after this epoch, in which another signer has attested.
    const FIRST: u64 = 10;
    const EPOCHS: u64 = 6;

    /// Each bit is one epoch after [`FIRST`].
    fn has(bits: u64, epoch: u64) -> bool {
        epoch > FIRST && bits >> (epoch - FIRST - 1) & 1 == 1
    }

    /// Returns the epoch in which the key begins. In a `failed` epoch, no node answers. In a `hung` one, the witness
    /// is still waiting for an answer.
    fn begin(wait_epochs: Option<u64>, history: History, [live, failed, hung]: [u64; 3]) -> u64 {
        let mut streaks = Streaks::default();
        let mut sighting = None;
        for ended in FIRST..FIRST + 2 * EPOCHS {
            let is_live = ended == FIRST || has(live, ended);
            let answer = (!has(failed, ended)).then(|| Liveness::from([(KEY, is_live)]));
            if !has(hung, ended) {
                streaks.add(ended, answer.iter());
                sighting =
                    sighting.max(answer.filter(|_| is_live).map(|_| Sighting { epoch: ended, node: 1 }));
            }

            let sight = Sight { has_looked: true, sighting, quiet: streaks.quiet(KEY), recent_epoch: ended };
            if decide(wait_epochs, history, &sight).is_ok() {
                return ended + 1;
            }
        }
        panic!("the key never begins");
    }

    #[test]
    fn a_key_begins_as_soon_as_the_newest_epochs_were_read_and_quiet() {
        let imported = History { approved_epoch: None, stated_epoch: Some(FIRST) };
        let cases = [(None, History::default()), (None, imported), (Some(1), imported), (Some(3), imported)];
        for (wait_epochs, history) in cases {
            for bits in 0..1 << (3 * EPOCHS) {
                let [live, failed, hung] =
                    [0, 1, 2].map(|part| bits >> (part * EPOCHS) & ((1 << EPOCHS) - 1));
                if failed & hung != 0 {
                    continue;
                }
                let may_begin = |present: &u64| {
                    let has_copy = (FIRST..*present).any(|epoch| has(live & !(failed | hung), epoch));
                    let needed = wait_epochs.unwrap_or(if history == imported && !has_copy { 1 } else { 2 });
                    (present - needed..*present)
                        .all(|epoch| epoch > FIRST && !has(live | failed | hung, epoch))
                };
                let expected = (FIRST + 1..FIRST + 2 * EPOCHS).find(may_begin);
                let began = begin(wait_epochs, history, [live, failed, hung]);
                assert_eq!(Some(began), expected, "{wait_epochs:?} {history:?} {live:b} {failed:b} {hung:b}");
            }
        }
    }

    /// Only an approval has a signing root.
    #[test]
    fn an_import_counts_as_approved_only_up_to_the_end_of_the_old_cluster() {
        let network = Network::named("mainnet").unwrap();
        let block = Some(BlockMark { slot: 5 * 32, signing_root: Some(Digest([1; 32])) });
        let attestation = Some(AttestationMark { source_epoch: 8, target_epoch: 9, signing_root: None });

        for (old_cluster_epoch, approved) in [(None, 5), (Some(7), 7), (Some(12), 9)] {
            let history = History::of(&EthereumRecord { block, attestation }, &network, old_cluster_epoch);
            assert_eq!(history, History { approved_epoch: Some(approved), stated_epoch: Some(9) });
        }
    }

    #[test]
    fn a_sighting_in_the_present_epoch_cancels_the_quiet_ones() {
        let sighting = Some(Sighting { epoch: 20, node: 1 });
        let sight = Sight { has_looked: true, sighting, quiet: 10..20, recent_epoch: 19 };
        for wait_epochs in [None, Some(1)] {
            decide(wait_epochs, History::default(), &sight).unwrap_err();
        }
        let approved = History { approved_epoch: Some(20), stated_epoch: Some(20) };
        assert_eq!(decide(None, approved, &sight), Ok(()));
        assert_eq!(decide(None, approved, &Sight { has_looked: false, ..sight }), Err(Wait::FirstLook));
    }
}
