//! Enrollment. Only enrollment creates a local watermark (S6).
//!
//! It starts with a linearizable read from the guard cluster. Everything that the guard cluster ever approved counts as
//! signed here.

mod again;
mod repin;
mod report;

pub use again::enroll_again;
pub use repin::{Repinned, repin, repin_on};
pub use report::ReportError;
pub(crate) use report::report;

use crate::config::{KeyConfig, KeyProtocol, SignerConfig};
use crate::open::{Sections, StartError, lock_state_dir, noise_key, open, open_certificate, open_shares};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use interlock_client::{CallLimits, GetKeyError, KeySelector, LeaderClient, Repeat, get_key};
use interlock_core::{ChainId, ClusterId, Digest, KeyName, Position, SignerId};
use interlock_disk::{DirectoryLock, Disk, DiskError, RealDisk};
use interlock_gate::SchemeKey;
use interlock_gate::watermark::{
    Mark, NewWatermark, Watermark, WatermarkError, find_renamed, path_of, share_path_of, take_over,
};
use interlock_keystores::StoredKey;
use interlock_proto::{ConversionError, any_position_from_wire, position_from_wire, v1};
use std::path::{Path, PathBuf};
use std::time::Duration;
use tokio::time::Instant;

/// Time limit for the answer of the guard cluster.
const READ_TIMEOUT: Duration = Duration::from_secs(10);
/// Time limit for the answer of one guard node.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(2);

/// What enrollment did for one key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Enrolled {
    pub key: KeyName,
    /// The cluster that is trusted for it from now on.
    pub cluster: ClusterId,
    /// No height up to and including this one will be signed.
    pub floor_height: u64,
    /// The newest position that was approved before. It counts as signed.
    pub approved: Option<Position>,
    /// The old path of the local watermark. It is set if the section of the key was renamed, because the watermark
    /// stays in use.
    pub taken_over: Option<PathBuf>,
}

