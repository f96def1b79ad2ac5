//! The record of a local watermark, and its file.
//!
//! Format 2 has the end of an open window. A record without a window is written in format 1, so that older releases can
//! read it. After a failed write, the file is not written any more, because its content is unknown.

use super::{LocalRefusal, Mark};
use interlock_core::cometbft::Step;
use interlock_core::{ChainId, ClusterId, KeyId, SignerId};
use interlock_disk::RecordFile;
use minicbor::{Decode, Encode};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, MutexGuard, OnceLock, PoisonError};

/// Newest version of the record's encoding that this program reads.
pub(crate) const FORMAT_NEWEST: u32 = 2;
/// Without a window.
const FORMAT_PLAIN: u32 = 1;
/// With the end of an open window.
const FORMAT_WINDOW: u32 = 2;
/// Room for the record in its file; it has about 150 bytes.
pub(crate) const RECORD_MAX_BYTES: usize = 1024;

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub(crate) struct Record {
    #[n(0)]
    pub(crate) cluster: ClusterId,
    #[n(1)]
    pub(crate) key: KeyId,
    /// Up to and including this height, only `signed` or `pending` can be signed again.
    #[n(2)]
    pub(crate) floor_height: u64,
    #[n(3)]
    pub(crate) signed: Option<Mark>,
    #[n(4)]
    pub(crate) pending: Option<Mark>,
    /// End of the open window. A process that reads this from disk must assume that heights up to this one were signed.
    #[n(5)]
    pub(crate) window_height: Option<u64>,
    /// The signer of this watermark. A restored guard cluster needs the watermark of every signer. Older files do not
    /// have this field.
    #[n(6)]
    pub(crate) signer: Option<SignerId>,
    /// Chain of the key. With it, a chain that restarted under another ID is not mistaken for a wrong key file. Older
    /// files do not have this field.
    #[n(7)]
    pub(crate) chain_id: Option<ChainId>,
    /// Up to this height, messages may have been signed, so this part of `floor_height` must never fall. The rest of
    /// the floor came from the guard cluster. Older files do not have this field: then messages may have been signed up
    /// to the whole floor.
    #[n(8)]
    pub(crate) may_have_signed_height: Option<u64>,
    /// For a chain whose kinds of messages advance independently: the marks of its votes. `signed` and `pending` are
    /// then those of its blocks. `None`: all messages of the chain have one order.
    #[n(9)]
    pub(crate) votes: Option<Votes>,
    /// Absent in the files of all other keys, so that these stay as older releases wrote them.
    #[n(10)]
    pub(crate) is_generic: Option<bool>,
    /// The clusters that it was enrolled in, oldest first. Older releases do not write this field.
    #[cbor(n(11), skip_if = "Vec::is_empty")]
    pub(crate) clusters: Vec<ClusterId>,
}

/// The newest marks of messages that have one order.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Encode, Decode)]
pub(crate) struct Marks {
    #[n(0)]
    pub(crate) signed: Option<Mark>,
    #[n(1)]
    pub(crate) pending: Option<Mark>,
}

/// The marks of both votes of a round.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Encode, Decode)]
pub(crate) struct Votes {
    #[n(0)]
    first: Marks,
    #[n(1)]
    second: Marks,
}

impl Record {
    /// Empty: unknown. Each `--repin` of an older release has set `may_have_signed_height`.
    pub(crate) fn known_clusters(&self) -> Vec<ClusterId> {
        let is_first = self.clusters.is_empty() && self.may_have_signed_height == Some(0);
        if is_first { vec![self.cluster] } else { self.clusters.clone() }
    }

    /// The marks that a message of this step is compared with.
    pub(crate) fn marks(&self, step: Step) -> Marks {
        match (&self.votes, step) {
            (Some(votes), Step::Prevote) => votes.first,
            (Some(votes), Step::Precommit) => votes.second,
            (_, Step::Proposal) | (None, _) => Marks { signed: self.signed, pending: self.pending },
        }
    }

