//! Reads which duties the validators have done, from the last epoch that the guard cluster has recorded.
//!
//! A node may need a minute for the rewards of one epoch. So this is a task of its own, and delays no other check.

use super::Witness;
use super::beacon::Beacon;
use super::validator::Validator;
use interlock_core::KeyId;
use interlock_core::events::{Absence, EpochClock, EpochNote, Proposal, ValidatorDuties};
use interlock_messages::ethereum::{EthereumEpoch, Network};
use interlock_proto::v1::witness_request::Seen;
use interlock_proto::{WITNESSED_MAX, epoch_to_wire};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::sync::watch;

const TIMEOUT: Duration = Duration::from_secs(120);
/// For each old epoch, a node must build an old state, while it serves its validators. These are 7 hours on mainnet.
const READ_BACK_MAX: u64 = 64;

/// The validators of this signer, after one epoch has ended.
#[derive(Debug)]
pub(super) struct Roster {
    pub(super) network: Network,
    pub(super) ended_epoch: u64,
    /// `None`: the key has no deposit.
    pub(super) validators: BTreeMap<KeyId, Option<Validator>>,
    /// See [`interlock_proto::v1::WitnessResponse::next_epoch`].
    pub(super) next_epoch: Option<u64>,
}

#[derive(Debug)]
pub(super) struct Accountant {
    nodes: Vec<Beacon>,
    /// By epoch and slot. Some nodes know the proposers only during their epoch.
    proposers: BTreeMap<u64, BTreeMap<u64, u64>>,
}

impl Accountant {
    pub(super) fn new(urls: &[String]) -> Result<Self, String> {
        let nodes = urls.iter().map(|url| Beacon::with_timeout(url, TIMEOUT)).collect::<Result<_, _>>()?;
        Ok(Self { nodes, proposers: BTreeMap::new() })
    }

    pub(super) async fn run(
        mut self,
        witness: Arc<Witness>,
        mut rosters: watch::Receiver<Option<Arc<Roster>>>,
    ) {
        while rosters.changed().await.is_ok() {
            let Some(roster) = rosters.borrow_and_update().clone() else { continue };
            self.remember_proposers(&roster).await;

            // An attestation can be included until the end of the next epoch.
            let Some(newest) = roster.ended_epoch.checked_sub(1) else { continue };
            let Some(note) = self.read(&roster, newest).await else {
                witness.unread_epochs.fetch_add(1, Ordering::Relaxed);
                continue;
            };
            witness.unread_epochs.store(0, Ordering::Relaxed);
            if let Err(error) = self.record(&witness, &roster, note).await {
                tracing::warn!("witness: cannot record epoch {newest}: {error}");
            }
        }
    }

    async fn remember_proposers(&mut self, roster: &Roster) {
        let present = roster.ended_epoch.saturating_add(1);
        self.proposers.retain(|epoch, _| epoch.saturating_add(READ_BACK_MAX + 2) >= present);
        for node in &self.nodes {
            if let Ok(proposers) = node.proposers(&roster.network, present).await {
                self.proposers.insert(present, proposers);
                return;
            }
        }
    }

    /// A node has just answered about the newest epoch. So an older one that fails is pruned, and stays unknown.
    async fn record(&self, witness: &Witness, roster: &Roster, newest: EpochNote) -> Result<(), String> {
        let first = roster.next_epoch.unwrap_or(newest.epoch).max(newest.epoch.saturating_sub(READ_BACK_MAX));
        for epoch in first..newest.epoch {
            if let Some(note) = self.read(roster, epoch).await {
                send(witness, note).await?;
            }
        }
        send(witness, newest).await
    }

    /// From the first node that can answer.
    pub(super) async fn read(&self, roster: &Roster, epoch: u64) -> Option<EpochNote> {
        for node in &self.nodes {
            match self.read_from(node, roster, epoch).await {
                Ok(note) => return Some(note),
                Err(error) => {
                    tracing::warn!("witness: no duties of epoch {epoch} from {}: {error}", node.client)
                }
            }
        }
        None
    }

    async fn read_from(&self, node: &Beacon, roster: &Roster, epoch: u64) -> Result<EpochNote, String> {
        let network = &roster.network;
        node.check_synced(network, epoch.saturating_add(1)).await?;
        let owing = roster.validators.values().flatten().filter(|validator| validator.must_attest(epoch));
        let rewards = node.rewards(epoch, owing.map(|validator| validator.index)).await?;

        let proposers = match self.proposers.get(&epoch) {
            Some(known) => Some(known.clone()),
            None => node.proposers(network, epoch).await.ok(),
        };
        let mut proposals: BTreeMap<u64, Vec<Proposal>> = BTreeMap::new();
        for (&slot, &index) in proposers.iter().flatten().filter(|(_, index)| rewards.contains_key(index)) {
            let author = node.author(slot).await?;
            // With another author, a reorganization has changed the duties.
            if author.is_none_or(|author| author == index) {
                proposals.entry(index).or_default().push(Proposal { slot, is_made: author.is_some() });
            }
        }

        let mut validators = Vec::new();
        for (&key, validator) in &roster.validators {
            let mut duties = ValidatorDuties { key, absence: Some(Absence::Pending), proposals: Vec::new() };
            match validator {
                Some(validator) if validator.must_attest(epoch) => {
                    let reward = rewards.get(&validator.index).ok_or("its answer lacks some validators")?;
                    duties.absence = (!reward.is_included()).then_some(Absence::Missed);
                    duties.proposals = proposals.remove(&validator.index).unwrap_or_default();
                }
                Some(validator) if epoch >= validator.exit_epoch => duties.absence = Some(Absence::Exited),
                _ => {}
            }
            validators.push(duties);
        }

        let clock = EpochClock {
            genesis_seconds: network
                .time_of(EthereumEpoch::GENESIS)
                .ok_or("the time of slot 0 is unknown")?,
            epoch_ms: network.epoch_ms(),
            slots_per_epoch: network.slots_per_epoch(),
        };
        Ok(EpochNote { clock, epoch, has_proposals: proposers.is_some(), validators })
    }
}

async fn send(witness: &Witness, note: EpochNote) -> Result<(), String> {
    for some in note.validators.chunks(WITNESSED_MAX) {
        let part = EpochNote { validators: some.to_vec(), ..note };
        witness.call(Seen::Epoch(epoch_to_wire(&part))).await?.ok_or("the guard cluster refuses it")?;
    }
    Ok(())
}
