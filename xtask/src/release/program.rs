//! The program of a release for each architecture: built here, or given.

use std::path::{Path, PathBuf};
use std::process::Command;

use interlock_testkit::program::{self, Profile};

use super::{Arch, Options};
use crate::packages::{is_there, run_command};
use crate::{Missing, Outcome, cargo, toolchain, workspace_root};

/// The programs of one release.
pub(super) struct Programs {
    pub(super) built: Vec<(Arch, PathBuf)>,
    /// The same release as this machine can run it: it writes the manual pages.
    pub(super) speaker: PathBuf,
    pub(super) version: String,
}

/// Builds the program for the chosen architectures, or for all; or takes those that are given.
pub(super) fn all(options: &Options, epoch: &str) -> Outcome<Programs> {
    let given = &options.program;
    let archs = if options.arch.is_empty() { &Arch::ALL[..] } else { &options.arch };
    let mut built = Vec::new();
    for file in given {
        built.push((Arch::of(file)?, file.canonicalize()?));
    }
    for arch in archs.iter().filter(|_| given.is_empty()) {
        built.push((*arch, build(*arch, options.dev, epoch)?));
    }
    let here = built.iter().find(|(arch, _)| *arch == Arch::here()).map(|(_, file)| file.clone());
    let speaker = here.map_or_else(|| program::build("interlock", Profile::Dev), Ok)?;
    let said = says(&mut Command::new(&speaker))?;
    for (arch, file) in &built {
        let other = if *arch == Arch::here() { said.clone() } else { says(&mut emulated(*arch, file)?)? };
        if other != said {
            return Err(format!(
                "{} says {other:?}, and {} says {said:?}",
                file.display(),
                speaker.display()
            )
            .into());
        }
    }
    let version =
        said.strip_prefix("interlock ").ok_or_else(|| format!("{said:?} is no version"))?.to_owned();
    Ok(Programs { built, speaker, version })
}

/// The program that Debian's cross compiler for this architecture has.
fn compiler(arch: Arch) -> String {
    format!("{}-linux-gnu-gcc", arch.linux())
}

fn emulator(arch: Arch) -> String {
    format!("qemu-{}-static", arch.linux())
}

fn needed(arch: Arch) -> String {
    let (debian, linux, target) = (arch.debian(), arch.linux().replace('_', "-"), arch.target());
    format!(
        "apt-get install gcc-{linux}-linux-gnu libc6-dev-{debian}-cross qemu-user-static, and rustup target add {target}"
    )
}

/// The target is named for this machine as well: what is built for a release then has its own directory.
fn build(arch: Arch, dev: bool, epoch: &str) -> Outcome<PathBuf> {
    let (compiler, target) = (compiler(arch), arch.target());
    let profile = if dev { "dev" } else { "dist" };
    if !is_there(&compiler) {
        return Err(format!("there is no {compiler} here; {}", needed(arch)).into());
    }
    let variable = target.replace('-', "_");
    let mut command = cargo();
    command.args([
        "build",
        "--locked",
        "--profile",
        profile,
        "--package",
        "interlock-cli",
        "--target",
        &target,
    ]);
    command.env(format!("CARGO_TARGET_{}_LINKER", variable.to_uppercase()), &compiler);
    command.env(format!("CC_{variable}"), &compiler).env("SOURCE_DATE_EPOCH", epoch);
    // Messages of a panic have the paths of sources: they must not depend on the machine.
    command.env("CARGO_ENCODED_RUSTFLAGS", same_paths()?.join("\u{1f}"));
    if !command.current_dir(workspace_root()).status()?.success() {
        return Err(format!("the program for {} does not build; {}", arch.debian(), needed(arch)).into());
    }
    Ok(built(arch, dev))
}

/// Where a build puts its program.
fn built(arch: Arch, dev: bool) -> PathBuf {
    let directory = std::env::var_os("CARGO_TARGET_DIR").map(PathBuf::from);
    let directory = directory.unwrap_or_else(|| workspace_root().join("target"));
    directory.join(arch.target()).join(if dev { "debug/interlock" } else { "dist/interlock" })
}

/// Builds the program for another architecture without optimization, to try it in an emulator.
///
/// # Errors
/// [`Missing`] if this machine cannot build or emulate it.
pub(crate) fn for_emulator(arch: Arch) -> Outcome<PathBuf> {
    if !is_there(&compiler(arch)) || !is_there(&emulator(arch)) {
        return Err(Missing(format!("the tools for {} ({})", arch.debian(), needed(arch))).into());
    }
    toolchain::add_target(&arch.target())?;
    build(arch, true, &super::epoch()?)
}

fn same_paths() -> Outcome<[String; 2]> {
    let home = std::env::home_dir().ok_or("no home directory; set HOME")?;
    let packages = std::env::var_os("CARGO_HOME").map_or_else(|| home.join(".cargo"), PathBuf::from);
    let renamed = |from: &Path, to| format!("--remap-path-prefix={}={to}", from.display());
    Ok([renamed(&packages, "/cargo"), renamed(&workspace_root(), "/interlock")])
}

/// Runs a program of another architecture: one that does not start would be found by whoever installs it.
fn emulated(arch: Arch, program: &Path) -> Outcome<Command> {
    let emulator = emulator(arch);
    if !is_there(&emulator) {
        return Err(format!("there is no {emulator} here; {}", needed(arch)).into());
    }
    let mut command = Command::new(emulator);
    // It finds its loader and C library here.
    command.arg("-L").arg(format!("/usr/{}-linux-gnu", arch.linux())).arg(program);
    Ok(command)
}

fn says(program: &mut Command) -> Outcome<String> {
    Ok(String::from_utf8(run_command(program.arg("-V"))?.stdout)?.trim().to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_missing_cross_compiler_is_named_with_its_packages() {
        assert_eq!(compiler(Arch::Arm64), "aarch64-linux-gnu-gcc");
        let packages = "gcc-x86-64-linux-gnu libc6-dev-amd64-cross qemu-user-static";
        assert!(needed(Arch::Amd64).contains(packages));
        assert!(needed(Arch::Arm64).ends_with("rustup target add aarch64-unknown-linux-gnu"));
    }
}