/// Why enrollment did nothing, or stopped.
#[derive(Debug, thiserror::Error)]
pub enum EnrollError {
    #[error(transparent)]
    Start(#[from] StartError),
    #[error("cannot create the state directory: {0}; make its parent directory first")]
    CreateStateDir(DiskError),
    #[error("key {key}: {source}")]
    Guard { key: KeyName, source: GetKeyError },
    #[error("key {key}: malformed answer from the guard node: {source}")]
    Malformed { key: KeyName, source: ConversionError },
    #[error(
        "key {key}: {what} is {guard} in the guard cluster, but {ours} here; correct the configuration or the key file"
    )]
    Differs { key: KeyName, what: &'static str, guard: String, ours: String },
    #[error(
        "key {key}: chain_id is {ours} here, but {guard} in the guard cluster; correct chain_id; if the chain has a new ID, see \
            docs/operating/keys.md, \"A chain with a new chain id\""
    )]
    OtherChain { key: KeyName, guard: String, ours: ChainId },
    #[error(
        "key {key}: {place} has public key {ours}, but the guard cluster has public key {guard}: the file belongs to another validator"
    )]
    WrongKey { key: KeyName, place: String, ours: String, guard: String },
    #[error("key {key}: {} shows that this public key was enrolled without `testnet_run`: use a new public key", path.display())]
    EnrolledWithoutRun { key: KeyName, path: PathBuf },
    #[error("key {key}: signer {signer} is not registered for this key, only {registered}")]
    NotRegistered { key: KeyName, signer: SignerId, registered: String },
    #[error(
        "key {key}: the guard nodes are of cluster {answered}, but this signer is enrolled in {pinned}; after a restore, use `signer enroll --repin`"
    )]
    OtherCluster { key: KeyName, pinned: ClusterId, answered: ClusterId },
    #[error(
        "key {key}: the cluster that answers does not have this key for this signer ({message}). Repeat each `interlock key add` or \
            `interlock key signers` from after the backup; then repeat this command. If the key has gone, remove its [[key]] section"
    )]
    NotInCluster { key: KeyName, message: String },
    #[error(
        "key {key}: this signer may have signed {ours}, but the cluster that answers knows only {guard}. Where you have an operator \
            certificate, run the command behind the colon. Then enroll again with --repin: {command}"
    )]
    KnowsLess { key: KeyName, ours: String, guard: String, command: String },
    #[error("every key is already enrolled in cluster {cluster}: --repin is not necessary")]
    AlreadyPinned { cluster: ClusterId },
    #[error(
        "nothing changed: no key was removed and added again since the enrollment, or this signer may have signed with it; see \
            docs/operating/keys.md, \"The height was mistyped\""
    )]
    NothingAgain,
    #[error(transparent)]
    Report(#[from] ReportError),
    #[error(transparent)]
    Watermark(#[from] WatermarkError),
}

/// Creates the local watermark of every configured key that has none yet. Creates the state directory if necessary.
///
/// # Errors
/// See [`EnrollError`]. If every key has a watermark already, that is an error too: no watermark is ever created twice.
pub async fn enroll(config: &SignerConfig) -> Result<Vec<Enrolled>, EnrollError> {
    enroll_on(&RealDisk, config).await
}

/// As [`enroll`], with the state directory on another disk.
///
/// # Errors
/// As [`enroll`].
pub async fn enroll_on(disk: &dyn Disk, config: &SignerConfig) -> Result<Vec<Enrolled>, EnrollError> {
    let Enrolling { signer, leader, _lock } = Enrolling::begin(disk, config, make_state_dir)?;
    let enrolled = enroll_missing(disk, config, &signer, &leader, None).await?;
    if enrolled.is_empty() {
        let key = config.keys[0].name.clone();
        let path = path_of(&config.state_dir, &key);
        return Err(WatermarkError::Exists { key, path }.into());
    }
    Ok(enrolled)
}

/// Enrolls the keys that lack a watermark, in the cluster `pinned` if it is given. The caller has locked the state
/// directory, and uses none of these keys.
pub(crate) async fn enroll_missing(
    disk: &dyn Disk,
    config: &SignerConfig,
    signer: &SignerId,
    leader: &LeaderClient,
    pinned: Option<ClusterId>,
) -> Result<Vec<Enrolled>, EnrollError> {
    let all = open_all(disk, config)?;
    let mut pinned =
        pinned.or_else(|| all.iter().find_map(|local| Some(local.watermark.as_ref()?.cluster())));
    let is_new =
        |local: &LocalKey<'_>| local.watermark.is_none() || local.taken_over.is_some() || local.lacks_shares;
    if !all.iter().any(is_new) {
        return Ok(Vec::new());
    }
    // Check everything before the first file is created.
    let mut found = Vec::new();
    for local in all.into_iter().filter(is_new) {
        let (new_watermark, mut enrolled) = ask(leader, local.section, &local.ours, signer).await?;
        one_cluster(&mut pinned, &enrolled)?;
        enrolled.taken_over = local.taken_over;
        found.push((new_watermark, enrolled, local.watermark.is_none(), local.lacks_shares));
    }
    let enrolling = found.iter().map(|(new_watermark, ..)| new_watermark.key).collect();
    report(disk, &config.state_dir, leader, pinned, enrolling).await?;
    // Operators need the peer ID of this key before the first start, for the configuration of the nodes. It is created
    // before the watermarks, because enrollment cannot be repeated once they exist.
    noise_key::open(disk, config, &config.keys)?;
    for (new_watermark, enrolled, lacks_watermark, lacks_shares) in &found {
        let key = &enrolled.key;
        if *lacks_watermark {
            Watermark::create(disk, &config.state_dir, key, new_watermark.clone())?;
        }
        if *lacks_shares {
            let path = share_path_of(&config.state_dir, key);
            Watermark::create_at(disk, &path, key, new_watermark.clone())?;
        }
    }
    Ok(found.into_iter().map(|(_, enrolled, ..)| enrolled).collect())
}

/// What every enrollment needs: the name of this signer, the guard cluster, and the lock of the state directory.
struct Enrolling {
    signer: SignerId,
    leader: LeaderClient,
    _lock: DirectoryLock,
}

impl Enrolling {
    fn begin(
        disk: &dyn Disk,
        config: &SignerConfig,
        make_state_dir: impl FnOnce(&dyn Disk, &Path) -> Result<(), DiskError>,
    ) -> Result<Self, EnrollError> {
        config.check().map_err(StartError::from)?;
        let (tls, signer) = open_certificate(config)?;
        make_state_dir(disk, &config.state_dir).map_err(EnrollError::CreateStateDir)?;
        let _lock = lock_state_dir(disk, &config.state_dir).map_err(StartError::from)?;
        let leader = config.find_guards(&tls).map_err(StartError::from)?;
        Ok(Self { signer, leader, _lock })
    }
}

/// Checks that the key is in the `pinned` cluster: a signer serves only one. The first key sets `pinned`.
fn one_cluster(pinned: &mut Option<ClusterId>, enrolled: &Enrolled) -> Result<(), EnrollError> {
    let (pinned, answered) = (*pinned.get_or_insert(enrolled.cluster), enrolled.cluster);
    let key = || enrolled.key.clone();
    if pinned == answered { Ok(()) } else { Err(EnrollError::OtherCluster { key: key(), pinned, answered }) }
}

pub(crate) fn make_state_dir(disk: &dyn Disk, state_dir: &Path) -> Result<(), DiskError> {
    match disk.create_dir(state_dir) {
        Ok(()) => {}
        Err(error) if error.is_already_exists() => {}
        Err(error) => return Err(error),
    }
    // The directory itself must survive a power failure too. Otherwise the watermarks in it are lost.
    disk.sync_dir(interlock_disk::directory_of(state_dir))
}

/// A configured key, with its local watermark.
struct LocalKey<'a> {
    section: &'a KeyConfig,
    ours: StoredKey,
    /// `None`: it was never enrolled here.
    watermark: Option<Watermark>,
    /// The old path of the watermark, if the section was renamed.
    taken_over: Option<PathBuf>,
    /// The key is split, but was never enrolled here with a share.
    lacks_shares: bool,
}

