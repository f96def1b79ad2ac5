//! Replaces a wrong peer address on this node, so that a cluster without a quorum can elect a leader again.
//!
//! An override only chooses where this node connects. Certificate, cluster and data of the peer are checked as always.

use super::{ConfigError, refuse};
use interlock_tls::host_and_port;
use serde::Deserialize;

/// One `[[peer_override]]` section.
#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct PeerOverride {
    pub id: u64,
    /// The wrong peer address among the members. The override applies only while the node has this address, so a
    /// forgotten override cannot hide a later one.
    pub instead_of: String,
    /// `host:port` where the node answers.
    pub address: String,
}

pub(super) fn check(overrides: &[PeerOverride]) -> Result<(), ConfigError> {
    for (index, PeerOverride { id, instead_of, address }) in overrides.iter().enumerate() {
        if let Some(wrong) = [instead_of, address].into_iter().find(|text| host_and_port(text).is_none()) {
            return refuse(format!("peer_override of node {id}: {wrong:?} is not host:port or [IPv6]:port"));
        }
        if overrides[..index].iter().any(|other| other.id == *id && other.instead_of == *instead_of) {
            return refuse(format!(
                "peer_override of node {id} is repeated with the same instead_of: remove one section"
            ));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::tests::assert_refused;

    #[test]
    fn an_override_has_two_addresses_and_is_not_repeated() {
        let of = |id, instead_of: &str, address: &str| PeerOverride {
            id,
            instead_of: instead_of.to_owned(),
            address: address.to_owned(),
        };
        assert_eq!(check(&[of(2, "a:1", "b:1"), of(3, "a:1", "c:1"), of(2, "d:1", "b:1")]), Ok(()));
        for wrong in [of(2, "a", "b:1"), of(2, "b:1", "a")] {
            assert_refused(check(&[wrong]), "node 2: \"a\" is not host:port");
        }
        assert_refused(check(&[of(2, "a:1", "b:1"), of(2, "a:1", "c:1")]), "node 2 is repeated");
    }
}
