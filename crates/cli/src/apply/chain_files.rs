//! Writes the chain files of one signer from a keys file.

use super::file::WantedKey;
use crate::error::CliError;
use crate::input_file;
use crate::new_files::{NewFile, replace_all};
use interlock_command::error::CommandError;
use interlock_signer::KeyConfig;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

/// Only files that begin like this are ever deleted.
pub(crate) const HEADER: &str = "# Written by `interlock apply`. Change the keys file instead.\n";

/// The text of each chain file of `signer`, by the name of its key. A key without `[key.on]` has none.
pub(crate) fn render(keys: &[WantedKey], signer: &str) -> Result<BTreeMap<String, String>, String> {
    let mut files = BTreeMap::new();
    for section in keys.iter().map(|key| &key.section).filter(|section| !section.on.is_empty()) {
        let name = &section.name;
        if let Some(unknown) = section.on.keys().find(|on| !section.signers.contains(on)) {
            return Err(format!("key {name}: [key.on.{unknown}] is not for one of its signers"));
        }
        if !section.signers.iter().any(|listed| listed == signer) {
            continue;
        }
        let wrong = |problem: &str| format!("key {name}: [key.on.{signer}]: {problem}");
        let mut table = section.on.get(signer).ok_or_else(|| wrong("it is missing"))?.clone();
        let given = [
            ("name", Some(name.as_str().into())),
            ("chain_id", Some(section.chain_id.as_str().into())),
            ("protocol", Some(section.protocol.name().into())),
            ("testnet_run", section.testnet_run.map(|run| run.get().into())),
        ];
        for (setting, value) in given {
            if table.contains_key(setting) {
                return Err(wrong(&format!("remove `{setting}`: it belongs to the [[key]] section")));
            }
            table.extend(value.map(|value| (setting.to_owned(), value)));
        }
        table.clone().try_into::<KeyConfig>().map_err(|error| wrong(error.message()))?;
        let file = toml::Table::from_iter([("key".to_owned(), vec![table].into())]);
        files.insert(name.clone(), format!("{HEADER}{file}"));
    }
    if files.is_empty() {
        return Err(format!("no key has a section [key.on.{signer}]: correct --signer, or add one"));
    }
    Ok(files)
}

/// Makes `directory` match `files`, unless `check` is set. Returns the paths that differed.
pub(super) fn write(
    directory: &Path,
    files: &BTreeMap<String, String>,
    check: bool,
) -> Result<Vec<PathBuf>, CliError> {
    let failed = |path: &Path, source| CommandError::CannotWrite { path: path.to_owned(), source };
    let mut ours = BTreeMap::new();
    for entry in std::fs::read_dir(directory).map_err(|source| failed(directory, source))? {
        let path = entry.map_err(|source| failed(directory, source))?.path();
        let is_toml = path.extension().is_some_and(|extension| extension == "toml");
        let text = is_toml.then(|| std::fs::read_to_string(&path).ok()).flatten();
        ours.extend(text.filter(|text| text.starts_with(HEADER)).map(|text| (path, text)));
    }
    let mut new = Vec::new();
    for (name, text) in files {
        let path = directory.join(format!("{name}.toml"));
        match ours.remove(&path) {
            Some(old) if old == *text => {}
            None if path.exists() => {
                return Err(input_file::wrong(&path, &"`apply` did not write it: move it away"));
            }
            _ => new.push(NewFile { path, mode: 0o644, text }),
        }
    }
    if !check {
        replace_all(directory, &new).map_err(|error| failed(directory, std::io::Error::other(error)))?;
        ours.keys().try_for_each(|path| std::fs::remove_file(path).map_err(|source| failed(path, source)))?;
    }
    Ok(new.into_iter().map(|file| file.path).chain(ours.into_keys()).collect())
}
