//! Pins a restored guard cluster. Only an operator starts this.
//!
//! A restored guard cluster is another cluster, and may know less than this signer. So the local watermark stays, and
//! the record of the new cluster can only raise it. This signer still refuses whatever conflicts with its signatures
//! under the old cluster (S7).
//!
//! Other signers do not know what this one signed. So it first reports its watermarks. The new cluster applies each
//! report, or stores it and stops the key. A cluster that was not restored does neither. Then the key stays pinned to
//! the old cluster until an operator has imported its history.

use super::{
    EnrollError, Enrolled, Enrolling, LocalKey, missing, new_watermark, one_cluster, open_all, read, report,
};
use crate::config::SignerConfig;
use crate::open::open_shares;
use interlock_client::{GetKeyError, KeyState};
use interlock_core::text::word;
use interlock_core::{ClusterId, Position, Protocol, SignerId};
use interlock_disk::{Disk, RealDisk};
use interlock_gate::watermark::{Excess, NewWatermark, Watermark};
use interlock_history::cometbft::{StateForm, write_state_file};
use interlock_proto::{claim_from_wire, v1};

#[derive(Debug)]
pub struct Repinned {
    /// Keys that trust the new cluster from now on.
    pub enrolled: Vec<Enrolled>,
    /// Why the others do not; each error names its key.
    pub refused: Vec<EnrollError>,
}

/// Pins the cluster that answers now, for every configured key that has a watermark. Enroll keys without a watermark
/// afterwards: that needs the others pinned. If the cluster does not know a key, or knows less about it than this
/// signer, the other keys are still pinned.
///
/// # Errors
/// See [`EnrollError`]. If every key is pinned to that cluster already, that is an error too.
pub async fn repin(config: &SignerConfig) -> Result<Repinned, EnrollError> {
    repin_on(&RealDisk, config).await
}

/// As [`repin`], with the state directory on another disk.
///
/// # Errors
/// As [`repin`].
pub async fn repin_on(disk: &dyn Disk, config: &SignerConfig) -> Result<Repinned, EnrollError> {
    let Enrolling { signer, leader, _lock } = Enrolling::begin(disk, config, |_, _| Ok(()))?;
    // Check everything before the first file is changed.
    let mut found = Vec::new();
    let mut refused = Vec::new();
    let mut pinned = None;
    let mut unenrolled = None;
    let all = open_all(disk, config)?;
    // Without a watermark, this may be the wrong directory. Its report would say that this signer signed nothing.
    if all.iter().any(|local| local.watermark.is_some()) {
        report(disk, &config.state_dir, &leader, None, Vec::new()).await?;
    }
    for LocalKey { section, ours, watermark, taken_over, lacks_shares } in all {
        let Some(watermark) = watermark else {
            unenrolled.get_or_insert(&section.name);
            continue;
        };
        let shares = if lacks_shares { None } else { open_shares(disk, config, section, &ours)? };
        // The file that decides whether the key is pinned comes last.
        let watermarks: Vec<Watermark> = shares.into_iter().chain([watermark]).collect();
        let asked = read(&leader, section).await.and_then(|(cluster, wire)| {
            let asked = new_watermark(cluster, &wire, section, &ours, &signer)?;
            check(&mut pinned, &watermarks, asked, &wire)
        });
        match asked {
            Ok(None) => {}
            Ok(Some((new_watermark, enrolled))) => {
                found.push((watermarks, new_watermark, Enrolled { taken_over, ..enrolled }));
            }
            Err(error) => refused.push(key_error_or_abort(error)?),
        }
    }
    if found.is_empty() && refused.is_empty() {
        return Err(match (pinned, unenrolled) {
            (Some(cluster), _) => EnrollError::AlreadyPinned { cluster },
            (None, unenrolled) => missing(config, unenrolled.unwrap_or(&config.keys[0].name)).into(),
        });
    }
    let mut enrolled = Vec::new();
    for (watermarks, new_watermark, key) in found {
        for mut watermark in watermarks {
            watermark.repin(&key.key, new_watermark.clone())?;
        }
        enrolled.push(key);
    }
    Ok(Repinned { enrolled, refused })
}

type NewPin = (NewWatermark, Enrolled);

/// Returns what to pin. `None`: the key trusts this cluster already.
fn check(
    pinned: &mut Option<ClusterId>,
    watermarks: &[Watermark],
    (new_watermark, enrolled): NewPin,
    wire: &v1::Key,
) -> Result<Option<NewPin>, EnrollError> {
    one_cluster(pinned, &enrolled)?;
    if watermarks.last().is_some_and(|watermark| watermark.cluster() == enrolled.cluster) {
        return Ok(None);
    }

    // No signer signs with a retired key again, and its watermark in the guard cluster cannot be raised.
    if KeyState::from(wire) == KeyState::Retired || has_stored_report(wire, &new_watermark.signer, watermarks)
    {
        return Ok(Some((new_watermark, enrolled)));
    }

    let by_kind = new_watermark.protocol == Protocol::Tezos;
    match watermarks.iter().find_map(|watermark| watermark.excess(&new_watermark)) {
        None => Ok(Some((new_watermark, enrolled))),
        Some(excess) => Err(knows_less(&enrolled, excess, by_kind)),
    }
}

/// Whether the key stays quarantined until an operator has decided about the report of this signer.
fn has_stored_report(wire: &v1::Key, signer: &SignerId, watermarks: &[Watermark]) -> bool {
    let Ok(stored) = claim_from_wire(wire.unconfirmed_jump.as_ref()) else { return false };
    let is_awaited = wire.awaited_signers.iter().any(|awaited| awaited == signer.as_str());
    !is_awaited && watermarks.iter().all(|watermark| watermark.reach_height() <= stored.reach_height())
}

fn knows_less(guard: &Enrolled, excess: Excess, by_kind: bool) -> EnrollError {
    let key = guard.key.clone();
    let import = format!("interlock key import {} --reason \"signed before the restore\"", word(&key));
    let (ours, command) = match excess {
        // State exactly this position: a chain that waits for this key must be able to finish the height.
        Excess::Position(Position::Cometbft(position)) => {
            let state: String =
                write_state_file(StateForm::Cometbft, Some(position)).split_whitespace().collect();
            (position.to_string(), format!("echo '{state}' | {import} --cometbft-state /dev/stdin"))
        }
        Excess::Position(position) => {
            (position.to_string(), format!("{import} --at-height {}", position.height()))
        }
        Excess::Height(level) if by_kind => {
            (format!("everything up to level {level}"), format!("{import} --at-level {level}"))
        }
        Excess::Height(height) => {
            (format!("everything up to height {height}"), format!("{import} --at-height {height}"))
        }
    };
    let guard = match guard.approved {
        Some(approved) if approved.height() > guard.floor_height => approved.to_string(),
        _ => format!("floor height {}", guard.floor_height),
    };
    EnrollError::KnowsLess { key, ours, guard, command }
}

/// Returns an error that affects only one key, in words for this command. Any other error ends the command.
fn key_error_or_abort(error: EnrollError) -> Result<EnrollError, EnrollError> {
    match error {
        EnrollError::Guard { key, source: GetKeyError::Refused { message, .. } } => {
            Ok(EnrollError::NotInCluster { key, message })
        }
        EnrollError::KnowsLess { .. }
        | EnrollError::NotRegistered { .. }
        | EnrollError::Differs { .. }
        | EnrollError::OtherChain { .. }
        | EnrollError::WrongKey { .. } => Ok(error),
        error => Err(error),
    }
}
