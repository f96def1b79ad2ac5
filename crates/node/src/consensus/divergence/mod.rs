//! Continuously compares this node's state with that of its peers: the audit chain value at one log index.
//!
//! Each node asks all other members for their value at the index that it had applied at the last comparison. Then it
//! judges itself. If a majority of the voters has another value, this node has diverged and stops permanently. If no
//! value has a majority, all nodes stop, and serve no requests until a majority confirms their state. Invariant: a
//! missing answer proves nothing. Only answers count, only from members whose certificate, cluster and data were
//! checked, and only at the same log index.

mod ask;
mod judge;
mod peer_reports;

pub(crate) use ask::ChainAsker;
use interlock_core::AuditChain;
use interlock_disk::DiskError;
use interlock_host::try_blocking;
use interlock_store::{DivergenceMark, StateHandle, StoredMembership};
use judge::{Judgement, Values};
pub(crate) use peer_reports::PeerReports;
use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tokio::sync::watch;
use tracing::{debug, error, info};

/// Pause between two comparisons. Each compares the index that this node had applied at the comparison before, because
/// healthy peers have applied it by now.
const INTERVAL: Duration = Duration::from_millis(1000);
/// After this many rounds in a row with the result `Undecided`, the state of this node is unconfirmed and it stops.
const UNDECIDED_ROUNDS_MAX: u32 = 10;
/// Rounds between two alarms about the same peers.
const ALARM_ROUNDS: u32 = 30;

/// Why this node has stopped; empty while it runs. Clones share the text.
#[derive(Debug, Clone, Default)]
pub(crate) struct Finding {
    text: Arc<OnceLock<String>>,
    /// Becomes true when the mark is on disk, or when writing it has failed.
    marked: watch::Sender<bool>,
}

impl Finding {
    /// The reason, once there is one.
    pub(crate) fn get(&self) -> Option<&str> {
        self.text.get().map(String::as_str)
    }

    /// Waits until the mark is written. Before that, the process must not end.
    pub(crate) async fn marked(&self) {
        let mut marked = self.marked.subscribe();
        // This cannot fail: the sender lives as long as this handle.
        let _ = marked.wait_for(|marked| *marked).await;
    }
}

pub(crate) struct Comparison {
    node_id: u64,
    state: StateHandle,
    asker: ChainAsker,
    heard: PeerReports,
    mark: DivergenceMark,
    finding: Finding,
    /// Becomes true once the state of this node is confirmed, and stays true. Until then the node serves no requests.
    trusted: watch::Sender<bool>,
}

/// Connects the comparison with the rest of the node.
pub(crate) struct DivergenceHandle {
    pub(crate) heard: PeerReports,
    /// Becomes true once this node may serve requests.
    pub(crate) trusted: watch::Receiver<bool>,
    pub(crate) finding: Finding,
}

impl Comparison {
    pub(crate) fn new(
        node_id: u64,
        state: StateHandle,
        asker: ChainAsker,
        mark: DivergenceMark,
    ) -> (Self, DivergenceHandle) {
        let (trusted, may_serve) = watch::channel(mark.doubt().is_none());
        let (heard, finding) = (PeerReports::default(), Finding::default());
        let handle = DivergenceHandle { heard: heard.clone(), trusted: may_serve, finding: finding.clone() };
        (Self { node_id, state, asker, heard, mark, finding, trusted }, handle)
    }
}

/// One value to compare, and the values of other nodes.
struct Round {
    log_index: u64,
    chain: AuditChain,
    membership: StoredMembership,
    reports: BTreeMap<u64, AuditChain>,
}

/// What one comparison leaves for the next.
#[derive(Default)]
struct Progress {
    /// The log index that this node had applied at the last comparison.
    applied_before: Option<u64>,
    undecided_rounds: u32,
    rounds_since_alarm: Option<u32>,
}

/// Compares until this node must stop. Returns the reason.
pub(crate) async fn run(mut comparison: Comparison) -> String {
    if let Some(doubt) = comparison.mark.doubt() {
        error!(
            alarm = "state-divergence",
            doubt, "state unconfirmed: this node serves no requests until a majority confirms its state"
        );
    }
    let mut progress = Progress::default();
    loop {
        tokio::time::sleep(INTERVAL).await;
        let rounds = comparison.compare(&mut progress).await;
        let judged = rounds.iter().map(|round| (round.values(comparison.node_id).judge(), round));
        let Some((judgement, round)) = judged.max_by_key(|(judgement, _)| *judgement) else { continue };
        let values = || round.describe(comparison.node_id);
        progress.count(judgement);
        match judgement {
            Judgement::Agreed => {}
            Judgement::Contradicted => {
                let finding = format!("node diverged: {}", values());
                return comparison.stop(finding, DivergenceMark::stop).await;
            }
            Judgement::OthersDiffer | Judgement::Undecided
                if progress.undecided_rounds < UNDECIDED_ROUNDS_MAX =>
            {
                if progress.alarm_is_due() {
                    let values = values();
                    error!(alarm = "state-divergence", %values, "nodes of this cluster have different states");
                }
            }
            Judgement::OthersDiffer | Judgement::Undecided | Judgement::NoMajority => {
                let finding = format!("no majority: {}", values());
                return comparison.stop(finding, DivergenceMark::stop_in_doubt).await;
            }
        }
    }
}

impl Progress {
    fn count(&mut self, judgement: Judgement) {
        self.undecided_rounds = if judgement == Judgement::Undecided { self.undecided_rounds + 1 } else { 0 };
        self.rounds_since_alarm = self.rounds_since_alarm.map(|rounds| rounds + 1);
    }

