//! Judges one trial of the signers of a key: which part is slow, and which standby is clearly better.
//!
//! All signers measure themselves at the same time. With older figures of an idle standby, a fault of all would look
//! like a fault of the holder.

use super::record::habit;
use super::{Cause, KeyHealth, Stall};
use crate::times::{ANSWER_MAX, STALL_SHOWN};
use interlock_core::{Epoch, Holder, SignerId};
use interlock_health::{Part, SlowPart, Subject, allowed_wait};
use std::time::{Duration, Instant};

/// Each block needs a prevote and a precommit.
const VOTES: u32 = 2;
/// Some blocks need a proposal too.
const MESSAGES: u32 = 3;
/// At this many times the allowed wait, a block is lost.
const LOSS_FACTOR: u32 = 2;
/// A move must gain half of the standby's time. Two measurements of equal places differ by less.
const GAIN_OF_STANDBY: u32 = 2;
/// It must also gain a fifth of the allowed wait. Less would not end the lateness.
const GAIN_OF_ALLOWED: u32 = 5;
/// Below a quarter of the allowed wait, a part is not blamed. Heartbeats show times no more exactly.
const NOISE_OF_ALLOWED: u32 = 4;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Trial {
    pub epoch: Epoch,
    pub began: Instant,
    pub ended: Instant,
    pub holder: SignerTime,
    pub others: Vec<SignerTime>,
    /// How long the guard cluster took to confirm a read.
    pub cluster: Duration,
    pub is_split: bool,
    /// How many of how many commits lack a vote that the holder signed in time. `None`: only few do.
    pub not_included: Option<(usize, usize)>,
}

/// How fast one signer could sign a vote.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SignerTime {
    pub process: Holder,
    /// From the leader. Without an answer, this is [`ANSWER_MAX`], and `measured` is empty.
    pub round_trip: Duration,
    pub measured: Measured,
    /// Its last report says so, or it is too congested to send one.
    pub seems_late: bool,
    pub node: NodeLead,
}

/// The answer of a signer.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Measured {
    pub sync: Duration,
    pub signature: Duration,
    pub block_time: Option<Duration>,
    /// How long its validator node waits for the signatures of one block. `None`: that is not late.
    pub late_wait: Option<Duration>,
    /// The longest such wait in the newest blocks, late or not.
    pub longest_wait: Duration,
    /// From this height on, no block was late.
    pub on_time_since: Option<u64>,
    /// Under any of its leases, without those that the guard cluster explains.
    pub stalls: Vec<Stall>,
}

/// When the validator node of a standby began its newest height, compared with that of the holder.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum NodeLead {
    Ahead(Duration),
    Behind(Duration),
    Unknown,
}

impl NodeLead {
    pub fn of(standby: &KeyHealth, holder: &KeyHealth, now: Instant) -> Self {
        let (Some(standby_at), Some(holder_at)) = (standby.height_at, holder.height_at) else {
            return Self::Unknown;
        };
        let (Some(of_standby), Some(of_holder)) = (standby.asked, holder.asked) else { return Self::Unknown };

        // A trial can fall between the requests of the two nodes, in either order. Then the height before counts too.
        if of_holder.height.checked_sub(of_standby.height) == Some(1)
            && let Some(interval) = holder.rhythm.newest()
        {
            let lag_before = standby_at + interval - holder_at;
            return Self::Behind(lag_before.max(now - holder_at));
        }

        match of_standby.height.checked_sub(of_holder.height) {
            None => Self::Unknown,
            Some(0) if standby_at <= holder_at => Self::Ahead(holder_at - standby_at),
            Some(0) => Self::Behind(standby_at - holder_at),
            Some(1) => {
                let lead_before = holder_at + standby.rhythm.newest().unwrap_or_default() - standby_at;
                Self::Ahead(lead_before.max(now - standby_at))
            }
            Some(_) => Self::Ahead(ANSWER_MAX),
        }
    }
}

impl SignerTime {
    pub fn has_answered(&self) -> bool {
        self.round_trip < ANSWER_MAX
    }

    pub fn is_late(&self) -> bool {
        self.measured.late_wait.is_some() || (self.seems_late && !self.has_answered())
    }
}

/// Whether a place loses blocks if it needs this long for each message.
pub(crate) fn loses_blocks(cost: Duration, block_time: Option<Duration>) -> bool {
    cost * MESSAGES > allowed_wait(block_time) * LOSS_FACTOR
}

