//! Samples from outside of both hosts which of them is active. It asks no agent, hook or service manager.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant, SystemTime};

const SAMPLE_EVERY: Duration = Duration::from_millis(5);

/// Reads the files that `stand-in.sh` describes.
pub(super) fn is_active(node: &Path) -> bool {
    let is_running = || File::open(node.join("running")).is_ok_and(|file| file.try_lock_shared().is_err());
    let now = SystemTime::UNIX_EPOCH.elapsed().unwrap().as_secs();
    let is_due = |second: String| second.trim().parse().is_ok_and(|second: u64| now >= second);
    // The files of an ended node stay until the next one removes them, before it takes the lock.
    is_running()
        && (node.join("staked").exists() || fs::read_to_string(node.join("late")).is_ok_and(is_due))
        && is_running()
}

/// Its thread ends when it is dropped.
pub(super) struct Observer {
    overlap: Arc<Mutex<Option<(Instant, Instant)>>>,
}

impl Observer {
    pub(super) fn start([alpha, beta]: [PathBuf; 2]) -> Self {
        let overlap = Arc::new(Mutex::new(None));
        let shared = Arc::downgrade(&overlap);
        std::thread::spawn(move || {
            while let Some(overlap) = shared.upgrade() {
                let (mut overlap, now) = (overlap.lock().unwrap(), Instant::now());
                // A failover between two looks is no overlap.
                if is_active(&alpha) && is_active(&beta) && is_active(&alpha) {
                    overlap.get_or_insert((now, now)).1 = now;
                }
                drop(overlap);
                std::thread::sleep(SAMPLE_EVERY);
            }
        });
        Self { overlap }
    }

    /// The time from the first to the last sample with two active hosts, since the last call.
    pub(super) fn take_overlap(&self) -> Option<Duration> {
        self.overlap.lock().unwrap().take().map(|(first, last)| last - first)
    }
}
