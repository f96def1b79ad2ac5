//! The types of requests in Web3Signer's API. Each type has the place and the structure of its message, and the domain
//! of its signature.

use super::containers as c;
use super::signing_root::Purpose;
use super::ssz::{Kind, Path};

#[derive(Debug)]
pub(super) struct Form {
    /// Value of `type`.
    pub(super) name: &'static str,
    pub(super) field: &'static str,
    pub(super) shape: Shape,
    pub(super) purpose: Purpose,
    pub(super) version: Version,
    pub(super) danger: Danger,
}

/// The structure of the field with the message.
#[derive(Debug)]
pub(super) enum Shape {
    Plain(&'static Kind),
    /// A `version`, and depending on it a whole `block` or a `block_header`.
    Block,
    /// The message itself, or `data` next to a `version`.
    Aggregate,
    /// `data` next to the `version` GLOAS, or the message itself.
    SinceGloas(&'static Kind),
}

/// Which fork version is part of the domain.
#[derive(Debug)]
pub(super) enum Version {
    AtSlot(Path),
    AtEpoch(Path),
    /// Since Deneb, the version of Capella. Before Deneb, the version of the fork at this epoch (EIP-7044).
    OfExit(Path),
    /// The first version of the network, without the network itself. The signature is valid on every fork.
    Genesis,
    /// The version that the message states, without the network itself.
    Stated(Path),
}

/// What a signature can cost.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Danger {
    None,
    /// Two blocks for one slot cause slashing.
    Block,
    /// Two votes for one target cause slashing, and so does a vote that surrounds another.
    Attestation,
    Exit,
    Deposit,
    /// The validator's fees go to the address at this path.
    Fees(Path),
}

impl Danger {
    /// The path of the value that a check needs; empty if there is none.
    pub(super) fn path(&self) -> Path {
        match self {
            Self::Attestation => &["source", "epoch"],
            Self::Deposit => &["withdrawal_credentials"],
            Self::Fees(path) => path,
            Self::None | Self::Block | Self::Exit => &[],
        }
    }
}

const fn harmless(
    name: &'static str,
    field: &'static str,
    shape: Shape,
    purpose: Purpose,
    version: Version,
) -> Form {
    Form { name, field, shape, purpose, version, danger: Danger::None }
}

use Shape::{Plain, SinceGloas};
use Version::{AtEpoch, AtSlot, Genesis, OfExit, Stated};

pub(super) static FORMS: [Form; 20] = [
    Form {
        name: "ATTESTATION",
        field: "attestation",
        shape: Plain(&c::ATTESTATION_DATA),
        purpose: Purpose::BEACON_ATTESTER,
        version: AtEpoch(&["target", "epoch"]),
        danger: Danger::Attestation,
    },
    Form {
        name: "BLOCK_V2",
        field: "beacon_block",
        shape: Shape::Block,
        purpose: Purpose::BEACON_PROPOSER,
        version: AtSlot(&["slot"]),
        danger: Danger::Block,
    },
    Form {
        name: "BLOCK",
        field: "block",
        shape: Plain(&c::BEACON_BLOCK_PHASE0),
        purpose: Purpose::BEACON_PROPOSER,
        version: AtSlot(&["slot"]),
        danger: Danger::Block,
    },
    harmless(
        "AGGREGATION_SLOT",
        "aggregation_slot",
        Plain(&c::AGGREGATION_SLOT),
        Purpose::SELECTION_PROOF,
        AtSlot(&["slot"]),
    ),
    harmless(
        "AGGREGATE_AND_PROOF",
        "aggregate_and_proof",
        Shape::Aggregate,
        Purpose::AGGREGATE_AND_PROOF,
        AtSlot(&["aggregate", "data", "slot"]),
    ),
    harmless(
        "AGGREGATE_AND_PROOF_V2",
        "aggregate_and_proof",
        Shape::Aggregate,
        Purpose::AGGREGATE_AND_PROOF,
        AtSlot(&["aggregate", "data", "slot"]),
    ),
    harmless(
        "RANDAO_REVEAL",
        "randao_reveal",
        Plain(&c::RANDAO_REVEAL),
        Purpose::RANDAO,
        AtEpoch(&["epoch"]),
    ),
    Form {
        name: "VOLUNTARY_EXIT",
        field: "voluntary_exit",
        shape: Plain(&c::VOLUNTARY_EXIT),
        purpose: Purpose::VOLUNTARY_EXIT,
        version: OfExit(&["epoch"]),
        danger: Danger::Exit,
    },
    harmless(
        "SYNC_COMMITTEE_MESSAGE",
        "sync_committee_message",
        Plain(&c::SYNC_COMMITTEE_MESSAGE),
        Purpose::SYNC_COMMITTEE,
        AtSlot(&["slot"]),
    ),
    harmless(
        "SYNC_COMMITTEE_SELECTION_PROOF",
        "sync_aggregator_selection_data",
        Plain(&c::SYNC_AGGREGATOR_SELECTION_DATA),
        Purpose::SYNC_COMMITTEE_SELECTION_PROOF,
        AtSlot(&["slot"]),
    ),
    harmless(
        "SYNC_COMMITTEE_CONTRIBUTION_AND_PROOF",
        "contribution_and_proof",
        Plain(&c::CONTRIBUTION_AND_PROOF),
        Purpose::CONTRIBUTION_AND_PROOF,
        AtSlot(&["contribution", "slot"]),
    ),
    Form {
        name: "VALIDATOR_REGISTRATION",
        field: "validator_registration",
        shape: Plain(&c::VALIDATOR_REGISTRATION),
        purpose: Purpose::APPLICATION_BUILDER,
        version: Genesis,
        danger: Danger::Fees(&["fee_recipient"]),
    },
    Form {
        name: "DEPOSIT",
        field: "deposit",
        shape: Plain(&c::DEPOSIT_MESSAGE),
        purpose: Purpose::DEPOSIT,
        version: Stated(&["genesis_fork_version"]),
        danger: Danger::Deposit,
    },
    Form {
        name: "EXECUTION_PAYLOAD_ENVELOPE",
        field: "execution_payload_envelope",
        shape: SinceGloas(&c::EXECUTION_PAYLOAD_ENVELOPE),
        purpose: Purpose::BEACON_BUILDER,
        version: AtSlot(&["payload", "slot_number"]),
        danger: Danger::Fees(&["payload", "fee_recipient"]),
    },
    // Only a builder bids, and the fee recipient of a bid belongs to another validator.
    harmless(
        "EXECUTION_PAYLOAD_BID",
        "execution_payload_bid",
        SinceGloas(&c::EXECUTION_PAYLOAD_BID),
        Purpose::BEACON_BUILDER,
        AtSlot(&["slot"]),
    ),
    harmless(
        "PAYLOAD_ATTESTATION_MESSAGE",
        "payload_attestation_message",
        SinceGloas(&c::PAYLOAD_ATTESTATION_DATA),
        Purpose::PAYLOAD_ATTESTER,
        AtSlot(&["slot"]),
    ),
    // Grandine, and earlier code of Lodestar.
    harmless(
        "PAYLOAD_ATTESTATION",
        "payload_attestation",
        SinceGloas(&c::PAYLOAD_ATTESTATION_DATA),
        Purpose::PAYLOAD_ATTESTER,
        AtSlot(&["slot"]),
    ),
    // Earlier code of Lighthouse.
    harmless(
        "PAYLOAD_ATTESTATION",
        "payload_attestation_data",
        SinceGloas(&c::PAYLOAD_ATTESTATION_DATA),
        Purpose::PAYLOAD_ATTESTER,
        AtSlot(&["slot"]),
    ),
    Form {
        name: "PROPOSER_PREFERENCES",
        field: "proposer_preferences",
        shape: SinceGloas(&c::PROPOSER_PREFERENCES),
        purpose: Purpose::PROPOSER_PREFERENCES,
        version: AtSlot(&["proposal_slot"]),
        danger: Danger::Fees(&["fee_recipient"]),
    },
    harmless(
        "BUILDER_REQUEST_AUTH",
        "builder_request_auth",
        SinceGloas(&c::BUILDER_REQUEST_AUTH),
        Purpose::BUILDER_REQUEST_AUTH,
        Genesis,
    ),
];
