//! The messages that validators sign, as the consensus specification defines them. Each container has one table, and
//! another table for each fork that changes it.
//!
//! The names are those of the specification and of the JSON of beacon nodes. Since Bellatrix, blocks are signed by
//! their header, so their bodies are not here.

use super::ssz::Kind::{
    self, Beside, Bitlist, Bitvector, Boolean, ByteList, Bytes, Container, List, ProgressiveContainer,
    Uint64, Uint256, Vector,
};
use super::ssz::Limit::{AtMost, Progressive};
use super::ssz::{ROOT, Size, at_most};

const SIGNATURE: Kind = Bytes(96);
const PUBLIC_KEY: Kind = Bytes(48);
/// An address of the execution layer.
const ADDRESS: Kind = Bytes(20);
const COMMITMENT: Kind = Bytes(48);

const CHECKPOINT: Kind = Container(&[("epoch", Uint64), ("root", ROOT)]);

/// The data of an attestation, in every fork.
pub(super) const ATTESTATION_DATA: Kind = Container(&[
    ("slot", Uint64),
    ("index", Uint64),
    ("beacon_block_root", ROOT),
    ("source", CHECKPOINT),
    ("target", CHECKPOINT),
]);

/// The header of a block, in every fork.
pub(super) const BEACON_BLOCK_HEADER: Kind = Container(&[
    ("slot", Uint64),
    ("proposer_index", Uint64),
    ("parent_root", ROOT),
    ("state_root", ROOT),
    ("body_root", ROOT),
]);

// Blocks of the first two forks.

const SIGNED_HEADER: Kind = Container(&[("message", BEACON_BLOCK_HEADER), ("signature", SIGNATURE)]);
const PROPOSER_SLASHING: Kind =
    Container(&[("signed_header_1", SIGNED_HEADER), ("signed_header_2", SIGNED_HEADER)]);
const INDEXED_ATTESTATION: Kind = Container(&[
    ("attesting_indices", List(&Uint64, at_most(2048))),
    ("data", ATTESTATION_DATA),
    ("signature", SIGNATURE),
]);
const ATTESTER_SLASHING: Kind =
    Container(&[("attestation_1", INDEXED_ATTESTATION), ("attestation_2", INDEXED_ATTESTATION)]);
const ATTESTATION: Kind = Container(&[
    ("aggregation_bits", Bitlist(at_most(2048))),
    ("data", ATTESTATION_DATA),
    ("signature", SIGNATURE),
]);
const ETH1_DATA: Kind = Container(&[("deposit_root", ROOT), ("deposit_count", Uint64), ("block_hash", ROOT)]);
const DEPOSIT: Kind = Container(&[
    ("proof", Vector(&ROOT, 33)),
    (
        "data",
        Container(&[
            ("pubkey", PUBLIC_KEY),
            ("withdrawal_credentials", ROOT),
            ("amount", Uint64),
            ("signature", SIGNATURE),
        ]),
    ),
]);
const SIGNED_VOLUNTARY_EXIT: Kind = Container(&[("message", VOLUNTARY_EXIT), ("signature", SIGNATURE)]);
const SYNC_AGGREGATE: Kind = Container(&[
    ("sync_committee_bits", Bitvector(Size { mainnet: 512, minimal: 32 })),
    ("sync_committee_signature", SIGNATURE),
]);

pub(super) const BEACON_BLOCK_PHASE0: Kind = Container(&[
    ("slot", Uint64),
    ("proposer_index", Uint64),
    ("parent_root", ROOT),
    ("state_root", ROOT),
    (
        "body",
        Container(&[
            ("randao_reveal", SIGNATURE),
            ("eth1_data", ETH1_DATA),
            ("graffiti", ROOT),
            ("proposer_slashings", List(&PROPOSER_SLASHING, at_most(16))),
            ("attester_slashings", List(&ATTESTER_SLASHING, at_most(2))),
            ("attestations", List(&ATTESTATION, at_most(128))),
            ("deposits", List(&DEPOSIT, at_most(16))),
            ("voluntary_exits", List(&SIGNED_VOLUNTARY_EXIT, at_most(16))),
        ]),
    ),
]);

