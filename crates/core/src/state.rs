//! The replicated state: the book, the newest applied log position, the audit chain, and the head of the event trail.
//!
//! Replicas that applied the same log have the same bytes.

use crate::audit::AuditChain;
use crate::book::{Book, RULES_NEWEST, Sources};
use crate::command::{Action, Command};
use crate::events::{AlarmRecord, Recorded, Stamp, TrailHead, TrailView};
use crate::ids::{ClusterId, Digest, KeyId, LogPosition};
use crate::intent::Position;
use crate::key::{KeyRecord, Protocol};
use crate::outage::{Progress, Reached};
use crate::text::{KeyName, Reason};
use crate::verdict::{Approval, Verdict};
use alloc::boxed::Box;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use minicbor::{Decode, Encode};
use sha2::{Digest as _, Sha256};

/// Version of the encoding that [`State::to_bytes`] writes and [`State::from_bytes`] reads.
pub const STATE_FORMAT: u32 = 1;

/// The authoritative record of a cluster.
#[derive(Clone, PartialEq, Eq, Debug, Encode, Decode)]
pub struct State {
    #[n(0)]
    book: Book,
    #[n(1)]
    applied: Option<LogPosition>,
    #[n(2)]
    chain: AuditChain,
    /// `None` before the first entry with a stamp.
    #[n(3)]
    trail: Option<Box<TrailHead>>,
    /// Of the CometBFT keys that have signed since rule version 9, or were added since 10. No verdict reads it.
    #[cbor(n(4), skip_if = "BTreeMap::is_empty")]
    progress: BTreeMap<KeyId, Progress>,
}

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum StateError {
    /// Truncated, damaged, or not a state.
    #[error("malformed state")]
    Undecodable,
    #[error("the state has format {found}, but this release reads up to {STATE_FORMAT}; upgrade it")]
    NewerFormat { found: u32 },
    #[error("the state has rule version {found}, but this release knows up to {RULES_NEWEST}; upgrade it")]
    NewerRules { found: u32 },
    /// The bytes decode, but this code would encode the state differently. Then replicas could not compare their
    /// states.
    #[error("the state is not in its canonical encoding")]
    NotCanonical,
}

impl State {
    /// The state of a cluster before its first command. Only `node format` and a replay from the start create it (S6).
    pub fn genesis(cluster: ClusterId) -> Self {
        Self {
            book: Book::new(cluster),
            applied: None,
            chain: AuditChain::start(),
            trail: None,
            progress: BTreeMap::new(),
        }
    }

    /// The first state of a new cluster after a restore or a forced recovery.
    ///
    /// # Panics
    /// If it is the same cluster.
    pub fn restored(&self, cluster: ClusterId, reason: &Reason, sources: Sources) -> Self {
        let book = self.book.restored(cluster, reason, sources);
        let trail = Some(Box::new(self.trail.clone().unwrap_or_default().restored(self.cluster(), reason)));

        // The audit chain starts with a digest of the state. So replicas that were restored from different backups
        // differ from the first command on.
        let progress = self.progress.clone();
        let mut restored = Self { book, applied: None, chain: AuditChain::start(), trail, progress };
        restored.chain = AuditChain::after_restore(restored.digest());
        restored
    }

    /// This state with alarms that no leader could log. For restores, which end them.
    #[must_use]
    pub fn with_alarms(mut self, alarms: impl IntoIterator<Item = AlarmRecord>) -> Self {
        let alarms = alarms.into_iter().map(|alarm| (alarm.id.clone(), alarm));
        self.trail.get_or_insert_default().alarms.extend(alarms);
        self
    }

    /// This state as if its rules had been raised, without an entry in the log. For restores and tests.
    pub fn with_newest_rules(self) -> Self {
        Self { book: self.book.with_newest_rules(), ..self }
    }

    pub fn book(&self) -> &Book {
        &self.book
    }

    pub fn cluster(&self) -> ClusterId {
        self.book.cluster()
    }

    pub fn rule_version(&self) -> u32 {
        self.book.rules()
    }

    /// Newest applied log position; `None` before the first command.
    pub fn applied(&self) -> Option<LogPosition> {
        self.applied
    }

    /// The audit chain after the newest applied command.
    pub fn audit_chain(&self) -> AuditChain {
        self.chain
    }

    pub fn key(&self, key: KeyId) -> Option<&KeyRecord> {
        self.book.key(key)
    }

    pub fn key_named(&self, name: &KeyName) -> Option<(KeyId, &KeyRecord)> {
        self.book.key_named(name)
    }

    /// All keys, by id.
    pub fn keys(&self) -> impl ExactSizeIterator<Item = (KeyId, &KeyRecord)> {
        self.book.keys()
    }

    /// The keys after this one, sorted by ID; without an argument, all keys.
    pub fn keys_after(&self, after: Option<KeyId>) -> impl Iterator<Item = (KeyId, &KeyRecord)> {
        self.book.keys_after(after)
    }

    /// Applies one command.
    ///
    /// # Panics
    /// If the log is applied out of order, or if the command needs a later release ([`Book::understands`]). In both
    /// cases, this replica must stop.
    pub fn apply(&mut self, at: LogPosition, command: &Command) -> Verdict {
        assert!(
            self.applied.is_none_or(|applied| applied < at),
            "the log is applied in order, each item once"
        );
        let verdict = self.book.apply(at, command);
        self.applied = Some(at);
        self.chain = self.chain.extend(at, command, &verdict);
        verdict
    }

