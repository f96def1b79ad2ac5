//! The record alone: approvals of the guard cluster, without HTTP requests and without signatures. This is what
//! Web3Signer's statements to its PostgreSQL do.

use super::keys::ValidatorKeys;
use super::messages::Duties;
use super::{SIGNER, SLOTS};
use crate::Outcome;
use crate::guard::{Guard, certificate};
use interlock_client::{
    ApproveOutcome, CallLimits, Channels, Guard as Approver, KeySelector, LeaderClient, Repeat, get_key,
};
use interlock_core::{ChainIdentity, Epoch, Incarnation, KeyId, PublicKey};
use interlock_testkit::percentile::median;
use std::time::Duration;
use tokio::task::JoinSet;
use tokio::time::Instant;

const PATIENCE: Duration = Duration::from_secs(30);

/// The time until all attestations of a slot are approved, each asked for by itself and all at once.
pub(super) async fn measure(guard: &Guard, duties: &Duties<'_>, keys: &ValidatorKeys) -> Outcome<Duration> {
    let tls = certificate(&guard.files, "signer", SIGNER)?.load()?;
    let leader = LeaderClient::new(Channels::new(&guard.bench.endpoints, &tls)?);
    let chain = ChainIdentity::Ethereum { genesis_validators_root: duties.genesis_validators_root() };
    let id = |key: usize| {
        let bytes = hex::decode(keys.public(key)).map_err(|error| error.to_string())?;
        Ok::<_, Box<dyn std::error::Error + Send + Sync>>(KeyId::of(&chain, &PublicKey::new(&bytes)?))
    };
    let limits =
        CallLimits { deadline: Instant::now() + PATIENCE, attempt_timeout: PATIENCE, repeat: Repeat::Always };
    let (cluster, _) = get_key(&leader, &KeySelector::Id(id(0)?), limits).await?;
    let approver = Approver::new(leader, cluster, Incarnation([7; 16]), PATIENCE);
    let next = duties.next_epoch();
    let mut times = Vec::new();
    for slot in 0..SLOTS {
        let intent = next.attestation_intent(slot)?;
        let ids = duties.of_slot(slot).map(id).collect::<Outcome<Vec<_>>>()?;
        let since = Instant::now();
        let mut asking = JoinSet::new();
        for key in ids {
            let (approver, intent) = (approver.clone(), intent.clone());
            asking.spawn(async move { approver.approve(key, Epoch::NONE, &intent, since + PATIENCE).await });
        }
        while let Some(outcome) = asking.join_next().await {
            match outcome? {
                ApproveOutcome::Permitted(_) => {}
                other => return Err(format!("not approved: {other:?}").into()),
            }
        }
        times.push(since.elapsed());
    }
    Ok(median(&times))
}
