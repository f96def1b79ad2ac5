//! The keys of a world, and the signers of each.

use interlock_core::{ChainIdentity, KeyId, PublicKey};
use interlock_testkit::files::{public_key_text, validator_key_file};
use interlock_toychain::{SigningKey, VerifyingKey};

use super::more_kinds::SHARES;
use super::plan::signer_name;
use crate::scenario::Scenario;

/// The first key's validator listens on this port, on the loopback interface of its host. The others use the next
/// ports.
const VALIDATOR_PORT: u16 = 26_659;

/// The key ID in the guard cluster, in hex.
pub(super) fn key_id(chain: &ChainIdentity, public_key: &[u8]) -> String {
    let public_key = PublicKey::new(public_key).expect("a public key has bytes");
    crate::trail::key(KeyId::of(chain, &public_key))
}

/// A test key without any value.
#[derive(Debug)]
pub(crate) struct GuardedKey {
    pub(crate) index: usize,
    pub(crate) name: String,
    pub(crate) chain_id: String,
    /// Its key ID in the guard cluster, in hex.
    pub(crate) id: String,
    key: SigningKey,
    /// Indexes of its signers, highest priority first.
    pub(crate) signers: [usize; 2],
    /// Whether it is added during the run.
    pub(crate) is_late: bool,
    /// Whether it exists only as shares. Then a third signer helps these two.
    pub(crate) is_split: bool,
    /// Whether a user's program signs, with its own key. Then this key only gives the guard cluster a public key.
    pub(crate) is_generic: bool,
}

impl GuardedKey {
    pub(crate) fn new(index: usize, scenario: &Scenario) -> Self {
        let key = SigningKey::from_bytes(&[42 + u8::try_from(index).unwrap_or_default(); 32]);
        let chain_id = format!("chaos-{}", index + 1);
        let is_generic = scenario.program.is_some();
        let protocol = if is_generic { ChainIdentity::Generic } else { ChainIdentity::Cometbft };
        let chain = protocol(chain_id.parse().expect("letters and digits"));
        Self {
            index,
            name: format!("val-{}", index + 1),
            id: key_id(&chain, key.verifying_key().as_bytes()),
            chain_id,
            key,
            signers: scenario.load.signers_of(index),
            is_late: scenario.is_late(index, scenario.load.keys)
                || scenario.adds_chain() && index + 1 == scenario.load.keys,
            is_split: scenario.load.every_kind && index == 0,
            is_generic,
        }
    }

    pub(crate) fn public(&self) -> VerifyingKey {
        self.key.verifying_key()
    }

    /// As `interlock key add` reads it.
    pub(crate) fn public_text(&self) -> String {
        if self.is_generic { hex::encode(self.public()) } else { public_key_text(&self.key) }
    }

    pub(crate) fn port(&self) -> u16 {
        VALIDATOR_PORT + u16::try_from(self.index).unwrap_or_default()
    }

    pub(crate) fn signer_names(&self) -> Vec<&'static str> {
        let helper = self.is_split.then_some(SHARES - 1);
        self.signers.into_iter().chain(helper).map(signer_name).collect()
    }

    /// The key in the file format of CometBFT.
    pub(crate) fn file(&self) -> String {
        validator_key_file(&self.key)
    }
}
