//! The files that systemd passes to a service: `LoadCredential=` and `LoadCredentialEncrypted=`.
//!
//! Their directory has a different name for each unit. So a configuration refers to it by the variable that systemd
//! sets.

use std::env;
use std::path::{Path, PathBuf};

/// systemd sets this variable for a service with credentials.
const VARIABLE: &str = "CREDENTIALS_DIRECTORY";
/// A path with this prefix refers to that directory.
const PREFIX: &str = "$CREDENTIALS_DIRECTORY";

fn directory() -> Option<PathBuf> {
    env::var_os(VARIABLE).filter(|directory| !directory.is_empty()).map(PathBuf::from)
}

/// Resolves a path from a configuration in `base`: to a credential, or relative to `base`. If there are no credentials,
/// a credential path stays unchanged, and [`is_missing`] recognizes it.
pub fn resolve(base: &Path, path: &Path) -> PathBuf {
    resolve_in(directory().as_deref(), base, path)
}

fn resolve_in(directory: Option<&Path>, base: &Path, path: &Path) -> PathBuf {
    match (path.strip_prefix(PREFIX), directory) {
        (Ok(name), Some(directory)) => directory.join(name),
        (Ok(_), None) => path.to_owned(),
        (Err(_), _) => base.join(path),
    }
}

/// Whether a resolved path names a credential, but systemd gave this process none.
pub fn is_missing(path: &Path) -> bool {
    path.starts_with(PREFIX)
}

/// Whether this file is a credential from systemd.
pub fn is_credential(path: &Path) -> bool {
    directory().is_some_and(|directory| path.parent() == Some(&directory))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_credential_is_found_wherever_its_unit_has_it() {
        let base = Path::new("/etc/interlock");
        let resolved = |directory, path| resolve_in(directory, base, Path::new(path));
        let given = Some(Path::new("/run/credentials/a.service"));
        assert_eq!(
            resolved(given, "$CREDENTIALS_DIRECTORY/key"),
            Path::new("/run/credentials/a.service/key")
        );
        assert_eq!(resolved(given, "pki/ca.pem"), Path::new("/etc/interlock/pki/ca.pem"));
        assert_eq!(resolved(None, "/srv/key"), Path::new("/srv/key"));
        assert!(is_missing(&resolved(None, "$CREDENTIALS_DIRECTORY/key")));
        assert!(!is_missing(&resolved(None, "key")));
    }
}
