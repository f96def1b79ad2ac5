//! Connects the witness of a key ([`interlock_witness`]) to the guard cluster, the health of the key, and its requests.
//!
//! A request waits for the witness only while its key is starting. A hold refuses it at once.

use crate::config::{KeyConfig, LiveVotes, NodeConfig, OnForeign, WitnessConfig};
use crate::health::ChainHealth;
use crate::sign::LeasedSigner;
use interlock_client::{GetKeyError, unix_seconds};
use interlock_core::NodeName;
use interlock_core::cometbft::{Content, Timestamp};
use interlock_messages::BftMessage;
use interlock_privval::Address;
use interlock_proto::v1::{self, witness_request::Seen};
use interlock_witness::address::is_local;
use interlock_witness::{CatchUpTurns, Node, Notes, Start, Subject, is_routine};
use std::error::Error;
use std::io;
use std::sync::Arc;
use std::time::{Duration, SystemTime};
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout, timeout_at};

const REPORT_EVERY: Duration = Duration::from_secs(1);
/// So many reports in a row are left out if they have no news.
const SKIPS_MAX: u32 = 2;
/// How often blocks must be in the log.
const RECORD_EVERY: Duration = Duration::from_secs(30);
const CALL_TIMEOUT: Duration = Duration::from_secs(2);
const RETRY_AFTER: Duration = Duration::from_millis(200);
/// The least time between two log lines about failed reports.
const WARN_EVERY: Duration = Duration::from_secs(60);
/// The wait after the guard cluster has refused a report.
const REFUSED_PAUSE: Duration = Duration::from_secs(60);
/// The time for the last report. The return of the lease waits for it.
const LAST_CALL_TIMEOUT: Duration = Duration::from_millis(200);
/// A request waits this long for a first look at the chain. A validator node gives up after 3 to 5 s.
const LOOK_TIMEOUT: Duration = Duration::from_millis(2_500);

/// What the guard cluster did with a report.
enum Delivery {
    Judged,
    Refused,
}

/// The last report that arrived.
struct JudgedReport {
    report: v1::ChainReport,
    leader: Option<u64>,
    /// Reports that were left out since.
    skips: u32,
}

/// Cheap to clone.
#[derive(Debug, Clone)]
pub(super) struct Witness {
    signer: Arc<LeasedSigner>,
    /// `None`: the key has no `[key.witness]`.
    config: Option<Arc<WitnessConfig>>,
    notes: watch::Sender<Notes>,
}

impl Witness {
    /// The witness, and its task. `None`: the key has no RPC address, and no setting that needs one.
    pub(super) fn new(
        key: &KeyConfig,
        signer: &Arc<LeasedSigner>,
        turns: CatchUpTurns,
        mut stop: watch::Receiver<bool>,
    ) -> Option<(Self, impl Future<Output = ()> + use<>)> {
        let config = key.witness.clone().unwrap_or_default();
        let node = |name, address: &String, only_commits| Node {
            name,
            address: address.clone(),
            is_far: false,
            is_local: false,
            only_commits,
            credentials_file: config.credentials_file.clone(),
        };
        let own = key.nodes.iter().filter_map(|own| {
            let only_commits = config.live_votes == LiveVotes::None;
            let watched = node(own.name.to_string(), own.rpc_address.as_ref()?, only_commits);
            Some(Node { is_local: is_on_this_host(own), ..watched })
        });
        let mut nodes: Vec<Node> = own.collect();
        let own_count = nodes.len();
        for (number, address) in (1..).zip(&config.rpc_addresses) {
            let far = node(format!("rpc_addresses {number}"), address, config.live_votes != LiveVotes::All);
            nodes.push(Node { is_far: true, ..far });
        }
        let is_wanted =
            !nodes.is_empty() || config.on_foreign == Some(OnForeign::Freeze) && !key.nodes.is_empty();

        let public = *signer.key.public_key();
        let subject = Subject {
            name: key.name.to_string(),
            chain_id: key.chain_id.clone(),
            address: public.address().filter(|_| is_wanted)?,
            verify: Box::new(move |bytes, signature| public.verify(bytes, signature)),
        };
        let notes = watch::Sender::new(Notes::new(nodes.len(), config.wait_blocks));
        let witness = Self { signer: Arc::clone(signer), config: key.witness.clone().map(Arc::new), notes };
        let running = witness.clone();
        let task = async move {
            let _followers = interlock_witness::watch(subject, nodes, &running.notes, &turns);
            tokio::select! {
                () = running.show_chain(own_count) => {}
                () = running.keep_reporting() => {}
                () = super::stopped(&mut stop) => {}
            }
            if let Err(error) = running.send(&running.report(true), LAST_CALL_TIMEOUT).await {
                tracing::info!(key = %running.signer.name, "last report of the witness failed: {error}");
            }
        };
        Some((witness, task))
    }

