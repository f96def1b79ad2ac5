//! Runs the commands in the pages for operators exactly as written. There are five
//! machines in a simulated network, three spare ones, and the operator's.
//!
//! The commands are those of the page. Stand-ins (`standins.rs`) replace only what a test machine must not do: `ssh`,
//! `scp`, `apt-get`, `systemctl`, and anything that needs root for them. Paths below `/etc` and `/var` are in a
//! directory of each host. The validator nodes are those of the toy chain, or of a real chain where that matters.
#![allow(clippy::unwrap_used, clippy::print_stderr, reason = "a test")]

mod coverage;
mod fleet;
mod fleet_keys;
mod guide;
mod machines;
mod many_chains;
mod misleading;
mod own_signer;
mod page;
mod real_chain;
mod replace;
mod standins;
mod steps;
mod teams;
mod three_machines;
mod validators;

use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use interlock_testkit::history::conflicts;
use interlock_testkit::lab::{HostPlan, Lab, test_in_lab};
use interlock_testkit::program::interlock;
use interlock_testkit::validator_key::ValidatorKey;
use interlock_testkit::wait::{Seen, wait_until};
use machines::Machines;

const DOCS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../docs");
const SHARED_SIGNERS: &str = "operating/install.md#Signers that all chains share";
/// Sections of the pages about restores.
const SAVE: &str = "guide/restore.md#Save a backup";
const REHEARSE: &str = "guide/restore.md#Rehearse";
const RESTORE: &str = "guide/restore.md#Restore";
const SURVIVOR: &str = "operating/backup-and-restore.md#Losing a majority";
const BY_HAND: &str = "operating/backup-and-restore.md#Without the script";
/// The hosts with their names in the page and their regions. Their order determines the addresses in the page.
const HOSTS: [(&str, &str); 9] = [
    ("guard-1", "fra"),
    ("guard-2", "ams"),
    ("guard-3", "par"),
    ("alpha", "fra"),
    ("beta", "ams"),
    ("you", "fra"),
    ("guard-4", "par"),
    ("delta", "ams"),
    ("spare", "ams"),
];
const DEADLINE: Duration = Duration::from_secs(60);
/// A CometBFT node without its signer retries for minutes before it follows the chain.
const REPEATS: Duration = Duration::from_secs(300);
/// Number of heights that the key signs after the backup.
const HEIGHTS_SINCE: u64 = 5;
/// An option from the page. On a busy machine, guard nodes answer as slowly as distant ones.
const FAR_APART: &str = "--longest-rtt-ms 200";
/// Each of these tests uses the whole machine.
static ONE_AT_A_TIME: Mutex<()> = Mutex::new(());

#[test]
fn shared_signers_change_and_survive_a_majority_by_the_pages() {
    in_lab(walk);
}

#[test]
#[ignore = "builds CometBFT with Go"]
fn a_validator_signs_again_after_a_restore_by_the_page() {
    in_lab(restore);
}

fn in_lab(work: fn(Lab)) {
    if !interlock_testkit::software::has_or_skip(&["curl", "git", "script"]) {
        return;
    }
    let _turn = ONE_AT_A_TIME.lock().unwrap_or_else(PoisonError::into_inner);
    test_in_lab(&HOSTS.map(|(name, region)| HostPlan::new(name, region)), work);
}

fn walk(lab: Lab) {
    let machines = Machines::new(lab, interlock().to_owned());
    let key = validators::Key::write(&machines, "alpha");
    let validators = validators::start(&machines, &key);
    let check = install(&machines, FAR_APART);
    judge(&machines, SHARED_SIGNERS, &check, &machines.run_block(&check));

    for block in page::blocks(&read(replace::ADD_SIGNER)) {
        // A drill needs a standby whose validator node sends requests.
        wait_until_signers_are_asked(&machines);
        judge(&machines, replace::ADD_SIGNER, &block, &machines.run_block(&block));
    }
    ["guard-2", "guard-3"].into_iter().for_each(|lost| machines.lose(lost));
    follow(&machines, SURVIVOR);
    signs_again(&machines, &["alpha", "beta"], key.public());
    drop(validators);
}

/// Checks a restored cluster: it has three voters, and the key signs again on one of these hosts.
fn signs_again(machines: &Machines, hosts: &[&str], key: ValidatorKey) {
    let members = machines.run("you", "interlock cluster members").output;
    assert_eq!(members.matches(" voter ").count(), 3, "{members}");

    let signatures = || machines.signatures(hosts, key);
    let before = signatures().iter().map(|entry| entry.signed.height).max().unwrap();
    wait_until("the key to sign a new height", DEADLINE, || match signatures().last() {
        Some(newest) if newest.signed.height > before => Seen::Done(()),
        newest => Seen::Pending(format!("{newest:?}, and before {before}")),
    })
    .unwrap();
    let conflicts = conflicts(&signatures());
    assert!(conflicts.is_empty(), "{}", conflicts[0]);
}

