//! Compares the revocation lists of the guard nodes.

use interlock_client::NodeReport;
use interlock_node::{RevocationList, Revocations};
use interlock_proto::v1;
use serde::Serialize;
use std::collections::BTreeSet;

/// Programs rely on the JSON names.
#[derive(Debug, Serialize)]
pub(super) struct RevocationsView {
    /// Number of certificates on its lists.
    revoked: usize,
    /// Certificates that it accepts, although a node knows them as revoked.
    pub(super) missing_serials: BTreeSet<String>,
}

impl RevocationsView {
    /// `None`: the node reports no lists.
    pub(super) fn of(node: &v1::NodeStatusResponse, all: &[NodeReport]) -> Option<Self> {
        node.revocation_lists.first()?;
        let in_force = read(node, |list| list.serials.clone());
        let mut missing_serials = BTreeSet::new();
        for other in super::answers(all) {
            let known = read(other, |list| [list.serials.as_slice(), &list.missing_serials].concat());
            missing_serials.extend(known.revived_by(&in_force).map(|(_, serial)| serial.clone()));
        }
        Some(Self { revoked: in_force.certificates().count(), missing_serials })
    }
}

fn read(node: &v1::NodeStatusResponse, serials: fn(&v1::RevocationList) -> Vec<String>) -> Revocations {
    let entry = |list: &v1::RevocationList| {
        (list.authority.clone(), RevocationList { number: 0, serials: serials(list).into_iter().collect() })
    };
    Revocations(node.revocation_lists.iter().map(entry).collect())
}
