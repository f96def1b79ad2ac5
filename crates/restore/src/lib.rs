//! Creates a new cluster from the record of an old one. The record comes from a backup or from a surviving node.
//!
//! This enforces S4 and S6. The new cluster has its own ID, every key is quarantined and has no holder, and no
//! watermark is lower than before. Nothing is created before sources show how far each key signed.
//!
//! `sources` lists what can be known, `signatures` checks statements against it, and `floors` turns the sources into
//! the reports and statements of each key. The approval rules alone decide when a key signs again (R39).
//! `procedure` reads the files and asks the chains for the commands that restore.

mod compare;
mod floors;
mod later;
mod procedure;
mod signatures;
mod sources;

pub use floors::{FloorError, KeyFloor};
pub use procedure::error::ProcedureError;
pub use procedure::origin::{Notes, Origin, OriginView};
pub use procedure::scripted::{ChoiceError, SavedState, chain_positions};
pub use procedure::sources::{Evidence, Sources};
pub use procedure::survey::{KeyRow, Survey, UnknownKey};
pub use procedure::{confirmation, next_steps, old_cluster, render, required_changes};
pub use sources::{ClaimOrigin, Doubt, EPOCH_MARGIN, FloorSource, HEAD_MARGIN_HEIGHTS, Proof};

use interlock_core::text::TextError;
use interlock_core::{Action, ClusterId, Command, KeyId, LogPosition, Reason, State, StateName, Verdict};
use interlock_disk::RealDisk;
use interlock_store::{
    FIRST_INDEX, FoundingMember, RestorePurpose, Survivor, SurvivorError, WalOptions, read_survivor,
};
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// The first guard node of a restored cluster. The others join it.
#[derive(Debug, Clone)]
pub struct FirstNode {
    pub data_dir: PathBuf,
    pub member: FoundingMember,
}

/// The first state of a restored cluster, and where it comes from.
#[derive(Debug)]
pub struct Restored {
    /// The new cluster.
    pub cluster: ClusterId,
    /// The old record, with the ID of the old cluster.
    pub before: State,
    /// The first record of the new cluster.
    pub after: State,
    pub purpose: RestorePurpose,
}

/// What a restore with these sources would create. Nothing is created yet.
#[derive(Debug)]
pub struct Outlook {
    /// The record of the new cluster.
    pub after: State,
    pub keys: Vec<KeyFloor>,
}

