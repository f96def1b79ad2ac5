//! Conversions of what witnesses report.

use crate::convert::{bytes, key_id, required};
use crate::health::{from_wire, to_wire};
use crate::holder_signature::SIGNATURE_BYTES_MAX;
use crate::{ConversionError, position_from_wire, timestamp_from_wire, timestamp_to_wire, v1};
use interlock_core::Digest;
use interlock_core::cometbft::Content;
use interlock_core::events::{Absence, EpochClock, EpochNote, Proposal, ValidatorDuties};
use interlock_core::witness::{Block, Outcome, Sighting};
use interlock_health::{Standing, WatchedNode, one_line};

/// Most votes, blocks or keys of one `Witness` call.
pub const WITNESSED_MAX: usize = 1000;
const SIGN_BYTES_MAX: usize = 512;

/// Only the leader says that a signature is foreign.
const OUTCOMES: [(Outcome, v1::BlockOutcome); 4] = [
    (Outcome::NotInSet, v1::BlockOutcome::NotInSet),
    (Outcome::Missed, v1::BlockOutcome::Missed),
    (Outcome::NotIncluded, v1::BlockOutcome::NotIncluded),
    (Outcome::Signed, v1::BlockOutcome::Signed),
];
const STANDINGS: [(Standing, v1::Standing); 4] = [
    (Standing::InSet, v1::Standing::InSet),
    (Standing::NotInSet, v1::Standing::NotInSet),
    (Standing::Jailed, v1::Standing::Jailed),
    (Standing::Tombstoned, v1::Standing::Tombstoned),
];
const ATTESTATIONS: [(Option<Absence>, v1::AttestationOutcome); 4] = [
    (None, v1::AttestationOutcome::Made),
    (Some(Absence::Missed), v1::AttestationOutcome::Missed),
    (Some(Absence::Pending), v1::AttestationOutcome::Pending),
    (Some(Absence::Exited), v1::AttestationOutcome::Exited),
];
const VALIDATOR_STANDINGS: [(Standing, v1::Standing); 5] = [
    (Standing::Pending, v1::Standing::Pending),
    (Standing::Active, v1::Standing::Active),
    (Standing::Exiting, v1::Standing::Exiting),
    (Standing::Exited, v1::Standing::Exited),
    (Standing::Slashed, v1::Standing::Slashed),
];

/// `None`: only a later release knows its outcome.
pub fn block_from_wire(wire: &v1::SeenBlock) -> Option<Block> {
    let outcome = match (from_wire(&OUTCOMES, wire.outcome)?, wire.standing.map(standing_from_wire)) {
        (Outcome::NotInSet, Some(Some(Standing::Jailed | Standing::Tombstoned))) => Outcome::Jailed,
        (Outcome::NotInSet, Some(None)) => Outcome::Unexplained,
        (outcome, _) => outcome,
    };
    Some(Block { height: wire.height, unix_seconds: wire.unix_seconds, outcome })
}

pub fn standing_from_wire(wire: i32) -> Option<Standing> {
    from_wire(&STANDINGS, wire)
}

/// Only for the standings of Ethereum.
pub fn validator_standing_from_wire(wire: i32) -> Option<Standing> {
    from_wire(&VALIDATOR_STANDINGS, wire)
}

pub fn validator_standing_to_wire(standing: Standing) -> i32 {
    to_wire(&VALIDATOR_STANDINGS, Some(standing))
}

pub fn epoch_to_wire(note: &EpochNote) -> v1::EpochReport {
    let duties = |duties: &ValidatorDuties| {
        let slots =
            |is_made| duties.proposals.iter().filter(move |it| it.is_made == is_made).map(|it| it.slot);
        v1::ValidatorDuties {
            key_id: duties.key.0.to_vec(),
            attestation: to_wire(&ATTESTATIONS, Some(duties.absence)),
            proposed_slots: slots(true).collect(),
            missed_slots: slots(false).collect(),
        }
    };
    let EpochClock { genesis_seconds, epoch_ms, slots_per_epoch } = note.clock;
    v1::EpochReport {
        epoch: note.epoch,
        genesis_seconds,
        epoch_ms,
        slots_per_epoch,
        has_proposals: note.has_proposals,
        validators: note.validators.iter().map(duties).collect(),
    }
}

/// Leaves out a validator whose outcome only a later release knows.
pub fn epoch_from_wire(wire: &v1::EpochReport) -> Result<EpochNote, ConversionError> {
    let &v1::EpochReport { epoch, genesis_seconds, epoch_ms, slots_per_epoch, has_proposals, .. } = wire;
    let mut validators = Vec::new();
    for duties in &wire.validators {
        let Some(absence) = from_wire(&ATTESTATIONS, duties.attestation) else { continue };
        let made = duties.proposed_slots.iter().map(|&slot| Proposal { slot, is_made: true });
        let missed = duties.missed_slots.iter().map(|&slot| Proposal { slot, is_made: false });
        let proposals = made.chain(missed).collect();
        validators.push(ValidatorDuties { key: key_id(&duties.key_id)?, absence, proposals });
    }
    let clock = EpochClock { genesis_seconds, epoch_ms, slots_per_epoch };
    Ok(EpochNote { clock, epoch, has_proposals, validators })
}

pub fn watched_node_from_wire(signer: &str, wire: &v1::WatchedNode) -> WatchedNode {
    WatchedNode {
        signer: signer.to_owned(),
        name: one_line(&wire.name),
        height: wire.height,
        has_live_votes: wire.live_votes,
        error: wire.error.as_deref().map(one_line),
        votes_error: wire.votes_error.as_deref().map(one_line),
        has_key_file: wire.has_key_file,
        is_far: wire.is_far,
        is_essential: wire.is_essential,
    }
}

pub fn watched_node_to_wire(node: &WatchedNode) -> v1::WatchedNode {
    let WatchedNode {
        signer,
        name,
        height,
        has_live_votes,
        error,
        votes_error,
        has_key_file,
        is_far,
        is_essential,
    } = node.clone();
    v1::WatchedNode {
        signer,
        name,
        height,
        live_votes: has_live_votes,
        error,
        votes_error,
        has_key_file,
        is_far,
        is_essential,
    }
}

pub fn content_to_wire(content: Content) -> v1::VoteContent {
    v1::VoteContent {
        payload: content.payload.0.to_vec(),
        timestamp: Some(timestamp_to_wire(content.timestamp)),
    }
}

/// A field that is too long for the audit trail is an error.
pub fn sighting_from_wire(wire: &v1::SeenVote) -> Result<Sighting, ConversionError> {
    let content = |wire: &v1::VoteContent| {
        let timestamp = timestamp_from_wire(required("vote.timestamp", wire.timestamp.as_ref())?);
        Ok(Content { payload: Digest(bytes("vote.payload", &wire.payload)?), timestamp })
    };
    for (field, len, expected) in [
        ("vote.sign_bytes", wire.sign_bytes.len(), SIGN_BYTES_MAX),
        ("vote.signature", wire.signature.len(), SIGNATURE_BYTES_MAX),
    ] {
        if len > expected {
            return Err(ConversionError::Length { field, len, expected });
        }
    }
    Ok(Sighting {
        position: position_from_wire(required("vote.position", wire.position.as_ref())?)?,
        content: content(required("vote.content", wire.content.as_ref())?)?,
        own: wire.own.as_ref().map(content).transpose()?,
    })
}
