//! Knows where to connect to each peer: at its address in the newest membership, unless an override replaces it.

use crate::config::PeerOverride;
use interlock_host::Mutex;
use std::collections::BTreeMap;

#[derive(Default)]
pub(crate) struct Addresses {
    of_members: Mutex<BTreeMap<u64, String>>,
    overrides: Vec<PeerOverride>,
}

impl Addresses {
    pub(crate) fn new(overrides: Vec<PeerOverride>) -> Self {
        Self { of_members: Mutex::default(), overrides }
    }

    /// The peer's address in the newest membership.
    pub(crate) fn of(&self, node_id: u64) -> Option<String> {
        self.of_members.lock().get(&node_id).cloned()
    }

    /// Where to connect to a peer that has `address` in a membership.
    pub(crate) fn resolve<'a>(&'a self, node_id: u64, address: &'a str) -> &'a str {
        let found = self.overrides.iter().find(|known| known.id == node_id && known.instead_of == address);
        found.map_or(address, |known| &known.address)
    }

    pub(crate) fn set(&self, addresses: BTreeMap<u64, String>) {
        if *self.of_members.lock() == addresses {
            return;
        }
        tracing::info!(?addresses, "peer addresses of the members");
        for PeerOverride { id, instead_of, address } in &self.overrides {
            if addresses.get(id) == Some(instead_of) {
                tracing::warn!(
                    node_id = id,
                    address,
                    "peer_override in use: run `interlock cluster set-address`"
                );
            } else {
                tracing::warn!(
                    node_id = id,
                    instead_of,
                    "peer_override not in use: the node has another address"
                );
            }
        }
        *self.of_members.lock() = addresses;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_override_replaces_one_address_of_one_node() {
        let known = PeerOverride { id: 2, instead_of: "wrong:1".into(), address: "right:1".into() };
        let addresses = Addresses::new(vec![known]);
        assert_eq!(addresses.resolve(2, "wrong:1"), "right:1");
        assert_eq!(addresses.resolve(2, "later:1"), "later:1");
        assert_eq!(addresses.resolve(3, "wrong:1"), "wrong:1");
    }
}
