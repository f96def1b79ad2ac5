//! Follows one node: its status every second, each commit, its votes, and old commits. No part waits for another.

use crate::commits::CommitReader;
use crate::notes::{LOOK_BACK, NodeHead, Notes};
use crate::rpc::{CometNode, block_time, check_age, earliest_height, status_of};
use crate::slashing::{Application, QueryError};
use crate::stream::{connect, read_socket};
use crate::wire::JsonVote;
use crate::{CatchUpTurns, Node, Subject, credentials};
use interlock_proto::WITNESSED_MAX;
use interlock_proto::v1::{Downtime, Standing};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{OwnedSemaphorePermit, watch};
use tokio::time::{Instant, MissedTickBehavior, interval, sleep_until};

const STATUS_EVERY: Duration = Duration::from_secs(1);
/// A node that has reached its rate limit is asked less often for this long. That leaves the requests for the commits.
const LIMIT_LASTS: Duration = Duration::from_secs(600);
const LIMITED_STATUS_EVERY: Duration = Duration::from_secs(5);
const LIMITS_EVERY: Duration = Duration::from_secs(600);
const LIMITS_AGAIN: Duration = Duration::from_secs(10);
const COUNTER_EVERY: Duration = Duration::from_secs(30);
const REDIAL_MAX: Duration = Duration::from_secs(30);
/// The least time between two dials. So a connection that has lasted is replaced at once.
const REDIAL: Duration = Duration::from_secs(5);
/// Most commits that are read after one status, the newest first.
const COMMITS_AT_ONCE: usize = 16;
/// The same for the gaps of the event trail.
const GAP_COMMITS_AT_ONCE: usize = 32;
/// After this many errors, a height is left as a gap.
const ATTEMPTS: u8 = 3;

struct Follower {
    subject: Arc<Subject>,
    notes: watch::Sender<Notes>,
    index: usize,
    settings: Node,
    node: CometNode,
}

/// How far the commits of the node are read.
#[derive(Default)]
struct Progress {
    /// The height of the node when it was first read. Later commits are new.
    first: Option<u64>,
    next: Option<u64>,
    /// The heights to read, each with its number of errors.
    open: BTreeMap<u64, u8>,
    /// It lasts until the next status, so the number of turns limits the commits in a second.
    turn: Option<OwnedSemaphorePermit>,
    limits: Option<Downtime>,
    /// A block was missed after the counter was read.
    has_missed: bool,
    /// When each query is due.
    power_at: Option<Instant>,
    limits_at: Option<Instant>,
    counter_at: Option<Instant>,
}

pub(crate) async fn run(
    subject: Arc<Subject>,
    notes: watch::Sender<Notes>,
    index: usize,
    settings: Node,
    turns: CatchUpTurns,
) {
    let node = match CometNode::at(&settings.address) {
        Ok(node) => node,
        Err(problem) => {
            tracing::warn!(key = %subject.name, node = %settings.name, "cannot read the height of the validator node: {problem}");
            return notes.send_modify(|notes| notes.nodes[index].head = Err(problem));
        }
    };
    let (follower, heads) = (Follower { subject, notes, index, settings, node }, watch::Sender::new(None));
    tokio::join!(
        follower.follow_status(&heads),
        follower.follow_commits(heads.subscribe(), &turns),
        follower.fill_gaps(heads.subscribe(), &turns),
        follower.follow_votes(heads.subscribe())
    );
}

impl Follower {
    /// `heads` gets the status of a node on the right chain that has caught up.
    async fn follow_status(&self, heads: &watch::Sender<Option<NodeHead>>) {
        let (mut ticks, mut has_warned) = (interval(STATUS_EVERY), false);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut credentials = self.load_credentials().await;
        loop {
            ticks.tick().await;
            if has_warned {
                credentials = self.load_credentials().await;
            }
            // A node that needs no credentials is read even if their file is wrong.
            let head = self.head().await.map_err(|problem| match &credentials {
                Ok(()) => problem,
                Err(wrong) => format!("{problem}; {wrong}"),
            });
            if head.is_ok() && self.node.was_limited(LIMIT_LASTS) {
                ticks.reset_after(LIMITED_STATUS_EVERY);
            }
            if let (Err(problem), false) = (&head, std::mem::replace(&mut has_warned, head.is_err())) {
                let (key, node) = (&self.subject.name, &self.settings.name);
                tracing::warn!(%key, %node, "cannot read the height of the validator node: {problem}");
            }
            heads.send_replace(head.clone().ok().filter(|head| !head.catching_up));
            self.notes.send_modify(|notes| notes.set_head(self.index, head));
        }
    }

