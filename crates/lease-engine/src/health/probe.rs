//! The disk probe. Every few seconds, it writes and syncs a small file, also while the signer is idle. So a dead disk
//! is noticed before a signature needs it.
//!
//! If a write fails or takes too long, all keys of the signer are reported as not healthy, until a write succeeds in
//! time. That is safe, because the probe says nothing about the watermarks, and its file has nothing that could differ
//! from memory.
//!
//! If the write of a watermark itself failed, that watermark stays unusable until the process ends, whatever the probe
//! finds: the content of its file is unknown. If such a write only hangs, requests wait for its lock. The watermark is
//! usable again after that write has succeeded.

use super::{KeyBoard, Reporter};
use interlock_disk::{Disk, DiskError, DiskFile};
use interlock_host::{Mutex, Stopwatch, try_blocking};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, MissedTickBehavior, interval, timeout};

const PROBE_FILE: &str = "probe";

/// The file that is written, and the keys whose health depends on it.
#[derive(Debug)]
pub struct Probe {
    file: Arc<dyn DiskFile>,
    pub(crate) boards: Arc<Mutex<Vec<KeyBoard>>>,
    /// For keys without a board.
    reporter: Option<Reporter>,
    pub(crate) stopwatch: Arc<Stopwatch>,
    every: Duration,
    /// A write that takes longer makes the keys not healthy.
    patience: Duration,
    /// Number of writes that were started. Each one writes its number into the file.
    written: u64,
    works: bool,
}

impl Probe {
    /// Opens the file of the probe in a state directory, or creates it. Its content means nothing, so it may be lost.
    pub fn open(
        disk: &dyn Disk,
        state_dir: &Path,
        boards: Vec<KeyBoard>,
        every: Duration,
        patience: Duration,
    ) -> Result<Self, DiskError> {
        let path = state_dir.join(PROBE_FILE);
        let file = match disk.open(&path) {
            Err(error) if error.is_not_found() => disk.create(&path)?,
            opened => opened?,
        };
        let boards = Arc::new(Mutex::new(boards));
        Ok(Self {
            file: Arc::from(file),
            boards,
            reporter: None,
            stopwatch: Arc::default(),
            every,
            patience,
            written: 0,
            works: true,
        })
    }

    /// Also tells `reporter` whether the disk works.
    pub fn with_reporter(self, reporter: Reporter) -> Self {
        Self { reporter: Some(reporter), ..self }
    }

    /// Probes until its task is aborted.
    pub async fn run(mut self) {
        let mut ticks = interval(self.every);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            tokio::select! {
                _ = ticks.tick() => {}
                () = self.stopwatch.wanted() => {}
            }
            self.probe_once().await;
        }
    }

    pub(super) async fn probe_once(&mut self) {
        self.written += 1;
        let (file, number) = (Arc::clone(&self.file), self.written);
        let mut writing = Box::pin(try_blocking(move || {
            file.write_at(0, &number.to_le_bytes())?;
            file.sync_data()
        }));
        let began = Instant::now();
        match timeout(self.patience, &mut writing).await {
            Ok(written) => self.report_result(written),
            Err(_) => {
                self.report_result(Err(format!("a write took longer than {} ms", self.patience.as_millis())));
                // A disk that is always this slow must not look healthy between two writes.
                let _too_late = writing.await;
            }
        }
        // Also after an error, so that no trial calls a failed disk slow.
        self.stopwatch.record(began.elapsed());
    }

    fn report_result(&mut self, works: Result<(), String>) {
        match &works {
            Ok(()) if self.works => return,
            Ok(()) => tracing::info!("the state directory is writable again"),
            Err(problem) if self.works => tracing::error!("cannot write to the state directory: {problem}"),
            Err(problem) => tracing::debug!("cannot write to the state directory: {problem}"),
        }
        self.works = works.is_ok();
        self.reporter.iter().for_each(|reporter| reporter.set_disk_works(self.works));
        for board in self.boards.lock().iter() {
            board.set_disk_works(self.works);
        }
    }
}
