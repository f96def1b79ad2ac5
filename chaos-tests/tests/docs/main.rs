//! Runs the commands in the pages for operators exactly as written, starting with the first page. There are five
//! machines in a simulated network, two spare ones, and the operator's.
//!
//! The commands are those of the page. Stand-ins (`standins.rs`) replace only what a test machine must not do: `ssh`,
//! `scp`, `apt-get`, `systemctl`, and anything that needs root for them. Paths below `/etc` and `/var` are in a
//! directory of each host. The validator nodes are those of the toy chain, or of a real chain where that matters.
#![allow(clippy::unwrap_used, clippy::print_stderr, reason = "a test")]

mod coverage;
mod fleet;
mod fleet_keys;
mod machines;
mod many_chains;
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
const FIRST: &str = "operating/install.md";
/// The pages that are tested afterwards on the same cluster, in this order. The last ones end the cluster.
const PAGES: [&str; 12] = [
    "operating/keys.md",
    "operating/audit.md",
    "operating/certificates.md",
    "operating/sizing.md",
    "operating/reserve-ahead.md",
    "operating/failover.md",
    "operating/upgrading.md",
    "operating/on-call.md",
    "operating/replace-a-machine.md#Add or remove a signer",
    replace::MEMBERS,
    replace::GUARD_NODE,
    SURVIVOR,
];
/// Sections of the page about restores.
const SAVE: &str = "operating/backup-and-restore.md#Save";
const RESTORE: &str = "operating/backup-and-restore.md#Restore";
const SURVIVOR: &str = "operating/backup-and-restore.md#Losing a majority";
const REHEARSE: &str = "operating/backup-and-restore.md#Rehearse";
const BY_HAND: &str = "operating/backup-and-restore.md#Without the script";
/// The hosts with their names in the page and their regions. Their order determines the addresses in the page.
const HOSTS: [(&str, &str); 8] = [
    ("guard-1", "fra"),
    ("guard-2", "ams"),
    ("guard-3", "par"),
    ("alpha", "fra"),
    ("beta", "ams"),
    ("you", "fra"),
    ("guard-4", "par"),
    ("delta", "ams"),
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
fn the_installation_is_as_the_page_says() {
    in_lab(walk);
}

#[test]
#[ignore = "builds CometBFT with Go"]
fn a_validator_signs_again_after_a_restore_by_the_page() {
    in_lab(restore);
}

fn in_lab(work: fn(Lab)) {
    if !interlock_testkit::software::has_or_skip(&["curl", "script"]) {
        return;
    }
    let _turn = ONE_AT_A_TIME.lock().unwrap_or_else(PoisonError::into_inner);
    test_in_lab(&HOSTS.map(|(name, region)| HostPlan::new(name, region)), work);
}

fn walk(lab: Lab) {
    let machines = Machines::new(lab, interlock().to_owned());
    let key = validators::Key::write(&machines, "alpha");
    let validators = validators::start(&machines, &key);
    let tests = install(&machines, FAR_APART);
    // A drill needs a standby whose validator node sends requests.
    wait_until_signers_are_asked(&machines);
    for block in tests {
        let ended = machines.run(&block.host, &block.text).judged(block.end);
        judge(&machines, FIRST, &block, &ended);
    }
    let killed = the_other_takes_over(&machines);
    machines.restart(&killed, "interlock-signer");
    wait_until_signers_are_asked(&machines);
    read_on(&machines);
    signs_again(&machines, key.public());
    drop(validators);
}

/// Checks that the key signs again after the last page, which ends with another cluster.
fn signs_again(machines: &Machines, key: ValidatorKey) {
    let signatures = || machines.signatures(&["alpha", "beta"], key);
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
    take_files(&machines);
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

/// Runs the first page until the validator nodes start, with additional options for `interlock setup`. Returns the rest
/// of the page, which tests the installation.
fn install(machines: &Machines, options: &str) -> Vec<page::Block> {
    let text = read(FIRST);
    let mut blocks = page::blocks(&text);
    assert!(blocks.len() >= 7, "the page has {} blocks of commands", blocks.len());
    for (name, address) in page::addresses(&text, &["guard-1", "guard-2", "guard-3", "alpha", "beta"]) {
        assert_eq!(machines.host(&name).address().to_string(), address, "{name}");
    }
    let is_test = |block: &page::Block| block.text.contains("--check");
    let tests = blocks.split_off(blocks.iter().position(is_test).expect("the page has a check"));
    for block in blocks {
        let text = block.text.replace("interlock setup ", &format!("interlock setup {options} "));
        let ended = machines.run(&block.host, &text);
        judge(machines, FIRST, &block, &ended);
    }
    validators::use_signers(machines, &["alpha", "beta"], "my-chain");
    tests
}

/// The other pages expect the operator's files here.
fn take_files(machines: &Machines) {
    let copied = machines.run("you", "cp cluster/operator-ops/* .");
    assert!(copied.success, "{}", copied.output);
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
    for block in page::blocks(&read(page)) {
        judge(machines, page, &block, &machines.run_block(&block));
    }
    eprintln!("{page}: {:.1} s", started.elapsed().as_secs_f64());
}

/// Tests the other pages, one after the other.
fn read_on(machines: &Machines) {
    take_files(machines);
    // A problem in one page does not affect the next one.
    let mut wrong = Vec::new();
    for page in PAGES {
        let started = std::time::Instant::now();
        // The event that makes the page necessary.
        match page {
            "operating/failover.md" => alpha_holds(machines),
            replace::MEMBERS => machines.kill("guard-3"),
            SURVIVOR => {
                // The page is about one key, and no signer ever had these.
                let retire = "for key in cosmos osmosis; do
                    interlock key retire $key --reason 'only added' --config operator.toml; done";
                let retired = machines.run("you", retire);
                assert!(retired.success, "{}", retired.output);
                ["guard-2", "guard-3", "guard-4"].into_iter().for_each(|lost| machines.lose(lost));
            }
            _ => {}
        }
        let blocks = page::blocks(&read(page));
        assert!(!blocks.is_empty(), "nothing of {page} is run");
        for block in blocks {
            let both_are_needed =
                block.text.contains("interlock failover") && !block.text.contains("--force");
            if both_are_needed || block.text.contains("interlock drill") {
                wait_until_signers_are_asked(machines);
            }
            let ended = machines.run_block(&block);
            wrong.extend(fault(page, &block, &ended));
        }
        if page == replace::GUARD_NODE {
            prometheus_reads(machines, "guard-4", 4);
        }
        eprintln!("{page}: {:.1} s", started.elapsed().as_secs_f64());
    }
    assert!(wrong.is_empty(), "{}\n{}\n{}", wrong.join("\n"), status(machines), machines.logs());
    let members = machines.run("you", "interlock cluster members").output;
    assert_eq!(members.matches(" voter ").count(), 3, "{members}");
}

/// Reads the metrics of a guard node as `prometheus.yml` says, with the certificate of a viewer.
fn prometheus_reads(machines: &Machines, guard: &str, id: u64) {
    let (server, address) = (format!("{id}.node.interlock"), machines.host(guard).address());
    let issue = "interlock pki issue --dir cluster/authority --role viewer --name prometheus";
    let identity = "--cacert ca.pem --cert viewer-prometheus.pem --key viewer-prometheus.key";
    let read =
        format!("curl -sS --fail {identity} --resolve {server}:7403:{address} https://{server}:7403/metrics");
    let metrics = machines.run("you", &format!("{issue}; cd cluster/authority; {read}"));
    assert!(metrics.success && metrics.output.contains("interlock_build_info"), "{}", metrics.output);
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
    if !ended.success {
        return Some(format!("{about}\n{}", ended.output));
    }
    page::shows(&ended.output, output).err().map(|differs| format!("{about}\n{differs}"))
}

/// The holder of the key's lease.
fn holder(machines: &Machines) -> Option<String> {
    let show = "interlock key show val --output json --config cluster/operator-ops/operator.toml";
    let shown: serde_json::Value = serde_json::from_str(&machines.run("you", show).output).ok()?;
    Some(shown["holder"].as_str()?.split('/').next()?.to_owned())
}

/// The page about failovers expects that alpha holds the lease.
fn alpha_holds(machines: &Machines) {
    wait_until("alpha to hold the lease", DEADLINE, || {
        if holder(machines).as_deref() == Some("alpha") {
            return Seen::Done(());
        }
        let command = "interlock failover val --to alpha --reason before --config operator.toml";
        Seen::Pending(machines.run("you", command).output)
    })
    .unwrap();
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

/// "Then kill the signer that holds the lease, and see the other one take over." Returns the killed signer.
fn the_other_takes_over(machines: &Machines) -> String {
    let before = holder(machines).expect("somebody holds the lease");
    machines.kill(&before);
    wait_until("the other signer to hold the lease", DEADLINE, || match holder(machines) {
        Some(now) if now != before => Seen::Done(()),
        now => Seen::Pending(format!("{now:?}")),
    })
    .unwrap();
    before
}
