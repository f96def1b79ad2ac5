//! Only for `chaos-tests/fuzz`: parsers that a running signer calls too seldom, or only before slow work.

use super::{Beacon, ended_epoch};
use crate::ethereum::web3signer::key_manager::{self, DeleteRequest, ImportRequest};
use crate::ethereum::web3signer::{answer, route};
use axum::http::{Method, StatusCode};
use interlock_core::{KeyId, PublicKey};
use interlock_messages::ethereum::{Network, parse_identifier};

/// Sends each kind of request to a beacon node, for the epoch that its own genesis time gives.
///
/// # Errors
/// If an answer is refused, or lacks the fork or an attestation of this key.
pub async fn read_beacon_node(url: &str, network: Network, key: PublicKey) -> Result<(), String> {
    let mut node = Beacon::new(url)?;
    let forks = node.forks(&network).await?;
    let gloas_epoch = *forks.epochs.get("GLOAS").ok_or("no fork")?;
    let network = network.with_genesis_time(forks.genesis_time).with_gloas_epoch(gloas_epoch);
    let epoch = ended_epoch(&network).ok_or("no epoch has ended")?;

    let id = KeyId([0; 32]);
    let keys = [(id, key)].into();
    node.read_validators(&network, epoch, &keys).await?;
    node.liveness(&network, epoch, &keys).await?;
    node.proposers(&network, 0).await?;
    let header = node.header(1).await?.ok_or("no block")?;
    node.has_payload(&network, &header).await?;
    node.attested(epoch, &[id]).await?.first().ok_or("no attestation")?;
    Ok(())
}

/// Parses the path, the `Accept` header and the body of an import or a deletion.
///
/// # Errors
/// The status of the refusal.
pub fn read_key_manager_request(path: &str, accept: &str, body: &[u8]) -> Result<(), StatusCode> {
    answer::signature(&[], Some(accept));
    route(&Method::POST, path)?;
    if ImportRequest::parse(body).is_ok() {
        return Ok(());
    }

    let request: DeleteRequest = key_manager::parse(body).map_err(|reply| reply.status)?;
    for key in request.pubkeys {
        parse_identifier(&key).map_err(|error| answer::malformed(&error).status)?;
    }
    Ok(())
}
