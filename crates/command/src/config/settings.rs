//! Tells the guard cluster with which settings a service runs, and whether it would start again.

use crate::config::ConfigFile;
use interlock_client::{CheckIn, LOOK_EVERY};
use sha2::{Digest as _, Sha256};
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// A start also needs other files. While the settings stay the same, only the first look and each sixth check those.
const LOOKS_PER_CHECK: u32 = 6;

/// Equal for files with the same values, whatever their comments and their layout. The `[[guard]]` sections are left
/// out, because a service follows them without a restart. `None`: a file cannot be read.
///
/// A start can take minutes, and a file can change meanwhile. So take the digest when the service reads its files.
pub fn digest<'a>(files: impl IntoIterator<Item = &'a Path>) -> Option<String> {
    let mut hash = Sha256::new();
    for path in files {
        let (_, mut values) = ConfigFile::read::<toml::Table>(path).ok()?;
        values.remove("guard");
        let mut values = serde_json::to_value(values).ok()?;
        values.sort_all_objects();
        hash.update(values.to_string());
    }
    Some(hex::encode(&hash.finalize()[..8]))
}

/// Makes the checks of a start regularly, and after each change of the file, until the task is dropped.
pub async fn report_start_errors(
    check_in: CheckIn,
    path: PathBuf,
    check: impl Fn(&Path) -> Result<(), String> + Send + Sync + 'static,
) {
    let check = Arc::new(check);
    let mut checked = None;
    let mut error: Option<String> = None;
    for look in (0..LOOKS_PER_CHECK).cycle() {
        tokio::time::sleep(LOOK_EVERY).await;
        let has_wrong_certificate = check_in.report().is_some_and(|it| it.certificate_error.is_some());
        let is_due = look == 0 || error.is_some() || has_wrong_certificate;

        // Read on another thread, because the disk of the file may hang.
        let (file, before, check) = (path.clone(), checked.clone(), Arc::clone(&check));
        let looking = tokio::task::spawn_blocking(move || {
            let now = digest([file.as_path()]);
            (is_due || now != before).then(|| (now, check(&file).err()))
        });
        let Ok(Some((now, found))) = looking.await else { continue };

        if let Some(new) = found.as_ref().filter(|_| found != error) {
            tracing::warn!("this process would not start again: {new}");
        }
        (checked, error) = (now, found);
        check_in.change(|report| report.start_error.clone_from(&error));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_digest_follows_the_values_and_nothing_else() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let of = |text: &str| {
            std::fs::write(&file, text).unwrap();
            digest([file.path()])
        };

        let plain = of("a = 1\n[tls]\nca = 'x'\ncert = 'y'\n").unwrap();
        let same = "\u{feff}# ours\r\ntls = { cert = \"y\", ca = \"x\" }\r\na = 1\r\n[[guard]]\r\nid = 1\r\n";
        assert_eq!(of(same), Some(plain.clone()));
        assert_ne!(of("a = 2\n[tls]\nca = 'x'\ncert = 'y'\n"), Some(plain));
        assert_eq!(of("a = "), None);
    }
}
