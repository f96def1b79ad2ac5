//! Floors of a restored cluster: what each key may have signed after the restored record was saved.
//!
//! Nothing here lowers a watermark: floors are claims, and claims only raise (S4). Each key that may still sign needs a
//! source that shows how far it signed until the loss. A source covers a key only up to what it proves (S6). These
//! sources cover keys: a position of the chain, a position that an operator looked up, or the local watermarks of all
//! signers. These say nothing about later signatures: an export from before the loss, an old copy, and a number of
//! heights above the record. A statement covers nothing if any other source disproves it.

use super::compare::{Compared, compare};
use super::later::{newest_watermark, passed_height, stopped_by};
use super::signatures::{Signature, Signatures, duty_height, epoch_height, is_stated, jump_limit};
use super::sources::{ClaimOrigin, Doubt, EPOCH_MARGIN, FloorSource, HEAD_MARGIN_HEIGHTS};
use interlock_core::book::{Scope, Sources, Statement};
use interlock_core::cometbft::CometbftClaim;
use interlock_core::ethereum::{ClaimedEpochs, EthereumClaim};
use interlock_core::generic::GenericClaim;
use interlock_core::key::WINDOW_HEIGHTS_MAX;
use interlock_core::local_history::{LocalHistory, OpenHistory};
use interlock_core::tezos::TezosClaim;
use interlock_core::{
    ChainIdentity, Claim, ClusterId, Digest, KeyId, KeyName, KeyRecord, KeyState, Protocol, SignerId, State,
    StateName,
};
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

/// A key signs the block after the newest one, and a node of the chain may be one block behind.
const SIGNED_AHEAD_HEIGHTS: u64 = 2;

/// What the sources show about one key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct KeyFloor {
    pub key: KeyId,
    /// A retired key never signs again, so it needs no source.
    pub is_retired: bool,
    /// A key with an identity lease has no heights, so it needs no source either.
    pub is_identity: bool,
    /// No source covers it, and the operator restores the other keys first.
    pub is_skipped: bool,
    /// Its state in the newest export of the old cluster, if that is newer than the restored state.
    pub later_state: Option<StateName>,
    /// This signer remembers a freeze that the restored state lacks.
    pub stopped_by: Option<SignerId>,
    /// The key has come this far, although no local watermark shows it.
    passed_height: Option<u64>,
    /// Each source about this key, by its index in the list, and whether it covers the key.
    pub heard: Vec<(usize, Result<(), Doubt>)>,
    /// Registered signers without a watermark. If a watermark does not name its signer, that signer may be listed here
    /// too.
    pub silent_signers: Vec<SignerId>,
    /// The positions that the restore imports.
    pub(super) claims: Vec<Claim>,
    /// What the operator has said about the key, with the index of each source.
    statements: Vec<(usize, Statement)>,
}

impl KeyFloor {
    pub fn is_covered(&self) -> bool {
        self.is_retired || self.is_identity || self.heard.iter().any(|(_, covers)| covers.is_ok())
    }

    /// The reason of each source that does not cover the key.
    pub fn doubts(&self) -> impl Iterator<Item = &Doubt> {
        self.heard.iter().filter_map(|(_, covers)| covers.as_ref().err())
    }
}

/// Why the floors are missing or wrong. Nothing was created.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum FloorError {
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
    #[error("key {name}: height {height} is too high for its protocol")]
    TooHigh { name: KeyName, height: u64 },
}

fn why(doubts: &[Doubt]) -> String {
    doubts.iter().map(|doubt| format!("; {doubt}")).collect()
}

