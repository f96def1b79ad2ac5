//! The processes and files of a history. Each cluster has one guard node, and each client lists all of them.
//!
//! No signer process runs: the test takes the lease, asks for the approval and writes the real local watermark.

use crate::guard::{Running, member, tls, write_member};
use crate::support::{Ended, Scratch};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use interlock_client::{
    AcquireOutcome, ApproveOutcome, CallLimits, Channels, GuardClient, GuardEndpoint, KeySelector,
    LeaderClient, Repeat, TlsFiles, get_key,
};
use interlock_core::{ChainId, ClusterId, Epoch, Incarnation};
use interlock_disk::RealDisk;
use interlock_disk::sim::SplitMix;
use interlock_gate::watermark::{FoundWatermark, Mark, Watermark, read_watermark};
use interlock_messages::BftMessage;
use interlock_messages::cometbft::parse_sign_vote;
use interlock_messages::generic::GenericMessage;
use interlock_privval::{BlockId, PartSetHeader, SignVoteRequest, SignedMsgType, Timestamp, Vote};
use interlock_proto::v1;
use interlock_testkit::files::{Member, guard_sections, validator_key_file};
use interlock_toychain::SigningKey;
use std::fs::Permissions;
use std::os::unix::fs::PermissionsExt as _;
use std::process::Command;
use std::sync::Arc;
use std::time::Duration;
use tokio::runtime::Runtime;
use tokio::time::Instant;

pub(super) const SIGNERS: [&str; 3] = ["alpha", "beta", "gamma"];
/// The signer that gets its keys after the first backup.
pub(super) const GAMMA: usize = 2;
pub(super) const CHAINS: usize = 6;
pub(super) const KEYS: usize = 2 * CHAINS;
const PATIENCE: Duration = Duration::from_secs(30);

pub(super) fn chain_of(key: usize) -> usize {
    key / 2
}

pub(super) fn protocol_of(key: usize) -> &'static str {
    if chain_of(key) < 4 { "cometbft" } else { "generic" }
}

/// A state directory, with its configuration.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Directory {
    pub(super) signer: usize,
    number: u64,
}

impl Directory {
    pub(super) fn name(self) -> String {
        format!("{}-{}", SIGNERS[self.signer], self.number)
    }
}

pub(super) struct World {
    running: [Option<Running>; 3],
    members: [Member; 3],
    /// The cluster of each node that exists. The last one is the present cluster.
    clusters: Vec<ClusterId>,
    /// The connection of each signer to the present cluster.
    leaders: Vec<LeaderClient>,
    /// For each key: the number of its directory, and whether gamma gets it.
    places: Vec<(u64, bool)>,
    runtime: Runtime,
    scratch: Scratch,
}

impl World {
    pub(super) fn new(random: &mut SplitMix) -> Self {
        let mut world = Self {
            running: [None, None, None],
            members: [1, 2, 3].map(member),
            clusters: Vec::new(),
            leaders: Vec::new(),
            places: (0..KEYS).map(|_| (random.below(2), random.one_in(3))).collect(),
            runtime: tokio::runtime::Builder::new_multi_thread()
                .worker_threads(1)
                .enable_all()
                .build()
                .unwrap(),
            scratch: Scratch::new(),
        };
        world.write_files();
        assert_eq!(world.scratch.run("node format --config node-0.toml").code, 0);
        world.start_cluster();

        for key in 0..KEYS {
            world.must(&format!(
                "key add --name key-{key} --protocol {} --chain-id c-{} --public-key {} --at-height 99 --signer alpha --signer beta",
                protocol_of(key),
                chain_of(key),
                public_key(key)
            ));
        }
        world
    }

    fn write_files(&self) {
        let scratch = &self.scratch;
        assert_eq!(scratch.run("pki init --dir pki").code, 0);
        for (role, names) in [("node", &["1", "2", "3"][..]), ("signer", &SIGNERS), ("operator", &["ops"])] {
            for name in names {
                assert_eq!(scratch.run(&format!("pki issue --dir pki --role {role} --name {name}")).code, 0);
            }
        }
        for (node, own) in self.members.iter().enumerate() {
            write_member(scratch, &format!("node-{node}"), own, &format!("data-{node}"), &[*own]);
        }
        for key in 0..KEYS {
            let file = format!("key-{key}.json");
            scratch.write(&file, &validator_key_file(&secret(key)));
            std::fs::set_permissions(scratch.path(&file), Permissions::from_mode(0o600)).unwrap();
        }

        let guards = guard_sections(&self.members);
        scratch.write("operator.toml", &(tls("operator-ops") + &guards));
        for directory in self.directories() {
            let name = directory.name();
            let tls = tls(&format!("signer-{}", SIGNERS[directory.signer]));
            let keys: String = (0..KEYS).filter(|key| self.has(directory, *key)).map(section).collect();
            scratch.write(&format!("{name}.toml"), &format!("state_dir = '{name}'\n{tls}{guards}{keys}"));
        }
    }

