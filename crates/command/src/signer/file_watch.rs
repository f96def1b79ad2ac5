//! Notices when the files of a signer change. It reads none of them, because opening a key can take long.

use interlock_signer::{SignerConfig, watermark_files};
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

const LOOK_EVERY: Duration = Duration::from_secs(3);

#[derive(Clone)]
enum Watched {
    File(PathBuf),
    /// The signer writes it for each vote, so only its size counts.
    Watermark(PathBuf),
}

#[derive(Clone, Copy, PartialEq)]
enum Stamp {
    Unreachable,
    /// The time is that of the last change of content or owner.
    Changed {
        inode: u64,
        time: (i64, i64),
    },
    Size(u64),
}

#[derive(Default)]
pub(super) struct FileWatch {
    files: Arc<[Watched]>,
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

        let mut watch = Self::of(paths);
        let watermarks = config.keys.iter().flat_map(|key| watermark_files(config, key));
        watch.extend(watermarks.map(Watched::Watermark).collect());
        watch
    }

    pub(super) fn of(paths: Vec<PathBuf>) -> Self {
        let mut watch = Self::default();
        watch.add(paths);
        watch
    }

    /// Also watches these files from now on.
    pub(super) fn add(&mut self, paths: Vec<PathBuf>) {
        self.extend(paths.into_iter().map(Watched::File).collect());
    }

    fn extend(&mut self, files: Vec<Watched>) {
        let now = stamps(&files);
        self.judged.extend(&now);
        self.seen.extend(now);
        self.files = self.files.iter().cloned().chain(files).collect();
    }

    /// Waits until files have changed, and then stayed the same for a while. It can be canceled.
    pub(super) async fn changed(&mut self) {
        loop {
            tokio::time::sleep(LOOK_EVERY).await;
            let files = Arc::clone(&self.files);
            let Ok(now) = tokio::task::spawn_blocking(move || stamps(&files)).await else { continue };
            if now == self.seen && now != self.judged {
                self.judged = now;
                return;
            }
            self.seen = now;
        }
    }
}

fn stamps(files: &[Watched]) -> Vec<Stamp> {
    files.iter().map(|file| stamp(file).unwrap_or(Stamp::Unreachable)).collect()
}

fn stamp(file: &Watched) -> std::io::Result<Stamp> {
    match file {
        Watched::File(path) => {
            let file = path.metadata()?;
            Ok(Stamp::Changed { inode: file.ino(), time: (file.ctime(), file.ctime_nsec()) })
        }
        Watched::Watermark(path) => Ok(Stamp::Size(path.metadata()?.len())),
    }
}
