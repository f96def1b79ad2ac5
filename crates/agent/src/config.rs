//! The agent's configuration file. It is parsed into types once, and checked before the agent changes anything.
//!
//! The file has no signer name. The name comes only from the certificate, so a file cannot use another signer's name.

use crate::fence::runtime_directory;
use crate::machine::{HealthLimits, Hook, Limits, Mode, Owner, Settings};
use crate::message::{Target, UnitTarget};
use crate::timeline::{LeaseConfig, Timeline, TimelineError};
use interlock_client::{GuardEndpoint, TlsFiles};
use interlock_core::{ClusterId, KeyName, Region};
use serde::{Deserialize, Deserializer};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

const LIMIT_MS_MAX: u64 = 600_000;
/// In mode `run`, a node may need minutes to open its database.
const START_MS: u64 = 600_000;
/// Longest attempt to give the lease back. After that, the lease simply expires.
const RELEASE_LIMIT: Duration = Duration::from_millis(5_000);
/// Longest pause after failures. The first pause is at least one lease long, so that other hosts get a chance.
const PAUSE_MAX: Duration = Duration::from_secs(300);

/// `agent.toml`.
#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct AgentConfig {
    /// The key's name in the guard cluster.
    #[serde(deserialize_with = "key_name")]
    pub key: KeyName,
    /// The ID of the trusted cluster, 32 hex digits.
    #[serde(deserialize_with = "cluster_id")]
    pub cluster_id: ClusterId,
    /// An existing directory for this agent only. It has a lock file, and remembers the guard nodes.
    pub state_dir: PathBuf,
    #[serde(default, deserialize_with = "region")]
    pub region: Option<Region>,
    pub mode: Mode,
    pub tls: TlsFiles,
    #[serde(rename = "guard")]
    pub guards: Vec<GuardEndpoint>,
    pub lease: LeaseConfig,
    /// The validator, as a program that the agent runs.
    pub process: Option<ProcessConfig>,
    /// The validator, as a systemd unit.
    pub unit: Option<UnitConfig>,
    #[serde(default)]
    pub hooks: HooksConfig,
}

/// `[process]`.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ProcessConfig {
    /// Program and arguments, without a shell. The program must stay in the foreground.
    pub command: Vec<String>,
    /// Working directory. Default: the agent's own.
    pub directory: Option<PathBuf>,
    /// Time between SIGTERM and SIGKILL in a normal stop.
    #[serde(default = "stop_ms")]
    pub stop_ms: u64,
}

/// `[unit]`.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct UnitConfig {
    pub name: String,
    /// The program that controls the service manager.
    #[serde(default = "systemctl")]
    pub systemctl: PathBuf,
    /// Time between `stop` and SIGKILL in a normal stop.
    #[serde(default = "stop_ms")]
    pub stop_ms: u64,
}

/// `[hooks]`.
#[derive(Debug, Clone, PartialEq, Eq, Default, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct HooksConfig {
    /// Makes the validator active. In mode `run`, it runs before the validator starts.
    pub on_gain: Option<HookConfig>,
    /// Makes the validator passive. In mode `run`, it runs before the validator is stopped.
    pub on_lose: Option<HookConfig>,
    /// Runs when this host becomes a standby.
    pub on_standby: Option<HookConfig>,
    /// Exit code 0 means that a standby is ready to take the lease, or that the holder's validator works.
    pub check: Option<HookConfig>,
    pub check_every_ms: Option<u64>,
    /// The holder gives the lease back after this time without a successful check. Without it, `check` runs only on a
    /// standby, because a check that was written for standbys can fail on a healthy holder, or harm it.
    pub unhealthy_after_ms: Option<u64>,
    /// The same for the first successful check under a lease.
    pub start_ms: Option<u64>,
    /// Checks the settings of the other hooks, before the agent starts.
    pub verify: Option<HookConfig>,
}

#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct HookConfig {
    /// Program and arguments, without a shell.
    pub command: Vec<String>,
    /// After this time, the hook is killed and counts as failed.
    #[serde(default = "hook_limit_ms")]
    pub limit_ms: u64,
}

fn stop_ms() -> u64 {
    2_000
}

