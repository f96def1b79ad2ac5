//! The one measure of slowness: how long a validator node waits for the signatures of a block, against the block time.

use crate::kind::Kind;
use crate::problem::{Problem, Subject};
use crate::times::{ALLOWED_MAX, ALLOWED_MIN, TRIAL_PART_MAX};
use std::fmt;
use std::time::Duration;

/// A part is blamed after this many stalls. Two can be chance.
pub const STALLS_MIN: usize = 3;
/// A signer remembers this many stalls of each key.
pub const STALLS_KEPT: usize = 16;

/// A single request has stalled after this time. Two such votes make a block late.
pub fn stall_after(block_time: Option<Duration>) -> Duration {
    ALLOWED_MIN.max(allowed_wait(block_time) / 2)
}

/// The longest wait for all signatures of one block that is not late. At twice this time, blocks are lost.
pub fn allowed_wait(block_time: Option<Duration>) -> Duration {
    block_time.map_or(ALLOWED_MAX, |block_time| (block_time / 2).clamp(ALLOWED_MIN, ALLOWED_MAX))
}

/// Where the time of a vote can go.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Part {
    Disk,
    /// From a signer to the leader, or from a guard node to a quorum. It includes the processors at both ends.
    RoundTrip,
    /// For a split key: the fastest cosigners.
    KeyStore,
    ValidatorNode,
    /// No part of a signer explains the wait.
    Approvals,
    /// Between guard nodes, packets of full size never arrive. `None`: on several links of this node.
    LargePackets {
        only_to: Option<u64>,
    },
}

/// A part that is slow, with the figure.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SlowPart {
    pub subject: Subject,
    pub part: Part,
    pub takes: Duration,
    /// Of the key that was measured. `None`: unknown, or no key was.
    pub block_time: Option<Duration>,
    /// That key is split, so each vote waits for the part twice.
    pub is_split: bool,
    /// Blocks are lost while this part has the work.
    pub loses_blocks: bool,
}

impl SlowPart {
    pub fn problem(&self, lasted: Duration) -> Problem {
        let problem = if self.loses_blocks {
            Problem::of(Kind::TooSlow, &self.subject, self.to_string())
        } else {
            Problem::of(Kind::Slow, &self.subject, self.to_string())
        };
        problem.lasting(Some(lasted))
    }

    /// Whether a newer measurement is no news. Each new text is a new message of the webhook.
    pub fn is_like(&self, newer: &Self) -> bool {
        let is_similar = newer.takes < self.takes * 3 / 2 && self.takes < newer.takes * 3 / 2;
        self.part == newer.part && is_similar && self.loses_blocks == newer.loses_blocks
    }
}

impl fmt::Display for SlowPart {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (name, other_end) = match &self.subject {
            Subject::Signer(name) => (name.to_string(), "the leader"),
            other => (other.to_string(), "a quorum"),
        };
        match self.part {
            Part::Disk => write!(f, "a sync on {name} takes"),
            Part::RoundTrip => write!(f, "a round trip from {name} to {other_end} takes"),
            Part::KeyStore => write!(f, "a signature on {name} takes"),
            Part::ValidatorNode => write!(f, "the validator node of {name} is late by"),
            Part::Approvals => write!(f, "the approvals of a block take"),
            Part::LargePackets { only_to } => {
                let peers = only_to.map_or("the other nodes".to_owned(), |id| Subject::Node(id).to_string());
                return write!(f, "large packets from {name} to {peers} are lost: check the MTU");
            }
        }?;

        write!(f, " {}", rounded(self.takes))?;
        if self.takes >= TRIAL_PART_MAX {
            f.write_str(" or more")?;
        }
        match self.block_time {
            Some(block_time) => write!(f, "; blocks take {}", rounded(block_time)),
            None => Ok(()),
        }
    }
}

fn rounded(time: Duration) -> String {
    let ms = time.as_millis();
    let tenths = (ms + 50) / 100;
    match (tenths / 10, tenths % 10) {
        (0, _) => format!("{} ms", (ms + 5) / 10 * 10),
        (seconds, 0) => format!("{seconds} s"),
        (seconds, tenths) => format!("{seconds}.{tenths} s"),
    }
}
