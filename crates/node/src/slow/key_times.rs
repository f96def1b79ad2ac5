//! Judges one trial of the signers of a key: which part is slow, and which standby is clearly faster. It is pure.

use super::{ANSWER_MAX, ms};
use interlock_core::Holder;
use interlock_health::{Part, SlowPart, Subject, allowed_wait};
use interlock_proto::v1::TrialResult;
use std::time::Duration;

/// How fast one signer could sign a vote.
#[derive(Debug, Clone)]
pub(super) struct SignerTime {
    pub(super) process: Holder,
    /// From the leader. Without an answer, this is the whole wait, and `measured` is empty.
    pub(super) round_trip: Duration,
    pub(super) measured: TrialResult,
    /// Its last report says so, or it is too congested to send one.
    pub(super) seems_late: bool,
    pub(super) is_ready: bool,
    pub(super) node: NodeLead,
}

impl SignerTime {
    pub(super) fn has_answered(&self) -> bool {
        self.round_trip < ANSWER_MAX
    }

    pub(super) fn is_late(&self) -> bool {
        self.measured.late_wait_ms.is_some() || (self.seems_late && !self.has_answered())
    }
}

/// When the validator node of a standby began its newest height, compared with that of the holder.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum NodeLead {
    Ahead(Duration),
    Behind(Duration),
    Unknown,
}

#[derive(Debug, Clone)]
pub(super) struct KeyTimes {
    pub(super) holder: SignerTime,
    /// The other signers, in the order in which they get a lease.
    pub(super) others: Vec<SignerTime>,
    /// How long the guard cluster took to confirm a read.
    pub(super) cluster: Duration,
    pub(super) is_split: bool,
}

impl KeyTimes {
    pub(super) fn all(&self) -> impl Iterator<Item = &SignerTime> {
        [&self.holder].into_iter().chain(&self.others)
    }

    /// A slow signer sees longer blocks than the chain has.
    fn block_time(&self) -> Option<Duration> {
        self.all().filter_map(|signer| signer.measured.block_ms).min().map(ms)
    }

    fn allowed(&self) -> Duration {
        allowed_wait(self.block_time())
    }

    /// What a signer adds to each vote. It syncs two watermarks for a split key.
    fn cost(&self, signer: &SignerTime) -> Duration {
        let syncs = if self.is_split { 2 } else { 1 };
        signer.round_trip + ms(signer.measured.sync_ms) * syncs + ms(signer.measured.signature_ms)
    }

    /// Whether a proposal and both votes take longer than a block waits.
    fn loses_blocks(&self, signer: &SignerTime) -> bool {
        self.cost(signer) * 3 > self.allowed() * 2
    }

    fn able_standbys(&self) -> impl Iterator<Item = &SignerTime> {
        self.others.iter().filter(|signer| signer.is_ready && !self.loses_blocks(signer))
    }

    /// The standbys that are clearly faster than a late holder, each with the part that makes the difference.
    pub(super) fn faster_standbys(&self) -> impl Iterator<Item = (&Holder, SlowPart)> {
        self.able_standbys().filter_map(|standby| {
            let part = self.slower_part(standby).or_else(|| self.later_node(standby))?;
            Some((&standby.process, part))
        })
    }

    fn slower_part(&self, standby: &SignerTime) -> Option<SlowPart> {
        let is_late = self.holder.is_late() || standby.is_late();
        let gain = self.cost(&self.holder).saturating_sub(self.cost(standby));
        let is_clear = gain * 2 >= self.cost(standby) && gain * 5 >= self.allowed() && gain > self.cluster;
        (is_late && is_clear).then(|| self.slowest_part(&self.holder))
    }

    /// If the standby's validator node waits much longer than that of the holder, the holder is asked late.
    fn later_node(&self, standby: &SignerTime) -> Option<SlowPart> {
        let explained = ms(self.holder.measured.longest_wait_ms) + self.cost(standby);
        let waited = ms(standby.measured.late_wait_ms?);
        let lag = waited.saturating_sub(explained);

        let holder_is_on_time = ms(self.holder.measured.longest_wait_ms) <= self.allowed();
        let asks_first = matches!(standby.node, NodeLead::Ahead(lead) if lead * 4 >= self.allowed());
        let is_clear = holder_is_on_time && asks_first && lag * 2 >= self.allowed() && lag > self.cluster;
        let part = self.part(&self.holder, Part::ValidatorNode, lag);
        is_clear.then_some(SlowPart { loses_blocks: waited >= self.allowed() * 2, ..part })
    }

    /// The standbys that would lose no block, so that they can be tried on the word of a chain node.
    pub(super) fn equal_standbys(&self) -> impl Iterator<Item = &Holder> {
        let is_on_time = |standby: &&SignerTime| {
            let lag = match standby.node {
                NodeLead::Ahead(_) => Duration::ZERO,
                NodeLead::Behind(lag) => lag,
                NodeLead::Unknown => return false,
            };
            lag + (self.cost(standby) + self.cluster) * 2 <= self.allowed()
        };
        self.able_standbys().filter(is_on_time).map(|standby| &standby.process)
    }

    /// What health shows.
    pub(super) fn slow_parts(&self) -> Vec<SlowPart> {
        let of_signer = |signer: &SignerTime| {
            let own = self.slowest_part(signer);
            // All signers seem far from a leader at a slow site.
            let is_its_fault = own.part != Part::RoundTrip || own.takes > self.cluster;
            match signer.node {
                _ if self.cost(signer) * 2 > self.allowed() => is_its_fault.then_some(own),
                NodeLead::Behind(lag) if lag > self.allowed() => {
                    Some(self.part(signer, Part::ValidatorNode, lag))
                }
                _ => None,
            }
        };
        let of_cluster = || {
            let waited = ms(self.holder.measured.late_wait_ms?);
            let part = self.part(&self.holder, Part::Approvals, waited);
            Some(SlowPart { subject: Subject::Cluster, loses_blocks: waited >= self.allowed() * 2, ..part })
        };
        let of_node = || self.others.iter().find_map(|standby| self.later_node(standby));
        let of_holder = of_signer(&self.holder).or_else(of_node).or_else(of_cluster);
        self.others.iter().filter_map(of_signer).chain(of_holder).collect()
    }

    fn slowest_part(&self, signer: &SignerTime) -> SlowPart {
        let (sync, signature) = (ms(signer.measured.sync_ms), ms(signer.measured.signature_ms));
        // The signature of a split key includes a round trip and can wait for syncs, so it is blamed last.
        let waits_for_disk = self.is_split && sync * 4 > self.allowed();
        let (part, takes) = if signature > sync.max(signer.round_trip) * 2 && !waits_for_disk {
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
        SlowPart { subject, part, takes, block_time: self.block_time(), loses_blocks: false }
    }
}
