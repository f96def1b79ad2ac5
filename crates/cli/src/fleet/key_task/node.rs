//! Reads CometBFT nodes, and connects them to their signers.

use super::Task;
use super::error::{NodeProblem, TaskError};
use super::machine::Machine;
use super::options::Options;
use super::shell::Word;
use crate::base::output;
use crate::base::toml_file::TomlFile;
use crate::operator::hosts::is_local;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use interlock_messages::cometbft::chains::{Chain, Check, Need};
use interlock_signer::{Address, NodeHome, has_setting};
use std::path::Path;
use std::str::FromStr;

const SETTING: &str = "priv_validator_laddr";

/// `HOST:HOME`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct NodePlace {
    pub(super) host: String,
    pub(super) home: String,
}

impl FromStr for NodePlace {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        match text.rsplit_once(':') {
            Some((host, home)) if !host.is_empty() && !home.is_empty() => Ok(Self::new(host, home)),
            _ => Err("give HOST:HOME"),
        }
    }
}

impl std::fmt::Display for NodePlace {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(formatter, "{}:{}", self.host, self.home)
    }
}

impl NodePlace {
    pub(super) fn new(host: &str, home: &str) -> Self {
        Self { host: host.to_owned(), home: home.trim_end_matches('/').to_owned() }
    }

    fn config_path(&self) -> String {
        format!("{}/config/config.toml", self.home)
    }
}

pub(super) struct Node {
    pub(super) place: NodePlace,
    pub(super) settings: NodeHome,
    chain: &'static Chain,
    text: String,
}

impl Node {
    pub(super) async fn read(task: &Task, place: NodePlace) -> Result<Self, TaskError> {
        let text = task.shell.call("show", &place.host, &[&place.config_path()]).await?;
        Self::parse(place, text, &task.chain_id)
    }

    pub(super) fn parse(place: NodePlace, text: String, chain_id: &str) -> Result<Self, TaskError> {
        match NodeHome::parse(Path::new(&place.home), &text) {
            Ok(settings) => Ok(Self { place, chain: settings.chain(chain_id), settings, text }),
            Err(error) => Err(TaskError::RemoteFile {
                path: place.config_path(),
                host: place.host,
                problem: error.message().to_owned(),
            }),
        }
    }

    pub(super) fn wrong(&self, problem: NodeProblem) -> TaskError {
        TaskError::Node { node: self.place.to_string(), problem }
    }

    /// The files of this node that have the private key.
    async fn copies(&self, task: &Task, public_key: &[u8]) -> Result<String, TaskError> {
        let public_key = BASE64.encode(public_key);
        let words = [Word::Remote(&self.place.home), Word::Quoted(&public_key)];
        task.shell.call_with("copies", &self.place.host, &words, "").await
    }

    /// Checks what the chain needs beyond CometBFT, and names what files do not show.
    pub(super) async fn require_needs(&self, task: &Task, public_key: &[u8]) -> Result<(), TaskError> {
        let NodePlace { host, home } = &self.place;
        for need in self.chain.needs {
            let is_met = match need.check {
                Check::Setting { file, path, value } => has_setting(
                    &task.shell.call("show", host, &[&format!("{home}/{file}")]).await?,
                    path,
                    value,
                ),
                Check::AnyKey => {
                    let key_file = self.settings.key_file.to_string_lossy();
                    !task.shell.call("digest", host, &[&key_file]).await?.is_empty()
                }
                Check::ValidatorKey => !self.copies(task, public_key).await?.is_empty(),
                Check::NoOption(_) | Check::ByHand => {
                    output::note(&format!("not checked on {}: {}", self.place, need_text(need)));
                    true
                }
            };
            if !is_met {
                return Err(self.wrong(NodeProblem::Needs(need_text(need))));
            }
        }
        Ok(())
    }

    pub(super) async fn require_no_key(&self, task: &Task, public_key: &[u8]) -> Result<(), TaskError> {
        let copies = self.copies(task, public_key).await?;
        if copies.is_empty() || self.chain.keeps_validator_key() {
            Ok(())
        } else {
            Err(self.wrong(NodeProblem::HasKey(copies.trim().replace('\n', ", "))))
        }
    }