    pub(super) fn has(&self, directory: Directory, key: usize) -> bool {
        let (number, is_on_gamma) = self.places[key];
        number == directory.number && (is_on_gamma || directory.signer != GAMMA)
    }

    pub(super) fn directories(&self) -> Vec<Directory> {
        let all = (0..SIGNERS.len()).flat_map(|signer| [0, 1].map(|number| Directory { signer, number }));
        all.filter(|directory| (0..KEYS).any(|key| self.has(*directory, key))).collect()
    }

    fn exists(&self, directory: Directory) -> bool {
        let is_watermark = |name: &String| name.ends_with("watermark");
        self.scratch.path(&directory.name()).exists()
            && self.scratch.names(&directory.name()).iter().any(is_watermark)
    }

    fn operate(&self, line: &str) -> Ended {
        self.scratch.run(&format!("{line} --config operator.toml"))
    }

    pub(super) fn must(&self, line: &str) {
        let ended = self.operate(line);
        assert_eq!(ended.code, 0, "{line}: {ended:?}");
    }

    pub(super) fn register_gamma(&self) {
        for key in (0..KEYS).filter(|key| self.places[*key].1) {
            self.must(&format!(
                "key signers key-{key} --signer alpha --signer beta --signer gamma --reason more"
            ));
        }
    }

    /// The node of the newest cluster.
    pub(super) fn present(&self) -> usize {
        self.clusters.len() - 1
    }

    fn connect(&self, signer: &str, node: usize) -> LeaderClient {
        let _inside = self.runtime.enter();
        let text = tls(&format!("signer-{signer}")).replace("[tls]", "");
        let files = toml::from_str::<TlsFiles>(&text).unwrap().relative_to(&self.scratch.path(""));
        let Member { id, clients, .. } = self.members[node];
        let endpoint = GuardEndpoint { id, address: clients.to_string() };
        LeaderClient::new(Channels::new(&[endpoint], &files.load().unwrap()).unwrap())
    }

    /// Returns when the node leads.
    pub(super) fn start_node(&mut self, node: usize) {
        let line = format!("node start --config node-{node}.toml");
        self.running[node] = Some(Running::start(&self.scratch, &line, &format!("node-{node}.log")));
        self.runtime.block_on(interlock_client::takes_reports(&self.connect("alpha", node))).unwrap();
    }

    fn start_cluster(&mut self) {
        let node = self.clusters.len();
        self.start_node(node);
        self.leaders = SIGNERS.map(|signer| self.connect(signer, node)).into();

        let members: serde_json::Value =
            serde_json::from_str(&self.operate("cluster members --output json").stdout).unwrap();
        let id = hex::decode(members["cluster_id"].as_str().unwrap()).unwrap();
        self.clusters.push(interlock_proto::cluster_id(&id).unwrap());
    }

    pub(super) fn stop_nodes(&mut self, also_present: bool) {
        let count = self.present() + usize::from(also_present);
        self.running[..count].fill_with(|| None);
    }

    pub(super) fn lose(&self, signer: usize) {
        for directory in self.directories().into_iter().filter(|directory| directory.signer == signer) {
            std::fs::remove_dir_all(self.scratch.path(&directory.name())).unwrap();
        }
    }

    pub(super) fn take_snapshot(&self, directory: Directory) {
        let name = directory.name();
        let snapshot = self.scratch.path(&format!("{name}.snapshot"));
        assert!(
            Command::new("cp")
                .arg("-a")
                .arg(self.scratch.path(&name))
                .arg(snapshot)
                .status()
                .unwrap()
                .success()
        );
    }

    /// Gamma has no snapshots, so it is lost.
    pub(super) fn roll_back(&self) {
        (0..SIGNERS.len()).for_each(|signer| self.lose(signer));
        for directory in self.directories().into_iter().filter(|directory| directory.signer != GAMMA) {
            let name = directory.name();
            std::fs::rename(self.scratch.path(&format!("{name}.snapshot")), self.scratch.path(&name))
                .unwrap();
        }
    }

    /// For each key of the directory that waits for a confirmation.
    pub(super) fn import_positions(&self, directory: Directory) {
        for key in
            (0..KEYS).filter(|key| self.has(directory, *key) && self.key(*key).unconfirmed_jump.is_some())
        {
            let height = self.watermark(directory, key).claim.reach_height();
            self.operate(&format!(
                "key import key-{key} --at-height {height} --confirm-jump --reason printed"
            ));
        }
    }

    /// Returns whether the command has accepted these sources.
    pub(super) fn restore(&mut self, sources: &str) -> bool {
        let line =
            format!("restore {sources} --config node-{}.toml --reason lost --yes", self.clusters.len());
        let is_restored = self.scratch.run(&line).code == 0;
        if is_restored {
            self.start_cluster();
        }
        is_restored
    }

    pub(super) fn enroll(&self, directory: Directory) -> Ended {
        let repin = if self.exists(directory) { "--repin" } else { "" };
        self.scratch.run(&format!("signer enroll {repin} --config {}.toml", directory.name()))
    }

