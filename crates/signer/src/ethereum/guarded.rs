//! What the guard cluster knows of keys. Their local watermarks begin with it.

use crate::enroll::read_limits;
use futures::{StreamExt as _, stream};
use interlock_client::{CallOutcome, GetKeyError, KeySelector, KeyState, LeaderClient, get_key};
use interlock_core::ethereum::{AttestationMark, BlockMark, ClaimedEpochs, EthereumClaim, EthereumRecord};
use interlock_core::text::word;
use interlock_core::{ClusterId, KeyId, SignerId};
use interlock_proto::v1::guard_client::GuardClient;
use interlock_proto::{cluster_id, ethereum_record_from_wire, v1};
use std::collections::BTreeMap;
use std::sync::OnceLock;

/// Keys that are read at the same time.
const PARALLEL_READS: usize = 64;

/// A key as a majority of the guard cluster knows it.
#[derive(Debug, Clone)]
pub(crate) struct Guarded {
    pub(crate) cluster: ClusterId,
    pub(crate) name: String,
    pub(crate) state: KeyState,
    pub(crate) newest: EthereumRecord,
    /// The key was removed before anything was approved, and added again.
    pub(crate) was_removed: bool,
}

/// Why this signer cannot use a key with this guard cluster. Each text continues a sentence that begins with "key KEY".
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum NotGuarded {
    #[error("cannot be read from the guard cluster: {0}")]
    NoAnswer(GetKeyError),
    #[error("is not in the guard cluster: add it with `interlock key add-all`")]
    Unknown,
    #[error("is registered only for {registered}, not for signer {signer}: run `interlock key signers`")]
    NotRegistered { signer: SignerId, registered: String },
    #[error("has a lease: run `interlock key policy {} --shared on --reason TEXT`", word(name))]
    NotShared { name: String },
    /// The cluster was restored from an older state.
    #[error(
        "may have signed {ours}, but the guard cluster knows only {guard}: run `interlock key import {} --at-slot {} --at-epochs {} --reason \
            \"signed before the restore\"`",
        word(name), ours.slot(), ours.epochs()
    )]
    KnowsLess { name: String, ours: Box<Newest>, guard: Box<Newest> },
}

impl NotGuarded {
    /// Whether the guard cluster did not answer, so that nothing is known about the key.
    pub(crate) fn is_unanswered(&self) -> bool {
        matches!(self, Self::NoAnswer(GetKeyError::Unavailable { .. } | GetKeyError::Malformed(_)))
    }
}

/// The newest block and attestation of a key, in the form of command arguments.
#[derive(Debug, Clone, Copy, PartialEq, Eq, derive_more::Display)]
#[display("slot {} and epochs {}", self.slot(), self.epochs())]
pub struct Newest(pub EthereumClaim);

impl Newest {
    fn slot(&self) -> String {
        self.0.slot.map_or_else(|| "none".to_owned(), |slot| slot.to_string())
    }

    fn epochs(&self) -> String {
        let epochs = |newest: ClaimedEpochs| format!("{}/{}", newest.source_epoch, newest.target_epoch);
        self.0.epochs.map_or_else(|| "none".to_owned(), epochs)
    }

    /// The record that excludes these messages. It has no signing roots, so neither message can be repeated.
    pub fn record(&self) -> EthereumRecord {
        let attestation = |newest: ClaimedEpochs| AttestationMark {
            source_epoch: newest.source_epoch,
            target_epoch: newest.target_epoch,
            signing_root: None,
        };
        EthereumRecord {
            block: self.0.slot.map(|slot| BlockMark { slot, signing_root: None }),
            attestation: self.0.epochs.map(attestation),
        }
    }
}

