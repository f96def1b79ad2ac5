//! What a signer process reports about each of its keys.

use interlock_core::cometbft::Position;
use interlock_core::{Epoch, KeyId};
use interlock_proto::{HolderSignatures, position_to_wire, v1};

/// Whether this process can sign with one key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct KeyHealth {
    pub key: KeyId,
    /// The local disk and the key store work.
    pub fit: bool,
    pub node_connected: bool,
    /// Newest position requested from this process; `None` before the first request.
    pub asked: Option<Position>,
    /// Newest position that this process signed; `None` before the first signature.
    pub signed: Option<Position>,
    /// A validator node reports that it is still catching up with its chain, and no other one reports that it has
    /// caught up.
    pub catching_up: bool,
    /// The newest height of the chain, as reported by a validator node; `None` if none reports it now.
    pub chain_height: Option<u64>,
    /// The lease epoch in which this process signs nothing more, because of a drain; `None` otherwise.
    pub drained_epoch: Option<Epoch>,
    /// The position of a request that is still waiting for its signature.
    pub waiting: Option<Position>,
    /// The newest signatures that reached a validator node.
    pub signatures: HolderSignatures,
    /// When the token for the key store ends, in seconds since 1970. `None`: no operator must replace it.
    pub token_expires_at: Option<i64>,
}

impl KeyHealth {
    /// The health before anything is known: the key is usable.
    pub fn fresh(key: KeyId) -> Self {
        Self {
            key,
            fit: true,
            node_connected: false,
            asked: None,
            signed: None,
            catching_up: false,
            chain_height: None,
            drained_epoch: None,
            waiting: None,
            signatures: HolderSignatures::default(),
            token_expires_at: None,
        }
    }

    /// The message for a node that already has `reported`. `None`: the node knows nothing.
    pub(crate) fn to_wire(&self, reported: Option<&Self>) -> v1::KeyHealth {
        v1::KeyHealth {
            key_id: self.key.0.to_vec(),
            fit: self.fit,
            node_connected: self.node_connected,
            asked: self.asked.map(position_to_wire),
            signed: self.signed.map(position_to_wire),
            catching_up: self.catching_up,
            chain_height: self.chain_height,
            drained_epoch: self.drained_epoch.map(|epoch| epoch.0),
            waiting: self.waiting.map(position_to_wire),
            signatures: self.signatures.to_wire_since(reported.map(|reported| &reported.signatures)),
        }
    }
}

/// When an operator must replace the next token.
pub(crate) fn first_token_end(health: &[KeyHealth]) -> Option<i64> {
    health.iter().filter_map(|key| key.token_expires_at).min()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn of_several_tokens_the_first_end_is_reported() {
        let ends = [None, Some(30), Some(20), Some(40)];
        let health =
            ends.map(|token_expires_at| KeyHealth { token_expires_at, ..KeyHealth::fresh(KeyId([1; 32])) });
        assert_eq!(first_token_end(&health), Some(20));
        assert_eq!(first_token_end(&health[..1]), None);
    }
}
