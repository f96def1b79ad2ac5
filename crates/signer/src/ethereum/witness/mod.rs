//! The witness of Ethereum keys. Once in each epoch, it asks beacon nodes for the standing of each validator, and
//! which were live.
//!
//! The leader compares the live keys with its approvals. One beacon node can cause an alarm, and can make a key wait
//! that has not begun to sign. A freeze needs two nodes that both show an attestation, or a slashing. By default, a
//! slashing freezes nothing: the key may be in use, and the answers have no signatures.
//!
//! Only a sound node can end a wait, or add to the account: see [`beacon::Condition`].

mod account;
mod beacon;
pub mod fuzzing;
mod last_approval;
mod look;
mod poll;
mod start;
mod streaks;
mod validator;
mod wait;

pub(super) use beacon::{Beacon, Forks};
pub(super) use last_approval::LastApproval;

use super::keys::Keys;
use crate::config::{BeaconWitnessConfig, OnForeign};
use account::{Accountant, Roster};
use beacon::{Condition, PublicKeys};
use futures::stream::FuturesUnordered;
use futures::{FutureExt as _, StreamExt as _};
use interlock_client::unix_seconds;
use interlock_core::KeyId;
use interlock_health::Standing;
use interlock_host::Mutex;
use interlock_messages::ethereum::{EthereumEpoch, ForkDate, Network, Slot};
use interlock_proto::v1::witness_request::Seen;
use interlock_proto::{WITNESSED_MAX, v1, validator_standing_to_wire};
use look::Looks;
use start::Sighting;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::{Duration, SystemTime};
use streaks::Streaks;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};
use validator::most_shown;
use wait::Progress;

/// Pause between two looks at the clock.
const TICK: Duration = Duration::from_millis(250);
/// Pause between two requests for the time of slot 0.
const GENESIS_AGAIN: Duration = Duration::from_secs(5);
const LEADER_TIMEOUT: Duration = Duration::from_secs(30);
/// Single epochs can fail: Lodestar has no rewards if the next epoch ends without a block.
const UNREAD_EPOCHS_MAX: usize = 3;

const BLIND: &str = "its witness can use no beacon node, so it may miss a copy and ends no wait: see its log";

#[derive(Debug)]
pub(super) struct Witness {
    keys: Arc<Keys>,
    config: BeaconWitnessConfig,
    streaks: Mutex<Streaks>,
    sightings: Mutex<BTreeMap<KeyId, Sighting>>,
    /// Each is valid while the guard nodes describe its key with this log index.
    progress: Mutex<BTreeMap<KeyId, (Option<u64>, Progress)>>,
    looks: Looks,
    /// The first round has ended, or cannot begin.
    has_looked: AtomicBool,
    /// `None`: the time of slot 0 is not known yet.
    timed_network: watch::Sender<Option<Network>>,
    pub(super) last_approval: LastApproval,
    /// Sound beacon nodes that answered about the newest epoch.
    answering: AtomicUsize,
    /// The newest epochs in a row whose duties no node has given, or no second node has confirmed.
    unread_epochs: AtomicUsize,
}

impl Witness {
    /// `schedule` has the epoch of the fork that counts now.
    pub(super) fn start(
        keys: &Arc<Keys>,
        config: BeaconWitnessConfig,
        schedule: watch::Receiver<Network>,
        last_approval: LastApproval,
        tasks: &mut JoinSet<()>,
    ) -> Result<Arc<Self>, String> {
        let connect = || config.beacon_nodes.iter().map(|url| Beacon::new(url)).collect::<Result<_, _>>();
        let nodes = connect()?;
        let look_nodes = connect()?;
        let (looks, questions) = Looks::new();
        let witness = Arc::new(Self {
            keys: Arc::clone(keys),
            config,
            streaks: Mutex::default(),
            sightings: Mutex::default(),
            progress: Mutex::default(),
            looks,
            has_looked: AtomicBool::new(false),
            timed_network: watch::Sender::new(None),
            last_approval,
            answering: AtomicUsize::new(0),
            unread_epochs: AtomicUsize::new(0),
        });
        let (rosters, receiver) = watch::channel(None);
        if witness.config.uptime != Some(false) {
            tasks.spawn(Accountant::new(&witness.config.beacon_nodes)?.run(Arc::clone(&witness), receiver));
        }
        tasks.spawn(Arc::clone(&witness).run(nodes, schedule, rosters));
        tasks.spawn(look::run(
            Arc::clone(&witness),
            look_nodes,
            questions,
            witness.timed_network.subscribe(),
        ));
        let saver = Arc::clone(&witness);
        tasks.spawn(async move { saver.last_approval.keep_saving().await });
        Ok(witness)
    }

