//! Adds what only the finished program needs: the commit that it is built from, and the pages of the manual.
//! No other crate depends on them, so after a commit only this crate is built again.
#![allow(clippy::print_stdout, reason = "cargo reads what a build script prints")]

mod help_pages;

use std::fmt::Write as _;
use std::path::{Path, PathBuf};
use std::process::Command;

/// The commit, if the program is built without git. With `SOURCE_DATE_EPOCH`, the version also has a date.
const COMMIT: &str = "INTERLOCK_COMMIT";
const DATE: &str = "SOURCE_DATE_EPOCH";
/// Hex digits of a commit. By default, git chooses their number for each repository. A fixed number keeps the program
/// identical.
const COMMIT_DIGITS: usize = 12;

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let root = PathBuf::from(std::env::var("CARGO_MANIFEST_DIR")?).join("../..").canonicalize()?;
    println!("cargo::rustc-env=INTERLOCK_BUILD={}", build(&root));
    let out = PathBuf::from(std::env::var("OUT_DIR")?);
    std::fs::write(out.join("pages.rs"), pages(&root)?)?;
    std::fs::write(out.join("help_pages.rs"), help_pages::source(&root)?)?;
    Ok(())
}

/// Commit and date. The time of the build is left out, because it would make each build different.
fn build(root: &Path) -> String {
    println!("cargo::rerun-if-env-changed={COMMIT}");
    println!("cargo::rerun-if-env-changed={DATE}");
    if let Some(commit) = std::env::var(COMMIT).ok().filter(|commit| !commit.trim().is_empty()) {
        let seconds = std::env::var(DATE).ok().and_then(|seconds| seconds.trim().parse().ok());
        let date = seconds.and_then(date).map(|date| format!(", {date}")).unwrap_or_default();
        return format!("commit {}{date}", commit.trim());
    }
    from_git(root).unwrap_or_else(|| "built without git, commit unknown".to_owned())
}

fn from_git(root: &Path) -> Option<String> {
    // If the sources were unpacked inside another repository, its commit is not theirs.
    let prefix = git(root, &["rev-parse", "--show-prefix"])?;
    if !prefix.is_empty() {
        return None;
    }
    for name in ["HEAD", "logs/HEAD"] {
        let path = root.join(git(root, &["rev-parse", "--git-path", name])?);
        // For a path that does not exist, cargo would run this script at every build.
        if path.exists() {
            println!("cargo::rerun-if-changed={}", path.display());
        }
    }
    let commit = git(root, &["log", "-1", "--format=%H %ct"])?;
    let (commit, seconds) = commit.split_once(' ')?;
    Some(format!("commit {}, {}", commit.get(..COMMIT_DIGITS)?, date(seconds.parse().ok()?)?))
}

fn git(root: &Path, arguments: &[&str]) -> Option<String> {
    let output = Command::new("git").arg("-C").arg(root).args(arguments).output().ok()?;
    let text = output.status.success().then(|| String::from_utf8(output.stdout).ok())??;
    Some(text.trim().to_owned())
}

/// The day in UTC, as `2026-12-21`.
fn date(unix_seconds: i64) -> Option<String> {
    Some(time::OffsetDateTime::from_unix_timestamp(unix_seconds).ok()?.date().to_string())
}

/// A table of all pages: name and text.
fn pages(root: &Path) -> std::io::Result<String> {
    let mut source = String::new();
    for (table, directory, prefix) in
        [("ERRORS", "docs/errors", "IL-"), ("ALERTS", "docs/operating/alerts", "Interlock")]
    {
        let directory = root.join(directory);
        println!("cargo::rerun-if-changed={}", directory.display());
        let names = std::fs::read_dir(&directory)?.map(|entry| Ok(entry?.path()));
        let mut paths = names.collect::<std::io::Result<Vec<PathBuf>>>()?;
        paths.sort();
        let _ = writeln!(source, "pub(crate) const {table}: &[(&str, &str)] = &[");
        for path in paths.iter().filter(|path| path.extension().is_some_and(|extension| extension == "md")) {
            let name = path.file_stem().unwrap_or_default().to_string_lossy();
            if name.starts_with(prefix) {
                let _ = writeln!(source, "({name:?}, include_str!({path:?})),");
            }
        }
        source.push_str("];\n");
    }
    let rules = root.join("docs/spec/rules.md");
    println!("cargo::rerun-if-changed={}", rules.display());
    let _ = writeln!(source, "pub(crate) const RULES: &str = include_str!({rules:?});");
    Ok(source)
}
