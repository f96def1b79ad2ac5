//! `interlock signer`: enrolls and runs a signer.

pub mod args;
pub mod chain_dir;
mod doctor;
mod file_watch;
mod loaded;
mod permissions;
mod refused;

use crate::config::location::ConfigKind;
use crate::config::{ConfigFile, check_identity, guard_list, require_tls, settings};
use crate::error::CommandError;
use crate::error::start::at_start;
use crate::logging::{self, LogFormat};
use crate::output;
use crate::position::PositionView;
use crate::service::{as_service_user, notify_ready};
use crate::shutdown::{survive_hangup, wait_for_shutdown};
use args::{SignerCommand, SignerEnrollArgs, SignerStartArgs};
use interlock_client::{Channels, CheckIn, KeptFile};
use interlock_core::Position;
use interlock_proto::Role;
use interlock_signer::{Enrolled, EthereumConfig, EthereumSigner, Repinned, SignerConfig};
use loaded::Loaded;
use serde::Serialize;
use std::path::Path;
use std::pin::{Pin, pin};
use tokio::signal::unix::{SignalKind, signal};
use tokio::task::JoinSet;

pub async fn run(command: &SignerCommand) -> Result<(), CommandError> {
    match command {
        SignerCommand::Enroll(args) => enroll(args).await,
        SignerCommand::Start(args) => start(args).await,
        SignerCommand::Doctor(args) => doctor::run(args).await,
    }
}

/// A key whose local watermark was created, or now belongs to another cluster. Programs rely on the JSON names.
#[derive(Debug, Serialize)]
struct EnrolledView {
    key: String,
    key_name: String,
    cluster_id: String,
    /// The signer signs nothing up to and including this height.
    floor_height: u64,
    /// The newest position that was approved before. Null: none.
    approved: Option<ApprovedView>,
}

#[derive(Debug, Serialize)]
#[serde(untagged)]
enum ApprovedView {
    Cometbft(PositionView),
    Generic { numbers: [u64; 3] },
}

async fn enroll(args: &SignerEnrollArgs) -> Result<(), CommandError> {
    let (_, config) = read(&ConfigKind::Signer.path(args.config.as_deref())?)?;
    if config.ethereum.is_some() {
        return enroll_ethereum(&config, args).await;
    }
    let (Repinned { enrolled, refused }, what) = if args.repin {
        (interlock_signer::repin(&config).await?, "pinned")
    } else {
        let enrolled = match args.again {
            true => interlock_signer::enroll_again(&config).await?,
            false => interlock_signer::enroll(&config).await?,
        };
        (Repinned { enrolled, refused: Vec::new() }, "enrolled")
    };
    let mut views = Vec::new();
    for enrolled in enrolled {
        let Enrolled { key, cluster, floor_height, approved, taken_over } = enrolled;
        if let Some(file) = taken_over {
            output::note(&format!(
                "the local watermark of {key} was {}: it has the new name of its section now",
                file.display()
            ));
        }
        let told =
            approved.map_or_else(|| "nothing approved yet".to_owned(), |at| format!("approved up to {at}"));
        output::note(&format!("{what} {key} in cluster {cluster}: floor height {floor_height}, {told}"));
        views.push(EnrolledView {
            key: key.to_string(),
            key_name: key.to_string(),
            cluster_id: cluster.to_string(),
            floor_height,
            approved: match approved {
                Some(Position::Cometbft(position)) => Some(ApprovedView::Cometbft(position.into())),
                Some(Position::Generic(numbers)) => Some(ApprovedView::Generic { numbers }),
                _ => None,
            },
        });
    }
    output::show(args.output, &views, |_| String::new())?;
    refused::report_keys(&refused, config.keys.len())
}

/// The result of enrolling all Ethereum keys. Programs rely on the JSON names.
#[derive(Debug, Serialize)]
struct EnrolledKeysView {
    cluster_id: String,
    /// Keys that were enrolled now.
    enrolled: usize,
    /// Keys that were enrolled before.
    already: usize,
    /// Keys that could not be loaded.
    failures: usize,
    /// Keys that this cluster does not know, or of which it knows less than this signer.
    refused: usize,
}