    async fn head(&self) -> Result<NodeHead, String> {
        let asked_at = Instant::now();
        let body = self.node.get("/status").await?;
        let status = status_of(&body)?;
        if status.head.chain_id != self.subject.chain_id.as_str() {
            return Err(format!("it belongs to chain {:?}", status.head.chain_id));
        }
        Ok(NodeHead {
            height: status.head.height,
            earliest: earliest_height(&body),
            catching_up: status.catching_up,
            looks_old: block_time(&body).and_then(check_age).is_err(),
            names_key: body
                .pointer("/result/validator_info/address")
                .is_some_and(|it| *it == hex::encode_upper(self.subject.address)),
            asked_at,
        })
    }

    /// After an error, the file is read again: an operator may have changed the password.
    async fn load_credentials(&self) -> Result<(), String> {
        let Some(file) = self.settings.credentials_file.clone() else { return Ok(()) };
        let server = self.node.to_string();
        let headers = interlock_host::blocking(move || credentials::read(&file, &server)).await;
        *self.node.headers.lock() = headers.map_err(|error| error.to_string())??;
        Ok(())
    }

    async fn follow_votes(&self, mut heads: watch::Receiver<Option<NodeHead>>) {
        let (address, mut has_logged) = (hex::encode_upper(self.subject.address), false);
        let set = |votes| self.notes.send_modify(|notes| notes.nodes[self.index].votes = Some(votes));
        let mut pause = REDIAL;

        while !self.settings.only_commits && heads.wait_for(Option::is_some).await.is_ok() {
            let dialed_at = Instant::now();
            let ended = async {
                let socket = connect(&self.node).await?;
                set(Ok(()));
                let note = |vote: JsonVote| {
                    let vote = vote.verify(&self.subject, false)?;
                    self.notes.send_modify(|notes| notes.add_vote(vote));
                    Ok(())
                };
                read_socket(socket, &address, note).await
            };
            let problem = ended.await.err().unwrap_or_else(|| "it closed the connection".to_owned());
            if !std::mem::replace(&mut has_logged, true) {
                let (key, node) = (&self.subject.name, &self.settings.name);
                tracing::info!(%key, %node, "no live votes from this node, only commits; retrying: {problem}");
            }
            set(Err(problem));

            if dialed_at.elapsed() > REDIAL_MAX {
                pause = REDIAL;
            }
            sleep_until(dialed_at + pause).await;
            pause = (pause + REDIAL / 2).min(REDIAL_MAX);
        }
    }

    async fn follow_commits(&self, mut heads: watch::Receiver<Option<NodeHead>>, turns: &CatchUpTurns) {
        let mut progress = Progress::default();
        let mut reader = CommitReader::new(&self.node, &self.subject);
        while heads.changed().await.is_ok() {
            let head = *heads.borrow_and_update();
            let due = progress.begin_round(head, turns);
            let Some(head) = head else { continue };
            let mut is_read = true;
            let most = if self.node.was_limited(LIMIT_LASTS) { 5 * COMMITS_AT_ONCE } else { COMMITS_AT_ONCE };
            for _ in 0..due.min(most) {
                let Some((height, errors)) = progress.open.pop_last() else { break };
                let read =
                    self.read_commit(&mut reader, height, height + 1 == head.height, &mut progress).await;
                if read.is_err() {
                    let errors = errors + u8::from(!self.node.was_limited(Duration::ZERO));
                    progress.open.extend((errors < ATTEMPTS).then_some((height, errors)));
                    is_read = false;
                    break;
                }
            }
            if self.notes.borrow().needs_blocks() {
                self.read_power(&mut progress).await;
            }
            if is_read {
                // Only a key that starts waits for this.
                self.notes.send_if_modified(|notes| notes.end_look(self.index, head.height));
            }
            if let Err(problem) = self.read_downtime(&mut progress).await {
                tracing::debug!(key = %self.subject.name, "cannot read the distance to jail: {problem}");
            }
            if is_due(&mut progress.power_at, LIMITS_AGAIN) {
                self.read_power(&mut progress).await;
            }
        }
    }

    async fn read_power(&self, progress: &mut Progress) {
        // After one failed request, the signer must not refuse a vote that its chain needs.
        let Ok((own, all)) = self.node.voting_power(None, self.subject.address).await else { return };
        progress.power_at = Some(Instant::now() + LIMITS_EVERY);
        let is_essential = Some(own > 0 && own.saturating_mul(3) >= all);
        self.notes.send_modify(|notes| notes.nodes[self.index].is_essential = is_essential);
    }

