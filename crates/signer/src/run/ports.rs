//! Connects each key to those who ask it. A port opens with its first key, so its failure stops no other protocol.

use super::bakers::serve_bakers;
use super::programs::serve_programs;
use crate::adapter::cometbft;
use crate::adapter::generic::LocalApi;
use crate::adapter::tezos::BakerApi;
use crate::config::{KeyConfig, KeyProtocol, SignerConfig};
use crate::open::{StartError, noise_key};
use crate::sign::LeasedSigner;
use ed25519_dalek::SigningKey;
use interlock_disk::Disk;
use interlock_witness::CatchUpTurns;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use tokio::sync::watch;
use tokio::task::JoinSet;

pub(super) type Serving = Pin<Box<dyn Future<Output = ()> + Send>>;

#[derive(Default)]
pub(super) struct Ports {
    pub(super) bakers: Option<(Arc<BakerApi>, SocketAddr)>,
    programs: Option<Arc<LocalApi>>,
    turns: CatchUpTurns,
    /// They wait for their keys, so that no early request is told that its key is unknown.
    waiting: interlock_host::Mutex<Vec<Serving>>,
    /// Each ends with its last answer.
    pub(super) servers: JoinSet<()>,
}

/// What the adapters of one key need.
pub(super) enum Port {
    Nodes { connection_key: Arc<SigningKey>, turns: CatchUpTurns },
    Bakers(Arc<BakerApi>),
    Programs(Arc<LocalApi>),
}

/// The tasks that take the requests for one key.
pub(super) struct Adapters {
    pub(super) tasks: JoinSet<()>,
    /// Tells them to finish their requests.
    pub(super) stop: watch::Sender<bool>,
}

impl Ports {
    /// A server answers until `stop` is true.
    pub(super) async fn open(
        &mut self,
        disk: &dyn Disk,
        config: &SignerConfig,
        key: &KeyConfig,
        stop: watch::Receiver<bool>,
    ) -> Result<Port, StartError> {
        let mut new = Vec::new();
        let port = match (key.protocol, &self.bakers, &self.programs) {
            (KeyProtocol::Cometbft, ..) => Port::Nodes {
                connection_key: Arc::new(noise_key::open(disk, config, std::slice::from_ref(key))?),
                turns: self.turns.clone(),
            },
            (KeyProtocol::Tezos, Some((api, _)), _) => Port::Bakers(Arc::clone(api)),
            (KeyProtocol::Tezos, None, _) => {
                let (api, _) = self.bakers.insert(serve_bakers(config, &mut new, stop).await?);
                Port::Bakers(Arc::clone(api))
            }
            (KeyProtocol::Generic, _, Some(api)) => Port::Programs(Arc::clone(api)),
            (KeyProtocol::Generic, _, None) => {
                let api = self.programs.insert(serve_programs(config, &mut new, stop).await?);
                Port::Programs(Arc::clone(api))
            }
        };
        self.waiting.lock().extend(new);
        Ok(port)
    }

    /// Begins to answer at the ports that were opened.
    pub(super) fn serve(&mut self) {
        self.servers.extend(self.waiting.lock().drain(..));
    }
}

impl Port {
    pub(super) fn connect(self, section: &KeyConfig, signer: &Arc<LeasedSigner>) -> Adapters {
        let (stop, stopped) = watch::channel(false);
        let mut tasks = JoinSet::new();
        match self {
            Self::Nodes { connection_key, turns } => {
                cometbft::start(section, signer, &connection_key, turns, &stopped, &mut tasks)
            }
            Self::Bakers(api) => api.add(signer, stopped, &mut tasks),
            Self::Programs(api) => api.add(signer, stopped, &mut tasks),
        }
        Adapters { tasks, stop }
    }
}
