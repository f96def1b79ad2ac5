//! All guard nodes are lost permanently, and operators restore a new cluster from a backup. They follow
//! `docs/operating/backup-and-restore.md`.
//!
//! The backup lacks later signatures and later keys. When the signers run again, the validators repeat all requests
//! since the backup, but with other blocks. If the new cluster does not know about a signature, the signer signs twice.
//! One signer has also lost its local watermarks, so it cannot refuse in place of the cluster.

use std::ops::Range;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use interlock_testkit::json;
use serde_json::Value;

use super::target::{all_signers, draw_below, nodes};
use super::{InjectError, InjectedFault, members};
use crate::error::ChaosError;
use crate::load::GENESIS_VALIDATORS_ROOT;
use crate::world::{CLONES, Role, SIGNER_NAMES, World};

/// How long the keys sign after the last key was added.
const GOES_ON: Duration = Duration::from_secs(2);
/// Wait until the newest approval is in the audit trails, because lost nodes cannot complete them.
const AUDITED: Duration = Duration::from_secs(1);

/// What was lost, and what remains.
struct Lost {
    backup: PathBuf,
    saved: Instant,
    /// When the last signer ended.
    stopped: Instant,
    /// Indexes of the spare nodes for the new cluster.
    spares: Range<usize>,
    /// Whether operators read the last signed heights from the chains, not from the local watermarks.
    by_chain: bool,
    /// The host whose signers lose their local watermarks, after operators have read them.
    forgetful: &'static str,
}

pub(super) fn strike(world: &World, draw: u64) -> Result<InjectedFault, InjectError> {
    let busy = |text: &str| InjectError::Busy(text.to_owned());
    let old = nodes(world);
    let others = (0..CLONES.len()).map(Role::CloneHost).chain([Role::Members]);
    let roles: Vec<Role> = old.iter().copied().chain(all_signers(world)).chain(others).collect();
    let claim = world.claim(&roles).ok_or_else(|| busy("a process already has another fault"))?;
    let first = world.next_spare().filter(|first| first + old.len() <= world.nodes.len());
    let first = first.ok_or_else(|| busy("not enough spare nodes are left"))?;
    let backup = world.files.home.join(format!("guard-{first}.backup"));
    world.insist("a backup", &["backup", "save", "--out", &backup.to_string_lossy()])?;
    let saved = Instant::now();
    world.add_late_keys()?;
    // Wait even if the faults must end, because the backup would otherwise lack almost nothing.
    std::thread::sleep(GOES_ON);
    for signer in world.all_signers() {
        signer.kill()?;
    }
    let stopped = Instant::now();
    (0..world.signers.len()).for_each(|signer| world.set_validators(signer, false));
    std::thread::sleep(AUDITED);
    for role in &old {
        world.station(*role).map_or(Ok(()), |node| node.kill())?;
    }
    let by_chain = draw & 1 == 1;
    let forgetful = SIGNER_NAMES[draw_below(draw >> 1, world.signers.len())];
    let shown = if by_chain { "the positions of the chains" } else { "the local watermarks" };
    let what = format!("all guard nodes are lost; restored from a backup and {shown}");
    let lost = Lost { backup, saved, stopped, spares: first..first + old.len(), by_chain, forgetful };
    Ok(InjectedFault::lasting(what, move |world| {
        restore(world, &lost)?;
        drop(claim);
        Ok(())
    }))
}

/// Follows the order of steps in the docs.
fn restore(world: &World, lost: &Lost) -> Result<(), ChaosError> {
    let restored = world.restore(lost.spares.start, &lost.backup, &shown(world, lost))?;
    add_again(world, lost, &restored)?;
    world.enroll_signers(lost.forgetful)?;
    world.lift_quarantines()?;
    for signer in world.all_signers() {
        signer.start(&world.lab)?;
    }
    world.ask_again(lost.saved)?;
    let cluster = json::text(&restored, "/cluster_id")?;
    for spare in lost.spares.clone().skip(1) {
        world.start_spare(spare, cluster)?;
        members::add(world, spare as u64 + 1)?;
    }
    Ok(())
}

/// The options that state the last signed height of each key in the backup.
fn shown(world: &World, lost: &Lost) -> Vec<String> {
    if !lost.by_chain {
        let directory = |root: &PathBuf| root.join("state").to_string_lossy().into_owned();
        let signers = world.all_signers().map(|signer| directory(&signer.disk_root));
        return signers.flat_map(|directory| ["--watermark".to_owned(), directory]).collect();
    }
    let known = world.keys.iter().filter(|key| !key.is_late);
    let height = |key| world.height_at(key, lost.stopped);
    let chains = known.map(|key| ("--chain-height", format!("{}={}", key.chain_id, height(key))));
    let mut options: Vec<String> =
        chains.flat_map(|(option, position)| [option.to_owned(), position]).collect();
    if !world.ethereum.keys.is_empty() {
        let epoch = world.ethereum.network.slot_at(lost.stopped);
        let config = world.files.home.join("network.yaml").to_string_lossy().into_owned();
        options.extend(["--chain-epoch".to_owned(), format!("{GENESIS_VALIDATORS_ROOT}={epoch}")]);
        options.extend(["--network-config".to_owned(), config]);
    }
    options
}

/// Adds the keys that are missing in the backup, with their last signed height before the loss. An import would not do:
/// it counts only if it raises the key, and the restore has raised each Ethereum key above the stated epoch (R39).
fn add_again(world: &World, lost: &Lost, restored: &Value) -> Result<(), ChaosError> {
    for key in world.keys.iter().filter(|key| key.is_late) {
        let height = if lost.by_chain {
            world.height_at(key, lost.stopped).unsigned_abs()
        } else {
            signed(restored, &key.id, "height")?
                .ok_or_else(|| ChaosError::Other(format!("restore names no height of {}", key.name)))?
        };
        world.add_key(key, &["--at-height", &height.to_string(), "--covers-old-cluster"])?;
    }
    let network = &world.ethereum.network;
    for key in world.ethereum.keys.iter().filter(|key| key.is_late) {
        let (slot, epoch) = if lost.by_chain {
            let epoch = network.slot_at(lost.stopped);
            (Some(network.last_slot_of(epoch)), Some(epoch))
        } else {
            (signed(restored, &key.id, "slot")?, signed(restored, &key.id, "epoch")?)
        };
        let epoch =
            epoch.ok_or_else(|| ChaosError::Other(format!("restore names no epoch of {}", key.name)))?;
        let slot = slot.map_or_else(|| "none".to_owned(), |slot| slot.to_string());
        let epochs = format!("{}/{epoch}", epoch.saturating_sub(1));
        world.add_ethereum_key(key, &["--at-slot", &slot, "--at-epochs", &epochs, "--covers-old-cluster"])?;
    }
    Ok(())
}

/// The last signed height of a key that the backup lacks, from the output of `interlock restore`: `epoch 50, slot
/// 1600`.
fn signed(restored: &Value, key: &str, unit: &str) -> Result<Option<u64>, ChaosError> {
    for unknown in json::array(restored, "/unknown_keys")? {
        if json::text(unknown, "/key_id")? == key {
            let position = json::text(unknown, "/signed_position")?;
            let mut parts = position.split(", ").filter_map(|part| part.strip_prefix(unit));
            return Ok(parts.find_map(|number| number.trim().parse().ok()));
        }
    }
    Err(ChaosError::Other(format!("restore does not name key {key}, which the backup does not know")))
}
