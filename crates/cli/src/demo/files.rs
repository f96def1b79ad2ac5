//! The files of a guard cluster in one scratch directory: certificates and configurations, as an operator would write
//! them. The directory is removed at the end.

use super::{DemoError, random};
use crate::pki::{self, PkiError};
use interlock_proto::{Identity, Role};
use std::collections::BTreeMap;
use std::net::TcpListener;
use std::path::PathBuf;

pub(super) const NODE_COUNT: u64 = 3;
/// The signers, by descending priority.
pub(super) const SIGNERS: [&str; 3] = ["alpha", "beta", "gamma"];
/// A whole key needs only a holder and a standby.
pub(super) const PAIR: &[&str] = SIGNERS.split_at(2).0;
/// Long enough that `interlock dev` shows no warning about them.
const VALID_DAYS: u32 = 90;
/// From 32768 on, Linux uses ports for outgoing connections, and could take one before its node starts.
const FIRST_PORT: u16 = 12_000;
const LAST_PORT: u16 = 30_999;

/// The scratch directory and what is in it.
pub(super) struct Files {
    directory: tempfile::TempDir,
    /// The sections that list the guard nodes for their clients.
    guards: String,
    /// The address of each guard node's page, by its ID.
    pub(super) status_pages: BTreeMap<u64, String>,
}

impl Files {
    pub(super) fn create() -> Result<Self, DemoError> {
        let directory =
            tempfile::Builder::new().prefix("interlock-demo-").tempdir().map_err(DemoError::Scratch)?;
        let mut files = Self { directory, guards: String::new(), status_pages: BTreeMap::new() };
        files.write_certificates()?;
        let addresses = free_addresses(3 * NODE_COUNT as usize)?;
        let nodes = (1..).zip(addresses.as_chunks().0);
        let mut members = String::new();
        for (id, [peers, clients, _]) in nodes.clone() {
            members +=
                &format!("\n[[member]]\nid = {id}\npeer_address = {peers:?}\nclient_address = {clients:?}\n");
            files.guards += &format!("\n[[guard]]\nid = {id}\naddress = {clients:?}\n");
        }
        for (id, [peers, clients, http]) in nodes {
            files.status_pages.insert(id, http.clone());
            let name = format!("node-{id}");
            let listen = format!("\n[listen]\npeers = {peers:?}\nclients = {clients:?}\nhttp = {http:?}\n");
            let config = format!("node_id = {id}\ndata_dir = {name:?}\n{}{listen}{members}", tls(&name));
            files.write(&format!("{name}.toml"), &config)?;
        }
        files.write("operator.toml", &(tls("operator-demo") + &files.guards))?;
        Ok(files)
    }

    fn write_certificates(&self) -> Result<(), PkiError> {
        let pki = self.path("pki");
        pki::create_authority(&pki, VALID_DAYS)?;
        let mut owners = vec![(Role::Operator, "demo".to_owned())];
        owners.extend((1..=NODE_COUNT).map(|id| (Role::Node, id.to_string())));
        owners.extend(SIGNERS.map(|name| (Role::Signer, name.to_owned())));
        for (role, name) in owners {
            pki::issue_certificate(&pki, &Identity::new(&name, role)?, VALID_DAYS)?;
        }
        Ok(())
    }

    pub(super) fn write_signer(&self, name: &str, keys: &str) -> Result<(), DemoError> {
        let name = format!("signer-{name}");
        let config = format!("state_dir = {name:?}\n{}{}{keys}", tls(&name), self.guards);
        self.write(&format!("{name}.toml"), &config)
    }

    pub(super) fn path(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    pub(super) fn write(&self, name: &str, text: &str) -> Result<(), DemoError> {
        std::fs::write(self.path(name), text).map_err(DemoError::Scratch)
    }
}

fn tls(owner: &str) -> String {
    format!("\n[tls]\nca = \"pki/ca.pem\"\ncert = \"pki/{owner}.pem\"\nkey = \"pki/{owner}.key\"\n")
}

/// The options that name these signers in a command.
pub(super) fn signer_options(signers: &[&str]) -> String {
    format!("--signer {}", signers.join(" --signer "))
}

/// Different loopback addresses that are free now: each process needs those of the others before any of them runs. The
/// search starts at a random port.
pub(super) fn free_addresses(count: usize) -> Result<Vec<String>, DemoError> {
    let start = FIRST_PORT + u16::from_be_bytes(random()?) % (LAST_PORT - FIRST_PORT);
    let all = (start..=LAST_PORT).chain(FIRST_PORT..start).map(|port| format!("127.0.0.1:{port}"));
    let free: Vec<String> = all.filter(|address| TcpListener::bind(address).is_ok()).take(count).collect();
    if free.len() < count {
        return Err(DemoError::Other(format!(
            "no free ports between {FIRST_PORT} and {LAST_PORT} on 127.0.0.1"
        )));
    }
    Ok(free)
}
