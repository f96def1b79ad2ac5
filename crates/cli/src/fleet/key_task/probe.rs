//! `interlock key-probe`: the checks of `add-KEY` and `remove-KEY` that only the machine itself can make.

use super::error::{NodeProblem, TaskError};
use crate::base::error::{CliError, codes};
use crate::base::output;
use clap::Subcommand;
use interlock_command::config::ConfigFile;
use interlock_command::signer::chain_dir;
use interlock_signer::{NodeHome, SignerConfig, check_reach, old_shares};
use interlock_tls::credentials;
use std::path::{Path, PathBuf};

#[derive(Debug, Subcommand)]
pub(crate) enum ProbeCommand {
    /// Check that this signer reaches the guard cluster and the cosigners of a key
    Signer {
        /// Name of the key
        #[arg(long)]
        key: String,
        /// The signer's configuration
        #[arg(long)]
        config: PathBuf,
        /// The prepared chain file, if it exists
        #[arg(long)]
        chain_file: PathBuf,
    },
    /// Print the chain ID of a node, unless another systemd unit runs it
    Node {
        /// Its home directory
        #[arg(long)]
        home: PathBuf,
        /// Its unit
        #[arg(long)]
        service: String,
    },
    /// Print the old shares beside a share file
    OldShares {
        /// The share file
        #[arg(long)]
        file: PathBuf,
    },
}

pub(crate) async fn run(command: &ProbeCommand) -> Result<(), CliError> {
    match command {
        ProbeCommand::Signer { key, config, chain_file } => Box::pin(signer(key, config, chain_file)).await,
        ProbeCommand::Node { home, service } => output::data(&node(home, service)?),
        ProbeCommand::OldShares { file } => {
            let found = old_shares(file).map_err(|error| TaskError::file(file, error))?;
            output::data(&found.iter().map(|path| format!("{}\n", path.display())).collect::<String>())
        }
    }
}

async fn signer(key: &str, path: &Path, chain_file: &Path) -> Result<(), CliError> {
    let (file, mut config) = ConfigFile::read::<SignerConfig>(path)?;
    config.resolve_paths(file.directory());
    if [&config.tls.ca, &config.tls.cert, &config.tls.key].into_iter().any(|it| credentials::is_missing(it)) {
        output::note("only the service can read this certificate: its connections are not checked");
        return Ok(());
    }

    if chain_file.exists() {
        config.keys = chain_dir::read(chain_file, file.directory())?;
    }
    let section = config.keys.iter().find(|section| section.name.as_str() == key);
    let section =
        section.ok_or_else(|| file.wrong(format!("it has no key {key}: use `interlock apply --add`")))?;
    check_reach(&config, section)
        .await
        .map_err(|error| CliError::new(&codes::SCRIPT_STOPPED, error.to_string()))
}

fn node(home: &Path, service: &str) -> Result<String, TaskError> {
    let node = NodeHome::open(home).map_err(|problem| TaskError::file(home, problem))?;
    if let Some(process) = node.running_process()
        && let Ok(groups) = std::fs::read_to_string(format!("/proc/{process}/cgroup"))
        && let Some(unit) = other_unit(&groups, service)
    {
        let problem = NodeProblem::OtherService(unit.to_owned());
        return Err(TaskError::Node { node: home.display().to_string(), problem });
    }
    node.chain_id().map_err(|problem| TaskError::file(home, problem))
}

/// The unit of a process, unless it is `service`. A wrong name could stop the node of another chain. A process in a
/// container shows no unit.
pub(super) fn other_unit<'a>(groups: &'a str, service: &str) -> Option<&'a str> {
    let unit = groups.lines().find_map(|line| line.rsplit('/').next()?.strip_suffix(".service"))?;
    (unit != service.trim_end_matches(".service")).then_some(unit)
}
