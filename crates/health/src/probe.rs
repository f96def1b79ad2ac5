//! Probes answer one question: should this process get requests? One bad key is a problem, but no reason to stop the
//! others.

use crate::kind::Kind;
use crate::process::{MIB, NodeFacts, assess_node};
use std::time::Duration;

/// A signer is down if no leader with a quorum has answered it for this long. An election takes less.
const LEADER_SILENT_AFTER: Duration = Duration::from_secs(5);

/// One named condition of a probe.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Check {
    /// It must not change.
    pub name: &'static str,
    pub found: Found,
    /// One line for people. It names no key, because anyone may read it.
    pub text: String,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Found {
    Passed,
    /// Some keys cannot sign, but the process must get the requests of the others.
    Degraded,
    Failed,
}

impl Check {
    fn new(name: &'static str, failure: Option<String>, passed: impl Into<String>) -> Self {
        let found = if failure.is_some() { Found::Failed } else { Found::Passed };
        Self { name, found, text: failure.unwrap_or_else(|| passed.into()) }
    }

    /// A check of single keys. It fails only if no key is left.
    fn of_keys(name: &'static str, failure: Option<String>, passed: &str, is_any_usable: bool) -> Self {
        let check = Self::new(name, failure, passed);
        if check.found == Found::Failed && is_any_usable {
            Self { found: Found::Degraded, ..check }
        } else {
            check
        }
    }
}

/// Returns whether the process is ready, and the answer. Passed checks are listed only with `is_verbose`.
pub fn render(checks: &[Check], is_verbose: bool) -> (bool, String) {
    let line = |Check { name, found, text }: &Check| match found {
        Found::Passed => is_verbose.then(|| format!("[+] {name}: {text}\n")),
        Found::Degraded => Some(format!("[!] {name}: {text}\n")),
        Found::Failed => Some(format!("[-] {name}: {text}\n")),
    };
    let lines: String = checks.iter().filter_map(line).collect();
    match checks.iter().filter(|check| check.found == Found::Failed).count() {
        0 => (true, lines + "ok\n"),
        failed => (false, format!("{lines}not ready: {failed} checks fail\n")),
    }
}

pub fn node_probe(facts: &NodeFacts) -> Vec<Check> {
    let problems = assess_node(facts);
    let check = |name, kind, passed: &str| {
        // A certificate that expires soon still works.
        let stops = kind != Kind::CertificateExpires || facts.certificates.iter().any(|it| it.has_expired);
        let problem = problems.iter().find(|problem| problem.kind == kind && stops);
        Check::new(name, problem.map(|problem| problem.text.clone()), passed)
    };
    let leader = match facts.leader {
        Some(leader) => Check::new("has_leader", None, format!("node {leader} is the leader")),
        None => Check::new("has_leader", Some("no leader known".to_owned()), ""),
    };
    let free = format!("{} MiB free", facts.free_bytes.unwrap_or_default() / MIB);
    vec![
        check("consensus", Kind::NodeDown, "running"),
        check("admitted", Kind::NodeNotAdmitted, "a majority accepted its data"),
        leader,
        check("caught_up", Kind::NodeBehind, &format!("{} entries behind", facts.entries_behind)),
        check("state_trusted", Kind::NodeUnconfirmed, "confirmed"),
        check("disk_space", Kind::DiskAlmostFull, &free),
        check("certificates", Kind::CertificateExpires, "not expired"),
        Check::new("disk", facts.disk_error.clone(), "it syncs"),
    ]
}

#[derive(Debug, Clone, Default)]
pub struct SignerProbeFacts {
    /// The guard nodes with an open session, and all configured ones.
    pub sessions: (usize, usize),
    /// Time since a leader with a quorum last answered. `None`: none has yet.
    pub leader_silent_for: Option<Duration>,
    pub disk_failed: bool,
    pub has_expired_certificate: bool,
    pub keys: KeyCounts,
    /// Why keys were not loaded at the last start or reload.
    pub load_error: Option<String>,
}

/// The keys of a signer. A key may have several problems.
#[derive(Debug, Clone, Copy, Default)]
pub struct KeyCounts {
    pub all: usize,
    /// Keys without any of the problems below.
    pub usable: usize,
    pub watermark_failed: usize,
    pub store_failed: usize,
    pub too_few_cosigners: usize,
    pub without_node: usize,
    pub catching_up: usize,
    /// Enrolled keys that have no private key. They are not part of `all`.
    pub missing: usize,
}

impl SignerProbeFacts {
    fn guard_failure(&self) -> Option<String> {
        let (open, all) = self.sessions;
        let has_leader = self.leader_silent_for.is_some_and(|silent| silent < LEADER_SILENT_AFTER);
        match open {
            0 => Some(format!("0 of {all} guard nodes are connected")),
            _ if has_leader => None,
            _ => Some(format!("{open} of {all} guard nodes are connected, but no leader with a quorum")),
        }
    }

    fn disk_failure(&self) -> Option<String> {
        self.disk_failed.then(|| "the disk failed: the state directory is not writable".to_owned())
    }
}

pub fn signer_probe(facts: &SignerProbeFacts) -> Vec<Check> {
    let keys = facts.keys;
    let of_keys = |name, count: usize, failure: &str, passed| {
        let failure = (count > 0).then(|| format!("{count} of {} keys {failure}", keys.all));
        Check::of_keys(name, failure, passed, keys.usable > 0)
    };
    let (open, all) = facts.sessions;
    let disk = match facts.disk_failure() {
        failure @ Some(_) => Check::new("disk", failure, ""),
        None => {
            let failure = "cannot sign: the disk failed";
            of_keys("disk", keys.watermark_failed, failure, "the state directory is writable")
        }
    };
    let expired = facts.has_expired_certificate.then(|| "one has expired".to_owned());
    let (alone, behind) = ("have no validator node connected", "have a validator node that is behind");
    vec![
        Check::new(
            "guard_connected",
            facts.guard_failure(),
            format!("{open} of {all} guard nodes are connected"),
        ),
        disk,
        of_keys("node_connected", keys.without_node, alone, "each key has a validator node"),
        of_keys("caught_up", keys.catching_up, behind, "every validator node is in sync"),
        Check::new("certificates", expired, "not expired"),
        of_keys(
            "key_store",
            keys.store_failed,
            "have a key store that does not sign",
            "each key can be used",
        ),
        of_keys("cosigners", keys.too_few_cosigners, "have too few cosigners", "none is missing"),
    ]
}

/// The checks of a signer of Ethereum keys, with the names of Web3Signer. Its `/healthcheck` is up only if all pass.
pub fn web3signer_probe(facts: &SignerProbeFacts) -> [Check; 4] {
    let KeyCounts { all, missing, .. } = facts.keys;
    // Without any key, there are no sessions.
    let protection = facts.guard_failure().filter(|_| all > 0).or_else(|| facts.disk_failure());
    let absent =
        (missing > 0).then(|| format!("{missing} enrolled keys have no private key on this machine"));
    let loaded = format!("{all} keys loaded");
    [
        Check::new("default-check", None, "it works"),
        Check::new("slashing-protection-db-health-check", protection, "it works"),
        Check::of_keys("keys-check/config-files-loading", facts.load_error.clone(), &loaded, all > 0),
        Check::of_keys("keys-check/enrolled-keys", absent, "all enrolled keys are here", all > 0),
    ]
}
