//! Checks what an operator states about a chain against the signatures that all sources know of.
//!
//! A chain is at least as far as any signature on it, so a lower statement is wrong. And a chain cannot grow faster
//! than its fastest kind, so a much higher one is a typing error.

use super::floors::{FloorError, stated_claims};
use super::sources::{FloorSource, HEAD_MARGIN_HEIGHTS};
use interlock_core::key::WINDOW_HEIGHTS_MAX;
use interlock_core::{ChainIdentity, Claim, KeyId, KeyRecord, Position, State, StateName};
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

/// A height that the chain has reached, according to a local watermark. Its floor can be above the chain: by a window,
/// or by the margin of an earlier restore.
pub(super) fn signed_height(claim: &Claim) -> u64 {
    let (floor, mark) = match claim {
        Claim::Cometbft(claim) => (claim.floor_height, claim.signed.map(|message| message.position.height)),
        Claim::Tezos(claim) => {
            let marks = [claim.block, claim.preattestation, claim.attestation].into_iter().flatten();
            (claim.floor_level.map_or(0, u64::from), marks.map(|mark| u64::from(mark.level)).max())
        }
        Claim::Ethereum(claim) => (0, claim.epochs.map(|epochs| epoch_height(epochs.target_epoch))),
        Claim::Generic(claim) => (claim.floor_height.unwrap_or(0), claim.newest.map(|newest| newest[0])),
    };
    mark.unwrap_or(0).max(floor.saturating_sub(WINDOW_HEIGHTS_MAX + HEAD_MARGIN_HEIGHTS))
}

pub(super) fn epoch_height(target_epoch: u64) -> u64 {
    Position::EthereumAttestation { source_epoch: 0, target_epoch }.height()
}

/// Refuses a typed position that is further above everything known than a chain can grow in `age_seconds`, the time
/// since the state was saved. Nothing lowers a watermark, so such a position would stop the key.
pub fn check_jumps(state: &State, sources: &[FloorSource], age_seconds: u64) -> Result<(), FloorError> {
    let signatures = Signatures::of(state, sources);
    let growth = age_seconds.saturating_mul(HEIGHTS_PER_SECOND_MAX);
    // A height does not stop a retired key, or a key with an identity lease.
    let has_heights = |record: &KeyRecord| {
        record.state.name() != StateName::Retired && record.policy.lease_ttl_ms.is_none()
    };
    for (record, claim) in stated_claims(state, sources)? {
        let known = record.reach_height().max(signatures.height_on(&record.chain));
        let limit = known.saturating_add(record.policy.max_jump_heights).saturating_add(growth);
        if has_heights(record) && claim.reach_height() > limit {
            return Err(FloorError::Jump {
                name: record.name.clone(),
                stated: claim.reach_height(),
                known,
                age_seconds,
            });
        }
    }
    Ok(())
}
