//! The scripts that add and remove a key. The first key of a cluster and all later ones use them.

use super::{NotPlain, Script, Task};
use std::path::Path;

#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub(crate) enum KeyAction {
    Add,
    Remove,
}

impl KeyAction {
    fn name(self) -> &'static str {
        match self {
            Self::Add => "add",
            Self::Remove => "remove",
        }
    }
}

pub(crate) struct KeyScript<'a> {
    pub(crate) action: KeyAction,
    pub(crate) name: String,
    pub(crate) chain_id: String,
    /// In the order of priority.
    pub(crate) signers: Vec<String>,
    /// The script reads it at each run. `None`: the sections are in `signer.toml`, and the public key is not known yet.
    pub(crate) keys_file: Option<&'a Path>,
}

impl KeyScript<'_> {
    pub(crate) fn file_name(&self) -> String {
        format!("{}-{}", self.action.name(), self.name)
    }

    pub(crate) fn render(&self) -> Result<String, NotPlain> {
        let mut script = Script::default();
        script.set_words("action", [self.action.name()]);
        script.set_words("name", [&self.name]);
        script.set_words("signers", &self.signers);
        script.set_text("chain_id", &self.chain_id);
        script.set_path("keys_file", self.keys_file);
        script.render(Task::Key)
    }
}