    pub(super) fn answering(&self) -> usize {
        self.answering.load(Ordering::Relaxed)
    }

    async fn run(
        self: Arc<Self>,
        mut nodes: Vec<Beacon>,
        schedule: watch::Receiver<Network>,
        rosters: watch::Sender<Option<Arc<Roster>>>,
    ) {
        let failed = || {
            self.set_error(Some(BLIND));
            self.has_looked.store(true, Ordering::Release);
        };
        let network = with_time(self.keys.shared_signer.network.clone(), &nodes, failed).await;
        self.timed_network.send_replace(Some(network.clone()));
        let mut checked = None;
        loop {
            let ended = ended_epoch(&network);
            // In the first epoch of a network, no round can begin.
            self.has_looked.fetch_or(ended.is_none(), Ordering::Release);
            if let Some(epoch) = ended.filter(|_| ended != checked) {
                let is_first = std::mem::replace(&mut checked, ended).is_none();
                let keys =
                    self.keys.key_map().iter().map(|(key, it)| (it.shared.key.id(), key.clone())).collect();
                let network = match schedule.borrow().gloas() {
                    ForkDate::Epoch(fork) => network.clone().with_gloas_epoch(fork),
                    ForkDate::Provisional(_) | ForkDate::Open => network.clone(),
                };
                self.observe(&network, epoch, &keys, &mut nodes).await;
                // Only epochs after an unfreeze count. A new process does not know when that was.
                self.streaks.lock().forget_live(|key| is_first || !self.keys.standing.is_active(key));
                if let Err(error) = self.report(&network, epoch.saturating_sub(1), &nodes).await {
                    tracing::warn!("witness: cannot compare epoch {epoch} with the approvals: {error}");
                    // Our own signers may have signed aggregates, but no attestations.
                    self.streaks.lock().forget_live(|_| true);
                }
                match self.report_standings(Roster::new(&network, epoch, &keys, &nodes), &nodes).await {
                    Ok(roster) => drop(rosters.send_replace(roster.map(Arc::new))),
                    Err(error) => tracing::warn!("witness: cannot report the standings: {error}"),
                }
                let error = self.find_error(epoch.saturating_sub(1), &nodes).await;
                self.set_error(error.or(describe_skipped(&nodes).as_deref()));
            }
            sleep(TICK).await;
        }
    }

