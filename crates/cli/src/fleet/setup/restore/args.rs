//! The options of the script of a restore.

use crate::base::error::CliError;
use crate::commands::restore::flags::FloorFlags;
use crate::fleet::setup::args::{SetupArgs, SignerArg};
use crate::operator::wrong_option;
use clap::{Args, ValueEnum};
use interlock_core::SignerId;
use interlock_proto::{Identity, Role};
use std::collections::BTreeSet;
use std::path::PathBuf;

#[derive(Debug, Args)]
#[command(override_usage = "sh DIR/restore [OPTIONS]")]
pub(crate) struct StepArgs {
    /// Directory of the script
    #[arg(long, hide = true)]
    pub(super) dir: PathBuf,
    /// What to decide
    #[arg(long, hide = true)]
    pub(super) step: Step,
    /// Practice: read the machines, show the plan, and restore into a temporary directory. It stops and changes nothing
    #[arg(long)]
    pub(super) rehearse: bool,
    /// How you know that the statements of the plan are true; for the audit trail [default: ask at the terminal]
    #[arg(long, value_name = "TEXT")]
    pub(super) attestation: Option<String>,
    /// With --attestation: what the script could not stop and read, as the plan names it. It is off, and cannot start
    #[arg(long, value_name = "OWNER,...", value_delimiter = ',')]
    pub(super) fenced: Vec<String>,
    /// Freeze this key before its quarantine ends: it was raised after the backup, or stopped while no signer ran
    #[arg(long = "freeze", value_name = "NAME")]
    pub(super) frozen_keys: Vec<String>,
    /// A lost signer got this key after the backup. The script registers it, so the key needs the height of its chain
    #[arg(long = "added-signer", value_name = "KEY=SIGNER", value_parser = added_signer)]
    pub(super) added_signers: Vec<(String, SignerId)>,
    /// Your copies of keys, shares and tokens for new machines: DIR/NAME/FILE for one signer, or DIR/FILE for all
    #[arg(long, value_name = "DIR")]
    pub(super) secrets: Option<PathBuf>,
    #[command(flatten)]
    pub(super) floors: FloorFlags,
}

#[derive(Debug, Clone, Copy, ValueEnum)]
pub(super) enum Step {
    Look,
    Stop,
    Plan,
    Wait,
    Lift,
    Finish,
}

fn added_signer(text: &str) -> Result<(String, SignerId), String> {
    let (key, signer) = text.split_once('=').ok_or("give KEY=SIGNER")?;
    Ok((key.to_owned(), SignerId::parse(signer).map_err(|error| error.to_string())?))
}

/// The signers that `setup` names, each with its host.
pub(super) fn signers(setup: &SetupArgs) -> impl Iterator<Item = &SignerArg> {
    setup.machines.iter().chain(&setup.signers)
}

pub(super) fn check_setup(setup: &SetupArgs, issued: &[(Identity, Option<String>)]) -> Result<(), CliError> {
    let is_issued =
        |name: &str, role| issued.iter().any(|(owner, _)| owner.name == name && owner.role == role);
    for name in &setup.one.lost {
        if !is_issued(name, Role::Node) && !is_issued(name, Role::Signer) {
            return Err(wrong_option("--lost", format!("the CA has no guard node or signer {name:?}")));
        }
    }

    let mut names = BTreeSet::new();
    let mut hosts = BTreeSet::new();
    for SignerArg { name, host, .. } in signers(setup) {
        if !is_issued(name, Role::Signer) {
            let problem =
                format!("the CA has no signer {name:?}: a new machine keeps the name of the lost one");
            return Err(wrong_option("--machine, --signer", problem));
        }
        if host.is_none() || !names.insert(name) || !hosts.insert(host) {
            return Err(wrong_option(
                "--machine, --signer",
                "give NAME=HOST, each with its own name and host",
            ));
        }
    }

    let guards = [setup.guards.clone(), crate::fleet::setup::machines::guards(&setup.machines)].concat();
    if guards.is_empty() { Ok(()) } else { crate::fleet::setup::check_guards(&guards) }
}
