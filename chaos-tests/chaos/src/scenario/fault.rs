//! The faults with the names and settings of scenario files.

use std::time::Duration;

/// The target of a fault. The actual process is chosen when the fault happens.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Target {
    Leader,
    /// A random guard node.
    Node,
    AllNodes,
    /// The signer that holds the lease of a random key.
    Holder,
    /// A signer, by chance.
    Signer,
    AllSigners,
    LeaderAndHolder,
    /// The validators on one signer's host.
    Validator,
    /// All guard nodes and all signers.
    Everything,
    /// A random agent.
    Agent,
    /// All guard nodes, signers and agents of a random region.
    Site,
}

/// The shape of a network partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Shape {
    /// One guard node has no connection in either direction.
    IsolateNode,
    /// The same for a signer's host.
    IsolateSigner,
    /// The same for the leader.
    IsolateLeader,
    /// Two groups of hosts without a connection between them.
    Halves,
    /// One guard node can send, but receives nothing.
    DeafNode,
    /// One guard node can receive, but its packets are lost.
    MuteNode,
    /// Each guard node is connected only to its neighbors in a ring.
    Ring,
    /// Two guard nodes have no connection to each other. All others are connected to both.
    Pair,
    /// A guard node is disconnected and connected again, many times.
    Flapping,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DiskTrouble {
    /// Every sync takes this much longer.
    Slow(Duration),
    Full,
    /// Every write and every fsync fails.
    Failing,
    /// Every sync fails, and the next power cut loses the data that the sync should have made durable.
    FailingSync,
}

#[derive(Debug, Clone, Copy, PartialEq)]
pub struct LinkTrouble {
    /// Added to every passage.
    pub delay: Duration,
    /// Additional random delay, up to this value.
    pub jitter: Duration,
    /// Share of lost packets.
    pub loss: f64,
    /// Share that arrives twice.
    pub duplicate: f64,
    /// Share that overtakes.
    pub reorder: f64,
}

/// Which packets of a host are slow.
#[derive(Debug, Clone, Copy, PartialEq, Eq, serde::Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Direction {
    Both,
    In,
    Out,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SlowLink {
    /// Added to every passage.
    pub delay: Duration,
    /// The bandwidth to each other host.
    pub kbit_per_s: Option<u64>,
    pub direction: Direction,
    /// Whether it affects the target's whole region. Links inside the region then stay fast.
    pub is_site: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Stalls {
    /// How long one sync takes.
    pub delay: Duration,
    /// From one stall to the next.
    pub every: Duration,
}

/// Planned work of an operator, by the manual.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Task {
    AddChain,
    /// A signer gives up its leases, and restarts.
    Maintenance,
    RenewCertificates,
    Backup,
    /// Only as the start of a run with `upgrade_from`.
    Upgrade,
}

#[derive(Debug, Clone, PartialEq)]
pub enum Fault {
    Task(Task),
    /// SIGKILL. The process restarts at the end of the fault.
    Kill(Target),
    /// SIGSTOP. The process continues at the end of the fault.
    Pause(Target),
    /// Silence between hosts.
    Partition(Shape),
    /// Bad links, for one random host or for all hosts.
    Link(LinkTrouble, bool),
    SlowLink(Target, SlowLink),
    /// The process is stopped for this time, again and again.
    SlowProcessor(Target, Duration),
    /// The CometBFT nodes beside a holder request each signature this much later.
    SlowValidator(Duration),
    /// Trouble with the disk of a node or a signer.
    Disk(Target, DiskTrouble),
    /// Now and then, one sync is slow.
    StallingDisk(Target, Stalls),
    /// A power cut: the process is killed immediately, and unsynced data is lost. It restarts at the end of the fault.
    PowerCut(Target),
    /// A restart with monotonic clocks that are hours ahead.
    Clock(Target),
    /// Ends and restarts every guard node, one after the other.
    RollingRestart,
    /// A spare replaces a guard node, or a spare joins and a node leaves.
    Members,
    /// Operators move a key's lease. If there are several at once, they have different targets.
    Failover {
        /// Number of simultaneous operators.
        operators: u32,
        /// With `--force`.
        force: bool,
    },
    /// An operator transfers the leadership.
    TransferLeader,
    /// All guard nodes are lost permanently, and operators restore a new cluster from a backup.
    LoseGuard,
    /// The validators stay connected, but request nothing.
    Halt,
    /// The validator nodes request heights that were signed long ago.
    OldRequests,
    /// A second process with a signer's certificate and key file. It has a copy of the local state, or is freshly
    /// enrolled.
    Clone {
        /// Whether it has a copy of the local state.
        with_state: bool,
    },
}

