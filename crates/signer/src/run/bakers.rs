//! Starts the server for the bakers of Tezos keys.

use super::StartError;
use super::open::open_baker_https;
use crate::adapter::tezos::{BakerApi, BakerPort, Permissions, PortError, until_answered};
use crate::config::{KeyProtocol, SignerConfig};
use crate::sign::LeasedSigner;
use std::net::SocketAddr;
use std::sync::Arc;
use tokio::sync::watch;
use tokio::task::JoinSet;

/// Opens the port, before anything else runs. `None`: there is no Tezos key.
pub(super) async fn open(config: &SignerConfig) -> Result<Option<BakerPort>, StartError> {
    let Some(tezos) = &config.tezos else { return Ok(None) };
    let port = BakerPort::open(tezos, open_baker_https(config)?).await;
    port.map(Some).map_err(|PortError { address, source }| StartError::BakerPort { address, source })
}

/// Serves bakers on this port. Adds a task to the adapters of each Tezos key, which ends with the last answer.
pub(super) fn serve(
    port: BakerPort,
    config: &SignerConfig,
    signers: &[Arc<LeasedSigner>],
    adapters: &mut [JoinSet<()>],
    stop: &watch::Receiver<bool>,
) -> Result<SocketAddr, StartError> {
    let Some(tezos) = &config.tezos else { return Ok(port.address()) };
    let permissions = Permissions {
        authorized: tezos.authorized()?,
        list_known_keys: tezos.allow_list_known_keys,
        prove_possession: tezos.allow_to_prove_possession,
    };
    let is_baking = |at: &usize| config.keys[*at].protocol == KeyProtocol::Tezos;
    let indexes: Vec<usize> = (0..signers.len()).filter(is_baking).collect();
    let api = Arc::new(BakerApi::new(indexes.iter().map(|at| &signers[*at]), permissions));
    let (running, ended) = watch::channel(());
    for (index, at) in indexes.iter().enumerate() {
        adapters[*at].spawn(until_answered(&api, index, ended.clone()));
    }
    let address = port.address();
    if let Some(first) = indexes.first() {
        adapters[*first].spawn(port.serve(api, stop.clone(), running));
    }
    Ok(address)
}