    /// Tries the request that a freeze needs, before it is needed.
    async fn find_error(&self, epoch: u64, nodes: &[Beacon]) -> Option<&'static str> {
        if self.answering() == 0 {
            return Some(BLIND);
        }
        let owing =
            nodes.iter().flat_map(|node| node.validators.iter()).find(|(_, it)| it.must_attest(epoch));
        if let Some((key, _)) = owing.filter(|_| self.config.on_foreign == Some(OnForeign::Freeze)) {
            let mut able = 0;
            for node in nodes.iter().filter(|node| node.validators.contains_key(key)) {
                able += usize::from(node.attested(epoch, &[*key]).await.is_ok());
            }
            if able < 2 {
                return Some(
                    "its witness cannot freeze a key: fewer than two beacon nodes give attestation rewards",
                );
            }
        }
        (self.unread_epochs.load(Ordering::Relaxed) >= UNREAD_EPOCHS_MAX).then_some(
            "too few beacon nodes give the duties, or they disagree, so the uptime is unknown or unchecked: see its log",
        )
    }

    fn set_error(&self, error: Option<&str>) {
        let error = error.map(str::to_owned);
        self.keys
            .standing
            .reporter
            .change(|report| std::mem::replace(&mut report.witness_error, error) != report.witness_error);
    }

    async fn observe(&self, network: &Network, epoch: u64, keys: &PublicKeys, nodes: &mut [Beacon]) {
        let mut answers = Vec::new();
        let mut answering = 0;
        for (node, number) in nodes.iter_mut().zip(1..) {
            let liveness = match node.read_validators(network, epoch, keys).await {
                Ok(()) => node.liveness(network, epoch, keys).await,
                Err(error) => Err(error),
            };
            node.skipped_epochs = if node.is_sound && liveness.is_ok() { 0 } else { node.skipped_epochs + 1 };
            match liveness {
                Ok(answer) => {
                    self.looks.record_answer(number);
                    self.add_sightings(epoch, number, &answer);
                    answers.push(answer);
                    answering += usize::from(node.is_sound);
                }
                Err(error) => {
                    tracing::warn!("witness: no liveness of epoch {epoch} from {}: {error}", node.client)
                }
            }
        }
        self.answering.store(answering, Ordering::Relaxed);
        self.streaks.lock().add(epoch, answers.iter());
        self.has_looked.store(true, Ordering::Release);
    }

    /// `None`: no standing is known, or the guard cluster keeps no account of epochs.
    async fn report_standings(&self, mut roster: Roster, nodes: &[Beacon]) -> Result<Option<Roster>, String> {
        let present = roster.ended_epoch.saturating_add(1);
        let mut standings = Vec::new();
        for &key in &roster.keys {
            let Some(standing) = standing_of(key, nodes, present) else { continue };
            standings.push(v1::ValidatorStanding {
                key_id: key.0.to_vec(),
                standing: validator_standing_to_wire(standing),
                freeze: self.config.on_foreign == Some(OnForeign::Freeze) && showing_slashed(key, nodes) >= 2,
            });
        }

        let mut keeps_epochs = false;
        for some in standings.chunks(WITNESSED_MAX) {
            let report = v1::StandingReport { validators: some.to_vec() };
            let Some(answer) = self.call(Seen::Standings(report)).await? else { return Ok(None) };
            keeps_epochs = answer.keeps_epochs;
            roster.next_epoch = roster.next_epoch.into_iter().chain(answer.next_epoch).min();
        }
        Ok(keeps_epochs.then_some(roster))
    }

    /// Lets the leader judge the keys that were live in `epoch` and in the next one.
    async fn report(&self, network: &Network, epoch: u64, nodes: &[Beacon]) -> Result<(), String> {
        let live = self.streaks.lock().live_twice();
        let mut unexplained = Vec::new();
        // A frozen key may have moved to another signer on purpose.
        for key in live.into_iter().filter(|key| self.keys.standing.is_active(*key)) {
            let Some(watermark) = self.keys.shared_signer.watermarks.get(key) else { continue };
            if watermark.lock().await.newest().attestation.is_none_or(|newest| newest.target_epoch < epoch) {
                unexplained.push(key);
            }
        }
        let Slot(first_slot) = network.first_slot_of(EthereumEpoch(epoch));
        let mut report = v1::LiveReport { epoch, first_slot, ..v1::LiveReport::default() };
        let foreign = self.send(&report, &unexplained).await?;
        let Some(example) = foreign.first() else { return Ok(()) };
        tracing::error!(
            "witness: {} keys were live in epoch {epoch} without an approval, such as {example}",
            foreign.len()
        );
        if self.config.on_foreign != Some(OnForeign::Alarm) && nodes.len() >= 2 {
            report.freeze = true;
            let frozen =
                BTreeSet::from_iter(self.send(&report, &attested_twice(nodes, epoch, &foreign).await).await?);
            self.streaks.lock().forget_live(|key| frozen.contains(&key));
        }
        Ok(())
    }

    /// Returns the keys for which nothing was approved. Without keys, the call still shows whether the cluster works.
    async fn send(&self, report: &v1::LiveReport, keys: &[KeyId]) -> Result<Vec<KeyId>, String> {
        let mut foreign = Vec::new();
        for some in keys.chunks(WITNESSED_MAX).chain(keys.is_empty().then_some(keys)) {
            let key_ids = some.iter().map(|key| key.0.to_vec()).collect();
            let answer = self.call(Seen::Live(v1::LiveReport { key_ids, ..report.clone() })).await?;
            let answer = answer.ok_or("the leader refuses the report: read the log of this signer")?;
            foreign.extend(answer.foreign_key_ids.iter().filter_map(|id| interlock_proto::key_id(id).ok()));
        }
        Ok(foreign)
    }

    /// `None`: the leader refuses the report.
    async fn call(&self, seen: Seen) -> Result<Option<v1::WitnessResponse>, String> {
        let request = v1::WitnessRequest { seen: Some(seen), ..v1::WitnessRequest::default() };
        let answer = self.keys.shared_signer.guard.witness(request, Instant::now() + LEADER_TIMEOUT).await;
        answer.map_err(|error| error.to_string())
    }
}

