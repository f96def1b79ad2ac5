//! Checked conversions between gRPC messages and the types of `core`. Parsing a message can fail, and the error names
//! the field. Creating a message cannot fail.

use crate::positions::{any_position_from_wire, any_position_to_wire};
use crate::v1;
use interlock_core::book::Settings;
use interlock_core::cometbft::{LastApproved, Position as CometbftPosition, Step, Timestamp};
use interlock_core::ethereum::{AttestationMark, BlockMark, EthereumRecord};
use interlock_core::text::TextError;
use interlock_core::{
    Approval, Approved, ClusterId, Denial, Digest, Epoch, HeldShare, Holder, Incarnation, KeyId, KeyRecord,
    KeyState, LogPosition, Position, Refusal, SignerId,
};

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ConversionError {
    #[error("field {field} is missing")]
    Missing { field: &'static str },
    #[error("field {field} has {len} bytes, not {expected}")]
    Length { field: &'static str, len: usize, expected: usize },
    /// This release does not know the value of an enum.
    #[error("field {field} has the unknown value {value}")]
    Unknown { field: &'static str, value: i64 },
    #[error("field {field}: {source}")]
    Text { field: &'static str, source: TextError },
}

pub(crate) fn bytes<const N: usize>(field: &'static str, bytes: &[u8]) -> Result<[u8; N], ConversionError> {
    bytes.try_into().map_err(|_| ConversionError::Length { field, len: bytes.len(), expected: N })
}

pub(crate) fn required<T>(field: &'static str, value: Option<T>) -> Result<T, ConversionError> {
    value.ok_or(ConversionError::Missing { field })
}

pub fn cluster_id(wire: &[u8]) -> Result<ClusterId, ConversionError> {
    bytes("cluster_id", wire).map(ClusterId)
}

pub fn key_id(wire: &[u8]) -> Result<KeyId, ConversionError> {
    bytes("key_id", wire).map(KeyId)
}

pub fn incarnation(wire: &[u8]) -> Result<Incarnation, ConversionError> {
    bytes("incarnation", wire).map(Incarnation)
}

pub fn holder_from_wire(wire: &v1::Holder) -> Result<Holder, ConversionError> {
    let signer = SignerId::parse(&wire.signer)
        .map_err(|source| ConversionError::Text { field: "holder.signer", source })?;
    Ok(Holder { signer, incarnation: incarnation(&wire.incarnation)? })
}

pub fn holder_to_wire(holder: &Holder) -> v1::Holder {
    v1::Holder { signer: holder.signer.to_string(), incarnation: holder.incarnation.0.to_vec() }
}

pub fn lease_to_wire(holder: Option<&Holder>, epoch: Epoch) -> v1::Lease {
    v1::Lease { holder: holder.map(holder_to_wire), epoch: epoch.0 }
}

pub fn position_from_wire(wire: &v1::CometbftPosition) -> Result<CometbftPosition, ConversionError> {
    let step = match v1::Step::try_from(wire.step) {
        Ok(v1::Step::Proposal) => Step::Proposal,
        Ok(v1::Step::Prevote) => Step::Prevote,
        Ok(v1::Step::Precommit) => Step::Precommit,
        Ok(v1::Step::Unspecified) | Err(_) => {
            return Err(ConversionError::Unknown { field: "position.step", value: i64::from(wire.step) });
        }
    };
    Ok(CometbftPosition { height: wire.height, round: wire.round, step })
}

pub fn position_to_wire(position: CometbftPosition) -> v1::CometbftPosition {
    let step = match position.step {
        Step::Proposal => v1::Step::Proposal,
        Step::Prevote => v1::Step::Prevote,
        Step::Precommit => v1::Step::Precommit,
    };
    v1::CometbftPosition { height: position.height, round: position.round, step: step.into() }
}

pub fn timestamp_from_wire(wire: &v1::Timestamp) -> Timestamp {
    Timestamp { seconds: wire.seconds, nanos: wire.nanos }
}

pub fn timestamp_to_wire(timestamp: Timestamp) -> v1::Timestamp {
    v1::Timestamp { seconds: timestamp.seconds, nanos: timestamp.nanos }
}

pub fn approved_from_wire(wire: &v1::Approved) -> Result<Approved, ConversionError> {
    Ok(Approved {
        approval: if wire.repeat { Approval::Repeat } else { Approval::Fresh },
        cluster: cluster_id(&wire.cluster_id)?,
        key: key_id(&wire.key_id)?,
        position: any_position_from_wire(wire.position.as_ref())?,
        payload: Digest(bytes("payload", &wire.payload)?),
        timestamp: wire.timestamp.as_ref().map(timestamp_from_wire),
        epoch: Epoch(wire.epoch),
        at: LogPosition { log_index: wire.log_index, item: 0 },
    })
}

/// Parses an approval that contains only its differences from the previous one.
pub fn approved_alike_from_wire(
    wire: &v1::ApprovedAlike,
    before: Option<&Approved>,
) -> Result<Approved, ConversionError> {
    let approval = if wire.repeat { Approval::Repeat } else { Approval::Fresh };
    let before = required("approved", before)?.clone();
    Ok(Approved { approval, key: key_id(&wire.key_id)?, ..before })
}

pub fn approved_to_wire(approved: &Approved) -> v1::Approved {
    v1::Approved {
        cluster_id: approved.cluster.0.to_vec(),
        key_id: approved.key.0.to_vec(),
        position: Some(any_position_to_wire(approved.position)),
        payload: approved.payload.0.to_vec(),
        timestamp: approved.timestamp.map(timestamp_to_wire),
        epoch: approved.epoch.0,
        log_index: approved.at.log_index,
        repeat: approved.approval == Approval::Repeat,
    }
}

pub fn denied_to_wire(denial: &Denial) -> v1::Denied {
    let rule = denial.rule();
    v1::Denied { rule: rule.number(), rule_name: rule.name().to_owned(), message: denial.to_string() }
}

impl From<v1::Denied> for Refusal {
    fn from(denied: v1::Denied) -> Self {
        Self { rule: denied.rule, message: denied.message }
    }
}

pub fn encoded_bytes<T: prost::Message>(message: &T) -> usize {
    message.encoded_len()
}

pub fn key_to_wire(key: KeyId, record: &KeyRecord) -> v1::Key {
    let (state, state_reason) = (record.state.name().as_str(), state_reason(record));
    let last = record.watermark.cometbft().and_then(|watermark| watermark.last);
    let payload = last.and_then(LastApproved::payload);
    v1::Key {
        key_id: key.0.to_vec(),
        name: record.name.to_string(),
        protocol: record.chain.protocol().to_string(),
        chain_id: record.chain.name().into_owned(),
        public_key: record.public_key.as_bytes().to_vec(),
        state: state.to_owned(),
        state_reason,
        signers: record.signers.iter().map(SignerId::to_string).collect(),
        lease: Some(lease_to_wire(record.holder.as_ref(), record.epoch)),
        primary: record.primary.as_ref().map(|primary| primary.signer.to_string()),
        team_name: record.team_name.as_ref().map(ToString::to_string),
        primary_suspended: matches!(&record.primary, Some(primary) if primary.is_suspended),
        placement: None,
        version: record.version,
        floor_height: record.watermark.floor_height().unwrap_or(0),
        approved: last.map(|last| position_to_wire(last.position)),
        approved_payload: payload.map(|payload| payload.0.to_vec()).unwrap_or_default(),
        max_jump_heights: record.policy.max_jump_heights,
        lock_rule: record.policy.lock_rule,
        marks: record.watermark.marks().map(|(position, payload)| mark_to_wire(position, payload)).collect(),
        window_heights: record.policy.window_heights,
        window_up_to_height: record.window_height,
        reach_height: record.reach_height(),
        lease_ttl_ms: record.policy.lease_ttl_ms,
        automation_paused: record.automation_paused.as_ref().map(ToString::to_string),
        removed_version: record.removed_version,
        // The condition comes from the sessions, not from the record.
        condition: None,
        // These come from the evidence of a restore.
        awaited_signers: Vec::new(),
        unconfirmed_jump: None,
        shared: record.policy.shared,
        starting: record.is_starting,
        skips_wait: record.skips_wait(),
        testnet_run: record.chain.testnet_run().map_or(0, u32::from),
        also_frozen: match &record.state {
            KeyState::Quarantined { frozen, .. } => frozen.as_ref().map(ToString::to_string),
            KeyState::Active | KeyState::Frozen { .. } | KeyState::Retired { .. } => None,
        },
        shares: record.held_shares().map(|(signer, share)| share_to_wire(signer.as_str(), share)).collect(),
    }
}

pub fn share_to_wire(signer: &str, share: HeldShare) -> v1::HeldShare {
    let (threshold, id, public_half) =
        (share.threshold.into(), share.id.into(), share.public_half.0.to_vec());
    v1::HeldShare { signer: signer.to_owned(), threshold, id, public_half }
}

/// No share signs alone, and ids start at 1.
pub fn share_from_wire(wire: &v1::HeldShare) -> Result<HeldShare, ConversionError> {
    let at_least = |field, value: u32, least| {
        let number = u16::try_from(value).ok().filter(|number| *number >= least);
        number.ok_or(ConversionError::Unknown { field, value: value.into() })
    };
    Ok(HeldShare {
        threshold: at_least("share.threshold", wire.threshold, 2)?,
        id: at_least("share.id", wire.id, 1)?,
        public_half: Digest(bytes("share.public_half", &wire.public_half)?),
    })
}

/// Parses the newest block and attestation of an Ethereum key. Such a key has no floor and no window.
/// Positions of other protocols are an error.
pub fn ethereum_record_from_wire(key: &v1::Key) -> Result<EthereumRecord, ConversionError> {
    let mut record = EthereumRecord::default();
    for mark in &key.marks {
        let signing_root = mark.payload.as_deref().map(|root| bytes("marks.payload", root).map(Digest));
        let signing_root = signing_root.transpose()?;
        match any_position_from_wire(mark.position.as_ref())? {
            Position::EthereumBlock { slot } => record.block = Some(BlockMark { slot, signing_root }),
            Position::EthereumAttestation { source_epoch, target_epoch } => {
                record.attestation = Some(AttestationMark { source_epoch, target_epoch, signing_root });
            }
            _ => return Err(ConversionError::Missing { field: "marks.position of an Ethereum key" }),
        }
    }
    Ok(record)
}

pub fn automation_to_wire(settings: &Settings) -> v1::Automation {
    let paused = settings.automation_paused().map(ToString::to_string);
    let in_maintenance = settings.in_maintenance().iter().map(SignerId::to_string).collect();
    v1::Automation { paused, version: settings.automation_version(), in_maintenance }
}

/// The API has the note of a freeze in its reason. `key freeze-all` and `key export` look for it there.
fn state_reason(record: &KeyRecord) -> String {
    match &record.state {
        KeyState::Active => String::new(),
        KeyState::Frozen { reason } => interlock_core::Freeze::of(reason, &record.freeze_note).to_text(),
        KeyState::Quarantined { reason, .. } | KeyState::Retired { reason } => reason.to_string(),
    }
}

fn mark_to_wire(position: Position, payload: Option<Digest>) -> v1::Mark {
    v1::Mark {
        position: Some(any_position_to_wire(position)),
        payload: payload.map(|payload| payload.0.to_vec()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_approval_survives_the_wire() {
        let approved = Approved {
            approval: Approval::Repeat,
            cluster: ClusterId([3; 16]),
            key: KeyId([4; 32]),
            position: Position::Cometbft(CometbftPosition { height: 7, round: 1, step: Step::Prevote }),
            payload: Digest([2; 32]),
            timestamp: Some(Timestamp { seconds: -5, nanos: 6 }),
            epoch: Epoch(9),
            at: LogPosition { log_index: 12, item: 0 },
        };
        assert_eq!(approved_from_wire(&approved_to_wire(&approved)).unwrap(), approved);
        let alike = v1::ApprovedAlike { key_id: vec![5; 32], repeat: false };
        let other = Approved { approval: Approval::Fresh, key: KeyId([5; 32]), ..approved.clone() };
        assert_eq!(approved_alike_from_wire(&alike, Some(&approved)), Ok(other));
        assert!(approved_alike_from_wire(&alike, None).is_err(), "it says nothing by itself");
    }
}
