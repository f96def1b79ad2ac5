//! `interlock setup --restore` writes the script of a restore. `interlock restore-step` makes the decisions of that
//! script: it reads what the script has fetched into the directory `run`, and writes lists of jobs there.
//!
//! Invariants: each run reads the machines again, and takes its own attestation. A run continues an earlier one only
//! if the cluster of that run answers.

mod added;
mod args;
mod attestation;
mod finish;
mod fleet;
mod homes;
mod layout;
mod lift;
mod plan;
mod services;
#[cfg(test)]
mod tests;

pub(crate) use args::StepArgs;

use super::args::SetupArgs;
use super::{create_directory, replace, require_new, write};
use crate::base::error::{CliError, codes};
use crate::base::input_file::wrong;
use crate::base::output;
use crate::commands::pki::{self, file_stem, read_file};
use crate::fleet::script::{MACHINES_FILE, NotPlain, Script, Task, machines, plain_line};
use crate::operator::{OperatorArgs, connect, operator_config};
use args::Step;
use fleet::{Fleet, Unit};
use interlock_client::TlsFiles;
use interlock_command::config::location::ConfigKind;
use interlock_core::text::word;
use interlock_node::{Backup, Roster};
use interlock_proto::Identity;
use interlock_restore::old_cluster;
use layout::NewCluster;
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

/// The [`SetupArgs`] that the script was written with.
const SETUP_FILE: &str = "setup.json";
/// The directories of the machines that are not installed yet.
const CLUSTER_DIRECTORY: &str = "cluster";
/// In that directory: a [`NewCluster`].
const CLUSTER_FILE: &str = "cluster.json";
/// In `run`: the cluster of an earlier run answers.
const CONTINUES_FILE: &str = "continues";
const START_TIMEOUT: Duration = Duration::from_secs(60);
const RETRY_PAUSE: Duration = Duration::from_millis(200);

#[derive(Debug, thiserror::Error)]
enum RestoreError {
    #[error(
        "guard nodes still run on {0}, so their cluster may work. If it cannot, run `systemctl disable --now interlock-node` there"
    )]
    GuardsRun(String),
    #[error(
        "{owner} on {host} still runs, or can start again. If it has its own unit or container, stop and disable that"
    )]
    StillRuns { owner: String, host: String },
    #[error(
        "no machine of a guard node answers: run `interlock setup --restore` again, with --guard ID=HOST for each new one"
    )]
    NoGuard,
    #[error(
        "{host} does not answer, so it cannot get {owner}: check that `ssh {host}` works as root or with sudo, without a question"
    )]
    Unreachable { owner: String, host: String },
    #[error(
        "cannot write the settings of {owner}: {problem}. These are options of `interlock setup --restore`"
    )]
    Settings { owner: String, problem: String },
    #[error("{owner} needs {path}: add --secrets DIR, with your copy as DIR/{copy}")]
    SecretMissing { owner: String, path: String, copy: String },
    #[error("the restored state has no key {0:?}: correct --freeze, --skip-key or --added-signer")]
    UnknownKey(String),
    #[error(
        "the quarantine of {0} has ended without its added signer, so it can sign twice. Run `interlock key freeze` now. Then import \
         the newest height of its chain PLUS 24, and register the signer with `interlock key signers`"
    )]
    LiftedAlready(String),
    #[error(
        "this script has started cluster {0}, which does not answer now ({1}). Start its guard nodes with `systemctl start \
         interlock-node`. Only if that cluster is lost too, run `interlock setup --restore` again, with a new --dir"
    )]
    StartedAlready(String, Box<CliError>),
    #[error(transparent)]
    NotPlain(#[from] NotPlain),
}

impl From<RestoreError> for CliError {
    fn from(error: RestoreError) -> Self {
        let code = match error {
            RestoreError::GuardsRun(_) => &codes::OLD_CLUSTER_RUNS,
            _ => &codes::RECOVERY_FAILED,
        };
        Self::new(code, error.to_string())
    }
}

/// What the operator's machine knows.
struct Context<'a> {
    setup: &'a SetupArgs,
    operator: OperatorArgs,
    /// The certificate of the operator, with the newest revocations.
    tls: TlsFiles,
    /// The owner of each certificate, and its serial number unless it is revoked.
    issued: Vec<(Identity, Option<String>)>,
}