/// Checks that a node could end a wait and show a copy. It needs no key, so it can run before a move.
pub(crate) async fn check_beacon_node(url: &str, network: &Network) -> Result<(), String> {
    let node = Beacon::new(url)?;
    let network = network.clone().with_genesis_time(node.genesis_time(network).await?);
    let epoch = ended_epoch(&network).ok_or("no epoch of its network has ended")?;
    if let Condition::Doubtful(reason) = node.condition(&network, epoch).await? {
        return Err(reason);
    }
    node.check_tracking(&network, epoch).await
}

/// While a node is skipped, another one can write the account alone.
fn describe_skipped(nodes: &[Beacon]) -> Option<String> {
    let number = 1 + nodes.iter().position(|node| node.skipped_epochs >= UNREAD_EPOCHS_MAX)?;
    Some(format!("its witness skips beacon node {number}, so fewer nodes check the reports: see its log"))
}

/// Any node can show a slashing, also a doubtful one. `None`: no node does, and no node is sound.
fn standing_of(key: KeyId, nodes: &[Beacon], epoch: u64) -> Option<Standing> {
    if showing_slashed(key, nodes) > 0 {
        return Some(Standing::Slashed);
    }
    let sound = nodes.iter().filter(|node| node.is_sound);
    most_shown(&Vec::from_iter(sound.map(|node| node.validators.get(&key).copied())), epoch)
}

fn showing_slashed(key: KeyId, nodes: &[Beacon]) -> usize {
    nodes.iter().filter(|node| node.validators.get(&key).is_some_and(|it| it.is_slashed)).count()
}

/// The keys whose attestation two nodes show on the chain.
async fn attested_twice(nodes: &[Beacon], epoch: u64, keys: &[KeyId]) -> Vec<KeyId> {
    let mut attested = Vec::new();
    for node in nodes {
        match node.attested(epoch, keys).await {
            Ok(found) => attested.extend(found),
            Err(error) => {
                tracing::warn!("witness: no rewards of epoch {epoch} from {}: {error}", node.client)
            }
        }
    }
    attested.sort_unstable();
    attested.chunk_by(KeyId::eq).filter(|same| same.len() >= 2).map(|same| same[0]).collect()
}

/// The file of a custom network lacks the time of slot 0, so a beacon node must report it.
///
/// `failed` lets keys begin without a look, so it is called only if each node has failed.
async fn with_time(network: Network, nodes: &[Beacon], failed: impl Fn()) -> Network {
    while network.time_of(EthereumEpoch::GENESIS).is_none() {
        let ask = |node| Beacon::genesis_time(node, &network).map(move |answer| (node, answer));
        let mut answers: FuturesUnordered<_> = nodes.iter().map(ask).collect();
        while let Some((node, answer)) = answers.next().await {
            match answer {
                Ok(time) => return network.clone().with_genesis_time(time),
                Err(error) => tracing::warn!("witness: no genesis time from {}: {error}", node.client),
            }
        }

        failed();
        sleep(GENESIS_AGAIN).await;
    }
    network
}

/// The newest epoch that has ended, and whose last attestations had time to arrive: two slots on mainnet.
fn ended_epoch(network: &Network) -> Option<u64> {
    let slot = network.slot_at(u64::try_from(unix_seconds(SystemTime::now())).ok()?)?;
    let arrived = Slot(slot.0.checked_sub(network.slots_per_epoch() / 16)?);
    network.epoch_of(arrived).0.checked_sub(1)
}