impl Trial {
    pub fn all(&self) -> impl Iterator<Item = &SignerTime> {
        [&self.holder].into_iter().chain(&self.others)
    }

    pub(super) fn standby(&self, process: &Holder) -> Option<&SignerTime> {
        self.others.iter().find(|signer| signer.process == *process)
    }

    /// What is wrong with the votes of the key.
    pub(super) fn complaint(&self) -> Option<Cause> {
        if self.holder.is_late() || self.has_faster_standby() || self.stalling_part(&self.holder).is_some() {
            return Some(Cause::Slow);
        }
        self.not_included.and(Some(Cause::NotIncluded))
    }

    pub fn has_faster_standby(&self) -> bool {
        self.others.iter().any(|standby| self.advantage_of(standby).is_some())
    }

    pub(super) fn holder_cost(&self) -> Duration {
        self.cost(&self.holder)
    }

    pub(super) fn holder_loses_blocks(&self) -> bool {
        self.not_included.is_some() || self.loses_blocks(&self.holder)
    }

    /// The part that makes this standby clearly faster than a late holder.
    pub(super) fn advantage_of(&self, standby: &SignerTime) -> Option<SlowPart> {
        if self.loses_blocks(standby) {
            return None;
        }

        // The gain must exceed the time of the guard cluster. So a slow guard cluster moves no lease.
        let gain = self.cost(&self.holder).saturating_sub(self.cost(standby));
        let is_clear = gain * GAIN_OF_STANDBY >= self.cost(standby)
            && gain * GAIN_OF_ALLOWED >= self.allowed()
            && gain > self.cluster;
        if is_clear && (self.holder.is_late() || standby.is_late()) {
            return Some(self.slowest_part(&self.holder));
        }

        self.later_node(standby)
    }

    /// If the standby's validator node asks first and waits much longer, the holder is asked late.
    fn later_node(&self, standby: &SignerTime) -> Option<SlowPart> {
        let waited = standby.measured.late_wait?;
        let NodeLead::Ahead(lead) = standby.node else { return None };
        let holder_waited = self.holder.measured.longest_wait;
        if lead * NOISE_OF_ALLOWED < self.allowed() || holder_waited > self.allowed() {
            return None;
        }

        let lag = waited.saturating_sub(holder_waited + self.cost(standby));
        if lag * VOTES < self.allowed() || lag <= self.cluster {
            return None;
        }

        // A standby's wait can be shorter than the delay. It refuses after its `hold_ms`, and a node that waits for
        // about a whole block falls behind too.
        let mut limit = self.allowed() * LOSS_FACTOR;
        if let Some(block_time) = self.block_time() {
            limit = limit.min(block_time.saturating_sub(self.allowed() / NOISE_OF_ALLOWED));
        }
        let loses_blocks = waited.max(lead) >= limit;
        Some(SlowPart { loses_blocks, ..self.part(&self.holder, Part::ValidatorNode, lag) })
    }

    /// The part of the holder that stalls again and again, if this standby has a clean record and is fast now.
    pub(super) fn steadiness_of(
        &self,
        standby: &SignerTime,
        granted_at: Option<Instant>,
    ) -> Option<SlowPart> {
        // The holder may have been repaired before it got the lease back.
        let newest = habit(&self.holder.measured.stalls, self.ended)?;
        if Some(newest.at) < granted_at {
            return None;
        }

        let is_fast = self.cost(standby) * VOTES <= newest.takes.min(self.allowed());
        if !is_fast
            || self.slow_part(standby).is_some()
            || habit(&standby.measured.stalls, self.ended).is_some()
        {
            return None;
        }
        self.stalling_part(&self.holder)
    }

    fn stalling_part(&self, signer: &SignerTime) -> Option<SlowPart> {
        let newest = habit(&signer.measured.stalls, self.ended)?;
        if self.ended >= newest.at + STALL_SHOWN {
            return None;
        }

        let loses_blocks = loses_blocks(newest.takes, self.block_time());
        Some(SlowPart { loses_blocks, ..self.part(signer, newest.part, newest.takes) })
    }

