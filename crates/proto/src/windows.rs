//! Converts windows between gRPC messages and the types of `core`: the record at the start of a window, and the
//! returned one.
//!
//! Both directions are lossless: a holder that gives its window back returns the original record, raised by its own
//! approvals. A missing part is an error, and never means "nothing approved" (S6).

use crate::claims::{policy_from_wire, policy_to_wire};
use crate::convert::{
    ConversionError, bytes, cluster_id, holder_from_wire, holder_to_wire, key_id, position_from_wire,
    position_to_wire, required, timestamp_from_wire, timestamp_to_wire,
};
use crate::positions::{generic_from_wire, generic_to_wire, tezos_from_wire, tezos_to_wire};
use crate::v1;
use interlock_core::cometbft::{BlockVote, CometbftRecord, Content, LastApproved, Lock, Locker};
use interlock_core::generic::{GenericMark, GenericRecord};
use interlock_core::tezos::{Kind, LevelRound, Position as TezosPosition, TezosMark, TezosRecord};
use interlock_core::{Digest, Epoch, LogPosition, NodeName, Reserved, Watermark};

pub fn reserved_from_wire(wire: &v1::Reserved) -> Result<Reserved, ConversionError> {
    Ok(Reserved {
        cluster: cluster_id(&wire.cluster_id)?,
        key: key_id(&wire.key_id)?,
        epoch: Epoch(wire.epoch),
        up_to_height: wire.up_to_height,
        watermark: watermark_from_wire(wire.watermark.as_ref())?,
        policy: policy_from_wire(wire.policy.as_ref())?,
        at: LogPosition { log_index: wire.log_index, item: 0 },
        repeat: wire.repeat,
        holder: holder_from_wire(required("holder", wire.holder.as_ref())?)?,
    })
}

pub fn reserved_to_wire(reserved: &Reserved) -> v1::Reserved {
    v1::Reserved {
        cluster_id: reserved.cluster.0.to_vec(),
        key_id: reserved.key.0.to_vec(),
        holder: Some(holder_to_wire(&reserved.holder)),
        epoch: reserved.epoch.0,
        up_to_height: reserved.up_to_height,
        watermark: Some(watermark_to_wire(&reserved.watermark)),
        policy: Some(policy_to_wire(reserved.policy)),
        log_index: reserved.at.log_index,
        repeat: reserved.repeat,
    }
}

pub fn watermark_from_wire(wire: Option<&v1::Watermark>) -> Result<Watermark, ConversionError> {
    use v1::watermark::Kind;
    Ok(match required("watermark", wire.and_then(|wire| wire.kind.as_ref()))? {
        Kind::Cometbft(record) => Watermark::Cometbft(cometbft(record)?),
        Kind::Tezos(record) => Watermark::Tezos(tezos(record)?),
        Kind::Generic(record) => Watermark::Generic(generic(record)?),
    })
}

/// Converts a record to its message. An Ethereum key has no windows, so its record becomes an empty message, which no
/// reader accepts.
pub fn watermark_to_wire(watermark: &Watermark) -> v1::Watermark {
    use v1::watermark::Kind;
    let kind = match watermark {
        Watermark::Cometbft(record) => Some(Kind::Cometbft(cometbft_to_wire(record))),
        Watermark::Tezos(record) => Some(Kind::Tezos(tezos_record_to_wire(record))),
        Watermark::Generic(record) => Some(Kind::Generic(generic_record_to_wire(record))),
        Watermark::Ethereum(_) => None,
    };
    v1::Watermark { kind }
}

fn cometbft(wire: &v1::CometbftWatermark) -> Result<CometbftRecord, ConversionError> {
    use v1::cometbft_watermark::{Locked, Newest, Voted};
    let last = match required("watermark.newest", wire.newest.as_ref())? {
        Newest::NoApproval(v1::Nothing {}) => None,
        Newest::Approval(approval) => Some(last_approved(approval)?),
    };
    let lock = match required("watermark.locked", wire.locked.as_ref())? {
        Locked::NoLock(v1::Nothing {}) => None,
        Locked::Lock(lock) => Some(locked(lock)?),
    };
    let vote = match required("watermark.voted", wire.voted.as_ref())? {
        Voted::NoVote(v1::Nothing {}) => None,
        Voted::Vote(vote) => Some(BlockVote {
            height: vote.height,
            block: Digest(bytes("watermark.vote.block", &vote.block)?),
        }),
    };
    let floor_height = required("watermark.floor_height", wire.floor_height)?;
    Ok(CometbftRecord { floor_height, last, lock, vote })
}

fn last_approved(wire: &v1::CometbftApproval) -> Result<LastApproved, ConversionError> {
    let position = position_from_wire(required("watermark.position", wire.position.as_ref())?)?;
    let content = match (&wire.payload, &wire.timestamp) {
        (None, None) => None,
        (payload, timestamp) => Some(Content {
            payload: Digest(bytes("watermark.payload", required("watermark.payload", payload.as_ref())?)?),
            timestamp: timestamp_from_wire(required("watermark.timestamp", timestamp.as_ref())?),
        }),
    };
    Ok(LastApproved { position, content, pending: None })
}

