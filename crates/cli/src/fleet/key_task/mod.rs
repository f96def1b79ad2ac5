//! `interlock key-task`: the decisions of the scripts `add-KEY` and `remove-KEY`. They only carry files and calls.
//!
//! Each run reads the machines and the guard cluster again, so it can follow a run that failed at any point.

mod add;
mod certificate;
mod check;
mod copies;
mod error;
mod machine;
mod node;
mod options;
pub(crate) mod probe;
mod remove;
mod secrets;
mod shares;
mod shell;
mod signers;
#[cfg(test)]
mod tests;
mod update;

use crate::base::error::{CliError, codes};
use crate::base::input_file;
use crate::fleet::script::{KeyAction, MACHINES_FILE, machines, on_machine, plain_line};
use crate::operator::keys_file::signer_host::SignerHost;
use crate::operator::keys_file::{self, WantedKey, chain_files};
use crate::operator::{OperatorArgs, connect, read_key};
use clap::Args;
use error::TaskError;
use interlock_client::OperatorClient;
use interlock_command::error::Failure as _;
use interlock_proto::v1;
use interlock_signer::KeyConfig;
use options::{Options, RemoveOptions};
use shell::Shell;
use std::path::{Path, PathBuf};

/// A script runs beside `operator.toml`.
const OPERATOR: OperatorArgs = OperatorArgs { config: None };

/// The variables of the script, and its arguments.
#[derive(Debug, Args)]
pub(crate) struct TaskArgs {
    /// What the script does
    action: KeyAction,
    /// The script
    #[arg(long)]
    script: PathBuf,
    /// Name of the key
    #[arg(long)]
    name: String,
    /// Its chain, without a keys file
    #[arg(long)]
    chain_id: String,
    /// Its signers, without a keys file
    #[arg(long, value_delimiter = ' ')]
    signers: Vec<String>,
    /// Its keys file
    #[arg(long)]
    keys_file: Option<PathBuf>,
    /// The arguments of the script
    #[arg(last = true)]
    words: Vec<String>,
}

/// One signer of the key, as the operator describes it.
#[derive(Debug, Clone)]
pub(crate) struct WantedSigner {
    name: String,
    /// `None`: the file `machines` has its host.
    place: Option<SignerHost>,
    /// The key's section, and its text. `None`: it is in `signer.toml`.
    chain_file: Option<(KeyConfig, String)>,
}

struct Task {
    name: String,
    chain_id: String,
    signers: Vec<WantedSigner>,
    /// The keys file, and what it says.
    listed: Option<(PathBuf, WantedKey)>,
    shell: Shell,
    client: OperatorClient,
}

pub(crate) async fn run(args: &TaskArgs) -> Result<(), CliError> {
    if args.action == KeyAction::Remove {
        let options: RemoveOptions = options::parse(&args.script, &args.words)?;
        return remove::run(&Task::new(args, &OPERATOR).await?, &options).await;
    }

    let options = Options::read(&args.script, &args.words)?;
    let task = Task::new(args, &options.history.operator).await?;
    match &options.check {
        Some(homes) => check::run(&task, homes).await,
        None if options.update => update::run(&task, &options).await,
        None if options.copy_shares => shares::copy(&task).await,
        None if options.delete_old_shares => shares::delete_old(&task, options.copy.as_deref()).await,
        None => add::run(&task, &options).await,
    }
}

/// The signers of a key of the keys file at `path`, if a script can install them.
pub(crate) fn listed_signers(path: &Path, key: &WantedKey) -> Result<Vec<WantedSigner>, String> {
    let wrong = |problem: String| format!("line {}, key {}: {problem}", key.line, key.section.name);
    let keys = std::slice::from_ref(key);
    let mut signers = Vec::new();
    let mut first_threshold = None;
    for name in &key.section.signers {
        let Some((section, _)) = chain_files::sections(keys, name)?.pop() else {
            return Err(wrong(format!("give `node`, or [key.on.{name}]")));
        };
        let threshold = machine::threshold_of(&section);
        if *first_threshold.get_or_insert(threshold) != threshold {
            return Err(wrong(format!(
                "signer {name} has another threshold than the first one: give `threshold` once, in the [[key]] section"
            )));
        }
        plain_line(&files_of(&section)).map_err(|error| wrong(error.to_string()))?;

        let text: String = chain_files::render(keys, name)?.into_values().collect();
        let chain_file = Some((section, chain_files::owned_by(path, &text)));
        signers.push(WantedSigner { name: name.clone(), place: key.hosts.get(name).cloned(), chain_file });
    }
    Ok(signers)
}

/// The files of a key on its machine. Only a running service has its credentials, so they are left out.
fn files_of(section: &KeyConfig) -> Vec<String> {
    let files = section.place.files().into_iter();
    files.filter(|file| !file.starts_with("$CREDENTIALS_DIRECTORY")).map(on_machine).collect()
}

impl WantedSigner {
    fn host(&self) -> Result<String, TaskError> {
        if let Some(place) = &self.place {
            return Ok(place.host.clone());
        }

        let path = Path::new(MACHINES_FILE);
        let no_host = || TaskError::NoHost { signer: self.name.clone() };
        if !path.exists() {
            return Err(no_host());
        }
        let mut hosts = machines::read(path).map_err(|error| TaskError::Machines(Box::new(error)))?;
        hosts.remove(&format!("signer-{}", self.name)).ok_or_else(no_host)
    }
}

impl Task {
    async fn new(args: &TaskArgs, operator: &OperatorArgs) -> Result<Self, CliError> {
        let unlisted = |name: &String| WantedSigner { name: name.clone(), place: None, chain_file: None };
        let mut task = Self {
            name: args.name.clone(),
            chain_id: args.chain_id.clone(),
            signers: args.signers.iter().map(unlisted).collect(),
            listed: None,
            shell: Shell { script: args.script.clone() },
            client: connect(operator).await?,
        };

        if let Some(path) = &args.keys_file {
            let wrong = |problem: String| input_file::wrong(path, &problem);
            let key = keys_file::read(path)?.into_iter().find(|key| key.section.name == args.name);
            let key =
                key.ok_or_else(|| wrong(format!("it has no key {:?}: put its section back", args.name)))?;
            task.chain_id.clone_from(&key.section.chain_id);
            task.signers = listed_signers(path, &key).map_err(wrong)?;
            task.listed = Some((path.clone(), key));
        }
        Ok(task)
    }

    /// The key in the guard cluster. `None`: the cluster says that it has no key with this name.
    async fn record(&self) -> Result<Option<v1::Key>, CliError> {
        let record = match read_key(&self.client, &self.name).await {
            Err(error) if error.code() == &codes::NO_SUCH_KEY => return Ok(None),
            read => read?,
        };
        let is_ours = match &self.listed {
            Some((_, key)) => record.key_id == key.id.0,
            None => record.chain_id == self.chain_id,
        };
        if is_ours { Ok(Some(record)) } else { Err(TaskError::NameTaken { key: self.name.clone() }.into()) }
    }

    async fn added_record(&self) -> Result<v1::Key, CliError> {
        Ok(self.record().await?.ok_or_else(|| TaskError::NotAdded { key: self.name.clone() })?)
    }
}