    /// Whether a request may go to the guard cluster.
    ///
    /// The key may have been unfrozen a moment ago. So a key that looks stopped passes only if it could begin.
    pub(super) async fn start(&self, height: u64) -> Start {
        self.note_approved();
        self.note_quietly(|notes| notes.add_request(height, unix_seconds(SystemTime::now())));
        let is_stopped = self.signer.view.borrow().as_ref().is_some_and(|view| !view.active);

        // A hold ends automatically, so a node may repeat its request.
        if let Some(reason) = self.notes.borrow().hold_reason(Instant::now()) {
            return if is_stopped { Start::Stopped } else { Start::Undecided(reason) };
        }
        if self.notes.borrow().may_have_missed_start() {
            return Start::Undecided(
                "another process has signed, and the guard cluster has not answered".to_owned(),
            );
        }
        if self.notes.borrow().has_started() {
            return Start::Now;
        }
        if is_stopped {
            return if self.notes.borrow().start() == Start::Now { Start::Now } else { Start::Stopped };
        }

        let mut notes = self.notes.subscribe();
        let decided = notes.wait_for(|notes| !matches!(notes.start(), Start::Undecided(_)));
        if timeout(LOOK_TIMEOUT, decided).await.is_err() {
            self.note_quietly(Notes::give_up_look);
        }
        let start = self.notes.borrow().start();
        if start == Start::Now {
            self.notes.send_modify(Notes::begin);
        }
        start
    }

    pub(super) fn is_essential(&self) -> bool {
        self.notes.borrow().is_essential()
    }

    pub(super) fn reads_far_node(&self) -> bool {
        self.notes.borrow().reads_far_node()
    }

    fn note_approved(&self) {
        let approved = self.signer.view.borrow().as_ref().and_then(|view| view.approved);
        self.note_quietly(|notes| notes.add_approved(approved.map_or(0, |position| position.height)));
    }

