//! Floors of a restored cluster: what each key may have signed after the restored record was saved.
//!
//! Nothing here lowers a watermark: floors are claims, and claims only raise (S4). Each key that may still sign needs a
//! source that shows how far it signed until the loss. A source covers a key only up to what it proves (S6). These
//! sources cover keys: a position of the chain, a position that an operator looked up, or the local watermarks of all
//! signers. These say nothing about later signatures: an export from before the loss, an old copy, and a number of
//! heights above the record.

use super::compare::{Compared, compare, is_older};
use interlock_core::cometbft::CometbftClaim;
use interlock_core::ethereum::{ClaimedEpochs, EthereumClaim};
use interlock_core::generic::GenericClaim;
use interlock_core::key::WINDOW_HEIGHTS_MAX;
use interlock_core::tezos::TezosClaim;
use interlock_core::{
    ChainIdentity, Claim, ClusterId, Digest, KeyId, KeyName, KeyRecord, KeyState, Protocol, SignerId, State,
    StateName,
};
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

/// A floor from the newest height of a chain also excludes the largest reserved window, and this many heights more. The
/// chain may grow by this much between the look at its height and the fencing of the last old signer.
pub const HEAD_MARGIN_HEIGHTS: u64 = 16;
/// The same margin for Ethereum, in epochs above the present one.
pub const EPOCH_MARGIN: u64 = 1;

/// A source that shows what keys may have signed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum FloorSource {
    /// A signing history of one key.
    Claim { key: KeyName, claim: Claim, origin: ClaimOrigin },
    /// The local watermark of one signer.
    Watermark {
        key: KeyId,
        claim: Claim,
        /// The signer that wrote the watermark. Files of older releases do not contain it.
        signer: Option<SignerId>,
        /// The file, with all links resolved. So one file is never counted twice.
        file: PathBuf,
    },
    /// The newest height of a chain other than Ethereum, looked up after the loss.
    Head {
        chain_id: String,
        /// Its newest height or level. For generic chains: the first number of the position.
        height: u64,
    },
    /// The present epoch of an Ethereum network.
    Epoch {
        /// The network.
        genesis_validators_root: Digest,
        epoch: u64,
        slots_per_epoch: u64,
    },
    /// An estimate for every key: it signed at most this many heights after the record was saved. It covers no key. If
    /// a key was idle, its record is below the position of its chain, and the record does not show by how much.
    Bump { heights: u64 },
}

/// Where a signing history comes from.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ClaimOrigin {
    /// An operator looked up the position after the loss.
    ByHand,
    /// `interlock key export`.
    Export {
        /// The cluster that exported it.
        cluster: ClusterId,
        /// The exported state is the one after this log entry.
        log_index: u64,
        /// State of the key in the export.
        state: StateName,
    },
    /// Unknown. An export of an older release does not name its origin, and it was made before the loss.
    Unknown,
}

/// Why a source does not cover a key.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Doubt {
    /// See [`FloorSource::Bump`].
    #[error(
        "--bump-heights counts from the record of the key, which can be far below the chain: it does not cover this key"
    )]
    FromRecord,
    /// See [`ClaimOrigin::Unknown`].
    #[error(
        "the signing history does not say when it was written, and an export from before the loss misses later signatures. If you looked up \
            the position after the loss, add \"by_hand\": true to its line"
    )]
    Undated,
    /// The key could still sign after the export.
    #[error(
        "the signing history was exported at log index {log_index}, when the key was {state}, and nothing shows that it signed nothing later. \
            If you looked up the position after the loss, add \"by_hand\": true to its line"
    )]
    MayHaveGoneOn { log_index: u64, state: StateName },
    /// The export is from a cluster that this record does not continue.
    #[error("the signing history is from cluster {0}, not from the cluster that is restored")]
    OtherCluster(ClusterId),
    /// The history is not above the record, so it proves nothing about later signatures.
    #[error("the signing history is not above the known position, so it says nothing about later signatures")]
    RaisesNothing,
    /// A chain cannot be below what was signed on it, so the given position is wrong.
    #[error(
        "the key signed above this position of the chain: the chain node is behind, the height is too old, or the clock is slow"
    )]
    ChainBelow,
    /// Watermarks of some signers are missing. Those signers may have signed more.
    #[error("the local watermarks of {found} of {signers} signers were given: it takes all")]
    SignersMissing {
        /// Number of signers whose watermarks were given.
        found: usize,
        /// Number of signers that may have signed with the key.
        signers: usize,
    },
    /// The watermarks are older than the record. The cluster had approved more before the record was saved.
    #[error(
        "the local watermarks are older than this state: copy them again from the state directories of the stopped signers"
    )]
    OldWatermarks,
}

