//! Files with secrets: who may read them, and how to read a PIN, password or passphrase.
//!
//! Invariant: a secret is wiped from memory and never printed.

use interlock_core::text::word;
use interlock_document as document;
use interlock_gate::StoreError;
use interlock_host::credentials;
use std::io;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use zeroize::Zeroizing;

/// Far above any PIN or passphrase. The session tokens of some profiles fit too.
const SECRET_BYTES_MAX: u64 = 16 * 1024;

/// Whether only its owner can use a file with this mode. Since version 254, systemd shows a credential with mode 0440
/// although only the user of the service can read it.
pub(super) fn is_private(path: &Path, mode: u32) -> bool {
    matches!(mode, 0o600 | 0o400) || (mode == 0o440 && credentials::is_credential(path))
}

/// Reads the only line of a file, without its line end.
pub(super) fn read_secret(path: &Path) -> Result<Zeroizing<String>, StoreError> {
    let text = read_private(path)?;
    if text.contains('\n') { Err(unusable(path, &"the file has more than one line")) } else { Ok(text) }
}

/// Reads a file that only its owner can use, without the line end of its last line.
pub(super) fn read_private(path: &Path) -> Result<Zeroizing<String>, StoreError> {
    match read(path) {
        Ok((_, mode)) if !is_private(path, mode) => {
            let problem =
                format!("the file has permissions {mode:04o}, so other users can read or change it");
            Err(unusable(path, &format!("{problem}: run `chmod 600 {}`", word(path.display()))))
        }
        Ok((text, _)) if text.is_empty() => Err(unusable(path, &"the file is empty")),
        Ok((text, _)) => Ok(text),
        // The disk of the file may be mounted later.
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            Err(StoreError::Unavailable(format!("the file {} does not exist", path.display())))
        }
        Err(error) => Err(unusable(path, &error)),
    }
}

fn unusable(path: &Path, problem: &dyn std::fmt::Display) -> StoreError {
    StoreError::Refused(format!("unusable secret in {}: {problem}", path.display()))
}

fn read(path: &Path) -> io::Result<(Zeroizing<String>, u32)> {
    let file = document::open(path)?;
    let mode = file.metadata()?.permissions().mode() & 0o777;
    let mut text = document::read_opened(&file, SECRET_BYTES_MAX)?;
    let length = text.trim_end_matches(['\r', '\n']).len();
    text.truncate(length);
    Ok((text, mode))
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;
    use std::fs::{Permissions, set_permissions, write};
    use std::path::PathBuf;

    /// A file that only its owner can read.
    pub(crate) fn secret_file(directory: &Path, name: &str, text: &str) -> PathBuf {
        let path = directory.join(name);
        write(&path, text).unwrap();
        set_permissions(&path, Permissions::from_mode(0o600)).unwrap();
        path
    }

    #[test]
    fn a_secret_is_one_line_that_only_its_owner_reads() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("pin");
        let read = |text: &str, mode| {
            // Only root can write to the read-only file of an earlier case.
            let _absent = std::fs::remove_file(&path);
            write(&path, text).unwrap();
            set_permissions(&path, Permissions::from_mode(mode)).unwrap();
            read_secret(&path).map(|secret| secret.to_string()).map_err(|error| error.to_string())
        };
        assert_eq!(read("12 34 \r\n", 0o600).unwrap(), "12 34 ");
        assert_eq!(read("\u{feff}1234\r\n", 0o600).unwrap(), "1234");
        for (text, mode, part) in [
            ("sEcReT", 0o640, "chmod 600"),
            ("sEcReT", 0o440, "0440"),
            ("\n", 0o600, "empty"),
            ("sEcReT\nsEcReT", 0o600, "one line"),
            (&"x".repeat(17_000), 0o400, "more than"),
        ] {
            let error = read(text, mode).unwrap_err();
            assert!(error.contains(part) && !error.contains("sEcReT"), "{error}");
        }
        std::fs::remove_file(&path).unwrap();
        assert!(matches!(read_secret(&path), Err(StoreError::Unavailable(_))));
    }
}