    /// A node with a remote signer listens for it all the time, also while it starts or has another one.
    pub(super) fn dialed(&self, node: &NodeName, error: Option<&(dyn Error + 'static)>) {
        let mut causes = std::iter::successors(error, |&error| error.source());
        let kind = causes.find_map(|cause| Some(cause.downcast_ref::<io::Error>()?.kind()));
        let is_closed = matches!(kind, Some(io::ErrorKind::ConnectionRefused | io::ErrorKind::NotFound));
        self.notes.send_if_modified(|notes| {
            notes.dialed(node.as_str(), is_closed, Instant::now());
            notes.is_urgent()
        });
    }

    /// For what can wait until the next report. It wakes no task.
    fn note_quietly(&self, change: impl FnOnce(&mut Notes)) {
        self.notes.send_if_modified(|notes| {
            change(notes);
            false
        });
    }

    /// Notes a signature that is about to leave this signer.
    pub(super) fn signed(&self, message: &BftMessage, timestamp: Timestamp) {
        if let BftMessage::Vote(vote) = message {
            let content = Content { payload: vote.cometbft_intent().payload, timestamp };
            self.notes.send_modify(|notes| notes.add_own(vote.position(), content));
        }
    }

    /// Gives the sessions the state of the validator nodes, and a copy. A node that does not answer is unknown, never
    /// "caught up".
    async fn show_chain(&self, own_count: usize) {
        let (mut notes, mut shown) = (self.notes.subscribe(), ChainHealth::default());
        let mut shown_copy = None;
        loop {
            let heads: Vec<(u64, bool)> =
                notes.borrow_and_update().heads(own_count, Instant::now()).collect();
            let health = combined(&heads);
            if std::mem::replace(&mut shown, health) != health {
                self.signer.health.chain(health);
            }

            let copy = notes.borrow().copy();
            if std::mem::replace(&mut shown_copy, copy) != copy {
                self.signer.health.reporter.change_key(self.signer.key.id(), |report| report.copy = copy);
            }
            drop(timeout(REPORT_EVERY, notes.changed()).await);
        }
    }

    async fn keep_reporting(&self) {
        let (mut notes, mut recorded_at) = (self.notes.subscribe(), Instant::now());
        let mut warn_at = Instant::now();
        let mut last: Option<JudgedReport> = None;
        loop {
            let (began, record) = (Instant::now(), recorded_at.elapsed() >= RECORD_EVERY);
            let (report, leader) = (self.report(record), self.signer.guard.presumed_leader());
            if let Some(last) = last.as_mut().filter(|last| self.can_skip(&report, last)) {
                last.skips += 1;
                drop(timeout_at(began + REPORT_EVERY, notes.wait_for(Notes::is_urgent)).await);
                continue;
            }

            last = None;
            match self.send(&report, CALL_TIMEOUT).await {
                Err(error) => {
                    if began >= warn_at {
                        warn_at = began + WARN_EVERY;
                        tracing::warn!(
                            key = %self.signer.name,
                            "report of the witness failed, so it cannot stop a copy of the key; retrying: {error}"
                        );
                    }
                    sleep(RETRY_AFTER).await;
                }
                Ok(Delivery::Refused) => sleep(REFUSED_PAUSE).await,
                Ok(Delivery::Judged) => {
                    last = Some(JudgedReport { report, leader, skips: 0 });
                    recorded_at = if record { began } else { recorded_at };
                    drop(timeout_at(began + REPORT_EVERY, notes.wait_for(Notes::is_urgent)).await);
                }
            }
        }
    }

    /// A new leader needs the report, and a key that is stopped, held or starting needs the answer.
    fn can_skip(&self, report: &v1::ChainReport, last: &JudgedReport) -> bool {
        let is_active = self.signer.view.borrow().as_ref().is_some_and(|view| view.active);
        is_active
            && self.notes.borrow().has_started()
            && self.notes.borrow().hold_reason(Instant::now()).is_none()
            && last.skips < SKIPS_MAX
            && last.leader == self.signer.guard.presumed_leader()
            && is_routine(report, &last.report)
    }

    fn report(&self, record: bool) -> v1::ChainReport {
        let mut report = v1::ChainReport::default();
        self.note_approved();
        self.note_quietly(|notes| report = notes.report(record));
        report.key_id = self.signer.key.id().0.to_vec();
        let on_foreign = self.config.as_ref().and_then(|config| config.on_foreign);
        report.freeze = on_foreign == Some(OnForeign::Freeze);
        report.uses_default = on_foreign.is_none();
        // A key can sign without the RPC of a node. So it is blind only if it has a configured witness and a node.
        if self.config.is_none() || report.nodes.is_empty() {
            report.blind_by_default = report.blind.take();
        }
        report
    }

    /// After an error, the next report has the same votes again.
    async fn send(&self, report: &v1::ChainReport, limit: Duration) -> Result<Delivery, GetKeyError> {
        let request = v1::WitnessRequest { seen: Some(Seen::Chain(report.clone())), ..Default::default() };
        let (answer, delivery) = match self.signer.guard.witness(request, Instant::now() + limit).await {
            Ok(Some(answer)) => (Some(answer), Ok(Delivery::Judged)),
            Ok(None) => {
                tracing::warn!(
                    key = %self.signer.name,
                    "no witness: the guard cluster refuses the reports; register this signer for the key"
                );
                (Some(v1::WitnessResponse::default()), Ok(Delivery::Refused))
            }
            Err(error) => (None, Err(error)),
        };
        self.notes.send_modify(|notes| {
            notes.answered(report, answer.as_ref());
            notes.follow_hold(answer.as_ref(), Instant::now());
        });
        delivery
    }
}

/// A remote address can balance over several nodes, or lie behind a firewall. Then a closed port proves nothing.
fn is_on_this_host(node: &NodeConfig) -> bool {
    let is_dialed_here = match &node.address {
        Address::Tcp { host, port, .. } | Address::Noise { host, port, .. } => {
            let host = if host.contains(':') { format!("[{host}]") } else { host.clone() };
            is_local(&format!("http://{host}:{port}"))
        }
        Address::Unix { .. } => true,
    };
    is_dialed_here && node.rpc_address.as_deref().is_some_and(is_local)
}

/// Combines the height of each node, and whether it is catching up. If no state is known, the result says nothing.
fn combined(heads: &[(u64, bool)]) -> ChainHealth {
    ChainHealth {
        catching_up: !heads.is_empty() && heads.iter().all(|(_, catching_up)| *catching_up),
        height: heads.iter().map(|(height, _)| *height).max(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_is_on_this_host_only_if_both_of_its_addresses_are() {
        for (address, rpc_address, expected) in [
            ("tcp://127.0.0.1:1", "http://localhost:2", true),
            ("tcp://[::1]:1", "http://[::1]:2", true),
            ("tcp://0.0.0.0:1", "http://0.0.0.0:2", true),
            ("unix:///node", "http://127.0.0.1:2", true),
            ("unix:///node", "https://rpc.example.org", false),
            ("tcp://127.0.0.1:1", "http://192.0.2.1:2", false),
            ("tcp://192.0.2.1:1", "http://127.0.0.1:2", false),
        ] {
            let text = format!("name = 'a'\naddress = '{address}'\nrpc_address = '{rpc_address}'");
            assert_eq!(is_on_this_host(&toml::from_str(&text).unwrap()), expected, "{text}");
        }
    }

    #[test]
    fn one_node_that_keeps_up_is_enough_and_silence_says_nothing() {
        let health = |catching_up, height| ChainHealth { catching_up, height };
        assert_eq!(combined(&[]), health(false, None));
        assert_eq!(combined(&[(5, true)]), health(true, Some(5)));
        assert_eq!(combined(&[(5, true), (9, false)]), health(false, Some(9)));
        assert_eq!(combined(&[(5, true), (9, true)]), health(true, Some(9)));
        assert_eq!(combined(&[(9, false), (5, true)]), health(false, Some(9)));
    }
}
