//! The chain, the guard cluster and the taps of one run, and the check that everything is healthy.

use std::fmt;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use interlock_testkit::cluster::{Cluster, ClusterError, KeyPlan, SignerPlan};
use interlock_testkit::cometbft::{CommitVote, GUARDED_NODES, Layout, Network, PLAIN_NODES, Rpc};
use interlock_testkit::history::{Entry, TapFollower};
use interlock_testkit::json;
use interlock_testkit::ports::free_port;
use interlock_testkit::process::{RunError, run_to_end};
use interlock_testkit::wait::{Seen, wait_until};
use serde_json::Value;

use super::Plan;
use super::network::Chain;
use crate::ChaosError;

/// A condition may take this time, and the time of [`PATIENCE_BLOCKS`].
const PATIENCE: Duration = Duration::from_secs(60);
const PATIENCE_BLOCKS: u32 = 20;
/// Most checks run a program, and must leave the processors to the chain.
const LOOK_EVERY: Duration = Duration::from_millis(150);
/// Nodes of our validator may be this many heights behind the others and still count as up to date.
const LAG_HEIGHTS_MAX: u64 = 1;
/// Heights after a step, in which the system can settle.
const QUIET_HEIGHTS: u64 = 4;

/// The signers, highest priority first, each with its validator node.
pub(super) const SIGNERS: [(&str, &str); 2] = [("alpha", GUARDED_NODES[0]), ("beta", GUARDED_NODES[1])];
/// The third signer of a split key. It has no validator node, so it never signs for itself.
const HELPER: &str = "gamma";

/// Dropping it ends all processes.
#[derive(Debug)]
pub struct World {
    pub network: Network,
    pub cluster: Cluster,
    pub(super) interlock: PathBuf,
    pub(super) block_time: Duration,
    /// Before this height, the validator signed with its key file.
    pub(super) first_guarded_height: u64,
    /// A copy of the key may have signed these.
    pub(super) copy_heights: Range<u64>,
    /// Where the signers connect to their nodes.
    addresses: [String; 2],
    taps: Vec<TapFollower>,
    quiet_until_height: u64,
    _socket: Socket,
}

/// Everything runs, one signer holds the lease, and another one is ready.
#[derive(Debug)]
pub struct Healthy {
    pub holder: String,
    pub leader: u64,
    pub height: u64,
    pub candidate: String,
    pub epoch: u64,
}

impl fmt::Display for Healthy {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { holder, leader, height, candidate, epoch } = self;
        write!(
            out,
            "height {height}: {holder} signs in epoch {epoch}, {candidate} could, node {leader} leads"
        )
    }
}

/// A unix socket with a short path, because the system allows only 107 bytes. It is removed at the end.
#[derive(Debug)]
struct Socket(PathBuf);

impl Drop for Socket {
    fn drop(&mut self) {
        // The node that created it may have removed it already.
        let _ = std::fs::remove_file(&self.0);
    }
}

/// Nanoseconds since 1970. The taps use the same clock, because everything runs on one machine.
pub(super) fn now_unix_ns() -> u64 {
    let elapsed = SystemTime::now().duration_since(UNIX_EPOCH).expect("the clock is set after 1970");
    u64::try_from(elapsed.as_nanos()).expect("64 bits of nanoseconds last until 2554")
}

/// The validator node of a signer.
///
/// # Panics
/// If the signer has none.
#[must_use]
pub fn node_of(signer: &str) -> &'static str {
    let found = SIGNERS.iter().find(|(name, _)| *name == signer);
    found.expect("only the two signers of the plan have taps and leases").1
}

/// For [`World::wait`].
pub(super) fn require(holds: bool, otherwise: impl FnOnce() -> String) -> Result<(), ChaosError> {
    if holds { Ok(()) } else { Err(ChaosError::Other(otherwise())) }
}

pub(super) fn blocks(count: usize) -> String {
    match count {
        0 => "no block".to_owned(),
        1 => "1 block".to_owned(),
        _ => format!("{count} blocks"),
    }
}

/// The answer of a command that also answers if it exits with an error.
pub(super) fn json_of(command: &str, ended: Result<String, RunError>) -> Result<Value, ChaosError> {
    let printed = match ended {
        Err(RunError::Failed { stdout, .. }) if !stdout.is_empty() => stdout,
        other => other?,
    };
    serde_json::from_str(&printed)
        .map_err(|source| ChaosError::NotJson { command: command.to_owned(), source })
}

