//! `interlock key`: the keys of the guard cluster.

pub(crate) mod add;
mod all;
pub(crate) mod args;
pub(crate) mod change;
pub(crate) mod check_stopped;
mod explain;
pub(crate) mod in_set;
mod lift_quarantine;
mod read_validator;
mod signer_names;
mod team;
pub(crate) mod transfer;

use crate::base::error::{CliError, codes};
use crate::base::output::{self, OutputFormat};
use crate::operator::key_view::{KeyView, render_key, render_keys};
use crate::operator::{OperatorArgs, connect, read_key_and_pause, wrong_option};
use args::KeyCommand;
use interlock_client::OperatorClient;

pub(crate) async fn run(command: &KeyCommand) -> Result<(), CliError> {
    match command {
        KeyCommand::Add(args) => add::run(args).await,
        KeyCommand::ReadValidator { home, never_signed } => {
            read_validator::read_validator(home, *never_signed)
        }
        KeyCommand::CheckStopped(args) => check_stopped::check_stopped(args).await,
        KeyCommand::List { operator, output } => list(operator, *output).await,
        KeyCommand::Show { name, operator, output } => show(&connect(operator).await?, name, *output).await,
        KeyCommand::Explain(args) => explain::explain(args).await,
        KeyCommand::Policy(args) => change::policy(args).await,
        KeyCommand::Signers(args) => change::signers(args).await,
        KeyCommand::Team(args) => team::run(args).await,
        KeyCommand::Freeze(args) => change::freeze(args).await,
        KeyCommand::Unfreeze(args) => change::unfreeze(args).await,
        KeyCommand::Retire(args) => change::retire(args).await,
        KeyCommand::Remove(args) => change::remove(args).await,
        KeyCommand::LiftQuarantine(args) => lift_quarantine::lift_quarantine(args).await,
        KeyCommand::Import(args) => transfer::import(args).await,
        KeyCommand::Export(args) => transfer::export(args).await,
        KeyCommand::AddAll(args) => all::add_all(args).await,
        KeyCommand::ImportAll(args) => all::import_all(args).await,
        KeyCommand::ExportAll { operator, network } => all::export_all(operator, network).await,
        KeyCommand::FreezeAll(args) => all::freeze::freeze_all(args).await,
        KeyCommand::UnfreezeAll(args) => all::freeze::unfreeze_all(args).await,
    }
}

async fn list(operator: &OperatorArgs, format: OutputFormat) -> Result<(), CliError> {
    let answer = connect(operator).await?.list_keys().await?;
    let keys = answer.keys.iter().map(KeyView::read).collect::<Result<Vec<_>, _>>()?;
    if let Some(why) = answer.automation.and_then(|automation| automation.paused) {
        output::note(&format!("automatic failover is paused for all keys: {why}"));
    }
    output::show(format, &keys, |keys| render_keys(keys))
}

pub(crate) async fn show(client: &OperatorClient, name: &str, format: OutputFormat) -> Result<(), CliError> {
    let (key, all) = read_key_and_pause(client, &name_of(client, name).await?).await?;
    output::show(format, &KeyView::read(&key)?.with_automation_of_all(all), render_key)
}

/// A public key of Ethereum is longer than any name.
async fn name_of(client: &OperatorClient, text: &str) -> Result<String, CliError> {
    let Some(public_key) = all::public_keys::parse(text) else { return Ok(text.to_owned()) };
    let keys = client.list_keys().await?.keys.into_iter();
    let names: Vec<String> =
        keys.filter(|key| key.public_key == public_key.as_bytes()).map(|key| key.name).collect();
    match &names[..] {
        [name] => Ok(name.clone()),
        [] => Err(CliError::new(&codes::NO_SUCH_KEY, "no key has this public key".to_owned())),
        _ => Err(wrong_option("NAME", format!("{} have this public key: give one name", names.join(", ")))),
    }
}
