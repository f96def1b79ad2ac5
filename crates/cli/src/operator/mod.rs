//! Connects the commands of operators to the guard cluster: configuration, client and checks of arguments.
//!
//! The modules have what several commands read or show: the files of an operator, and keys in the output.

pub(crate) mod backup_file;
pub(crate) mod hosts;
pub(crate) mod key_view;
pub(crate) mod keys_file;
pub(crate) mod node_config;
pub(crate) mod protocol_name;
pub(crate) mod signing_history;

use crate::base::error::{CliError, codes};
use crate::base::output;
use clap::Args;
use interlock_client::{
    Channels, GuardEndpoint, KeptFile, KeySelector, MemberFile, OperatorClient, OperatorError, TlsFiles,
    TlsMaterial,
};
use interlock_command::config::location::ConfigKind;
use interlock_command::config::{ConfigFile, check_identity, require_tls};
use interlock_command::error::CommandError;
use interlock_core::{KeyId, KeyName};
use interlock_node::certificate_to_renew;
use interlock_proto::{Identity, Role, v1};
use serde::Deserialize;
use std::convert::Infallible;
use std::path::{Path, PathBuf};
use std::time::Duration;

#[derive(Debug, Clone, Default, Args)]
pub struct OperatorArgs {
    /// The operator's configuration [default: $INTERLOCK_CONFIG, else operator.toml here, in
    /// ~/.config/interlock or in /etc/interlock]
    #[arg(long, value_name = "FILE")]
    pub(crate) config: Option<PathBuf>,
}

/// How long a command looks for a leader: longer than an election takes.
const PATIENCE: Duration = Duration::from_secs(5);
/// The system asks each name server for 5 s. So the third one answers within this time.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(12);
/// An export must also work without a quorum.
const NOTE_TIMEOUT: Duration = Duration::from_secs(2);

/// `operator.toml`.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct OperatorConfig {
    pub tls: TlsFiles,
    #[serde(default)]
    pub guard: Vec<GuardEndpoint>,
}

/// Reads the configuration, and checks that its certificate files exist.
pub fn operator_config(args: &OperatorArgs) -> Result<(ConfigFile, OperatorConfig), CliError> {
    let (file, mut config) =
        ConfigFile::read::<OperatorConfig>(&ConfigKind::Operator.path(args.config.as_deref())?)?;
    config.tls = config.tls.relative_to(file.directory());
    require_tls(&file, &config.tls)?;
    Ok((file, config))
}

/// Connects to the guard nodes of the configuration, and to the members of their cluster.
pub async fn connect(args: &OperatorArgs) -> Result<OperatorClient, CliError> {
    let (file, config) = operator_config(args)?;
    // Operators copy secrets to this directory themselves.
    crate::base::git_ignore::protect(interlock_disk::directory_of(file.path()));
    let members = MemberFile::beside(file.path(), output::note);
    let channels = channels(&file, &config)?.following(None, Some(members));
    // A dead name server would use up the time of the first call.
    channels.wait_for_any_address(LOOKUP_TIMEOUT).await;
    let client = OperatorClient::new(channels, PATIENCE);

    // No command waits for a guard node that is down. One that ends first leaves this to the next command.
    let exchanging = client.clone();
    tokio::spawn(async move { exchanging.exchange_revocations().await });
    Ok(client)
}

/// The certificates of a client from [`connect`].
pub(crate) fn tls_of(client: &OperatorClient) -> Result<&TlsMaterial, CliError> {
    client.tls().ok_or_else(|| CliError::answer("the connection has no certificate"))
}

fn channels(file: &ConfigFile, config: &OperatorConfig) -> Result<Channels, CliError> {
    let tls =
        config.tls.load_with(KeptFile::beside(file.path())).map_err(|error| file.wrong(error.to_string()))?;
    if let Some(own) = certificate_to_renew(&tls.status().expiries[0], Some(tls.lifetime_seconds())) {
        output::note(&format!("{}: {}", tls.identity(), own.warning));
    }
    Ok(Channels::new(&config.guard, &tls).map_err(|error| file.wrong(error.to_string()))?)
}

/// Makes all checks that a command makes before it connects. Returns a summary for people.
pub(crate) fn check(path: &Path) -> Result<String, CliError> {
    let (file, config) = operator_config(&OperatorArgs { config: Some(path.to_owned()) })?;
    let identity = check_identity(
        path,
        &config.tls,
        KeptFile::beside(path),
        &[Role::Operator, Role::Viewer, Role::Backup],
    )?;
    channels(&file, &config)?;
    Ok(format!("{identity}, {} guard node(s)", config.guard.len()))
}

