//! Real guard nodes and a real signer, in a directory with old data.
//!
//! Certificates expire and the stored addresses may be in use. So this makes new certificates, and overrides the
//! addresses.

use std::fmt::Write as _;
use std::net::SocketAddr;
use std::path::Path;
use std::process::Command;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use interlock_testkit::http;
use interlock_testkit::ports::free_port;
use interlock_testkit::process::{Process, ProcessSpec, run_to_end};
use interlock_testkit::program::interlock;
use interlock_testkit::wait::until;
use interlock_toychain::{Address, SigningKey};
use serde_json::Value;
use tempfile::TempDir;

/// The third guard node stays dead.
const NODES: [u64; 2] = [1, 2];

pub(crate) struct Site {
    processes: Vec<Process>,
    client_ports: [u16; 2],
    http_ports: [u16; 2],
    directory: TempDir,
}

impl Drop for Site {
    fn drop(&mut self) {
        self.directory.disable_cleanup(std::thread::panicking());
    }
}

impl Site {
    pub(crate) fn new(directory: TempDir) -> Self {
        let client_ports = NODES.map(|_| free_port().unwrap());
        let http_ports = NODES.map(|_| free_port().unwrap());
        let site = Self { processes: Vec::new(), client_ports, http_ports, directory };

        site.run("pki init --dir pki").unwrap();
        for (role, name) in [("node", "1"), ("node", "2"), ("signer", "alpha"), ("operator", "ops")] {
            site.run(&format!("pki issue --dir pki --role {role} --name {name}")).unwrap();
        }
        site.write("operator.toml", &site.client_settings("operator-ops"));
        site
    }

    pub(crate) fn path(&self) -> &Path {
        self.directory.path()
    }

    pub(crate) fn wait_for_rule_version(&self, version: u32) {
        let address = SocketAddr::from(([127, 0, 0, 1], self.http_ports[0]));
        until(&format!("rule version {version}"), || {
            let metrics = http::get(address, "/metrics").ok()?.body;
            metrics.contains(&format!("\ninterlock_rule_version {version}\n")).then_some(())
        });
    }

    pub(crate) fn key(&self) -> SigningKey {
        let file: Value =
            serde_json::from_slice(&std::fs::read(self.directory.path().join("val.json")).unwrap()).unwrap();
        let pair = BASE64.decode(file["priv_key"]["value"].as_str().unwrap()).unwrap();
        SigningKey::from_bytes(pair.first_chunk().unwrap())
    }

    pub(crate) fn start_nodes(&mut self, nodes: &[(u64, &str)]) {
        let peer_ports = NODES.map(|_| free_port().unwrap());
        let mut overrides = String::new();
        for (id, port) in NODES.iter().zip(peer_ports) {
            let addresses = format!("instead_of = '127.55.6.{id}:17400'\naddress = '127.0.0.1:{port}'");
            writeln!(overrides, "[[peer_override]]\nid = {id}\n{addresses}").unwrap();
        }

        for (index, (id, data_dir)) in nodes.iter().enumerate() {
            let (peers, clients, http) =
                (peer_ports[index], self.client_ports[index], self.http_ports[index]);
            let listen = format!(
                "[listen]\npeers = '127.0.0.1:{peers}'\nclients = '127.0.0.1:{clients}'\nhttp = '127.0.0.1:{http}'\n"
            );
            let storage = "[storage]\nevents_retain_days = 36500\n";
            let timing = "[timing]\nelection_timeout_min_ms = 900\nelection_timeout_max_ms = 1200\n";
            let tls = tls(&format!("node-{id}"));
            let settings =
                format!("node_id = {id}\ndata_dir = '{data_dir}'\n{tls}{listen}{storage}{timing}{overrides}");
            self.start("node", &format!("node-{id}"), &settings);
        }
    }

    pub(crate) fn start_signer(&mut self, validator_node: &Address) {
        let key = "[[key]]\nname = 'val'\nchain_id = 'chain-a'\nkey_file = 'val.json'\n\
            witness.on_foreign = 'freeze'\n";
        let node = format!("[[key.node]]\nname = 'node-alpha'\naddress = '{validator_node}'\n");
        let settings =
            format!("state_dir = 'state-alpha'\n{}{key}{node}", self.client_settings("signer-alpha"));
        self.start("signer", "signer-alpha", &settings);
    }

    fn client_settings(&self, owner: &str) -> String {
        let mut settings = tls(owner);
        for (id, port) in NODES.iter().zip(self.client_ports) {
            writeln!(settings, "[[guard]]\nid = {id}\naddress = '127.0.0.1:{port}'").unwrap();
        }
        settings
    }

    fn start(&mut self, role: &str, name: &str, settings: &str) {
        self.write(&format!("{name}.toml"), settings);
        let file = self.directory.path().join(name);
        let spec = ProcessSpec::new(name, interlock(), file.with_extension("log"));
        let spec = spec.argument(role).argument("start").argument("--config");
        self.processes.push(spec.argument(file.with_extension("toml")).start().unwrap());
    }

    fn write(&self, name: &str, text: &str) {
        std::fs::write(self.directory.path().join(name), text).unwrap();
    }

    pub(crate) fn run(&self, line: &str) -> Result<String, String> {
        let mut command = Command::new(interlock());
        run_to_end(command.args(line.split(' ')).current_dir(self.directory.path()))
            .map_err(|error| error.to_string())
    }

    /// What the command prints with any exit code. That of a report or a status also says whether all is well.
    pub(crate) fn printed(&self, line: &str) -> String {
        let mut command = Command::new(interlock());
        command.args(line.split(' ')).current_dir(self.directory.path());
        String::from_utf8(command.output().unwrap().stdout).unwrap()
    }

    pub(crate) fn operate(&mut self, line: &str) -> Result<Value, String> {
        self.processes.iter_mut().for_each(|process| process.must_run().unwrap());
        let answer = self.run(&format!("{line} --config operator.toml --output json"))?;
        Ok(serde_json::from_str(&answer).unwrap())
    }
}

fn tls(owner: &str) -> String {
    format!("[tls]\nca = 'pki/ca.pem'\ncert = 'pki/{owner}.pem'\nkey = 'pki/{owner}.key'\n")
}