    /// Declares only those signers lost that are. The command may refuse any key.
    pub(super) fn lift_all(&self, options: &str) {
        let missing = self.directories().into_iter().find(|directory| !self.exists(*directory));
        let lost = missing
            .map(|directory| format!("--lost-signer {}", SIGNERS[directory.signer]))
            .unwrap_or_default();
        let cluster = self.clusters[self.present()];
        self.operate(&format!(
            "key lift-quarantine --all --attestation fenced --cluster-id {cluster} {lost} {options}"
        ));
    }

    /// Whether a freeze succeeds, although it does not change the key in the present cluster.
    pub(super) fn freeze_misses(&self, key: usize) -> bool {
        let version = self.key(key).version;
        if self.operate(&format!("key freeze key-{key} --reason stop")).code != 0 {
            return false;
        }
        let has_missed = self.key(key).version == version;
        self.must(&format!("key unfreeze key-{key} --reason go"));
        has_missed
    }

    /// The key in the present cluster.
    pub(super) fn key(&self, key: usize) -> v1::Key {
        let limits = CallLimits {
            deadline: Instant::now() + PATIENCE,
            attempt_timeout: PATIENCE,
            repeat: Repeat::Always,
        };
        let selector = KeySelector::Name(format!("key-{key}"));
        self.runtime.block_on(get_key(&self.leaders[0], &selector, limits)).unwrap().1
    }

    fn watermark(&self, directory: Directory, key: usize) -> FoundWatermark {
        read_watermark(&RealDisk, &self.scratch.path(&format!("{}/key-{key}.watermark", directory.name())))
            .unwrap()
    }

    /// The node of the cluster that this local watermark is pinned to.
    pub(super) fn node_of(&self, directory: Directory, key: usize) -> usize {
        let pinned = self.watermark(directory, key).cluster;
        self.clusters.iter().position(|cluster| *cluster == pinned).unwrap()
    }

    /// Whether both the local watermark and the present cluster allow this block. Then the watermark has it.
    pub(super) fn signs(&self, directory: Directory, key: usize, height: u64, block: u8) -> bool {
        let FoundWatermark { file, cluster, key: id, .. } = self.watermark(directory, key);
        let mut watermark =
            Watermark::open_at(&RealDisk, &file, &format!("key-{key}").parse().unwrap(), id).unwrap();
        let message = message(key, height, block);
        if watermark.check(Mark::from(&message)).is_err() {
            return false;
        }
        let wire = self.key(key);
        if wire.state != "active" {
            return false;
        }

        let guard =
            GuardClient::new(self.leaders[directory.signer].clone(), cluster, Incarnation([1; 16]), PATIENCE);
        let deadline = Instant::now() + PATIENCE;
        let acquired = self.runtime.block_on(guard.acquire(id, Epoch(wire.lease.unwrap().epoch), deadline));
        let AcquireOutcome::Granted { epoch } = acquired else { panic!("key {key}: {acquired:?}") };
        let outcome = self.runtime.block_on(guard.approve(id, epoch, &message.intent(), deadline));
        let _released = self.runtime.block_on(guard.release(id, epoch, deadline));
        match outcome {
            ApproveOutcome::Permitted(_) => watermark.begin(Arc::new(message)).map(|_| true).unwrap(),
            ApproveOutcome::Denied { .. } => false,
            other => panic!("key {key}: {other:?}"),
        }
    }
}

fn secret(key: usize) -> SigningKey {
    SigningKey::from_bytes(&[u8::try_from(key).unwrap() + 1; 32])
}

fn public_key(key: usize) -> String {
    let bytes = secret(key).verifying_key().to_bytes();
    if protocol_of(key) == "generic" { hex::encode(bytes) } else { BASE64.encode(bytes) }
}

fn section(key: usize) -> String {
    let rest = match protocol_of(key) {
        "generic" => format!("protocol = 'generic'\npublic_key = '{}'", public_key(key)),
        _ => format!(
            "key_file = 'key-{key}.json'\n[[key.node]]\nname = 'node'\naddress = 'unix:///nonexistent/{key}.sock'"
        ),
    };
    format!("[[key]]\nname = 'key-{key}'\nchain_id = 'c-{}'\n{rest}\n", chain_of(key))
}

fn message(key: usize, height: u64, block: u8) -> BftMessage {
    let chain_id: ChainId = format!("c-{}", chain_of(key)).parse().unwrap();
    if protocol_of(key) == "generic" {
        return BftMessage::Generic(GenericMessage::new(chain_id, [height, 0, 0], vec![block]));
    }

    let part_set_header = PartSetHeader { total: 1, hash: vec![block; 32] };
    let vote = Vote {
        msg_type: SignedMsgType::Prevote.into(),
        height: height.try_into().unwrap(),
        block_id: BlockId { hash: vec![block; 32], part_set_header },
        timestamp: Some(Timestamp { seconds: 1, nanos: 0 }),
        ..Vote::default()
    };
    let request = SignVoteRequest { vote: Some(vote), chain_id: chain_id.to_string(), ..Default::default() };
    BftMessage::Vote(parse_sign_vote(&chain_id, request, &"node".parse().unwrap()).unwrap())
}
