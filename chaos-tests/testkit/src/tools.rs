//! Third-party programs with which tests use the product. Each version is installed once into the build directory.

use std::fs::File;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::process::{RunError, run_to_end};

/// The version of grpcurl in the documentation.
pub const GRPCURL_VERSION: &str = "v1.9.3";

/// The last release of Horcrux.
pub const HORCRUX_VERSION: &str = "v3.3.2";

/// Why a tool is not available.
#[derive(Debug, thiserror::Error)]
pub enum ToolError {
    /// The program that installs it is missing.
    #[error("{tool} needs {installer} in PATH: {source}")]
    NoInstaller {
        tool: String,
        /// `go`, `python3` or `npm`.
        installer: &'static str,
        source: RunError,
    },
    /// Its directory could not be created or written.
    #[error("cannot write to {directory}: {source}")]
    Directory { directory: PathBuf, source: std::io::Error },
    #[error("{tool} could not be installed; it needs the package registry: {source}")]
    Install { tool: String, source: RunError },
    #[error("{program} was built from version {found:?}, not {version}; remove it and try again")]
    WrongVersion { program: PathBuf, found: String, version: String },
}

/// The tool. `None`: this machine lacks its installer, so the test is skipped.
///
/// # Panics
/// If the installation failed.
#[must_use]
pub fn or_skip<T>(installed: Result<T, ToolError>) -> Option<T> {
    match installed {
        Ok(tool) => Some(tool),
        Err(error @ ToolError::NoInstaller { .. }) => {
            crate::skip(error);
            None
        }
        Err(error) => panic!("{error}"),
    }
}

/// The grpcurl program under `tools`. It is installed with `go install` if it is missing.
///
/// # Errors
/// If there is no Go toolchain, no registry, or no free disk space.
pub fn grpcurl(tools: &Path) -> Result<PathBuf, ToolError> {
    let program = tools.join(format!("grpcurl-{GRPCURL_VERSION}")).join("grpcurl");
    go_install(&program, &format!("github.com/fullstorydev/grpcurl/cmd/grpcurl@{GRPCURL_VERSION}"))?;
    Ok(program)
}

/// Installs a Go package (`path@version`) as `program`, unless that exists.
pub(crate) fn go_install(program: &Path, package: &str) -> Result<(), ToolError> {
    once(program, |unfinished| {
        must_run(package, "go", Command::new("go").arg("version"))?;
        let mut go = Command::new("go");
        go.args(["install", package]).env("GOBIN", unfinished).env("GOFLAGS", "-mod=mod");
        install(package, &mut go)
    })
}

/// The Horcrux program under `tools`. It is built in its own module, with the checksums of that module. `go install`
/// would also ask for newer releases, which do not exist.
///
/// # Errors
/// Like [`grpcurl`].
pub fn horcrux(tools: &Path) -> Result<PathBuf, ToolError> {
    let program = tools.join(format!("horcrux-{HORCRUX_VERSION}")).join("horcrux");
    once(&program, |unfinished| {
        must_run("horcrux", "go", Command::new("go").arg("version"))?;
        let module = format!("github.com/strangelove-ventures/horcrux/v3@{HORCRUX_VERSION}");
        let downloaded = run_to_end(Command::new("go").args(["mod", "download", "-json", &module]));
        let downloaded = downloaded.map_err(|source| ToolError::Install { tool: module, source })?;
        let downloaded: serde_json::Value = serde_json::from_str(&downloaded).unwrap_or_default();
        let mut go = Command::new("go");
        go.args(["build", "-C", downloaded["Dir"].as_str().unwrap_or_default(), "-mod=readonly", "-o"]);
        install("horcrux", go.arg(unfinished).arg("./cmd/horcrux").env("GOWORK", "off"))
    })?;
    Ok(program)
}

/// The `python3` of a virtual environment under `tools` with these packages (`name==version`). Each list of packages
/// needs its own `name`.
///
/// # Errors
/// If there is no Python, no registry, or no free disk space.
pub fn python(tools: &Path, name: &str, packages: &[&str]) -> Result<PathBuf, ToolError> {
    let environment = tools.join(name);
    // This file is written last and marks a complete environment. An environment cannot be moved after it was created.
    let complete = environment.join("complete");
    let python = environment.join("bin").join("python3");
    let _installing = lock(&environment)?;
    if complete.exists() {
        return Ok(python);
    }
    must_run(name, "python3", Command::new("python3").args(["-m", "venv", "--help"]))?;
    let mut venv = Command::new("python3");
    install(name, venv.args(["-m", "venv", "--clear"]).arg(&environment))?;
    let mut pip = Command::new(&python);
    install(
        name,
        pip.args(["-m", "pip", "install", "--quiet", "--disable-pip-version-check"]).args(packages),
    )?;
    std::fs::write(&complete, packages.join("\n"))
        .map_err(|source| ToolError::Directory { directory: environment, source })?;
    Ok(python)
}

/// A directory under `tools` in which Node.js finds these npm packages (`name@version`). Each list of packages needs
/// its own `name`. No package runs a script of its own.
///
/// # Errors
/// If there is no npm, no registry, or no free disk space.
pub fn npm(tools: &Path, name: &str, packages: &[&str]) -> Result<PathBuf, ToolError> {
    let directory = tools.join(name);
    // This file is written last and marks a complete directory.
    let complete = directory.join("complete");
    let _installing = lock(&directory)?;
    if complete.exists() {
        return Ok(directory);
    }
    must_run(name, "npm", Command::new("npm").arg("--version"))?;
    let failed = |source| ToolError::Directory { directory: directory.clone(), source };
    let mut npm = Command::new("npm");
    npm.args(["install", "--ignore-scripts", "--no-audit", "--no-fund", "--prefix"]).arg(&directory);
    install(name, npm.args(packages))?;
    std::fs::write(&complete, packages.join("\n")).map_err(failed)?;
    Ok(directory)
}

/// Waits until no other thread or process installs into `directory`.
fn lock(directory: &Path) -> Result<File, ToolError> {
    let failed = |source| ToolError::Directory { directory: directory.to_owned(), source };
    std::fs::create_dir_all(directory).map_err(failed)?;
    let file = File::open(directory).map_err(failed)?;
    file.lock().map_err(failed)?;
    Ok(file)
}

/// Creates `program` in another directory, then moves the finished one to its final path.
fn once(program: &Path, make: impl FnOnce(&Path) -> Result<(), ToolError>) -> Result<(), ToolError> {
    let directory = program.parent().unwrap_or(program);
    let name = program.file_name().unwrap_or_default();
    let _installing = lock(directory)?;
    if program.exists() {
        return Ok(());
    }
    let failed = |source| ToolError::Directory { directory: directory.to_owned(), source };
    let unfinished = directory.join(format!("unfinished-{}", std::process::id()));
    std::fs::create_dir_all(&unfinished).map_err(failed)?;
    make(&unfinished)?;
    std::fs::rename(unfinished.join(name), program).map_err(failed)?;
    std::fs::remove_dir(&unfinished).map_err(failed)
}

/// Runs an installer, and returns its output.
pub(crate) fn must_run(
    tool: &str,
    installer: &'static str,
    command: &mut Command,
) -> Result<String, ToolError> {
    let missing = |source| ToolError::NoInstaller { tool: tool.to_owned(), installer, source };
    run_to_end(command).map_err(missing)
}

fn install(tool: &str, command: &mut Command) -> Result<(), ToolError> {
    run_to_end(command).map(drop).map_err(|source| ToolError::Install { tool: tool.to_owned(), source })
}
