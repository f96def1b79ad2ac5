//! Shell scripts that bring files to machines over `ssh`. An operator can read a script first, and repeat it after any
//! failure. The commands that write them touch no validator key.

mod key;
pub(crate) mod machines;
pub(crate) mod printed;

pub(crate) use key::{KeyAction, KeyScript};

use interlock_core::text::{is_hidden, word};
use std::collections::BTreeMap;
use std::fmt::Display;
use std::path::Path;

/// Beside `operator.toml`: each line has the owner of a certificate, and its host. Secrets go to these hosts, so no
/// other machine is asked for them.
pub(crate) const MACHINES_FILE: &str = "machines";

#[derive(Clone, Copy)]
pub(crate) enum Task {
    Cluster,
    Machine,
    Key,
    Certificates,
    Restore,
}

/// A value that would be more than text for the shell of another machine.
#[derive(Debug, thiserror::Error)]
#[error("{0:?}: use only letters, digits and - _ . / in paths and hosts")]
pub(crate) struct NotPlain(pub(crate) String);

/// The variables of a script.
#[derive(Default)]
pub(crate) struct Script {
    lists: BTreeMap<&'static str, Vec<String>>,
    texts: BTreeMap<&'static str, String>,
}

impl Script {
    /// Words that other shells read.
    pub(crate) fn set_words(
        &mut self,
        variable: &'static str,
        words: impl IntoIterator<Item = impl Display>,
    ) {
        self.lists.insert(variable, words.into_iter().map(|word| word.to_string()).collect());
    }

    /// Any text. The script must quote it, and check it with `plain` before another shell reads it.
    pub(crate) fn set_text(&mut self, variable: &'static str, text: impl Display) {
        self.texts.insert(variable, text.to_string());
    }

    /// A file on the operator's machine.
    pub(crate) fn set_path(&mut self, variable: &'static str, path: Option<&Path>) {
        let path = path.and_then(|path| std::path::absolute(path).ok()).unwrap_or_default();
        self.set_text(variable, path.display());
    }

    pub(crate) fn render(&self, task: Task) -> Result<String, NotPlain> {
        let mut script = "#!/bin/sh\n".to_owned();
        for (name, words) in &self.lists {
            script += &format!("{name}='{}'\n", plain_line(words)?);
        }
        for (name, text) in &self.texts {
            script += &format!("{name}={}\n", posix_word(text));
        }

        let steps = match task {
            Task::Cluster => include_str!("cluster.sh"),
            Task::Machine => include_str!("machine.sh"),
            Task::Key => include_str!("key.sh"),
            Task::Certificates => include_str!("certificates.sh"),
            Task::Restore => include_str!("restore.sh"),
        };
        Ok(script + include_str!("common.sh") + steps)
    }
}

/// Joins words that other shells read.
pub(crate) fn plain_line(words: &[String]) -> Result<String, NotPlain> {
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-_./:[]+=@".contains(&byte);
    match words.iter().find(|word| !word.bytes().all(is_plain)) {
        Some(wrong) => Err(NotPlain(wrong.clone())),
        None => Ok(words.join(" ")),
    }
}

/// For hidden characters, [`word`] uses `$'…'`. Debian's `sh` lacks this form, and would run a part of the text.
fn posix_word(text: &str) -> String {
    if !text.contains(is_hidden) {
        return word(text);
    }

    let octal: String = text.bytes().map(|byte| format!("\\{byte:03o}")).collect();
    format!("\"$(printf '{octal}')\"")
}

/// Where a machine has a file that its settings name.
pub(crate) fn on_machine(path: impl AsRef<Path>) -> String {
    Path::new("/etc/interlock").join(path).display().to_string()
}
