//! What the machine of a signer has, and whether the key fits there. Pure.

use super::error::TaskError;
use super::{WantedSigner, files_of};
use crate::fleet::script::on_machine;
use crate::operator::hosts::CHAIN_DIR;
use crate::operator::keys_file::chain_files::HEADER;
use interlock_client::GuardEndpoint;
use interlock_signer::{KeyConfig, KeyPlace, SignerConfig, Taken, needs_restart};
use serde::Deserialize;
use std::collections::BTreeMap;
use std::path::Path;

pub(super) const CONFIG: &str = "signer.toml";

/// The output of the script's function `look`.
#[derive(Debug)]
pub(super) struct Facts {
    pub(super) has_package: bool,
    pub(super) runs: bool,
    is_enabled: bool,
    /// By their paths in `/etc/interlock`.
    pub(super) files: BTreeMap<String, String>,
}

impl Facts {
    pub(super) fn of(files: Vec<(String, String)>) -> Self {
        let mut files = BTreeMap::from_iter(files);
        let mut has = |name: &str| files.remove(name).is_some();
        Self { has_package: has("package"), runs: has("active"), is_enabled: has("enabled"), files }
    }
}

#[derive(Debug)]
pub(super) struct Machine {
    pub(super) signer: String,
    pub(super) host: String,
    pub(super) facts: Facts,
    /// `signer.toml`, if the host has none yet.
    pub(super) new_config: Option<String>,
    config: SignerConfig,
    pub(super) section: KeyConfig,
    /// `None`: the section is in `signer.toml`.
    pub(super) chain_file: Option<String>,
}

/// What puts a changed section of the key into force.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Change {
    Reload,
    /// For this setting.
    Restart(&'static str),
    /// The present shares would stop the key at the next start.
    NewShares,
    /// A whole key becomes split, or the reverse. No update does that.
    OtherForm,
}

pub(super) fn threshold_of(section: &KeyConfig) -> Option<u16> {
    match &section.place {
        KeyPlace::Share(share) => Some(share.threshold),
        _ => None,
    }
}

/// The sections of a chain file. The signer reports a file that cannot be read, and it stops no other key.
fn sections_in(text: &str) -> Vec<KeyConfig> {
    #[derive(Deserialize)]
    struct ChainFile {
        key: Vec<KeyConfig>,
    }
    toml::from_str::<ChainFile>(text).map(|file| file.key).unwrap_or_default()
}

impl Machine {
    /// Refuses the machine of another signer, so that no secret goes there.
    pub(super) fn new(
        key: &str,
        wanted: &WantedSigner,
        facts: Facts,
        guards: &[GuardEndpoint],
    ) -> Result<Self, TaskError> {
        let signer = wanted.name.clone();
        let host = wanted.host()?;
        let (section, chain_file) = wanted.chain_file.clone().unzip();
        let text = match (facts.files.get(CONFIG), &wanted.place) {
            (Some(text), _) if facts.files.contains_key(&format!("signer-{signer}.pem")) => text.clone(),
            (None, Some(place)) => {
                place.config(&signer, guards, section.as_ref().and_then(threshold_of).is_some()).to_string()
            }
            _ => return Err(TaskError::OtherMachine { host, signer }),
        };

        let wrong = |problem| TaskError::RemoteFile { host: host.clone(), path: on_machine(CONFIG), problem };
        let config: SignerConfig =
            toml::from_str(&text).map_err(|error| wrong(error.message().to_owned()))?;
        let mut installed = facts.files.values().flat_map(|text| sections_in(text));
        let section = section.or_else(|| installed.find(|it| it.name.as_str() == key));
        let section =
            section.ok_or_else(|| wrong(format!("it has no key {key}: use `interlock apply --add`")))?;

        let new_config = (!facts.files.contains_key(CONFIG)).then_some(text);
        Ok(Self { signer, host, facts, new_config, config, section, chain_file })
    }

