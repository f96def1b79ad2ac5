//! The configuration of a node. Unknown settings are errors, and all values are checked before anything is changed.

mod failover;
mod leader_follows;
mod limits;
mod peer_override;
mod webhook;

pub(crate) use failover::REGION_BYTES_MAX;
pub use interlock_planner::{Failover, LeaderFollows};
pub use interlock_tls::TlsFiles;
pub(crate) use limits::CLIENT_MESSAGE_BYTES_MAX;
pub use limits::Limits;
pub use peer_override::PeerOverride;
pub(crate) use webhook::Receiver;
pub use webhook::{ChatId, Format, Level, SecretUrl, Webhook, WebhookError};

use interlock_core::ClusterId;
use interlock_core::book::RULES_NEWEST;
use interlock_store::FoundingMember;
use interlock_telemetry::http::is_here;
use interlock_tls::host_and_port;
use serde::Deserialize;
use std::net::SocketAddr;
use std::num::NonZeroU16;
use std::path::PathBuf;

/// Room for two segments of the audit trail.
const AUDIT_RETAIN_MIB_MIN: u64 = 32;
/// More series from each node would only fill the memory of Prometheus.
const METRICS_KEYS_MAX: usize = 10_000;

/// All settings of `node.toml`. An unknown field is an error.
#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct NodeConfig {
    /// This node's ID. It is unique in the cluster, never used again, and not zero.
    pub node_id: u64,
    /// The cluster that the data must belong to, 32 hex digits. Absent: the ID in the data directory is used.
    pub cluster_id: Option<String>,
    /// The directory of this node's log and state. `node format` creates it.
    pub data_dir: PathBuf,
    pub tls: TlsFiles,
    pub listen: Listen,
    /// The founding members. Only `node format` reads them. Afterwards the Raft log has the members.
    #[serde(default)]
    pub member: Vec<Member>,
    /// Replacements for wrong peer addresses, while there is no quorum to correct them.
    #[serde(default)]
    pub peer_override: Vec<PeerOverride>,
    /// As the leader, this node raises the rule version up to this one, when every voter knows it.
    pub raise_rules_to: Option<u32>,
    #[serde(default)]
    pub timing: Timing,
    #[serde(default)]
    pub failover: Failover,
    #[serde(default)]
    pub storage: Storage,
    /// Region of this node. Use the same name for the signers there. Optional.
    pub region: Option<String>,
    /// Whether leadership moves to the region with most lease holders. This needs `region` on nodes and signers.
    #[serde(default = "on")]
    pub leader_follows_lease: bool,
    #[serde(default)]
    pub leader_follows: LeaderFollows,
    /// What `/metrics` of the HTTP port shows, and who may read it.
    #[serde(default)]
    pub metrics: Metrics,
    #[serde(default)]
    pub limits: Limits,
    /// Where alarms are posted. Absent: they are not posted.
    #[serde(default, deserialize_with = "webhook::one_or_many")]
    pub webhook: Vec<Webhook>,
}

fn on() -> bool {
    true
}

#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Listen {
    /// Other guard nodes (port 7400 by convention).
    pub peers: SocketAddr,
    /// Signers and operators (port 7401 by convention).
    pub clients: SocketAddr,
    /// Health, metrics and status page over plain HTTP, for this machine (port 7402 by convention). Absent: not served.
    pub http: Option<SocketAddr>,
    /// Allows an `http` address that other machines can reach. Then anyone on the network path can read the traffic.
    #[serde(default)]
    pub plain_http: bool,
    /// The same data over TLS, for operators and viewers with their certificates (port 7403 by convention). Absent: not
    /// served.
    pub https: Option<SocketAddr>,
}

#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Member {
    pub id: u64,
    /// `host:port` where other nodes reach it.
    pub peer_address: String,
    /// `host:port` where signers and operators reach it.
    pub client_address: String,
}

/// Timing of Raft, in milliseconds. The defaults are for round trips up to 30 ms.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Timing {
    /// Time between two heartbeats of an idle leader.
    pub heartbeat_interval_ms: u64,
    /// First the lease of the Raft leader must run out, which takes the maximum. Then a follower waits for a random
    /// time between minimum and maximum before it starts an election.
    pub election_timeout_min_ms: u64,
    /// See `election_timeout_min_ms`.
    pub election_timeout_max_ms: u64,
}

impl Default for Timing {
    fn default() -> Self {
        Self { heartbeat_interval_ms: 50, election_timeout_min_ms: 150, election_timeout_max_ms: 250 }
    }
}

const SNAPSHOT_EVERY_MIB: NonZeroU16 = NonZeroU16::new(32).expect("it is not zero");
const EVENTS_DAYS_MIN: u64 = 35;

