//! Follows the page about an own signer. Its commands share one shell, because they leave variables and jobs in it.

use std::fs;
use std::path::Path;
use std::time::Duration;

use interlock_testkit::lab::{HostPlan, Lab, test_in_lab};
use interlock_testkit::process::ProcessSpec;
use interlock_testkit::program::interlock;
use interlock_testkit::software::has_or_skip;
use interlock_testkit::tools;
use interlock_testkit::wait::{Seen, wait_until};

use super::machines::Ended;
use super::page::{self, Block, End};

pub(crate) const PAGE: &str = "own-signer.md";
/// For all commands of the page.
const DEADLINE: Duration = Duration::from_secs(240);

#[test]
#[ignore = "installs Python packages"]
fn a_program_and_its_standby_sign_as_the_page_says() {
    let root = Path::new(super::DOCS).join("..").canonicalize().unwrap();
    let package = fs::read_to_string(root.join("examples/python/requirements.txt")).unwrap();
    let python =
        tools::python(&root.join("target/tools"), &format!("python-{}", package.trim()), &[package.trim()]);
    if let Some(python) = tools::or_skip(python).filter(|_| has_or_skip(&["bash", "curl", "openssl"])) {
        test_in_lab(&[HostPlan::new("you", "fra")], |lab| walk(&lab, &root, &python));
    }
}

/// Each block leaves its output and its exit code in `results`.
fn script(blocks: &[Block], results: &Path) -> String {
    let step = |Block { line, text, end, .. }: &Block| {
        let file = results.join(line.to_string());
        let on_error = if *end == End::MayMiss { "set +e" } else { "set -e" };
        format!("{on_error}\n{{\n{text}}} > {file:?}.output 2>&1\necho $? > {file:?}.code\n")
    };
    blocks.iter().map(step).collect()
}

fn walk(lab: &Lab, root: &Path, python: &Path) {
    let directory = tempfile::tempdir().unwrap();
    let scratch = directory.path();
    let blocks = page::blocks(&super::read(PAGE));
    let folder = |program: &Path| program.parent().unwrap().display().to_string();
    let path = format!("{}:{}:{}", folder(python), folder(interlock()), std::env::var("PATH").unwrap());
    // After the last block, `wait` shows that the page has stopped everything. After a failure, the trap does it.
    let script =
        format!("trap '[ $? = 0 ] || kill -KILL 0' EXIT\ncd {root:?}\n{}wait", script(&blocks, scratch));
    let shell = ProcessSpec::new("the page", "bash", scratch.join("log")).argument("-c").argument(script);
    let shell = shell.environment("PATH", &path).environment("TMPDIR", scratch.to_str().unwrap());
    let mut shell = lab.host("you").unwrap().start(&shell).unwrap().unwrap();
    let ended = wait_until("the last command", DEADLINE, || match shell.exit_status().unwrap() {
        Some(status) => Seen::Done(status),
        None => Seen::Pending(shell.log_tail()),
    });
    for block in &blocks {
        let read =
            |kind| fs::read_to_string(scratch.join(format!("{}.{kind}", block.line))).unwrap_or_default();
        let code = read("code").trim().parse().ok();
        let ended = Ended { success: code == Some(0), code, output: read("output") }.judged(block.end);
        eprintln!("{}{}", block.text, ended.output);
        assert_eq!(super::fault(PAGE, block, &ended), None, "{}", shell.log_tail());
    }
    assert!(ended.unwrap().success());
}
