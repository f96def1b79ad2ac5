//! `cargo xtask tidy`: rules of structure and style that neither the compiler nor clippy checks.
//!
//! Every check is a function from a text to a list of problems, so its tests can use bad examples. A test of this crate
//! also runs all checks.

mod arrows;
mod comments;
mod features;
mod figures;
mod folders;
mod functions;
mod gate;
mod links;
mod logs;
mod manifests;
mod masked;
mod old_rules;
mod ratchet;
mod rules;
mod text;
mod words;

pub(crate) use functions::functions;
pub(crate) use masked::mask;

use std::fmt;
use std::path::Path;

pub(crate) use links::linked_files;

use crate::{Outcome, workspace_root};

/// One problem to fix.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Problem {
    /// Relative to the workspace.
    path: String,
    /// From 1.
    line: usize,
    /// The problem, and how to fix it.
    message: String,
}

impl Problem {
    fn new(path: &str, line: usize, message: impl Into<String>) -> Self {
        Self { path: path.to_owned(), line, message: message.into() }
    }
}

impl fmt::Display for Problem {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{}:{}: {}", self.path, self.line, self.message)
    }
}

/// A text file of the workspace.
struct SourceFile {
    path: String,
    text: String,
}

/// Runs every check and prints each problem as `file:line: what to do`.
pub(crate) fn run() -> Outcome<()> {
    let problems = problems(&workspace_root())?;
    for problem in &problems {
        eprintln!("{problem}");
    }
    match problems.len() {
        0 => Ok(()),
        count => Err(format!("tidy: {count} problem(s), listed above").into()),
    }
}

fn problems(root: &Path) -> Outcome<Vec<Problem>> {
    let files = text::read_files(root)?;
    let mut problems = arrows::check(&arrows::read_workspace(root)?);
    problems.extend(features::check(root)?);
    problems.extend(ratchet::check(&files));
    for file in &files {
        problems.extend(text::check(file));
        problems.extend(words::check(file));
        problems.extend(comments::check(file));
        if file.path.ends_with("Cargo.toml") {
            problems.extend(manifests::check(file));
        }
    }
    problems.extend(arrows::check_core_is_no_std(&files));
    problems.extend(gate::check(&files));
    problems.extend(old_rules::check(&files));
    problems.extend(figures::check(&files));
    problems.extend(folders::check(&files));
    problems.extend(rules::check(&files));
    problems.extend(logs::check(&files));
    problems.extend(links::check(&files, |path| root.join(path).exists()));
    problems.sort();
    Ok(problems)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_workspace_is_tidy() {
        let problems = problems(&workspace_root()).unwrap();
        let listed: Vec<String> = problems.iter().map(Problem::to_string).collect();
        assert!(listed.is_empty(), "{} problem(s):\n{}", listed.len(), listed.join("\n"));
    }
}
