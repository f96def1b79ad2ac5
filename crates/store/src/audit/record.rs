//! One record of the audit trail, and its encoding.

use interlock_core::{AuditChain, Command, Holder, KeyId, LogPosition, Rule, Verdict};
use minicbor::{Decode, Encode};

use crate::state_machine::AppliedEntry;

/// Bytes before each encoded record: length 4, CRC32C of the rest 4.
pub(super) const RECORD_HEADER_BYTES: usize = 8;
/// Largest encoded record. A command is limited by the size of its batch, and its verdict has a similar size.
pub(super) const RECORD_BYTES_MAX: usize = 2 * crate::batch::BATCH_BYTES_MAX;

/// A command at one log position, with its verdict. Equal on every replica, except for the time.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct AuditRecord {
    #[n(0)]
    pub at: LogPosition,
    #[n(1)]
    pub command: Command,
    #[n(2)]
    pub verdict: Verdict,
    /// The audit chain after this command.
    #[n(3)]
    pub chain: AuditChain,
    /// In ms since 1970: the stamp of its entry, or else when this node applied it. Only for operators: no chain or
    /// verdict uses it. `None` if it was not recorded.
    #[n(4)]
    pub applied_at_ms: Option<u64>,
}

#[derive(Debug, Clone)]
pub(super) struct EntryRecords {
    /// The audit chain before the first record.
    pub(super) before: AuditChain,
    /// In order.
    pub(super) records: Vec<AuditRecord>,
}

impl EntryRecords {
    /// The records of an entry that this node applied at this time.
    pub(super) fn of(entry: &AppliedEntry, applied_at_ms: Option<u64>) -> EntryRecords {
        let items = entry.batch.commands().iter().zip(&entry.verdicts.0).zip(&entry.chain);
        let records = (0_u32..)
            .zip(items)
            .map(|(item, ((command, verdict), chain))| AuditRecord {
                at: LogPosition { log_index: entry.log_id.index(), item },
                command: command.clone(),
                verdict: verdict.clone(),
                chain: *chain,
                applied_at_ms,
            })
            .collect();
        EntryRecords { before: entry.chain_before, records }
    }
}

/// What some bytes start with.
pub(super) enum Decoded {
    /// A complete record and its size in bytes.
    Whole(Box<AuditRecord>, usize),
    /// The beginning of one.
    Short,
    /// No record.
    Damaged,
}

impl AuditRecord {
    pub fn key(&self) -> KeyId {
        self.command.key
    }

    pub fn rule(&self) -> Rule {
        self.verdict.rule()
    }

    /// The signer process that sent the command, or that got the lease; `None` for an operator's change.
    pub fn holder(&self) -> Option<&Holder> {
        self.command.action.holder()
    }

    pub(super) fn encode(&self, buffer: &mut Vec<u8>) {
        let start = buffer.len();
        buffer.extend_from_slice(&[0; RECORD_HEADER_BYTES]);
        minicbor::encode(self, &mut *buffer)
            .expect("a command and a verdict that were applied encode into memory");
        let body = start + RECORD_HEADER_BYTES;
        // Bounded by RECORD_BYTES_MAX.
        let length = (buffer.len() - body) as u32;
        let checksum = crc32c::crc32c(&buffer[body..]);
        buffer[start..start + 4].copy_from_slice(&length.to_le_bytes());
        buffer[start + 4..body].copy_from_slice(&checksum.to_le_bytes());
    }

    pub(super) fn decode(bytes: &[u8]) -> Decoded {
        let Some(header) = bytes.first_chunk::<RECORD_HEADER_BYTES>() else { return Decoded::Short };
        let length = u32::from_le_bytes([header[0], header[1], header[2], header[3]]) as usize;
        let checksum = u32::from_le_bytes([header[4], header[5], header[6], header[7]]);
        if length == 0 || length > RECORD_BYTES_MAX {
            return Decoded::Damaged;
        }
        let end = RECORD_HEADER_BYTES + length;
        let Some(body) = bytes.get(RECORD_HEADER_BYTES..end) else { return Decoded::Short };
        if crc32c::crc32c(body) != checksum {
            return Decoded::Damaged;
        }
        minicbor::decode(body).map_or(Decoded::Damaged, |record| Decoded::Whole(Box::new(record), end))
    }

    /// The record without header and checksum, to send it to another process.
    pub fn to_bytes(&self) -> Vec<u8> {
        minicbor::to_vec(self).expect("a command and a verdict that were applied encode into memory")
    }

    pub fn from_bytes(bytes: &[u8]) -> Result<AuditRecord, String> {
        minicbor::decode(bytes).map_err(|error| error.to_string())
    }
}