pub(super) const BEACON_BLOCK_ALTAIR: Kind = Container(&[
    ("slot", Uint64),
    ("proposer_index", Uint64),
    ("parent_root", ROOT),
    ("state_root", ROOT),
    (
        "body",
        Container(&[
            ("randao_reveal", SIGNATURE),
            ("eth1_data", ETH1_DATA),
            ("graffiti", ROOT),
            ("proposer_slashings", List(&PROPOSER_SLASHING, at_most(16))),
            ("attester_slashings", List(&ATTESTER_SLASHING, at_most(2))),
            ("attestations", List(&ATTESTATION, at_most(128))),
            ("deposits", List(&DEPOSIT, at_most(16))),
            ("voluntary_exits", List(&SIGNED_VOLUNTARY_EXIT, at_most(16))),
            ("sync_aggregate", SYNC_AGGREGATE),
        ]),
    ),
]);

// Aggregates.

/// Committees whose votes can be in one attestation.
const COMMITTEE_BITS: Kind = Bitvector(Size { mainnet: 64, minimal: 4 });

/// From phase0 to Deneb.
pub(super) const AGGREGATE_AND_PROOF_PHASE0: Kind =
    Container(&[("aggregator_index", Uint64), ("aggregate", ATTESTATION), ("selection_proof", SIGNATURE)]);

/// In Electra and Fulu.
pub(super) const AGGREGATE_AND_PROOF_ELECTRA: Kind = Container(&[
    ("aggregator_index", Uint64),
    (
        "aggregate",
        Container(&[
            ("aggregation_bits", Bitlist(AtMost(Size { mainnet: 131_072, minimal: 8192 }))),
            ("data", ATTESTATION_DATA),
            ("signature", SIGNATURE),
            ("committee_bits", COMMITTEE_BITS),
        ]),
    ),
    ("selection_proof", SIGNATURE),
]);

/// Since Gloas. The JSON is the same as before, but the root is different.
pub(super) const AGGREGATE_AND_PROOF_GLOAS: Kind = Container(&[
    ("aggregator_index", Uint64),
    (
        "aggregate",
        ProgressiveContainer(&[
            ("aggregation_bits", Bitlist(Progressive)),
            ("data", ATTESTATION_DATA),
            ("signature", SIGNATURE),
            ("committee_bits", COMMITTEE_BITS),
        ]),
    ),
    ("selection_proof", SIGNATURE),
]);

// Small messages. The root of a container with one field is the root of that field.

/// The slot for which a validator proves that it aggregates.
pub(super) const AGGREGATION_SLOT: Kind = Container(&[("slot", Uint64)]);

pub(super) const RANDAO_REVEAL: Kind = Container(&[("epoch", Uint64)]);

pub(super) const VOLUNTARY_EXIT: Kind = Container(&[("epoch", Uint64), ("validator_index", Uint64)]);

/// A vote of the sync committee. It signs only the root.
pub(super) const SYNC_COMMITTEE_MESSAGE: Kind =
    Container(&[("beacon_block_root", ROOT), ("slot", Beside(&Uint64))]);

/// Proves that a member of the sync committee aggregates.
pub(super) const SYNC_AGGREGATOR_SELECTION_DATA: Kind =
    Container(&[("slot", Uint64), ("subcommittee_index", Uint64)]);

/// Votes of one part of the sync committee.
pub(super) const CONTRIBUTION_AND_PROOF: Kind = Container(&[
    ("aggregator_index", Uint64),
    (
        "contribution",
        Container(&[
            ("slot", Uint64),
            ("beacon_block_root", ROOT),
            ("subcommittee_index", Uint64),
            ("aggregation_bits", Bitvector(Size { mainnet: 128, minimal: 8 })),
            ("signature", SIGNATURE),
        ]),
    ),
    ("selection_proof", SIGNATURE),
]);

/// What a validator tells block builders.
pub(super) const VALIDATOR_REGISTRATION: Kind = Container(&[
    ("fee_recipient", ADDRESS),
    ("gas_limit", Uint64),
    ("timestamp", Uint64),
    ("pubkey", PUBLIC_KEY),
]);

/// The message of a deposit, with the version that its domain needs.
pub(super) const DEPOSIT_MESSAGE: Kind = Container(&[
    ("pubkey", PUBLIC_KEY),
    ("withdrawal_credentials", ROOT),
    ("amount", Uint64),
    ("genesis_fork_version", Beside(&Bytes(4))),
]);

// Since Gloas.

pub(super) const BUILDER_REQUEST_AUTH: Kind =
    Container(&[("data", ByteList(at_most(4096))), ("slot", Uint64)]);