/// Returns what the sources show about each key.
///
/// # Errors
/// If a source does not fit the record. It is not an error if no source covers a key.
pub(super) fn floors(state: &State, sources: &[FloorSource]) -> Result<Vec<KeyFloor>, FloorError> {
    // The state can have a quarantine of an older release, which only the newest rules convert.
    let state = &state.clone().with_newest_rules();
    check_sources(state, sources)?;
    // A signer of Ethereum keys can have thousands of keys, each with its own source.
    let mut for_one_key: BTreeMap<KeyId, Vec<usize>> = BTreeMap::new();
    let mut for_many_keys = Vec::new();
    for (index, source) in sources.iter().enumerate() {
        let key = match source {
            FloorSource::Claim { key, .. } | FloorSource::Skip { key } => {
                state.key_named(key).map(|(key, _)| key)
            }
            FloorSource::Watermark { key, .. }
            | FloorSource::Reached { key, .. }
            | FloorSource::Stopped { key, .. } => Some(*key),
            FloorSource::Head { .. } | FloorSource::Epoch { .. } | FloorSource::Age { .. } => None,
        };
        match key {
            Some(key) => for_one_key.entry(key).or_default().push(index),
            None => for_many_keys.push(index),
        }
    }
    let signatures = Signatures::of(state, sources);
    let floor = |(key, record): (KeyId, &KeyRecord)| {
        let own = for_one_key.get(&key).into_iter().flatten();
        let about: Vec<_> = own.chain(&for_many_keys).map(|index| (*index, &sources[*index])).collect();
        let floor = floor(state, (key, record), &about, signatures.on(&record.chain))?;
        let may_skip = about.iter().any(|(_, source)| matches!(source, FloorSource::Skip { .. }));
        Ok(KeyFloor { is_skipped: may_skip && !floor.is_covered(), ..floor })
    };
    state.keys().map(floor).collect()
}

/// `newest` is the newest signature of any key on its chain.
fn floor(
    state: &State,
    (key, record): (KeyId, &KeyRecord),
    about: &[(usize, &FloorSource)],
    newest: Option<Signature<'_>>,
) -> Result<KeyFloor, FloorError> {
    let own = newest_watermark(key, about);
    let check =
        |signature: Option<Signature<'_>>, stated| check_not_disproved(state, record, signature, stated);
    let (mut claims, mut heard, mut watermarks) = (Vec::new(), Vec::new(), Vec::new());
    let mut statements = Vec::new();
    let limit = jump_limit(record, about, newest);
    let passed = |source: &FloorSource| passed_height(source, record, own);
    for (index, source) in about.iter().copied() {
        let floor_of_passed = || Some(Claim::Cometbft(CometbftClaim::floor(passed(source)?)));
        let Some(claim) = claim_of(record, source)?.or_else(floor_of_passed) else { continue };
        let on_chain = |stated| {
            check(newest, stated).and_then(|()| check_not_below(record, &claim)).map(|()| Scope::Chain)
        };
        let scope = match source {
            FloorSource::Claim { origin, .. } => {
                check_history_covers(state.cluster(), record, &claim, origin).map(|()| Scope::Key)
            }
            FloorSource::Head { height, .. } => on_chain(height.saturating_add(SIGNED_AHEAD_HEIGHTS)),
            FloorSource::Epoch { epoch, .. } => on_chain(epoch_height(epoch.saturating_add(EPOCH_MARGIN))),
            FloorSource::Reached { height, .. } => Err(Doubt::Passed { height: *height }),
            FloorSource::Age { .. } | FloorSource::Skip { .. } | FloorSource::Stopped { .. } => continue,
            FloorSource::Watermark { claim: own, signer, file, clusters, .. } => {
                watermarks.push(Given { index, claim: own, signer: signer.as_ref(), file, clusters });
                // An imported payload counts as an approval. Below a typed floor, it would only prevent its correction.
                let is_below_floor = Some(claim.reach_height()) < record.watermark.floor_height();
                claims.extend((record.unused.is_none() || !is_below_floor).then_some(claim));
                continue;
            }
        };
        // The export of a retired key is final, whatever its signers have asked for.
        let is_export = matches!(source, FloorSource::Claim { origin: ClaimOrigin::Export { .. }, .. });
        let covers = scope.clone().and_then(|_| check(own.filter(|_| !is_export), duty_height(&claim)));
        heard.push((index, covers));

        let is_jump =
            is_stated(source, state.cluster()) && limit.is_some_and(|limit| claim.reach_height() > limit);
        if !is_jump {
            claims.push(claim.clone());
        }
        statements
            .push((index, Statement { claim, scope: scope.unwrap_or(Scope::Past), is_confirmed: !is_jump }));
    }
    let passed_height = about.iter().filter_map(|(_, source)| passed(source)).max();
    let covers = check_watermarks_cover(record, &watermarks, state.book().open_history(key))
        .and(passed_height.map_or(Ok(()), |_| Err(Doubt::OldWatermarks)));
    heard.extend(watermarks.iter().map(|given| (given.index, covers.clone())));
    let named: Vec<SignerId> = watermarks.iter().filter_map(|given| given.signer.cloned()).collect();
    Ok(KeyFloor {
        key,
        is_retired: matches!(record.state, KeyState::Retired { .. }),
        is_identity: record.policy.lease_ttl_ms.is_some(),
        is_skipped: false,
        later_state: later_state(state, about.iter().map(|(_, source)| *source)),
        stopped_by: stopped_by(record, about),
        passed_height,
        heard,
        silent_signers: record.signers.iter().filter(|signer| !named.contains(signer)).cloned().collect(),
        claims,
        statements,
    })
}

