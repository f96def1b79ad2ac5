//! Follows one node: its status every second, each commit, and its votes. No part waits for another.

use crate::notes::{NodeHead, Notes};
use crate::rpc::{CometNode, check_block_age, height_at, status_of};
use crate::stream::{connect, read_socket};
use crate::wire::{CommitAnswer, JsonVote};
use crate::{CatchUpTurns, Node, Subject, credentials, slashing};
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
const STANDING_EVERY: Duration = Duration::from_secs(5);
const REDIAL_MAX: Duration = Duration::from_secs(30);
/// The least time between two dials. So a connection that has lasted is replaced at once.
const REDIAL: Duration = Duration::from_secs(5);
/// At the start, this many blocks are read again. The last process may not have recorded them.
const LOOK_BACK: u64 = 100;
/// Most commits that are read after one status, the newest first.
const COMMITS_AT_ONCE: usize = 16;
/// After this many errors, a height stays unknown.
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
    /// The hash of a validator set, and whether the key is in it.
    membership: Option<(String, bool)>,
    limits: Option<Downtime>,
    outside: Option<Standing>,
    /// A block was missed after the counter was read.
    has_missed: bool,
    /// When each query is due.
    limits_at: Option<Instant>,
    counter_at: Option<Instant>,
    outside_at: Option<Instant>,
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
            earliest: height_at(&body, "/result/sync_info/earliest_block_height").unwrap_or(1),
            catching_up: status.catching_up,
            stands_still: check_block_age(&body).is_err(),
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
        while heads.changed().await.is_ok() {
            let head = *heads.borrow_and_update();
            let due = progress.begin_round(head, turns);
            let Some(head) = head else { continue };
            if self.notes.borrow().is_looking() {
                let power = self.node.voting_power(None, self.subject.address).await.ok();
                let is_essential = power.map(|(own, all)| own > 0 && own.saturating_mul(3) >= all);
                self.notes.send_modify(|notes| notes.nodes[self.index].is_essential = is_essential);
            }
            let most = if self.node.was_limited(LIMIT_LASTS) { 5 * COMMITS_AT_ONCE } else { COMMITS_AT_ONCE };
            for _ in 0..due.min(most) {
                let Some((height, errors)) = progress.open.pop_last() else { break };
                let read = self.read_commit(height, height + 1 == head.height, &mut progress).await;
                if read.is_err() {
                    let errors = errors + u8::from(!self.node.was_limited(Duration::ZERO));
                    progress.open.extend((errors < ATTEMPTS).then_some((height, errors)));
                    break;
                }
            }
            if let Err(problem) = self.read_downtime(&mut progress).await {
                tracing::debug!(key = %self.subject.name, "cannot read the distance to jail: {problem}");
            }
        }
    }

    /// Only the newest commit says something about the present.
    async fn read_commit(&self, height: u64, is_newest: bool, progress: &mut Progress) -> Result<(), ()> {
        let standing = match self.note_commit(height, progress).await {
            Ok(false) if is_newest => Ok(self.standing_outside(progress).await),
            Ok(true) if is_newest => {
                (progress.outside, progress.outside_at) = (None, None);
                Ok(Standing::InSet)
            }
            noted => noted.map(|_| Standing::InSet),
        };
        let read = standing.as_ref().map(drop).map_err(drop);
        if is_newest {
            self.notes.send_modify(|notes| notes.nodes[self.index].standing = standing);
        }
        read
    }

    /// A failed query ends no jail.
    async fn standing_outside(&self, progress: &mut Progress) -> Standing {
        if is_due(&mut progress.outside_at, STANDING_EVERY) {
            progress.outside =
                slashing::standing(&self.node, &self.subject.address).await.ok().or(progress.outside);
        }
        progress.outside.unwrap_or(Standing::NotInSet)
    }

    /// Returns whether the key is in the validator set of this height.
    async fn note_commit(&self, height: u64, progress: &mut Progress) -> Result<bool, String> {
        let answer: CommitAnswer = self.node.result(&format!("/commit?height={height}")).await?;
        let commit = answer.check(&self.subject, height)?;
        // A commit does not name the validators without a vote.
        let is_in_set = match &progress.membership {
            _ if commit.vote.is_some() => true,
            Some((hash, is_in_set)) if *hash == commit.validators_hash => *is_in_set,
            _ => self.node.voting_power(Some(height), self.subject.address).await?.0 > 0,
        };
        progress.membership = Some((commit.validators_hash.clone(), is_in_set));
        progress.has_missed |= is_in_set && commit.vote.is_none();
        let is_new = Some(height) >= progress.first;
        self.notes.send_modify(|notes| notes.add_commit(self.index, height, commit, is_in_set, is_new));
        Ok(is_in_set)
    }

    /// A query holds a lock in the node. So the counter is read at once only after a missed block.
    async fn read_downtime(&self, progress: &mut Progress) -> Result<(), String> {
        if is_due(&mut progress.limits_at, LIMITS_EVERY) {
            let limits = slashing::limits(&self.node).await;
            // An application that is starting answers like one that has no limits.
            if !matches!(limits, Ok(Some(_))) {
                progress.limits_at = Some(Instant::now() + LIMITS_AGAIN);
            }
            progress.limits = limits?;
        }
        let is_wanted = progress.limits.is_some() && is_due(&mut progress.counter_at, COUNTER_EVERY)
            || progress.has_missed;
        let downtime = match progress.limits {
            Some(_) if !is_wanted => return Ok(()),
            Some(limits) => slashing::missed(&self.node, &self.subject.address)
                .await?
                .map(|missed| Downtime { missed, ..limits }),
            None => None,
        };
        progress.has_missed = false;
        self.notes.send_modify(|notes| notes.nodes[self.index].downtime = downtime);
        Ok(())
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

    /// The commit of the newest height is not final yet. Heights far from the head are given up, so a false height in
    /// one status does no lasting harm.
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
