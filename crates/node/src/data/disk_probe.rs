//! Writes and syncs a small file regularly. An idle cluster writes nothing else, so a hung disk would show only when
//! the quorum needs it.

use interlock_disk::{Disk, DiskError, replace_file};
use interlock_host::{Mutex, Stopwatch};
use interlock_store::identity::PROBE_FILE;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

const PROBE_EVERY: Duration = Duration::from_secs(5);
/// A disk hangs if a probe takes longer. A busy disk can need some seconds.
const HANGS_AFTER: Duration = Duration::from_secs(10);

/// An empty file, while this node has an open alarm about a missing leader.
const LEADERLESS_FILE: &str = "no-leader";

pub(crate) struct DiskProbe {
    disk: Arc<dyn Disk>,
    data_dir: PathBuf,
    state: Mutex<State>,
    pub(crate) stopwatch: Stopwatch,
}

#[derive(Default)]
struct State {
    running_since: Option<Instant>,
    error: Option<String>,
    free_bytes: Option<u64>,
}

impl DiskProbe {
    pub(crate) fn new(disk: Arc<dyn Disk>, data_dir: &Path) -> Self {
        let state = State { free_bytes: free_bytes(data_dir), ..State::default() };
        Self {
            disk,
            data_dir: data_dir.to_owned(),
            state: Mutex::new(state),
            stopwatch: Stopwatch::default(),
        }
    }

    /// Why the disk does not work. Anyone may read the text, so it has no path.
    pub(crate) fn error(&self, now: Instant) -> Option<String> {
        let state = self.state.lock();
        let hangs =
            state.running_since.is_some_and(|since| now.saturating_duration_since(since) >= HANGS_AFTER);
        state.error.clone().or_else(|| hangs.then(|| "an fsync hangs".to_owned()))
    }

    /// Free space at the last probe. `None`: the system does not report it.
    pub(crate) fn free_bytes(&self) -> Option<u64> {
        self.state.lock().free_bytes
    }

    pub(crate) fn was_leaderless(&self) -> bool {
        self.disk.open_to_read(&self.data_dir.join(LEADERLESS_FILE)).is_ok()
    }

    /// Does not wait, because a hung disk may be why there is no leader.
    pub(crate) fn mark_leaderless(&self, is_open: bool) {
        let (disk, path) = (Arc::clone(&self.disk), self.data_dir.join(LEADERLESS_FILE));
        tokio::spawn(interlock_host::blocking(move || {
            if let Err(error) = if is_open { replace_file(&*disk, &path, &[]) } else { disk.remove(&path) } {
                tracing::warn!(%error, "cannot remember the alarm about a missing leader");
            }
        }));
    }

    pub(crate) async fn run(&self) {
        for number in 0..=u64::MAX {
            let _is_due = tokio::time::timeout(PROBE_EVERY, self.stopwatch.wanted()).await;
            self.probe(number).await;
        }
    }

    pub(crate) async fn probe(&self, number: u64) {
        let began = Instant::now();
        self.state.lock().running_since = Some(began);
        let (disk, dir) = (Arc::clone(&self.disk), self.data_dir.clone());
        let probe = move || (write(&*disk, &dir.join(PROBE_FILE), number).err(), free_bytes(&dir));
        // The task fails only while the node stops.
        let Ok((error, free_bytes)) = interlock_host::blocking(probe).await else { return };
        if error.is_none() {
            self.stopwatch.record(began.elapsed());
        }
        let mut state = self.state.lock();
        if let Some(error) = error.as_ref().filter(|_| state.error.is_none()) {
            tracing::error!("cannot write to the data directory: {error}");
        }
        let error = error.map(|_| "a write failed, see its log".to_owned());
        *state = State { running_since: None, error, free_bytes };
    }
}

/// It blocks while the disk hangs.
fn free_bytes(dir: &Path) -> Option<u64> {
    let stat = rustix::fs::statvfs(dir).ok()?;
    Some(stat.f_bavail.saturating_mul(stat.f_frsize))
}

fn write(disk: &dyn Disk, path: &Path, number: u64) -> Result<(), DiskError> {
    let file = match disk.open(path) {
        Err(error) if error.is_not_found() => disk.create(path)?,
        opened => opened?,
    };
    file.write_at(0, &number.to_le_bytes())?;
    file.sync_data()
}
