//! `interlock apply`: makes the guard cluster, or the chain files of a signer, match a keys file.

mod plan;
#[cfg(test)]
mod tests;

use crate::base::confirm::ConfirmArgs;
use crate::base::error::{CliError, PkiError};
use crate::base::input_file;
use crate::base::new_files::{NewFile, replace_all};
use crate::base::output::{self, OutputFormat};
use crate::fleet::script::{KeyAction, KeyScript};
use crate::operator::keys_file::{self, KeySection, KeysFile, WantedKey, chain_files, signer_host};
use crate::operator::{OperatorArgs, connect, operator_config, reason, require_none_refused};
use clap::Args;
use interlock_client::{OperatorClient, OperatorError};
use interlock_command::error::codes;
use interlock_core::text::{is_hidden, word};
use interlock_proto::{policy_to_wire, v1};
use plan::Step;
use serde::Serialize;
use std::path::{Path, PathBuf};

#[derive(Debug, Args)]
pub(crate) struct ApplyArgs {
    /// The keys file
    #[arg(required_unless_present = "print")]
    file: Option<PathBuf>,
    #[command(flatten)]
    operator: OperatorArgs,
    /// Change nothing, and exit with 7 if anything differs
    #[arg(long)]
    check: bool,
    /// Print the keys file of the running guard cluster
    #[arg(long, conflicts_with_all = ["file", "check", "signer", "output"])]
    print: bool,
    /// Write the chain files of this signer instead; needs no guard cluster
    #[arg(long, requires = "chain_dir")]
    signer: Option<String>,
    /// Directory for the chain files of --signer
    #[arg(long, value_name = "DIR", requires = "signer")]
    chain_dir: Option<PathBuf>,
    /// Write the script add-KEY, which installs this new key on its signers. With --signer: write only its chain file
    #[arg(long, value_name = "KEY", conflicts_with = "print")]
    add: Option<String>,
    /// Write the script remove-KEY, which retires this key and removes it from its signers
    #[arg(long, value_name = "KEY", conflicts_with_all = ["print", "add", "signer"])]
    remove: Option<String>,
    /// List the signers that have a host; JSON also has the signer.toml for an empty host. Needs no guard cluster
    #[arg(long, conflicts_with_all = ["print", "check", "add", "remove", "signer"])]
    hosts: bool,
    /// Reason, for the audit trail
    #[arg(long, default_value = "interlock apply")]
    reason: String,
    #[command(flatten)]
    confirm: ConfirmArgs,
    #[command(flatten)]
    output: OutputFormat,
}

/// One difference. Programs rely on the JSON names.
#[derive(Debug, Serialize)]
struct StepView<'a> {
    key_name: &'a str,
    action: &'static str,
    details: Vec<String>,
}

pub(crate) async fn run(args: &ApplyArgs) -> Result<(), CliError> {
    let Some(path) = &args.file else { return print(args).await };
    reason(&args.reason)?;
    let (mut wanted, warnings) = keys_file::read_with_warnings(path)?;
    warnings.iter().for_each(|warning| output::note(warning));
    let wrong = |problem| input_file::wrong(path, &problem);
    chain_files::check(&wanted).map_err(wrong)?;
    if args.hosts {
        return signer_host::list(&wanted, &operator_config(&args.operator)?.1.guard, args.output);
    }
    if let Some(name) = args.add.as_ref().or(args.remove.as_ref()) {
        wanted.retain(|key| key.section.name == *name);
        let key =
            wanted.first().ok_or_else(|| wrong(format!("it has no key {name:?}: add its section first")))?;
        if args.signer.is_none() {
            return write_script(args, path, key);
        }
    }
    if let (Some(signer), Some(directory)) = (&args.signer, &args.chain_dir) {
        let mode = chain_files::Mode { only_checks: args.check, only_adds: args.add.is_some() };
        let chain_files::Changes { written, deleted, foreign } =
            chain_files::write(directory, (path, &wanted), signer, mode)?;
        for path in foreign {
            output::note(&format!(
                "{} stays: it is from a keys file with another name. If the signer no longer has this key, delete it",
                path.display()
            ));
        }

        let line = |path: &PathBuf| {
            format!("{} {}\n", if deleted.contains(path) { "delete" } else { "write" }, path.display())
        };
        let paths = [written, deleted.clone()].concat();
        output::show(args.output, &paths, |paths| paths.iter().map(line).collect())?;
        return remaining(if args.check { paths.len() } else { 0 });
    }
    wanted.iter().filter_map(WantedKey::warning).for_each(|warning| output::note(&warning));
    let client = connect(&args.operator).await?;
    let found = client.list_keys().await?.keys;
    let steps = plan::plan(&wanted, &found).map_err(wrong)?;
    let views: Vec<StepView<'_>> = steps.iter().map(|step| view(step, path)).collect();
    output::show(args.output, &views, |views| views.iter().map(render).collect())?;
    if args.check {
        return remaining(steps.len());
    }
    if steps.iter().any(|step| matches!(step, Step::Update { .. })) {
        args.confirm.confirm("Apply the changes that are marked `update`.")?;
    }
    let mut refused = 0;
    for step in &steps {
        let Step::Update { wanted, found } = step else { continue };
        match update(&client, wanted, found, &args.reason).await {
            Ok(()) => output::note(&format!("{} is updated", found.name)),
            Err(error @ (OperatorError::Denied { .. } | OperatorError::Invalid { .. })) => {
                refused += 1;
                output::note(&format!("{}: {error}", found.name));
            }
            Err(error) => return Err(error.into()),
        }
    }
    require_none_refused(refused, wanted.len())?;
    remaining(steps.iter().filter(|step| matches!(step, Step::Waits(_) | Step::Retired(_))).count())
}

