//! The server for the bakers of Tezos keys.

use crate::adapter::tezos::BakerApi;
use crate::config::{SignerConfig, TezosConfig};
use crate::http_server::Server;
use crate::open::{StartError, open_baker_https};
use crate::sign::LeasedSigner;
use interlock_core::Protocol;
use interlock_host::Listener;
use interlock_messages::tezos::PublicKey;
use std::net::SocketAddr;
use std::sync::Arc;
use tokio::sync::watch;
use tokio::task::JoinSet;

pub(super) struct BakerPort {
    server: Server,
    listener: Listener,
    address: SocketAddr,
    config: TezosConfig,
    authorized: Vec<PublicKey>,
}

impl BakerPort {
    /// Opens the port, before anything else runs. Nothing is answered yet. `None`: there is no Tezos key.
    pub(super) async fn open(config: &SignerConfig) -> Result<Option<Self>, StartError> {
        let Some(tezos) = &config.tezos else { return Ok(None) };
        let https = open_baker_https(config)?;
        let authorized = tezos.authorized()?;
        let failed =
            |source| StartError::Port { section: "tezos", address: tezos.listen.to_string(), source };
        let listener = Listener::bind(tezos.listen).await.map_err(failed)?;
        // With port 0, the system chooses one.
        let address = listener.local_addr().map_err(failed)?;
        // Bakers reach this machine under any name. Browsers name the web page that sends a request, so none is
        // allowed.
        let server = Server::without_origins(https, &["*".to_owned()]);
        Ok(Some(Self { server, listener, address, config: tezos.clone(), authorized }))
    }

    /// Answers requests until `stop` is true, then completes the running ones. Adds a task to the adapters of each
    /// Tezos key, which ends with the last answer.
    pub(super) fn serve(
        self,
        signers: &[Arc<LeasedSigner>],
        adapters: &mut [JoinSet<()>],
        stop: watch::Receiver<bool>,
    ) -> SocketAddr {
        let Self { server, listener, address, config, authorized } = self;
        let indexes: Vec<usize> =
            (0..signers.len()).filter(|at| signers[*at].protocol == Protocol::Tezos).collect();
        let api = Arc::new(BakerApi::new(indexes.iter().map(|at| &signers[*at]), config, authorized));
        let (running, ended) = watch::channel(());
        for (at, presence) in indexes.iter().zip(api.presences()) {
            let (presence, mut ended) = (presence.follow(), ended.clone());
            adapters[*at].spawn(async move {
                tokio::select! {
                    () = presence => {}
                    // Nothing is ever sent: this waits until `running` is dropped.
                    _ = ended.changed() => {}
                }
            });
        }
        tracing::info!(%address, "serving bakers");
        if let Some(first) = indexes.first() {
            adapters[*first].spawn(async move {
                server.run(listener, api, stop).await;
                drop(running);
            });
        }
        address
    }
}
