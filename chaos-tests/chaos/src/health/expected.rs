//! What the product must say about a fault: its machine, and its effect on each key. It is pure.

use std::ops::Range;
use std::time::Duration;

use super::{COUNTED, Shown};
use crate::outcome::FaultRecord;
use crate::scenario::{Direction, DiskTrouble, Fault, Shape, Target};

/// A disk hangs if each sync takes this long.
const HANGS_AFTER: Duration = Duration::from_secs(30);
/// In a fleet, such a sync or round trip loses blocks. A slower part may count as dead.
const TOO_SLOW: Range<Duration> = Duration::from_millis(400)..Duration::from_millis(500);
/// On a chain with longer blocks, it loses none.
const FAST_BLOCKS: Duration = Duration::from_secs(1);
const SILENT: &[&str] = &["silent"];
const DISCONNECTED: &[&str] = &["signer_disconnected"];
/// A process stops if a write that it needs fails.
const BAD_DISK: &[&str] = &["signer_unfit", "signer_disconnected"];
const NO_SIGNER: &[&str] = &[
    "no_signer",
    "no_holder",
    "holder_gone",
    "holder_silent",
    "holder_not_heard",
    "holder_unfit",
    "too_few_shares",
];

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum KeyKind {
    Whole,
    /// 2 of 3. Its last signer has no validator node.
    Split,
    Ethereum,
    Tezos,
    IdentityLease,
}

#[derive(Debug, Clone)]
pub(crate) struct JudgedKey {
    pub(crate) name: String,
    pub(crate) kind: KeyKind,
    /// Only of a CometBFT chain.
    pub(crate) block_time: Option<Duration>,
    pub(crate) signers: Vec<KeySigner>,
}

#[derive(Debug, Clone)]
pub(crate) struct KeySigner {
    /// The name in its certificate.
    pub(crate) name: String,
    pub(crate) process: String,
    pub(crate) host: String,
}

/// One problem that must be shown.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Expected {
    pub(super) about: String,
    /// It has one of these kinds.
    pub(super) kinds: &'static [&'static str],
    /// A part of its text.
    pub(super) text: &'static str,
}

impl Expected {
    fn new(about: String, kinds: &'static [&'static str]) -> Self {
        Self { about, kinds, text: "" }
    }

    /// The violation if a place does not show it.
    pub(super) fn missing(&self, place: &str, fault: &FaultRecord) -> String {
        let problem = format!("{}: {} {}", self.about, self.kinds.join(" or "), self.text);
        format!("{place} did not name fault {} ({}) in time: {}", fault.number, fault.what, problem.trim())
    }

    /// The problems of which one may be sent instead. A signer can have thousands of Ethereum keys, so one message
    /// about the signer names their silence.
    pub(super) fn substitutes(&self, keys: &[JudgedKey]) -> Vec<Self> {
        let is_meant =
            |key: &&JudgedKey| key.kind == KeyKind::Ethereum && self.about == format!("key {}", key.name);
        let Some(key) = keys.iter().find(is_meant).filter(|_| self.kinds == SILENT) else {
            return Vec::new();
        };

        let of_signer = |signer: &KeySigner| Self {
            about: format!("signer {}", signer.name),
            kinds: &["signer_without_node"],
            text: "no other signer is asked",
        };
        key.signers.iter().map(of_signer).collect()
    }

    pub(super) fn accepts(&self, problem: &Shown) -> bool {
        // Metrics have no text.
        let has_text = problem.text.is_empty() || problem.text.contains(self.text);
        (problem.about == self.about || problem.about == COUNTED)
            && self.kinds.contains(&&*problem.kind)
            && has_text
    }
}

