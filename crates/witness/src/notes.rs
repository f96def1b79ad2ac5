//! What the nodes of one key have shown, until the guard cluster knows it. It is pure, with time as data.

use crate::gaps::GapCursor;
use crate::hold::Hold;
use crate::start::{STILL_AFTER, Sight, Start, StartWait};
use crate::wire::{SeenCommit, Verified};
use interlock_core::cometbft::{Content, Position, Step};
use interlock_health::SeenCopy;
use interlock_proto::v1::{self, BlockOutcome, Standing};
use interlock_proto::{WITNESSED_MAX, content_to_wire, position_to_wire};
use std::collections::{BTreeMap, VecDeque};
use std::ops::Range;
use std::time::Duration;
use tokio::time::Instant;

/// At the start, this many blocks are read again. Older ones are read only if the event trail lacks them.
pub(crate) const LOOK_BACK: u64 = 100;
/// Own signatures that are remembered: about 120 heights.
const OWN_KEPT: usize = 256;
const VOTES_KEPT: usize = 64;
/// With this many blocks, a report is recorded before its time.
const BLOCKS_DUE: usize = 100;
/// An older status says nothing about the present height of a node.
const HEAD_LASTS: Duration = Duration::from_secs(2);
/// A node that is more heights behind shows a copy too late.
const BEHIND_MAX: u64 = 20;
/// A node that stops closes its port for the signer a moment before its RPC.
const CLOSED_MIN: Duration = Duration::from_secs(2);
/// Recorded blocks that are remembered.
const BLOCKS_KEPT: usize = 128;

#[derive(Debug, Clone, Copy)]
pub(crate) struct NodeHead {
    pub(crate) height: u64,
    /// The oldest block that it keeps.
    pub(crate) earliest: u64,
    pub(crate) catching_up: bool,
    /// By our clock, its newest block is old, or it has none.
    pub(crate) looks_old: bool,
    /// It says that it validates with the key.
    pub(crate) names_key: bool,
    pub(crate) asked_at: Instant,
}

/// The highest head of a node.
#[derive(Debug, Clone, Copy)]
struct Rise {
    height: u64,
    /// `None`: its first status had this height already.
    at: Option<Instant>,
}

/// Each error says why the node cannot be read.
#[derive(Debug, Clone)]
pub(crate) struct NodeNotes {
    pub(crate) name: String,
    pub(crate) is_far: bool,
    pub(crate) is_local: bool,
    pub(crate) head: Result<NodeHead, String>,
    /// From its newest commit.
    pub(crate) standing: Result<Standing, String>,
    /// It does not say why the validator is outside the set.
    is_unexplained: bool,
    /// The chain cannot make a block without the key. `None`: unknown.
    pub(crate) is_essential: Option<bool>,
    /// Whether it sends live votes. `None`: it was not asked for them.
    pub(crate) votes: Option<Result<(), String>>,
    pub(crate) downtime: Option<v1::Downtime>,
    /// Its last status was far below the highest known height.
    is_behind: bool,
    rise: Option<Rise>,
    /// Since when nothing listens for the signer at this validator node.
    closed_since: Option<Instant>,
    /// It validates with the key, but no signer can have given it that key.
    has_key_file: bool,
    cursor: GapCursor,
    /// The height of the last status whose commits were read.
    read_height: Option<u64>,
}

/// The best that a node has shown about a height.
#[derive(Debug)]
struct KnownBlock {
    block: v1::SeenBlock,
    node: usize,
    is_recorded: bool,
}

#[derive(Debug)]
pub struct Notes {
    pub(crate) nodes: Vec<NodeNotes>,
    /// What this signer has signed.
    own: BTreeMap<Position, Content>,
    /// Votes that may be of another signer, each with whether the guard cluster has got it.
    votes: VecDeque<(Verified, bool)>,
    blocks: BTreeMap<u64, KnownBlock>,
    /// The heights that the guard cluster asks for, and the blocks for the next report.
    gaps: Vec<v1::Heights>,
    gap_blocks: Vec<v1::SeenBlock>,
    /// The newest height that a validator node has asked to sign.
    pub asked_height: u64,
    wait: StartWait,
    /// The guard cluster has answered the last report.
    is_answered: bool,
    /// No report has the newest finding of a key file yet.
    is_key_file_unsent: bool,
    hold: Hold,
}

