//! The scripts of a new cluster, and the list of its machines. Pure.

use super::args::SetupArgs;
use super::{Share, argument};
use crate::base::error::CliError;
use crate::commands::pki::file_stem;
use crate::fleet::script::{KeyAction, KeyScript, MACHINES_FILE, Script, Task};
use interlock_proto::Role;
use interlock_signer::SignerConfig;
use std::collections::BTreeMap;

/// The text of each file, by its path in the directory of the cluster.
pub(super) fn files(args: &SetupArgs, shares: &[Share]) -> Result<BTreeMap<String, String>, CliError> {
    let mut files = BTreeMap::new();
    let line = |share: &Share| Some(format!("{} {}\n", file_stem(&share.identity), share.host.as_ref()?));
    for operator in shares.iter().filter(|share| share.identity.role == Role::Operator) {
        files.insert(
            format!("{}/{MACHINES_FILE}", operator.directory),
            shares.iter().filter_map(line).collect(),
        );
    }

    let services = shares.iter().filter(|share| matches!(share.identity.role, Role::Node | Role::Signer));
    let owners: BTreeMap<_, _> =
        services.map(|share| (&share.directory, file_stem(&share.identity))).collect();
    let mut script = Script::default();
    script.set_words("directories", owners.iter().map(|(directory, owner)| format!("{owner}:{directory}")));
    script.set_text("data_dir", args.data_dir.join("node").display());
    let text = script.render(Task::Cluster).map_err(|error| argument("--signer", &error.to_string()))?;
    files.insert("install".to_owned(), text);

    if let Some(key) = first_key(args, shares) {
        files.insert(key.file_name(), key.render().map_err(|error| argument("--key", &error.to_string()))?);
    }
    Ok(files)
}

/// `None` unless the cluster begins with one CometBFT validator that had no remote signer.
pub(super) fn first_key(args: &SetupArgs, shares: &[Share]) -> Option<KeyScript<'static>> {
    let signers = || shares.iter().filter(|share| share.identity.role == Role::Signer);
    let config = toml::from_str::<SignerConfig>(&signers().next()?.text).ok()?;
    if !args.is_one_validator() || config.tezos.is_some() {
        return None;
    }

    let key = config.keys.first()?;
    Some(KeyScript {
        action: KeyAction::Add,
        name: key.name.to_string(),
        chain_id: key.chain_id.to_string(),
        signers: signers().map(|signer| signer.identity.name.clone()).collect(),
        keys_file: None,
    })
}
