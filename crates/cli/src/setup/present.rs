//! What a guard cluster knows that a new machine needs: from the running cluster, or from its backup.

use crate::error::CliError;
use crate::operator::{OperatorArgs, connect};
use interlock_client::KeyState;
use interlock_core::{ClusterId, Protocol, StateName};
use interlock_disk::RealDisk;
use interlock_node::{Backup, RevocationList, Revocations, Roster, RosterMember};
use interlock_proto::v1;
use std::collections::BTreeSet;
use std::path::Path;

/// A guard node or signer counts as lost if it was unreachable for this long.
const LOST_AFTER_MS: u64 = 2_000;

#[derive(Default)]
pub(super) struct Present {
    /// `None`: the cluster is down, and a restore gives it a new ID.
    pub(super) cluster: Option<ClusterId>,
    pub(super) roster: Roster,
    pub(super) highest_id: u64,
    /// The IDs of guard nodes and the names of signers that answer.
    pub(super) running: BTreeSet<String>,
    /// The keys that need a `[[key]]` section on their signers.
    pub(super) keys: Vec<PresentKey>,
}

pub(super) struct PresentKey {
    pub(super) name: String,
    pub(super) signers: Vec<String>,
    /// The threshold of each share. With two or more, the key is split.
    pub(super) thresholds: Vec<u32>,
}

impl Present {
    pub(super) async fn of_cluster(operator: &OperatorArgs) -> Result<Self, CliError> {
        let client = connect(operator)?;
        let members = client.members().await?;
        let mut running = BTreeSet::new();
        let mut revoked = Revocations::default();
        for node in client.node_status().await.into_iter().filter_map(|report| report.status.ok()) {
            running.insert(node.node_id.to_string());
            let signers = node.signers.into_iter().filter(|signer| signer.silent_ms < LOST_AFTER_MS);
            running.extend(signers.map(|signer| signer.signer));
            for list in node.revocation_lists {
                let known: &mut RevocationList = revoked.0.entry(list.authority).or_default();
                known.serials.extend(list.serials.into_iter().chain(list.missing_serials));
            }
        }
        let member = |member: v1::Member| RosterMember {
            id: member.node_id,
            is_voter: member.role() == v1::MemberRole::Voter,
            peer_address: member.peer_address,
            client_address: member.client_address,
        };
        let mut keys = client.list_keys().await?.keys;
        keys.retain(|key| KeyState::from(key) != KeyState::Retired && key.lease_ttl_ms.is_none());
        keys.retain(|key| key.protocol != Protocol::Ethereum.name());
        let key = |key: v1::Key| PresentKey {
            thresholds: key.shares.iter().map(|share| share.threshold).collect(),
            name: key.name,
            signers: key.signers,
        };
        Ok(Self {
            cluster: Some(interlock_proto::cluster_id(&members.cluster_id)?),
            highest_id: members.highest_id,
            roster: Roster {
                members: Some(members.members.into_iter().map(member).collect()),
                revocations: (!revoked.0.is_empty()).then_some(revoked),
            },
            running,
            keys: keys.into_iter().map(key).collect(),
        })
    }

    pub(super) fn of_backup(file: &Path) -> Result<Self, CliError> {
        let backup = Backup::read(&RealDisk, file).map_err(|error| CliError::backup(file, error))?;
        let records = backup.state.keys().map(|(_, key)| key);
        let keys = records
            .filter(|key| key.state.name() != StateName::Retired && key.policy.lease_ttl_ms.is_none())
            .filter(|key| key.chain.protocol() != Protocol::Ethereum)
            .map(|key| PresentKey {
                name: key.name.to_string(),
                signers: key.signers.iter().map(ToString::to_string).collect(),
                thresholds: key.held_shares().map(|(_, share)| share.threshold.into()).collect(),
            });
        Ok(Self { keys: keys.collect(), roster: backup.label.roster, ..Self::default() })
    }

    pub(super) fn members(&self) -> impl Iterator<Item = &RosterMember> {
        self.roster.members.iter().flatten()
    }
}