impl Notes {
    /// A starting key waits for `wait_blocks` new blocks without a signature of it. `None`: only beside a copy.
    pub fn new(nodes: usize, wait_blocks: Option<usize>) -> Self {
        let head = Err("it has not answered yet".to_owned());
        let node = NodeNotes {
            name: String::new(),
            is_far: false,
            is_local: false,
            head,
            standing: Ok(Standing::Unspecified),
            is_essential: None,
            votes: None,
            downtime: None,
            is_behind: false,
            rise: None,
            closed_since: None,
            has_key_file: false,
            is_unexplained: false,
            cursor: GapCursor::default(),
            read_height: None,
        };
        Self {
            nodes: vec![node; nodes],
            asked_height: 0,
            is_answered: false,
            own: BTreeMap::new(),
            votes: VecDeque::new(),
            blocks: BTreeMap::new(),
            gaps: Vec::new(),
            gap_blocks: Vec::new(),
            wait: StartWait::new(wait_blocks),
            is_key_file_unsent: false,
            hold: Hold::default(),
        }
    }

    /// The height of each of the first `count` nodes that has answered just now, and whether it is catching up.
    pub fn heads(&self, count: usize, now: Instant) -> impl Iterator<Item = (u64, bool)> {
        let heads = self.nodes.iter().take(count).flat_map(|node| &node.head);
        heads.filter(move |head| now < head.asked_at + HEAD_LASTS).map(|head| (head.height, head.catching_up))
    }

    /// The height of another node counts only if that node has shown its commit.
    fn is_old(&self, height: u64) -> bool {
        let shown = self
            .nodes
            .iter()
            .flat_map(NodeNotes::present)
            .filter(|(_, standing)| *standing != Standing::Unspecified);
        shown.map(|(height, _)| height).fold(self.asked_height, u64::max) > height.saturating_add(BEHIND_MAX)
    }

    pub(crate) fn set_head(&mut self, node: usize, head: Result<NodeHead, String>) {
        let height = head.as_ref().map(|head| head.height).ok();
        self.nodes[node].has_key_file &= head.as_ref().is_ok_and(|head| head.names_key);
        head.iter().for_each(|head| self.nodes[node].note_rise(head));
        self.nodes[node].head = head;
        self.nodes[node].is_behind = height.is_some_and(|height| self.is_old(height));
    }

    /// Takes the result of [`crate::commits::CommitReader::read`] for the newest height.
    pub(crate) fn set_standing(&mut self, node: usize, standing: Result<Standing, String>) {
        let node = &mut self.nodes[node];
        node.is_unexplained = standing == Ok(Standing::Unspecified);
        node.standing = if node.is_unexplained { Ok(Standing::NotInSet) } else { standing };
    }

    /// Notes whether the last dial of a validator node found its port closed.
    ///
    /// A node that starts can get the key from a signer between two dials. So a status shows a key file only if the
    /// port was closed before it, and is closed after it.
    pub fn dialed(&mut self, name: &str, is_closed: bool, now: Instant) {
        for node in self.nodes.iter_mut().filter(|node| node.name == name) {
            node.closed_since = node.closed_since.or(Some(now)).filter(|_| is_closed);
            let had_key_file = node.has_key_file;
            node.has_key_file = match (&node.head, node.closed_since) {
                (Ok(head), Some(since)) => head.names_key && head.asked_at >= since + CLOSED_MIN,
                _ => false,
            };
            self.is_key_file_unsent |= node.has_key_file && !had_key_file;
        }
    }

    /// The name of a node on this host that has the key in its own file.
    fn confirmed_key_file(&self) -> Option<&String> {
        self.nodes.iter().find(|node| node.has_key_file && node.is_local).map(|node| &node.name)
    }

    /// Why no vote and no proposal may be signed now. The own finding needs no leader.
    pub fn hold_reason(&self, now: Instant) -> Option<String> {
        match self.confirmed_key_file() {
            Some(node) => Some(format!("held while validator node {node} runs with its own key file")),
            None => self.hold.reason(now).map(str::to_owned),
        }
    }

    /// Call this with the result of each report. `None`: no leader has answered.
    pub fn follow_hold(&mut self, answer: Option<&v1::WitnessResponse>, now: Instant) {
        self.hold.follow(answer, now);
    }

    /// Notes a signature of this signer. Another vote at its position is reported again, because now it can be judged.
    pub fn add_own(&mut self, position: Position, content: Content) {
        self.own.insert(position, content);
        self.add_approved(position.height);
        if self.own.len() > OWN_KEPT {
            self.own.pop_first();
        }
        for (vote, is_sent) in &mut self.votes {
            *is_sent &= vote.position != position || vote.content == content;
        }
    }

