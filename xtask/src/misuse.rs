//! `cargo xtask misuse`: checks that signing without a permit and a synced watermark does not compile.
//!
//! It compiles each program of [`PROGRAMS`] against the libraries that the signer depends on, and compares the codes of
//! the errors. So a program that fails for another reason, such as a renamed type, is no proof.

use std::collections::BTreeSet;
use std::path::Path;
use std::process::Command;

use interlock_testkit::json;
use interlock_testkit::process::run_to_end;
use serde_json::Value;

use crate::{Outcome, cargo, workspace_root};

const PROGRAMS: &str = "crates/gate/misuse.txt";

pub(crate) fn run() -> Outcome<()> {
    let root = workspace_root();
    let libraries = libraries_of_signer(&root)?;
    let text = std::fs::read_to_string(root.join(PROGRAMS))?;
    let (header, programs) = text.split_once("\n\n").ok_or("the file has no programs")?;
    let errors = error_codes(header, &libraries)?;
    if !errors.is_empty() {
        return Err(format!("the first paragraph of {PROGRAMS} must compile, but has {errors:?}").into());
    }
    for program in programs.split("\n\n") {
        let title = program.lines().next().unwrap_or_default().trim_start_matches("// ");
        let (expected, _) = title.split_once(':').ok_or_else(|| format!("{title:?} names no error code"))?;
        let errors = error_codes(&format!("{header}\n{program}"), &libraries)?;
        if errors != BTreeSet::from([expected.to_owned()]) {
            return Err(format!("{PROGRAMS}: {title} But the errors of the compiler are {errors:?}").into());
        }
        eprintln!("does not compile: {title}");
    }
    Ok(())
}

/// The arguments of rustc for the crates of the workspace that the signer depends on. They are built as for the tests.
fn libraries_of_signer(root: &Path) -> Outcome<Vec<String>> {
    let manifest = std::fs::read_to_string(root.join("crates/signer/Cargo.toml"))?;
    let dependencies = manifest.split("[dev-dependencies]").next().unwrap_or_default();
    let build = ["test", "--workspace", "--no-run", "--tests", "--message-format=json"];
    let mut arguments = BTreeSet::new();
    for line in run_to_end(cargo().args(build).current_dir(root))?.lines() {
        let message: Value = serde_json::from_str(line)?;
        let Ok(files) = json::array(&message, "/filenames") else { continue };
        let name = json::text(&message, "/target/name")?;
        let is_direct = name.starts_with("interlock_")
            && dependencies.contains(&format!("\n{} =", name.replace('_', "-")));

        // Each library has a directory of its own, and can have its metadata in a second file.
        for file in files.iter().filter_map(Value::as_str).map(Path::new) {
            if !file.extension().is_some_and(|it| it == "rlib" || it == "rmeta" || it == "so") {
                continue;
            }
            let directory = file.parent().ok_or("a library has no directory")?;
            arguments.insert(format!("-Ldependency={}", directory.display()));
            if is_direct {
                arguments.insert(format!("--extern={name}={}", file.display()));
            }
        }
    }
    Ok(arguments.into_iter().collect())
}

/// An error without a code is there with its text.
fn error_codes(program: &str, libraries: &[String]) -> Outcome<BTreeSet<String>> {
    let directory = tempfile::tempdir()?;
    let source = directory.path().join("misuse.rs");
    std::fs::write(&source, program)?;
    let mut rustc = Command::new("rustc");
    rustc.args([
        "--edition=2024",
        "--crate-type=lib",
        "--emit=metadata",
        "--error-format=json",
        "-Awarnings",
    ]);
    rustc.args(libraries).arg("--out-dir").arg(directory.path()).arg(&source).current_dir(workspace_root());
    let mut codes = BTreeSet::new();
    for line in String::from_utf8(rustc.output()?.stderr)?.lines() {
        let message: Value = serde_json::from_str(line).map_err(|_| format!("rustc: {line}"))?;
        let text = json::text(&message, "/message")?;
        if json::text(&message, "/level")? == "error" && !text.starts_with("aborting due to") {
            codes.insert(json::text(&message, "/code/code").unwrap_or(text).to_owned());
        }
    }
    Ok(codes)
}
