//! Installs the CometBFT node with `go install`, once per version, into the build directory.

use std::path::{Path, PathBuf};
use std::process::Command;

use crate::tools::{ToolError, go_install, must_run};

/// The version that every network uses by default.
pub const VERSION: &str = "v0.38.25";

/// Whether a Go toolchain is available.
pub fn go_is_there() -> Result<(), ToolError> {
    must_run("a real chain", "go", Command::new("go").arg("version")).map(drop)
}

/// The node program of this version (such as [`VERSION`]) under `chains_directory`. It is installed if it is missing,
/// and its version is always checked.
pub fn install(chains_directory: &Path, version: &str) -> Result<PathBuf, ToolError> {
    let program = chains_directory.join(format!("cometbft-{version}")).join("cometbft");
    go_install(&program, &format!("github.com/cometbft/cometbft/cmd/cometbft@{version}"))?;
    // Use the version from Go's build information, because 0.40.0 reports itself as 0.39.0.
    let built = must_run("CometBFT", "go", Command::new("go").args(["version", "-m"]).arg(&program))?;
    let module =
        built.lines().find_map(|line| line.trim().strip_prefix("mod\tgithub.com/cometbft/cometbft\t"));
    let found = module.and_then(|module| module.split('\t').next()).unwrap_or_default().to_owned();
    if found != version {
        return Err(ToolError::WrongVersion { program, found, version: version.to_owned() });
    }
    Ok(program)
}