impl World {
    /// Writes the files of three guard nodes and the signers. These do not run yet.
    ///
    /// # Errors
    /// If a command of Interlock refuses the chain or its key.
    pub fn create(plan: &Plan, chain: Chain) -> Result<Self, ChaosError> {
        let layout = chain.network.layout();
        let socket = Socket(std::env::temp_dir().join(format!("interlock-{}.sock", std::process::id())));
        let port = free_port()?;
        let mut addresses = [format!("tcp://127.0.0.1:{port}"), format!("unix://{}", socket.0.display())];
        if plan.has_noise {
            let mut show = Command::new(&plan.program);
            show.args(["show-node-id", "--libp2p", "--home"]).arg(&layout.home(GUARDED_NODES[0])?.directory);
            addresses[0] = format!("noise://{}@127.0.0.1:{port}", run_to_end(&mut show)?.trim());
        }

        let mut signers = Vec::new();
        for ((name, node), address) in SIGNERS.into_iter().zip(&addresses) {
            signers.push(SignerPlan {
                name: name.to_owned(),
                node: node.to_owned(),
                node_address: address.clone(),
            });
        }
        let key = KeyPlan {
            chain_id: layout.chain_id.clone(),
            public_key_base64: layout.identity.public_key_base64.clone(),
            key_file: layout.identity.key_file.clone(),
        };
        let mut cluster = Cluster::create(&plan.interlock, &plan.world().join("guard"), key, &signers)?;

        let mut taps = Vec::new();
        for (name, node) in SIGNERS {
            add_witness(cluster.signer_config(name)?, layout, node)?;
            taps.push(TapFollower::new(cluster.tap(name)?, layout.identity.public_key));
        }
        if plan.is_split {
            cluster.split_key(2, &[HELPER])?;
        }
        Ok(Self {
            network: chain.network,
            cluster,
            interlock: plan.interlock.clone(),
            block_time: chain.block_time,
            first_guarded_height: u64::MAX,
            copy_heights: 0..0,
            addresses,
            taps,
            quiet_until_height: 0,
            _socket: socket,
        })
    }

    /// From their next start on, both nodes of the validator use their signers, and not the key file.
    pub(super) fn connect_nodes(&mut self) -> Result<(), ChaosError> {
        let needs = interlock_messages::cometbft::chains::Chain::find(&self.network.layout().chain_id, &[]);
        for ((signer, node), address) in SIGNERS.into_iter().zip(&self.addresses) {
            let address = match address.split_once('@') {
                Some((_, host)) => format!("noise://{}@{host}", self.peer_id(signer)?),
                None => address.clone(),
            };
            let layout = self.network.layout_mut();
            layout.set_signer(node, Some(address))?;
            if needs.keeps_validator_key() {
                layout.give_key_to(node)?;
            } else {
                layout.take_key_from(node)?;
            }
        }
        Ok(())
    }

    fn peer_id(&self, signer: &str) -> Result<String, ChaosError> {
        let examined = self.cluster.examine_signer(signer)?;
        match examined.split_once("noise://").and_then(|(_, after)| after.split_once('@')) {
            Some((peer_id, _)) => Ok(peer_id.to_owned()),
            None => Err(ChaosError::Other(format!("the doctor shows no peer ID: {examined}"))),
        }
    }

    /// The RPC client of a node that no fault affects.
    pub(super) fn observer(&self) -> Result<Rpc, ChaosError> {
        Ok(self.network.rpc(PLAIN_NODES[0])?)
    }

    /// The newest block. The commits before it are final.
    pub(super) fn height(&self) -> Result<u64, ChaosError> {
        Ok(self.observer()?.status()?.height)
    }

    /// Our validator's vote in a final commit.
    pub(super) fn vote(&self, height: u64) -> Result<Option<CommitVote>, ChaosError> {
        let address = &self.network.layout().identity.address;
        Ok(self.observer()?.commit(height)?.into_iter().find(|vote| vote.address == *address))
    }

    /// The heights whose commits lack our validator's vote.
    ///
    /// # Errors
    /// If a commit is not final.
    pub fn missed(&self, heights: Range<u64>) -> Result<Vec<u64>, ChaosError> {
        let mut missed = Vec::new();
        for height in heights {
            if self.vote(height)?.is_none() {
                missed.push(height);
            }
        }
        Ok(missed)
    }