fn hook_limit_ms() -> u64 {
    2_000
}

pub(crate) fn systemctl() -> PathBuf {
    PathBuf::from("systemctl")
}

/// Why a configuration is invalid although each field is valid.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ConfigError {
    #[error("{count} of the sections [process] and [unit] exist: use exactly one")]
    Target { count: usize },
    #[error("{field} has no program: use [\"program\", \"argument\", ...]")]
    NoProgram { field: String },
    #[error("mode \"identity\" needs hooks.{field}: without it the validator cannot be made {purpose}")]
    HookMissing { field: &'static str, purpose: &'static str },
    #[error("{field}: {problem}")]
    Hook { field: String, problem: String },
    /// One failed check would move the lease.
    #[error("hooks.{field} is {value}: it needs hooks.check, and at least {min} for two runs of this hook")]
    Health { field: &'static str, value: u64, min: u64 },
    #[error("{field} is {value}: use 1 to {LIMIT_MS_MAX}")]
    Limit { field: String, value: u64 },
    #[error(transparent)]
    Timeline(#[from] TimelineError),
}

impl AgentConfig {
    /// Resolves relative paths from `directory`, where the configuration file is. Programs use the search path instead.
    pub fn resolve_paths(&mut self, directory: &Path) {
        self.state_dir = directory.join(&self.state_dir);
        self.tls = self.tls.relative_to(directory);
        if let Some(process) = &mut self.process {
            process.directory = process.directory.as_ref().map(|path| directory.join(path));
        }
    }

    /// Checks the combination of all fields, and returns the times.
    pub fn check(&self) -> Result<Timeline, ConfigError> {
        let count = usize::from(self.process.is_some()) + usize::from(self.unit.is_some());
        if count != 1 {
            return Err(ConfigError::Target { count });
        }
        if self.process.as_ref().is_some_and(|process| process.command.is_empty()) {
            return Err(ConfigError::NoProgram { field: "process.command".to_owned() });
        }
        for (hook, config) in self.hooks.all() {
            if config.command.is_empty() {
                return Err(ConfigError::NoProgram { field: format!("hooks.{hook}.command") });
            }
            in_range(&format!("hooks.{hook}.limit_ms"), config.limit_ms)?;
        }
        in_range("stop_ms", self.stop_ms())?;
        in_range("hooks.check_every_ms", self.check_every_ms())?;
        self.hooks.verify.as_ref().map_or(Ok(()), |hook| in_range("hooks.verify.limit_ms", hook.limit_ms))?;
        self.check_health_limits()?;
        if self.mode == Mode::Identity {
            let missing = |field, purpose| ConfigError::HookMissing { field, purpose };
            self.hooks.on_gain.as_ref().ok_or(missing("on_gain", "active"))?;
            self.hooks.on_lose.as_ref().ok_or(missing("on_lose", "passive"))?;
        }
        Ok(self.lease.timeline(self.demotion())?)
    }

    fn check_health_limits(&self) -> Result<(), ConfigError> {
        let HooksConfig { check, unhealthy_after_ms, start_ms, .. } = &self.hooks;
        let min = 2 * (self.check_every_ms() + check.as_ref().map_or(0, |check| check.limit_ms));
        for (field, value) in [("unhealthy_after_ms", *unhealthy_after_ms), ("start_ms", *start_ms)] {
            if let Some(value) = value.filter(|value| check.is_none() || *value < min) {
                return Err(ConfigError::Health { field, value, min });
            }
        }
        Ok(())
    }

    /// The protections that this configuration lacks, each with its remedy.
    pub fn warnings(&self) -> Vec<&'static str> {
        let hooks = &self.hooks;
        let unverified = (hooks.verify.is_none() && hooks.all().next().is_some()).then_some(
            "the settings of the hooks are not checked: install the current hooks, and set hooks.verify",
        );
        let unwatched = (hooks.unhealthy_after_ms.is_none() && hooks.check.is_some()).then_some(
            "a validator that hangs keeps the lease: install the current hooks, and set hooks.unhealthy_after_ms",
        );
        unverified.into_iter().chain(unwatched).collect()
    }

    fn health_limits(&self) -> Option<HealthLimits> {
        let unhealthy_after_ms = self.hooks.unhealthy_after_ms?;
        let default_start_ms = if self.mode == Mode::Run { START_MS } else { 0 };
        let start_ms = self.hooks.start_ms.unwrap_or(default_start_ms.max(unhealthy_after_ms));
        let [start, unhealthy_after] = [start_ms, unhealthy_after_ms].map(Duration::from_millis);
        Some(HealthLimits { start, unhealthy_after })
    }

    fn stop_ms(&self) -> u64 {
        let process = self.process.as_ref().map(|process| process.stop_ms);
        process.or(self.unit.as_ref().map(|unit| unit.stop_ms)).unwrap_or_else(stop_ms)
    }

    fn check_every_ms(&self) -> u64 {
        self.hooks.check_every_ms.unwrap_or(2_000)
    }

    fn demotion(&self) -> Duration {
        let hook = self.hooks.on_lose.as_ref().map_or(0, |hook| hook.limit_ms);
        let stop = if self.mode == Mode::Run { self.stop_ms() } else { 0 };
        Duration::from_millis(hook + stop)
    }

    pub(crate) fn settings(&self, timeline: Timeline) -> Settings {
        let limit =
            |hook: &Option<HookConfig>| hook.as_ref().map(|hook| Duration::from_millis(hook.limit_ms));
        Settings {
            mode: self.mode,
            owner: if self.unit.is_some() { Owner::Unit } else { Owner::Child },
            timeline,
            limits: Limits {
                on_gain: limit(&self.hooks.on_gain),
                on_lose: limit(&self.hooks.on_lose),
                on_standby: limit(&self.hooks.on_standby),
                check: limit(&self.hooks.check),
                stop: Duration::from_millis(self.stop_ms()),
                release: RELEASE_LIMIT,
                health: self.health_limits(),
            },
            check_every: Duration::from_millis(self.check_every_ms()),
            pause_min: timeline.ttl,
            pause_max: PAUSE_MAX.max(timeline.ttl),
        }
    }

    pub(crate) fn target(&self) -> Option<Target> {
        let child = self.process.as_ref().map(|process| Target::Child {
            command: process.command.clone(),
            directory: process.directory.clone(),
        });
        child.or_else(|| self.unit_target().map(Target::Unit))
    }

    pub(crate) fn unit_target(&self) -> Option<UnitTarget> {
        self.unit.as_ref().map(|unit| UnitTarget {
            systemctl: unit.systemctl.clone(),
            unit: unit.name.clone(),
            comes_up_passive: self.mode == Mode::Identity,
            start_permit: runtime_directory().map(|directory| directory.join(format!("{}.start", unit.name))),
        })
    }
}

