//! Certificates that are limited to keys (ADR 0049). The owner of such a certificate is a team.
//!
//! [`admit`] is the only way for a team to any key. `targets` says what each request is about, this file decides
//! whether the team may touch that, and `answers` what it may see. One foreign target refuses the whole request.

mod answers;
mod targets;

pub(super) use answers::sees_in_stream;
pub(super) use targets::Targets;

use crate::api::admission::caller::{WHOLE_CLUSTER, allowed, beyond_limit};
use crate::consensus::cluster::Cluster;
use crate::sessions::KEYS_AT_ONCE;
use interlock_core::{KeyId, KeyRecord, KeyState, SignerId};
use interlock_proto::{Identity, Role, v1};
use interlock_tls::Vouched;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use targets::Target;
use tonic::{Request, Status};

/// Returns the caller, if it has one of the roles, and its limit includes all that the request is about.
pub(super) async fn admit<T: Targets>(
    cluster: &Arc<Cluster>,
    request: &Request<T>,
    roles: &[Role],
) -> Result<Identity, Status> {
    let who = allowed(request.extensions().get(), roles)?;
    if !who.is_limited() {
        return Ok(who);
    }
    let targets = request.get_ref().targets();
    if targets.is_empty() {
        return Ok(who);
    }

    // A refusal is final, so it must not come from a node that lacks the newest keys.
    if T::NEEDS_LEADER {
        cluster.linearizable().await?;
    }
    let team = Team::read(cluster, &who, &targets).await;
    match targets.iter().find_map(|target| team.objection(target)) {
        Some(why) => Err(beyond_limit(&who, &why)),
        None => Ok(who),
    }
}

/// Fails if a team asks for the certificate of a signer that serves another team. The CA checks only the names.
pub(super) async fn may_request(cluster: &Arc<Cluster>, request: &Vouched) -> Result<(), Status> {
    let Vouched { asker, owner, .. } = request;
    if !asker.is_limited() || owner.role != Role::Signer {
        return Ok(());
    }
    match Team::read(cluster, asker, &[])
        .await
        .objection(&Target::Signer { name: &owner.name, is_undo: true })
    {
        Some(why) => Err(beyond_limit(asker, &why)),
        None => Ok(()),
    }
}

/// The state of automatic failover, without the signers of other teams.
pub(super) async fn automation(cluster: &Arc<Cluster>, who: &Identity) -> v1::Automation {
    let mut automation = cluster.automation();
    if !automation.in_maintenance.is_empty()
        && let Some(team) = Team::of(cluster, who).await
    {
        automation.in_maintenance.retain(|signer| team.sees_signer(signer));
    }
    automation
}

/// Whose keys a signer is registered for. Retired keys do not count.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum SignerUse {
    Own,
    Shared,
    Foreign,
    /// It has no key, and its name says that it is for this team.
    Reserved,
    Unused,
}

/// What belongs to a team now.
pub(crate) struct Team {
    who: Identity,
    cluster: Arc<Cluster>,
    pub(crate) keys: BTreeSet<KeyId>,
    /// The keys that have passed to a team by another name, and whether that is this team.
    passed: BTreeMap<String, bool>,
    signers: BTreeMap<SignerId, SignerUse>,
    /// Only those that the request names.
    foreign_public_keys: BTreeSet<Vec<u8>>,
}

impl Team {
    /// `None`: the certificate has no limit.
    pub(crate) async fn of(cluster: &Arc<Cluster>, who: &Identity) -> Option<Self> {
        if who.is_limited() { Some(Self::read(cluster, who, &[]).await) } else { None }
    }

