//! The files of a guard cluster in one scratch directory: certificates and configurations, as an operator would write
//! them. The directory is removed at the end.

use super::DemoError;
use super::ports::free_ports;
use crate::pki::{self, PkiError};
use interlock_proto::{Identity, Role};
use std::path::{Path, PathBuf};

pub(super) const NODE_COUNT: u64 = 3;
/// The signers, by descending priority.
pub(super) const SIGNERS: [&str; 3] = ["alpha", "beta", "gamma"];
/// A whole key needs only a holder and a standby.
pub(super) const PAIR: &[&str] = SIGNERS.split_at(2).0;
/// The demo ends long before its certificates expire.
const VALID_DAYS: u32 = 1;

/// The scratch directory and what is in it.
pub(super) struct Files {
    directory: tempfile::TempDir,
    members: String,
    guards: String,
    addresses: Vec<[String; 3]>,
}

impl Files {
    pub(super) fn create() -> Result<Self, DemoError> {
        let directory =
            tempfile::Builder::new().prefix("interlock-demo-").tempdir().map_err(DemoError::Scratch)?;
        let (mut members, mut guards, mut addresses) = (String::new(), String::new(), Vec::new());
        let mut ports =
            free_ports(3 * NODE_COUNT as usize)?.into_iter().map(|port| format!("127.0.0.1:{port}"));
        for id in 1..=NODE_COUNT {
            let [peers, clients, http] = [(); 3].map(|()| ports.next().unwrap_or_default());
            members +=
                &format!("\n[[member]]\nid = {id}\npeer_address = {peers:?}\nclient_address = {clients:?}\n");
            guards += &format!("\n[[guard]]\nid = {id}\naddress = {clients:?}\n");
            addresses.push([peers, clients, http]);
        }
        let files = Self { directory, members, guards, addresses };
        files.write_all()?;
        Ok(files)
    }

    fn write_all(&self) -> Result<(), DemoError> {
        let pki = self.path("pki");
        pki::create_authority(&pki, VALID_DAYS)?;
        let mut owners = vec![(Role::Operator, "demo".to_owned())];
        owners.extend((1..=NODE_COUNT).map(|id| (Role::Node, id.to_string())));
        owners.extend(SIGNERS.map(|name| (Role::Signer, name.to_owned())));
        for (role, name) in owners {
            let identity = Identity::new(&name, role).map_err(PkiError::from)?;
            pki::issue_certificate(&pki, &identity, VALID_DAYS)?;
        }
        self.write("operator.toml", &(self.tls("operator-demo") + &self.guards))?;
        for id in 1..=NODE_COUNT {
            self.write(&format!("node-{id}.toml"), &self.node_config(id))?;
        }
        Ok(())
    }

    fn node_config(&self, id: u64) -> String {
        let [peers, clients, http] = &self.addresses[id as usize - 1];
        let data = self.path(&format!("node-{id}"));
        format!("node_id = {id}\ndata_dir = {data:?}\n")
            + &self.tls(&format!("node-{id}"))
            + &format!("\n[listen]\npeers = {peers:?}\nclients = {clients:?}\nhttp = {http:?}\n")
            + &self.members
    }

    /// Writes the configuration of a signer. `signs` contains the sections about its keys. Returns the name of the
    /// file.
    pub(super) fn write_signer(&self, name: &str, signs: &str) -> Result<String, DemoError> {
        let state = self.path(&format!("signer-{name}"));
        let file = format!("signer-{name}.toml");
        let common = format!("state_dir = {state:?}\n") + &self.tls(&format!("signer-{name}")) + &self.guards;
        self.write(&file, &(common + signs))?;
        Ok(file)
    }

    fn tls(&self, stem: &str) -> String {
        let file = |name: String| self.path("pki").join(name);
        let (ca, cert, key) =
            (file("ca.pem".into()), file(format!("{stem}.pem")), file(format!("{stem}.key")));
        format!("\n[tls]\nca = {ca:?}\ncert = {cert:?}\nkey = {key:?}\n")
    }

    pub(super) fn path(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    pub(super) fn directory(&self) -> &Path {
        self.directory.path()
    }

    pub(super) fn write(&self, name: &str, text: &str) -> Result<(), DemoError> {
        std::fs::write(self.path(name), text).map_err(DemoError::Scratch)
    }
}
