//! Certificates and configurations of a test cluster, as an operator would create them.
//!
//! All texts here are plain ASCII, so Rust's debug format of a string or a path is also valid TOML.

use std::fs::{self, Permissions};
use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use ed25519_dalek::SigningKey;
use sha2::{Digest as _, Sha256};

use crate::ports::{NoFreePort, free_port};
use crate::process::{ProcessSpec, RunError, run_to_end};

const PEER_PORT: u16 = 7400;
const CLIENT_PORT: u16 = 7401;
/// CometBFT's address of a validator is the beginning of its key's digest.
const ADDRESS_BYTES: usize = 20;

/// Ends an upgrade, and waits for a leader. A harness also runs it at its start, because `node format` of release 0.4.0
/// gives the oldest rule version.
pub const RAISE_RULES: [&str; 5] = ["cluster", "raise-rules", "--newest", "--wait", "60"];

#[derive(Debug, thiserror::Error)]
pub enum FilesError {
    #[error("{path}: {source}")]
    File { path: PathBuf, source: io::Error },
    #[error(transparent)]
    Command(#[from] RunError),
}

/// The addresses of a guard node.
#[derive(Debug, Clone, Copy)]
pub struct Member {
    pub id: u64,
    pub peers: SocketAddr,
    pub clients: SocketAddr,
    pub http: Option<SocketAddr>,
}

impl Member {
    /// A guard node that has a host to itself, so it can use the usual ports.
    #[must_use]
    pub fn on_host(id: u64, host: Ipv4Addr) -> Self {
        Self { id, peers: (host, PEER_PORT).into(), clients: (host, CLIENT_PORT).into(), http: None }
    }

    pub fn on_free_ports(id: u64) -> Result<Self, NoFreePort> {
        let address = || free_port().map(|port| SocketAddr::from((Ipv4Addr::LOCALHOST, port)));
        Ok(Self { id, peers: address()?, clients: address()?, http: Some(address()?) })
    }
}

/// The paths of a certificate, its key and its CA.
#[derive(Debug)]
pub struct Certificate {
    pub ca: PathBuf,
    pub cert: PathBuf,
    pub key: PathBuf,
}

/// The directory of a test cluster.
#[derive(Debug, Clone)]
pub struct ClusterFiles {
    pub program: PathBuf,
    pub home: PathBuf,
}

impl ClusterFiles {
    /// Creates the directory and the CA.
    pub fn create(program: &Path, home: &Path) -> Result<Self, FilesError> {
        create_directory(&home.join("logs"))?;
        run_to_end(Command::new(program).args(["pki", "init", "--dir"]).arg(home.join("pki")))?;
        Ok(Self { program: program.to_owned(), home: home.to_owned() })
    }

    #[must_use]
    pub fn log(&self, process: &str) -> PathBuf {
        self.home.join("logs").join(format!("{process}.log"))
    }

    /// The file in which a signer records its signatures.
    #[must_use]
    pub fn tap(&self, process: &str) -> PathBuf {
        self.home.join(format!("{process}.tap"))
    }

    /// The usual data directory of a guard node.
    #[must_use]
    pub fn data_dir(&self, id: u64) -> PathBuf {
        self.home.join(format!("guard-{id}/data"))
    }

    /// The usual state directory of a signer.
    #[must_use]
    pub fn state_dir(&self, process: &str) -> PathBuf {
        self.home.join(process).join("state")
    }

    #[must_use]
    pub fn signer_config(&self, process: &str) -> PathBuf {
        self.home.join(process).join("signer.toml")
    }

    #[must_use]
    pub fn operator_config(&self) -> PathBuf {
        self.home.join("operator.toml")
    }

    /// Issues the certificate, unless it exists.
    pub fn certificate(&self, role: &str, name: &str) -> Result<Certificate, FilesError> {
        let pki = self.home.join("pki");
        let file = |extension: &str| pki.join(format!("{role}-{name}.{extension}"));
        if !file("pem").exists() {
            let mut issue = Command::new(&self.program);
            run_to_end(issue.args(["pki", "issue", "--role", role, "--name", name, "--dir"]).arg(&pki))?;
        }
        Ok(Certificate { ca: pki.join("ca.pem"), cert: file("pem"), key: file("key") })
    }

    /// Configures and formats the founding members. `settings` returns further TOML for a node ID. Returns the cluster
    /// ID and the configurations.
    pub fn found(
        &self,
        members: &[Member],
        settings: impl Fn(u64) -> String,
    ) -> Result<(String, Vec<PathBuf>), FilesError> {
        let (mut cluster_id, mut configs) = (None, Vec::new());
        for member in members {
            let config = self.write_node(member, &self.data_dir(member.id), members, &settings(member.id))?;
            cluster_id = Some(self.format(&config, cluster_id.as_deref())?);
            configs.push(config);
        }
        Ok((cluster_id.unwrap_or_default(), configs))
    }

    /// A node that joins later has no `founders`. `settings` is further TOML.
    pub fn write_node(
        &self,
        member: &Member,
        data: &Path,
        founders: &[Member],
        settings: &str,
    ) -> Result<PathBuf, FilesError> {
        let settings = format!("{settings}{}", self.tls("node", &member.id.to_string())?);
        self.write(format!("guard-{}/node.toml", member.id), &node_config(member, data, founders, &settings))
    }

    /// Formats a founding member, and returns the cluster ID. The first member has none to give.
    pub fn format(&self, config: &Path, cluster_id: Option<&str>) -> Result<String, FilesError> {
        let mut command = self.format_command(config);
        command.args(cluster_id.into_iter().flat_map(|id| ["--cluster-id", id]));
        Ok(run_to_end(&mut command)?.trim().to_owned())
    }

