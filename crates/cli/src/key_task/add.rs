//! Moves a key to its signers. All that cannot sign is done and checked before the stop.
//!
//! Invariant: a signer can read the key only after the old signer has stopped, the guard cluster has its last position,
//! and the old node has lost its key file. A position counts only in the run that has read it.

use super::error::{NodeProblem, TaskError};
use super::node::{Node, Switch, need_text};
use super::options::Options;
use super::secrets::{Secrets, Source, digest_of, public_key_in};
use super::shell::each;
use super::{Task, parse_key_command, run_key_command, signers};
use crate::error::CliError;
use crate::failover::holder_of;
use crate::key::args::KeyCommand;
use crate::output;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use interlock_client::KeyState;
use interlock_core::PublicKey;
use interlock_messages::cometbft::chains::Chain;
use interlock_proto::v1;
use interlock_signer::comet_rpc::CometNode;
use interlock_signer::{comet_address, parse_public_key};
use tempfile::NamedTempFile;

const NEVER_SIGNED: &str = "--never-signed";

struct Move<'a> {
    task: &'a Task,
    options: &'a Options,
    /// The key in the guard cluster, if an earlier run has added it.
    record: Option<v1::Key>,
    public_key: PublicKey,
    /// The node of `--validator`, as long as it has the key.
    validator: Option<Node>,
}

pub(super) async fn run(task: &Task, options: &Options) -> Result<(), CliError> {
    output::note("1. Checking the machines");
    let chain = Chain::find(&task.chain_id, &[]);
    for need in chain.needs {
        output::note(&format!("on {}, {}", chain.name, need_text(need)));
    }

    let record = task.record().await?;
    let machines = signers::look(task).await?;
    let mut deliveries = signers::plan(task, &machines, &options.authority).await?;
    let secrets = Secrets::new(task, &machines, options.key_file.as_deref());
    let key = Move::find(task, options, record, &secrets).await?;
    key.rehearse().await?;
    let switches = Switch::plan(task, &machines, options, key.public_key.as_bytes()).await?;

    let mut source = Source::Signers;
    if options.validator.is_some() || options.key_file.is_some() {
        secrets.split(&machines)?;
        source = Source::Copy;
    }
    each(&mut deliveries, async |delivery| secrets.assign(task, delivery, source).await).await?;

    output::note("2. Preparing the signers");
    signers::prepare(task, &deliveries, &options.authority).await?;
    each(&switches, async |switch| switch.prepare(task).await).await?;
    key.prepare_validator().await?;
    if options.prepare {
        output::note(
            "all is prepared, and no signer uses the key. To move it, run this command without --prepare",
        );
        return Ok(());
    }

    let reading = key.stop().await?;
    output::note("4. Adding the key to the guard cluster");
    key.add(reading).await?;

    output::note("5. Starting the key");
    let state = KeyState::from(&task.added_record().await?);
    let started = each(&deliveries, async |delivery| {
        signers::activate(task, delivery).await?;
        signers::start(task, delivery.machine, &state).await
    })
    .await;
    // If one signer has failed, the others can still sign.
    let switched = each(&switches, async |switch| switch.start(task).await).await;
    started.and(switched)?;

    let connect = if switches.is_empty() { "connect each node to its signer. Then " } else { "" };
    output::note(&format!("Next, {connect}run: sh {} --check HOME", task.shell.script.display()));
    if secrets.directory.exists() {
        output::note(&format!("After that, move {} to offline storage.", secrets.directory.display()));
    }
    Ok(())
}

