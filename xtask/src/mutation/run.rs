//! Builds the copy once, and runs its test binaries. Each runs in its own process group, and is killed after its time
//! limit.

use super::plant::{Proof, Target};
use super::tree::Tree;
use crate::binaries::{self, Binary};
use crate::{Outcome, cargo};
use std::collections::BTreeSet;
use std::os::unix::process::CommandExt as _;
use std::path::PathBuf;
use std::process::{Child, Command, ExitStatus, Stdio};
use std::time::{Duration, Instant};

/// Pause between two checks of a running command.
const POLL: Duration = Duration::from_millis(50);

/// Packages whose tests prove nothing here. Building takes most of the time, so their tests are not built. No other
/// package may be left out: cargo would choose other features without it, and build all dependencies again.
pub(super) const WITHOUT_PROOF: [&str; 11] = [
    "chaos-tests",
    "interlock-beacon",
    "interlock-bench",
    "interlock-chaos",
    "interlock-checker",
    "interlock-compare",
    "interlock-demo",
    "interlock-fuzz",
    "interlock-testkit",
    "interlock-toychain",
    "xtask",
];

/// The test binaries of the copy.
pub(super) struct Built {
    binaries: Vec<Binary>,
    target: PathBuf,
}

/// How a run ended.
pub(super) enum Ended {
    Over { status: ExitStatus, stdout: String },
    TooLate,
}

/// Builds the test binaries for these tests.
pub(super) fn build(tree: &Tree, proofs: &BTreeSet<&Proof>) -> Outcome<Built> {
    let targets: BTreeSet<String> = proofs.iter().map(|proof| proof.target.to_string()).collect();
    let selection = targets.iter().flat_map(|target| target.split(' '));
    let selection: Vec<&str> =
        selection.chain(WITHOUT_PROOF.iter().flat_map(|other| ["--exclude", other])).collect();
    let mut command = cargo();
    command.current_dir(tree.root()).env("CARGO_TARGET_DIR", tree.target());
    Ok(Built { binaries: binaries::build(&mut command, &selection)?, target: tree.target().to_owned() })
}

impl Proof {
    pub(super) fn is_in(&self, binary: &Binary) -> bool {
        let name = match &self.target {
            Target::Test(name) => Some(name),
            Target::Library => None,
        };
        binary.name.as_ref() == name && binary.package.contains(&format!("#{}@", self.package))
    }
}

impl Built {
    /// Runs a test with the bug of this number; zero for no bug.
    pub(super) fn run(&self, proof: &Proof, number: usize) -> Outcome<Ended> {
        let binary = self.binaries.iter().find(|binary| proof.is_in(binary));
        let binary = binary.ok_or_else(|| format!("there is no test binary for {proof}"))?;
        // Write the output to a file. A pipe that is not read would block the process.
        let said = tempfile::NamedTempFile::new_in(&self.target)?;
        let mut child = binary
            .command()
            .args(Some(&proof.filter).filter(|filter| !filter.is_empty()))
            .env("INTERLOCK_PLANTED", number.to_string())
            // Only the failure matters, and searching for a smaller example takes minutes.
            .env("PROPTEST_MAX_SHRINK_ITERS", "0")
            .process_group(0)
            .stdout(std::fs::File::create(&said)?)
            .stderr(Stdio::null())
            .spawn()?;
        let Some(status) = wait(&mut child, Instant::now() + Duration::from_secs(proof.seconds))? else {
            return Ok(Ended::TooLate);
        };
        let stdout = String::from_utf8_lossy(&std::fs::read(&said)?).into_owned();
        Ok(Ended::Over { status, stdout })
    }
}

fn wait(child: &mut Child, deadline: Instant) -> Outcome<Option<ExitStatus>> {
    loop {
        if let Some(status) = child.try_wait()? {
            return Ok(Some(status));
        }
        if Instant::now() > deadline {
            // Kill the whole group, because processes of the test may still be running.
            Command::new("kill").args(["-KILL", "--", &format!("-{}", child.id())]).status()?;
            child.wait()?;
            return Ok(None);
        }
        std::thread::sleep(POLL);
    }
}