    /// Only the newest commit says something about the present.
    async fn read_commit(
        &self,
        reader: &mut CommitReader<'_>,
        height: u64,
        is_newest: bool,
        progress: &mut Progress,
    ) -> Result<(), String> {
        let read = reader.read(height, is_newest).await;
        if is_newest {
            let standing = read.as_ref().map(|(_, standing)| *standing).map_err(String::clone);
            self.notes.send_modify(|notes| notes.set_standing(self.index, standing));
        }

        let (commit, standing) = read?;
        progress.has_missed |= standing == Standing::InSet && commit.vote.is_none();
        let is_new = Some(height) >= progress.first;
        self.notes.send_modify(|notes| notes.add_commit(self.index, height, commit, standing, is_new));
        Ok(())
    }

    /// Without a turn, or near a rate limit, it reads one commit after each status.
    async fn fill_gaps(&self, mut heads: watch::Receiver<Option<NodeHead>>, turns: &CatchUpTurns) {
        let mut reader = CommitReader::new(&self.node, &self.subject);
        let mut turn = None;
        while heads.changed().await.is_ok() {
            drop(turn.take());
            for _ in 0..GAP_COMMITS_AT_ONCE {
                let Some(heights) = self.note_quietly(|notes| notes.next_gap(self.index)) else { break };
                let read = reader.read(heights.start, false).await.ok();
                let has_failed = read.is_none();
                self.note_quietly(|notes| notes.add_gap_commit(self.index, heights, read));
                if has_failed || self.node.was_limited(LIMIT_LASTS) {
                    break;
                }

                turn = turn.or_else(|| turns.try_take());
                if turn.is_none() {
                    break;
                }
            }
        }
    }

    /// It wakes no task.
    fn note_quietly<T: Default>(&self, change: impl FnOnce(&mut Notes) -> T) -> T {
        let mut result = T::default();
        self.notes.send_if_modified(|notes| {
            result = change(notes);
            false
        });
        result
    }

    /// A query holds a lock in the node. So the counter is read at once only after a missed block.
    async fn read_downtime(&self, progress: &mut Progress) -> Result<(), QueryError> {
        let application = Application { node: &self.node, height: None };
        if is_due(&mut progress.limits_at, LIMITS_EVERY) {
            let limits = application.limits().await;
            // An application that is starting can answer like one that has no limits.
            if !matches!(limits, Ok(Some(_))) {
                progress.limits_at = Some(Instant::now() + LIMITS_AGAIN);
            }
            progress.limits = limits?;
        }
        let is_wanted = progress.limits.is_some() && is_due(&mut progress.counter_at, COUNTER_EVERY)
            || progress.has_missed;
        let downtime = match progress.limits {
            Some(_) if !is_wanted => return Ok(()),
            Some(limits) => {
                let missed = application.missed(&self.subject.address).await;
                missed.map(|missed| Some(Downtime { missed: missed?, ..limits }))
            }
            None => Ok(None),
        };

        // An old counter would promise blocks that the key may have missed since.
        self.notes
            .send_modify(|notes| notes.nodes[self.index].downtime = *downtime.as_ref().unwrap_or(&None));
        progress.has_missed &= downtime.is_err();
        downtime.map(drop)
    }
}

/// If the time has come, sets the next one.
fn is_due(at: &mut Option<Instant>, every: Duration) -> bool {
    let is_due = at.is_none_or(|at| Instant::now() >= at);
    if is_due {
        *at = Some(Instant::now() + every);
    }
    is_due
}

impl Progress {
    /// Returns how many commits to read after this status. Without a turn, these are the new ones and one more.
    /// So no follower waits for another, and each catches up in the end.
    fn begin_round(&mut self, head: Option<NodeHead>, turns: &CatchUpTurns) -> usize {
        self.turn = None;
        let Some(head) = head else { return 0 };
        let new = self.next.map_or(0, |next| head.height.saturating_sub(next));
        let without_turn = usize::try_from(new).unwrap_or(usize::MAX).saturating_add(1);
        self.extend(head);

        if self.open.len() > without_turn {
            self.turn = turns.try_take();
        }
        if self.turn.is_some() { self.open.len() } else { without_turn }
    }

    /// The commit of the newest height is not final yet. Heights far from the head are left as a gap, so a false height
    /// in one status does no lasting harm.
    fn extend(&mut self, head: NodeHead) {
        self.first.get_or_insert(head.height);
        let oldest = head.height.saturating_sub(WITNESSED_MAX as u64).max(head.earliest).max(1);
        let next = self.next.replace(head.height).unwrap_or(head.height.saturating_sub(LOOK_BACK));
        self.open.extend((next.max(oldest)..head.height).map(|height| (height, 0)));
        self.open.retain(|height, _| (oldest..head.height).contains(height));
    }
}

#[cfg(test)]
#[path = "follow_tests.rs"]
mod tests;

#[cfg(test)]
#[path = "outage_tests.rs"]
mod outage_tests;
