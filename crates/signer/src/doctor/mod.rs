//! `interlock signer doctor`: finds what would make a key sign twice or not at all, before it happens.
//!
//! The doctor only reads, so it may run while signer and node are running. Repairs do not belong here. A finding says
//! what is wrong, and what an operator should do. If something could not be checked, the finding is a warning, never
//! good.

mod chain_needs;
mod ethereum;
mod fork;
mod guard;
mod leftovers;
mod node_home;
mod own_files;
mod state_files;

pub use ethereum::fork_warning;

use crate::config::{ConfigError, SignerConfig};
use interlock_core::{ClusterId, KeyId, Position, cometbft};
use interlock_gate::SchemeKey;
use interlock_history::cometbft::StateForm;
use serde::Serialize;
use std::path::PathBuf;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(into = "&str")]
pub enum Severity {
    Good,
    /// Not certainly wrong, or not checked.
    Warning,
    /// The key is in danger, or will not sign.
    Wrong,
}

impl From<Severity> for &str {
    fn from(severity: Severity) -> Self {
        match severity {
            Severity::Good => "good",
            Severity::Warning => "warning",
            Severity::Wrong => "WRONG",
        }
    }
}

/// The result of one check. Programs rely on the JSON names.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Finding {
    #[serde(rename = "result")]
    pub severity: Severity,
    /// Name of the check, in one word that does not change between releases.
    pub check: &'static str,
    /// The key, file or directory that was checked.
    pub about: String,
    pub message: String,
    /// What to do; empty if there is nothing to do.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub fix: String,
}

impl Finding {
    fn good(check: &'static str, about: impl ToString, message: impl ToString) -> Self {
        Self { severity: Severity::Good, ..Self::wrong(check, about, message, "") }
    }

    fn warning(check: &'static str, about: impl ToString, message: impl ToString, fix: &str) -> Self {
        Self { severity: Severity::Warning, ..Self::wrong(check, about, message, fix) }
    }

    pub fn wrong(check: &'static str, about: impl ToString, message: impl ToString, fix: &str) -> Self {
        let about = about.to_string();
        Self { severity: Severity::Wrong, check, about, message: message.to_string(), fix: fix.to_owned() }
    }
}

/// What to check besides the signer's own files.
#[derive(Debug, Clone, Default)]
pub struct Surroundings {
    /// Home directories of CometBFT nodes on this machine.
    pub node_homes: Vec<PathBuf>,
    /// State files of other signers that used these keys.
    pub state_files: Vec<(StateForm, PathBuf)>,
    /// Whether to compare the keys with the guard cluster, too.
    pub ask_guard: bool,
}

/// What the signer's own files say about one key.
#[derive(Debug, Clone)]
struct OwnKey {
    name: String,
    chain_id: String,
    /// `None`: the key file does not open.
    public_key: Option<SchemeKey>,
    watermark: Option<OwnWatermark>,
}

#[derive(Debug, Clone, Copy)]
struct OwnWatermark {
    cluster: ClusterId,
    key: KeyId,
    floor_height: u64,
    /// Newest position that was signed or may have been signed.
    newest: Option<Position>,
}

impl OwnWatermark {
    /// Whether this signer refuses all messages up to and including `position`. At `position` itself, it may repeat the
    /// same payload.
    fn covers(&self, position: cometbft::Position) -> bool {
        position.height <= self.floor_height
            || matches!(self.newest, Some(Position::Cometbft(newest)) if newest >= position)
    }

    fn describe(&self) -> String {
        match self.newest {
            Some(newest) => format!("floor height {}, signed up to {newest}", self.floor_height),
            None => format!("floor height {}, nothing signed yet", self.floor_height),
        }
    }
}

/// Checks a configuration before [`examine`]. Fails if no signer starts with it.
pub fn check_examined(config: &SignerConfig) -> Result<(), ConfigError> {
    if config.keys.is_empty() { ethereum::check(config) } else { config.check() }
}

/// Runs all checks. Those of the signer's own files come first.
pub async fn examine(config: &SignerConfig, surroundings: &Surroundings) -> Vec<Finding> {
    let mut findings = Vec::new();
    own_files::check_state_dir(&config.state_dir, &mut findings);
    let keys: Vec<OwnKey> =
        config.keys.iter().map(|key| own_files::check_key(config, key, &mut findings)).collect();
    findings.extend(config.keys.iter().filter_map(chain_needs::check_store));
    own_files::check_sections(&keys, &mut findings);
    own_files::check_clusters(&keys, &mut findings);
    leftovers::check(config, &keys, &mut findings);
    own_files::check_noise(config, &mut findings);
    for home in &surroundings.node_homes {
        node_home::check(home, config, &keys, &mut findings);
    }
    for (form, path) in &surroundings.state_files {
        state_files::check(*form, path, &keys, &mut findings);
    }
    let certificate = guard::check_certificate(config, &mut findings);
    if config.keys.is_empty() {
        ethereum::check_keys(config, certificate, surroundings.ask_guard, &mut findings).await;
    } else if let Some(certificate) = certificate.filter(|_| surroundings.ask_guard) {
        guard::check(config, certificate, &keys, &mut findings).await;
    }
    findings
}

#[cfg(test)]
mod tests;