impl<'a> Context<'a> {
    fn read(setup: &'a SetupArgs) -> Result<Self, CliError> {
        let operator = OperatorArgs { config: Some(ConfigKind::Operator.path(setup.one.config.as_deref())?) };
        let tls = operator_config(&operator)?.1.tls;
        let ca = replace::check_authority(&setup.one.authority, &tls)?;
        Ok(Self { setup, operator, tls: TlsFiles { ca, ..tls }, issued: pki::issued(&setup.one.authority)? })
    }

    fn in_run(&self, name: &str) -> PathBuf {
        self.setup.dir.join("run").join(name)
    }

    fn in_cluster(&self, name: &str) -> PathBuf {
        self.setup.dir.join(CLUSTER_DIRECTORY).join(name)
    }

    /// The owners of certificates that are not revoked.
    fn valid_owners(&self) -> BTreeSet<String> {
        self.issued.iter().filter(|(_, serial)| serial.is_some()).map(|(owner, _)| file_stem(owner)).collect()
    }

    fn fleet(&self) -> Result<Fleet, CliError> {
        // The operator's own line can name another way to the host.
        let mut hosts = machines::read(&self.setup.dir.join(homes::FILE))?;
        hosts.extend(machines::read(Path::new(MACHINES_FILE))?);
        let mut fleet = Fleet::new(hosts, self.setup);
        fleet.read(&self.in_run(""), &read_file(&self.tls.ca)?);
        Ok(fleet)
    }

    fn write_jobs(&self, list: &str, jobs: impl IntoIterator<Item = Vec<String>>) -> Result<(), CliError> {
        let mut text = String::new();
        for job in jobs {
            text += &plain_line(&job).map_err(RestoreError::from)?;
            text.push('\n');
        }
        Ok(write(&self.in_run(list), &text)?)
    }

    fn new_cluster(&self) -> Result<NewCluster, CliError> {
        read_json(&self.in_cluster(CLUSTER_FILE))
    }

    /// Its first guard node is not installed, so the script has enrolled no signer there.
    fn is_unstarted(&self, cluster: &NewCluster) -> bool {
        self.in_cluster(&cluster.guards[0].owner).exists()
    }

    async fn require_answer(&self, cluster: &NewCluster) -> Result<(), CliError> {
        let answered = hex::encode(connect(&self.operator).await?.members().await?.cluster_id);
        if answered == cluster.id {
            return Ok(());
        }
        let message =
            format!("cluster {answered} answers, but this script has created cluster {}", cluster.id);
        Err(CliError::new(&codes::SPLIT_CLUSTER, message))
    }
}

fn read_json<T: serde::de::DeserializeOwned>(path: &Path) -> Result<T, CliError> {
    serde_json::from_str(&read_file(path)?).map_err(|error| wrong(path, &error))
}

/// Writes the script. Changes no machine and no certificate.
pub(crate) async fn write_script(args: &SetupArgs) -> Result<(), CliError> {
    require_new(&args.dir)?;
    let context = Context::read(args)?;
    args::check_setup(args, &context.issued)?;
    machines::read(Path::new(MACHINES_FILE))?;
    let backup = args.one.backup.as_deref().map(crate::operator::backup_file::open).transpose()?;
    if let Some(Backup { label, state }) = backup.as_ref().map(|file| &file.backup) {
        output::note(&interlock_node::check_revocations(&label.roster, state, &context.tls)?.to_string());
        pki::record_own(
            &args.one.authority,
            state.book().fleet().certificates.values().map(|it| it.pem.as_str()),
        )?;
    }
    let homes = homes::lines(backup.as_ref().map(|file| &file.backup.state), &context.operator).await;
    args.one.like.as_deref().map(replace::read_settings).transpose()?;
    args.one.keys_file.as_deref().map(crate::operator::keys_file::read).transpose()?;

    let mut script = Script::default();
    script.set_path("ca", Some(&context.tls.ca));
    script.set_path("operator", context.operator.config.as_deref());
    let script = script.render(Task::Restore).map_err(RestoreError::from)?;
    let saved = serde_json::to_string(args).map_err(|error| wrong(&args.dir, &error))?;
    create_directory(&args.dir, |draft| {
        write(&draft.join(SETUP_FILE), &saved)?;
        write(&draft.join(homes::FILE), &homes)?;
        Ok(write(&draft.join("restore"), &script)?)
    })?;

    let script = word(args.dir.join("restore").display());
    output::note(&format!(
        "created {script}. It stops all guard nodes, signers and agents, shows its plan, and asks before it restores. \
         To practice, add --rehearse. Run:\nsh {script}"
    ));
    let view = serde_json::json!({ "directory": args.dir.display().to_string(), "revoked": [], "needs": [] });
    output::show(args.output, &view, |_| String::new())
}

