//! Notices when the files of a signer change. It reads none of them, because opening a key can take long.

use interlock_signer::SignerConfig;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

const LOOK_EVERY: Duration = Duration::from_secs(3);

/// Inode, and time of the last change of content or owner. `None`: the file cannot be reached.
type Stamp = Option<(u64, i64, i64)>;

#[derive(Default)]
pub(super) struct FileWatch {
    paths: Arc<[PathBuf]>,
    /// When the files were last judged.
    judged: Vec<Stamp>,
    /// At the last look.
    seen: Vec<Stamp>,
}

impl FileWatch {
    /// The directory of the configuration is not watched: logs and other busy files may be there.
    pub(super) fn new(config: &SignerConfig, directory: &Path, settings: Vec<PathBuf>) -> Self {
        let mut paths = settings;
        paths.push(config.state_dir.clone());
        paths.extend(config.chain_dir.as_ref().map(|chain_dir| directory.join(chain_dir)));
        paths.extend(config.keys.iter().flat_map(|key| key.place.files()));
        Self::of(paths)
    }

    pub(super) fn of(paths: Vec<PathBuf>) -> Self {
        let mut watch = Self::default();
        watch.add(paths);
        watch
    }

    /// Also watches these files from now on.
    pub(super) fn add(&mut self, paths: Vec<PathBuf>) {
        let now = stamps(&paths);
        self.judged.extend(&now);
        self.seen.extend(now);
        self.paths = self.paths.iter().cloned().chain(paths).collect();
    }

    /// Waits until files have changed, and then stayed the same for a while. It can be canceled.
    pub(super) async fn changed(&mut self) {
        loop {
            tokio::time::sleep(LOOK_EVERY).await;
            let paths = Arc::clone(&self.paths);
            let Ok(now) = tokio::task::spawn_blocking(move || stamps(&paths)).await else { continue };
            if now == self.seen && now != self.judged {
                self.judged = now;
                return;
            }
            self.seen = now;
        }
    }
}

fn stamps(paths: &[PathBuf]) -> Vec<Stamp> {
    let files = paths.iter().map(|path| path.metadata().ok());
    files.map(|file| file.map(|file| (file.ino(), file.ctime(), file.ctime_nsec()))).collect()
}
