//! Checks what an operator states about a chain against the signatures that all sources know of.
//!
//! A chain is at least as far as any signature on it, so a lower statement is wrong. And a chain cannot grow faster
//! than its fastest kind, so a much higher one is a typing error, unless the key was idle.

use super::sources::{ClaimOrigin, FloorSource, Proof};
use interlock_core::local_history::signed_height;
use interlock_core::{ChainIdentity, Claim, ClusterId, KeyId, KeyRecord, Position, State, StateName};
use std::collections::BTreeMap;

/// Above the pace of any chain: the fastest ones make a block in 0.4 s.
const HEIGHTS_PER_SECOND_MAX: u64 = 10;

/// A signature that a source knows of.
#[derive(Debug, Clone, Copy)]
pub(super) struct Signature<'a> {
    /// For Ethereum: the first slot of the target epoch.
    pub(super) height: u64,
    pub(super) key: KeyId,
    /// `None`: the restored state.
    pub(super) source: Option<&'a FloorSource>,
}

/// The newest signature on each chain, by any key.
#[derive(Debug, Default)]
pub(super) struct Signatures<'a>(BTreeMap<&'a ChainIdentity, Signature<'a>>);

impl<'a> Signatures<'a> {
    pub(super) fn of(state: &'a State, sources: &'a [FloorSource]) -> Self {
        let mut newest = Self::default();
        for (key, record) in state.keys() {
            // An imported position has no payload. It is only a statement itself.
            let signed = record.watermark.marks().filter(|(position, payload)| {
                payload.is_some() && !matches!(position, Position::EthereumBlock { .. })
            });
            newest.note(&record.chain, signed.map(|(position, _)| position.height()).max(), key, None);
        }
        for source in sources {
            let FloorSource::Watermark { key, claim, chain, .. } = source else { continue };
            if let Some(chain) = state.key(*key).map(|record| &*record.chain).or(chain.as_ref()) {
                newest.note(chain, Some(signed_height(claim)), *key, Some(source));
            }
        }
        newest
    }

    fn note(
        &mut self,
        chain: &'a ChainIdentity,
        height: Option<u64>,
        key: KeyId,
        source: Option<&'a FloorSource>,
    ) {
        if let Some(height) = height.filter(|height| *height > self.height_on(chain)) {
            self.0.insert(chain, Signature { height, key, source });
        }
    }

    pub(super) fn on(&self, chain: &ChainIdentity) -> Option<Signature<'a>> {
        self.0.get(chain).copied()
    }

    fn height_on(&self, chain: &ChainIdentity) -> u64 {
        self.on(chain).map_or(0, |signature| signature.height)
    }
}

pub(super) fn epoch_height(target_epoch: u64) -> u64 {
    Position::EthereumAttestation { source_epoch: 0, target_epoch }.height()
}

/// [`Claim::duty`] in the unit of [`Signature::height`].
pub(super) fn duty_height(claim: &Claim) -> u64 {
    match claim {
        Claim::Ethereum(_) => epoch_height(claim.duty()),
        Claim::Cometbft(_) | Claim::Tezos(_) | Claim::Generic(_) => claim.duty(),
    }
}

/// Whether the position in this source is only the word of an operator, a chain node or a standby.
pub(super) fn is_stated(source: &FloorSource, restored: ClusterId) -> bool {
    match source {
        // An export has only the name of its key. In another cluster, that can be a key of another network.
        FloorSource::Claim { origin: ClaimOrigin::Export { cluster, .. }, .. } => *cluster != restored,
        FloorSource::Claim { .. } => true,
        FloorSource::Head { .. } => true,
        FloorSource::Reached { by, .. } => *by == Proof::Memory,
        FloorSource::Epoch { is_typed, .. } => *is_typed,
        FloorSource::Watermark { .. }
        | FloorSource::Stopped { .. }
        | FloorSource::Skip { .. }
        | FloorSource::Age { .. } => false,
    }
}

/// The highest stated height that needs no confirmation: everything known, plus what a chain can grow since the state
/// was saved. `newest` is the newest signature on the chain. `None`: there is no limit.
pub(super) fn jump_limit(
    record: &KeyRecord,
    about: &[(usize, &FloorSource)],
    newest: Option<Signature<'_>>,
) -> Option<u64> {
    // A height does not stop a retired key, or a key with an identity lease.
    if record.state.name() == StateName::Retired || record.policy.lease_ttl_ms.is_some() {
        return None;
    }

    let growth = about.iter().find_map(|(_, source)| match source {
        FloorSource::Age { seconds } => Some(seconds.saturating_mul(HEIGHTS_PER_SECOND_MAX)),
        _ => None,
    })?;
    let known = record.reach_height().max(newest.map_or(0, |signature| signature.height));
    Some(known.saturating_add(record.policy.max_jump_heights).saturating_add(growth))
}