    pub(crate) fn set_marks(&mut self, step: Step, marks: Marks) {
        match (&mut self.votes, step) {
            (Some(votes), Step::Prevote) => votes.first = marks,
            (Some(votes), Step::Precommit) => votes.second = marks,
            (_, Step::Proposal) | (None, _) => (self.signed, self.pending) = (marks.signed, marks.pending),
        }
    }

    /// Everything that was signed, or may have been.
    pub(crate) fn all_marks(&self) -> impl Iterator<Item = Mark> {
        let votes = self.votes.unwrap_or_default();
        let blocks = Marks { signed: self.signed, pending: self.pending };
        let all = [blocks, votes.first, votes.second];
        all.into_iter().flat_map(|Marks { signed, pending }| signed.into_iter().chain(pending))
    }

    /// Returns the version of the format, and the bytes.
    pub(crate) fn encode(&self) -> (u32, Vec<u8>) {
        let Ok(bytes) = minicbor::to_vec(self) else { unreachable!("writing to memory cannot fail") };
        (if self.window_height.is_some() { FORMAT_WINDOW } else { FORMAT_PLAIN }, bytes)
    }

    /// Decodes a record that another process wrote. If a window was open, only that process knew what it signed there,
    /// so all heights of the window are excluded. The guard cluster does the same, because the holder of the window is
    /// gone.
    pub(crate) fn decode(bytes: &[u8]) -> Result<Self, String> {
        let mut decoder = minicbor::Decoder::new(bytes);
        let mut record: Self = decoder.decode().map_err(|error| error.to_string())?;
        if decoder.position() != bytes.len() {
            return Err(format!("{} bytes follow the record", bytes.len() - decoder.position()));
        }
        let forgotten = record.window_height.unwrap_or(0);
        record.may_have_signed_height = record.may_have_signed_height.map(|height| height.max(forgotten));
        record.floor_height = record.floor_height.max(record.window_height.take().unwrap_or(0));
        Ok(record)
    }
}

/// The file of one watermark, shared by all tasks that write to it.
#[derive(Debug)]
pub(crate) struct Durable {
    file: Mutex<RecordFile>,
    failed: OnceLock<String>,
    /// The end of the window in the newest record that was written. Zero: no window.
    window_height: AtomicU64,
}

impl Durable {
    pub(crate) fn new(file: RecordFile) -> Self {
        Self { file: Mutex::new(file), failed: OnceLock::new(), window_height: AtomicU64::new(0) }
    }

    /// The end of the window that is on disk. This does not wait for a running write.
    pub(crate) fn window_height(&self) -> Option<u64> {
        Some(self.window_height.load(Ordering::Acquire)).filter(|height| *height > 0)
    }

    /// Returns an error after a failed write: then nothing is signed any more.
    pub(crate) fn check(&self) -> Result<(), LocalRefusal> {
        match self.failed.get() {
            Some(reason) => Err(LocalRefusal::Failed { reason: reason.clone() }),
            None => Ok(()),
        }
    }

    /// Waits until no other task writes.
    pub(crate) fn lock(&self) -> MutexGuard<'_, RecordFile> {
        // If a write panicked halfway, the file refuses all further writes.
        self.file.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Whether a task writes, or is about to write.
    #[cfg(test)]
    pub(crate) fn is_locked(&self) -> bool {
        self.file.try_lock().is_err()
    }

    /// Makes the record durable. Blocks.
    pub(crate) fn write(
        &self,
        file: &mut MutexGuard<'_, RecordFile>,
        record: &Record,
    ) -> Result<(), LocalRefusal> {
        self.check()?;
        let (version, bytes) = record.encode();
        file.upgrade(version, &bytes).map_err(|error| {
            let reason = error.to_string();
            LocalRefusal::Failed { reason: self.failed.get_or_init(|| reason).clone() }
        })?;
        self.window_height.store(record.window_height.unwrap_or(0), Ordering::Release);
        Ok(())
    }
}
