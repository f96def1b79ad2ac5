//! Planned work that pages no operator. No approval and no lease depends on it.

use crate::ids::{Epoch, KeyId};
use crate::rule::Rule;
use crate::text::{Reason, SignerId};
use crate::verdict::Verdict;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::fmt;
use minicbor::{Decode, Encode};

/// Work at a height begins this many blocks earlier, so that it is in force before a fast chain halts.
pub const BLOCKS_BEFORE: u64 = 10;
/// It ends this many blocks after its height, so that a validator that missed the restart of its chain pages.
pub const BLOCKS_AFTER: u64 = 50;
/// One week. A forgotten announcement must not hide outages permanently.
pub const DURATION_MAX_MS: u64 = 7 * 24 * 3_600_000;

/// What the work affects.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Encode, Decode)]
pub enum Target {
    /// All keys and signers, but no guard node.
    #[n(0)]
    All,
    #[n(1)]
    Key(#[n(0)] KeyId),
    #[n(2)]
    Signer(#[n(0)] SignerId),
}

/// Times are in ms since 1970, by the clock of the leader.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Encode, Decode)]
pub struct Announcement {
    #[n(0)]
    pub target: Target,
    /// The operator's reason. A target has one announcement for each title.
    #[n(1)]
    pub title: Reason,
    /// Tells it from an announcement that has replaced it.
    #[n(2)]
    pub announced_ms: u64,
    #[n(3)]
    pub duration_ms: u64,
    #[n(4)]
    pub height: Option<u64>,
    /// `None`: it waits for its height.
    #[n(5)]
    pub began_ms: Option<u64>,
    /// The work starts keys, as a restore does. So a key that has signed pages again.
    #[cbor(n(6), skip_if = "core::ops::Not::not")]
    pub ends_at_first_signature: bool,
}

/// What a command does with its announcement.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Encode, Decode)]
pub enum Step {
    #[n(0)]
    Add,
    /// The chain is near the height at this time.
    #[n(1)]
    Begin(#[n(0)] u64),
    #[n(2)]
    End,
}

impl Step {
    /// The name in reports. It must not change.
    pub fn label(self) -> &'static str {
        match self {
            Self::Add => "work-announced",
            Self::Begin(_) => "work-began",
            Self::End => "work-ended",
        }
    }
}

impl Announcement {
    /// Leaves room in a [`Reason`] for the name of any author.
    pub const TITLE_BYTES_MAX: usize = 160;

    /// `None`: it waits for its height.
    pub fn until_ms(&self) -> Option<u64> {
        Some(self.began_ms?.saturating_add(self.duration_ms))
    }

    pub fn is_in_force(&self, unix_ms: u64) -> bool {
        self.until_ms().is_some_and(|until_ms| unix_ms < until_ms)
    }

    /// What the leader must propose now. `chain_height` is `None` if it is unknown.
    pub fn due_step(&self, unix_ms: u64, chain_height: Option<u64>) -> Option<Step> {
        let has_begun = self.began_ms.is_some();
        if has_begun && !self.is_in_force(unix_ms) {
            return Some(Step::End);
        }

        let (height, chain_height) = self.height.zip(chain_height)?;
        if chain_height >= height.saturating_add(BLOCKS_AFTER) {
            Some(Step::End)
        } else if !has_begun && chain_height >= height.saturating_sub(BLOCKS_BEFORE) {
            Some(Step::Begin(unix_ms))
        } else {
            None
        }
    }
}

/// Without the key and the title, which the audit trail shows beside it.
impl fmt::Display for Announcement {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.target {
            Target::All => f.write_str("work on all keys")?,
            Target::Key(_) => f.write_str("work")?,
            Target::Signer(name) => write!(f, "work on signer {name}")?,
        }
        if let Some(height) = self.height {
            write!(f, " at height {height}")?;
        }
        write!(f, " for {} s", self.duration_ms.div_ceil(1_000))
    }
}

/// The announcements that have not ended. No list is empty.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default, Encode, Decode)]
#[cbor(transparent)]
pub struct Announcements(#[n(0)] BTreeMap<Target, Vec<Announcement>>);

impl Announcements {
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub fn iter(&self) -> impl Iterator<Item = &Announcement> {
        self.0.values().flatten()
    }

    pub fn of(&self, target: &Target) -> &[Announcement] {
        self.0.get(target).map(Vec::as_slice).unwrap_or_default()
    }

    /// Those that apply to a key which has signed since its start.
    #[must_use]
    pub fn after_first_signature(&self) -> Self {
        let mut lists = self.0.clone();
        lists.retain(|_, list| {
            list.retain(|announcement| !announcement.ends_at_first_signature);
            !list.is_empty()
        });
        Self(lists)
    }

    /// Whether an outage of this key is planned now. It is not while one of its `signers` should work.
    pub fn covers_key(&self, key: KeyId, signers: &[SignerId], unix_ms: u64) -> bool {
        self.is_in_force(&Target::Key(key), unix_ms)
            || !signers.is_empty() && signers.iter().all(|signer| self.covers_signer(signer, unix_ms))
    }

    /// Whether an outage of this signer is planned now.
    pub fn covers_signer(&self, signer: &SignerId, unix_ms: u64) -> bool {
        self.is_in_force(&Target::All, unix_ms) || self.is_in_force(&Target::Signer(signer.clone()), unix_ms)
    }

    fn is_in_force(&self, target: &Target, unix_ms: u64) -> bool {
        self.of(target).iter().any(|announcement| announcement.is_in_force(unix_ms))
    }

    /// A late `Begin` or `End` leaves a replacement alone. No record changes, so the result has no version.
    pub(crate) fn apply(&mut self, announcement: &Announcement, step: Step) -> Verdict {
        let before = self.0.remove(&announcement.target).unwrap_or_default();
        let has_title = |known: &Announcement| known.title == announcement.title;
        let is_same =
            |known: &Announcement| has_title(known) && known.announced_ms == announcement.announced_ms;

        let mut list = before.clone();
        match step {
            Step::Add if list.iter().any(is_same) => {}
            Step::Add => {
                list.retain(|known| !has_title(known));
                list.push(announcement.clone());
            }
            Step::Begin(unix_ms) => {
                if let Some(known) = list.iter_mut().find(|known| is_same(known)) {
                    known.began_ms.get_or_insert(unix_ms);
                }
            }
            Step::End => list.retain(|known| !is_same(known)),
        }

        let verdict = match list == before {
            true => Verdict::AlreadyDone { rule: Rule::KeyChanged, epoch: Epoch(0), version: 0 },
            false => Verdict::Changed { version: 0 },
        };
        if !list.is_empty() {
            self.0.insert(announcement.target.clone(), list);
        }
        verdict
    }
}
