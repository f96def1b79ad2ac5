//! A copy of the sources for planted bugs, so that the sources themselves never contain one. It has its own build
//! directory, so that no other build can find a binary with a bug.

use super::plant::Plant;
use super::weave::{Changed, SWITCH, weave};
use crate::{Outcome, workspace_root};
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Component, Path, PathBuf};
use std::process::Command;

/// Prefixes of our own crates in cargo's build files.
const OURS: [&str; 3] = ["interlock", "chaos", "xtask"];

/// The copy.
pub(super) struct Tree {
    root: PathBuf,
    target: PathBuf,
}

impl Tree {
    /// The path of the copy for these sources.
    fn placed(source: &Path) -> Self {
        let base = source.join("target/mutation");
        Self { root: base.join("sources"), target: base.join("build") }
    }

    /// Copies every file in git in its current state, with all these bugs. The first bug has number 1. Unchanged files
    /// keep their time, so only changed ones are built again.
    pub(super) fn copy(plants: &[&Plant]) -> Outcome<Self> {
        let source = workspace_root();
        let tree = Self::placed(&source);
        let mut planted = planted(&source, plants)?;
        let files = tracked(&source)?;
        remove_others(&tree.root, &tree.root, &files)?;
        for file in files {
            let (from, to) = (source.join(&file), tree.root.join(&file));
            let contents = match planted.remove(&file) {
                Some(text) => text.into_bytes(),
                None => match std::fs::read(&from) {
                    Ok(contents) => contents,
                    // The file was removed, but the removal is not committed yet.
                    Err(error) if error.kind() == std::io::ErrorKind::NotFound => continue,
                    Err(error) => return Err(format!("{file}: {error}").into()),
                },
            };
            if std::fs::read(&to).is_ok_and(|present| present == contents) {
                continue;
            }
            if let Some(parent) = to.parent() {
                std::fs::create_dir_all(parent)?;
            }
            std::fs::write(&to, contents)?;
        }
        borrow_dependencies(&source.join("target/debug"), &tree.target.join("debug"))?;
        Ok(tree)
    }

    pub(super) fn root(&self) -> &Path {
        &self.root
    }

    pub(super) fn target(&self) -> &Path {
        &self.target
    }
}

/// All files that contain bugs. Changes nothing on disk.
pub(super) fn planted(root: &Path, plants: &[&Plant]) -> Outcome<BTreeMap<String, String>> {
    let mut changed: BTreeMap<&str, Vec<Changed>> = BTreeMap::new();
    for (number, plant) in (1..).zip(plants) {
        for (file, text) in with_bug(root, plant)? {
            changed.entry(file).or_default().push(Changed { number, text });
        }
    }
    let (mut texts, mut crate_roots) = (BTreeMap::new(), BTreeSet::new());
    for (file, changed) in changed {
        let woven = weave(&read(root, file)?, &changed).ok_or_else(|| {
            let numbers = changed.iter().map(|changed| plants[changed.number - 1].name.as_str());
            let names: Vec<&str> = numbers.collect();
            format!("{file}: a bug changes more than the bodies of functions: {}", names.join("; "))
        })?;
        texts.insert(file.to_owned(), woven);
        let (krate, _) = file.split_once("/src/").ok_or_else(|| format!("{file} is no source of a crate"))?;
        crate_roots.insert(crate_root(root, krate));
    }
    for file in crate_roots {
        let text = texts.remove(&file).map_or_else(|| read(root, &file), Ok)?;
        texts.insert(file, text + SWITCH);
    }
    Ok(texts)
}

/// The root file of a crate.
fn crate_root(root: &Path, krate: &str) -> String {
    let library = format!("{krate}/src/lib.rs");
    if root.join(&library).exists() { library } else { format!("{krate}/src/main.rs") }
}

/// The files that a bug changes, with only this bug. Each replaced text must occur exactly once.
fn with_bug<'a>(root: &Path, plant: &'a Plant) -> Outcome<BTreeMap<&'a str, String>> {
    let mut texts: BTreeMap<&str, String> = BTreeMap::new();
    for hunk in &plant.hunks {
        let (name, file) = (&plant.name, hunk.file.as_str());
        if !Path::new(file).components().all(|part| matches!(part, Component::Normal(_))) {
            return Err(format!("{name}: {file} is no path inside the sources").into());
        }
        let before = match texts.remove(file) {
            Some(text) => text,
            None => read(root, file)?,
        };
        let found = before.matches(&hunk.old).count();
        if found != 1 {
            return Err(
                format!("{name}: its text is {found} times in {file}, not once:\n{}", hunk.old).into()
            );
        }
        texts.insert(file, before.replacen(&hunk.old, &hunk.new, 1));
    }
    Ok(texts)
}

