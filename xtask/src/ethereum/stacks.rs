//! Adds Ethereum keys to a guard cluster, and starts two signers with all of them, as the manual says.

use std::net::SocketAddr;
use std::path::Path;

use interlock_testkit::cluster::Cluster;
use interlock_testkit::http;
use interlock_testkit::ports::free_port;

use crate::Outcome;
use crate::guard::{require, wait};

pub(super) const SIGNERS: [&str; 2] = ["alpha", "beta"];

pub(super) struct Setup<'a> {
    /// The `config.yaml` of the network.
    pub(super) network: &'a Path,
    pub(super) genesis_validators_root: &'a str,
    pub(super) epoch: u64,
    /// Each private key with its public one.
    pub(super) keys: Vec<(String, String)>,
    /// They continue the section `[ethereum]`.
    pub(super) settings: &'a str,
}

/// Returns the addresses for the validator clients.
pub(super) fn start_signers(
    cluster: &mut Cluster,
    directory: &Path,
    setup: &Setup<'_>,
) -> Outcome<Vec<SocketAddr>> {
    let (keys, list) = (directory.join("keys"), directory.join("public-keys"));
    std::fs::create_dir(&keys)?;
    std::fs::write(
        &list,
        setup.keys.iter().map(|(_, public)| public.as_str()).collect::<Vec<_>>().join("\n"),
    )?;
    for (number, (key, _)) in setup.keys.iter().enumerate() {
        std::fs::write(
            keys.join(format!("{number}.yaml")),
            format!("type: file-raw\nprivateKey: \"{key}\"\n"),
        )?;
    }

    let (root, epoch) = (setup.genesis_validators_root, setup.epoch.to_string());
    let mut add = vec!["key", "add-all", "--genesis-validators-root", root, "--epoch", &epoch];
    add.extend(["--never-signed", "--yes", "--public-keys", list.to_str().ok_or("the path is not UTF-8")?]);
    add.extend(SIGNERS.iter().flat_map(|signer| ["--signer", signer]));
    cluster.operate(&add)?;

    let mut addresses = Vec::new();
    for signer in SIGNERS {
        let address = SocketAddr::from(([127, 0, 0, 1], free_port()?));
        let options = [
            format!("--http-listen-port={}", address.port()),
            format!("--key-config-path={}", keys.display()),
            "eth2".to_owned(),
            format!("--network={}", setup.network.display()),
        ];
        cluster.add_web3signer(
            signer,
            &format!("genesis_validators_root = {root:?}\n{}", setup.settings),
            &options,
        )?;
        cluster.start_signer(signer)?;

        // Prysm exits if its first request for the keys fails.
        wait("a signer to list its keys", || {
            let page = http::get(address, "/api/v1/eth2/publicKeys")?;
            require(page.is_ok(), page.status)
        })?;
        addresses.push(address);
    }
    Ok(addresses)
}
