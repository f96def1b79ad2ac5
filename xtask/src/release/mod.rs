//! `cargo xtask release`: everything that a release has, made on one machine for all architectures. The same commit
//! makes the same files: times are those of the commit, owners and order are fixed.

mod arch;
mod contents;
mod image;
mod notes;
mod program;
mod tarball;

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

pub(crate) use arch::Arch;
pub(crate) use program::for_emulator;

use crate::packages::{carries_everything, run_command};
use crate::{Outcome, workspace_root};

/// The C library of Ubuntu 22.04, the oldest system that a release supports.
const LIBC_MAX: (u32, u32) = (2, 35);
const SUMS: &str = "SHA256SUMS";

#[derive(Debug, Default, clap::Args)]
pub(crate) struct Options {
    /// Only this architecture; can be repeated [default: all]
    #[arg(long, value_enum, conflicts_with = "program")]
    arch: Vec<Arch>,
    /// A program that is built already, instead of a build of half an hour; once for each architecture
    #[arg(long, value_name = "FILE")]
    program: Vec<PathBuf>,
    /// Where the files go; it must not exist, or be empty [default: target/release-files]
    #[arg(long, value_name = "DIRECTORY")]
    out: Option<PathBuf>,
    /// Leaves out the images, which need root, mmdebstrap and podman
    #[arg(long)]
    no_images: bool,
    /// Compresses less, for tests
    #[arg(long)]
    fast: bool,
    /// Builds the programs without optimization, for tests: minutes instead of half an hour
    #[arg(long)]
    dev: bool,
    /// Address of this commit's files, for the links of the release notes
    #[arg(long, value_name = "URL", default_value = "")]
    sources: String,
    /// A small Debian of this machine's architecture. Then only this architecture gets images, on top of this file.
    #[arg(skip)]
    base: Option<PathBuf>,
}

impl Options {
    /// The files for one architecture, without images.
    pub(crate) fn packages(arch: Arch, out: PathBuf) -> Self {
        Self { arch: vec![arch], out: Some(out), no_images: true, ..Self::default() }
    }

    /// The files for these programs, to try them. Without a `base`, there are no images.
    pub(crate) fn trial(program: Vec<PathBuf>, base: Option<PathBuf>, out: PathBuf) -> Self {
        let no_images = base.is_none();
        Self { program, out: Some(out), no_images, fast: true, base, ..Self::default() }
    }
}

/// Makes the files of a release, and prints their names.
pub(crate) fn run(options: &Options) -> Outcome<()> {
    let out = make(options)?;
    println!("{}:\n{}", out.display(), fs::read_to_string(out.join(SUMS))?.trim_end());
    Ok(())
}

/// Makes the files of a release, and returns their directory.
///
/// # Errors
/// When a program does not build or start, and when a tool is missing.
pub(crate) fn make(options: &Options) -> Outcome<PathBuf> {
    let out = options.out.clone().unwrap_or_else(|| workspace_root().join("target/release-files"));
    fs::create_dir_all(&out)?;
    if fs::read_dir(&out)?.next().is_some() {
        return Err(
            format!("{} has files already; remove them, or choose another --out", out.display()).into()
        );
    }
    let out = out.canonicalize()?;
    let epoch = epoch()?;
    let programs = program::all(options, &epoch)?;
    let version = &programs.version;
    for (arch, program) in &programs.built {
        let package = package(program, *arch, &programs.speaker, &out, &epoch, options.fast)?;
        let level = if options.fast { 1 } else { 9 };
        tarball::write(&package, &out, version, *arch, (&epoch, level))?;
    }
    fs::write(out.join(format!("interlock-{version}.cdx.json")), contents::of(version)?)?;
    let changes = fs::read_to_string(workspace_root().join("CHANGELOG.md"))?;
    // With a hidden name: it is the text of the release, not one of its files.
    fs::write(out.join(".notes.md"), notes::of(&changes, version, &options.sources)?)?;
    if !options.no_images {
        image::write(&programs, options.base.as_deref(), &out, &epoch)?;
    }
    checksums(&out)?;
    Ok(out)
}