    /// Whether one of these commits lacks the vote of a validator without Interlock.
    pub(super) fn others_missed(&self, heights: Range<u64>) -> Result<bool, ChaosError> {
        for height in heights {
            let absent =
                self.observer()?.commit(height)?.iter().filter(|vote| vote.address.is_empty()).count();
            if absent > usize::from(self.vote(height)?.is_none()) {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// All signatures of the signers so far, oldest first.
    pub(super) fn signatures(&mut self) -> Result<Vec<Entry>, ChaosError> {
        let mut all = Vec::new();
        for tap in &mut self.taps {
            all.extend_from_slice(tap.refresh()?);
        }
        all.sort_by_key(|entry| entry.time_unix_ns);
        Ok(all)
    }

    /// What `interlock status` reports, as lines to append to an error.
    pub(super) fn problems(&self) -> String {
        let status = match self.cluster.operate(&["status", "--output", "json"]) {
            Ok(printed) => json_of("status", Ok(printed)),
            Err(ClusterError::Command(error)) => json_of("status", Err(error)),
            Err(error) => Err(error.into()),
        };
        let status = status.unwrap_or_default();
        let problems = json::array(&status, "/problems").into_iter().flatten();
        let texts = problems.filter_map(|problem| problem["problem"].as_str());
        texts.fold(String::new(), |lines, text| lines + "\n`interlock status`: " + text)
    }

    pub(super) fn patience(&self) -> Duration {
        PATIENCE + self.block_time * PATIENCE_BLOCKS
    }

    /// Repeats `look` until it succeeds. Its error describes what is missing. No process may exit meanwhile.
    pub(super) fn wait<T>(
        &mut self,
        what: &str,
        mut look: impl FnMut(&mut Self) -> Result<T, ChaosError>,
    ) -> Result<T, ChaosError> {
        Ok(wait_until(what, self.patience(), || {
            if let Err(error) = self.must_run() {
                return Seen::Hopeless(error.to_string());
            }
            match look(self) {
                Ok(found) => Seen::Done(found),
                Err(missing) => {
                    std::thread::sleep(LOOK_EVERY);
                    Seen::Pending(missing.to_string())
                }
            }
        })?)
    }

    fn must_run(&mut self) -> Result<(), ChaosError> {
        self.network.must_run()?;
        Ok(self.cluster.must_run()?)
    }

    /// Returns the height after them.
    ///
    /// # Errors
    /// If they do not come.
    pub fn wait_for_blocks(&mut self, count: u64) -> Result<u64, ChaosError> {
        let wanted = self.height()? + count;
        self.wait(&format!("block {wanted}"), |world| {
            let height = world.height()?;
            require(height >= wanted, || format!("the chain is at {height}")).map(|()| height)
        })
    }

    /// Returns the first height from `first` on whose commit has our validator's vote.
    pub(super) fn wait_for_vote(&mut self, first: u64) -> Result<u64, ChaosError> {
        let mut next = first;
        self.wait(&format!("a commit with the vote of the key, from height {first} on"), |world| {
            while world.vote(next)?.is_none() {
                next += 1;
            }
            Ok(next)
        })
    }

    /// Starts what was killed, heals all links, and waits until everything is healthy.
    pub(super) fn recover(&mut self) -> Result<Healthy, ChaosError> {
        self.cluster.repair()?;
        self.network.start_stopped()?;
        self.quiet_until_height = self.height()? + QUIET_HEIGHTS;
        self.wait_until_healthy()
    }

    /// Waits for a complete cluster, a holder whose signatures reach the chain, and a ready standby.
    ///
    /// # Errors
    /// Names what is missing.
    pub fn wait_until_healthy(&mut self) -> Result<Healthy, ChaosError> {
        self.wait("a healthy validator", |world| world.look())
    }

    fn look(&self) -> Result<Healthy, ChaosError> {
        let height = self.height()?;
        require(height >= self.quiet_until_height, || format!("the chain stands at height {height}"))?;
        for name in GUARDED_NODES {
            let status = self.network.rpc(name)?.status()?;
            let is_current = !status.catching_up && status.height + LAG_HEIGHTS_MAX >= height;
            require(is_current, || {
                format!("{name} is at height {}, and the chain at {height}", status.height)
            })?;
        }
        require(self.vote(height - 1)?.is_some(), || {
            format!("commit {} lacks the vote of the key", height - 1)
        })?;

        let missing = |text: &str| ChaosError::Other(text.to_owned());
        let view = self.cluster.view()?;
        let leader =
            view.leader.filter(|_| view.is_whole()).ok_or_else(|| missing("a guard node is missing"))?;
        let is_complete = view.signers.len() >= self.cluster.signer_names().len();
        require(is_complete, || "a signer is not connected".to_owned())?;

        let key = self.cluster.key()?;
        let holder = key.holder.ok_or_else(|| missing("no signer holds the lease"))?;
        let standby = view.signers.iter().find(|signer| signer.healthy && signer.name != holder);
        let candidate = standby.ok_or_else(|| missing("no standby is ready"))?.name.clone();
        Ok(Healthy { holder, leader, height, candidate, epoch: key.epoch })
    }
}

/// As after `interlock setup`, the signer watches the chain, and freezes the key if a copy signs. So a wrong freeze
/// fails the run.
fn add_witness(config: &Path, layout: &Layout, node: &str) -> Result<(), ChaosError> {
    let own = layout.home(node)?.rpc.address();
    let far = layout.home(PLAIN_NODES[0])?.rpc.address();
    let mut text = std::fs::read_to_string(config).map_err(ChaosError::file(config))?;
    text += &format!("rpc_address = \"http://{own}\"\n\n");
    text += &format!("[key.witness]\nrpc_addresses = [\"http://{far}\"]\non_foreign = \"freeze\"\n");
    std::fs::write(config, text).map_err(ChaosError::file(config))
}