/// What a member of the payload committee saw.
pub(super) const PAYLOAD_ATTESTATION_DATA: Kind = Container(&[
    ("beacon_block_root", ROOT),
    ("slot", Uint64),
    ("payload_present", Boolean),
    ("blob_data_available", Boolean),
]);

/// What a proposer tells builders.
pub(super) const PROPOSER_PREFERENCES: Kind = Container(&[
    ("dependent_root", ROOT),
    ("proposal_slot", Uint64),
    ("validator_index", Uint64),
    ("fee_recipient", ADDRESS),
    ("target_gas_limit", Uint64),
]);

/// An offer to build a payload.
pub(super) const EXECUTION_PAYLOAD_BID: Kind = ProgressiveContainer(&[
    ("parent_block_hash", ROOT),
    ("parent_block_root", ROOT),
    ("block_hash", ROOT),
    ("prev_randao", ROOT),
    ("fee_recipient", ADDRESS),
    ("gas_limit", Uint64),
    ("builder_index", Uint64),
    ("slot", Uint64),
    ("value", Uint64),
    ("execution_payment", Uint64),
    ("blob_kzg_commitments", List(&COMMITMENT, Progressive)),
    ("execution_requests_root", ROOT),
]);

const EXECUTION_PAYLOAD: Kind = ProgressiveContainer(&[
    ("parent_hash", ROOT),
    ("fee_recipient", ADDRESS),
    ("state_root", ROOT),
    ("receipts_root", ROOT),
    ("logs_bloom", Bytes(256)),
    ("prev_randao", ROOT),
    ("block_number", Uint64),
    ("gas_limit", Uint64),
    ("gas_used", Uint64),
    ("timestamp", Uint64),
    ("extra_data", ByteList(at_most(32))),
    ("base_fee_per_gas", Uint256),
    ("block_hash", ROOT),
    ("transactions", List(&ByteList(Progressive), Progressive)),
    ("withdrawals", List(&WITHDRAWAL, Progressive)),
    ("blob_gas_used", Uint64),
    ("excess_blob_gas", Uint64),
    ("block_access_list", ByteList(Progressive)),
    ("slot_number", Uint64),
]);
const WITHDRAWAL: Kind =
    Container(&[("index", Uint64), ("validator_index", Uint64), ("address", ADDRESS), ("amount", Uint64)]);

const EXECUTION_REQUESTS: Kind = ProgressiveContainer(&[
    ("deposits", List(&DEPOSIT_REQUEST, Progressive)),
    ("withdrawals", List(&WITHDRAWAL_REQUEST, Progressive)),
    ("consolidations", List(&CONSOLIDATION_REQUEST, Progressive)),
    ("builder_deposits", List(&BUILDER_DEPOSIT_REQUEST, Progressive)),
    ("builder_exits", List(&BUILDER_EXIT_REQUEST, Progressive)),
]);
const DEPOSIT_REQUEST: Kind = Container(&[
    ("pubkey", PUBLIC_KEY),
    ("withdrawal_credentials", ROOT),
    ("amount", Uint64),
    ("signature", SIGNATURE),
    ("index", Uint64),
]);
const WITHDRAWAL_REQUEST: Kind =
    Container(&[("source_address", ADDRESS), ("validator_pubkey", PUBLIC_KEY), ("amount", Uint64)]);
const CONSOLIDATION_REQUEST: Kind =
    Container(&[("source_address", ADDRESS), ("source_pubkey", PUBLIC_KEY), ("target_pubkey", PUBLIC_KEY)]);
const BUILDER_DEPOSIT_REQUEST: Kind = Container(&[
    ("pubkey", PUBLIC_KEY),
    ("withdrawal_credentials", ROOT),
    ("amount", Uint64),
    ("signature", SIGNATURE),
]);
const BUILDER_EXIT_REQUEST: Kind = Container(&[("source_address", ADDRESS), ("pubkey", PUBLIC_KEY)]);

/// A whole payload, as its builder publishes it. It can have megabytes.
pub(super) const EXECUTION_PAYLOAD_ENVELOPE: Kind = ProgressiveContainer(&[
    ("payload", EXECUTION_PAYLOAD),
    ("execution_requests", EXECUTION_REQUESTS),
    ("builder_index", Uint64),
    ("beacon_block_root", ROOT),
    ("parent_beacon_block_root", ROOT),
]);