/// Seconds since 1970 that all files get: what the environment says, else the time of the commit.
fn epoch() -> Outcome<String> {
    if let Ok(given) = std::env::var("SOURCE_DATE_EPOCH") {
        return Ok(given);
    }
    let mut git = Command::new("git");
    let said = run_command(git.args(["log", "-1", "--format=%ct"]).current_dir(workspace_root()))?;
    Ok(String::from_utf8(said.stdout)?.trim().to_owned())
}

/// Builds the Debian package, and looks at it as an operator's machine will.
fn package(
    program: &Path,
    arch: Arch,
    speaker: &Path,
    out: &Path,
    epoch: &str,
    fast: bool,
) -> Outcome<PathBuf> {
    let mut build = Command::new(workspace_root().join("deploy/debian/build"));
    build.arg(program).arg(out).arg(arch.debian()).arg(speaker).env("SOURCE_DATE_EPOCH", epoch);
    build.env("INTERLOCK_BOOK", crate::book::build()?);
    if fast {
        build.env("DPKG_DEB_COMPRESSOR_TYPE", "gzip").env("DPKG_DEB_COMPRESSOR_LEVEL", "1");
    }
    run_command(&mut build)?;
    let ending = format!("_{}.deb", arch.debian());
    let mut files = fs::read_dir(out)?.filter_map(Result::ok).map(|entry| entry.path());
    let package =
        files.find(|path| path.to_string_lossy().ends_with(&ending)).ok_or("no package was built")?;
    carries_everything(&package)?;
    let depends = run_command(Command::new("dpkg-deb").arg("--field").arg(&package).arg("Depends"))?;
    runs_on_oldest_system(&String::from_utf8(depends.stdout)?)?;
    Ok(package)
}

/// A program that was linked on a newer system does not start on an older one.
fn runs_on_oldest_system(depends: &str) -> Outcome<()> {
    let version = depends.split_once("libc6 (>= ").and_then(|(_, rest)| rest.split_once(')'));
    let (version, _) = version.ok_or_else(|| format!("no version of libc6 in {depends:?}"))?;
    let parts: Vec<u32> = version.split('.').map(str::parse).collect::<Result<_, _>>()?;
    let (Some(major), Some(minor)) = (parts.first(), parts.get(1)) else {
        return Err(format!("libc6 {version} is no version").into());
    };
    if (*major, *minor) > LIBC_MAX {
        let (major, minor) = LIBC_MAX;
        let advice = format!("Ubuntu 22.04 has {major}.{minor}; build on Debian 12");
        return Err(format!("the program needs libc6 {version}, and {advice}").into());
    }
    Ok(())
}

/// Writes the checksums of all files.
fn checksums(out: &Path) -> Outcome<()> {
    let mut names = Vec::new();
    for entry in fs::read_dir(out)? {
        names.push(entry?.file_name());
    }
    names.retain(|name| !name.to_string_lossy().starts_with('.'));
    names.sort();
    let sums = run_command(Command::new("sha256sum").args(names).current_dir(out))?;
    Ok(fs::write(out.join(SUMS), &sums.stdout)?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_highest_final_release_becomes_latest() {
        for (tags, expected) in [
            ("v0.1.0", "latest"),
            ("v0.10.0 v0.9.3 v0.11.0-rc.1", "latest"),
            ("v0.9.4 v0.10.0 v0.9.3", "older"),
            ("v0.11.0-rc.1 v0.10.0", "prerelease"),
        ] {
            let mut script = Command::new(workspace_root().join(".github/release-kind"));
            let said = run_command(script.args(tags.split(' '))).unwrap().stdout;
            assert_eq!(String::from_utf8(said).unwrap().trim(), expected, "{tags}");
        }
    }

    #[test]
    fn a_program_for_newer_systems_only_is_refused() {
        runs_on_oldest_system("libc6 (>= 2.35), adduser").unwrap();
        runs_on_oldest_system("adduser, libc6 (>= 2.4.1)").unwrap();
        let error = runs_on_oldest_system("libc6 (>= 2.39), adduser").unwrap_err().to_string();
        assert!(error.contains("needs libc6 2.39") && error.contains("build on Debian 12"), "{error}");
        assert!(runs_on_oldest_system("libc6, adduser").is_err());
    }
}