/// All guard nodes and their disks are lost while a real chain continues. The operator has only the page and the output
/// of its commands.
fn restore(lab: Lab) {
    let started = std::time::Instant::now();
    let machines = Machines::new(lab, interlock().to_owned());
    let directory = tempfile::tempdir().unwrap();
    let Some(mut chain) = real_chain::RealChain::start(&machines, directory.path()) else { return };
    install(&machines, FAR_APART);
    chain.start_guarded();
    let signed = chain.wait_for_our_vote_above(&machines, chain.height(), DEADLINE);
    follow(&machines, SAVE);

    chain.wait_for_height(signed + HEIGHTS_SINCE);
    let signed = chain.wait_for_our_vote_above(&machines, signed + HEIGHTS_SINCE, DEADLINE);
    eprintln!("{:.1} s: all guard nodes are lost after height {signed}", started.elapsed().as_secs_f64());
    ["guard-1", "guard-2", "guard-3"].into_iter().for_each(|guard| machines.lose(guard));
    follow(&machines, RESTORE);
    let again = chain.wait_for_our_vote_above(&machines, signed + 2, REPEATS);
    let elapsed = started.elapsed().as_secs_f64();
    eprintln!("{elapsed:.1} s: the key signs again at height {again}; the chain is at {}", chain.height());
    let signatures = machines.signatures(&["alpha", "beta"], chain.key());
    let conflicts = conflicts(&signatures);
    assert!(conflicts.is_empty(), "{}", conflicts[0]);
    assert_eq!(chain.evidence(), Vec::<String>::new());
    let members =
        machines.run("you", "interlock cluster members --output json --config operator.toml").output;
    assert_eq!(members.matches("\"role\":\"voter\"").count(), 3, "{members}");
}

/// Installs guard nodes and two signers, with additional options for `interlock setup`. Returns the check that follows.
fn install(machines: &Machines, options: &str) -> page::Block {
    let mut blocks = page::blocks(&read(SHARED_SIGNERS));
    let check = blocks.pop().expect("the page has a check");
    for block in blocks {
        let text = block.text.replace("interlock setup ", &format!("interlock setup {options} "));
        let ended = machines.run(&block.host, &text);
        judge(machines, SHARED_SIGNERS, &block, &ended);
    }
    validators::use_signers(machines, &["alpha", "beta"], "my-chain");
    check
}

/// The text of a page, or of the section `PAGE#HEADING`.
fn read(page: &str) -> String {
    let (file, heading) = page.split_once('#').unwrap_or((page, ""));
    let text = std::fs::read_to_string(std::path::Path::new(DOCS).join(file)).unwrap();
    if heading.is_empty() {
        return text;
    }
    let (before, section) = text.split_once(&format!("\n## {heading}\n")).unwrap();
    // Empty lines keep the line numbers of the file.
    "\n".repeat(before.lines().count() + 2) + section.split("\n## ").next().unwrap()
}

/// Runs all commands of a page or a section.
fn follow(machines: &Machines, page: &str) {
    let started = std::time::Instant::now();
    let blocks = page::blocks(&read(page));
    assert!(!blocks.is_empty(), "nothing of {page} is run");
    for block in blocks {
        judge(machines, page, &block, &machines.run_block(&block));
    }
    eprintln!("{page}: {:.1} s", started.elapsed().as_secs_f64());
}

fn judge(machines: &Machines, page: &str, block: &page::Block, ended: &machines::Ended) {
    if let Some(fault) = fault(page, block, ended) {
        panic!("{fault}\n{}\n{}", status(machines), machines.logs());
    }
}

/// The problem with the end of a block, or with its output.
fn fault(page: &str, block: &page::Block, ended: &machines::Ended) -> Option<String> {
    let page::Block { line, host, text, output, end, .. } = block;
    let about = format!("{page}, line {line} on {host} ({end:?}, {:?}):\n{text}", ended.code);
    // With `--nocapture`, this gives the outputs for the pages.
    eprintln!("{host}$ {text}{}", ended.output);
    if !ended.success {
        return Some(format!("{about}\n{}", ended.output));
    }
    page::shows(&ended.output, output).err().map(|differs| format!("{about}\n{differs}"))
}

/// Puts the operator's directory under version control. Git must take the keys file, and no secret.
fn git_takes_no_secret(machines: &Machines) {
    let listed =
        machines.run("you", "rm -rf .git; git init -q 2> /dev/null; git add -A; git ls-files").output;
    for file in ["keys.toml", "machines", "ca.pem", "operator-ops.pem", "cluster/authority/ca.pem"] {
        assert!(listed.lines().any(|line| line == file), "{file}: {listed}");
    }

    let secrets = r#"PRIVATE KEY|"priv_key" *:|"privateShard"|^0123456789abcdef|/slack$"#;
    let found = machines.run("you", &format!("git grep --cached -lE '{secrets}'"));
    assert_eq!((found.code, found.output.as_str()), (Some(1), ""));
}

/// The holder of the key's lease.
fn holder(machines: &Machines) -> Option<String> {
    let show = "interlock key show val --output json --config cluster/operator-ops/operator.toml";
    let shown: serde_json::Value = serde_json::from_str(&machines.run("you", show).output).ok()?;
    Some(shown["holder"].as_str()?.split('/').next()?.to_owned())
}

fn status(machines: &Machines) -> String {
    let config = "--config cluster/operator-ops/operator.toml";
    machines.run("you", &format!("interlock cluster status --output json {config}")).output
}

fn wait_until_signers_are_asked(machines: &Machines) {
    let running = machines.signers();
    wait_until("each signer to be asked by its node", DEADLINE, || {
        let status = status(machines);
        let connected = status.matches("\"node_connected\":true").count();
        if connected == running && status.matches("\"asked\":{").count() == running {
            return Seen::Done(());
        }
        Seen::Pending(status)
    })
    .unwrap();
}
