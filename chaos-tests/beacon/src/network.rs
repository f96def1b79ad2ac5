//! The network: its time, its validators and their duties. All forks up to Fulu are active since its first slot.

use blst::min_pk::SecretKey;
use interlock_core::Digest;
use interlock_messages::ethereum::{Network, NetworkError};
use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};
use std::time::{Duration, SystemTime};

/// Fewer than on mainnet, so that a short run has several epochs.
pub const SLOTS_PER_EPOCH: u64 = 8;
/// Epochs that are already over when the network is created.
const EPOCHS_BEFORE: u64 = 10;
/// The first validators are the sync committee.
pub(crate) const SYNC_MEMBERS: u64 = 4;

/// The forks, with the first byte of their versions.
const FORKS: [(&str, u8); 7] = [
    ("GENESIS", 0x10),
    ("ALTAIR", 0x20),
    ("BELLATRIX", 0x30),
    ("CAPELLA", 0x40),
    ("DENEB", 0x50),
    ("ELECTRA", 0x60),
    ("FULU", 0x70),
];

/// What a validator does in a slot.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Work {
    /// Votes for a head.
    Attestation,
    /// Proposes a block.
    Block,
    /// Votes for a head as a member of the sync committee.
    SyncMessage,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Duty {
    pub slot: u64,
    pub work: Work,
    pub validator: u64,
}

#[derive(Debug)]
pub struct TestNetwork {
    genesis: Duration,
    slot_time: Duration,
    validators: Vec<SecretKey>,
}

pub(crate) fn hexed(bytes: impl AsRef<[u8]>) -> String {
    format!("0x{}", hex::encode(bytes))
}

fn since_1970() -> Duration {
    SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default()
}

impl TestNetwork {
    /// Creates a network with this number of validators. Their keys are always the same.
    ///
    /// # Panics
    /// If a slot does not last a whole number of seconds.
    #[must_use]
    pub fn new(slot_time: Duration, validators: usize) -> Self {
        assert!(slot_time.subsec_nanos() == 0 && !slot_time.is_zero(), "clients count slots in seconds");
        let before = slot_time.as_secs() * SLOTS_PER_EPOCH * EPOCHS_BEFORE;
        let secret = |number| {
            let seed = Sha256::digest(format!("interlock validator {number}"));
            SecretKey::key_gen(&seed, &[]).expect("a seed of 32 bytes is long enough")
        };
        Self {
            genesis: Duration::from_secs(since_1970().as_secs() - before),
            slot_time,
            validators: (0..validators).map(secret).collect(),
        }
    }

    #[must_use]
    pub fn chain_identity(&self) -> String {
        hex::encode(Self::genesis_validators_root())
    }

    pub(crate) fn genesis_validators_root() -> [u8; 32] {
        Sha256::digest("interlock test network").into()
    }

    /// Its `config.yaml`.
    #[must_use]
    pub fn config(&self) -> String {
        let mut text = format!(
            "PRESET_BASE: 'mainnet'\nCONFIG_NAME: 'interlock-test'\nSECONDS_PER_SLOT: {}\nSLOT_DURATION_MS: {}\n\
             SLOTS_PER_EPOCH: {SLOTS_PER_EPOCH}\n",
            self.slot_time.as_secs(),
            self.slot_time.as_millis()
        );
        for (fork, version) in FORKS {
            text += &format!("{fork}_FORK_VERSION: 0x{version:02x}000099\n");
            if fork != "GENESIS" {
                text += &format!("{fork}_FORK_EPOCH: 0\n");
            }
        }
        text
    }

    /// The same network, as the product reads it.
    pub(crate) fn as_signers_know_it(&self) -> Result<Network, NetworkError> {
        Network::from_config(&self.config(), Digest(Self::genesis_validators_root()))
    }

    pub(crate) fn genesis(&self) -> Value {
        json!({
            "genesis_time": self.genesis.as_secs().to_string(),
            "genesis_validators_root": hexed(Self::genesis_validators_root()),
            "genesis_fork_version": "0x10000099",
        })
    }

    pub(crate) fn fork() -> Value {
        json!({ "previous_version": "0x60000099", "current_version": "0x70000099", "epoch": "0" })
    }

    /// The private keys, as key files have them.
    pub fn private_keys(&self) -> impl Iterator<Item = String> {
        self.validators.iter().map(|secret| hexed(secret.to_bytes()))
    }

    /// The public keys, by the numbers of their validators.
    pub fn public_keys(&self) -> impl Iterator<Item = String> {
        self.validators.iter().map(|secret| hexed(secret.sk_to_pk().to_bytes()))
    }

    pub(crate) fn secrets(&self) -> &[SecretKey] {
        &self.validators
    }

    #[must_use]
    pub fn slot(&self) -> u64 {
        let slot = since_1970().saturating_sub(self.genesis).as_millis() / self.slot_time.as_millis();
        u64::try_from(slot).unwrap_or(u64::MAX)
    }

    #[must_use]
    pub fn epoch_of(slot: u64) -> u64 {
        slot / SLOTS_PER_EPOCH
    }

    /// The slot of this epoch in which a validator attests.
    pub(crate) fn attester_slot(validator: u64, epoch: u64) -> u64 {
        epoch * SLOTS_PER_EPOCH + validator % SLOTS_PER_EPOCH
    }

    pub(crate) fn proposer(&self, slot: u64) -> u64 {
        slot % self.validators.len() as u64
    }

    pub(crate) fn duties(&self, slot: u64) -> impl Iterator<Item = Duty> {
        let validators = 0..self.validators.len() as u64;
        let attests = move |validator: &u64| Self::attester_slot(*validator, Self::epoch_of(slot)) == slot;
        let attesters = validators.clone().filter(attests).map(|validator| (Work::Attestation, validator));
        let members = validators.take(SYNC_MEMBERS as usize).map(|member| (Work::SyncMessage, member));
        let all = attesters.chain(members).chain([(Work::Block, self.proposer(slot))]);
        all.map(move |(work, validator)| Duty { slot, work, validator })
    }
}