fn read(root: &Path, file: &str) -> Result<String, String> {
    std::fs::read_to_string(root.join(file)).map_err(|error| format!("{file}: {error}"))
}

/// Copies the dependencies that were already built for the tests, so that they are not built twice.
pub(crate) fn borrow_dependencies(built: &Path, target: &Path) -> Outcome<()> {
    let (from, to) = (built.join("build"), target.join("build"));
    let Ok(packages) = std::fs::read_dir(&from) else { return Ok(()) };
    std::fs::create_dir_all(&to)?;

    let mut missing = Vec::new();
    for package in packages {
        let name = package?.file_name().into_string().map_err(|name| format!("{name:?} is no text"))?;
        if !OURS.iter().any(|ours| name.starts_with(ours)) && !to.join(&name).exists() {
            missing.push(name);
        }
    }
    if missing.is_empty() {
        return Ok(());
    }

    // With their times, so that cargo recognizes them as current.
    let copied = Command::new("cp").arg("-a").args(missing).arg(&to).current_dir(&from).status()?;
    if !copied.success() {
        return Err(format!("{} could not be copied ({copied})", from.display()).into());
    }
    Ok(())
}

/// Removes other files, so that a deleted test does not run in the copy.
fn remove_others(root: &Path, directory: &Path, files: &BTreeSet<String>) -> Outcome<()> {
    let entries = match std::fs::read_dir(directory) {
        Ok(entries) => entries,
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(()),
        Err(error) => return Err(error.into()),
    };
    for entry in entries {
        let path = entry?.path();
        if path.is_dir() {
            remove_others(root, &path, files)?;
        } else if !path.strip_prefix(root)?.to_str().is_some_and(|name| files.contains(name)) {
            std::fs::remove_file(path)?;
        }
    }
    Ok(())
}

fn tracked(source: &Path) -> Outcome<BTreeSet<String>> {
    let output = Command::new("git")
        .args(["ls-files", "-z", "--cached", "--others", "--exclude-standard"])
        .current_dir(source)
        .output()?;
    if !output.status.success() {
        return Err("git ls-files failed: planting needs a git checkout".into());
    }
    let names = String::from_utf8(output.stdout)?;
    Ok(names.split('\0').filter(|name| !name.is_empty()).map(str::to_owned).collect())
}

#[cfg(test)]
mod tests {
    use super::super::plant::{Hunk, Kind, Proof};
    use super::*;

    fn plant(file: &str) -> Plant {
        let hunk = Hunk { file: file.to_owned(), old: "1 }\n".to_owned(), new: "2 }\n".to_owned() };
        let (name, why) = ("p".to_owned(), "w".to_owned());
        Plant { name, kind: Kind::Bug, why, proofs: Vec::<Proof>::new(), hunks: vec![hunk] }
    }

    #[test]
    fn a_bug_is_planted_behind_its_number_and_the_sources_stay() {
        let directory = std::env::temp_dir().join(format!("interlock-plant-{}", std::process::id()));
        std::fs::create_dir_all(directory.join("c/src")).unwrap();
        let sound = "fn f() -> u8 { 1 }\n";
        for (file, text) in [("c/src/f.rs", sound), ("c/src/lib.rs", "mod f;\n")] {
            std::fs::write(directory.join(file), text).unwrap();
        }
        let planted = planted(&directory, &[&plant("c/src/f.rs")]).unwrap();
        assert!(planted["c/src/f.rs"].contains("1 => { 2 }"), "{planted:?}");
        assert!(planted["c/src/lib.rs"].starts_with("mod f;\n") && planted["c/src/lib.rs"].ends_with(SWITCH));
        assert_eq!(read(&directory, "c/src/f.rs").unwrap(), sound);
        for outside in ["../source/f.rs", "/f.rs"] {
            let refused = super::planted(&directory, &[&plant(outside)]).unwrap_err().to_string();
            assert!(refused.contains("no path inside the sources"), "{refused}");
        }
        std::fs::remove_dir_all(directory).unwrap();
    }

    #[test]
    fn the_copy_and_what_is_built_of_it_lie_apart_from_every_build_of_the_product() {
        let tree = Tree::placed(Path::new("/w"));
        assert_eq!(tree.root(), Path::new("/w/target/mutation/sources"));
        assert_eq!(tree.target(), Path::new("/w/target/mutation/build"));
    }
}