impl HooksConfig {
    pub(crate) fn all(&self) -> impl Iterator<Item = (Hook, &HookConfig)> {
        let hooks = [
            (Hook::OnGain, &self.on_gain),
            (Hook::OnLose, &self.on_lose),
            (Hook::OnStandby, &self.on_standby),
            (Hook::Check, &self.check),
        ];
        hooks.into_iter().filter_map(|(hook, config)| Some((hook, config.as_ref()?)))
    }

    pub(crate) fn commands(&self) -> BTreeMap<Hook, Vec<String>> {
        self.all().map(|(hook, config)| (hook, config.command.clone())).collect()
    }
}

fn in_range(field: &str, value: u64) -> Result<(), ConfigError> {
    let wrong = || ConfigError::Limit { field: field.to_owned(), value };
    if (1..=LIMIT_MS_MAX).contains(&value) { Ok(()) } else { Err(wrong()) }
}

fn key_name<'de, D: Deserializer<'de>>(deserializer: D) -> Result<KeyName, D::Error> {
    KeyName::parse(&String::deserialize(deserializer)?).map_err(serde::de::Error::custom)
}

fn region<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<Region>, D::Error> {
    Region::parse(&String::deserialize(deserializer)?).map(Some).map_err(serde::de::Error::custom)
}

fn cluster_id<'de, D: Deserializer<'de>>(deserializer: D) -> Result<ClusterId, D::Error> {
    let text = String::deserialize(deserializer)?;
    let id = hex::FromHex::from_hex(&text).map(ClusterId);
    id.map_err(|error| serde::de::Error::custom(format!("{text:?} is not a cluster ID: {error}")))
}

