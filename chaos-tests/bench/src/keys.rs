//! Test keys: added for a measurement, leased by this process, and retired afterwards.
//!
//! They are generic keys with random public keys and names `bench-*`, so they are never the same as a real key.

use crate::approver::Approver;
use crate::error::BenchError;
use futures::StreamExt as _;
use interlock_client::{
    Change, Channels, GuardClient, GuardEndpoint, KeyHealth, KeySelector, LeaderClient, OperatorClient,
    SessionIdentity, SessionSettings, Sessions, TlsMaterial,
};
use interlock_core::generic::GenericClaim;
use interlock_core::{Claim, ClusterId, Epoch, Incarnation, KeyId};
use interlock_proto::{claim_to_wire, v1};
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::Instant;

/// A guard node allows each caller 16 running requests of the type that adds a key. Half of them stay free for other
/// commands of the operator.
const CHANGES_AT_ONCE: usize = 8;
/// Longest wait for one node. It is long, because the node is measured: a caller that gives up and repeats its request
/// would add load to an overloaded node.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(20);
const LEASES_TIMEOUT: Duration = Duration::from_secs(60);
const PUBLIC_KEY_BYTES: usize = 32;
/// The reason for retiring the keys, in the audit trail.
const RETIRED_BECAUSE: &str = "end of a measurement";

/// The addresses of the cluster, and the certificates for its clients.
pub struct BenchCluster {
    /// Adds and retires keys.
    pub operator: OperatorClient,
    pub endpoints: Vec<GuardEndpoint>,
    /// Certificate of the signer that requests approvals.
    pub signer: TlsMaterial,
    /// How often sessions send heartbeats.
    pub sessions: SessionSettings,
}

/// One test key with its lease.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct BenchKey {
    pub(crate) key: KeyId,
    pub(crate) epoch: Epoch,
    /// The last requested position.
    pub(crate) position: u64,
}

/// The keys of one measurement. This process holds their leases until this value is dropped.
pub struct BenchKeys {
    process: Standby,
    keys: Vec<BenchKey>,
}

fn random<const N: usize>() -> Result<[u8; N], BenchError> {
    let mut bytes = [0; N];
    getrandom::fill(&mut bytes).map_err(|error| BenchError::Random(error.to_string()))?;
    Ok(bytes)
}

impl BenchCluster {
    /// Adds `count` keys, and waits until this process holds all their leases.
    ///
    /// # Errors
    /// If the cluster refuses or takes too long. Keys that were added stay, with names `bench-*`.
    pub async fn lease_keys(&self, count: usize) -> Result<BenchKeys, BenchError> {
        self.lease_keys_as(count, KeySpec::default()).await
    }

    /// Like [`Self::lease_keys`], with special settings for the keys.
    ///
    /// # Errors
    /// Like [`Self::lease_keys`].
    pub async fn lease_keys_as(&self, count: usize, spec: KeySpec<'_>) -> Result<BenchKeys, BenchError> {
        let run = u32::from_be_bytes(random()?);
        let added: Vec<Result<KeyId, BenchError>> = futures::stream::iter(0..count)
            .map(|index| self.add_key(format!("bench-{run:08x}-{index}"), spec))
            .buffer_unordered(CHANGES_AT_ONCE)
            .collect()
            .await;
        let keys: Vec<KeyId> = added.into_iter().collect::<Result<_, _>>()?;
        self.take_leases(&keys).await
    }

    async fn add_key(&self, name: String, spec: KeySpec<'_>) -> Result<KeyId, BenchError> {
        let own = self.signer.identity().name.clone();
        let request = v1::AddKeyRequest {
            name,
            protocol: "generic".to_owned(),
            chain_id: "bench".to_owned(),
            public_key: random::<PUBLIC_KEY_BYTES>()?.to_vec(),
            signers: std::iter::once(own).chain(spec.standby.map(str::to_owned)).collect(),
            window_heights: spec.window_heights,
            claim: Some(claim_to_wire(&Claim::Generic(GenericClaim::default()))),
            ..Default::default()
        };
        let added = self.operator.add_key(request).await;
        added.map(|change| change.key).map_err(|source| BenchError::Operator { what: "key add", source })
    }