/// Parses the name of a key on the command line. Printed commands have `./` before a name that looks like an option.
#[expect(clippy::unnecessary_wraps, reason = "clap needs a result")]
pub(crate) fn key_name(text: &str) -> Result<String, Infallible> {
    Ok(text.strip_prefix("./").unwrap_or(text).to_owned())
}

/// Reads one key by name.
pub(crate) async fn read_key(client: &OperatorClient, name: &str) -> Result<v1::Key, CliError> {
    Ok(read_key_and_pause(client, name).await?.0)
}

/// Reads one key by name, and why automatic failover is paused for all keys, if the node reports such a pause.
pub(crate) async fn read_key_and_pause(
    client: &OperatorClient,
    name: &str,
) -> Result<(v1::Key, Option<String>), CliError> {
    argument("NAME", name, KeyName::parse(name))?;
    let answer = client.show_key(&KeySelector::Name(name.to_owned())).await.map_err(|error| match error {
        // The name is well formed, so the only remaining cause is that no key has this name.
        OperatorError::Invalid { message } => CliError::new(&codes::NO_SUCH_KEY, message),
        other => CliError::Operator(other),
    })?;
    let key = answer.key.ok_or_else(|| CliError::answer("it contains no key"))?;
    Ok((key, answer.automation.and_then(|automation| automation.paused)))
}

/// Returns the parsed argument, or an error that names the argument.
pub fn argument<T, E: std::fmt::Display>(
    argument: &'static str,
    value: &str,
    parsed: Result<T, E>,
) -> Result<T, CliError> {
    parsed.map_err(|error| wrong_argument(argument, value, error.to_string()))
}

/// An error about the value of an argument.
pub fn wrong_argument(argument: &'static str, value: &str, problem: impl Into<String>) -> CliError {
    CommandError::Argument { argument, value: value.to_owned(), problem: problem.into() }.into()
}

/// An error about an option that has no value to show.
pub(crate) fn wrong_option(option: &str, problem: impl std::fmt::Display) -> CliError {
    CliError::new(&codes::BAD_ARGUMENT, format!("{option}: {problem}"))
}

/// Checks the names of signers in an option.
pub(crate) fn check_signers(option: &'static str, names: &[String]) -> Result<(), CliError> {
    names.iter().try_for_each(|name| argument(option, name, Identity::new(name, Role::Signer)).map(drop))
}

/// The result of a command that has listed the keys that were refused.
pub(crate) fn require_none_refused(refused: usize, keys: usize) -> Result<(), CliError> {
    if refused == 0 { Ok(()) } else { Err(CommandError::SomeRefused { refused, keys }.into()) }
}

/// Checks a reason for the audit trail.
pub(crate) fn reason(text: &str) -> Result<(), CliError> {
    argument("--reason", text, interlock_core::Reason::parse(text)).map(drop)
}

pub(crate) fn holder_of(key: &v1::Key) -> Option<&v1::Holder> {
    key.lease.as_ref()?.holder.as_ref()
}

/// The lease epoch that the operator saw. The request is valid for this epoch only.
pub(crate) fn epoch_of(key: &v1::Key) -> Result<u64, CliError> {
    key.lease.as_ref().map(|lease| lease.epoch).ok_or_else(|| CliError::answer("the key has no lease"))
}

/// The ID of the key in `--key`. `text` is the ID itself, or the name of the key.
pub(crate) async fn find_key(client: &OperatorClient, text: Option<&str>) -> Result<Option<KeyId>, CliError> {
    let Some(text) = text else { return Ok(None) };
    Ok(Some(match hex::FromHex::from_hex(text) {
        Ok(id) => KeyId(id),
        Err(_) => interlock_proto::key_id(&read_key(client, text).await?.key_id)?,
    }))
}

/// Tells the leader of an export, for the event trail.
pub(crate) async fn note_export(client: &OperatorClient, request: v1::NoteExportRequest) {
    if !matches!(tokio::time::timeout(NOTE_TIMEOUT, client.note_export(&request)).await, Ok(Ok(()))) {
        output::note("no leader answers, so the event trail does not show this export");
    }
}