    fn alarm_is_due(&mut self) -> bool {
        let due = self.rounds_since_alarm.is_none_or(|rounds| rounds >= ALARM_ROUNDS);
        if due {
            self.rounds_since_alarm = Some(0);
        }
        due
    }
}

impl Comparison {
    /// Asks all other members once. Returns the rounds to judge.
    async fn compare(&mut self, progress: &mut Progress) -> Vec<Round> {
        let (round, newest) = self.next_round(progress.applied_before);
        progress.applied_before = newest;
        let mut rounds = Vec::new();
        if let Some(mut round) = round {
            round.reports = self.ask_all(&round).await;
            if round.values(self.node_id).confirmed() {
                self.heard.settle(round.log_index);
                self.confirmed().await;
            }
            rounds.push(round);
        }
        rounds.extend(self.heard_rounds());
        rounds
    }

    /// Returns what to compare now, and the log index that this node has applied.
    fn next_round(&self, applied_before: Option<u64>) -> (Option<Round>, Option<u64>) {
        self.state.read(|applied| {
            let newest = applied.chains.newest().map(|(log_index, _)| log_index);
            let round = applied_before.and_then(|log_index| {
                let chain = applied.chains.at(log_index)?;
                let membership = applied.membership.clone();
                Some(Round { log_index, chain, membership, reports: BTreeMap::new() })
            });
            (round, newest)
        })
    }

    /// Rounds for reports that differ from this node's value, even if their sender has stopped since.
    fn heard_rounds(&self) -> Vec<Round> {
        let heard = self.heard.all();
        self.state.read(|applied| {
            let membership = &applied.membership;
            let differing = heard.into_iter().filter_map(|(log_index, mut reports)| {
                let chain = applied.chains.at(log_index)?;
                reports.retain(|id, _| *id != self.node_id && membership.membership().get_node(id).is_some());
                let differs = reports.values().any(|theirs| *theirs != chain);
                differs.then(|| Round { log_index, chain, membership: membership.clone(), reports })
            });
            differing.collect()
        })
    }

    async fn ask_all(&self, round: &Round) -> BTreeMap<u64, AuditChain> {
        self.asker.change_lane();
        let members = &round.membership;
        let others = members.nodes().filter(|(id, _)| **id != self.node_id);
        let asked = others.map(|(id, node)| async move {
            match self.asker.ask(*id, node, members, round.log_index, round.chain).await {
                Ok(chain) => chain.map(|chain| (*id, chain)),
                // The peer is down or behind. That proves nothing about any state.
                Err(status) => {
                    debug!(peer = id, %status, "no audit chain to compare");
                    None
                }
            }
        });
        futures::future::join_all(asked).await.into_iter().flatten().collect()
    }

    /// Call this when a majority has the same state. If the state was unconfirmed, it removes that mark from the disk,
    /// and the node serves again.
    async fn confirmed(&mut self) {
        if self.mark.doubt().is_none() {
            return;
        }
        let mut mark = self.mark.clone();
        match try_blocking(move || mark.confirmed().map(|()| mark)).await {
            Ok(mark) => {
                self.mark = mark;
                self.trusted.send_replace(true);
                info!("state confirmed by a majority: this node serves requests again");
            }
            Err(error) => error!(%error, "cannot remove the file that marks the state as unconfirmed"),
        }
    }

    async fn stop(
        self,
        finding: String,
        write_mark: impl FnOnce(&DivergenceMark, &str) -> Result<(), DiskError> + Send + 'static,
    ) -> String {
        error!(alarm = "state-divergence", %finding, "this node stops");
        // Set the text first. Then the store refuses everything, and its callers can read why.
        let _first = self.finding.text.set(finding.clone());
        let (mark, text) = (self.mark, finding.clone());
        match try_blocking(move || write_mark(&mark, &text)).await {
            Ok(()) => info!("divergence written to disk"),
            Err(error) => error!(%error, "divergence not written to disk: do not start this node again"),
        }
        self.finding.marked.send_replace(true);
        finding
    }
}

impl Round {
    fn values(&self, own_id: u64) -> Values<'_> {
        let configs = self.membership.membership().get_joint_config();
        Values { own_id, own: self.chain, reports: &self.reports, configs }
    }

    fn describe(&self, own_id: u64) -> String {
        let own = (own_id, self.chain);
        let all = std::iter::once(own).chain(self.reports.iter().map(|(id, chain)| (*id, *chain)));
        let values: Vec<String> = all.map(|(id, chain)| format!("node {id} has {chain}")).collect();
        format!("at log index {} {}", self.log_index, values.join(", "))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_undecided_rounds_in_a_row_count() {
        for other in [Judgement::Agreed, Judgement::OthersDiffer] {
            let mut progress = Progress::default();
            let counts =
                [Judgement::Undecided, Judgement::Undecided, other, Judgement::Undecided].map(|judgement| {
                    progress.count(judgement);
                    progress.undecided_rounds
                });
            assert_eq!(counts, [1, 2, 0, 1]);
        }
    }

    #[test]
    fn a_difference_is_logged_immediately_and_then_at_equal_intervals() {
        let mut progress = Progress::default();
        let is_due = |_: &u32| {
            progress.count(Judgement::OthersDiffer);
            progress.alarm_is_due()
        };
        let due: Vec<u32> = (0..3 * ALARM_ROUNDS).filter(is_due).collect();
        assert_eq!(due, [0, ALARM_ROUNDS, 2 * ALARM_ROUNDS]);
    }
}
