//! Certificates and configurations of a test installation, as an operator would create them.

use std::fmt::Write as _;
use std::fs::Permissions;
use std::net::Ipv4Addr;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use interlock_privval::PeerId;
use interlock_testkit::process::run_to_end;
use interlock_toychain::SigningKey;

use super::chain::CHAIN_ID;
use crate::Outcome;

/// Name of the validator's key.
pub(super) const KEY_NAME: &str = "val";
const PEER_PORT: u16 = 7400;
const CLIENT_PORT: u16 = 7401;
/// A validator waits for its signer on this port, on the loopback interface of their host.
pub(super) const VALIDATOR_PORT: u16 = 26_659;
/// The default settings of a node are suitable for round trips up to this time. For longer ones, the documentation
/// names these settings.
const DEFAULTS_UP_TO: Duration = Duration::from_millis(40);
const FAR_TIMING: &str =
    "\n[timing]\nheartbeat_interval_ms = 120\nelection_timeout_min_ms = 360\nelection_timeout_max_ms = 480\n";

/// A guard node that will be created.
#[derive(Debug, Clone, Copy)]
pub(super) struct Member {
    pub(super) id: u64,
    pub(super) address: Ipv4Addr,
}

/// The directory of a test installation.
#[derive(Debug)]
pub(super) struct Files {
    program: PathBuf,
    home: PathBuf,
    members: Vec<Member>,
}

impl Files {
    /// Creates the directory and the CA.
    pub(super) fn create(program: &Path, home: &Path, members: Vec<Member>) -> Outcome<Self> {
        std::fs::create_dir_all(home.join("logs"))?;
        let files = Self { program: program.to_owned(), home: home.to_owned(), members };
        run_to_end(Command::new(program).args(["pki", "init", "--dir"]).arg(files.pki()))?;
        Ok(files)
    }

    /// The file with the output of a process.
    pub(super) fn log(&self, name: &str) -> PathBuf {
        self.home.join("logs").join(format!("{name}.log"))
    }

    /// The file in which a signer records its signatures.
    pub(super) fn tap(&self, signer: &str) -> PathBuf {
        self.home.join(format!("{signer}.tap"))
    }

    /// Configures and formats all nodes. Returns their configurations in order.
    pub(super) fn nodes(&self, rtt: Duration) -> Outcome<Vec<PathBuf>> {
        let mut cluster_id: Option<String> = None;
        let mut configs = Vec::new();
        for member in &self.members {
            let config = self.write(&format!("node-{}.toml", member.id), &self.node(*member, rtt)?)?;
            let mut format = Command::new(&self.program);
            format.args(["node", "format", "--config"]).arg(&config);
            if let Some(id) = &cluster_id {
                format.args(["--cluster-id", id]);
            }
            let printed = run_to_end(&mut format)?;
            cluster_id.get_or_insert(printed.trim().to_owned());
            configs.push(config);
        }
        Ok(configs)
    }

    /// The configuration of an operator.
    pub(super) fn operator(&self) -> Outcome<PathBuf> {
        let text = self.tls("operator", "bench")? + &self.guards();
        self.write("operator.toml", &text)
    }

    /// The configuration of a signer.
    pub(super) fn signer(&self, name: &str, key: &SigningKey) -> Outcome<PathBuf> {
        self.signer_of(name, key, &format!("tcp://127.0.0.1:{VALIDATOR_PORT}"))
    }

    /// Like [`Self::signer`], with the validator at another address.
    pub(super) fn signer_of(&self, name: &str, key: &SigningKey, validator: &str) -> Outcome<PathBuf> {
        let key_file = self.key_file(name, key)?;
        let node = format!("validator-{name}");
        let place = format!("key_file = {key_file:?}");
        self.signer_with(name, &key_section((KEY_NAME, &place), (&node, validator)))
    }

    /// The configuration of a signer with these sections for its keys.
    pub(super) fn signer_with(&self, name: &str, keys: &str) -> Outcome<PathBuf> {
        self.signer_beside(None, name, keys)
    }

    /// The same, in the region of this guard node. The leadership then follows its leases.
    pub(super) fn signer_beside(&self, node: Option<u64>, name: &str, keys: &str) -> Outcome<PathBuf> {
        let state = self.home.join(format!("{name}-state"));
        std::fs::create_dir_all(&state)?;
        let region = node.map(region_of).unwrap_or_default();
        let text =
            format!("state_dir = {state:?}\n{region}") + &self.tls("signer", name)? + &self.guards() + keys;
        self.write(&format!("{name}.toml"), &text)
    }