/// A local watermark among the sources of a key.
struct Given<'a> {
    index: usize,
    claim: &'a Claim,
    signer: Option<&'a SignerId>,
    file: &'a Path,
    clusters: &'a [ClusterId],
}

/// The watermark of one signer does not show what another signer signed, so it takes those of all.
fn check_watermarks_cover(
    record: &KeyRecord,
    watermarks: &[Given<'_>],
    open: OpenHistory,
) -> Result<(), Doubt> {
    // The lost directory may have been found again.
    let has_whole =
        |signer| watermarks.iter().any(|given| given.signer == signer && open.is_reached_by(given.clusters));
    if let Some(new) = watermarks.iter().find(|given| !has_whole(given.signer)) {
        return Err(Doubt::NewWatermark { file: new.file.to_owned(), since: open.since });
    }

    // A copy of the file under another name is from the same signer.
    let named =
        watermarks.iter().filter_map(|given| given.signer.filter(|signer| record.is_registered(signer)));
    let named: BTreeSet<&SignerId> = named.collect();
    // A file without a signer name may be an older copy of a file with a name.
    let unnamed: BTreeSet<&Path> =
        watermarks.iter().filter(|given| given.signer.is_none()).map(|given| given.file).collect();
    let (signers, found) = (record.signers.len(), if named.is_empty() { unnamed.len() } else { named.len() });
    if found < signers {
        return Err(Doubt::SignersMissing { found, signers });
    }
    let are_old = open.is_newer_than(watermarks.iter().map(|given| given.claim));
    if are_old { Err(Doubt::OldWatermarks) } else { Ok(()) }
}

/// How far the key may have signed according to this source. `None`: the source says nothing about it.
fn claim_of(record: &KeyRecord, source: &FloorSource) -> Result<Option<Claim>, FloorError> {
    Ok(match source {
        FloorSource::Claim { claim, .. } | FloorSource::Watermark { claim, .. } => Some(claim.clone()),
        FloorSource::Head { chain_id, height, .. } if is_of_chain(record, chain_id) => {
            Some(up_to(record, height.saturating_add(WINDOW_HEIGHTS_MAX + HEAD_MARGIN_HEIGHTS))?)
        }
        FloorSource::Epoch { genesis_validators_root, epoch, slots_per_epoch, .. }
            if is_of_network(record, *genesis_validators_root) =>
        {
            Some(up_to_epoch(epoch.saturating_add(EPOCH_MARGIN), *slots_per_epoch))
        }
        FloorSource::Head { .. }
        | FloorSource::Epoch { .. }
        | FloorSource::Reached { .. }
        | FloorSource::Stopped { .. }
        | FloorSource::Skip { .. }
        | FloorSource::Age { .. } => None,
    })
}

/// The sources as the approval rules take them.
pub(super) fn facts(state: &State, sources: &[FloorSource], keys: &[KeyFloor]) -> Sources {
    let mut facts = Sources::default();
    for source in sources {
        if let FloorSource::Watermark { key, claim, signer, clusters, .. } = source {
            let history = LocalHistory { claim: claim.clone(), clusters: clusters.clone() };
            facts.watermarks.entry(*key).or_default().push((signer.clone(), history));
        }
    }

    // The position of a chain is confirmed and current only if it is for each key of that chain.
    let mut chains: BTreeMap<(&ChainIdentity, usize), Statement> = BTreeMap::new();
    for ((key, record), floor) in state.keys().zip(keys) {
        // The rules let local watermarks be one height behind an approval, but a vote is no approval alone.
        facts.approved.extend(floor.passed_height.map(|height| (key, height.saturating_add(1))));
        for (index, statement) in &floor.statements {
            facts.statements.push((key, statement.clone()));
            if matches!(sources[*index], FloorSource::Head { .. } | FloorSource::Epoch { .. }) {
                let of_chain = chains.entry((&record.chain, *index)).or_insert_with(|| statement.clone());
                of_chain.is_confirmed &= statement.is_confirmed;
                if statement.scope == Scope::Past {
                    of_chain.scope = Scope::Past;
                }
            }
        }
    }
    facts.chains = chains.into_iter().map(|((chain, _), statement)| (chain.clone(), statement)).collect();
    facts
}

/// The state of the key in the newest export, if this export is of the same cluster and newer than the restored state.
fn later_state<'a>(state: &State, sources: impl Iterator<Item = &'a FloorSource>) -> Option<StateName> {
    let known = state.applied().map_or(0, |at| at.log_index);
    let exports = sources.filter_map(|source| match source {
        FloorSource::Claim {
            origin: ClaimOrigin::Export { cluster, log_index, state: exported }, ..
        } if *cluster == state.cluster() && *log_index > known => Some((*log_index, *exported)),
        _ => None,
    });
    exports.max_by_key(|(log_index, _)| *log_index).map(|(_, exported)| exported)
}