fn write_script(args: &ApplyArgs, path: &Path, key: &WantedKey) -> Result<(), CliError> {
    let wrong = |problem: String| input_file::wrong(path, &problem);
    crate::fleet::key_task::listed_signers(path, key).map_err(wrong)?;
    let (action, options) = match args.remove {
        Some(_) => (KeyAction::Remove, "--reason TEXT"),
        None => (KeyAction::Add, "--validator HOST:HOME --service UNIT --comet-rpc http://OTHER_NODE:26657"),
    };
    if let (KeyAction::Add, Some(warning)) = (action, key.warning()) {
        output::note(&warning);
    }

    let KeySection { name, chain_id, signers, .. } = &key.section;
    let script = KeyScript {
        action,
        name: name.clone(),
        chain_id: chain_id.clone(),
        signers: signers.clone(),
        keys_file: Some(path),
    };
    let text = script.render().map_err(|error| wrong(error.to_string()))?;
    if args.check {
        return Ok(());
    }

    let name = script.file_name();
    replace_all(Path::new("."), &[NewFile { path: Path::new(".").join(&name), mode: 0o644, text: &text }])
        .map_err(PkiError::from)?;
    output::note(&format!("next, run: sh {name} {options}"));
    output::show(args.output, &[&name], |_| format!("write {name}\n"))
}

fn remaining(differences: usize) -> Result<(), CliError> {
    match differences {
        0 => Ok(()),
        _ => Err(CliError::new(
            &codes::DIFFERS,
            format!("{differences} difference(s) remain, as listed above"),
        )),
    }
}

/// Each request names the version that the plan saw. So a change by another operator is not overwritten.
async fn update(
    client: &OperatorClient,
    wanted: &WantedKey,
    found: &v1::Key,
    reason: &str,
) -> Result<(), OperatorError> {
    let mut version = found.version;
    if wanted.section.signers != found.signers {
        let signers = v1::SetSignersRequest {
            key_id: found.key_id.clone(),
            expected_version: version,
            signers: wanted.section.signers.clone(),
            reason: reason.to_owned(),
        };
        version = client.set_signers(signers).await?.version;
    }

    if wanted.policy != plan::policy_of(found) {
        let policy = v1::SetPolicyRequest {
            key_id: found.key_id.clone(),
            expected_version: version,
            policy: Some(policy_to_wire(wanted.policy)),
            reason: reason.to_owned(),
            unshare: !wanted.policy.shared,
        };
        version = client.set_policy(policy).await?.version;
    }

    // A primary that an operator has suspended is no difference, so it stays suspended.
    if wanted.section.primary != found.primary {
        let primary = v1::SetPrimaryRequest {
            key_id: found.key_id.clone(),
            expected_version: version,
            signer: wanted.section.primary.clone(),
            reason: reason.to_owned(),
        };
        client.set_primary(primary).await?;
    }
    Ok(())
}

fn view<'a>(step: &Step<'a>, path: &Path) -> StepView<'a> {
    let (key_name, action, details) = match *step {
        Step::Update { wanted, found } => (&found.name, "update", plan::changes(wanted, found)),
        Step::Waits(WantedKey { section, .. }) => {
            let command =
                format!("interlock key add --from {} --name={}", word(path.display()), word(&section.name));
            (&section.name, "waits", vec![format!("state its signing history once: `{command}`")])
        }
        Step::Unlisted(key) => {
            (&key.name, "unlisted", vec!["it stays as it is. If it is yours, add it to the file".into()])
        }
        Step::Retired(key) => {
            (&key.name, "retired", vec!["it never signs again: remove it from the file".into()])
        }
    };
    StepView { key_name, action, details }
}

fn render(step: &StepView<'_>) -> String {
    format!("{} {}\n    {}\n", step.action, step.key_name, step.details.join("\n    "))
}

async fn print(args: &ApplyArgs) -> Result<(), CliError> {
    output::data(&render_file(connect(&args.operator).await?.list_keys().await?.keys)?)
}

fn render_file(mut keys: Vec<v1::Key>) -> Result<String, CliError> {
    keys.retain(plan::belongs_in_file);
    keys.sort_by(|left, right| left.name.cmp(&right.name));
    let sections = keys.iter().filter_map(KeySection::describe).map(|key| toml::Spanned::new(0..0, key));
    let file = KeysFile { key: sections.collect(), ..KeysFile::default() };
    let mut text = toml::to_string(&file).map_err(CliError::answer)?;

    // The filter of all output escapes hidden characters, but TOML reads escapes only in double quotes, as JSON has.
    for chain_id in
        file.key.iter().map(|key| key.get_ref().chain_id.as_str()).filter(|id| id.contains(is_hidden))
    {
        let written = format!("\nchain_id = {}\n", toml::Value::from(chain_id));
        let double_quoted = format!("\nchain_id = {}\n", serde_json::Value::from(chain_id));
        text = text.replace(&written, &double_quoted);
    }
    Ok(text)
}