    /// Whether no vote of this standby would be late.
    pub(super) fn is_on_time(&self, standby: &SignerTime) -> bool {
        match standby.node {
            NodeLead::Ahead(_) => self.is_fast(standby),
            NodeLead::Behind(lag) => self.is_fast(standby) && lag + self.wait_at(standby) <= self.allowed(),
            NodeLead::Unknown => false,
        }
    }

    /// The same, whatever its validator node does.
    pub(super) fn is_fast(&self, standby: &SignerTime) -> bool {
        self.wait_at(standby) <= self.allowed() && habit(&standby.measured.stalls, self.ended).is_none()
    }

    fn wait_at(&self, signer: &SignerTime) -> Duration {
        (self.cost(signer) + self.cluster) * VOTES
    }

    /// What health shows.
    pub fn slow_parts(&self) -> Vec<SlowPart> {
        let of_standbys = self.others.iter().filter_map(|standby| self.slow_part(standby));
        of_standbys.chain(self.why_holder_is_slow()).collect()
    }

    pub(super) fn slow_part_of(&self, signer: &SignerId) -> Option<SlowPart> {
        self.slow_part(self.all().find(|times| times.process.signer == *signer)?)
    }

    /// The part of a standby that was slow in this very trial. A process with too many trials at once gives no answer.
    pub(super) fn own_delay_of(&self, process: &Holder) -> Option<SlowPart> {
        let standby = self.standby(process)?;
        if !standby.has_answered() || self.cost(standby) * VOTES <= self.allowed() {
            return None;
        }
        self.slow_part(standby)
    }

    fn slow_part(&self, signer: &SignerTime) -> Option<SlowPart> {
        if self.cost(signer) * VOTES > self.allowed() {
            // All signers seem far from a leader at a slow site.
            let slowest = self.slowest_part(signer);
            if slowest.part == Part::RoundTrip && slowest.takes <= self.cluster {
                return None;
            }
            return Some(slowest);
        }

        match signer.node {
            NodeLead::Behind(lag) if lag > self.allowed() => {
                Some(self.part(signer, Part::ValidatorNode, lag))
            }
            _ => self.stalling_part(signer),
        }
    }

    fn why_holder_is_slow(&self) -> Option<SlowPart> {
        if let Some(part) = self.slow_part(&self.holder) {
            return Some(part);
        }
        if let Some(part) = self.others.iter().find_map(|standby| self.later_node(standby)) {
            return Some(part);
        }

        let waited = self.holder.measured.late_wait?;
        let loses_blocks = waited >= self.allowed() * LOSS_FACTOR;
        Some(SlowPart {
            subject: Subject::Cluster,
            loses_blocks,
            ..self.part(&self.holder, Part::Approvals, waited)
        })
    }

    fn slowest_part(&self, signer: &SignerTime) -> SlowPart {
        let Measured { sync, signature, .. } = signer.measured;

        // The signature of a split key includes a round trip and a sync of a cosigner, so it is blamed last.
        let explained = sync.max(signer.round_trip) * 2;
        let waits_for_disk = self.is_split && sync * NOISE_OF_ALLOWED > self.allowed();
        let (part, takes) = if signature > explained && !waits_for_disk {
            (Part::KeyStore, signature)
        } else if sync > signer.round_trip {
            (Part::Disk, sync)
        } else {
            (Part::RoundTrip, signer.round_trip)
        };
        SlowPart { loses_blocks: self.loses_blocks(signer), ..self.part(signer, part, takes) }
    }

    fn part(&self, signer: &SignerTime, part: Part, takes: Duration) -> SlowPart {
        let subject = Subject::Signer(signer.process.signer.clone());
        SlowPart {
            subject,
            part,
            takes,
            block_time: self.block_time(),
            is_split: self.is_split,
            loses_blocks: false,
        }
    }

    fn loses_blocks(&self, signer: &SignerTime) -> bool {
        loses_blocks(self.cost(signer), self.block_time())
    }

    /// What a signer adds to each vote. It syncs two watermarks for a split key.
    fn cost(&self, signer: &SignerTime) -> Duration {
        let syncs = if self.is_split { 2 } else { 1 };
        signer.round_trip + signer.measured.sync * syncs + signer.measured.signature
    }

    fn allowed(&self) -> Duration {
        allowed_wait(self.block_time())
    }

    /// A slow signer sees longer blocks than the chain has.
    fn block_time(&self) -> Option<Duration> {
        self.all().filter_map(|signer| signer.measured.block_time).min()
    }
}
