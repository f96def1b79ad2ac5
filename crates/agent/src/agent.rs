//! Starts an agent with all its parts, and stops it.

use crate::calls::{Caller, serve};
use crate::config::{AgentConfig, ConfigError};
use crate::control::{Control, ControlError, Note};
use crate::fence::{remove_record, write_record};
use crate::lock::{LockError, take_lock};
use crate::machine::{Input, Mode};
use crate::memory::StopMemory;
use crate::message::{Plan, Target};
use crate::timeline::Timeline;
use crate::verify::verify_hooks;
use crate::watchdog::{MANAGER_LIMIT, UnitError, state_of_unit};
use interlock_client::{
    CallLimits, Channels, ChannelsError, CheckIn, GetKeyError, GuardClient, KeptFile, KeySelector,
    LeaderClient, MemberFile, Repeat, TlsError, TlsMaterial, get_key,
};
use interlock_core::{ClusterId, Holder, Incarnation, KeyId, KeyName, SignerId};
use interlock_proto::{ConversionError, Role};
use std::sync::Arc;
use std::sync::mpsc::{Sender, channel};
use std::time::Duration;
use tokio::sync::{mpsc, oneshot, watch};
use tokio::task::JoinSet;
use tokio::time::Instant;

/// Longest wait for the guard cluster's first answer.
const FIRST_READ_LIMIT: Duration = Duration::from_secs(15);
/// Longest wait for one guard node before the next is asked.
const ATTEMPT_MAX: Duration = Duration::from_millis(1_000);
const ATTEMPT_MIN: Duration = Duration::from_millis(100);

/// Receives the result of the control thread.
type Ended = oneshot::Receiver<Result<(), ControlError>>;

