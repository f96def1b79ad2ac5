//! What a test needs besides Rust and this repository. If it is missing, these functions skip the test.

use std::env;
use std::path::{Path, PathBuf};

use crate::skip;

/// Paths of the SoftHSM library in several distributions.
const SOFTHSM: [&str; 3] = [
    "/usr/lib/softhsm/libsofthsm2.so",
    "/usr/lib64/pkcs11/libsofthsm2.so",
    "/usr/local/lib/softhsm/libsofthsm2.so",
];
/// The folder with the test vectors of other projects.
const VECTORS: &str = "INTERLOCK_VECTORS_DIR";
const VECTORS_DEFAULT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../../shared/data");

/// Whether all these programs are installed.
#[must_use]
pub fn has_or_skip(programs: &[&str]) -> bool {
    let paths = env::var_os("PATH").unwrap_or_default();
    let is_installed =
        |program: &str| env::split_paths(&paths).any(|directory| directory.join(program).is_file());
    let missing: Vec<&str> = programs.iter().copied().filter(|program| !is_installed(program)).collect();
    if !missing.is_empty() {
        skip(format!("not installed: {}", missing.join(", ")));
    }
    missing.is_empty()
}

/// The PKCS#11 module of SoftHSM.
#[must_use]
pub fn softhsm() -> Option<&'static Path> {
    let module = SOFTHSM.iter().map(Path::new).find(|path| path.is_file());
    if module.is_none() {
        skip("not installed: SoftHSM");
    }
    module.filter(|_| has_or_skip(&["softhsm2-util"]))
}

/// A file or folder with test vectors of another project. They are not part of this repository.
///
/// # Panics
/// If `INTERLOCK_VECTORS_DIR` is set, and does not have them.
#[must_use]
pub fn outside_vectors(name: &str) -> Option<PathBuf> {
    let given = env::var_os(VECTORS).map(PathBuf::from);
    let path = given.as_deref().unwrap_or(Path::new(VECTORS_DEFAULT)).join(name);
    if path.exists() {
        return Some(path);
    }
    assert!(given.is_none(), "{VECTORS} is set, but {} does not exist", path.display());
    skip(format!("no outside test vectors `{name}`; {VECTORS} names their folder"));
    None
}
