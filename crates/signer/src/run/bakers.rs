//! The server for the bakers of Tezos keys.

use super::ports::Serving;
use crate::adapter::tezos::BakerApi;
use crate::config::SignerConfig;
use crate::http_server::Server;
use crate::open::{StartError, open_baker_https};
use interlock_host::Listener;
use std::net::SocketAddr;
use std::sync::Arc;
use tokio::sync::watch;

/// Opens the port, and adds its server. That answers until `stop` is true, then completes the running requests.
pub(super) async fn serve_bakers(
    config: &SignerConfig,
    servers: &mut Vec<Serving>,
    stop: watch::Receiver<bool>,
) -> Result<(Arc<BakerApi>, SocketAddr), StartError> {
    let tezos = config.baker_section()?;
    let https = open_baker_https(config)?;
    let api = Arc::new(BakerApi::new(tezos.clone(), tezos.authorized()?));

    let failed = |source| StartError::Port { section: "tezos", address: tezos.listen.to_string(), source };
    let listener = Listener::bind(tezos.listen).await.map_err(failed)?;
    // With port 0, the system chooses one.
    let address = listener.local_addr().map_err(failed)?;

    // Bakers reach this machine under any name. Browsers name the web page that sends a request, so none is allowed.
    let server = Server::without_origins(https, &["*".to_owned()]);
    servers.push(Box::pin(server.run(listener, Arc::clone(&api), stop)));
    tracing::info!(%address, "serving bakers");
    Ok((api, address))
}