/// Enrolls many Ethereum keys at once.
pub(crate) async fn enroll_ethereum(
    config: &SignerConfig,
    args: &SignerEnrollArgs,
) -> Result<(), CommandError> {
    // Opening thousands of keystores takes minutes. The log shows the progress.
    logging::start(LogFormat::Text);
    let keys = match args.again {
        true => interlock_signer::enroll_ethereum_again(config).await?,
        false => interlock_signer::enroll_ethereum(config, args.repin).await?,
    };
    let (enrolled, already, failures) = (keys.enrolled, keys.already, keys.failures);
    output::note(&format!(
        "enrolled {enrolled} keys in cluster {}; {already} were already enrolled, {failures} could not be loaded",
        keys.cluster
    ));
    let (cluster_id, refused) = (keys.cluster.to_string(), keys.refused.len());
    let view = EnrolledKeysView { cluster_id, enrolled, already, failures, refused };
    output::show(args.output, &view, |_| String::new())?;
    refused::report_ethereum_keys(&keys, &config.state_dir)
}

/// Runs a signer until it is told to stop. It follows changes of the `[[guard]]` sections in the file `path`.
///
/// `of_options`: the options of Web3Signer, which replace the section `[ethereum]` of that file.
pub(crate) async fn run_signer(
    path: &Path,
    config: SignerConfig,
    of_options: Option<EthereumConfig>,
    args: &SignerStartArgs,
) -> Result<(), CommandError> {
    let (log_format, tap) = (args.log_format, args.signature_tap.as_deref());
    let instance = path.file_stem().map_or_else(String::new, |stem| stem.to_string_lossy().into_owned());
    logging::start_exporting(log_format, &args.export, "interlock-signer", &instance)?;
    let check = move |path: &Path| check_restart(path, of_options.as_ref());
    let run = async |channels: Channels,
                     check_in: CheckIn,
                     lost: Pin<&mut dyn Future<Output = CommandError>>| {
        let mut following = JoinSet::from_iter([guard_list::follow(path.to_owned(), channels)]);
        following.spawn(settings::report_start_errors(check_in, path.to_owned(), check));
        notify_ready();
        // If a write of a watermark failed, this process never signs with that key again. So it ends, and the service
        // manager starts a new one.
        let (reason, ended) = tokio::select! {
            lost = lost => ("a failed write", Err(lost)),
            reason = wait_for_shutdown(args.end_with_stdin) => (reason.map_err(CommandError::Signals)?, Ok(())),
        };
        logging::note(log_format, &format!("shutting down after {reason}"));
        ended
    };
    // Before the start, so that no reload is lost.
    let hangups = signal(SignalKind::hangup()).map_err(CommandError::Signals)?;
    if config.ethereum.is_none() {
        let (loaded, mut signer) = Loaded::start(path, tap).await?;
        logging::note(
            log_format,
            &format!("signer {} runs with {} key(s)", signer.holder(), signer.key_count()),
        );
        let (channels, check_in) = (signer.channels().clone(), signer.check_in().clone());
        let ended = run(channels, check_in, Box::pin(loaded.follow(&mut signer, hangups)).as_mut()).await;
        signer.shutdown().await;
        return ended;
    }
    let running = settings::digest([path]);
    let signer = EthereumSigner::start(&config, tap).await.map_err(at_start)?;
    signer.check_in().change(|report| report.settings = running);
    let keys = signer.key_count();
    logging::note(
        log_format,
        &format!("signer {} runs with {keys} key(s) on {}", signer.holder(), signer.address()),
    );
    if let Some(warning) = interlock_signer::fork_warning(&config) {
        // Filters and searches of operators contain this target.
        tracing::warn!(target: "interlock_cli::signer", "{warning}");
    }
    let ended = run(
        signer.channels().clone(),
        signer.check_in().clone(),
        pin!(permissions::follow(path, &config, &signer, hangups)),
    )
    .await;
    signer.shutdown().await;
    ended
}