    /// The key in the file format of CometBFT, readable only for its owner.
    pub(super) fn key_file(&self, name: &str, key: &SigningKey) -> Outcome<PathBuf> {
        self.write_private(&format!("{name}-priv_validator_key.json"), &key_file(key))
    }

    /// Writes a secret. A signer refuses a file that other users can read.
    pub(super) fn write_private(&self, name: &str, text: &str) -> Outcome<PathBuf> {
        let path = self.write(name, text)?;
        std::fs::set_permissions(&path, Permissions::from_mode(0o600))?;
        Ok(path)
    }

    fn node(&self, member: Member, rtt: Duration) -> Outcome<String> {
        let Member { id, address } = member;
        let data = self.home.join(format!("node-{id}-data"));
        let mut text = format!("node_id = {id}\ndata_dir = {data:?}\n")
            + &region_of(id)
            + &self.tls("node", &id.to_string())?;
        write!(
            text,
            "\n[listen]\npeers = \"{address}:{PEER_PORT}\"\nclients = \"{address}:{CLIENT_PORT}\"\n"
        )?;
        for Member { id, address } in &self.members {
            write!(
                text,
                "\n[[member]]\nid = {id}\npeer_address = \"{address}:{PEER_PORT}\"\n\
                 client_address = \"{address}:{CLIENT_PORT}\"\n"
            )?;
        }
        // The same two signers fail repeatedly here. With a back-off, the benchmark would mainly measure that pause.
        text += "\n[failover]\nbackoff_ms = 0\n";
        if rtt > DEFAULTS_UP_TO {
            text += FAR_TIMING;
        }
        Ok(text)
    }

    fn guards(&self) -> String {
        let guard = |Member { id, address }: &Member| {
            format!("\n[[guard]]\nid = {id}\naddress = \"{address}:{CLIENT_PORT}\"\n")
        };
        self.members.iter().map(guard).collect()
    }

    /// Issues a certificate and returns the section with its files.
    fn tls(&self, role: &str, name: &str) -> Outcome<String> {
        let mut issue = Command::new(&self.program);
        issue.args(["pki", "issue", "--dir"]).arg(self.pki()).args(["--role", role, "--name", name]);
        run_to_end(&mut issue)?;
        let file = |file: String| self.pki().join(file);
        let (ca, cert, key) =
            (file("ca.pem".into()), file(format!("{role}-{name}.pem")), file(format!("{role}-{name}.key")));
        Ok(format!("\n[tls]\nca = {ca:?}\ncert = {cert:?}\nkey = {key:?}\n"))
    }

    fn pki(&self) -> PathBuf {
        self.home.join("pki")
    }

    /// For the plain ASCII strings here, Rust's debug format is also a valid TOML string.
    pub(super) fn write(&self, name: &str, text: &str) -> Outcome<PathBuf> {
        let path = self.home.join(name);
        std::fs::write(&path, text)?;
        Ok(path)
    }
}

fn region_of(node: u64) -> String {
    format!("region = \"site-{node}\"\n")
}

/// The section of a key in its signer's configuration, with the location of its private key and its validator.
pub(super) fn key_section((name, place): (&str, &str), (node, address): (&str, &str)) -> String {
    format!(
        "\n[[key]]\nname = {name:?}\nchain_id = {CHAIN_ID:?}\n{place}\n\n[[key.node]]\nname = {node:?}\n\
         address = {address:?}\n"
    )
}

/// The public key in CometBFT's format.
pub(super) fn public_key_text(key: &SigningKey) -> String {
    BASE64.encode(key.verifying_key().as_bytes())
}

/// The key in the file format of CometBFT.
pub(super) fn key_file(key: &SigningKey) -> String {
    let address = PeerId::of(&key.verifying_key()).as_bytes().iter().fold(String::new(), |mut hex, byte| {
        let _infallible = write!(hex, "{byte:02X}");
        hex
    });
    serde_json::json!({
        "address": address,
        "pub_key": {"type": "tendermint/PubKeyEd25519", "value": public_key_text(key)},
        "priv_key": {"type": "tendermint/PrivKeyEd25519", "value": BASE64.encode(key.to_keypair_bytes())},
    })
    .to_string()
}