/// How much of the log and the audit trail is kept.
#[derive(Debug, Clone, Copy, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Storage {
    pub snapshot_every_entries: u64,
    /// A snapshot is also taken after this many MiB of entries, because a start applies them again.
    pub snapshot_every_mib: NonZeroU16,
    /// Log entries kept behind a snapshot. A follower that lacks fewer entries needs no snapshot.
    pub keep_entries: u64,
    /// The oldest parts of the audit trail are removed before the trail exceeds this many MiB.
    pub audit_retain_mib: u64,
    /// Parts of the audit trail that are this many log entries old are removed too. Absent: their age does not matter.
    pub audit_retain_entries: Option<u64>,
    /// Pages of the event trail are removed at this age. Nothing else removes them.
    pub events_retain_days: u64,
}

impl Default for Storage {
    fn default() -> Self {
        Self {
            snapshot_every_entries: 20_000,
            snapshot_every_mib: SNAPSHOT_EVERY_MIB,
            keep_entries: 5_000,
            audit_retain_mib: 1024,
            audit_retain_entries: None,
            events_retain_days: 400,
        }
    }
}

/// What `/metrics` of the HTTP port shows, and who may read it.
#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Metrics {
    /// Number of keys with their own series. All other keys share one series.
    pub keys_max: usize,
    /// A file with one line. Other machines must send it as a bearer token. Absent: only this machine can read metrics.
    pub token_file: Option<PathBuf>,
}