/// What the sources show about one key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct KeyFloor {
    pub key: KeyId,
    /// A retired key never signs again, so it needs no source.
    pub is_retired: bool,
    /// Each source about this key, by its index in the list, and whether it covers the key.
    pub heard: Vec<(usize, Result<(), Doubt>)>,
    /// Registered signers without a watermark. If a watermark does not name its signer, that signer may be listed here
    /// too.
    pub silent_signers: Vec<SignerId>,
    claims: Vec<Claim>,
}

impl KeyFloor {
    /// Whether a source shows how far the key signed.
    #[must_use]
    pub fn is_covered(&self) -> bool {
        self.is_retired || self.heard.iter().any(|(_, covers)| covers.is_ok())
    }

    /// The reason of each source that does not cover the key.
    pub fn doubts(&self) -> impl Iterator<Item = &Doubt> {
        self.heard.iter().filter_map(|(_, covers)| covers.as_ref().err())
    }

    pub(super) fn claims(&self) -> impl Iterator<Item = (KeyId, &Claim)> {
        self.claims.iter().map(|claim| (self.key, claim))
    }
}

/// Why the floors are missing or wrong. Nothing was created.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum FloorError {
    /// No source shows how far a key signed.
    #[error("key {name}: signing history after this state was saved is missing{}", why(doubts))]
    Uncovered { name: KeyName, doubts: Vec<Doubt> },
    #[error(
        "this state has no key {0}. If the key was added after this state was saved, leave it out here, and add it to the new cluster"
    )]
    UnknownKey(String),
    #[error("this state has no key for chain {0:?}")]
    UnknownChain(String),
    #[error("key {name} is a {protocol} key, but the signing history is for another protocol")]
    OtherProtocol { name: KeyName, protocol: Protocol },
    /// Zero heights would change nothing.
    #[error("--bump-heights 0 means that no key signed since: use at least 1")]
    NoBump,
    /// The protocol cannot express this height.
    #[error("key {name}: height {height} is too high for its protocol")]
    TooHigh { name: KeyName, height: u64 },
}

fn why(doubts: &[Doubt]) -> String {
    doubts.iter().map(|doubt| format!("; {doubt}")).collect()
}