    pub(crate) fn add_vote(&mut self, vote: Verified) {
        self.wait.add_vote(vote.position.height, vote.content.timestamp.seconds);
        if self.own.get(&vote.position) != Some(&vote.content)
            && self.votes.iter().all(|(known, _)| *known != vote)
        {
            self.votes.push_back((vote, false));
            self.votes.drain(..self.votes.len().saturating_sub(VOTES_KEPT));
        }
    }

    fn block(&self, height: u64, commit: &SeenCommit, standing: Standing) -> v1::SeenBlock {
        let is_own_precommit = |at: &Position| at.height == height && at.step == Step::Precommit;
        let outcome = match commit.vote {
            Some(_) => BlockOutcome::Signed,
            None if standing != Standing::InSet => BlockOutcome::NotInSet,
            None if self.own.keys().any(is_own_precommit) => BlockOutcome::NotIncluded,
            None => BlockOutcome::Missed,
        };
        let standing = (outcome == BlockOutcome::NotInSet).then_some(standing.into());
        v1::SeenBlock { height, unix_seconds: commit.unix_seconds, outcome: outcome.into(), standing }
    }

    /// A node gets only what no node before it has. That spares the nodes of others, which come last.
    pub(crate) fn next_gap(&mut self, node: usize) -> Option<Range<u64>> {
        if self.gap_blocks.len() >= WITNESSED_MAX {
            return None;
        }
        let readable = self.nodes[node].readable()?;
        let before = self.nodes[..node].iter().filter(|other| !other.cursor.has_skipped);
        let end =
            before.filter_map(NodeNotes::readable).fold(readable.end, |end, other| end.min(other.start));
        self.nodes[node].cursor.next(&self.gaps, readable.start..end)
    }

    /// `read` is of the first height. Its vote is too old to be judged, and must not push out a new one.
    pub(crate) fn add_gap_commit(
        &mut self,
        node: usize,
        heights: Range<u64>,
        read: Option<(SeenCommit, Standing)>,
    ) {
        let Some((commit, standing)) = read else { return self.nodes[node].cursor.fail(heights) };
        self.nodes[node].cursor.advance(heights.start);
        self.gap_blocks.push(self.block(heights.start, &commit, standing));
        self.gap_blocks.truncate(WITNESSED_MAX);
    }

    pub(crate) fn add_commit(
        &mut self,
        node: usize,
        height: u64,
        commit: SeenCommit,
        standing: Standing,
        is_new: bool,
    ) {
        let block = self.block(height, &commit, standing);
        if let Some(vote) = commit.vote {
            // The clock of a copy can be behind. The time of the block is that of most validators.
            self.wait.add_vote(height, commit.unix_seconds);
            self.add_vote(vote);
        }
        if standing == Standing::InSet && !self.is_old(height) {
            self.wait.add_block(height, is_new);
        }
        let known = self.blocks.entry(height).or_insert(KnownBlock { block, node, is_recorded: false });
        // Only the node that has shown a block can say that it was rolled back. So no other one can hide it.
        if known.node == node && block.unix_seconds > known.block.unix_seconds {
            *known = KnownBlock { block, node, is_recorded: false };
        } else if (block.outcome, block.standing) > (known.block.outcome, known.block.standing) {
            let unix_seconds = block.unix_seconds.max(known.block.unix_seconds);
            *known = KnownBlock { block: v1::SeenBlock { unix_seconds, ..block }, node, is_recorded: false };
        }
        if self.blocks.len() > WITNESSED_MAX {
            self.blocks.pop_first();
        }
    }

    /// Whether a report must not wait for its time.
    pub fn is_urgent(&self) -> bool {
        self.is_key_file_unsent || self.votes.iter().any(|(vote, is_sent)| !is_sent && !vote.in_commit)
    }