    /// Checks that the signer would start the key.
    pub(super) fn check(&self) -> Result<(), TaskError> {
        let host = self.host.clone();
        self.config.check_key(&self.section).map_err(|error| self.wrong(CONFIG, error))?;
        if self.chain_file.is_none() {
            return Ok(());
        }

        let chain_dir = on_machine(self.config.chain_dir.clone().unwrap_or_default());
        if Path::new(&chain_dir) != Path::new(&on_machine(CHAIN_DIR)) {
            return Err(self.wrong(CONFIG, "add chain_dir = \"chains\" at its top, and restart the signer"));
        }
        if self.facts.is_enabled && !self.facts.runs {
            return Err(TaskError::SignerDown { host });
        }
        self.check_chain_file()?;

        let mut taken = Taken::default();
        taken.add(&self.section).map_err(|error| self.wrong(&self.chain_path(), error))?;
        self.other_keys()
            .try_for_each(|(path, other)| taken.check(&other).map_err(|error| self.wrong(path, error)))
    }

    /// A script changes only a chain file that `apply` wrote, and only if the key has no other section.
    pub(super) fn check_chain_file(&self) -> Result<(), TaskError> {
        if let Some(text) = self.facts.files.get(&self.chain_path())
            && !text.starts_with(HEADER)
        {
            return Err(self.wrong(&self.chain_path(), "`apply` did not write it: move it away"));
        }
        match self.other_keys().find(|(_, other)| other.name == self.section.name) {
            Some((path, _)) => Err(self.wrong(path, "it has a section of this key: remove that first")),
            None => Ok(()),
        }
    }

    /// Compares the wanted section with the installed chain file.
    pub(super) fn change(&self) -> Change {
        let installed = self.facts.files.get(&self.chain_path()).and_then(|text| sections_in(text).pop());
        let Some(old) = &installed else { return Change::Reload };
        let new = &self.section;

        match (threshold_of(old), threshold_of(new)) {
            (Some(_), None) | (None, Some(_)) => Change::OtherForm,
            (Some(before), Some(after)) if before != after || !self.config.has_same_cosigners(old, new) => {
                Change::NewShares
            }
            _ => needs_restart(&self.config, old, new).map_or(Change::Reload, Change::Restart),
        }
    }

    /// Each section outside the chain file of the key, with its file.
    pub(super) fn other_keys(&self) -> impl Iterator<Item = (&String, KeyConfig)> {
        let others = self.facts.files.iter().filter(|(path, _)| **path != self.chain_path());
        others.flat_map(|(path, text)| sections_in(text).into_iter().map(move |section| (path, section)))
    }

    /// A chain file that cannot be read counts, because its key may run with its last good settings.
    pub(super) fn has_other_keys(&self) -> bool {
        let mut chain_files = self.facts.files.keys().filter(|path| path.starts_with(CHAIN_DIR));
        !self.config.keys.is_empty() || chain_files.any(|path| *path != self.chain_path())
    }

    /// Whether an earlier run has let this signer use the key.
    pub(super) fn has_key(&self) -> bool {
        match self.chain_file {
            Some(_) => self.facts.files.contains_key(&self.chain_path()),
            None => self.facts.runs,
        }
    }

    /// The path of the key file or the share. `None`: a key store has the key.
    pub(super) fn secret(&self) -> Option<String> {
        match self.section.place {
            KeyPlace::File(_) | KeyPlace::Share(_) => files_of(&self.section).pop(),
            _ => None,
        }
    }

    /// The secret, unless another chain signs with the same file.
    pub(super) fn own_secret(&self) -> Option<String> {
        let secret = self.secret()?;
        let mut used = self.other_keys().flat_map(|(_, other)| files_of(&other));
        if used.any(|file| Path::new(&file) == Path::new(&secret)) { None } else { Some(secret) }
    }

    pub(super) fn chain_path(&self) -> String {
        format!("{CHAIN_DIR}/{}.toml", self.section.name)
    }

    pub(super) fn wrong(&self, file: &str, problem: impl ToString) -> TaskError {
        TaskError::RemoteFile {
            host: self.host.clone(),
            path: on_machine(file),
            problem: problem.to_string(),
        }
    }
}
