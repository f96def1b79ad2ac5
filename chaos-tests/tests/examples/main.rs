//! What we give to authors of their own signer: the examples, `interlock chaos run --program`, and the package.
#![allow(clippy::unwrap_used, clippy::print_stderr, reason = "a test")]

mod chaos;
mod cluster;
mod cometbft;
mod grpc;
mod lints;
mod package;

use std::path::{Path, PathBuf};

use interlock_testkit::tools;

fn workspace() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).parent().unwrap().to_owned()
}

/// A Python with the packages in these files of `examples/`. `None` on a machine without Python.
fn python(files: &[&str]) -> Option<PathBuf> {
    let read = |file: &&str| std::fs::read_to_string(workspace().join("examples").join(file)).unwrap();
    let packages: String = files.iter().map(read).collect();
    let packages: Vec<&str> = packages.lines().collect();
    tools::or_skip(tools::python(
        &workspace().join("target/tools"),
        &format!("python-{}", packages[0]),
        &packages,
    ))
}