    /// The failure detector grants a free lease to a healthy signer with a session.
    async fn take_leases(&self, ids: &[KeyId]) -> Result<BenchKeys, BenchError> {
        let process = self.stand_by_for(ids).await?;
        let deadline = Instant::now() + LEASES_TIMEOUT;
        let mut keys = Vec::with_capacity(ids.len());
        for key in ids {
            match process.lease(*key, deadline).await {
                Some(epoch) => keys.push(BenchKey { key: *key, epoch, position: 0 }),
                None => {
                    let (missing, seconds) = (ids.len() - keys.len(), LEASES_TIMEOUT.as_secs());
                    return Err(BenchError::NoLease { missing, keys: ids.len(), seconds });
                }
            }
        }
        // The nodes remember the last values, so heartbeats need not repeat them for every key.
        process.health.send_replace(Vec::new());
        Ok(BenchKeys { process, keys })
    }

    /// A process with sessions for keys that another process holds.
    ///
    /// # Errors
    /// If the cluster does not know the keys, or the channels cannot be created.
    pub async fn stand_by(&self, keys: &BenchKeys) -> Result<Standby, BenchError> {
        let ids: Vec<KeyId> = keys.keys.iter().map(|key| key.key).collect();
        self.stand_by_for(&ids).await
    }

    async fn stand_by_for(&self, ids: &[KeyId]) -> Result<Standby, BenchError> {
        let cluster = self.cluster_of(ids[0]).await?;
        let incarnation = Incarnation(random()?);
        let identity = SessionIdentity { cluster, incarnation, keys: ids.to_vec(), region: String::new() };
        let (health, healthy) = watch::channel(ids.iter().map(|key| well(*key)).collect());
        let leader = LeaderClient::new(Channels::new(&self.endpoints, &self.signer)?);
        let sessions = Sessions::start(leader, identity, self.sessions, healthy);
        Ok(Standby { cluster, incarnation, sessions, health })
    }

    async fn cluster_of(&self, key: KeyId) -> Result<ClusterId, BenchError> {
        let shown = self.operator.show_key(&KeySelector::Id(key)).await;
        let shown = shown.map_err(|source| BenchError::Operator { what: "key show", source })?;
        Ok(interlock_proto::cluster_id(&shown.cluster_id)?)
    }

    /// One caller for each key, over `connections` connections to each node, like callers in one signer process.
    /// Simultaneous requests over the same connection share a call.
    ///
    /// # Errors
    /// If the channels cannot be created.
    pub fn approvers(
        &self,
        keys: &BenchKeys,
        count: usize,
        connections: usize,
    ) -> Result<Vec<Approver>, BenchError> {
        let guards = self.guards(keys, connections)?;
        let callers = keys.keys.iter().take(count).enumerate();
        Ok(callers.map(|(index, key)| Approver::new(guards[index % guards.len()].clone(), *key)).collect())
    }

    /// Like [`Self::approvers`], but each caller looks like a separate process to the nodes. So every approval has its
    /// own call.
    ///
    /// # Errors
    /// If the channels cannot be created.
    pub fn approvers_apart(
        &self,
        keys: &BenchKeys,
        count: usize,
        connections: usize,
    ) -> Result<Vec<Approver>, BenchError> {
        let leaders = self.leaders(connections)?;
        let Standby { cluster, incarnation, .. } = &keys.process;
        let caller = |(index, key): (usize, &BenchKey)| {
            let leader = leaders[index % leaders.len()].clone();
            Approver::new(GuardClient::new(leader, *cluster, *incarnation, ATTEMPT_TIMEOUT), *key)
        };
        Ok(keys.keys.iter().take(count).enumerate().map(caller).collect())
    }

    fn leaders(&self, connections: usize) -> Result<Vec<LeaderClient>, BenchError> {
        let connect = |_| Ok(LeaderClient::new(Channels::new(&self.endpoints, &self.signer)?));
        (0..connections.max(1)).map(connect).collect()
    }

    pub(crate) fn guards(
        &self,
        keys: &BenchKeys,
        connections: usize,
    ) -> Result<Vec<GuardClient>, BenchError> {
        self.guards_of(keys.process.cluster, keys.process.incarnation, connections)
    }

    pub(crate) fn guards_of(
        &self,
        cluster: ClusterId,
        incarnation: Incarnation,
        connections: usize,
    ) -> Result<Vec<GuardClient>, BenchError> {
        let guard = |leader| GuardClient::new(leader, cluster, incarnation, ATTEMPT_TIMEOUT);
        Ok(self.leaders(connections)?.into_iter().map(guard).collect())
    }