    /// The next report, without the key and its settings. Pass its result to [`Self::answered`].
    pub fn report(&mut self, record: bool) -> v1::ChainReport {
        self.is_key_file_unsent = false;
        let unsent = self
            .votes
            .iter_mut()
            .filter_map(|(vote, is_sent)| (!std::mem::replace(is_sent, true)).then_some(&*vote));
        let votes = unsent.map(|vote| v1::SeenVote {
            position: Some(position_to_wire(vote.position)),
            content: Some(content_to_wire(vote.content)),
            own: self.own.get(&vote.position).copied().map(content_to_wire),
            sign_bytes: vote.sign_bytes.clone(),
            signature: vote.signature.clone(),
            in_commit: vote.in_commit,
        });
        let votes = votes.collect();
        let newest = self.nodes.iter().flat_map(NodeNotes::present).max();
        let (height, standing) = newest.unwrap_or_default();
        let blocks: Vec<_> =
            self.blocks.values().filter(|known| !known.is_recorded).map(|known| known.block).collect();
        let readable = self.nodes.iter().filter(|node| node.present().is_ok());
        let is_explained =
            self.nodes.iter().any(|node| !node.is_unexplained && node.present().ok() == newest);
        let old_heights = self.nodes.iter().filter_map(NodeNotes::readable);
        let old_heights = old_heights.reduce(|one, other| one.start.min(other.start)..one.end.max(other.end));
        v1::ChainReport {
            readable: old_heights.map(|Range { start, end }| v1::Heights { start, end }),
            gap_blocks: std::mem::take(&mut self.gap_blocks),
            standing_unexplained: standing == Standing::NotInSet && !is_explained,
            votes,
            record: record || blocks.len() >= BLOCKS_DUE,
            blocks,
            nodes: self.nodes.iter().map(NodeNotes::describe).collect(),
            downtime: readable.filter_map(|node| node.downtime).max_by_key(|downtime| downtime.missed),
            height,
            standing: standing.into(),
            waiting: match self.start() {
                Start::Later(text) | Start::Undecided(text) | Start::AfterCopy(text)
                    if self.wait.is_starting == Some(true) && self.needs_blocks() =>
                {
                    Some(text)
                }
                _ => None,
            },
            blind: self.blindness(),
            confirmed_key_file: self.confirmed_key_file().cloned(),
            ..v1::ChainReport::default()
        }
    }

    /// `None`: the report may not have arrived.
    pub fn answered(&mut self, report: &v1::ChainReport, answer: Option<&v1::WitnessResponse>) {
        self.is_answered = answer.is_some();
        self.gaps = answer.map(|answer| answer.gaps.clone()).unwrap_or_default();
        let Some(answer) = answer else {
            return self.votes.iter_mut().for_each(|(_, is_sent)| *is_sent = false);
        };
        if report.record {
            let oldest = self.blocks.keys().nth_back(BLOCKS_KEPT).copied();
            self.blocks.retain(|height, known| {
                known.is_recorded |= report.blocks.contains(&known.block);
                !known.is_recorded || Some(*height) > oldest
            });
        }
        self.wait.follow(answer);
    }

    /// While this signer was cut off, the key may have been frozen, moved to a copy, and unfrozen.
    pub fn may_have_missed_start(&self) -> bool {
        let own_height = self.own.last_key_value().map_or(0, |(position, _)| position.height);
        !self.is_answered && self.has_started() && self.wait.has_vote_above(own_height)
    }

    /// Whether the guard cluster has said that the key is past its start.
    pub fn has_started(&self) -> bool {
        self.wait.is_starting == Some(false)
    }

    pub(crate) fn needs_blocks(&self) -> bool {
        self.wait.needs_blocks()
    }

    /// Notes the height of a message that the guard cluster has approved or imported.
    pub fn add_approved(&mut self, height: u64) {
        self.wait.approved_height = self.wait.approved_height.max(height);
    }

    /// Notes a request of a validator node.
    pub fn add_request(&mut self, height: u64, unix_seconds: i64) {
        self.asked_height = height;
        if !self.has_started() {
            self.wait.add_request(height, unix_seconds);
        }
    }

    /// A node was read up to `height`. Returns whether a request may wait for that.
    pub(crate) fn end_look(&mut self, node: usize, height: u64) -> bool {
        self.nodes[node].read_height = Some(height);
        if let (Ok(head), Ok(_)) = (&self.nodes[node].head, self.nodes[node].present()) {
            self.wait.add_look(head.asked_at);
        }

        let heights = self.nodes.iter().map(|node| node.read_height);
        if self.wait.has_look_ended || heights.clone().all(|height| height.is_some()) {
            self.wait.add_head(heights.flatten().fold(height, u64::max));
        }
        self.wait.is_looking()
    }

    /// A node that hangs must not stop a key for which no copy is known.
    pub fn give_up_look(&mut self) {
        self.wait.has_look_ended = true;
    }

    pub fn start(&self) -> Start {
        self.wait.decide(self.asked_height, &self.sight())
    }