/// Reads these keys, many at the same time.
pub(crate) async fn read(
    leader: &LeaderClient,
    signer: &SignerId,
    keys: Vec<KeyId>,
) -> BTreeMap<KeyId, Result<Guarded, NotGuarded>> {
    // If no node answers for one key, thousands of others must not wait as long.
    let unreachable = &OnceLock::new();
    let read = |key| async move {
        if let Some(error) = unreachable.get() {
            return (key, Err(NotGuarded::NoAnswer(GetKeyError::clone(error))));
        }
        let found = read_one(leader, signer, key).await;
        if let Err(NotGuarded::NoAnswer(error @ GetKeyError::Unavailable { .. })) = &found {
            unreachable.get_or_init(|| error.clone());
        }
        (key, found)
    };
    stream::iter(keys).map(read).buffer_unordered(PARALLEL_READS).collect().await
}

/// The ID of the guard cluster, for a signer that has no key to ask for. An empty report changes nothing.
pub(super) async fn read_cluster(leader: &LeaderClient) -> Result<ClusterId, GetKeyError> {
    let call = |channel| async { GuardClient::new(channel).report(v1::ReportRequest::default()).await };
    match leader.call(read_limits(), call).await {
        CallOutcome::Answered { answer, .. } => Ok(cluster_id(&answer.cluster_id)?),
        CallOutcome::NotCommitted { message } | CallOutcome::Unknown { message } => {
            Err(GetKeyError::Unavailable { message })
        }
        CallOutcome::Rejected { status, .. } => {
            Err(GetKeyError::Refused { message: status.message().to_owned(), is_key_missing: false })
        }
    }
}

pub(super) async fn read_one(
    leader: &LeaderClient,
    signer: &SignerId,
    key: KeyId,
) -> Result<Guarded, NotGuarded> {
    let read = get_key(leader, &KeySelector::Id(key), read_limits()).await;
    let (cluster, wire) = read.map_err(|error| match error {
        GetKeyError::Refused { is_key_missing: true, .. } => NotGuarded::Unknown,
        error => NotGuarded::NoAnswer(error),
    })?;
    guarded(cluster, wire, signer)
}

fn guarded(cluster: ClusterId, wire: v1::Key, signer: &SignerId) -> Result<Guarded, NotGuarded> {
    if !wire.signers.iter().any(|registered| registered == signer.as_str()) {
        let (signer, registered) = (signer.clone(), wire.signers.join(", "));
        return Err(NotGuarded::NotRegistered { signer, registered });
    }
    if !wire.shared {
        return Err(NotGuarded::NotShared { name: wire.name });
    }
    let newest = ethereum_record_from_wire(&wire);
    let newest = newest.map_err(|error| NotGuarded::NoAnswer(GetKeyError::Malformed(error)))?;
    let (state, was_removed) = (KeyState::from(&wire), wire.removed_version.is_some());
    Ok(Guarded { cluster, name: wire.name, state, newest, was_removed })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Operators copy the command, and cannot lower its numbers afterwards.
    #[test]
    fn the_command_for_a_cluster_that_knows_less_has_what_this_signer_signed() {
        let epochs = Some(ClaimedEpochs { source_epoch: 18, target_epoch: 20 });
        let ours = Newest(EthereumClaim { slot: Some(700), epochs });
        assert_eq!(ours.record().claim(), ours.0);
        let guard = Box::new(Newest(EthereumClaim { slot: Some(600), epochs: None }));
        let text =
            NotGuarded::KnowsLess { name: "eth-0".to_owned(), ours: Box::new(ours), guard }.to_string();
        assert!(text.contains("knows only slot 600 and epochs none"), "{text}");
        assert!(text.contains("key import eth-0 --at-slot 700 --at-epochs 18/20 "), "{text}");
    }

    #[test]
    fn a_key_is_usable_only_by_its_own_signers() {
        let signers = vec!["alpha".to_owned(), "beta-2".to_owned(), "gamma".to_owned()];
        let wire = v1::Key { signers, shared: true, ..v1::Key::default() };
        let read = |signer| guarded(ClusterId([1; 16]), wire.clone(), &SignerId::parse(signer).unwrap());
        read("gamma").unwrap();
        assert!(matches!(read("beta"), Err(NotGuarded::NotRegistered { .. })));
    }
}
