//! The built-in scenarios.

use super::Scenario;

/// A built-in scenario.
#[derive(Debug, Clone, Copy)]
pub struct Preset {
    pub name: &'static str,
    /// The text of its file.
    pub text: &'static str,
}

macro_rules! presets {
    ($($name:literal),* $(,)?) => {
        &[$(Preset { name: $name, text: include_str!(concat!("../../presets/", $name, ".toml")) }),*]
    };
}

/// All presets, from gentle to a combination of everything.
pub const PRESETS: &[Preset] = presets![
    "smoke",
    "kill-the-signer",
    "kill-the-leader",
    "partitions",
    "bad-links",
    "disks",
    "slow",
    "power-cuts",
    "clones",
    "operators",
    "churn",
    "reserve-ahead",
    "ethereum",
    "restore",
    "health",
    "fleet",
    "own-signer",
    "everything",
];

#[must_use]
pub fn preset(name: &str) -> Option<&'static Preset> {
    PRESETS.iter().find(|preset| preset.name == name)
}

impl Preset {
    /// The scenario.
    ///
    /// # Panics
    /// Never, because a test reads every preset.
    #[must_use]
    pub fn scenario(&self) -> Scenario {
        Scenario::parse(self.text).unwrap_or_else(|error| panic!("preset {}: {error}", self.name))
    }
}