/// `what` describes the fault, with the names of its processes or its host. Without a result, the cluster may have no
/// problem with this fault.
pub(super) fn expected(fault: &Fault, what: &str, keys: &[JudgedKey]) -> Vec<Expected> {
    use Target::{AllNodes, Everything, Validator};
    let names: Vec<&str> = what.split([' ', ',']).collect();
    let nodes = |kinds| {
        let ids = names.iter().filter_map(|name| name.strip_prefix("guard-"));
        ids.map(|id| Expected::new(format!("guard node {id}"), kinds)).collect::<Vec<_>>()
    };
    let is_process = |signer: &KeySigner| names.contains(&&*signer.process);
    let is_host = |signer: &KeySigner| names.contains(&&*signer.host);
    let each_key = |of_key: &dyn Fn(&JudgedKey) -> Vec<Expected>| keys.iter().flat_map(of_key).collect();
    let of_chain = |kinds, except: &[KeyKind]| {
        let keys = keys.iter().filter(|key| !except.contains(&key.kind));
        keys.map(|key| Expected::new(format!("key {}", key.name), kinds)).collect()
    };
    let mut all: Vec<Expected> = match fault {
        Fault::Kill(target) | Fault::Pause(target) | Fault::PowerCut(target) => match target {
            AllNodes | Everything => vec![Expected::new("guard cluster".to_owned(), &["no_leader"])],
            Validator => each_key(&|key| without_validator(key, is_host)),
            _ => [nodes(&["node_down"]), each_key(&|key| without(key, is_process, DISCONNECTED))].concat(),
        },
        Fault::Disk(_, DiskTrouble::Slow(sync)) if *sync < HANGS_AFTER => Vec::new(),
        Fault::Disk(AllNodes | Everything, _) => Vec::new(),
        Fault::Disk(_, trouble) => {
            let (of_node, of_signer): (&[&str], &[&str]) = match trouble {
                DiskTrouble::Slow(_) => (&["node_stalled"], &["signer_unfit"]),
                _ => (&["node_stalled", "node_down"], BAD_DISK),
            };
            // An agent needs no disk for its lease.
            let signers = keys.iter().filter(|key| key.kind != KeyKind::IdentityLease);
            signers.flat_map(|key| without(key, is_process, of_signer)).chain(nodes(of_node)).collect()
        }
        Fault::Partition(Shape::IsolateNode | Shape::IsolateLeader | Shape::DeafNode | Shape::MuteNode) => {
            nodes(&["node_down"])
        }
        Fault::Partition(Shape::IsolateSigner) => each_key(&|key| without(key, is_host, DISCONNECTED)),
        // The guard cluster sees no votes under an identity lease.
        Fault::Halt => of_chain(SILENT, &[KeyKind::IdentityLease]),
        Fault::OldRequests => of_chain(&["refused"], &[KeyKind::IdentityLease, KeyKind::Ethereum]),
        _ => Vec::new(),
    };
    all.sort();
    all.dedup();
    all
}

/// The slow parts that a fleet must name. In other scenarios, this depends on their timeouts and block times.
pub(super) fn slow_in_fleet(fault: &Fault, what: &str, keys: &[JudgedKey]) -> Vec<Expected> {
    let text = match fault {
        Fault::Disk(Target::Leader | Target::Holder, DiskTrouble::Slow(sync)) if TOO_SLOW.contains(sync) => {
            "a sync on"
        }
        Fault::SlowLink(Target::Leader, link)
            if link.direction == Direction::Both && TOO_SLOW.contains(&(link.delay * 2)) && !link.is_site =>
        {
            "a round trip from"
        }
        _ => return Vec::new(),
    };

    let is_fast = |key: &&JudgedKey| key.block_time.is_some_and(|time| time <= FAST_BLOCKS);
    let signers =
        || keys.iter().filter(|key| key.kind == KeyKind::Whole).filter(is_fast).flat_map(|key| &key.signers);
    let about = |name: &str| match name.strip_prefix("guard-") {
        Some(id) => Some(format!("guard node {id}")),
        None => signers().find(|it| it.process == name).map(|it| format!("signer {}", it.name)),
    };
    let machines = what.split([' ', ',', ':']).filter_map(about);
    machines.map(|about| Expected { about, kinds: &["too_slow"], text }).collect()
}

/// The problems of a key whose signers fail. `cause` has the kinds that name such a signer.
fn without(
    key: &JudgedKey,
    is_lost: impl Fn(&KeySigner) -> bool,
    cause: &'static [&'static str],
) -> Vec<Expected> {
    let lost: Vec<&KeySigner> = key.signers.iter().filter(|signer| is_lost(signer)).collect();
    let about = format!("key {}", key.name);
    let of_key = match (key.kind, key.signers.len() - lost.len()) {
        _ if lost.is_empty() => None,
        // The problem of the key names its holder.
        (_, 0) | (KeyKind::Split, 1) => return vec![Expected::new(about, NO_SIGNER)],
        (KeyKind::Split, _) => {
            Some(Expected { about, kinds: &["shares_missing"], text: "2 of 3 shares answer" })
        }
        (_, 1) => Some(Expected::new(about, &["no_standby"])),
        _ => None,
    };
    lost.iter().map(|signer| Expected::new(format!("signer {}", signer.name), cause)).chain(of_key).collect()
}

fn without_validator(key: &JudgedKey, is_lost: impl Fn(&KeySigner) -> bool) -> Vec<Expected> {
    const NO_NODE: &[&str] = &["signer_without_node"];
    match key.kind {
        KeyKind::Whole => without(key, is_lost, NO_NODE),
        // All shares still answer.
        KeyKind::Split => {
            let signers = key.signers[..key.signers.len() - 1].to_vec();
            without(&JudgedKey { kind: KeyKind::Whole, signers, ..key.clone() }, is_lost, NO_NODE)
        }
        KeyKind::IdentityLease => without(key, is_lost, &["signer_unfit"]),
        // These clients connect only for their duties, so a signer cannot know in time that one is gone.
        KeyKind::Ethereum | KeyKind::Tezos => Vec::new(),
    }
}