/// Opens every configured key. Two sections for one key are an error. If a section was renamed, its watermark gets the
/// new name.
fn open_all<'a>(disk: &dyn Disk, config: &'a SignerConfig) -> Result<Vec<LocalKey<'a>>, EnrollError> {
    let (mut sections, mut all) = (Sections::default(), Vec::new());
    for section in &config.keys {
        let (ours, opened) = open(disk, config, section, None)?;
        sections.add(&section.name, &ours)?;
        all.push((section, ours, opened));
    }
    let local = |(section, ours, opened): (&'a KeyConfig, StoredKey, _)| {
        let (watermark, taken_over) = match opened {
            Err(StartError::Watermark(WatermarkError::Missing { .. })) => {
                // A new or restored guard cluster may not know the key. A run must not evade this watermark (S7).
                if section.testnet_run.is_some()
                    && let Some(path) =
                        find_renamed(disk, &config.state_dir, &section.name, ours.id_on(&section.chain_id))?
                {
                    return Err(EnrollError::EnrolledWithoutRun { key: section.name.clone(), path });
                }
                let taken_over = take_over(disk, &config.state_dir, &section.name, ours.id())?;
                let open = |_: &PathBuf| Watermark::open(disk, &config.state_dir, &section.name, ours.id());
                (taken_over.as_ref().map(open).transpose()?, taken_over)
            }
            opened => (Some(opened?), None),
        };
        let lacks_shares = match open_shares(disk, config, section, &ours) {
            Err(WatermarkError::Missing { .. }) => true,
            opened => opened.map(|_| false)?,
        };
        Ok(LocalKey { section, ours, watermark, taken_over, lacks_shares })
    };
    all.into_iter().map(local).collect()
}

/// The error of a key that was never enrolled here.
fn missing(config: &SignerConfig, key: &KeyName) -> WatermarkError {
    WatermarkError::Missing { key: key.clone(), path: path_of(&config.state_dir, key) }
}

/// Reads the key from the guard cluster, and returns what [`new_watermark`] makes of it. Writes nothing.
pub(crate) async fn ask(
    leader: &LeaderClient,
    key: &KeyConfig,
    ours: &StoredKey,
    signer: &SignerId,
) -> Result<(NewWatermark, Enrolled), EnrollError> {
    let (cluster, wire) = read(leader, key).await?;
    new_watermark(cluster, &wire, key, ours, signer)
}

/// The limits for a read of one key that begins now.
pub(crate) fn read_limits() -> CallLimits {
    CallLimits {
        deadline: Instant::now() + READ_TIMEOUT,
        attempt_timeout: ATTEMPT_TIMEOUT,
        repeat: Repeat::Always,
    }
}

/// Reads the key, as a majority of the guard cluster knows it.
pub(crate) async fn read(
    leader: &LeaderClient,
    key: &KeyConfig,
) -> Result<(ClusterId, v1::Key), EnrollError> {
    let selector = KeySelector::Name(key.name.to_string());
    let read = get_key(leader, &selector, read_limits()).await;
    read.map_err(|source| EnrollError::Guard { key: key.name.clone(), source })
}

/// Checks that the key in the guard cluster is the configured one, and that this signer may use it. Returns the content
/// of the new watermark, and the result for the operator.
fn new_watermark(
    cluster: ClusterId,
    wire: &v1::Key,
    key: &KeyConfig,
    ours: &StoredKey,
    signer: &SignerId,
) -> Result<(NewWatermark, Enrolled), EnrollError> {
    check_same(key, ours, wire)?;
    if !wire.signers.iter().any(|registered| registered == signer.as_str()) {
        let (key, signer, registered) = (key.name.clone(), signer.clone(), wire.signers.join(", "));
        return Err(EnrollError::NotRegistered { key, signer, registered });
    }
    let malformed = |source| EnrollError::Malformed { key: key.name.clone(), source };
    let approved = approved_mark(wire).map_err(malformed)?;
    let by_kind = key.protocol == KeyProtocol::Tezos;
    let floor_height = floor_of(wire, by_kind);
    let enrolled = Enrolled {
        key: key.name.clone(),
        cluster,
        floor_height,
        approved: approved.map(|mark| mark.exact()),
        taken_over: None,
    };
    let (key, signer) = (ours.id(), signer.clone());
    Ok((NewWatermark { signer, cluster, key, floor_height, approved, protocol: ours.protocol() }, enrolled))
}