impl Target {
    pub(crate) const ALL: [Self; 11] = [
        Self::Leader,
        Self::Node,
        Self::AllNodes,
        Self::Holder,
        Self::Signer,
        Self::AllSigners,
        Self::LeaderAndHolder,
        Self::Validator,
        Self::Everything,
        Self::Agent,
        Self::Site,
    ];

    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Leader => "leader",
            Self::Node => "node",
            Self::AllNodes => "all-nodes",
            Self::Holder => "holder",
            Self::Signer => "signer",
            Self::AllSigners => "all-signers",
            Self::LeaderAndHolder => "leader-and-holder",
            Self::Validator => "validator",
            Self::Everything => "everything",
            Self::Agent => "agent",
            Self::Site => "site",
        }
    }
}

impl Shape {
    pub(crate) const ALL: [Self; 9] = [
        Self::IsolateNode,
        Self::IsolateSigner,
        Self::IsolateLeader,
        Self::Halves,
        Self::DeafNode,
        Self::MuteNode,
        Self::Ring,
        Self::Pair,
        Self::Flapping,
    ];

    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::IsolateNode => "isolate-node",
            Self::IsolateSigner => "isolate-signer",
            Self::IsolateLeader => "isolate-leader",
            Self::Halves => "halves",
            Self::DeafNode => "deaf-node",
            Self::MuteNode => "mute-node",
            Self::Ring => "ring",
            Self::Pair => "pair",
            Self::Flapping => "flapping",
        }
    }
}

impl Fault {
    pub(crate) const KINDS: [&'static str; 26] = [
        "kill",
        "pause",
        "partition",
        "link",
        "slow-link",
        "slow-processor",
        "slow-validator",
        "slow-disk",
        "stalling-disk",
        "full-disk",
        "failing-disk",
        "failing-sync",
        "power-cut",
        "clock",
        "rolling-restart",
        "members",
        "failover",
        "transfer-leader",
        "clone",
        "lose-guard",
        "halt",
        "old-requests",
        "add-chain",
        "maintenance",
        "renew-certificates",
        "backup",
    ];

    /// Whether an operator has planned it, so that it must cost nothing.
    pub(crate) fn is_planned(&self) -> bool {
        matches!(
            self,
            Self::Task(_)
                | Self::RollingRestart
                | Self::Members
                | Self::TransferLeader
                | Self::Failover { force: false, .. }
        )
    }

    /// Its kind, with the name from scenario files.
    #[must_use]
    pub fn kind(&self) -> &'static str {
        match self {
            Self::Task(Task::AddChain) => "add-chain",
            Self::Task(Task::Maintenance) => "maintenance",
            Self::Task(Task::RenewCertificates) => "renew-certificates",
            Self::Task(Task::Upgrade) => "upgrade",
            Self::Task(Task::Backup) => "backup",
            Self::Kill(_) => "kill",
            Self::Pause(_) => "pause",
            Self::Partition(_) => "partition",
            Self::Link(..) => "link",
            Self::SlowLink(..) => "slow-link",
            Self::SlowProcessor(..) => "slow-processor",
            Self::SlowValidator(_) => "slow-validator",
            Self::Disk(_, DiskTrouble::Slow(_)) => "slow-disk",
            Self::StallingDisk(..) => "stalling-disk",
            Self::Disk(_, DiskTrouble::Full) => "full-disk",
            Self::Disk(_, DiskTrouble::Failing) => "failing-disk",
            Self::Disk(_, DiskTrouble::FailingSync) => "failing-sync",
            Self::PowerCut(_) => "power-cut",
            Self::Clock(_) => "clock",
            Self::RollingRestart => "rolling-restart",
            Self::Members => "members",
            Self::Failover { .. } => "failover",
            Self::TransferLeader => "transfer-leader",
            Self::Clone { .. } => "clone",
            Self::LoseGuard => "lose-guard",
            Self::Halt => "halt",
            Self::OldRequests => "old-requests",
        }
    }
}
