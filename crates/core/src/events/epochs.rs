//! The account of Ethereum validators. Their duties come by the clock, so a sum and its exceptions describe a day.
//!
//! With 1 % of the attestations missed, a validator needs about 30 bytes a day.

use crate::KeyId;
use alloc::vec::Vec;
use core::ops::Range;
use minicbor::{Decode, Encode};

/// A sheet with so many exceptions and proposals becomes an event before the day ends.
const LINES_MAX: usize = 16;

/// The times of the epochs of one network.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Encode, Decode)]
pub struct EpochClock {
    #[n(0)]
    pub genesis_seconds: u64,
    #[n(1)]
    pub epoch_ms: u64,
    #[n(2)]
    pub slots_per_epoch: u64,
}

impl EpochClock {
    /// When the epoch begins, in ms since 1970.
    pub fn start_ms(self, epoch: u64) -> u64 {
        self.genesis_seconds.saturating_mul(1000).saturating_add(epoch.saturating_mul(self.epoch_ms))
    }

    /// The epochs that begin in this time.
    pub fn epochs_in(self, ms: &Range<u64>) -> Range<u64> {
        let first_from = |ms: u64| ms.saturating_sub(self.start_ms(0)).div_ceil(self.epoch_ms.max(1));
        first_from(ms.start)..first_from(ms.end)
    }

    pub fn epoch_of(self, slot: u64) -> u64 {
        slot / self.slots_per_epoch.max(1)
    }
}

/// The first 8 bytes of a key's ID. Whole IDs would be most of the trail.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Encode, Decode)]
#[cbor(transparent)]
pub struct KeyPrefix(#[n(0)] pub u64);

impl From<KeyId> for KeyPrefix {
    fn from(KeyId([a, b, c, d, e, f, g, h, ..]): KeyId) -> Self {
        Self(u64::from_be_bytes([a, b, c, d, e, f, g, h]))
    }
}

/// What a witness has read about one epoch.
#[derive(Clone, PartialEq, Eq, Debug, Encode, Decode)]
pub struct EpochNote {
    #[n(0)]
    pub clock: EpochClock,
    #[n(1)]
    pub epoch: u64,
    /// False: it is unknown which validators had to propose.
    #[n(2)]
    pub has_proposals: bool,
    #[n(3)]
    pub validators: Vec<ValidatorDuties>,
}

#[derive(Clone, PartialEq, Eq, Debug, Encode, Decode)]
pub struct ValidatorDuties {
    #[n(0)]
    pub key: KeyId,
    /// `None`: the chain has its attestation.
    #[n(1)]
    pub absence: Option<Absence>,
    #[n(2)]
    pub proposals: Vec<Proposal>,
}

/// Why the chain has no attestation of a validator.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Encode, Decode)]
#[cbor(index_only)]
pub enum Absence {
    #[n(0)]
    Missed,
    /// It owes none, and owed none before.
    #[n(1)]
    Pending,
    /// It owes none, and never will again.
    #[n(2)]
    Exited,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Encode, Decode)]
pub struct Proposal {
    #[n(0)]
    pub slot: u64,
    #[n(1)]
    pub is_made: bool,
}

/// Epochs in a row of one validator. The chain has its attestation of each, unless an exception says otherwise.
#[derive(Clone, PartialEq, Eq, Debug, Encode, Decode)]
pub struct Sheet {
    #[n(0)]
    pub key: KeyPrefix,
    #[n(1)]
    first_epoch: u64,
    #[n(2)]
    count: u16,
    #[n(3)]
    exceptions: Vec<Exception>,
    #[n(4)]
    pub proposals: Vec<Proposal>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Encode, Decode)]
struct Exception {
    /// `None`: it is about the proposals, which are unknown. Only such an exception overlaps others.
    #[n(0)]
    absence: Option<Absence>,
    /// From the first epoch of the sheet.
    #[n(1)]
    offset: u16,
    #[n(2)]
    count: u16,
}

impl Sheet {
    pub fn epochs(&self) -> Range<u64> {
        self.first_epoch..self.first_epoch.saturating_add(self.count.into())
    }

    /// Without an absence: the proposals of these epochs are unknown.
    pub fn exceptions(&self) -> impl Iterator<Item = (Option<Absence>, Range<u64>)> {
        self.exceptions.iter().map(|exception| {
            let first = self.first_epoch.saturating_add(exception.offset.into());
            (exception.absence, first..first.saturating_add(exception.count.into()))
        })
    }

    fn is_full(&self) -> bool {
        self.count == u16::MAX || self.exceptions.len() + self.proposals.len() >= LINES_MAX
    }

    fn add(&mut self, duties: &ValidatorDuties, has_proposals: bool) {
        if duties.absence.is_some() {
            self.except(duties.absence);
        }
        if !has_proposals && matches!(duties.absence, None | Some(Absence::Missed)) {
            self.except(None);
        }
        self.proposals.extend(&duties.proposals);
        self.count += 1;
    }

    fn except(&mut self, absence: Option<Absence>) {
        let offset = self.count;
        let is_continued = |it: &&mut Exception| it.absence == absence && it.offset + it.count == offset;
        match self.exceptions.iter_mut().rfind(is_continued) {
            Some(exception) => exception.count += 1,
            None => self.exceptions.push(Exception { absence, offset, count: 1 }),
        }
    }
}

/// What the state keeps of one validator.
#[derive(Clone, PartialEq, Eq, Debug, Encode, Decode)]
pub struct ValidatorAccount {
    #[n(0)]
    pub(super) clock: EpochClock,
    /// Earlier epochs are recorded, or stay unknown.
    #[n(1)]
    pub next_epoch: u64,
    #[n(2)]
    missed_in_a_row: u64,
    /// The epochs that are in no event yet.
    #[n(3)]
    pub(super) sheet: Option<Sheet>,
}

impl ValidatorAccount {
    pub(super) fn new(clock: EpochClock) -> Self {
        Self { clock, next_epoch: 0, missed_in_a_row: 0, sheet: None }
    }

    /// Whether the note has an epoch that this account lacks. With another clock, the account begins again.
    pub fn lacks(&self, note: &EpochNote) -> bool {
        self.clock != note.clock || self.next_epoch <= note.epoch
    }

    /// The newest recorded epochs, as far back as each lacks the attestation.
    pub fn missed_epochs(&self) -> Range<u64> {
        self.next_epoch.saturating_sub(self.missed_in_a_row)..self.next_epoch
    }

    /// Returns a sheet that must become an event now.
    pub(super) fn add(&mut self, note: &EpochNote, duties: &ValidatorDuties) -> Option<(EpochClock, Sheet)> {
        if !self.lacks(note) {
            return None;
        }
        let continues = self.clock == note.clock && self.next_epoch == note.epoch;
        let closed =
            self.sheet.take_if(|sheet| !continues || sheet.is_full()).map(|sheet| (self.clock, sheet));

        let sheet = self.sheet.get_or_insert_with(|| Sheet {
            key: duties.key.into(),
            first_epoch: note.epoch,
            count: 0,
            exceptions: Vec::new(),
            proposals: Vec::new(),
        });
        sheet.add(duties, note.has_proposals);

        self.missed_in_a_row = match duties.absence {
            Some(Absence::Missed) if continues => self.missed_in_a_row.saturating_add(1),
            absence => u64::from(absence == Some(Absence::Missed)),
        };
        self.clock = note.clock;
        self.next_epoch = note.epoch.saturating_add(1);
        closed
    }
}
