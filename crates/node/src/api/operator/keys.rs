//! Converts an operator's request about one key to a command. Nothing is decided here. If a field is missing, the error
//! names it.

use crate::api::request::{invalid, reason};
use interlock_core::command::{AddKey, OldCluster};
use interlock_core::{
    Action, ChainIdentity, ClusterId, Command, Digest, KeyName, Policy, PublicKey, Reason, SignerId,
};
use interlock_proto::{Identity, claim_from_wire, cluster_id, key_id, policy_from_wire, v1};
use tonic::Status;

/// Four times as many as one key can have: one command can lift keys with different signers.
const LOST_SIGNERS_MAX: usize = 64;

pub(super) trait KeyChange {
    fn parse(&self, who: &Identity, cluster: ClusterId) -> Result<Command, Status>;
}

fn command(cluster: ClusterId, key: &[u8], action: Action) -> Result<Command, Status> {
    Ok(Command { cluster, key: key_id(key)?, action })
}

/// The cluster that a statement about the old cluster is for. The rules refuse a command for another cluster (R2).
fn addressed(named: Option<&[u8]>, ours: ClusterId) -> Result<ClusterId, Status> {
    Ok(named.map_or(Ok(ours), cluster_id)?)
}

impl KeyChange for v1::AddKeyRequest {
    fn parse(&self, _: &Identity, cluster: ClusterId) -> Result<Command, Status> {
        let chain = chain(&self.protocol, &self.chain_id, self.testnet_run)?;
        let defaults = Policy::of(chain.protocol());
        let add = AddKey {
            name: KeyName::parse(&self.name).map_err(invalid)?,
            chain,
            public_key: PublicKey::new(&self.public_key).map_err(invalid)?,
            signers: signers(&self.signers)?,
            claim: claim_from_wire(self.claim.as_ref())?,
            policy: Policy {
                max_jump_heights: self.max_jump_heights.unwrap_or(defaults.max_jump_heights),
                lock_rule: self.lock_rule.unwrap_or(defaults.lock_rule),
                window_heights: self.window_heights.unwrap_or(defaults.window_heights),
                lease_ttl_ms: self.lease_ttl_ms,
                shared: self.shared,
            },
            removed_version: self.removed_version,
            old_cluster: match (self.never_in_old_cluster, self.covers_old_cluster) {
                (true, _) if self.cluster_id.is_some() => Some(OldCluster::NeverNamed),
                (true, _) => Some(OldCluster::Never),
                (false, true) => Some(OldCluster::Covered),
                (false, false) => None,
            },
        };
        Ok(add.into_command(addressed(self.cluster_id.as_deref(), cluster)?))
    }
}

impl KeyChange for v1::SetPolicyRequest {
    fn parse(&self, who: &Identity, cluster: ClusterId) -> Result<Command, Status> {
        let policy = policy_from_wire(self.policy.as_ref())?;
        let (expected_version, reason) = (self.expected_version, reason(who, &self.reason)?);
        command(cluster, &self.key_id, Action::SetPolicy { expected_version, policy, reason })
    }
}

impl KeyChange for v1::SetSignersRequest {
    fn parse(&self, who: &Identity, cluster: ClusterId) -> Result<Command, Status> {
        let signers = signers(&self.signers)?;
        let (expected_version, reason) = (self.expected_version, reason(who, &self.reason)?);
        command(cluster, &self.key_id, Action::SetSigners { expected_version, signers, reason })
    }
}

impl KeyChange for v1::SetPrimaryRequest {
    fn parse(&self, who: &Identity, cluster: ClusterId) -> Result<Command, Status> {
        let signer = signers(self.signer.as_slice())?.pop();
        let (expected_version, reason) = (self.expected_version, reason(who, &self.reason)?);
        command(cluster, &self.key_id, Action::SetPrimary { expected_version, signer, reason })
    }
}

impl KeyChange for v1::SetTeamRequest {
    fn parse(&self, who: &Identity, cluster: ClusterId) -> Result<Command, Status> {
        let team_name = KeyName::parse(&self.team_name).map_err(invalid)?;
        let (expected_version, reason) = (self.expected_version, reason(who, &self.reason)?);
        command(cluster, &self.key_id, Action::SetTeam { expected_version, team_name, reason })
    }
}

impl KeyChange for v1::ImportClaimRequest {
    fn parse(&self, who: &Identity, cluster: ClusterId) -> Result<Command, Status> {
        let claim = claim_from_wire(self.claim.as_ref())?;
        let (expected_version, jump_confirmed) = (self.expected_version, self.jump_confirmed);
        let reason = reason(who, &self.reason)?;
        let action = Action::Import { expected_version, claim, jump_confirmed, reason };
        command(cluster, &self.key_id, action)
    }
}

impl KeyChange for v1::LiftQuarantineRequest {
    fn parse(&self, who: &Identity, cluster: ClusterId) -> Result<Command, Status> {
        let (expected_version, attestation) = (self.expected_version, reason(who, &self.attestation)?);
        let (never_in_old_cluster, lost_signers) = (self.never_in_old_cluster, signers(&self.lost_signers)?);
        if lost_signers.len() > LOST_SIGNERS_MAX || (!lost_signers.is_empty() && self.cluster_id.is_none()) {
            return Err(Status::invalid_argument(format!(
                "lost_signers: give at most {LOST_SIGNERS_MAX}, together with the cluster_id of this cluster"
            )));
        }
        let action =
            Action::LiftQuarantine { expected_version, attestation, never_in_old_cluster, lost_signers };
        command(addressed(self.cluster_id.as_deref(), cluster)?, &self.key_id, action)
    }
}