/// Why no cluster was restored. Nothing was created or changed.
#[derive(Debug, thiserror::Error)]
pub enum RestoreError {
    /// No source shows what a key signed after the record was saved, or a source does not fit the record.
    #[error(transparent)]
    Floors(#[from] FloorError),
    /// The approval rules refused a floor.
    #[error("key {key}: floor refused: {denial}")]
    Refused { key: KeyId, denial: Box<interlock_core::Denial> },
    #[error(transparent)]
    Reason(#[from] TextError),
    /// The new IDs need random bytes.
    #[error("the operating system gives no random bytes: {0}")]
    Random(String),
    /// The data of the old node cannot be read.
    #[error("{}: {source}", path.display())]
    Survivor {
        /// Its data directory.
        path: PathBuf,
        source: Box<SurvivorError>,
    },
    /// The working copy of an earlier attempt still exists.
    #[error("{} is left from an interrupted attempt; remove it", path.display())]
    CopyLeft { path: PathBuf },
    #[error(transparent)]
    Directory(#[from] interlock_store::RestoreError),
}

/// Creates the data directory of the first node of a new cluster that continues this record.
pub fn restore(
    purpose: RestorePurpose,
    node: FirstNode,
    record: &State,
    sources: &[FloorSource],
    reason: &str,
) -> Result<Restored, RestoreError> {
    let cluster = ClusterId(random()?);
    let incarnation = u128::from_be_bytes(random()?);
    let after = restored_record(record, cluster, sources, reason)?;
    let options = WalOptions::default();
    interlock_store::restore(purpose, &RealDisk, &node.data_dir, node.member, incarnation, &after, &options)?;
    Ok(Restored { cluster, before: record.clone(), after, purpose })
}

/// Returns the first record of a new cluster. Every key is quarantined, and raised to what it may have signed since.
/// Fails unless the sources cover every key. This function is pure, so `chaos-tests/turmoil` can restore with it too.
pub fn restored_record(
    record: &State,
    cluster: ClusterId,
    sources: &[FloorSource],
    reason: &str,
) -> Result<State, RestoreError> {
    let reason = Reason::parse(reason)?;
    let keys = floors::floors(record, sources)?;
    if let Some(open) = keys.iter().find(|key| !key.is_covered() && !key.is_skipped)
        && let Some(uncovered) = record.key(open.key)
    {
        let doubts = open.doubts().cloned().collect();
        return Err(FloorError::Uncovered { name: uncovered.name.clone(), doubts }.into());
    }
    new_record(record, cluster, sources, &keys, &reason)
}

/// Returns what a restore with these sources would create, even if they do not cover all keys.
pub fn outlook(record: &State, sources: &[FloorSource]) -> Result<Outlook, RestoreError> {
    let keys = floors::floors(record, sources)?;
    // Any ID is good enough here, because this record is only displayed.
    let cluster = ClusterId(record.cluster().0.map(|byte| !byte));
    let after = new_record(record, cluster, sources, &keys, &Reason::parse("restored")?)?;
    Ok(Outlook { after, keys })
}

/// Reads the data directory of a dead node. Works on a copy beside `data_dir`, and does not change the original.
pub async fn survivor(data_dir: &Path, from: &Path) -> Result<Survivor, RestoreError> {
    // Remove a slash at the end of the path. Otherwise the copy would be inside the directory.
    let mut copy = data_dir.components().as_path().as_os_str().to_owned();
    copy.push(".recovering");
    let copy = PathBuf::from(copy);
    if copy.exists() {
        return Err(RestoreError::CopyLeft { path: copy });
    }
    let read = read_survivor(Arc::new(RealDisk), from, &copy).await;
    if let Err(error) = std::fs::remove_dir_all(&copy)
        && copy.exists()
    {
        tracing::warn!(%error, copy = %copy.display(), "cannot remove the working copy");
    }
    read.map_err(|source| RestoreError::Survivor { path: from.to_owned(), source: Box::new(source) })
}

fn random() -> Result<[u8; 16], RestoreError> {
    let mut bytes = [0; 16];
    getrandom::fill(&mut bytes).map_err(|error| RestoreError::Random(error.to_string()))?;
    Ok(bytes)
}

/// Creates the record of the new cluster. Every key is quarantined, and the approval rules themselves apply each claim.
fn new_record(
    record: &State,
    cluster: ClusterId,
    sources: &[FloorSource],
    keys: &[KeyFloor],
    reason: &Reason,
) -> Result<State, RestoreError> {
    let mut state = record.restored(cluster, reason, floors::facts(record, sources, keys));
    let mut item = 0;
    let mut apply = |key: KeyId, action: &dyn Fn(u64, Reason) -> Action| {
        let action = action(state.key(key).map_or(0, |record| record.version), reason.clone());
        let at = LogPosition { log_index: FIRST_INDEX, item };
        item += 1;
        match state.apply(at, &Command { cluster, key, action }) {
            Verdict::Denied(denial) => Err(RestoreError::Refused { key, denial: Box::new(denial) }),
            _ => Ok(()),
        }
    };
    for floor in keys.iter().filter(|key| !key.is_retired) {
        for claim in &floor.claims {
            let import = |expected_version, reason| Action::Import {
                expected_version,
                claim: claim.clone(),
                jump_confirmed: true,
                reason,
            };
            apply(floor.key, &import)?;
        }
        if let Some(signer) = &floor.stopped_by {
            let reason = Reason::of_remembered_stop(signer);
            apply(floor.key, &|expected_version, _| Action::Freeze {
                expected_version,
                reason: reason.clone(),
                note: None,
            })?;
        }
        // The key was stopped after the state was saved. It may sign elsewhere now.
        match floor.later_state {
            Some(StateName::Retired) => {
                apply(floor.key, &|expected_version, reason| Action::Retire { expected_version, reason })?
            }
            Some(StateName::Frozen) => apply(floor.key, &|expected_version, reason| Action::Freeze {
                expected_version,
                reason,
                note: None,
            })?,
            Some(StateName::Active | StateName::Quarantined) | None => {}
        }
    }
    Ok(state)
}

#[cfg(test)]
mod directory_tests;
#[cfg(test)]
mod misleading_tests;
#[cfg(test)]
mod protocols_tests;
#[cfg(test)]
mod sequence_tests;
#[cfg(test)]
mod signatures_tests;
#[cfg(test)]
mod tests;