/// Why an agent did not start, or why it ended.
#[derive(Debug, thiserror::Error)]
pub enum AgentError {
    #[error(transparent)]
    Config(#[from] ConfigError),
    #[error(transparent)]
    Tls(#[from] TlsError),
    #[error(transparent)]
    Channels(#[from] ChannelsError),
    #[error(
        "the certificate belongs to {found}; an agent needs a signer certificate: `interlock pki issue --role signer`"
    )]
    NotASigner { found: String },
    #[error(transparent)]
    Lock(#[from] LockError),
    #[error(transparent)]
    Guard(#[from] GetKeyError),
    #[error("malformed answer from the guard node: {0}")]
    Malformed(#[from] ConversionError),
    #[error("cluster {answered} answered, but this agent trusts {pinned}")]
    OtherCluster { pinned: ClusterId, answered: ClusterId },
    #[error("signer {signer} is not registered for key {key}")]
    NotRegistered { signer: SignerId, key: KeyName },
    #[error(
        "key {key} has no identity lease: set it with `interlock key policy NAME --lease-ttl MS --reason TEXT`"
    )]
    SignPath { key: KeyName },
    #[error("lease.ttl_ms is {configured}, key {key} has lease_ttl_ms {registered}: they must be equal")]
    OtherTtl { key: KeyName, configured: u64, registered: u64 },
    #[error(transparent)]
    Unit(#[from] UnitError),
    #[error("unit {unit} does not exist (LoadState is {state:?})")]
    NoUnit { unit: String, state: String },
    #[error(
        "unit {unit} is enabled, so it would start at boot without the lease: run `systemctl disable --now {unit}`; the agent starts it \
            when it has the lease"
    )]
    UnitEnabled { unit: String },
    #[error("the operating system gives no random bytes: {0}")]
    Random(getrandom::Error),
    #[error("cannot start a thread: {0}")]
    Thread(std::io::Error),
    #[error(transparent)]
    Control(#[from] ControlError),
    #[error("the control thread stopped unexpectedly")]
    Vanished,
}

#[derive(Debug)]
pub struct Agent {
    me: Holder,
    notes: Sender<Note>,
    ended: Ended,
    channels: Channels,
    check_in: CheckIn,
    memory: StopMemory,
    _background: JoinSet<()>,
    _lock: std::fs::File,
}

impl Agent {
    /// Starts an agent. When this returns, it is a standby, or it is still undoing what a unit has done before.
    /// After an error, nothing was started.
    pub async fn start(config: &AgentConfig) -> Result<Self, AgentError> {
        let timeline = config.check()?;
        let (tls, signer) = open_certificate(config)?;
        verify_hooks(config)?;
        for warning in config.warnings() {
            tracing::warn!("{warning}");
        }
        let lock = take_lock(&config.state_dir)?;
        check_unit(config)?;
        let members = MemberFile::of_service(&config.state_dir);
        let channels = Channels::new(&config.guards, &tls)?.following(Some(config.cluster_id), Some(members));
        let leader = LeaderClient::new(channels.clone());
        let key = find_key(config, &leader, &signer).await?;
        let memory = StopMemory::open(leader.clone(), config.cluster_id, key, &config.state_dir).await?;
        let mut me = Holder { signer, incarnation: Incarnation([0; 16]) };
        getrandom::fill(&mut me.incarnation.0).map_err(AgentError::Random)?;
        let attempt = (timeline.renew_every / 2).clamp(ATTEMPT_MIN, ATTEMPT_MAX);
        let guard = GuardClient::new(leader, config.cluster_id, me.incarnation, attempt);
        let caller = Caller {
            guard,
            key,
            region: config.region.clone(),
            limit: timeline.renew_every.max(ATTEMPT_MIN * 2),
            ttl: timeline.ttl,
            too_short: Arc::default(),
            is_active: watch::Sender::new(None),
        };
        let mut background = JoinSet::new();
        background.spawn(memory.clone().keep_saving(caller.is_active.subscribe()));
        let (notes, ended) = start_control(config, timeline, &me, caller)?;
        let check_in = CheckIn::of_service(&tls, &config.state_dir);
        check_in.change(|report| report.region = config.region.as_ref().map(|it| it.as_str().to_owned()));
        background.spawn(channels.clone().keep_checking_in(check_in.clone()));
        Ok(Self { me, notes, ended, channels, check_in, memory, _background: background, _lock: lock })
    }

    pub fn holder(&self) -> &Holder {
        &self.me
    }

    /// What this agent reports about itself.
    pub fn check_in(&self) -> &CheckIn {
        &self.check_in
    }

    /// The channels to the guard nodes. They follow changes of the configuration.
    pub fn channels(&self) -> &Channels {
        &self.channels
    }

    /// Makes the validator passive, gives the lease back so that another host can take it, and becomes a standby.
    pub fn step_down(&self) {
        let _ended = self.notes.send(Note::Input(Input::StepDown));
    }

    /// Makes the validator passive, gives the lease back, and ends the agent.
    pub fn stop(&self) {
        let _ended = self.notes.send(Note::Input(Input::Stop));
    }

    /// Saves whether the key is stopped. Call it after the agent has ended.
    pub async fn save_key_state(&self) {
        self.memory.save_at_end().await;
    }

    /// Waits until the agent has ended. An error means that it did not end normally.
    pub async fn ended(&mut self) -> Result<(), AgentError> {
        (&mut self.ended).await.map_err(|_| AgentError::Vanished)?.map_err(AgentError::Control)
    }
}

/// Makes the checks of a start, and changes nothing. The agent may be running. With `ask_guard`, it also compares the
/// key with the guard cluster.
pub async fn check_start(config: &AgentConfig, ask_guard: bool) -> Result<(), AgentError> {
    config.check()?;
    let (tls, signer) = open_certificate(config)?;
    verify_hooks(config)?;
    check_unit(config)?;
    let channels = Channels::new(&config.guards, &tls)?;
    if ask_guard {
        let members = MemberFile::read_only(&config.state_dir);
        let leader = LeaderClient::new(channels.following(Some(config.cluster_id), Some(members)));
        find_key(config, &leader, &signer).await?;
    }
    Ok(())
}

/// Makes the checks of the next start, for an agent that runs with other settings or the same ones. What the guard
/// cluster has accepted at the last start is not asked again.
pub async fn check_restart(running: &AgentConfig, next: &AgentConfig) -> Result<(), AgentError> {
    let lease_of = |config: &AgentConfig| (config.cluster_id, config.key.clone(), config.lease.ttl_ms);
    check_start(next, lease_of(next) != lease_of(running) || next.tls.cert != running.tls.cert).await?;

    if next.state_dir.canonicalize().ok() != running.state_dir.canonicalize().ok() {
        take_lock(&next.state_dir)?;
    }
    Ok(())
}

fn open_certificate(config: &AgentConfig) -> Result<(TlsMaterial, SignerId), AgentError> {
    let tls = config.tls.load_with(KeptFile::of_service(&config.state_dir))?;
    let not_a_signer = || AgentError::NotASigner { found: tls.identity().to_string() };
    if tls.identity().role != Role::Signer {
        return Err(not_a_signer());
    }
    let signer = SignerId::parse(&tls.identity().name).map_err(|_| not_a_signer())?;
    Ok((tls, signer))
}

fn start_control(
    config: &AgentConfig,
    timeline: Timeline,
    me: &Holder,
    caller: Caller,
) -> Result<(Sender<Note>, Ended), AgentError> {
    let target = config.target().ok_or(ConfigError::Target { count: 0 })?;
    if let Target::Unit(unit) = &target {
        write_record(unit)?;
    }
    let (key, signer) = (config.key.to_string(), me.signer.to_string());
    let cluster = config.cluster_id.to_string();
    let plan = Plan { target, hooks: config.hooks.commands(), key, signer, cluster };
    let settings = config.settings(timeline);
    let (to_control, notes) = channel();
    let (calls, asked) = mpsc::unbounded_channel();
    tokio::spawn(serve(caller, asked, to_control.clone()));
    let to_self = to_control.clone();
    let (done, ended) = oneshot::channel();
    let run = move || {
        let result = Control::start(settings, plan, calls, (to_self, notes))
            .and_then(|(control, effects)| control.run(effects));
        if result.is_ok() {
            remove_record();
        }
        let _nobody_waits = done.send(result);
    };
    std::thread::Builder::new().name("control".to_owned()).spawn(run).map_err(AgentError::Thread)?;
    Ok((to_control, ended))
}

async fn find_key(
    config: &AgentConfig,
    leader: &LeaderClient,
    signer: &SignerId,
) -> Result<KeyId, AgentError> {
    let limits = CallLimits {
        deadline: Instant::now() + FIRST_READ_LIMIT,
        attempt_timeout: ATTEMPT_MAX,
        repeat: Repeat::Always,
    };
    let selector = KeySelector::Name(config.key.to_string());
    let (answered, found) = get_key(leader, &selector, limits).await?;
    let pinned = config.cluster_id;
    if answered != pinned {
        return Err(AgentError::OtherCluster { pinned, answered });
    }
    let key = config.key.clone();
    if !found.signers.iter().any(|registered| registered == signer.as_str()) {
        return Err(AgentError::NotRegistered { signer: signer.clone(), key });
    }
    let configured = config.lease.ttl_ms;
    match found.lease_ttl_ms.map(u64::from) {
        None => Err(AgentError::SignPath { key }),
        Some(registered) if registered != configured => {
            Err(AgentError::OtherTtl { key, configured, registered })
        }
        Some(_) => Ok(interlock_proto::key_id(&found.key_id)?),
    }
}

/// Refuses a unit that starts automatically, because mode `run` must control every start.
fn check_unit(config: &AgentConfig) -> Result<(), AgentError> {
    let Some(target) = config.unit_target() else { return Ok(()) };
    let state = state_of_unit(&target, "LoadState", MANAGER_LIMIT)?;
    if state != "loaded" {
        return Err(AgentError::NoUnit { unit: target.unit, state });
    }
    let enabled = state_of_unit(&target, "UnitFileState", MANAGER_LIMIT)?;
    if config.mode == Mode::Run && enabled.starts_with("enabled") {
        return Err(AgentError::UnitEnabled { unit: target.unit });
    }
    Ok(())
}
