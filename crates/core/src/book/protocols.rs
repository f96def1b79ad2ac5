//! One public key on one chain ID is one key, whatever its protocol (R30).
//!
//! The ID of a key contains its protocol. So two such records would have two watermarks, and both could approve
//! one height.

use super::Book;
use crate::command::AddKey;
use crate::denial::Denial;
use crate::ids::KeyId;
use crate::key::{ChainIdentity, KeyRecord, Protocol, PublicKey, StateName};
use core::num::NonZeroU32;

impl Book {
    /// A key of another protocol with this chain ID and public key, unless it is retired.
    pub fn under_other_protocol(&self, chain: &ChainIdentity, public_key: &PublicKey) -> Option<&KeyRecord> {
        let others: &[Protocol] = match chain.protocol() {
            Protocol::Cometbft => &[Protocol::Tezos, Protocol::Generic],
            Protocol::Tezos => &[Protocol::Cometbft, Protocol::Generic],
            Protocol::Generic => &[Protocol::Cometbft, Protocol::Tezos],
            // Its networks have a root instead of a chain ID.
            Protocol::Ethereum => &[],
        };
        let mut records = others.iter().flat_map(|protocol| {
            let key = KeyId::under(*protocol, &chain.name(), public_key);
            let runs = (1..=u32::MAX).map_while(move |run| self.key(key.in_run(NonZeroU32::new(run))));
            self.key(key).into_iter().chain(runs)
        });
        records.find(|record| record.state.name() != StateName::Retired)
    }

    pub(super) fn check_one_protocol(&self, add: &AddKey) -> Result<(), Denial> {
        match self.under_other_protocol(&add.chain, &add.public_key) {
            Some(other) if !self.old_rules().allows_two_protocols => {
                Err(Denial::TwoProtocols { name: other.name.clone(), protocol: other.chain.protocol() })
            }
            _ => Ok(()),
        }
    }
}
