//! The Tezos adapter: serves bakers with the HTTP protocol of `octez-signer`.
//!
//! Bakers connect for each request. So one server answers for all Tezos keys of the process, and a key counts as
//! connected while a baker keeps sending requests for it ([`Presence`]).
//!
//! Protocol: the sources of Octez, <https://gitlab.com/tezos/tezos>, `src/lib_signer_services` and `src/bin_signer`.

mod answer;
mod api;
mod presence;

pub(crate) use api::{BakerApi, Permissions};

use crate::config::TezosConfig;
use crate::http_server::{Hosts, Origins, Server};
use interlock_host::Listener;
use presence::Presence;
use std::future::Future;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tokio_rustls::TlsAcceptor;

/// A connection without a request is closed after this time.
const IDLE_TIMEOUT: Duration = Duration::from_secs(30);

/// The port cannot be opened.
#[derive(Debug)]
pub(crate) struct PortError {
    pub(crate) address: SocketAddr,
    pub(crate) source: io::Error,
}

/// The open port for bakers.
pub(crate) struct BakerPort {
    listener: Listener,
    https: Option<TlsAcceptor>,
    address: SocketAddr,
}

impl BakerPort {
    /// Opens the port. Nothing is answered yet.
    pub(crate) async fn open(config: &TezosConfig, https: Option<TlsAcceptor>) -> Result<Self, PortError> {
        let failed = |source| PortError { address: config.listen, source };
        let listener = Listener::bind(config.listen).await.map_err(failed)?;
        // With port 0, the system chooses one.
        let address = listener.local_addr().map_err(failed)?;
        Ok(Self { listener, https, address })
    }

    pub(crate) fn address(&self) -> SocketAddr {
        self.address
    }

    /// Answers requests until `stop` is true, then completes the running ones. `running` is dropped at the end.
    pub(crate) async fn serve(
        self,
        api: Arc<BakerApi>,
        stop: watch::Receiver<bool>,
        running: watch::Sender<()>,
    ) {
        let Self { listener, https, address } = self;
        tracing::info!(%address, "serving bakers");
        // Bakers reach this machine under any name. Browsers name the web page that sends a request, so none is
        // allowed.
        let (hosts, origins) = (Hosts::new(&["*".to_owned()]), Origins::new(&[]));
        Server { listener, https, hosts, origins, idle: IDLE_TIMEOUT }.run(api, stop).await;
        drop(running);
    }
}

/// Runs until the server has answered the last request of this key.
pub(crate) fn until_answered(
    api: &BakerApi,
    index: usize,
    mut running: watch::Receiver<()>,
) -> impl Future<Output = ()> + Send + use<> {
    let presence = api.presence(index).follow();
    async move {
        tokio::select! {
            () = presence => {}
            // Nothing is ever sent: this waits until the sender is dropped.
            () = async { while running.changed().await.is_ok() {} } => {}
        }
    }
}
