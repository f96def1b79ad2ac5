//! The start of a signer for any chain. Between its two steps, the caller opens its keys and their watermarks.

use super::page::{KeysPage, Site, serve};
use crate::config::SignerConfig;
use crate::open::{StartError, lock_state_dir, open_certificate_with, open_token, random};
use crate::sign::SignatureLog;
use interlock_client::{Channels, CheckIn, GuardClient, KeptFile, LeaderClient, MemberFile, TlsMaterial};
use interlock_core::{ClusterId, Holder, Incarnation, SignerId};
use interlock_disk::{DirectoryLock, Disk};
use interlock_telemetry::http::Token;
use std::path::Path;
use std::sync::Arc;
use std::time::SystemTime;
use tokio::sync::watch;
use tokio::task::JoinSet;

/// A signer that has its certificate, and has locked its state directory.
pub(crate) struct LocalState {
    pub(crate) signer: SignerId,
    pub(crate) lock: Arc<DirectoryLock>,
    tls: TlsMaterial,
    metrics_token: Option<Token>,
}

/// What every running signer has. Dropping it ends its tasks, and unlocks the state directory.
#[derive(Debug)]
pub(crate) struct Process {
    pub(crate) me: Holder,
    pub(crate) tls: TlsMaterial,
    pub(crate) channels: Channels,
    pub(crate) check_in: CheckIn,
    pub(crate) leader: LeaderClient,
    pub(crate) guard: GuardClient,
    pub(crate) signature_log: Option<Arc<SignatureLog>>,
    /// Tells the chain adapters to finish their requests.
    pub(crate) stop: watch::Sender<bool>,
    pub(crate) background: JoinSet<()>,
    pub(crate) state_lock: Arc<DirectoryLock>,
    metrics_token: Option<Token>,
}

impl LocalState {
    pub(crate) fn open(disk: &Arc<dyn Disk>, config: &SignerConfig) -> Result<Self, StartError> {
        let (tls, signer) =
            open_certificate_with(config, KeptFile::of_service(&config.state_dir).on(Arc::clone(disk)))?;
        let metrics_token = open_token(config)?;
        let lock = Arc::new(lock_state_dir(&**disk, &config.state_dir)?);
        Ok(Self { signer, lock, tls, metrics_token })
    }

    /// Gives this process a new identity, which no guard node knows yet. `cluster` is that of the local watermarks.
    pub(crate) fn connect(
        self,
        disk: &Arc<dyn Disk>,
        config: &SignerConfig,
        cluster: ClusterId,
        signature_log: Option<&Path>,
    ) -> Result<Process, StartError> {
        let Self { signer, lock, tls, metrics_token } = self;
        let incarnation = Incarnation(random()?);
        let me = Holder { signer, incarnation };
        let signature_log = signature_log.map(|path| SignatureLog::open(path, me.clone())).transpose()?;
        let members = MemberFile::of_service(&config.state_dir).on(Arc::clone(disk));
        let channels = Channels::new(&config.guards, &tls)?.following(Some(cluster), Some(members));
        let leader = LeaderClient::new(channels.clone());
        let check_in = CheckIn::of_service(&tls, &config.state_dir);
        Ok(Process {
            guard: GuardClient::new(leader.clone(), cluster, incarnation, config.timing.attempt_timeout()),
            signature_log: signature_log.map(Arc::new),
            stop: watch::Sender::new(false),
            background: JoinSet::from_iter([channels.clone().keep_checking_in(check_in.clone())]),
            check_in,
            state_lock: lock,
            me,
            tls,
            channels,
            leader,
            metrics_token,
        })
    }
}

impl Process {
    /// Serves health and metrics, if the configuration has a port for them.
    pub(crate) fn serve_page(&mut self, config: &SignerConfig, keys: impl KeysPage) {
        let Some(address) = config.listen.http else { return };
        let site = Site {
            signer: self.me.signer.clone(),
            cluster: self.guard.cluster(),
            keys,
            tls: self.tls.clone(),
            token: self.metrics_token.take(),
            started_at: SystemTime::now(),
        };
        self.background.spawn(serve(address, site));
    }

    /// Starts the shutdown. The caller then waits for its adapters.
    pub(crate) fn stop_adapters(&self) {
        tracing::info!(holder = %self.me, "signer shuts down");
        self.stop.send_replace(true);
    }
}
