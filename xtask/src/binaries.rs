//! The test binaries of the workspace, as cargo builds and runs them.

use crate::{Outcome, cargo};
use serde_json::Value;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

/// Its clock is that of simulated hosts.
const SIMULATION: &str = "seeds";

/// One of them.
pub(crate) struct Binary {
    /// Cargo's ID of the package. It ends with the package's name and version.
    pub(crate) package: String,
    /// `None` for the unit tests of a library or a program.
    pub(crate) name: Option<String>,
    pub(crate) program: PathBuf,
    /// The directory in which cargo would run it.
    pub(crate) directory: PathBuf,
}

/// Builds the test binaries of all packages, so that the features do not depend on the selection.
pub(crate) fn build(command: &mut Command, selection: &[&str]) -> Outcome<Vec<Binary>> {
    command.args(["test", "--workspace", "--no-run", "--message-format=json-render-diagnostics"]);
    let output = command.args(selection).stderr(Stdio::inherit()).output()?;
    if !output.status.success() {
        return Err("the tests do not build: see above".into());
    }
    Ok(String::from_utf8(output.stdout)?.lines().filter_map(binary).collect())
}

/// Parses one line of cargo's output about a test binary.
fn binary(line: &str) -> Option<Binary> {
    let said: Value = serde_json::from_str(line).ok()?;
    let program = PathBuf::from(said["executable"].as_str()?);
    said["profile"]["test"].as_bool().filter(|is_test| *is_test)?;
    let target = &said["target"];
    let name = (target["kind"][0] == "test").then(|| target["name"].as_str().map(str::to_owned)).flatten();
    let directory = Path::new(said["manifest_path"].as_str()?).parent()?.to_owned();
    Some(Binary { package: said["package_id"].as_str()?.to_owned(), name, program, directory })
}

impl Binary {
    /// The command to run it like cargo.
    pub(crate) fn command(&self) -> Command {
        let mut command = Command::new(&self.program);
        command
            .current_dir(&self.directory)
            .env("CARGO_MANIFEST_DIR", &self.directory)
            .env("CARGO", cargo().get_program());
        command.stdin(Stdio::null());
        if self.name.as_deref() == Some(SIMULATION) {
            // With several threads, the harness waits with a time limit. The clock stands still there, so it would wait
            // in a busy loop, and use a third of a processor.
            command.env("RUST_TEST_THREADS", "1");
        }
        command
    }

    /// The folder of its package and its own name, such as `node/nodes`. For unit tests: `node/unit`.
    pub(crate) fn full_name(&self) -> String {
        let package = self.directory.file_name().unwrap_or_default().to_string_lossy();
        format!("{package}/{}", self.name.as_deref().unwrap_or("unit"))
    }

    /// Whether it uses Rust's test harness. Only the manifest says so.
    pub(crate) fn has_harness(&self) -> Outcome<bool> {
        let manifest: toml::Table = std::fs::read_to_string(self.directory.join("Cargo.toml"))?.parse()?;
        let mut targets = manifest.get("test").and_then(toml::Value::as_array).into_iter().flatten();
        let target = targets.find(|target| target["name"].as_str() == self.name.as_deref());
        Ok(target.and_then(|target| target.get("harness")?.as_bool()).unwrap_or(true))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_test_binary_is_found_in_what_cargo_says() {
        let line = |kind: &str, test: bool| {
            format!(
                r#"{{"package_id":"path+file:///w/crates/node#interlock-node@0.1.0","manifest_path":
                "/w/crates/node/Cargo.toml","target":{{"kind":["{kind}"],"name":"nodes"}},"profile":{{"test":{test}}},
                "executable":"/w/nodes-1"}}"#
            )
        };
        assert_eq!(binary(&line("test", true)).unwrap().full_name(), "node/nodes");
        assert_eq!(binary(&line("lib", true)).unwrap().full_name(), "node/unit");
        assert!(binary(&line("bin", false)).is_none() && binary("Compiling").is_none());
    }
}