#[cfg(test)]
mod tests {
    use super::*;

    const GOOD: &str = r#"
        key = "val"
        cluster_id = "07070707070707070707070707070707"
        state_dir = "state"
        mode = "identity"
        [tls]
        ca = "ca.pem"
        cert = "/pki/alpha.pem"
        key = "alpha.key"
        [[guard]]
        id = 1
        address = "127.0.0.1:7401"
        [lease]
        ttl_ms = 15000
        [unit]
        name = "validator.service"
        [hooks.on_gain]
        command = ["gain", "now"]
        [hooks.on_lose]
        command = ["lose"]
        limit_ms = 3000
    "#;

    fn parse(text: &str) -> Result<AgentConfig, String> {
        toml::from_str(text).map_err(|error| error.to_string())
    }

    fn refused(from: &str, to: &str) -> ConfigError {
        assert!(GOOD.contains(from), "{from}");
        parse(&GOOD.replace(from, to)).unwrap().check().unwrap_err()
    }

    #[test]
    fn the_documented_file_is_read() {
        let mut config = parse(GOOD).unwrap();
        let timeline = config.check().unwrap();
        config.resolve_paths(Path::new("/etc/interlock"));
        assert_eq!(config.state_dir, Path::new("/etc/interlock/state"));
        let settings = config.settings(timeline);
        assert_eq!((settings.mode, settings.owner), (Mode::Identity, Owner::Unit));
        assert_eq!(settings.limits.on_lose, Some(Duration::from_secs(3)));
        assert_eq!(settings.limits.check, None);
        assert_eq!(config.hooks.commands()[&Hook::OnGain], ["gain", "now"]);
    }

    #[test]
    fn a_malformed_or_unknown_field_is_named() {
        for (from, to, expected) in [
            ("state_dir", "region = 'eu west'\nstate_dir", "region contains ' '"),
            ("state_dir", "statedir", "statedir"),
            ("\"identity\"", "\"both\"", "both"),
            ("07070707070707070707070707070707", "07", "\"07\" is not a cluster ID"),
            ("key = \"val\"", "key = \"v l\"", "key name contains ' '"),
            ("limit_ms", "limit", "`limit`"),
        ] {
            let error = parse(&GOOD.replace(from, to)).unwrap_err();
            assert!(error.contains(expected), "{error}");
        }
    }

    #[test]
    fn contradictions_are_refused() {
        let both = "[process]\ncommand = [\"v\"]\n[unit]";
        assert_eq!(refused("[unit]", both), ConfigError::Target { count: 2 });
        assert_eq!(
            refused("[hooks.on_lose]", "[hooks.on_standby]"),
            ConfigError::HookMissing { field: "on_lose", purpose: "passive" }
        );
        assert_eq!(
            refused("[\"lose\"]", "[]"),
            ConfigError::NoProgram { field: "hooks.on_lose.command".to_owned() }
        );
        assert_eq!(
            refused("limit_ms = 3000", "limit_ms = 0"),
            ConfigError::Limit { field: "hooks.on_lose.limit_ms".to_owned(), value: 0 }
        );
        assert!(matches!(
            refused("limit_ms = 3000", "limit_ms = 6000"),
            ConfigError::Timeline(error) if error.to_string().contains("may take 6000 ms")
        ));
        for (hooks, min) in [("", 4_000), ("check = { command = [\"check\"] }\n", 8_000)] {
            let hooks = format!("[hooks]\nunhealthy_after_ms = 7999\n{hooks}[hooks.on_gain]");
            let expected = ConfigError::Health { field: "unhealthy_after_ms", value: 7_999, min };
            assert_eq!(refused("[hooks.on_gain]", &hooks), expected);
        }
        // In mode `run`, the normal stop adds its limits: 3000 and the default of 2000.
        let run = GOOD.replace("\"identity\"", "\"run\"").replace("15000", "11000");
        assert!(matches!(
            parse(&run).unwrap().check(),
            Err(ConfigError::Timeline(error)) if error.to_string().contains("may take 5000 ms")
        ));
    }
}
