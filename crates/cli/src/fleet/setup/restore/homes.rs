//! Finds the hosts of signers in what the old cluster knew. So a restore needs no file `machines` from a team.

use crate::operator::{OperatorArgs, connect};
use interlock_core::State;
use interlock_proto::{Identity, Role};
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

/// In the directory of the script, with lines as in the file `machines`.
pub(super) const FILE: &str = "homes";

/// By the names of the signers.
type Addresses = BTreeMap<String, BTreeSet<String>>;

/// A guard node that still answers knows at least as much as the backup.
pub(super) async fn lines(backup: Option<&State>, operator: &OperatorArgs) -> String {
    let mut addresses = Addresses::new();
    for (signer, homes) in backup.iter().flat_map(|state| &state.book().fleet().homes) {
        addresses.insert(signer.to_string(), homes.iter().map(|home| home.address.to_string()).collect());
    }

    let mut newer = Addresses::new();
    if let Ok(client) = connect(operator).await {
        for process in client.processes_of_any_node().await {
            newer.entry(process.name).or_default().extend(process.home.map(|home| home.address));
        }
    }
    addresses.extend(newer.into_iter().filter(|(_, addresses)| !addresses.is_empty()));
    render(&addresses)
}

/// With two addresses, either one could be that of a replaced host. So the operator must name it.
fn render(addresses: &Addresses) -> String {
    let line = |(signer, addresses): (&String, &BTreeSet<String>)| {
        let owner = Identity::new(signer, Role::Signer).ok()?;
        let address: IpAddr = addresses.first().filter(|_| addresses.len() == 1)?.parse().ok()?;
        Some(format!("signer-{} {address}\n", owner.name))
    };
    addresses.iter().filter_map(line).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_single_address_of_a_signer_becomes_a_line() {
        let homes = [
            ("a", &["10.0.0.1"][..]),
            ("b", &["10.0.0.2", "10.0.0.3"]),
            ("c", &["-oProxy"]),
            ("d\nnode-1", &["::1"]),
        ];
        let addresses =
            homes.map(|(signer, all)| (signer.to_owned(), all.iter().map(|it| (*it).to_owned()).collect()));
        assert_eq!(render(&addresses.into()), "signer-a 10.0.0.1\n");
    }
}
