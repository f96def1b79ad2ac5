//! Opens the key of a `signer.toml` for the library. The signer reads the same file, with all its sections.

use interlock_client::{
    Channels, CheckIn, GuardClient, GuardEndpoint, KeptFile, LeaderClient, MemberFile, Sessions, TlsFiles,
};
use interlock_core::{ChainId, Holder, Incarnation, KeyName};
use interlock_disk::{DirectoryLock, RealDisk};
use interlock_gate::Key;
use interlock_gate::watermark::Watermark;
use interlock_lease_engine::GenericKey;
use interlock_lease_engine::sign::LeasedSigner;
use interlock_lease_engine::start::{KeyToStart, Start, Started, lock_state_dir, signer_name};
use interlock_lease_engine::timing::{Timing, Undecided};
use serde::Deserialize;
use serde::de::IgnoredAny;
use std::error::Error;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use tokio::task::JoinSet;

const CONFIG_BYTES_MAX: u64 = 1024 * 1024;

/// Why [`Lease::open`](crate::Lease::open) failed. Its text has the cause and the remedy.
#[derive(Debug, thiserror::Error)]
#[error("{}: {problem}", path.display())]
pub struct OpenError {
    path: PathBuf,
    problem: String,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Config {
    state_dir: PathBuf,
    tls: TlsFiles,
    guard: Vec<GuardEndpoint>,
    key: Vec<KeySection>,
    #[serde(default)]
    timing: Timing,
    region: Option<String>,
    // The ports of `interlock signer`. The library opens none.
    #[serde(rename = "generic")]
    _generic: Option<IgnoredAny>,
    #[serde(rename = "listen")]
    _listen: Option<IgnoredAny>,
    #[serde(rename = "metrics")]
    _metrics: Option<IgnoredAny>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct KeySection {
    name: String,
    protocol: String,
    chain_id: String,
    public_key: GenericKey,
}

/// Dropping it ends the sessions and the tasks, and unlocks the state directory.
#[derive(Debug)]
pub(crate) struct Process {
    _sessions: Sessions,
    _background: JoinSet<()>,
    _state_lock: Arc<DirectoryLock>,
}

pub(crate) fn open(path: &Path) -> Result<(Arc<LeasedSigner>, Process), OpenError> {
    start(path).map_err(|error| OpenError { path: path.to_owned(), problem: error.to_string() })
}

fn start(path: &Path) -> Result<(Arc<LeasedSigner>, Process), Box<dyn Error>> {
    let config: Config = toml::from_str(&interlock_document::read_text(path, CONFIG_BYTES_MAX)?)?;
    let Config { timing, region, .. } = config;
    timing.check()?;
    let section = config.key.first().filter(|key| config.key.len() == 1 && key.protocol == "generic");
    let section = section.ok_or("the library needs exactly one [[key]], with protocol = \"generic\"")?;
    let directory = path.parent().unwrap_or(Path::new(""));
    let state_dir = &directory.join(&config.state_dir);
    let tls = config.tls.relative_to(directory).load_with(KeptFile::of_service(state_dir))?;
    let signer = signer_name(tls.identity())
        .ok_or("give the certificate of a signer: `interlock pki issue --role signer`")?;

    let state_lock = Arc::new(lock_state_dir(&RealDisk, state_dir)?);
    let name = KeyName::parse(&section.name)?;
    let chain_id = ChainId::parse(&section.chain_id)?;
    let key = Key::in_program(section.public_key.0, chain_id.clone());
    let mut watermark = Watermark::open(&RealDisk, state_dir, &name, key.id())?;
    watermark.belong_to(&name, &signer, &chain_id)?;

    let mut incarnation = Incarnation([0; 16]);
    getrandom::fill(&mut incarnation.0)
        .map_err(|error| format!("the operating system gives no random bytes: {error}"))?;
    let me = &Holder { signer, incarnation };
    let members = MemberFile::of_service(state_dir);
    let leader = &LeaderClient::new(
        Channels::new(&config.guard, &tls)?.following(Some(watermark.cluster()), Some(members)),
    );
    let guard = &GuardClient::new(leader.clone(), watermark.cluster(), incarnation, timing.attempt_timeout());
    let mut background = JoinSet::from_iter([leader
        .channels()
        .clone()
        .keep_checking_in(CheckIn::of_service(&tls, state_dir))]);
    let undecided = Undecided::default();
    let key = KeyToStart { name, chain_id, key, watermark, is_split: false, has_nodes: true, undecided };
    let start =
        Start { me, leader, guard, region, timing, state_dir, state_lock: &state_lock, signature_log: None };
    let (started, mut signers) = start.run(&(Arc::new(RealDisk) as _), vec![key], &mut background)?;
    background.spawn(started.follow_drains(&signers[0]));
    let Started { sessions, .. } = started;
    Ok((signers.remove(0), Process { _sessions: sessions, _background: background, _state_lock: state_lock }))
}