    /// Checks that `unit` exists, and that this is a node of the key's chain.
    pub(super) async fn probe(&self, task: &Task, unit: &str) -> Result<(), TaskError> {
        let chain_id = task.shell.call("probe_node", &self.place.host, &[&self.place.home, unit]).await?;
        if chain_id == task.chain_id {
            Ok(())
        } else {
            Err(self.wrong(NodeProblem::OtherChain(task.chain_id.clone())))
        }
    }

    /// Whether this URL has the host and the RPC port of this node.
    pub(super) fn serves(&self, url: &str) -> bool {
        let settings: toml::Table = self.text.parse().unwrap_or_default();
        let port = settings.get("rpc").and_then(|rpc| rpc.get("laddr")?.as_str()?.rsplit(':').next());
        url.trim_end_matches('/') == format!("http://{}:{}", self.place.host, port.unwrap_or("26657"))
    }

    /// The `config.toml` with which this node listens for its signer at `address`. `None`: it has that already.
    pub(super) fn with_signer(&self, address: &Address) -> Result<Option<String>, NodeProblem> {
        let NodeHome { signer_address, double_sign_check_height, .. } = &self.settings;
        if *double_sign_check_height != 0 {
            return Err(NodeProblem::ChecksHeight);
        }
        let mut config: TomlFile = self.text.parse().map_err(|_| NodeProblem::NotEditable)?;
        // With an identity in it, the two sides have different addresses.
        let is_plain = matches!(address, Address::Tcp { peer_id: None, .. } | Address::Unix { .. });
        if !is_plain || !self.chain.connects_as_usual() {
            return Err(NodeProblem::NotEditable);
        }
        if *signer_address == address.to_string() {
            return Ok(None);
        }
        if !signer_address.is_empty() {
            return Err(NodeProblem::OtherSigner(signer_address.clone()));
        }

        config.insert(SETTING.to_owned(), address.to_string().into());
        Ok(Some(config.to_string()))
    }
}

pub(super) fn need_text(need: &Need) -> String {
    format!("{}. Otherwise {}", need.remedy, need.harm)
}

/// A node that `--service` connects to the signer on its machine.
pub(super) struct Switch<'a> {
    node: Node,
    unit: &'a str,
    new_config: Option<String>,
}

impl<'a> Switch<'a> {
    /// Changes nothing.
    pub(super) async fn plan(
        task: &Task,
        machines: &[Machine],
        options: &'a Options,
        public_key: &[u8],
    ) -> Result<Vec<Self>, TaskError> {
        let validator = options.validator.as_ref();
        let home = options.home.as_ref().or(validator.map(|place| &place.home));
        let (Some(unit), Some(home)) = (&options.service, home) else { return Ok(Vec::new()) };

        let mut switches = Vec::new();
        for machine in machines {
            let address = match &machine.section.nodes[..] {
                [] => continue,
                [only] if is_local(&only.address) => &only.address,
                _ => {
                    return Err(TaskError::usage(
                        "--service needs each node on the machine of its signer: use --prepare",
                    ));
                }
            };

            let own = validator.filter(|place| place.host == machine.host);
            let node =
                Node::read(task, own.cloned().unwrap_or_else(|| NodePlace::new(&machine.host, home))).await?;
            if own.is_none() {
                node.require_no_key(task, public_key).await?;
            }
            let new_config = node.with_signer(address).map_err(|problem| node.wrong(problem))?;
            switches.push(Self { node, unit, new_config });
        }

        if switches.is_empty() {
            return Err(TaskError::usage("no signer of this key has a CometBFT node: leave out --service"));
        }
        Ok(switches)
    }

    pub(super) async fn prepare(&self, task: &Task) -> Result<(), TaskError> {
        self.node.probe(task, self.unit).await?;
        let Some(text) = &self.new_config else { return Ok(()) };
        let place = &self.node.place;
        task.shell
            .call_with("stage_node", &place.host, &[Word::Remote(&place.config_path())], text)
            .await
            .map(drop)
    }

    /// Its signer must run: a node exits if none connects.
    pub(super) async fn start(&self, task: &Task) -> Result<(), TaskError> {
        let place = &self.node.place;
        match self.new_config {
            Some(_) => {
                task.shell.call("switch_node", &place.host, &[self.unit, &place.config_path()]).await?
            }
            None => task.shell.call("start_node", &place.host, &[self.unit]).await?,
        };
        Ok(())
    }
}