/// The newest approval of a key whose messages have one order.
fn approved_mark(wire: &v1::Key) -> Result<Option<Mark>, ConversionError> {
    if let Some(position) = &wire.approved {
        return Ok(Some(Mark::new(position_from_wire(position)?, approved_payload(&wire.approved_payload)?)));
    }
    let Some(v1::Mark { position: Some(position), payload }) = wire.marks.first() else { return Ok(None) };
    let Position::Generic(numbers) = any_position_from_wire(Some(position))? else { return Ok(None) };
    Ok(Some(Mark::generic(numbers, approved_payload(payload.as_deref().unwrap_or_default())?)))
}

/// The highest height that this signer must never sign. It covers what the guard cluster excludes, and the heights that
/// a holder may be signing now in a reserved window.
fn floor_of(wire: &v1::Key, by_kind: bool) -> u64 {
    // A new watermark has no mark for each kind. So it excludes the level that the newest of them has reached.
    let reached = if by_kind { wire.reach_height } else { wire.floor_height };
    reached.max(wire.window_up_to_height.unwrap_or(0))
}

/// The payload that the guard cluster approved at this position. An imported position has no payload, so nothing may be
/// signed there.
fn approved_payload(wire: &[u8]) -> Result<Digest, ConversionError> {
    if wire.is_empty() {
        return Ok(Mark::NO_PAYLOAD);
    }
    let length = ConversionError::Length { field: "approved_payload", len: wire.len(), expected: 32 };
    wire.try_into().map(Digest).map_err(|_| length)
}

fn check_same(key: &KeyConfig, ours: &StoredKey, wire: &v1::Key) -> Result<(), EnrollError> {
    let same = |what, guard: String, ours: String| {
        let key = key.name.clone();
        if guard == ours { Ok(()) } else { Err(EnrollError::Differs { key, what, guard, ours }) }
    };
    same("protocol", wire.protocol.clone(), key.chain().protocol().name().to_owned())?;
    if wire.chain_id != key.chain_id.as_str() {
        let (key, guard, ours) = (key.name.clone(), wire.chain_id.clone(), key.chain_id.clone());
        return Err(EnrollError::OtherChain { key, guard, ours });
    }
    if wire.public_key != ours.public_key().as_bytes() {
        let theirs = SchemeKey::of_chain(&key.chain(), &wire.public_key);
        return Err(EnrollError::WrongKey {
            key: key.name.clone(),
            place: key.place.to_string(),
            ours: ours.public_key().text(),
            guard: theirs.map_or_else(|| BASE64.encode(&wire.public_key), |key| key.text()),
        });
    }
    let run_text = |run: u32| if run == 0 { "absent".to_owned() } else { run.to_string() };
    same("testnet_run", run_text(wire.testnet_run), run_text(key.testnet_run.map_or(0, u32::from)))?;
    same("key id", hex::encode(&wire.key_id), hex::encode(ours.id().0))
}

#[cfg(test)]
mod tests {
    use super::*;
    use interlock_disk::sim::{Fault, FaultKind};
    use interlock_disk::{Operation, SimDisk};

    /// Bug: a signer was enrolled while another signer had an open window. Its watermark began below what the other
    /// signer may have signed.
    #[test]
    fn an_open_window_is_below_the_floor_of_a_new_watermark() {
        let key =
            |window_up_to_height| v1::Key { floor_height: 7, window_up_to_height, ..v1::Key::default() };
        assert_eq!(floor_of(&key(None), false), 7);
        assert_eq!(floor_of(&key(Some(15)), false), 15);
        let reached = v1::Key { reach_height: 9, ..key(None) };
        assert_eq!((floor_of(&reached, false), floor_of(&reached, true)), (7, 9));
    }

    #[test]
    fn a_position_without_a_payload_is_kept_and_matches_none() {
        assert_eq!(approved_payload(&[]).unwrap(), Digest([0; 32]));
        assert_eq!(approved_payload(&[3; 32]).unwrap(), Digest([3; 32]));
        assert!(approved_payload(&[3; 31]).is_err());
    }

    #[test]
    fn a_state_directory_survives_a_power_cut_also_if_it_existed_before() {
        let path = Path::new("/state");
        for exists in [false, true] {
            let disk = SimDisk::new();
            if exists {
                disk.create_dir(path).unwrap();
            }
            make_state_dir(&disk, path).unwrap();
            assert!(disk.durable_copy(path).list(path).is_ok(), "exists: {exists}");
            disk.inject(Fault::from_now(Operation::SyncDir, "", FaultKind::Io));
            make_state_dir(&disk, path).unwrap_err();
        }
        make_state_dir(&SimDisk::new(), Path::new("/absent/state")).unwrap_err();
    }
}
