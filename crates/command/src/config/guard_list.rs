//! Watches the `[[guard]]` sections of a running service, so that changes take effect without a restart.
//!
//! The cluster tells its members, but only the operator of a machine knows whether it reaches them at other addresses.
//! A wrong address is no risk, because each guard node proves its identity with its certificate.

use crate::config::ConfigFile;
use interlock_client::{Channels, GuardEndpoint, LOOK_EVERY};
use serde::Deserialize;
use std::path::{Path, PathBuf};
use tokio::signal::unix::{SignalKind, signal};
use tokio::time::{MissedTickBehavior, interval};

/// Changes in other sections take effect at the next start.
#[derive(Deserialize)]
struct Guards {
    guard: Vec<GuardEndpoint>,
}

/// The sections in the file, or what is wrong with the file.
type ReadGuards = Result<Vec<GuardEndpoint>, String>;

/// Reads the file as often as the certificates, and on SIGHUP, until the task is dropped.
pub async fn follow(path: PathBuf, channels: Channels) {
    let mut ticks = interval(LOOK_EVERY);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let Ok(mut hangup) = signal(SignalKind::hangup()) else { return };
    let mut changes = ChangeFilter::default();
    loop {
        let is_sighup = tokio::select! {
            _ = ticks.tick() => false,
            _ = hangup.recv() => true,
        };
        let file = path.clone();
        // Read on another thread, because the disk of the file may hang.
        let Ok(found) = tokio::task::spawn_blocking(move || read(&file)).await else { continue };
        let Some(change) = changes.new_change(found, is_sighup) else { continue };
        let followed =
            change.and_then(|guards| channels.set_endpoints(&guards).map_err(|error| error.to_string()));
        if let Err(problem) = followed {
            // Filters and searches of operators contain this target.
            tracing::error!(target: "interlock::guard_list", "[[guard]] sections not reloaded, the old addresses stay: {problem}");
        }
    }
}

fn read(path: &Path) -> ReadGuards {
    ConfigFile::read::<Guards>(path).map(|(_, found)| found.guard).map_err(|error| error.to_string())
}

#[derive(Default)]
struct ChangeFilter {
    last: Option<ReadGuards>,
    last_reported: Option<ReadGuards>,
}

impl ChangeFilter {
    /// Returns each change once. A file that is being written may end after any section. So a change counts only if a
    /// second read finds the same, or if SIGHUP asked for this read.
    fn new_change(&mut self, found: ReadGuards, is_sighup: bool) -> Option<ReadGuards> {
        let is_settled = is_sighup || self.last.as_ref() == Some(&found);
        self.last = Some(found.clone());
        if !is_settled || self.last_reported.as_ref() == Some(&found) {
            return None;
        }
        self.last_reported = Some(found.clone());
        Some(found)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_change_counts_when_two_changes_find_it_or_somebody_asks() {
        let guards = |count: u64| -> ReadGuards {
            Ok((1..=count).map(|id| GuardEndpoint { id, address: format!("10.0.0.{id}:7401") }).collect())
        };
        let mut changes = ChangeFilter::default();
        assert_eq!(changes.new_change(guards(3), false), None);
        assert_eq!(changes.new_change(guards(3), false), Some(guards(3)));
        assert_eq!(changes.new_change(guards(3), true), None, "it is known");
        assert_eq!(changes.new_change(guards(1), false), None, "half of the file is written");
        assert_eq!(changes.new_change(guards(4), false), None);
        assert_eq!(changes.new_change(guards(4), false), Some(guards(4)));
        let damaged: ReadGuards = Err("line 3".to_owned());
        assert_eq!(changes.new_change(damaged.clone(), true), Some(damaged.clone()));
        assert_eq!(changes.new_change(damaged, true), None, "it is told once");
        assert_eq!(changes.new_change(guards(4), true), Some(guards(4)));
    }

    #[test]
    fn only_the_guard_sections_are_read() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("signer.toml");
        std::fs::write(&path, "new_field = 1\n[[guard]]\nid = 2\naddress = \"[fd00::2]:7401\"\n").unwrap();
        assert_eq!(read(&path).unwrap(), [GuardEndpoint { id: 2, address: "[fd00::2]:7401".to_owned() }]);
        std::fs::write(&path, "[[guard]]\nid = 2\n").unwrap();
        assert!(read(&path).unwrap_err().contains("address"));
    }
}
