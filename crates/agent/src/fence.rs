//! The last protection for a unit if the agent and its watchdog died together. When one of an agent's processes dies,
//! the service manager kills the others, but the validator's unit is not one of them.
//!
//! The agent records its unit before it starts anything, and removes the record when it ends in order. The service
//! manager tells both the agent and the fence where the record is. So the fence needs no file that an operator edits.
//!
//! Invariant: this ends only when the unit is down, or it reports that the unit may still run.

use crate::agent::AgentError;
use crate::control::ControlError;
use crate::message::{UnitTarget, line};
use crate::watchdog::{MANAGER_LIMIT, UnitError, end_unit};
use serde::Deserialize;
use serde::de::IgnoredAny;
use std::path::PathBuf;
use std::time::{Duration, Instant};

const PAUSE: Duration = Duration::from_millis(50);

/// What a fence without a record reads of `agent.toml`. Mistakes in other settings do not stop it.
#[derive(Debug, Deserialize)]
#[serde(untagged, expecting = "the file needs [unit] with a name, or [process]")]
pub enum FenceConfig {
    Unit { unit: FencedUnit },
    Process { process: IgnoredAny },
}

/// The part of `[unit]` that a fence needs.
#[derive(Debug, Deserialize)]
pub struct FencedUnit {
    name: String,
    #[serde(default = "crate::config::systemctl")]
    systemctl: PathBuf,
}

/// Kills the unit that the agent of this service has recorded, and waits until it is down. Returns false if there is no
/// readable record. Fails if it is unknown after 30 seconds whether the unit is down.
pub fn fence_recorded() -> Result<bool, AgentError> {
    let record = record_path().and_then(|path| std::fs::read(path).ok());
    let Some(target) = record.and_then(|bytes| serde_json::from_slice(&bytes).ok()) else { return Ok(false) };
    kill(&target)?;
    remove_record();
    Ok(true)
}

/// The same for the unit of a configuration. Returns false if there is no unit: a process of `[process]` dies with its
/// agent.
pub fn fence(config: FenceConfig) -> Result<bool, AgentError> {
    let FenceConfig::Unit { unit: FencedUnit { name, systemctl } } = config else { return Ok(false) };
    kill(&UnitTarget { systemctl, unit: name, comes_up_passive: false, start_permit: None })?;
    Ok(true)
}

fn kill(target: &UnitTarget) -> Result<(), ControlError> {
    let until = Instant::now() + MANAGER_LIMIT;
    while !end_unit(target, until.saturating_duration_since(Instant::now()), |_| {}) {
        if Instant::now() >= until {
            return Err(ControlError::NotGone { seconds: MANAGER_LIMIT.as_secs() });
        }
        std::thread::sleep(PAUSE);
    }
    Ok(())
}

/// Records the unit, if systemd runs this agent.
pub(crate) fn write_record(target: &UnitTarget) -> Result<(), UnitError> {
    if std::env::var_os("INVOCATION_ID").is_some() && runtime_directory().is_none() {
        tracing::warn!(
            "the service of the agent has no RuntimeDirectory: install the current interlock-agent.service"
        );
    }
    let Some(path) = record_path() else { return Ok(()) };
    std::fs::write(&path, line(target))
        .map_err(|source| UnitError::Record { path: path.display().to_string(), source })
}

pub(crate) fn remove_record() {
    // If the record stays, the fence kills a validator that is passive or stopped.
    let _tried = record_path().map(std::fs::remove_file);
}

/// systemd removes this directory when the service of the agent ends.
pub(crate) fn runtime_directory() -> Option<PathBuf> {
    std::env::split_paths(&std::env::var_os("RUNTIME_DIRECTORY")?).next()
}

/// Each run of a service has its own record, so an old one has no effect.
fn record_path() -> Option<PathBuf> {
    let directory = runtime_directory()?;
    Some(directory.join(format!("fence-{}.json", std::env::var("INVOCATION_ID").ok()?)))
}
