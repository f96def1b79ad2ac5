//! The files of a guard cluster in one scratch directory: certificates and configurations, as an operator would write
//! them. The directory is removed at the end.

use super::{DemoError, random};
use interlock_client::{Channels, GuardEndpoint, OperatorClient, TlsFiles};
use std::collections::BTreeMap;
use std::fs::File;
use std::io::Write as _;
use std::net::TcpListener;
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::PathBuf;
use std::process::Stdio;
use std::time::Duration;
use tokio::process::Command;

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
/// How long a call looks for a leader: longer than an election takes.
const PATIENCE: Duration = Duration::from_secs(5);

/// The scratch directory and what is in it.
pub(super) struct Files {
    directory: tempfile::TempDir,
    guards: Vec<GuardEndpoint>,
    /// The address of each guard node's page, by its ID.
    pub(super) status_pages: BTreeMap<u64, String>,
}

impl Files {
    pub(super) async fn create() -> Result<Self, DemoError> {
        let directory =
            tempfile::Builder::new().prefix("interlock-demo-").tempdir().map_err(DemoError::Scratch)?;
        let mut files = Self { directory, guards: Vec::new(), status_pages: BTreeMap::new() };
        files.write_certificates().await?;
        let addresses = free_addresses(3 * NODE_COUNT as usize)?;
        let nodes = (1..).zip(addresses.as_chunks().0);
        let mut members = String::new();
        for (id, [peers, clients, _]) in nodes.clone() {
            members +=
                &format!("\n[[member]]\nid = {id}\npeer_address = {peers:?}\nclient_address = {clients:?}\n");
            files.guards.push(GuardEndpoint { id, address: clients.clone() });
        }
        for (id, [peers, clients, http]) in nodes {
            files.status_pages.insert(id, http.clone());
            let name = format!("node-{id}");
            let listen = format!("\n[listen]\npeers = {peers:?}\nclients = {clients:?}\nhttp = {http:?}\n");
            let config = format!("node_id = {id}\ndata_dir = {name:?}\n{}{listen}{members}", tls(&name));
            files.write(&format!("{name}.toml"), &config)?;
        }
        files.write("operator.toml", &(tls("operator-demo") + &files.guard_sections()))?;
        Ok(files)
    }

    async fn write_certificates(&self) -> Result<(), DemoError> {
        self.run(&format!("pki init --dir pki --valid-days {VALID_DAYS}")).await?;
        let mut owners = vec![("operator", "demo".to_owned())];
        owners.extend((1..=NODE_COUNT).map(|id| ("node", id.to_string())));
        owners.extend(SIGNERS.map(|name| ("signer", name.to_owned())));
        for (role, name) in owners {
            self.run(&format!("pki issue --dir pki --role {role} --name {name} --valid-days {VALID_DAYS}"))
                .await?;
        }
        Ok(())
    }

    fn guard_sections(&self) -> String {
        let section = |GuardEndpoint { id, address }: &GuardEndpoint| {
            format!("\n[[guard]]\nid = {id}\naddress = {address:?}\n")
        };
        self.guards.iter().map(section).collect()
    }

    /// A client with the certificate of the operator.
    pub(super) fn connect(&self) -> Result<OperatorClient, DemoError> {
        let files = TlsFiles {
            ca: self.path("pki/ca.pem"),
            cert: self.path("pki/operator-demo.pem"),
            key: self.path("pki/operator-demo.key"),
        };
        let tls = files.load().map_err(|error| DemoError::Other(error.to_string()))?;
        let channels =
            Channels::new(&self.guards, &tls).map_err(|error| DemoError::Other(error.to_string()))?;
        Ok(OperatorClient::new(channels, PATIENCE))
    }

    pub(super) fn write_signer(&self, name: &str, keys: &str) -> Result<(), DemoError> {
        let name = format!("signer-{name}");
        let config = format!("state_dir = {name:?}\n{}{}{keys}", tls(&name), self.guard_sections());
        self.write(&format!("{name}.toml"), &config)
    }

    pub(super) fn path(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    /// Only the owner can read the file, as a signer requires of a key file.
    pub(super) fn write(&self, name: &str, text: &str) -> Result<(), DemoError> {
        let file = File::options().write(true).create(true).truncate(true).mode(0o600).open(self.path(name));
        file.and_then(|mut file| file.write_all(text.as_bytes())).map_err(DemoError::Scratch)
    }

    /// Runs a command to its end and returns what it printed.
    pub(super) async fn run(&self, line: &str) -> Result<String, DemoError> {
        let name = line.split(" --").next().unwrap_or(line).to_owned();
        let output = async { self.command(line)?.stdin(Stdio::null()).output().await }.await;
        let output = output.map_err(|source| DemoError::Spawn { name: name.clone(), source })?;
        if output.status.success() {
            return Ok(String::from_utf8_lossy(&output.stdout).trim().to_owned());
        }
        let log = String::from_utf8_lossy(&output.stderr).trim().to_owned();
        Err(DemoError::Ended { name, status: output.status, log })
    }

    /// No argument of the demo contains a space, because all paths are relative.
    pub(super) fn command(&self, line: &str) -> std::io::Result<Command> {
        let mut command = Command::new(std::env::current_exe()?);
        command.args(line.split(' ')).current_dir(self.path("")).env("NO_COLOR", "1").kill_on_drop(true);
        Ok(command)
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