/// What a signer needs besides its keys.
fn check_restart(path: &Path, of_options: Option<&EthereumConfig>) -> Result<(), String> {
    // `Loaded` or `permissions` reports a file that cannot be read, and one cause must raise one alarm.
    let Ok((file, mut config)) = ConfigFile::read::<SignerConfig>(path) else { return Ok(()) };
    config.resolve_paths(file.directory());
    config.ethereum = of_options.cloned().or(config.ethereum);

    match config.ethereum {
        Some(_) => interlock_signer::check_restart_ethereum(&config).map_err(|error| error.to_string()),
        None => interlock_signer::check_process(&config).map_err(|error| error.to_string()),
    }
}

async fn start(args: &SignerStartArgs) -> Result<(), CommandError> {
    survive_hangup().map_err(CommandError::Signals)?;
    let path = ConfigKind::Signer.path(args.config.as_deref()).map_err(at_start)?;
    let (_, mut config) = ConfigFile::read::<SignerConfig>(&path).map_err(at_start)?;
    // Other keys are checked one by one, when they start.
    if config.ethereum.is_some() {
        (_, config) = read(&path).map_err(at_start)?;
    }
    Box::pin(run_signer(&path, config, None, args)).await
}

/// Reads a `signer.toml`, without the checks of a start.
pub fn read_unchecked(path: &Path) -> Result<(ConfigFile, SignerConfig), CommandError> {
    let (file, mut config) = ConfigFile::read::<SignerConfig>(path)?;
    config.resolve_paths(file.directory());
    for path in chain_dir::list(&file, config.chain_dir.as_deref())? {
        config.keys.extend(chain_dir::read(&path, file.directory())?);
    }
    Ok((file, config))
}

fn read(path: &Path) -> Result<(ConfigFile, SignerConfig), CommandError> {
    let (file, config) = read_unchecked(path)?;
    check_files(&file, &config)?;
    Ok((file, config))
}

/// Checks the values of the configuration, and that its files exist.
pub(crate) fn check_files(file: &ConfigFile, config: &SignerConfig) -> Result<(), CommandError> {
    let checked = match config.ethereum {
        Some(_) => config.check_ethereum().map(drop),
        None => config.check(),
    };
    checked.map_err(|error| file.wrong(error.to_string()))?;
    require_tls(file, &config.tls)?;
    file.require_parent("state_dir", &config.state_dir)?;
    for key_file in config.keys.iter().filter_map(|key| key.key_file()) {
        file.require_file("key.key_file", key_file)?;
    }
    Ok(())
}

/// Makes the checks of a start, as the user of the service. Returns a summary for people.
pub fn check(path: &Path) -> Result<String, CommandError> {
    let (_, config) = read_unchecked(path)?;
    as_service_user(path, &config.state_dir, || check_start(path))
}

fn check_start(path: &Path) -> Result<String, CommandError> {
    let (file, config) = read(path)?;
    let identity =
        check_identity(path, &config.tls, KeptFile::of_service(&config.state_dir), &[Role::Signer])?;
    if config.ethereum.is_some() {
        interlock_signer::check_start_ethereum(&config).map_err(|error| file.wrong(error.to_string()))?;
        return Ok(format!("{identity}, Ethereum keys, {} guard node(s)", config.guards.len()));
    }
    let in_stores = interlock_signer::check_start(&config).map_err(|error| file.wrong(error.to_string()))?;
    for credentials in config.keys.iter().filter_map(|key| key.witness.as_ref()?.credentials_file.as_ref()) {
        if let Err(error) = std::fs::File::open(credentials) {
            crate::output::note(&format!(
                "warning: the witness cannot read credentials_file {}: {error}",
                credentials.display()
            ));
        }
    }
    let not_asked = match in_stores {
        0 => String::new(),
        count => format!(" ({count} in key stores: `interlock signer doctor` tests them)"),
    };
    let (keys, guards) = (config.keys.len(), config.guards.len());
    Ok(format!("{identity}, {keys} key(s){not_asked}, {guards} guard node(s)"))
}
