//! Knows where to connect to each peer: at its address in the newest membership, unless an override replaces it.

use crate::config::PeerOverride;
use std::collections::BTreeMap;
use tokio::sync::watch;

#[derive(Default)]
pub(crate) struct Addresses {
    of_members: watch::Sender<BTreeMap<u64, String>>,
    overrides: Vec<PeerOverride>,
}

impl Addresses {
    pub(crate) fn new(overrides: Vec<PeerOverride>) -> Self {
        Self { of_members: watch::Sender::default(), overrides }
    }

    /// The peer's address in the newest membership.
    pub(crate) fn of(&self, node_id: u64) -> Option<String> {
        self.of_members.borrow().get(&node_id).cloned()
    }

    /// Where to connect to a peer that has `address` in a membership.
    pub(crate) fn resolve<'a>(&'a self, node_id: u64, address: &'a str) -> &'a str {
        let found = self.overrides.iter().find(|known| known.id == node_id && known.instead_of == address);
        found.map_or(address, |known| &known.address)
    }

    pub(crate) fn set(&self, addresses: BTreeMap<u64, String>) {
        if *self.of_members.borrow() == addresses {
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
        self.of_members.send_replace(addresses);
    }

    /// Waits until the peer has another address than `address`.
    pub(crate) async fn moved(&self, node_id: u64, address: &str) {
        let has_moved = |all: &BTreeMap<u64, String>| all.get(&node_id).is_some_and(|now| now != address);
        // This cannot fail: the sender lives in `self`.
        let _ = self.of_members.subscribe().wait_for(has_moved).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::FutureExt as _;

    #[test]
    fn an_override_replaces_one_address_of_one_node() {
        let known = PeerOverride { id: 2, instead_of: "wrong:1".into(), address: "right:1".into() };
        let addresses = Addresses::new(vec![known]);
        assert_eq!(addresses.resolve(2, "wrong:1"), "right:1");
        assert_eq!(addresses.resolve(2, "later:1"), "later:1");
        assert_eq!(addresses.resolve(3, "wrong:1"), "wrong:1");
    }

    #[test]
    fn only_another_address_of_the_same_node_is_a_move() {
        let addresses = Addresses::default();
        let mut moved = Box::pin(addresses.moved(2, "a:1"));
        for (id, address, has_moved) in [(3, "b:1", false), (2, "a:1", false), (2, "b:1", true)] {
            addresses.set(BTreeMap::from([(id, address.to_owned())]));
            assert_eq!((&mut moved).now_or_never().is_some(), has_moved, "{id} at {address}");
        }
    }
}