/// For a freeze or a failover, which must also work with the long text of an alert. Only a missing reason is an error.
pub(super) fn protective_reason(who: &Identity, text: &str) -> Result<Reason, Status> {
    if text.trim().is_empty() { reason(who, text) } else { Ok(Reason::lossy(&format!("{who}: {text}"))) }
}

/// The API has the note of `key freeze-all` in the reason.
pub(super) fn freeze(expected_version: u64, text: Reason) -> Action {
    let interlock_core::Freeze { reason, note } = interlock_core::Freeze::from_text(&text);
    Action::Freeze { expected_version, reason, note }
}

/// Changes that contain only a reason.
pub(super) fn state_change(
    request: &v1::FreezeKeyRequest,
    who: &Identity,
    cluster: ClusterId,
    action: fn(u64, Reason) -> Action,
) -> Result<Command, Status> {
    let action = match action(request.expected_version, protective_reason(who, &request.reason)?) {
        freeze @ Action::Freeze { .. } => freeze,
        _ => action(request.expected_version, reason(who, &request.reason)?),
    };
    command(cluster, &request.key_id, action)
}

fn chain(protocol: &str, name: &str, testnet_run: u32) -> Result<ChainIdentity, Status> {
    let chain_id = || name.parse().map_err(invalid);
    if let Some(run) = std::num::NonZeroU32::new(testnet_run) {
        return match protocol {
            "cometbft-testnet" => Ok(ChainIdentity::Testnet { chain_id: chain_id()?, run }),
            _ => Err(Status::invalid_argument("testnet_run needs the protocol \"cometbft-testnet\"")),
        };
    }
    Ok(match protocol {
        "cometbft" => ChainIdentity::Cometbft(chain_id()?),
        "ethereum" => ChainIdentity::Ethereum { genesis_validators_root: root(name)? },
        "tezos" => ChainIdentity::Tezos(chain_id()?),
        "generic" => ChainIdentity::Generic(chain_id()?),
        _ => {
            return Err(Status::invalid_argument(format!(
                "protocol {protocol:?} is not known: use \"cometbft\", \"ethereum\", \"tezos\" or \"generic\""
            )));
        }
    })
}

fn root(hex: &str) -> Result<Digest, Status> {
    if hex.len() != 64 || !hex.bytes().all(|digit| matches!(digit, b'0'..=b'9' | b'a'..=b'f')) {
        let text = format!("genesis validators root {hex:?} is not 64 lower-case hex digits");
        return Err(Status::invalid_argument(text));
    }
    let byte = |at: usize| u8::from_str_radix(&hex[2 * at..2 * at + 2], 16).expect("these are hex digits");
    Ok(Digest(std::array::from_fn(byte)))
}

fn signers(names: &[String]) -> Result<Vec<SignerId>, Status> {
    names.iter().map(|name| SignerId::parse(name).map_err(invalid)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use interlock_core::Claim;
    use interlock_core::cometbft::CometbftClaim;
    use interlock_proto::{Role, claim_to_wire};

    fn add() -> v1::AddKeyRequest {
        v1::AddKeyRequest {
            name: "val".into(),
            protocol: "cometbft".into(),
            chain_id: "c".into(),
            public_key: vec![1; 32],
            signers: vec!["alpha".into()],
            claim: Some(claim_to_wire(&Claim::Cometbft(CometbftClaim::floor(7)))),
            ..v1::AddKeyRequest::default()
        }
    }

    fn message(request: &v1::AddKeyRequest) -> String {
        let who = Identity::new("ops", Role::Operator).unwrap();
        request.parse(&who, ClusterId([1; 16])).unwrap_err().message().to_owned()
    }

    #[test]
    fn a_key_is_never_added_without_a_claim() {
        assert_eq!(message(&v1::AddKeyRequest { claim: None, ..add() }), "field claim is missing");
        let empty = Some(v1::Claim::default());
        assert_eq!(message(&v1::AddKeyRequest { claim: empty, ..add() }), "field claim is missing");
    }

    #[test]
    fn chains_are_told_apart_by_their_protocol() {
        assert!(message(&v1::AddKeyRequest { protocol: "solana".into(), ..add() }).contains("\"tezos\""));
        let ethereum =
            |root: &str| v1::AddKeyRequest { protocol: "ethereum".into(), chain_id: root.into(), ..add() };
        for wrong in ["", "4b", &"4B".repeat(32), &"zz".repeat(32)] {
            assert!(message(&ethereum(wrong)).contains("64 lower-case hex digits"), "{wrong}");
        }
        let who = Identity::new("ops", Role::Operator).unwrap();
        let command = ethereum(&"4b".repeat(32)).parse(&who, ClusterId([1; 16])).unwrap();
        let Action::AddKey(add) = command.action else { panic!("another action") };
        assert_eq!(add.chain, ChainIdentity::Ethereum { genesis_validators_root: Digest([0x4b; 32]) });
    }
}
