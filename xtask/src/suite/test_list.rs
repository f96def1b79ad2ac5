//! Builds the test binaries, and lists their tests.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::Duration;

use interlock_testkit::process::run_to_end;
use interlock_testkit::program::{self, Profile};

use super::job::Job;
use super::tiers::{self, Tier};
use crate::binaries::{self, Binary};
use crate::{Outcome, cargo, mutation, workspace_root};

/// Longest time of one test. It only ends a test that hangs.
const LIMIT: Duration = Duration::from_secs(20 * 60);

#[derive(Default)]
pub(super) struct TestList {
    binaries: Vec<Binary>,
    tests: Vec<Test>,
    interlock: PathBuf,
}

struct Test {
    /// Its index in the list of binaries.
    binary: usize,
    /// `None`: the binary has no harness, and is one test.
    name: Option<String>,
    /// The name with that of the binary.
    full_name: String,
    is_ignored: bool,
}

impl TestList {
    pub(super) fn build() -> Outcome<Self> {
        let binaries = binaries::build(cargo().current_dir(workspace_root()), &["--tests"])?;
        let mut tests = Vec::new();
        for (index, binary) in binaries.iter().enumerate() {
            tests.extend(list(index, binary)?);
        }
        tiers::check_rules(&tests.iter().map(|test| test.full_name.as_str()).collect::<Vec<_>>())?;
        let named = tests.iter().filter_map(|test| Some((&binaries[test.binary], test.name.as_deref()?)));
        mutation::check_test_names(&named.collect::<Vec<_>>())?;

        // Otherwise each test asks cargo for the program, and waits while another cargo builds something.
        let interlock = program::build("interlock", Profile::Dev)?;
        Ok(Self { binaries, tests, interlock })
    }

    /// One job for each test of this tier, in the order in which they should start.
    pub(super) fn jobs(&self, tier: Tier, environment: &[(&str, String)]) -> Vec<Job> {
        let mut jobs = Vec::new();
        for test in &self.tests {
            let class = tiers::classify(&test.full_name, test.is_ignored);
            if class.tier != tier {
                continue;
            }
            let mut command = self.binaries[test.binary].command();
            command.env("INTERLOCK_BIN", &self.interlock).envs(environment.iter().cloned());
            command.args(test.name.iter().flat_map(|name| [name, "--exact", "--include-ignored"]));
            let mut job = Job::new(test.full_name.clone(), command, LIMIT);
            job.has_harness = test.name.is_some();
            job.weight = class.weight;
            jobs.push((class.order, job));
        }
        jobs.sort_by_key(|(order, _)| *order);
        jobs.into_iter().map(|(_, job)| job).collect()
    }
}

fn list(index: usize, binary: &Binary) -> Outcome<Vec<Test>> {
    let binary_name = binary.full_name();
    if !binary.has_harness()? {
        return Ok(vec![Test { binary: index, name: None, full_name: binary_name, is_ignored: false }]);
    }
    let ignored = names(binary, &["--ignored"])?;
    let test = |name: String| Test {
        binary: index,
        full_name: format!("{binary_name} {name}"),
        is_ignored: ignored.contains(&name),
        name: Some(name),
    };
    Ok(names(binary, &[])?.into_iter().map(test).collect())
}

fn names(binary: &Binary, selection: &[&str]) -> Outcome<BTreeSet<String>> {
    let listed = run_to_end(binary.command().args(["--list", "--format", "terse"]).args(selection))?;
    Ok(listed.lines().filter_map(|line| line.strip_suffix(": test")).map(str::to_owned).collect())
}