fn locked(wire: &v1::CometbftLock) -> Result<Lock, ConversionError> {
    let by = match (wire.epoch, &wire.node) {
        (None, None) => None,
        (epoch, node) => {
            let node = NodeName::parse(required("watermark.lock.node", node.as_ref())?)
                .map_err(|source| ConversionError::Text { field: "watermark.lock.node", source })?;
            Some(Locker { epoch: Epoch(required("watermark.lock.epoch", epoch)?), node })
        }
    };
    Ok(Lock { height: wire.height, block: Digest(bytes("watermark.lock.block", &wire.block)?), by })
}

fn cometbft_to_wire(record: &CometbftRecord) -> v1::CometbftWatermark {
    use v1::cometbft_watermark::{Locked, Newest, Voted};
    let newest = record.last.map_or(Newest::NoApproval(v1::Nothing {}), |last| {
        Newest::Approval(v1::CometbftApproval {
            position: Some(position_to_wire(last.position)),
            payload: last.content.map(|content| content.payload.0.to_vec()),
            timestamp: last.content.map(|content| timestamp_to_wire(content.timestamp)),
        })
    });
    let locked = record.lock.as_ref().map_or(Locked::NoLock(v1::Nothing {}), |lock| {
        Locked::Lock(v1::CometbftLock {
            height: lock.height,
            block: lock.block.0.to_vec(),
            epoch: lock.by.as_ref().map(|by| by.epoch.0),
            node: lock.by.as_ref().map(|by| by.node.to_string()),
        })
    });
    let voted = record.vote.map_or(Voted::NoVote(v1::Nothing {}), |vote| {
        Voted::Vote(v1::CometbftVote { height: vote.height, block: vote.block.0.to_vec() })
    });
    v1::CometbftWatermark {
        floor_height: Some(record.floor_height),
        newest: Some(newest),
        locked: Some(locked),
        voted: Some(voted),
    }
}

fn payload_of(wire: Option<&Vec<u8>>) -> Result<Option<Digest>, ConversionError> {
    wire.map(|payload| bytes("watermark.payload", payload).map(Digest)).transpose()
}

fn tezos(wire: &v1::TezosWatermark) -> Result<TezosRecord, ConversionError> {
    use v1::tezos_watermark::Floor;
    let floor_level = match required("watermark.floor", wire.floor.as_ref())? {
        Floor::FloorLevel(level) => Some(*level),
        Floor::NoFloor(v1::Nothing {}) => None,
    };
    let mut record = TezosRecord { floor_level, block: None, preattestation: None, attestation: None };
    for approval in &wire.newest {
        let position = tezos_from_wire(required("watermark.position", approval.position.as_ref())?)?;
        let TezosPosition { kind, level, round } = position;
        let newest = match kind {
            Kind::Block => &mut record.block,
            Kind::Preattestation => &mut record.preattestation,
            Kind::Attestation => &mut record.attestation,
        };
        let payload = payload_of(approval.payload.as_ref())?;
        let twice = newest.replace(TezosMark { at: LevelRound { level, round }, payload });
        if twice.is_some() {
            return Err(ConversionError::Unknown { field: "watermark.newest", value: kind as i64 });
        }
    }
    Ok(record)
}

fn tezos_record_to_wire(record: &TezosRecord) -> v1::TezosWatermark {
    use v1::tezos_watermark::Floor;
    let floor = record.floor_level.map_or(Floor::NoFloor(v1::Nothing {}), Floor::FloorLevel);
    let marks = [
        (Kind::Block, record.block),
        (Kind::Preattestation, record.preattestation),
        (Kind::Attestation, record.attestation),
    ];
    let newest = marks.into_iter().filter_map(|(kind, mark)| {
        let TezosMark { at: LevelRound { level, round }, payload } = mark?;
        let position = Some(tezos_to_wire(TezosPosition { kind, level, round }));
        Some(v1::TezosApproval { position, payload: payload.map(|payload| payload.0.to_vec()) })
    });
    v1::TezosWatermark { floor: Some(floor), newest: newest.collect() }
}

fn generic(wire: &v1::GenericWatermark) -> Result<GenericRecord, ConversionError> {
    use v1::generic_watermark::{Floor, Newest};
    let floor_height = match required("watermark.floor", wire.floor.as_ref())? {
        Floor::FloorHeight(height) => Some(*height),
        Floor::NoFloor(v1::Nothing {}) => None,
    };
    let newest = match required("watermark.newest", wire.newest.as_ref())? {
        Newest::NoApproval(v1::Nothing {}) => None,
        Newest::Approval(approval) => Some(GenericMark {
            position: generic_from_wire(required("watermark.position", approval.position.as_ref())?),
            payload: payload_of(approval.payload.as_ref())?,
        }),
    };
    Ok(GenericRecord { floor_height, newest })
}

fn generic_record_to_wire(record: &GenericRecord) -> v1::GenericWatermark {
    use v1::generic_watermark::{Floor, Newest};
    let floor = record.floor_height.map_or(Floor::NoFloor(v1::Nothing {}), Floor::FloorHeight);
    let newest = record.newest.map_or(Newest::NoApproval(v1::Nothing {}), |mark| {
        let position = Some(generic_to_wire(mark.position));
        let payload = mark.payload.map(|payload| payload.0.to_vec());
        Newest::Approval(v1::GenericApproval { position, payload })
    });
    v1::GenericWatermark { floor: Some(floor), newest: Some(newest) }
}

#[cfg(test)]
#[path = "windows_tests.rs"]
mod tests;