    pub fn format_joiner(&self, config: &Path, cluster_id: &str) -> Result<(), FilesError> {
        run_to_end(self.format_command(config).args(["--join", "--cluster-id", cluster_id]))?;
        Ok(())
    }

    /// How to start a guard node.
    #[must_use]
    pub fn node_spec(&self, id: u64, config: &Path) -> ProcessSpec {
        let name = format!("guard-{id}");
        let spec = ProcessSpec::new(&name, &self.program, self.log(&name));
        spec.argument("node").argument("start").argument("--config").argument(config)
    }

    pub fn write_operator(&self, name: &str, guards: &[Member]) -> Result<PathBuf, FilesError> {
        self.write(self.operator_config(), &(self.tls("operator", name)? + &guard_sections(guards)))
    }

    /// Configures one `process` of the signer `name`. Several processes of one signer are clones. `settings` is further
    /// TOML, such as the sections of keys.
    pub fn write_signer(
        &self,
        (name, process): (&str, &str),
        state: &Path,
        guards: &[Member],
        settings: &str,
    ) -> Result<PathBuf, FilesError> {
        create_directory(state)?;
        let (tls, guards) = (self.tls("signer", name)?, guard_sections(guards));
        // Keys of the top level must stand before the first section. Tests append to the last section.
        let (top, sections) =
            settings.split_at(format!("\n{settings}").find("\n[").unwrap_or(settings.len()));
        self.write(
            self.signer_config(process),
            &format!("state_dir = {state:?}\n{top}{tls}{guards}\n{sections}"),
        )
    }

    /// `name` is a path below the cluster's directory.
    pub fn write(&self, name: impl AsRef<Path>, text: &str) -> Result<PathBuf, FilesError> {
        let path = self.home.join(name);
        create_directory(path.parent().unwrap_or(&self.home))?;
        fs::write(&path, text).map_err(file_error(&path))?;
        Ok(path)
    }

    /// A signer refuses a secret that other users can read.
    pub fn write_private(&self, name: &str, text: &str) -> Result<PathBuf, FilesError> {
        let path = self.write(name, text)?;
        fs::set_permissions(&path, Permissions::from_mode(0o600)).map_err(file_error(&path))?;
        Ok(path)
    }

    fn format_command(&self, config: &Path) -> Command {
        let mut command = Command::new(&self.program);
        command.args(["node", "format", "--config"]).arg(config);
        command
    }

    fn tls(&self, role: &str, name: &str) -> Result<String, FilesError> {
        self.certificate(role, name)?;
        Ok(format!("\n{}", tls_section(&self.home, &format!("{role}-{name}"))))
    }
}

/// The section for the certificate of an owner such as `signer-alpha`, in the directory `pki` below `home`.
#[must_use]
pub fn tls_section(home: &Path, owner: &str) -> String {
    let ca = home.join("pki/ca.pem");
    let cert = home.join(format!("pki/{owner}.pem"));
    let key = home.join(format!("pki/{owner}.key"));
    format!("[tls]\nca = {ca:?}\ncert = {cert:?}\nkey = {key:?}\n")
}

/// The configuration of a guard node. `settings` is further TOML, and includes the section `[tls]`.
#[must_use]
pub fn node_config(member: &Member, data: &Path, founders: &[Member], settings: &str) -> String {
    let Member { id, peers, clients, http } = member;
    let mut text = format!("node_id = {id}\ndata_dir = {data:?}\n{settings}");
    text += &format!("[listen]\npeers = \"{peers}\"\nclients = \"{clients}\"\n");
    if let Some(http) = http {
        let beyond_loopback = if http.ip().is_loopback() { "" } else { "plain_http = true\n" };
        text += &format!("http = \"{http}\"\n{beyond_loopback}");
    }
    for Member { id, peers, clients, .. } in founders {
        text +=
            &format!("[[member]]\nid = {id}\npeer_address = \"{peers}\"\nclient_address = \"{clients}\"\n");
    }
    text
}

#[must_use]
pub fn guard_sections(guards: &[Member]) -> String {
    let section =
        |Member { id, clients, .. }: &Member| format!("\n[[guard]]\nid = {id}\naddress = \"{clients}\"\n");
    guards.iter().map(section).collect()
}

/// The sections of a CometBFT key and of its validator node. `store` is the TOML that locates the private key.
#[must_use]
pub fn key_sections((name, chain_id): (&str, &str), store: &str, (node, address): (&str, &str)) -> String {
    format!(
        "\n[[key]]\nname = {name:?}\nchain_id = {chain_id:?}\n{store}\n\n[[key.node]]\nname = {node:?}\n\
         address = {address:?}\n"
    )
}

/// The public key in CometBFT's format.
#[must_use]
pub fn public_key_text(key: &SigningKey) -> String {
    BASE64.encode(key.verifying_key().as_bytes())
}

/// The address of a validator in commits.
#[must_use]
pub fn validator_address(key: &SigningKey) -> String {
    hex::encode_upper(&Sha256::digest(key.verifying_key())[..ADDRESS_BYTES])
}

/// The content of CometBFT's `priv_validator_key.json`.
#[must_use]
pub fn validator_key_file(key: &SigningKey) -> String {
    serde_json::json!({
        "address": validator_address(key),
        "pub_key": {"type": "tendermint/PubKeyEd25519", "value": public_key_text(key)},
        "priv_key": {"type": "tendermint/PrivKeyEd25519", "value": BASE64.encode(key.to_keypair_bytes())},
    })
    .to_string()
}

fn create_directory(path: &Path) -> Result<(), FilesError> {
    fs::create_dir_all(path).map_err(file_error(path))
}

pub(crate) fn file_error(path: &Path) -> impl FnOnce(io::Error) -> FilesError {
    let path = path.to_owned();
    move |source| FilesError::File { path, source }
}
