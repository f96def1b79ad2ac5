//! The script that adds a key. The first key of a cluster and all later ones use it.

use super::{NotPlain, Script, Task, on_machine};
use crate::apply::file::WantedKey;
use interlock_signer::{KeyConfig, KeyPlace};
use std::path::Path;

pub(crate) struct KeyScript<'a> {
    /// Each signer with its section, in the order of priority. Never empty.
    pub(crate) sections: Vec<(&'a str, KeyConfig)>,
    /// `None`: the sections are in `signer.toml`, and the public key is not known yet.
    pub(crate) listed: Option<(&'a Path, &'a WantedKey)>,
}

#[derive(Debug, thiserror::Error)]
pub(crate) enum KeyScriptError {
    #[error(transparent)]
    NotPlain(#[from] NotPlain),
    #[error(
        "signer {0} has another threshold than the first one: give `threshold` once, in the [[key]] section"
    )]
    Thresholds(String),
}

impl KeyScript<'_> {
    pub(crate) fn file_name(&self) -> String {
        format!("add-{}", self.sections[0].1.name)
    }

    pub(crate) fn render(&self) -> Result<String, KeyScriptError> {
        let first = &self.sections[0].1;
        let mut places = Vec::new();
        let mut needs = Vec::new();
        for (signer, section) in &self.sections {
            if threshold(section) != threshold(first) {
                return Err(KeyScriptError::Thresholds((*signer).to_owned()));
            }
            let is_copied = matches!(section.place, KeyPlace::File(_) | KeyPlace::Share(_));
            let list = if is_copied { &mut places } else { &mut needs };
            // Only a running service has its credentials.
            let files =
                section.place.files().into_iter().filter(|file| !file.starts_with("$CREDENTIALS_DIRECTORY"));
            list.extend(files.map(|file| format!("{signer}:{}", on_machine(file))));
        }

        let mut script = Script::default();
        script.set_words("name", [&first.name]);
        script.set_words("signers", self.sections.iter().map(|(signer, _)| signer));
        script.set_words("threshold", threshold(first));
        script.set_words("places", places);
        script.set_words("needs", needs);
        script.set_text("chain_id", &first.chain_id);
        script.set_path("keys_file", self.listed.map(|(path, _)| path));

        let (identity, protocol, public_key) = match self.listed {
            Some((_, key)) => {
                (format!("key_id:{}", key.id), key.section.protocol.name(), key.public_key_base64())
            }
            None => (format!("chain_id:{}", first.chain_id), "cometbft", String::new()),
        };
        script.set_text("identity", identity);
        script.set_text("protocol", protocol);
        script.set_text("public_key", public_key);
        Ok(script.render(Task::Key)?)
    }
}

fn threshold(section: &KeyConfig) -> Option<u16> {
    match &section.place {
        KeyPlace::Share(share) => Some(share.threshold),
        _ => None,
    }
}
