//! Writes the chain files of one signer from a keys file.

use super::{KeySection, WantedKey};
use crate::base::error::CliError;
use crate::base::input_file::{self, FILE_BYTES_MAX};
use crate::base::new_files::{NewFile, replace_all};
use crate::operator::wrong_argument;
use interlock_command::config::ConfigFile;
use interlock_command::error::CommandError;
use interlock_command::signer::chain_dir;
use interlock_document::read_text;
use interlock_signer::{KeyConfig, KeyProtocol, SignerConfig, Taken};
use interlock_tls::{certificates_in, owner_of};
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

/// Only files that begin like this are ever deleted.
pub(crate) const HEADER: &str = "# Written by `interlock apply`. Change the keys file instead.\n";
/// The second line of a chain file begins like this, and names its keys file.
const OWNER: &str = "# Keys file: ";
/// A chain file without that line belongs to this keys file.
const USUAL_OWNER: &str = "keys.toml";

/// Checks the result for each signer, as far as that needs none of its files.
pub(crate) fn check(keys: &[WantedKey]) -> Result<(), String> {
    let signers: BTreeSet<&String> = keys.iter().flat_map(|key| key.section.on.keys()).collect();
    signers.into_iter().try_for_each(|signer| sections(keys, signer).map(drop))
}

/// The checked `[[key]]` sections of `signer`, parsed and as they are written.
pub(crate) fn sections(keys: &[WantedKey], signer: &str) -> Result<Vec<(KeyConfig, toml::Table)>, String> {
    let mut sections = Vec::new();
    for WantedKey { section, line, .. } in keys {
        let name = &section.name;
        if let Some(unknown) = section.on.keys().find(|on| !section.signers.contains(on)) {
            return Err(format!("line {line}, key {name}: [key.on.{unknown}] is not for one of its signers"));
        }
        let Some(mut table) = section.on.get(signer).cloned() else { continue };
        let wrong = |problem: &str| format!("line {line}, key {name}: [key.on.{signer}]: {problem}");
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
        let key: KeyConfig = table.clone().try_into().map_err(|error| wrong(error.message()))?;
        key.check().map_err(|error| wrong(&error.to_string()))?;
        let is_cosigner_only = key.protocol == KeyProtocol::Cometbft && key.nodes.is_empty();
        if is_cosigner_only && section.primary.as_deref() == Some(signer) {
            return Err(wrong("the primary has no validator node: give it one, or correct `primary`"));
        }
        sections.push((key, table));
    }

    let mut taken = Taken::default();
    for (key, _) in &sections {
        taken.add(key).map_err(|error| format!("[key.on.{signer}]: {error}"))?;
    }
    Ok(sections)
}

/// The text of each chain file of `signer`, by the name of its key. A key without `[key.on]` has none.
pub(crate) fn render(keys: &[WantedKey], signer: &str) -> Result<BTreeMap<String, String>, String> {
    let sections = sections(keys, signer)?;
    for KeySection { name, signers, on, .. } in keys.iter().map(|key| &key.section) {
        if !on.is_empty() && !on.contains_key(signer) && signers.iter().any(|listed| listed == signer) {
            return Err(format!("key {name}: [key.on.{signer}]: it is missing"));
        }
    }
    if sections.is_empty() {
        return Err(format!("no key has a section [key.on.{signer}]: correct --signer, or add one"));
    }

    let render = |(key, table): (KeyConfig, toml::Table)| {
        let file = toml::Table::from_iter([("key".to_owned(), vec![table].into())]);
        (key.name.to_string(), format!("{HEADER}{file}"))
    };
    Ok(sections.into_iter().map(render).collect())
}

/// The line that says that a chain file is from this keys file.
fn owner_line(keys_file: &Path) -> String {
    match keys_file.file_name().unwrap_or_default().to_string_lossy() {
        name if name == USUAL_OWNER => String::new(),
        name => format!("{OWNER}{}\n", name.escape_default()),
    }
}

/// The result of [`render`], marked with its keys file.
pub(crate) fn owned_by(keys_file: &Path, text: &str) -> String {
    text.replacen(HEADER, &format!("{HEADER}{}", owner_line(keys_file)), 1)
}

/// The [`owner_line`] and the settings of a chain file. `None`: `apply` did not write it.
fn parts_of(text: &str) -> Option<(&str, &str)> {
    let rest = text.strip_prefix(HEADER)?;
    Some(rest.split_at(if rest.starts_with(OWNER) { rest.find('\n')? + 1 } else { 0 }))
}

/// The chain files that differ from the keys file.
#[derive(Debug, Default)]
pub(crate) struct Changes {
    pub(crate) written: Vec<PathBuf>,
    pub(crate) deleted: Vec<PathBuf>,
    /// Files of other keys files. They stay, and are no difference.
    pub(crate) foreign: Vec<PathBuf>,
}

#[derive(Clone, Copy)]
pub(crate) struct Mode {
    /// Nothing changes.
    pub(crate) only_checks: bool,
    /// The files of other keys stay.
    pub(crate) only_adds: bool,
}