impl<'a> Move<'a> {
    /// Finds the key, and checks that all sources name the same one.
    async fn find(
        task: &'a Task,
        options: &'a Options,
        record: Option<v1::Key>,
        secrets: &Secrets,
    ) -> Result<Self, CliError> {
        let mut known = match (&task.listed, &record, &options.public_key) {
            (Some((_, key)), ..) => Some(key.public_key.clone()),
            (_, Some(record), _) => Some(PublicKey::new(&record.public_key).map_err(CliError::answer)?),
            (.., Some(text)) => {
                Some(parse_public_key(text).map_err(|error| CliError::PublicKey(error.to_string()))?)
            }
            _ => None,
        };

        let mut validator = None;
        if let Some(place) = &options.validator {
            let node = Node::read(task, place.clone()).await?;
            if let Some(found) = secrets.fetch(task, &node, known.as_ref()).await? {
                known = Some(found);
                validator = Some(node);
            } else if record.is_none() {
                return Err(
                    TaskError::KeyGone { node: place.to_string(), copy: secrets.key_file.clone() }.into()
                );
            }
        }

        if let Some(file) = &options.key_file {
            if !file.is_file() {
                return Err(TaskError::file(file, "it is no file").into());
            }
            crate::git_ignore::protect_file(file);
            if let Some(found) = public_key_in(file)
                && *known.get_or_insert(found.clone()) != found
            {
                return Err(TaskError::file(file, "it is another key").into());
            }
        }
        let public_key = known.ok_or_else(|| TaskError::usage("add --public-key KEY"))?;
        Ok(Self { task, options, record, public_key, validator })
    }

    /// Finds what would fail after the stop.
    async fn rehearse(&self) -> Result<(), CliError> {
        let options = self.options;
        parse_key_command("add", &self.add_options(&options.history))?;
        if let Some(record) = &self.record {
            let state = KeyState::from(record);
            if state == KeyState::Retired || (options.service.is_some() && !state.signs_now()) {
                return Err(
                    TaskError::NotActive { key: record.name.clone(), state: record.state.clone() }.into()
                );
            }
        } else if let KeyCommand::Add(args) =
            parse_key_command("add", &self.add_options(&[NEVER_SIGNED.to_owned()]))?
        {
            crate::key::add::check_rights(&self.task.client, args).await?;
        }

        if let Some(node) = &self.validator {
            if !node.settings.signer_address.is_empty() {
                return Err(node.wrong(NodeProblem::RemoteSigner).into());
            }
            if let Some(url) = &options.comet_rpc
                && node.serves(url)
            {
                return Err(node.wrong(NodeProblem::OwnRpc).into());
            }
        }
        match &options.comet_rpc {
            Some(url) if !self.has_holder() => Ok(self.check_rpc(url).await?),
            _ => Ok(()),
        }
    }

    /// Whether this node will be able to show the stop.
    async fn check_rpc(&self, url: &str) -> Result<(), TaskError> {
        let node = CometNode::at(url).map_err(TaskError::WrongRpc)?;
        let status = node.status().await.map_err(TaskError::WrongRpc)?;
        if status.head.chain_id != self.task.chain_id {
            return Err(TaskError::WrongRpc(format!("it belongs to chain {:?}", status.head.chain_id)));
        }
        if self.options.fenced {
            return Ok(());
        }
        if status.catching_up {
            return Err(TaskError::WrongRpc("it is still catching up".to_owned()));
        }

        let no_proof = |cause: &str| Err(TaskError::NoProof(format!("--comet-rpc: {cause}")));
        let Some(address) = comet_address(self.public_key.as_bytes()) else {
            return no_proof("no CometBFT validator has such a key");
        };
        match node.voting_power(Some(status.head.height), address).await.map_err(TaskError::WrongRpc)? {
            (0, _) => no_proof("the validator is not in the set"),
            (own, all) if own.saturating_mul(3) >= all => {
                no_proof(&format!("the key has {own} of {all} voting power, so the chain halts without it"))
            }
            _ => Ok(()),
        }
    }

    async fn prepare_validator(&self) -> Result<(), TaskError> {
        let Some(node) = &self.validator else { return Ok(()) };
        self.task.shell.call("require_program", &node.place.host, &[]).await?;
        match &self.options.service {
            Some(unit) => node.probe(self.task, unit).await,
            None => Ok(()),
        }
    }