/// Refuses a statement that nothing was signed above the height `stated`, if this signature is above it.
fn check_not_disproved(
    state: &State,
    record: &KeyRecord,
    signature: Option<Signature<'_>>,
    stated: u64,
) -> Result<(), Doubt> {
    let Some(Signature { height, key, source }) = signature.filter(|signature| signature.height > stated)
    else {
        return Ok(());
    };
    let signed = match record.chain.protocol() {
        Protocol::Ethereum => format!("epoch {}", height / epoch_height(1)),
        Protocol::Cometbft | Protocol::Tezos | Protocol::Generic => format!("height {height}"),
    };
    let witness = match source {
        Some(FloorSource::Watermark { signer: Some(signer), .. }) => {
            format!("the local watermark of {signer}")
        }
        Some(FloorSource::Watermark { file, .. }) => file.display().to_string(),
        _ => "the state that is restored".to_owned(),
    };
    let key = state.key(key).map_or_else(|| key.to_string(), |record| record.name.to_string());
    Err(Doubt::Disproved { key, signed, witness })
}

fn is_of_chain(record: &KeyRecord, chain_id: &str) -> bool {
    record.chain.protocol() != Protocol::Ethereum && record.chain.name() == chain_id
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
            FloorSource::Skip { key } => {
                state.key_named(key).ok_or_else(|| FloorError::UnknownKey(key.to_string()))?;
            }
            FloorSource::Reached { .. } | FloorSource::Stopped { .. } | FloorSource::Age { .. } => {}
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
fn check_not_below(record: &KeyRecord, claim: &Claim) -> Result<(), Doubt> {
    if compare(record, claim).below { Err(Doubt::ChainBelow) } else { Ok(()) }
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
        Protocol::Generic => {
            Claim::Generic(GenericClaim { floor_height: Some(height), newest: None, pending: None })
        }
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