impl Default for Metrics {
    fn default() -> Self {
        Self { keys_max: 200, token_file: None }
    }
}

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ConfigError {
    #[error("{0}")]
    Setting(String),
    #[error("node_id {node_id} is not among the members {members:?}: add a [[member]] for it")]
    NotAMember { node_id: u64, members: Vec<u64> },
    /// Addresses of members are stored permanently, and a wrong one makes the node unreachable.
    #[error("member {id}: address {address:?} is not host:port or [IPv6]:port")]
    MemberAddress { id: u64, address: String },
    #[error("storage: snapshot_every_entries is 0: use 1 or more")]
    NoSnapshots,
    #[error("limits: {field} is {found}: use {min} to {max}")]
    Limit { field: &'static str, found: u64, min: u64, max: u64 },
    /// The address of the webhook is not usable. The error does not repeat it, because it may contain a secret.
    #[error("webhook.url: {0}")]
    Webhook(#[from] interlock_telemetry::post::TargetError),
}

fn refuse<T>(problem: impl Into<String>) -> Result<T, ConfigError> {
    Err(ConfigError::Setting(problem.into()))
}

impl Member {
    /// The member as it is stored permanently, after a check of its addresses.
    pub(crate) fn founding(&self) -> Result<FoundingMember, ConfigError> {
        let Self { id, peer_address, client_address } = self.clone();
        let addresses = [&peer_address, &client_address];
        if let Some(address) = addresses.into_iter().find(|address| host_and_port(address).is_none()) {
            return Err(ConfigError::MemberAddress { id, address: address.clone() });
        }
        Ok(FoundingMember { id, peer_address, client_address })
    }
}

impl NodeConfig {
    /// Checks these settings for the first node of a restored cluster, and returns that node.
    pub fn restored_member(&self) -> Result<FoundingMember, ConfigError> {
        self.check()?;
        if let Some(named) = &self.cluster_id {
            return refuse(format!(
                "the configuration has cluster_id {named}, but a restored cluster gets a new ID: remove cluster_id"
            ));
        }
        let own = self.member.iter().find(|member| member.id == self.node_id).ok_or_else(|| {
            let members = self.member.iter().map(|member| member.id).collect();
            ConfigError::NotAMember { node_id: self.node_id, members }
        })?;
        own.founding()
    }

    /// Checks all settings that can be checked without reading or writing other files.
    pub fn check(&self) -> Result<(), ConfigError> {
        if self.node_id == 0 || self.member.iter().any(|member| member.id == 0) {
            return refuse("node_id is 0: IDs start at 1");
        }
        if let Some(rules) = self.raise_rules_to.filter(|rules| !(1..=RULES_NEWEST).contains(rules)) {
            let known = format!("this release knows the rule versions 1 to {RULES_NEWEST}");
            return refuse(format!("raise_rules_to is {rules}, but {known}"));
        }
        self.expected_cluster()?;
        // Metrics and their token would cross the network without encryption.
        if let Some(address) =
            self.listen.http.filter(|address| !self.listen.plain_http && !is_here(address.ip()))
        {
            return refuse(format!(
                "listen.http is {address}, which other machines can reach without encryption: use listen.https with certificates, or set \
                    listen.plain_http = true"
            ));
        }
        peer_override::check(&self.peer_override)?;
        if self.storage.snapshot_every_entries == 0 {
            return Err(ConfigError::NoSnapshots);
        }
        let found = self.storage.audit_retain_mib;
        if found < AUDIT_RETAIN_MIB_MIN {
            return refuse(format!(
                "storage: audit_retain_mib is {found}: use {AUDIT_RETAIN_MIB_MIN} or more"
            ));
        }
        if self.storage.events_retain_days < EVENTS_DAYS_MIN {
            return refuse(format!(
                "storage: events_retain_days is too short for a monthly report: use {EVENTS_DAYS_MIN} or more"
            ));
        }
        leader_follows::check_region(self.region.as_deref())?;
        leader_follows::check(self.leader_follows)?;
        failover::check(&self.failover)?;
        self.limits.check()?;
        Webhook::check_all(&self.webhook)?;
        let found = self.metrics.keys_max;
        if found > METRICS_KEYS_MAX {
            return refuse(format!("metrics: keys_max is {found}: use {METRICS_KEYS_MAX} or less"));
        }
        let Timing {
            heartbeat_interval_ms: heartbeat,
            election_timeout_min_ms: min,
            election_timeout_max_ms: max,
        } = self.timing;
        if heartbeat == 0 || min < heartbeat.saturating_mul(3) || max <= min {
            let rule = "need 3 heartbeats <= minimum < maximum";
            return refuse(format!("timing: heartbeat {heartbeat} ms, election {min} to {max} ms: {rule}"));
        }
        Ok(())
    }

    /// The cluster that the data must belong to.
    pub fn expected_cluster(&self) -> Result<Option<ClusterId>, ConfigError> {
        let Some(text) = &self.cluster_id else { return Ok(None) };
        let digits = text.len() == 32 && text.bytes().all(|digit| digit.is_ascii_hexdigit());
        match u128::from_str_radix(text, 16) {
            Ok(id) if digits => Ok(Some(ClusterId(id.to_be_bytes()))),
            _ => {
                refuse(format!("cluster_id {text:?} is not 32 hex digits: copy the output of `node format`"))
            }
        }
    }

    /// Checks the founding members, which only `node format` needs.
    pub fn check_members(&self) -> Result<(), ConfigError> {
        let mut ids: Vec<u64> = self.member.iter().map(|member| member.id).collect();
        ids.sort_unstable();
        if let Some(pair) = ids.windows(2).find(|pair| pair[0] == pair[1]) {
            return refuse(format!("member ID {} is repeated: each member needs its own ID", pair[0]));
        }
        // An even number of founding members tolerates no more failures than one member less.
        if !matches!(ids.len(), 1 | 3 | 5) {
            return refuse(format!("{} [[member]] sections: use 1, 3 or 5", ids.len()));
        }
        if !ids.contains(&self.node_id) {
            return Err(ConfigError::NotAMember { node_id: self.node_id, members: ids });
        }
        self.member.iter().try_for_each(|member| member.founding().map(drop))
    }

    /// Checks the settings of a node that joins a running cluster.
    pub fn check_joins(&self) -> Result<(), ConfigError> {
        // A founding member cannot join. Without --join, it would found a second cluster with the same ID.
        if let Some(Member { id, .. }) = self.member.iter().find(|member| member.id == self.node_id) {
            return refuse(format!(
                "a node that joins gets the members from the cluster: remove all [[member]] sections, then format node {id} with --join again"
            ));
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn config(ids: &[u64]) -> NodeConfig {
        let member = |id: &u64| Member {
            id: *id,
            peer_address: format!("127.0.0.1:{}", 7400 + id),
            client_address: format!("127.0.0.1:{}", 7500 + id),
        };
        let loopback = SocketAddr::from(([127, 0, 0, 1], 0));
        NodeConfig {
            node_id: 1,
            cluster_id: None,
            data_dir: "data".into(),
            tls: TlsFiles { ca: "ca".into(), cert: "cert".into(), key: "key".into() },
            listen: Listen { peers: loopback, clients: loopback, http: None, plain_http: false, https: None },
            member: ids.iter().map(member).collect(),
            peer_override: Vec::new(),
            raise_rules_to: None,
            timing: Timing::default(),
            failover: Failover::default(),
            storage: Storage::default(),
            region: None,
            leader_follows_lease: true,
            leader_follows: LeaderFollows::default(),
            metrics: Metrics::default(),
            limits: Limits::default(),
            webhook: Vec::new(),
        }
    }

    #[track_caller]
    pub(super) fn assert_refused(checked: Result<(), ConfigError>, part: &str) {
        let problem = checked.unwrap_err().to_string();
        assert!(problem.contains(part), "{problem}");
    }

    #[test]
    fn founding_members_are_checked() {
        assert_eq!(config(&[1, 2, 3]).check_members(), Ok(()));
        assert_refused(config(&[1, 2, 2]).check_members(), "member ID 2 is repeated");
        assert_refused(config(&[1, 2]).check_members(), "2 [[member]] sections");
        assert_eq!(
            config(&[2, 3, 4]).check_members(),
            Err(ConfigError::NotAMember { node_id: 1, members: vec![2, 3, 4] })
        );
        for wrong in ["10.0.0.1", ":7400", "host:0", "host:port", "ho st:7400", "fd00::2:7400"] {
            let mut config = config(&[1, 2, 3]);
            config.member[1].peer_address = wrong.to_owned();
            let refused = ConfigError::MemberAddress { id: 2, address: wrong.to_owned() };
            assert_eq!(config.check_members(), Err(refused));
        }
    }

    #[test]
    fn a_founder_does_not_join() {
        assert_eq!(config(&[2, 3, 4]).check_joins(), Ok(()));
        assert_refused(config(&[1, 2, 3]).check_joins(), "format node 1 with --join");
    }

    #[test]
    fn impossible_timing_is_refused() {
        let mut config = config(&[1]);
        assert_eq!(config.check(), Ok(()));
        config.timing.election_timeout_min_ms = 100;
        assert_refused(config.check(), "timing: heartbeat 50 ms, election 100 to 250 ms");
        config.storage.audit_retain_mib = 31;
        config.timing = Timing::default();
        assert_refused(config.check(), "audit_retain_mib is 31");
        config.storage.audit_retain_mib = 32;
        config.metrics.keys_max = 10_001;
        assert_refused(config.check(), "keys_max is 10001");
        config.storage.snapshot_every_entries = 0;
        assert_eq!(config.check(), Err(ConfigError::NoSnapshots));
        config.node_id = 0;
        assert_refused(config.check(), "node_id is 0");
    }

    #[test]
    fn plain_http_stays_on_this_machine_unless_it_is_allowed() {
        let mut config = config(&[1]);
        for here in ["127.0.0.1:7402", "127.8.0.1:1", "[::1]:7402", "[::ffff:127.0.0.1]:7402"] {
            config.listen.http = Some(here.parse().unwrap());
            assert_eq!(config.check(), Ok(()), "{here}");
        }
        for elsewhere in ["0.0.0.0:7402", "[::]:7402", "10.0.0.1:7402", "[2001:db8::1]:7402"] {
            let address = elsewhere.parse().unwrap();
            config.listen.http = Some(address);
            config.listen.plain_http = false;
            assert_refused(config.check(), &format!("listen.http is {address}, which other machines"));
            config.listen.plain_http = true;
            assert_eq!(config.check(), Ok(()), "{elsewhere}");
        }
    }

    #[test]
    fn a_cluster_id_is_read_as_format_prints_it() {
        let mut config = config(&[1]);
        config.cluster_id = Some(ClusterId([0xa5; 16]).to_string());
        assert_eq!(config.expected_cluster(), Ok(Some(ClusterId([0xa5; 16]))));
        for wrong in ["", "a5", "+5a5a5a5a5a5a5a5a5a5a5a5a5a5a5a5", "x5a5a5a5a5a5a5a5a5a5a5a5a5a5a5a5"] {
            config.cluster_id = Some(wrong.to_owned());
            assert_refused(config.check(), &format!("cluster_id {wrong:?} is not"));
        }
    }

    #[test]
    fn the_first_node_of_a_restore_is_a_member_and_names_no_cluster() {
        let good = crate::test_nodes::config_in(std::path::Path::new(""));
        assert_eq!(good.restored_member().unwrap().peer_address, "b:1");

        let named = NodeConfig { cluster_id: Some(ClusterId([1; 16]).to_string()), ..good.clone() };
        assert!(named.restored_member().unwrap_err().to_string().ends_with("remove cluster_id"));
        let stranger = NodeConfig { node_id: 3, ..good.clone() };
        assert!(matches!(stranger.restored_member(), Err(ConfigError::NotAMember { .. })));
        let mut unreachable = good.clone();
        unreachable.member[1].peer_address = "no port".to_owned();
        assert!(matches!(unreachable.restored_member(), Err(ConfigError::MemberAddress { .. })));
        let mut wrong = good;
        wrong.storage.snapshot_every_entries = 0;
        assert!(matches!(wrong.restored_member(), Err(ConfigError::NoSnapshots)));
    }
}