    /// Reads all keys in small steps, because heartbeats and `apply` wait for each step.
    async fn read(cluster: &Arc<Cluster>, who: &Identity, targets: &[Target<'_>]) -> Self {
        let public_keys: BTreeSet<&[u8]> = targets.iter().filter_map(Target::public_key).collect();
        let mut team = Self {
            who: who.clone(),
            cluster: Arc::clone(cluster),
            keys: BTreeSet::new(),
            passed: BTreeMap::new(),
            signers: BTreeMap::new(),
            foreign_public_keys: BTreeSet::new(),
        };

        let mut after = None;
        loop {
            cluster.state.read(|applied| {
                for (key, record) in applied.state.keys_after(after.take()).take(KEYS_AT_ONCE) {
                    team.add(key, record, &public_keys);
                    after = Some(key);
                }
            });
            if after.is_none() {
                return team;
            }
            tokio::task::yield_now().await;
        }
    }

    fn add(&mut self, key: KeyId, record: &KeyRecord, public_keys: &BTreeSet<&[u8]>) {
        let is_own = self.who.covers(record.name_for_teams());
        if record.team_name.is_some() {
            self.passed.insert(record.name.to_string(), is_own);
        }
        if is_own {
            self.keys.insert(key);
        } else if public_keys.contains(record.public_key.as_bytes()) {
            self.foreign_public_keys.insert(record.public_key.as_bytes().to_vec());
        }

        if matches!(record.state, KeyState::Retired { .. }) {
            return;
        }
        let found = if is_own { SignerUse::Own } else { SignerUse::Foreign };
        for signer in record.signers.iter() {
            let known = self.signers.entry(signer.clone()).or_insert(found);
            if *known != found {
                *known = SignerUse::Shared;
            }
        }
    }

    pub(crate) fn has_key(&self, key_id: &[u8]) -> bool {
        key_id.try_into().is_ok_and(|bytes| self.keys.contains(&KeyId(bytes)))
    }

    /// Whether a key with this name belongs to the team, or would if it were added.
    pub(crate) fn has_name(&self, key_name: &str) -> bool {
        self.passed.get(key_name).copied().unwrap_or_else(|| self.who.covers(key_name))
    }

    fn use_of(&self, signer: &str) -> SignerUse {
        let Ok(id) = SignerId::parse(signer) else { return SignerUse::Unused };
        if let Some(known) = self.signers.get(&id) {
            return *known;
        }

        // The names of a key that has passed go with it.
        let key_name = signer.rsplit_once('-').map_or(signer, |(key_name, _)| key_name);
        let is_reserved = self.passed.get(key_name).copied().unwrap_or_else(|| self.who.reserves(signer));
        if is_reserved { SignerUse::Reserved } else { SignerUse::Unused }
    }

    /// Why the team may not touch the target. The text is the same for a foreign key and an unknown one.
    fn objection(&self, target: &Target<'_>) -> Option<String> {
        match *target {
            Target::Cluster => Some(WHOLE_CLUSTER.to_owned()),
            Target::KeyName(name) if self.has_name(name) => None,
            Target::KeyName(name) => Some(format!("key {name:.64} is not one of them")),
            Target::KeyId(key) if self.has_key(key) => None,
            Target::KeyId(_) => Some("none of them has this key ID".to_owned()),
            Target::PublicKey(key) if !self.foreign_public_keys.contains(key) => None,
            Target::PublicKey(_) => Some("another key has this public key".to_owned()),
            Target::Registration(signer) => match self.use_of(signer) {
                SignerUse::Own | SignerUse::Shared | SignerUse::Reserved => None,
                SignerUse::Unused => Some(format!(
                    "signer {signer:.64} has no key, and may be for another team: name it after your key, as in \
                     KEY-a, or ask for a certificate that also has its name"
                )),
                SignerUse::Foreign => Some(format!("signer {signer} has only other keys")),
            },
            Target::Signer { name, is_undo } => match self.use_of(name) {
                SignerUse::Own => None,
                SignerUse::Reserved if is_undo => None,
                SignerUse::Shared => Some(format!("signer {name} has other keys too")),
                SignerUse::Foreign | SignerUse::Reserved | SignerUse::Unused => {
                    Some(format!("signer {name:.64} has none of them"))
                }
            },
        }
    }
}
