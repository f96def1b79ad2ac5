//! Keeps secrets out of git, with a `.gitignore` in each directory that has one.
//!
//! A directory gets the names of all secrets, not only those that it has now. Operators copy keys between their
//! directories, and a name also counts in each directory below. Lines of the operator never change.

use crate::base::fsync::sync;
use interlock_command::output;
use interlock_disk::directory_of;
use rustix::fs::{Mode, OFlags};
use std::fs::File;
use std::io::{self, Read as _, Write as _};
use std::path::Path;

const FILE: &str = ".gitignore";
const HEADER: &str = "# Secrets of Interlock";
/// Each has at most one `*`. `*.key` would also hide files of other programs.
const SECRETS: [&str; 13] = [
    "ca.key",
    "backup-*.key",
    "node-*.key",
    "operator-*.key",
    "signer-*.key",
    "viewer-*.key",
    "priv_validator_key.json",
    "*.key.json",
    "share.json",
    "*.share.json",
    "*.secrets",
    // The guide puts the secrets of the receivers here.
    "secrets/*.key",
    "secrets/*.url",
];
/// A process that is killed leaves its draft.
const DRAFTS: &str = "*.[0-9]*.new";

/// Call this before the secret is written to `path`.
pub(crate) fn add_secret(path: &Path) -> io::Result<()> {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    let directory = directory_of(path);
    extend(directory, Some(&name))
        .map_err(|error| io::Error::new(error.kind(), format!("{}: {error}", directory.join(FILE).display())))
}

/// For a directory whose secrets a command only reads. It may be read-only, which matters only in a repository.
pub(crate) fn protect(directory: &Path) {
    extend_or_warn(directory, None);
}

/// The same for a secret to which the operator has given a name.
pub(crate) fn protect_file(path: &Path) {
    extend_or_warn(directory_of(path), Some(&path.file_name().unwrap_or_default().to_string_lossy()));
}

fn extend_or_warn(directory: &Path, name: Option<&str>) {
    let Err(error) = extend(directory, name) else { return };
    let real = directory.canonicalize().unwrap_or_default();
    if real.ancestors().any(|above| above.join(".git").exists()) {
        let file = directory.join(FILE);
        output::note(&format!(
            "warning: git can take private keys: cannot write {}: {error}",
            file.display()
        ));
    }
}

fn extend(directory: &Path, name: Option<&str>) -> io::Result<()> {
    // Git follows no link here. And root must not follow a link of the user that owns the directory.
    let open = |flags: OFlags| {
        let flags = flags | OFlags::NOFOLLOW | OFlags::NONBLOCK | OFlags::CLOEXEC;
        rustix::fs::open(directory.join(FILE), flags, Mode::from_raw_mode(0o644)).map(File::from)
    };
    let mut present = Vec::new();
    if let Ok(mut file) = open(OFlags::RDONLY) {
        file.read_to_end(&mut present)?;
    }

    let addition = addition(&String::from_utf8_lossy(&present), name);
    if addition.is_empty() {
        return Ok(());
    }
    let mut file = open(OFlags::WRONLY | OFlags::APPEND | OFlags::CREATE)?;
    file.write_all(addition.as_bytes())?;
    sync(&file)
}

/// The text that a `.gitignore` lacks.
fn addition(present: &str, name: Option<&str>) -> String {
    let own_line = name.filter(|name| !SECRETS.iter().any(|pattern| matches(pattern, name))).map(line_for);
    let wanted = [HEADER].into_iter().chain(SECRETS).chain([DRAFTS]).chain(own_line.as_deref());
    let missing = wanted.filter(|line| !present.lines().any(|other| other == *line));
    let text: String = missing.flat_map(|line| [line, "\n"]).collect();

    let is_line_open = !present.is_empty() && !present.ends_with('\n');
    if is_line_open && !text.is_empty() { format!("\n{text}") } else { text }
}

fn matches(pattern: &str, name: &str) -> bool {
    match pattern.split_once('*') {
        Some((start, end)) => name.strip_prefix(start).is_some_and(|rest| rest.ends_with(end)),
        None => name == pattern,
    }
}

/// The pattern for only this file. A pattern cannot have a line end, so `?` stands for it.
fn line_for(name: &str) -> String {
    let mut line = String::from("/");
    for character in name.chars() {
        match character {
            '\n' | '\r' => line.push('?'),
            '\\' | '*' | '?' | '[' | ' ' => line.extend(['\\', character]),
            _ => line.push(character),
        }
    }
    line
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::new_files::{NewFile, create_all};
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;
    use std::fs;
    use std::process::Command;

    fn git(directory: &Path, line: &str) -> String {
        let mut git = Command::new("git");
        git.env_clear().env("PATH", std::env::var_os("PATH").unwrap());
        let ended = git.args(line.split(' ')).current_dir(directory).output().unwrap();
        assert!(ended.status.success(), "{ended:?}");
        String::from_utf8(ended.stdout).unwrap()
    }

    proptest! {
        #![proptest_config(ProptestConfig {
            cases: 48, rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..ProptestConfig::default()
        })]

        #[test]
        fn git_takes_all_but_the_secret_whatever_its_name_is(
            name in "(node-|ca|share)?[a*?!# \\\\\\[\\]\n]{0,3}(\\.key|\\.json|x| )",
            own_lines in prop::sample::subsequence(vec!["# mine", "!*.key", "!*.json", "ignored"], 0..=4),
            is_given: bool,
            end in prop::sample::select(vec!["\n", "\r\n"]),
        ) {
            if !interlock_testkit::software::has_or_skip(&["git"]) {
                return Ok(());
            }
            let scratch = tempfile::tempdir().unwrap();
            let directory = scratch.path();
            let own_text = own_lines.join(end);
            fs::write(directory.join(FILE), &own_text).unwrap();
            let mut expected = vec![FILE, "ca.pem", "ignored", "keys.toml", "machines", "node-1.pem", "talk.key"];
            for other in &expected[1..] {
                fs::write(directory.join(other), "").unwrap();
            }

            let path = directory.join(&name);
            if is_given {
                fs::write(&path, "secret").unwrap();
                protect_file(&path);
            } else {
                create_all(directory, &[NewFile { path: path.clone(), mode: 0o600, text: "secret" }]).unwrap();
            }
            fs::write(crate::base::new_files::draft_of(&path), "secret").unwrap();
            git(directory, "init -q");
            git(directory, "add -A");
            expected.retain(|other| !own_lines.contains(other));
            prop_assert_eq!(git(directory, "ls-files"), expected.join("\n") + "\n");

            let text = fs::read_to_string(directory.join(FILE)).unwrap();
            prop_assert!(text.starts_with(&own_text));
            prop_assert_eq!(addition(&text, Some(&name)), "");
        }
    }

    #[test]
    fn no_secret_is_written_beside_a_link_that_git_would_not_follow() {
        let scratch = tempfile::tempdir().unwrap();
        let [target, path] = ["target", "ca.key"].map(|name| scratch.path().join(name));
        fs::write(&target, "mine").unwrap();
        std::os::unix::fs::symlink(&target, scratch.path().join(FILE)).unwrap();

        let created = create_all(scratch.path(), &[NewFile { path: path.clone(), mode: 0o600, text: "" }]);
        assert!(created.unwrap_err().to_string().contains(FILE) && !path.exists());
        assert_eq!(fs::read_to_string(target).unwrap(), "mine");
    }
}
