//! Programs of this workspace for tests. They are built with the same settings as in `cargo test --workspace`, so that
//! nothing is built twice.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::OnceLock;

use crate::process::{RunError, run_to_end};

const ROOT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../..");
/// A small test that always exists. Cargo selects the features for tests only if it also builds a test.
const ANY_TEST: &str = "record";

/// The cargo profile of a build.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Profile {
    /// `target/debug`, the profile of tests.
    Dev,
    /// `target/release`: for times.
    Release,
}

impl Profile {
    #[must_use]
    pub fn directory(self) -> &'static str {
        match self {
            Self::Dev => "debug",
            Self::Release => "release",
        }
    }
}

/// The `interlock` program for tests: the one in `INTERLOCK_BIN`, or otherwise this workspace's. That one is built
/// once, with the profile of the test.
///
/// # Panics
/// If `INTERLOCK_BIN` is not a file, or the program cannot be built.
pub fn interlock() -> &'static Path {
    static PROGRAM: OnceLock<PathBuf> = OnceLock::new();
    PROGRAM.get_or_init(|| match std::env::var_os("INTERLOCK_BIN") {
        Some(given) => {
            let given = PathBuf::from(given);
            assert!(given.is_file(), "INTERLOCK_BIN is {}, which is no file", given.display());
            given
        }
        None => match build("interlock", own_build().1) {
            Ok(program) => program,
            Err(error) => panic!("interlock could not be built: {error}"),
        },
    })
}

/// The cargo that runs this process, with the environment of a normal shell. Cargo's own variables about the current
/// package are removed: build scripts depend on them, so most libraries would be built again.
#[must_use]
pub fn cargo() -> Command {
    let mut command = Command::new(std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into()));
    let is_of_package = |name: &str| ["CARGO_MANIFEST_", "CARGO_PKG_"].iter().any(|of| name.starts_with(of));
    for (name, _) in std::env::vars_os().filter(|(name, _)| name.to_str().is_some_and(is_of_package)) {
        command.env_remove(name);
    }
    command
}

/// Builds a program of this workspace, in the build directory of the running program.
pub fn build(name: &str, profile: Profile) -> Result<PathBuf, RunError> {
    let target = own_build().0;
    let mut command = cargo();
    command.current_dir(ROOT).args(["build", "--workspace", "--bin", name, "--target-dir"]).arg(&target);
    match profile {
        Profile::Dev => command.args(["--test", ANY_TEST]),
        Profile::Release => command.arg("--release"),
    };
    if name == "interlock" {
        // Commands, packages and images expect these programs beside it.
        command.args(["--bin", "interlock-chaos", "--bin", "interlock-signer"]);
    }
    run_to_end(&mut command)?;
    Ok(target.join(profile.directory()).join(name))
}

/// The build directory and the profile of the running program.
fn own_build() -> (PathBuf, Profile) {
    let program = std::env::current_exe().unwrap_or_default();
    let found = program.ancestors().find_map(|directory| {
        let profiles = [Profile::Dev, Profile::Release];
        let profile = profiles.into_iter().find(|profile| directory.ends_with(profile.directory()))?;
        Some((directory.parent()?.to_owned(), profile))
    });
    found.unwrap_or_else(|| (Path::new(ROOT).join("target"), Profile::Dev))
}
