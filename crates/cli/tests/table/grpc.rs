//! The smallest program that calls the guard nodes itself. It has no session and no local watermark.

use crate::chain::CHAIN_ID;
use crate::clients::Asked;
use crate::kinds::WINDOW_HEIGHTS;
use interlock_client::{
    ApproveOutcome, CallLimits, Channels, GuardClient, GuardEndpoint, KeyHealth, KeySelector, LeaderClient,
    RenewOutcome, Repeat, ReserveOutcome, TlsFiles, Window, get_key,
};
use interlock_core::{Epoch, Holder, Incarnation, Intent, KeyId};
use interlock_messages::BftMessage;
use interlock_messages::generic::GenericMessage;
use interlock_testkit::wait::DEADLINE;
use std::path::Path;
use std::time::Duration;
use tokio::sync::Mutex;
use tokio::time::Instant;

const ATTEMPT: Duration = Duration::from_secs(1);

#[derive(serde::Deserialize)]
struct Config {
    signer: String,
    tls: TlsFiles,
    guard: Vec<GuardEndpoint>,
}

pub(crate) struct GrpcProgram {
    guard: GuardClient,
    key: KeyId,
    is_shared: bool,
    window: Option<Mutex<Window>>,
}

fn deadline() -> Instant {
    Instant::now() + 2 * ATTEMPT
}

impl GrpcProgram {
    pub(crate) async fn connect(config: &Path) -> Self {
        let config: Config = toml::from_str(&std::fs::read_to_string(config).unwrap()).unwrap();
        let leader = LeaderClient::new(Channels::new(&config.guard, &config.tls.load().unwrap()).unwrap());
        let limits = CallLimits {
            deadline: Instant::now() + DEADLINE,
            attempt_timeout: ATTEMPT,
            repeat: Repeat::Always,
        };
        let (cluster, found) = get_key(&leader, &KeySelector::Name("val".to_owned()), limits).await.unwrap();

        let key = KeyId(found.key_id.try_into().unwrap());
        let mut incarnation = Incarnation([0; 16]);
        getrandom::fill(&mut incarnation.0).unwrap();
        let holder = Holder { signer: config.signer.parse().unwrap(), incarnation };
        Self {
            guard: GuardClient::new(leader, cluster, incarnation, ATTEMPT),
            key,
            is_shared: found.shared,
            window: (found.window_heights > 0).then(|| Mutex::new(Window::new(cluster, key, holder))),
        }
    }

    /// The lease epoch under which this process may ask.
    pub(crate) async fn renew(&self) -> Result<Epoch, String> {
        let health = KeyHealth { node_connected: true, ..KeyHealth::fresh(self.key) };
        match self.guard.renew(&health, deadline()).await {
            RenewOutcome::Confirmed(_) if self.is_shared => Ok(Epoch(0)),
            RenewOutcome::Confirmed(lease) if lease.is_ours && lease.active => Ok(lease.epoch),
            other => Err(format!("{other:?}")),
        }
    }

    pub(crate) async fn ask(&self, height: u64, block: u8) -> Asked {
        let epoch = self.renew().await?;
        let intent =
            BftMessage::Generic(GenericMessage::new(CHAIN_ID.parse()?, [height, 0, 0], vec![block])).intent();
        if let Some(window) = &self.window {
            return self.ask_window(&mut *window.lock().await, epoch, height, &intent).await;
        }
        match self.guard.approve(self.key, epoch, &intent, deadline()).await {
            ApproveOutcome::Permitted(_) => Ok(()),
            other => Err(format!("{other:?}").into()),
        }
    }

    async fn ask_window(&self, window: &mut Window, epoch: Epoch, height: u64, intent: &Intent) -> Asked {
        if !window.covers(epoch, height) {
            match self.guard.reserve(self.key, epoch, height, height + WINDOW_HEIGHTS - 1, deadline()).await {
                ReserveOutcome::Reserved(reservation) => window.open(reservation).unwrap(),
                other => return Err(format!("{other:?}").into()),
            }
        }
        match window.permit(intent) {
            Some(Ok(_)) => Ok(()),
            other => Err(format!("{other:?}").into()),
        }
    }
}