pub(crate) async fn step(args: StepArgs) -> Result<(), CliError> {
    let path = args.dir.join(SETUP_FILE);
    let mut setup: SetupArgs = serde_json::from_str(&read_file(&path)?).map_err(|_| {
        wrong(&path, &"it is damaged, or of another release: run `interlock setup --restore` again")
    })?;
    setup.dir.clone_from(&args.dir);
    if let Some(text) = &args.attestation {
        attestation::check(text)?;
    }

    let context = Context::read(&setup)?;
    let fleet = context.fleet()?;
    match args.step {
        Step::Look => {
            let jobs = fleet.hosts.iter().map(|host| vec![host.clone(), fleet::SETTINGS.to_owned()]);
            context.write_jobs("look", jobs)
        }
        Step::Stop => stop(&context, &fleet, &args).await,
        Step::Plan => Box::pin(plan::run(&context, &fleet, args)).await,
        Step::Wait => {
            wait(&context).await?;
            finish::announce(&connect(&context.operator).await?).await;
            Ok(())
        }
        Step::Lift => Box::pin(lift::run(&context, &fleet, args)).await,
        Step::Finish => {
            let blocked = finish::run(&connect(&context.operator).await?).await?;
            Ok(write(&context.in_run("blocked"), &blocked)?)
        }
    }
}

/// Decides what the script stops and copies. It stops nothing beside a cluster that may work.
async fn stop(context: &Context<'_>, fleet: &Fleet, args: &StepArgs) -> Result<(), CliError> {
    let mut earlier = None;
    let mut continues = false;
    if !args.rehearse && context.in_cluster(CLUSTER_FILE).exists() {
        let cluster = earlier.insert(context.new_cluster()?);
        match context.require_answer(cluster).await {
            Ok(()) => continues = true,
            Err(_) if context.is_unstarted(cluster) => {}
            Err(error) => {
                return Err(RestoreError::StartedAlready(cluster.id.clone(), Box::new(error)).into());
            }
        }
    }

    let stops = !args.rehearse && !continues;
    if stops {
        let guards = operator_config(&context.operator)?.1.guard;
        let running = old_cluster::find(&Roster::default(), guards.clone(), &context.tls, output::note).await;
        old_cluster::require_no_quorum(&running)?;
        fleet.require_no_cluster(guards.len(), earlier.as_ref())?;
        output::note(&format!("stopping and disabling {} service(s)", fleet.services.len()));
    } else if continues {
        write(&context.in_run(CONTINUES_FILE), "")?;
    }

    // A rehearsal must show that the backup is usable.
    let skips_guards = continues || (args.rehearse && context.setup.one.backup.is_some());
    context.write_jobs("stop", fleet.services.iter().filter(|_| stops).map(fleet::Service::stop_job))?;
    context.write_jobs(
        "guard-states",
        fleet.of(Unit::Node).filter(|_| !skips_guards).map(fleet::Service::copy_job),
    )?;
    let signers = fleet.of(Unit::Signer).chain(fleet.of(Unit::Agent));
    context.write_jobs("signer-states", signers.map(fleet::Service::copy_job))
}

async fn wait(context: &Context<'_>) -> Result<(), CliError> {
    let cluster = context.new_cluster()?;
    let deadline = Instant::now() + START_TIMEOUT;
    loop {
        let answer = context.require_answer(&cluster).await;
        if answer.is_ok() || Instant::now() > deadline {
            return answer;
        }
        tokio::time::sleep(RETRY_PAUSE).await;
    }
}
