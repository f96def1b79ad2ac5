//! Checks that this machine reaches what a new key will need. It opens no secret of the key, and changes nothing.

use crate::adapter::cometbft::rpc::CometNode;
use crate::config::{CosignerConfig, KeyConfig, SignerConfig};
use crate::enroll::{EnrollError, read};
use crate::open::{StartError, open_certificate};
use interlock_client::{ChannelsError, GetKeyError};
use interlock_core::{NodeName, SignerId};
use std::io::ErrorKind;
use std::net::SocketAddr;
use std::time::Duration;
use tokio::net::{TcpListener, TcpStream};
use tokio::time::{sleep, timeout};

/// How long the signers of a split key wait for each other.
const PATIENCE: Duration = Duration::from_secs(15);
const DIAL_AGAIN: Duration = Duration::from_millis(100);
/// A cosigner that runs dials too, so a count of connections can end too early.
const LINGER: Duration = Duration::from_millis(500);

#[derive(Debug, thiserror::Error)]
pub enum ReachError {
    #[error(transparent)]
    Certificate(#[from] StartError),
    #[error(transparent)]
    Guards(#[from] ChannelsError),
    #[error(transparent)]
    Cluster(#[from] EnrollError),
    #[error("cannot listen for cosigners at {address}: {source}; correct listen.cosigners")]
    Listen { address: SocketAddr, source: std::io::Error },
    #[error("cosigner {name} does not answer at {address}: open this port between the signers")]
    Cosigner { name: SignerId, address: String },
    #[error("the RPC of node {node} belongs to chain {found:?}: correct its rpc_address")]
    OtherChain { node: NodeName, found: String },
}

/// For a split key, call it on all signers at the same time.
pub async fn check_reach(config: &SignerConfig, key: &KeyConfig) -> Result<(), ReachError> {
    let cosigners = config.cosigners_of(key);
    let (cluster, nodes, dialed, accepted) = tokio::join!(
        ask_cluster(config, key),
        ask_nodes(key),
        dial(cosigners),
        accept(config.cosigner_listener(key), cosigners.len())
    );
    cluster.and(nodes).and(accepted).and(dialed)
}

async fn ask_cluster(config: &SignerConfig, key: &KeyConfig) -> Result<(), ReachError> {
    let (tls, _) = open_certificate(config)?;
    match read(&config.find_guards(&tls)?, key).await {
        Ok(_) | Err(EnrollError::Guard { source: GetKeyError::Refused { is_key_missing: true, .. }, .. }) => {
            Ok(())
        }
        Err(error) => Err(error.into()),
    }
}

/// A node that does not answer passes, because it may start only after the move.
async fn ask_nodes(key: &KeyConfig) -> Result<(), ReachError> {
    for node in &key.nodes {
        let Some(Ok(rpc)) = node.rpc_address.as_deref().map(CometNode::at) else { continue };
        if let Ok(status) = rpc.status().await
            && status.head.chain_id != key.chain_id.as_str()
        {
            return Err(ReachError::OtherChain { node: node.name.clone(), found: status.head.chain_id });
        }
    }
    Ok(())
}

async fn dial(cosigners: &[CosignerConfig]) -> Result<(), ReachError> {
    for CosignerConfig { name, address } in cosigners {
        let connected = timeout(PATIENCE, async {
            while TcpStream::connect(address).await.is_err() {
                sleep(DIAL_AGAIN).await;
            }
        });
        connected.await.map_err(|_| ReachError::Cosigner { name: name.clone(), address: address.clone() })?;
    }
    Ok(())
}

/// Stands in for the signer, unless that has the port already.
async fn accept(address: Option<SocketAddr>, cosigners: usize) -> Result<(), ReachError> {
    let Some(address) = address.filter(|_| cosigners > 0) else { return Ok(()) };
    let listener = match TcpListener::bind(address).await {
        Ok(listener) => listener,
        Err(error) if error.kind() == ErrorKind::AddrInUse => return Ok(()),
        Err(source) => return Err(ReachError::Listen { address, source }),
    };

    for _ in 0..cosigners {
        // A cosigner that cannot connect reports that itself.
        if timeout(PATIENCE, listener.accept()).await.is_err() {
            break;
        }
    }
    sleep(LINGER).await;
    Ok(())
}