/// Makes `directory` match the keys of `signer`. It deletes only files that `apply` wrote: those of this `keys_file`,
/// and those of keys that it gives to other signers.
pub(crate) fn write(
    directory: &Path,
    (keys_file, keys): (&Path, &[WantedKey]),
    signer: &str,
    mode: Mode,
) -> Result<Changes, CliError> {
    let wrong = |problem: String| input_file::wrong(keys_file, &problem);
    let failed = |path: &Path, source| CommandError::CannotWrite { path: path.to_owned(), source };
    let local = LocalSigner::of(directory);
    let local_name = local.as_ref().and_then(LocalSigner::name);

    // Without the certificate, a signer that has lost its last key looks like a mistyped name.
    let has_no_key = !keys.is_empty() && !keys.iter().any(|key| is_listed(key, signer));
    let files = if has_no_key && local_name.as_deref() == Some(signer) {
        BTreeMap::new()
    } else {
        render(keys, signer).map_err(wrong)?
    };

    let mut found = read_all(directory).map_err(|source| failed(directory, source))?;

    let mut changes = Changes::default();
    let mut new = Vec::new();
    for (name, text) in &files {
        let path = directory.join(format!("{name}.toml"));
        let old = found.remove(&path);
        match old.as_deref().map(parts_of) {
            Some(None) => return Err(input_file::wrong(&path, &"`apply` did not write it: move it away")),
            // Another owner alone is no difference.
            Some(Some((_, settings))) if Some(settings) == text.strip_prefix(HEADER) => {}
            _ => changes.written.push(path.clone()),
        }
        let text = owned_by(keys_file, text);
        if old.as_ref() != Some(&text) {
            new.push((path, text));
        }
    }

    let sections = sections(keys, signer).map_err(wrong)?;
    let mut taken = Taken::default();
    sections.iter().try_for_each(|(key, _)| taken.add(key)).map_err(|error| wrong(error.to_string()))?;
    for (path, text) in found {
        if !mode.only_adds
            && let Some((owner, _)) = parts_of(&text)
        {
            if owner == owner_line(keys_file) || is_for_other_signers(&path, keys, signer) {
                changes.deleted.push(path);
                continue;
            }
            changes.foreign.push(path.clone());
        }
        // The signer reports a file that cannot be read, and it stops no other key.
        for other in chain_dir::read(&path, directory).unwrap_or_default() {
            taken.check(&other).map_err(|error| input_file::wrong(&path, &error))?;
        }
    }

    if let Some(local) = &local {
        local.check(&sections, &taken)?;
        if !changes.deleted.is_empty() {
            local.require_name(signer)?;
        }
    }

    if !mode.only_checks {
        let new: Vec<_> =
            new.iter().map(|(path, text)| NewFile { path: path.clone(), mode: 0o644, text }).collect();
        replace_all(directory, &new).map_err(|error| failed(directory, std::io::Error::other(error)))?;
        changes
            .deleted
            .iter()
            .try_for_each(|path| std::fs::remove_file(path).map_err(|source| failed(path, source)))?;
    }
    Ok(changes)
}

/// Whether the keys file names the key of this chain file, but not for `signer`.
fn is_for_other_signers(chain_file: &Path, keys: &[WantedKey], signer: &str) -> bool {
    let named = keys.iter().find(|key| chain_file.ends_with(format!("{}.toml", key.section.name)));
    named.is_some_and(|key| !is_listed(key, signer))
}

fn is_listed(key: &WantedKey, signer: &str) -> bool {
    key.section.signers.iter().any(|listed| listed == signer)
}

/// The text of each chain file. It is empty if the file cannot be read.
fn read_all(directory: &Path) -> std::io::Result<BTreeMap<PathBuf, String>> {
    let mut found = BTreeMap::new();
    for entry in std::fs::read_dir(directory)? {
        let path = entry?.path();
        if chain_dir::is_chain_file(&path) {
            let text = read_text(&path, FILE_BYTES_MAX).unwrap_or_default();
            found.insert(path, text.as_str().to_owned());
        }
    }
    Ok(found)
}

/// The `signer.toml` beside a directory of chain files. It exists only on the signer's own machine.
struct LocalSigner {
    path: PathBuf,
    config: SignerConfig,
}

impl LocalSigner {
    fn of(directory: &Path) -> Option<Self> {
        let path = directory.with_file_name("signer.toml");
        let (file, config) = ConfigFile::read::<SignerConfig>(&path).ok()?;
        let its_directory = file.directory().join(config.chain_dir.as_ref()?).canonicalize().ok()?;
        (its_directory == directory.canonicalize().ok()?).then_some(Self { path, config })
    }

    /// The name in its certificate, which may not be installed yet.
    fn name(&self) -> Option<String> {
        let pem = read_text(&self.path.parent()?.join(&self.config.tls.cert), FILE_BYTES_MAX).ok()?;
        let certificates = certificates_in(pem.as_bytes()).ok()?;
        Some(owner_of(certificates.first()?).ok()?.name)
    }

    fn require_name(&self, signer: &str) -> Result<(), CliError> {
        let Some(name) = self.name().filter(|name| name != signer) else { return Ok(()) };
        let problem =
            format!("it would delete chain files of the signer {name}: correct --signer or --chain-dir");
        Err(wrong_argument("--signer", signer, &problem))
    }

    /// The sections must fit its settings. Key files may arrive later.
    fn check(&self, sections: &[(KeyConfig, toml::Table)], taken: &Taken<'_>) -> Result<(), CliError> {
        let wrong = |error| input_file::wrong(&self.path, &error);
        self.config.keys.iter().try_for_each(|other| taken.check(other)).map_err(wrong)?;
        sections.iter().try_for_each(|(key, _)| self.config.check_key(key)).map_err(wrong)
    }
}