    /// What the other signers of the key must know. It does not depend on the requests of the own node, which may lag.
    pub fn copy(&self) -> Option<SeenCopy> {
        let height = self.wait.copy_height()?;
        Some(SeenCopy { height, may_still_sign: self.wait.decide(u64::MAX, &self.sight()) != Start::Now })
    }

    fn sight(&self) -> Sight {
        let synced = self.nodes.iter().filter_map(|node| {
            let head = node.head.as_ref().ok()?;
            (!head.catching_up && !self.is_old(head.height)).then_some((node, head))
        });
        Sight {
            has_looked: self.has_looked(),
            has_read_all: self.wait.first_asked_height.is_none()
                || self.nodes.iter().all(|node| node.read_height.is_some()),
            stands_still: synced.clone().map(|(node, head)| node.stands_still(head)).min() == Some(true),
            is_essential: synced.filter_map(|(node, _)| node.is_essential).max(),
            blindness: self.blindness(),
        }
    }

    /// Whether one node was read up to the first request. A failed request is no look.
    fn has_looked(&self) -> bool {
        let Some(asked) = self.wait.present_height() else { return true };
        let mut heights = self.nodes.iter().filter_map(|node| node.read_height);
        self.nodes.is_empty() || heights.any(|height| height.saturating_add(1) >= asked)
    }

    /// Whether a node says that the chain cannot make a block without the key.
    pub fn is_essential(&self) -> bool {
        self.nodes.iter().any(|node| node.is_essential == Some(true))
    }

    /// Whether the witness would see a copy while the validator nodes wait for their signer.
    pub fn reads_far_node(&self) -> bool {
        self.nodes.iter().any(|node| node.is_far && node.present().is_ok())
    }

    /// Lets requests through until the key is stopped again.
    pub fn begin(&mut self) {
        self.wait.begin(self.asked_height);
    }

    /// Why the first node cannot be read, if no node can.
    fn blindness(&self) -> Option<String> {
        let problems: Option<Vec<&str>> = self.nodes.iter().map(|node| node.present().err()).collect();
        Some(problems?.first().copied().unwrap_or("give its validator node an rpc_address").to_owned())
    }
}

/// Whether `report` differs from the `last` one only by higher heights, and by blocks with the key's vote.
pub fn is_routine(report: &v1::ChainReport, last: &v1::ChainReport) -> bool {
    let news = |report: &v1::ChainReport| {
        let mut news = v1::ChainReport { height: 0, record: false, votes: Vec::new(), ..report.clone() };
        news.readable = None;
        news.blocks.retain(|block| block.outcome() != BlockOutcome::Signed);
        news.nodes.iter_mut().for_each(|node| node.height = None);
        news
    };
    !report.record && report.votes.is_empty() && news(report) == news(last)
}

impl NodeNotes {
    fn note_rise(&mut self, head: &NodeHead) {
        let rise = self.rise.get_or_insert(Rise { height: head.height, at: None });
        if head.height > rise.height {
            *rise = Rise { height: head.height, at: Some(head.asked_at) };
        }
    }

    /// If our clock is ahead, each block looks old.
    fn stands_still(&self, head: &NodeHead) -> bool {
        let rose_at = self.rise.and_then(|rise| rise.at);
        head.looks_old && rose_at.is_none_or(|at| head.asked_at >= at + STILL_AFTER)
    }

    fn present(&self) -> Result<(u64, Standing), &str> {
        let head = self.head.as_ref().map_err(String::as_str)?;
        let standing = self.standing.as_ref().map_err(String::as_str)?;
        match (head.catching_up, self.is_behind) {
            (true, _) => Err("it is catching up"),
            (_, true) => Err("it is stuck, or far behind the chain"),
            _ => Ok((head.height, *standing)),
        }
    }

    /// The old heights that it has, by its status.
    fn readable(&self) -> Option<Range<u64>> {
        let (height, _) = self.present().ok()?;
        Some(self.head.as_ref().ok()?.earliest..height.saturating_sub(LOOK_BACK))
    }

    fn describe(&self) -> v1::WatchedNode {
        let head = self.head.as_ref().ok();
        v1::WatchedNode {
            name: self.name.clone(),
            height: head.map(|head| head.height),
            live_votes: self.votes == Some(Ok(())),
            error: self.present().err().map(str::to_owned),
            votes_error: self.votes.clone().and_then(Result::err),
            has_key_file: self.has_key_file,
            is_far: self.is_far,
            is_essential: self.is_essential,
            signer: String::new(),
        }
    }
}

#[cfg(test)]
#[path = "notes_tests.rs"]
mod tests;
