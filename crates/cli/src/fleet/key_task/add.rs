//! Moves a key to its signers. All that cannot sign is done and checked before the stop.
//!
//! Invariant: a signer can read the key only after the old signer has stopped, the guard cluster has its last position,
//! and the old node has lost its key file. A position counts only in the run that has read it.

use super::error::{NodeProblem, TaskError};
use super::node::{Node, Switch, need_text};
use super::options::Options;
use super::secrets::{Secrets, Source, digest_of, public_key_in};
use super::shell::each;
use super::{Task, signers};
use crate::base::error::CliError;
use crate::base::output;
use crate::commands::key::add::{Addition, SignerCheck};
use crate::commands::key::args::NewKey;
use crate::commands::key::change::ChangeView;
use crate::commands::key::check_stopped::{DEFAULT_WAIT_S, wait_for_stop};
use crate::commands::key::transfer::{HistorySource, Import};
use crate::operator::holder_of;
use crate::operator::signing_history::ClaimFlags;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use interlock_client::KeyState;
use interlock_core::PublicKey;
use interlock_messages::cometbft::chains::Chain;
use interlock_proto::v1;
use interlock_signer::comet_rpc::CometNode;
use interlock_signer::{comet_address, parse_public_key};
use std::path::PathBuf;
use tempfile::NamedTempFile;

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
            crate::base::git_ignore::protect_file(file);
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
        if self.task.listed.is_some() && options.history.has_settings() {
            return Err(TaskError::usage(
                "the keys file has the settings of the key: give only its signing history",
            )
            .into());
        }
        if options.validator.is_some() && !options.history.state.is_empty() {
            return Err(TaskError::usage("--validator has the signing history: leave out --state").into());
        }
        if let Some(record) = &self.record {
            let state = KeyState::from(record);
            if state == KeyState::Retired || (options.service.is_some() && !state.signs_now()) {
                return Err(
                    TaskError::NotActive { key: record.name.clone(), state: record.state.clone() }.into()
                );
            }
        } else {
            let claim = ClaimFlags { never_signed: true, ..ClaimFlags::default() };
            let key = NewKey { claim, ..self.key_without_history() };
            Addition::read(key)?.check_rights(&self.task.client).await?;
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
        // Without a height, because the next request can reach a node that lacks that one.
        match node.voting_power(None, address).await.map_err(TaskError::WrongRpc)? {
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
            let stopped = wait_for_stop(url, &self.public_key, DEFAULT_WAIT_S).await;
            let no_proof = |error| match &self.options.service {
                Some(unit) => TaskError::NoProof(format!(
                    "{unit} is stopped and disabled, so the validator is down: {error}"
                )),
                None => TaskError::NoProof(format!("{error}")),
            };
            output::data(&stopped.map_err(no_proof)?.render())?;
        }
        Ok(reading)
    }

    /// Gives the signing history to the guard cluster, and then takes the key from the old node.
    async fn add(&self, reading: Option<String>) -> Result<(), CliError> {
        let shell = &self.task.shell;
        let history = &self.options.history;
        let (Some(node), Some(reading)) = (&self.validator, reading) else {
            // An earlier run has read the node, before it took the key.
            if self.options.validator.is_some() || self.try_add(None).await? {
                return Ok(());
            }
            return self.import(&history.state, &history.claim).await;
        };

        let host = &node.place.host;
        let file = as_file(&reading)?;
        if !self.try_add(Some(file.path().to_owned())).await? {
            let state = shell.call("show", host, &[&node.settings.state_file.to_string_lossy()]).await?;
            let file = as_file(&state)?;
            self.import(&[file.path().to_owned()], &ClaimFlags::default()).await?;
        }

        let key_file = node.settings.key_file.to_string_lossy();
        let digest = digest_of(reading.as_bytes());
        shell.call("take_key", host, &[&node.place.home, &key_file, &digest, self.never_signed()]).await?;
        Ok(())
    }

    /// False: an earlier run has added the key. Its signing history may differ.
    async fn try_add(&self, validator: Option<PathBuf>) -> Result<bool, CliError> {
        match Box::pin(self.add_key(validator)).await {
            Err(_) if self.record.is_some() => Ok(false),
            added => added.map(|()| true),
        }
    }

    /// `validator`: a file with the output of `key read-validator`.
    async fn add_key(&self, validator: Option<PathBuf>) -> Result<(), CliError> {
        let history = &self.options.history;
        let mut key = NewKey {
            validator,
            protocol: history.protocol.unwrap_or_default(),
            state: history.state.clone(),
            testnet_run: history.testnet_run,
            policy: history.policy,
            claim: history.claim.clone(),
            old_cluster: history.old_cluster,
            confirm: history.confirm,
            ..self.key_without_history()
        };
        key.signers.extend_from_slice(&history.signers);

        // The script has seen the certificate of each signer. A question would keep the validator stopped.
        let change = Addition::read(key)?.add(&self.task.client, SignerCheck::Skip).await?;
        let view = ChangeView::of(Some(&self.task.name), &change);
        output::show(history.output, &view, |view| format!("{}\n", view.key_id))
    }

    async fn import(&self, states: &[PathBuf], flags: &ClaimFlags) -> Result<(), CliError> {
        let import = Import {
            name: &self.task.name,
            source: HistorySource::of(states, flags)?,
            confirm_jump: false,
            reason: "the old signer signed during the installation",
        };
        import.send(&self.task.client).await.map(drop)
    }

    fn key_without_history(&self) -> NewKey {
        let Task { name, chain_id, signers, listed, .. } = self.task;
        let key =
            NewKey { name: name.clone(), comet_rpc: self.options.comet_rpc.clone(), ..NewKey::default() };
        match listed {
            Some((path, _)) => NewKey { from: Some(path.clone()), ..key },
            None => NewKey {
                chain_id: Some(chain_id.clone()),
                public_key: Some(BASE64.encode(self.public_key.as_bytes())),
                signers: signers.iter().map(|signer| signer.name.clone()).collect(),
                ..key
            },
        }
    }

    fn never_signed(&self) -> &'static str {
        if self.options.history.claim.never_signed { "--never-signed" } else { "" }
    }

    /// With a holder, the chain shows the signatures of Interlock, and no stop.
    fn has_holder(&self) -> bool {
        self.record.as_ref().and_then(holder_of).is_some()
    }
}

/// A temporary file with this text.
fn as_file(text: &str) -> Result<NamedTempFile, TaskError> {
    let failed = |error| TaskError::file(".", error);
    let file = NamedTempFile::with_suffix_in(".json", ".").map_err(failed)?;
    std::fs::write(&file, text).map_err(failed)?;
    Ok(file)
}