    /// Retires the keys, so that they can never sign.
    ///
    /// # Errors
    /// If a key could not be retired.
    pub async fn retire(&self, keys: &BenchKeys) -> Result<(), BenchError> {
        self.retire_all(&keys.ids()).await
    }

    /// Retires keys of a process that has ended.
    ///
    /// # Errors
    /// If a key could not be retired.
    pub async fn retire_all(&self, ids: &[KeyId]) -> Result<(), BenchError> {
        let retired: Vec<Result<Change, BenchError>> = futures::stream::iter(ids)
            .map(|key| self.retire_key(*key))
            .buffer_unordered(CHANGES_AT_ONCE)
            .collect()
            .await;
        retired.into_iter().try_for_each(|retired| retired.map(drop))
    }

    async fn retire_key(&self, key: KeyId) -> Result<Change, BenchError> {
        let shown = self.operator.show_key(&KeySelector::Id(key)).await;
        let shown = shown.map_err(|source| BenchError::Operator { what: "key show", source })?;
        let version = shown.key.map(|key| key.version).unwrap_or_default();
        let retired = self.operator.retire(key, version, RETIRED_BECAUSE).await;
        retired.map_err(|source| BenchError::Operator { what: "key retire", source })
    }
}

fn well(key: KeyId) -> KeyHealth {
    KeyHealth { node_connected: true, ..KeyHealth::fresh(key) }
}

/// Special settings of test keys.
#[derive(Debug, Clone, Copy, Default)]
pub struct KeySpec<'a> {
    /// Another signer that may hold their leases.
    pub standby: Option<&'a str>,
    /// How many heights a holder may reserve.
    pub window_heights: Option<u64>,
}

/// A process with sessions. It accepts the leases that it is granted.
pub struct Standby {
    pub(crate) cluster: ClusterId,
    pub(crate) incarnation: Incarnation,
    sessions: Sessions,
    /// Dropping this ends the sessions.
    health: watch::Sender<Vec<KeyHealth>>,
}

impl Standby {
    /// The epoch of this process's lease, as soon as the process knows it. `None` if that takes too long, or if there
    /// is no session for the key.
    pub(crate) fn lease(
        &self,
        key: KeyId,
        deadline: Instant,
    ) -> impl Future<Output = Option<Epoch>> + Send + use<> {
        self.held_by(key, self.incarnation, deadline)
    }

    /// Waits until this process knows that another one holds all its keys.
    pub(crate) async fn sees(&self, keys: &BenchKeys) -> Result<(), BenchError> {
        let deadline = Instant::now() + LEASES_TIMEOUT;
        for key in &keys.keys {
            if self.held_by(key.key, keys.process.incarnation, deadline).await.is_none() {
                let seconds = LEASES_TIMEOUT.as_secs();
                return Err(BenchError::NoLease { missing: 1, keys: keys.keys.len(), seconds });
            }
        }
        Ok(())
    }

    fn held_by(
        &self,
        key: KeyId,
        incarnation: Incarnation,
        deadline: Instant,
    ) -> impl Future<Output = Option<Epoch>> + Send + use<> {
        let view = self.sessions.view(key);
        async move {
            let mut view = view?;
            let held = |view: &Option<interlock_client::KeyView>| {
                let view = view.as_ref()?;
                let holds = view.holder.as_ref().is_some_and(|holder| holder.incarnation == incarnation);
                holds.then_some(view.epoch)
            };
            let waited = tokio::time::timeout_at(deadline, view.wait_for(|view| held(view).is_some())).await;
            match waited {
                Ok(Ok(view)) => held(&view),
                _ => None,
            }
        }
    }
}

impl BenchKeys {
    #[must_use]
    pub fn len(&self) -> usize {
        self.keys.len()
    }

    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.keys.is_empty()
    }

    #[must_use]
    pub fn ids(&self) -> Vec<KeyId> {
        self.keys.iter().map(|key| key.key).collect()
    }

    pub(crate) fn keys(&self) -> &[BenchKey] {
        &self.keys
    }

    /// Stores the last positions of the keys, so that the next measurement continues there.
    pub fn advance(&mut self, approvers: Vec<Approver>) {
        for moved in approvers.into_iter().map(Approver::into_key) {
            if let Some(key) = self.keys.iter_mut().find(|key| key.key == moved.key) {
                *key = moved;
            }
        }
    }

    /// Stores that all keys have advanced by one position.
    pub(crate) fn advance_all(&mut self) {
        for key in &mut self.keys {
            key.position += 1;
        }
    }
}