/// Identifies the signer of a watermark.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Whose<'a> {
    Signer(&'a SignerId),
    File(&'a Path),
}

/// Returns what the sources show about each key.
///
/// # Errors
/// If a source does not fit the record. It is not an error if no source covers a key.
pub(super) fn floors(state: &State, sources: &[FloorSource]) -> Result<Vec<KeyFloor>, FloorError> {
    check_sources(state, sources)?;
    // A signer of Ethereum keys can have thousands of keys, each with its own source.
    let mut for_one_key: BTreeMap<KeyId, Vec<usize>> = BTreeMap::new();
    let mut for_many_keys = Vec::new();
    for (index, source) in sources.iter().enumerate() {
        let key = match source {
            FloorSource::Claim { key, .. } => state.key_named(key).map(|(key, _)| key),
            FloorSource::Watermark { key, .. } => Some(*key),
            FloorSource::Head { .. } | FloorSource::Epoch { .. } | FloorSource::Bump { .. } => None,
        };
        match key {
            Some(key) => for_one_key.entry(key).or_default().push(index),
            None => for_many_keys.push(index),
        }
    }
    let floor = |(key, record): (KeyId, &KeyRecord)| {
        let own = for_one_key.get(&key).into_iter().flatten();
        let about = own.chain(&for_many_keys).map(|index| (*index, &sources[*index]));
        floor(state.cluster(), key, record, about)
    };
    state.keys().map(floor).collect()
}

fn floor<'a>(
    cluster: ClusterId,
    key: KeyId,
    record: &KeyRecord,
    about: impl Iterator<Item = (usize, &'a FloorSource)>,
) -> Result<KeyFloor, FloorError> {
    let is_retired = matches!(record.state, KeyState::Retired { .. });
    let (mut claims, mut heard, mut watermarks) = (Vec::new(), Vec::new(), Vec::new());
    for (index, source) in about {
        let (claim, covers) = match source {
            FloorSource::Claim { claim, origin, .. } => {
                (claim.clone(), check_history_covers(cluster, record, claim, origin))
            }
            FloorSource::Head { chain_id, height } if is_of_chain(record, chain_id) => on_chain(
                record,
                up_to(record, height.saturating_add(WINDOW_HEIGHTS_MAX + HEAD_MARGIN_HEIGHTS))?,
            ),
            FloorSource::Epoch { genesis_validators_root, epoch, slots_per_epoch }
                if is_of_network(record, *genesis_validators_root) =>
            {
                on_chain(record, up_to_epoch(epoch.saturating_add(EPOCH_MARGIN), *slots_per_epoch))
            }
            FloorSource::Bump { .. } => {
                heard.push((index, Err(Doubt::FromRecord)));
                continue;
            }
            FloorSource::Watermark { claim, signer, file, .. } => {
                watermarks.push((index, claim, signer.as_ref(), file.as_path()));
                claims.push(claim.clone());
                continue;
            }
            FloorSource::Head { .. } | FloorSource::Epoch { .. } => continue,
        };
        claims.push(claim);
        heard.push((index, covers));
    }
    // A copy of the file under another name is from the same signer. It says nothing about the other signers.
    let whose = watermarks.iter().filter_map(|(_, _, signer, file)| match signer {
        Some(signer) => record.is_registered(signer).then_some(Whose::Signer(signer)),
        None => Some(Whose::File(file)),
    });
    let whose: BTreeSet<Whose<'_>> = whose.collect();
    // The watermark of one signer does not show what another signer signed. A file without a signer name may be an
    // older copy of a file with a name.
    let named = whose.iter().filter(|whose| matches!(whose, Whose::Signer(_))).count();
    let (signers, found) = (record.signers.len(), if named > 0 { named } else { whose.len() });
    let covers = if found < signers {
        Err(Doubt::SignersMissing { found, signers })
    } else if is_older(watermarks.iter().map(|(_, claim, ..)| *claim), record) {
        Err(Doubt::OldWatermarks)
    } else {
        Ok(())
    };
    heard.extend(watermarks.iter().map(|(index, ..)| (*index, covers.clone())));
    let silent = |signer: &&SignerId| !whose.contains(&Whose::Signer(signer));
    let silent_signers = record.signers.iter().filter(silent).cloned().collect();
    Ok(KeyFloor { key, is_retired, heard, silent_signers, claims })
}

fn is_of_chain(record: &KeyRecord, chain_id: &str) -> bool {
    match &*record.chain {
        ChainIdentity::Cometbft(id) | ChainIdentity::Tezos(id) | ChainIdentity::Generic(id) => {
            id.as_str() == chain_id
        }
        ChainIdentity::Ethereum { .. } => false,
    }
}

fn is_of_network(record: &KeyRecord, root: Digest) -> bool {
    *record.chain == ChainIdentity::Ethereum { genesis_validators_root: root }
}

fn check_sources(state: &State, sources: &[FloorSource]) -> Result<(), FloorError> {
    let any = |is_it: &dyn Fn(&KeyRecord) -> bool| state.keys().any(|(_, record)| is_it(record));
    for source in sources {
        match source {
            FloorSource::Claim { key, claim, .. } => {
                let (_, record) =
                    state.key_named(key).ok_or_else(|| FloorError::UnknownKey(key.to_string()))?;
                check_protocol(record, claim)?;
            }
            // A whole state directory may contain keys that were added after this record was saved.
            FloorSource::Watermark { key, claim, .. } => {
                state.key(*key).map_or(Ok(()), |record| check_protocol(record, claim))?;
            }
            FloorSource::Head { chain_id, .. } => {
                if !any(&|record| is_of_chain(record, chain_id)) {
                    return Err(FloorError::UnknownChain(chain_id.clone()));
                }
            }
            FloorSource::Epoch { genesis_validators_root: root, .. } => {
                if !any(&|record| is_of_network(record, *root)) {
                    return Err(FloorError::UnknownChain(root.to_string()));
                }
            }
            FloorSource::Bump { heights: 0 } => return Err(FloorError::NoBump),
            FloorSource::Bump { .. } => {}
        }
    }
    Ok(())
}

fn check_protocol(record: &KeyRecord, claim: &Claim) -> Result<(), FloorError> {
    let claimed = match claim {
        Claim::Cometbft(_) => Protocol::Cometbft,
        Claim::Ethereum(_) => Protocol::Ethereum,
        Claim::Tezos(_) => Protocol::Tezos,
        Claim::Generic(_) => Protocol::Generic,
    };
    let (name, protocol) = (record.name.clone(), record.chain.protocol());
    if claimed == protocol { Ok(()) } else { Err(FloorError::OtherProtocol { name, protocol }) }
}

/// Whether a signing history covers the time until the loss.
fn check_history_covers(
    cluster: ClusterId,
    record: &KeyRecord,
    claim: &Claim,
    origin: &ClaimOrigin,
) -> Result<(), Doubt> {
    match origin {
        ClaimOrigin::Unknown => return Err(Doubt::Undated),
        ClaimOrigin::Export { cluster: other, .. } if *other != cluster => {
            return Err(Doubt::OtherCluster(*other));
        }
        // Only `retire` is final. A frozen key may have been unfrozen before the loss, and an older record does not
        // show that.
        ClaimOrigin::Export { state: StateName::Retired, .. } => return Ok(()),
        ClaimOrigin::Export { log_index, state, .. } => {
            return Err(Doubt::MayHaveGoneOn { log_index: *log_index, state: *state });
        }
        ClaimOrigin::ByHand => {}
    }
    match compare(record, claim) {
        Compared { below: false, above: true } => Ok(()),
        Compared { .. } => Err(Doubt::RaisesNothing),
    }
}

/// A key signs nothing above the position of its chain. So the claim covers the key, unless the given position is
/// wrong.
fn on_chain(record: &KeyRecord, claim: Claim) -> (Claim, Result<(), Doubt>) {
    let covers = if compare(record, &claim).below { Err(Doubt::ChainBelow) } else { Ok(()) };
    (claim, covers)
}

/// Returns a claim that everything up to this height may have been signed.
fn up_to(record: &KeyRecord, height: u64) -> Result<Claim, FloorError> {
    let too_high = || FloorError::TooHigh { name: record.name.clone(), height };
    if height == u64::MAX {
        return Err(too_high());
    }
    Ok(match record.chain.protocol() {
        Protocol::Cometbft => Claim::Cometbft(CometbftClaim::floor(height)),
        Protocol::Tezos => {
            let floor_level = Some(u32::try_from(height).map_err(|_| too_high())?);
            Claim::Tezos(TezosClaim { floor_level, ..TezosClaim::default() })
        }
        Protocol::Generic => Claim::Generic(GenericClaim { floor_height: Some(height), newest: None }),
        Protocol::Ethereum => return Err(too_high()),
    })
}

/// Returns a claim that everything up to the end of this epoch may have been signed.
fn up_to_epoch(target_epoch: u64, slots_per_epoch: u64) -> Claim {
    let slot = target_epoch.saturating_add(1).saturating_mul(slots_per_epoch).saturating_sub(1);
    // The highest possible source of an attestation with this target. A lower one could be surrounded.
    let source_epoch = target_epoch.saturating_sub(1);
    let epochs = Some(ClaimedEpochs { source_epoch, target_epoch });
    Claim::Ethereum(EthereumClaim { slot: Some(slot), epochs })
}

#[cfg(test)]
#[path = "floors_tests.rs"]
mod tests;