    /// Returns the output of `key read-validator`, which refuses a node that runs.
    async fn stop(&self) -> Result<Option<String>, CliError> {
        let shell = &self.task.shell;
        if let (Some(node), Some(unit)) = (&self.validator, &self.options.service) {
            output::note("3. Stopping the validator");
            shell.call("stop_node", &node.place.host, &[unit]).await?;
        } else {
            output::note("3. Checking that the old signer has stopped");
        }

        let mut reading = None;
        if let Some(node) = &self.validator {
            let text = shell
                .call("read_validator", &node.place.host, &[&node.place.home, self.never_signed()])
                .await?;
            let json: serde_json::Value = serde_json::from_str(&text).unwrap_or_default();
            if json["chain_id"] != self.task.chain_id {
                return Err(node.wrong(NodeProblem::OtherChain(self.task.chain_id.clone())).into());
            }
            reading = Some(text);
        }

        if let Some(url) = self.options.proof_rpc()
            && !self.has_holder()
        {
            let checked =
                run_key_command("check-stopped", &[self.public_key_option(), format!("--comet-rpc={url}")])
                    .await;
            checked.map_err(|error| TaskError::NoProof(error.to_string()))?;
        }
        Ok(reading)
    }

    /// Gives the signing history to the guard cluster, and then takes the key from the old node.
    async fn add(&self, reading: Option<String>) -> Result<(), CliError> {
        let shell = &self.task.shell;
        let history = &self.options.history;
        let (Some(node), Some(reading)) = (&self.validator, reading) else {
            // An earlier run has read the node, before it took the key.
            if self.options.validator.is_some() || self.try_add(history).await? {
                return Ok(());
            }
            return self.import(history).await;
        };

        let host = &node.place.host;
        let (_file, option) = as_file("--validator", &reading)?;
        if !self.try_add(&[history, &[option][..]].concat()).await? {
            let state = shell.call("show", host, &[&node.settings.state_file.to_string_lossy()]).await?;
            let (_file, option) = as_file("--state", &state)?;
            self.import(&[option]).await?;
        }

        let key_file = node.settings.key_file.to_string_lossy();
        let digest = digest_of(reading.as_bytes());
        shell.call("take_key", host, &[&node.place.home, &key_file, &digest, self.never_signed()]).await?;
        Ok(())
    }

    /// False: an earlier run has added the key. Its signing history may differ.
    async fn try_add(&self, history: &[String]) -> Result<bool, CliError> {
        let KeyCommand::Add(args) = parse_key_command("add", &self.add_options(history))? else {
            unreachable!("the verb is `add`")
        };
        match Box::pin(crate::key::add::add_with_known_signers(&args)).await {
            Err(_) if self.record.is_some() => Ok(false),
            added => added.map(|()| true),
        }
    }

    async fn import(&self, history: &[String]) -> Result<(), CliError> {
        let reason = "--reason=the old signer signed during the installation".to_owned();
        self.task.command("import", &[history, &[reason]].concat()).await
    }

    fn add_options(&self, history: &[String]) -> Vec<String> {
        let Task { name, chain_id, signers, listed, .. } = self.task;
        let mut words = vec![format!("--name={name}")];
        if let Some((path, _)) = listed {
            words.push(format!("--from={}", path.display()));
        } else {
            words.extend([format!("--chain-id={chain_id}"), self.public_key_option()]);
            words.extend(signers.iter().map(|signer| format!("--signer={}", signer.name)));
        }
        words.extend(self.options.comet_rpc.iter().map(|url| format!("--comet-rpc={url}")));
        [&words, history].concat()
    }

    fn public_key_option(&self) -> String {
        format!("--public-key={}", BASE64.encode(self.public_key.as_bytes()))
    }

    fn never_signed(&self) -> &'static str {
        if self.options.history.iter().any(|word| word == NEVER_SIGNED) { NEVER_SIGNED } else { "" }
    }

    /// With a holder, the chain shows the signatures of Interlock, and no stop.
    fn has_holder(&self) -> bool {
        self.record.as_ref().and_then(holder_of).is_some()
    }
}

/// A temporary file with this text, and the option that names it.
fn as_file(option: &str, text: &str) -> Result<(NamedTempFile, String), TaskError> {
    let failed = |error| TaskError::file(".", error);
    let file = NamedTempFile::with_suffix_in(".json", ".").map_err(failed)?;
    std::fs::write(&file, text).map_err(failed)?;
    let option = format!("{option}={}", file.path().display());
    Ok((file, option))
}