    /// Applies the commands of one log entry in order. Each command gets its own verdict.
    ///
    /// # Panics
    /// As [`Self::apply`].
    pub fn apply_batch(&mut self, log_index: u64, commands: &[Command]) -> Vec<Verdict> {
        let items = (0_u32..).zip(commands);
        items.map(|(item, command)| self.apply(LogPosition { log_index, item }, command)).collect()
    }

    /// Adds a log entry to the event trail. Call this for each entry with a batch, after its commands are applied.
    pub fn record(
        &mut self,
        log_index: u64,
        stamp: Option<&Stamp>,
        commands: &[Command],
        verdicts: &[Verdict],
    ) -> Recorded {
        if stamp.is_none() && self.trail().is_none() {
            return Recorded::default();
        }
        if let Some(stamp) = stamp.filter(|_| !self.book.old_rules().lacks_accounts) {
            for (command, verdict) in commands.iter().zip(verdicts) {
                self.record_progress(verdict, stamp.unix_ms);
                self.record_stated_progress(command, verdict, stamp.unix_ms);
            }
        }

        let trail = self.trail.get_or_insert_with(|| {
            let is_addition = |(command, verdict): &(&Command, &Verdict)| {
                matches!((&command.action, verdict), (Action::AddKey(_), Verdict::Changed { version: 1 }))
            };
            let mut trail = Box::<TrailHead>::default();
            trail.outline.has_earlier_keys =
                self.book.keys_ever() > commands.iter().zip(verdicts).filter(is_addition).count();
            trail
        });
        trail.record(
            &self.book,
            log_index,
            stamp,
            commands,
            verdicts,
            self.applied.map(|at| (at, self.chain)),
        )
    }

    fn record_progress(&mut self, verdict: &Verdict, unix_ms: u64) {
        let (key, is_cometbft, height) = match verdict {
            Verdict::Approved(approved) if approved.approval == Approval::Fresh => {
                (approved.key, matches!(approved.position, Position::Cometbft(_)), approved.position.height())
            }
            Verdict::Reserved(reserved) => {
                (reserved.key, reserved.watermark.protocol() == Protocol::Cometbft, reserved.up_to_height)
            }
            _ => return,
        };
        if is_cometbft {
            let now = Reached { height, unix_ms };
            self.progress.entry(key).or_insert(Progress::new(now)).advance(now);
        }
    }

    /// A validator can wait for weeks until it enters the set. So the time counts from its signing history.
    fn record_stated_progress(&mut self, command: &Command, verdict: &Verdict, unix_ms: u64) {
        if !matches!(verdict, Verdict::Changed { .. }) || self.book.old_rules().lacks_stated_progress {
            return;
        }
        let Some(record) = self.book.key(command.key).filter(|it| it.chain.protocol() == Protocol::Cometbft)
        else {
            self.progress.remove(&command.key);
            return;
        };

        let now = Reached { height: record.reach_height(), unix_ms };
        match command.action {
            Action::AddKey(_) => drop(self.progress.insert(command.key, Progress::new(now))),
            Action::Import { .. } => {
                self.progress.entry(command.key).or_insert(Progress::new(now)).import(now)
            }
            _ => {}
        }
    }

    pub(crate) fn progress(&self, key: KeyId) -> Option<&Progress> {
        self.progress.get(&key)
    }

    /// `None`: no entry has had a stamp.
    pub fn trail(&self) -> Option<&TrailHead> {
        self.trail.as_deref().filter(|trail| trail.outline.began_ms.is_some())
    }

    pub fn trail_view(&self) -> Option<TrailView> {
        Some(self.trail()?.view(&self.book, self.applied.map(|at| (at, self.chain))))
    }

    /// The canonical encoding: equal states have equal bytes, and no other bytes decode to them.
    pub fn to_bytes(&self) -> Vec<u8> {
        let mut bytes = STATE_FORMAT.to_be_bytes().to_vec();
        let Ok(()) = minicbor::encode(self, &mut bytes) else {
            unreachable!("writing to memory cannot fail")
        };
        bytes
    }

    /// Reads what [`Self::to_bytes`] wrote.
    ///
    /// # Errors
    /// If the bytes are something else, or from a later release.
    pub fn from_bytes(bytes: &[u8]) -> Result<Self, StateError> {
        let (format, body) = bytes.split_first_chunk::<4>().ok_or(StateError::Undecodable)?;
        let format = u32::from_be_bytes(*format);
        if format > STATE_FORMAT {
            return Err(StateError::NewerFormat { found: format });
        }
        let state: Self = minicbor::decode(body).map_err(|_| StateError::Undecodable)?;
        if state.rule_version() > RULES_NEWEST {
            return Err(StateError::NewerRules { found: state.rule_version() });
        }
        if state.to_bytes() != bytes {
            return Err(StateError::NotCanonical);
        }
        Ok(state)
    }

    /// SHA-256 over the canonical encoding.
    pub fn digest(&self) -> Digest {
        Digest(Sha256::digest(self.to_bytes()).into())
    }
}
