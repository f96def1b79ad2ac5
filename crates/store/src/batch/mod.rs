//! A batch of commands: the content of one log entry, encoded exactly once.
//!
//! Invariant: `encoded` is the encoding of `commands`. The log, the network and the size limit all use it. So a batch
//! with fields unknown to this release cannot be decoded: a node never applies only a part of what other nodes apply.

mod run;

use std::fmt;
use std::sync::Arc;

use interlock_core::events::{self, Stamp};
use interlock_core::{Action, Command};
use thiserror::Error;
use tokio::sync::Semaphore;

use crate::canonical::{Compared, compare};
use run::Run;

/// Largest encoded batch, in bytes. So a log entry stays below 512 KiB.
pub const BATCH_BYTES_MAX: usize = 512 * 1024;
pub const BATCH_COMMANDS_MAX: usize = 8192;
/// Approximate memory that a command uses outside its own struct: the name of a signer.
const COMMAND_HEAP_BYTES: usize = 48;
/// Version of the batch encoding, its first byte.
const BATCH_VERSION: u8 = 1;
/// In this version, a [`Stamp`] comes before the commands, and there may be no command.
const STAMPED_VERSION: u8 = 2;
/// The same, with a command about the fleet. A release without those asks for an upgrade, instead of reporting damage.
const FLEET_VERSION: u8 = 3;

/// Most bytes before the commands in an encoded batch: the version, a stamp without notes, and the number of commands.
const HEAD_BYTES_MAX: usize = 512;

/// Commands that are committed together, then applied one by one in order. Cheap to clone.
#[derive(Clone, derive_more::Display)]
#[display("{} commands, {} bytes", self.commands().len(), self.encoded().len())]
pub struct Batch {
    content: Arc<Content>,
}

struct Content {
    stamp: Option<Stamp>,
    commands: Vec<Command>,
    encoded: Vec<u8>,
    /// Closed when this node has the batch on its disk. It never has permits.
    on_disk: Semaphore,
}

/// Why commands cannot form a batch, or bytes cannot be decoded to one.
#[derive(Debug, Error, PartialEq, Eq)]
pub enum BatchError {
    #[error("a batch needs at least one command")]
    Empty,
    #[error("a batch of {count} commands is over the limit of {limit}; split it")]
    TooMany { count: usize, limit: usize },
    #[error("a batch of {bytes} bytes is over the limit of {limit}; split it")]
    TooLarge { bytes: usize, limit: usize },
    /// Written by a newer release, or not a batch.
    #[error("unknown batch encoding version {found} (newest known: {known}); upgrade this node")]
    Version { found: u8, known: u8 },
    #[error("malformed batch: {0}")]
    Malformed(String),
    /// The bytes decode, but this release would encode the batch differently.
    #[error("batch holds {found} bytes of commands of which this node knows {known}; upgrade this node")]
    NotCanonical { found: usize, known: usize },
}

impl Batch {
    /// Encodes `commands`.
    ///
    /// # Errors
    /// If there are no commands, too many, or they are too large together.
    pub fn new(commands: Vec<Command>) -> Result<Batch, BatchError> {
        if commands.is_empty() {
            return Err(BatchError::Empty);
        }
        if commands.len() > BATCH_COMMANDS_MAX {
            return Err(BatchError::TooMany { count: commands.len(), limit: BATCH_COMMANDS_MAX });
        }
        let mut encoded = vec![BATCH_VERSION];
        // Encoding into a Vec fails only if a type refuses a value. Such a value must not reach the log.
        minicbor::encode(&commands, &mut encoded)
            .map_err(|error| BatchError::Malformed(error.to_string()))?;
        if encoded.len() > BATCH_BYTES_MAX {
            return Err(BatchError::TooLarge { bytes: encoded.len(), limit: BATCH_BYTES_MAX });
        }
        encoded.shrink_to_fit();
        Ok(Batch::of_parts(None, commands, encoded))
    }

    /// Removes as many commands from the front as fit into one batch, and encodes each of them once.
    ///
    /// # Errors
    /// If there are no commands, or the first one is too large. That one is removed, and the others stay.
    pub fn of_front(commands: &mut Vec<Command>, stamp: Option<Stamp>) -> Result<Batch, BatchError> {
        let mut body = Vec::new();
        let (mut count, mut runs) = (0, 0);
        let mut refused = BatchError::Empty;
        let most = commands.len().min(BATCH_COMMANDS_MAX);
        while count < most {
            let before = body.len();
            let encoded = run::encode_first(&commands[count..most], &mut body);
            let bytes = HEAD_BYTES_MAX + body.len();
            match encoded {
                Err(error) => refused = BatchError::Malformed(error.to_string()),
                Ok(_) if bytes > BATCH_BYTES_MAX => {
                    refused = BatchError::TooLarge { bytes, limit: BATCH_BYTES_MAX };
                }
                Ok(more) => {
                    (count, runs) = (count + more, runs + 1);
                    continue;
                }
            }
            body.truncate(before);
            break;
        }
        let rest = commands.split_off(count.max(1).min(commands.len()));
        let taken = std::mem::replace(commands, rest);
        if count == 0 { Err(refused) } else { Batch::of_encoded(stamp, taken, runs, &body) }
    }

    /// A batch without commands.
    ///
    /// # Errors
    /// If the notes are too large together.
    pub fn of_notes(stamp: Stamp) -> Result<Batch, BatchError> {
        Batch::of_encoded(Some(stamp), Vec::new(), 0, &[])
    }

    fn of_parts(stamp: Option<Stamp>, commands: Vec<Command>, encoded: Vec<u8>) -> Batch {
        Batch { content: Arc::new(Content { stamp, commands, encoded, on_disk: Semaphore::new(0) }) }
    }

    /// Creates a batch. `body` contains the encoded commands as this number of runs.
    fn of_encoded(
        stamp: Option<Stamp>,
        commands: Vec<Command>,
        runs: u64,
        body: &[u8],
    ) -> Result<Batch, BatchError> {
        let is_of_fleet = |command: &Command| {
            matches!(command.action, Action::Fleet(_) | Action::SetTeam { .. } | Action::SkipWait { .. })
        };
        let version = if commands.iter().any(is_of_fleet) { FLEET_VERSION } else { STAMPED_VERSION };
        let mut encoded = match &stamp {
            Some(stamp) => [&[version], &*events::to_bytes(stamp)].concat(),
            None => vec![BATCH_VERSION],
        };
        let mut head = minicbor::Encoder::new(&mut encoded);
        let written = head.array(runs).map(|_| ());
        written.map_err(|error| BatchError::Malformed(error.to_string()))?;
        encoded.extend_from_slice(body);
        if encoded.len() > BATCH_BYTES_MAX {
            return Err(BatchError::TooLarge { bytes: encoded.len(), limit: BATCH_BYTES_MAX });
        }
        Ok(Batch::of_parts(stamp, commands, encoded))
    }

    /// Decodes the bytes from [`Batch::encoded`].
    ///
    /// # Errors
    /// If the bytes exceed a limit, have another version, are malformed, or have trailing bytes.
    pub fn decode(bytes: &[u8]) -> Result<Batch, BatchError> {
        if bytes.len() > BATCH_BYTES_MAX {
            return Err(BatchError::TooLarge { bytes: bytes.len(), limit: BATCH_BYTES_MAX });
        }
        let (stamp, body) = split_stamp(bytes)?;
        let mut decoder = minicbor::Decoder::new(body);
        let runs: Vec<Run> = decoder.decode().map_err(|error| BatchError::Malformed(error.to_string()))?;
        let rest = body.len() - decoder.position();
        if rest > 0 {
            return Err(BatchError::Malformed(format!("{rest} bytes follow it")));
        }
        let count = runs.iter().map(Run::len).sum();
        if count == 0 && stamp.is_none() {
            return Err(BatchError::Empty);
        }
        if count > BATCH_COMMANDS_MAX {
            return Err(BatchError::TooMany { count, limit: BATCH_COMMANDS_MAX });
        }
        check_canonical(&runs, body)?;
        let mut commands = Vec::with_capacity(count);
        runs.into_iter().for_each(|run| run.expand(&mut commands));
        Ok(Batch::of_parts(stamp, commands, bytes.to_vec()))
    }

    pub fn stamp(&self) -> Option<&Stamp> {
        self.content.stamp.as_ref()
    }

    pub fn commands(&self) -> &[Command] {
        &self.content.commands
    }

    /// Whether it has commands, and all of them ask for an approval.
    pub fn only_approves(&self) -> bool {
        let approves = |command: &Command| matches!(command.action, Action::Approve { .. });
        !self.commands().is_empty() && self.commands().iter().all(approves)
    }

    /// The encoding, for the log and for other nodes.
    pub fn encoded(&self) -> &[u8] {
        &self.content.encoded
    }

    /// Waits until this batch is in this node's log and on its disk. This does not mean that it is committed, so
    /// nothing may be acknowledged because of it. It means that the disk is ready for more.
    pub async fn on_disk(&self) {
        // A closed semaphore always answers with an error. This one never has permits.
        let _closed = self.content.on_disk.acquire().await;
    }

    /// Wakes the tasks that wait in [`Batch::on_disk`]. Call this only after the sync.
    pub(crate) fn mark_on_disk(&self) {
        self.content.on_disk.close();
    }

    /// Approximate memory use: the commands and their encoding.
    pub(crate) fn memory_bytes(&self) -> usize {
        let Content { commands, encoded, .. } = &*self.content;
        commands.capacity() * (size_of::<Command>() + COMMAND_HEAP_BYTES) + encoded.capacity()
    }
}

/// Returns the stamp of an encoded batch, and the bytes of its commands.
fn split_stamp(bytes: &[u8]) -> Result<(Option<Stamp>, &[u8]), BatchError> {
    match bytes.split_first().ok_or(BatchError::Empty)? {
        (&BATCH_VERSION, body) => Ok((None, body)),
        (&(STAMPED_VERSION | FLEET_VERSION), rest) => {
            let mut decoder = minicbor::Decoder::new(rest);
            let stamp: Stamp = decoder.decode().map_err(|error| BatchError::Malformed(error.to_string()))?;
            let (head, body) = rest.split_at(decoder.position());
            check_canonical(&stamp, head)?;
            Ok((Some(stamp), body))
        }
        (&found, _) => Err(BatchError::Version { found, known: FLEET_VERSION }),
    }
}

/// Encodes the value again, and only compares the bytes.
fn check_canonical(value: &impl minicbor::Encode<()>, body: &[u8]) -> Result<(), BatchError> {
    let compared = compare(value, body).map_err(|error| BatchError::Malformed(error.to_string()))?;
    match compared {
        Compared::Same => Ok(()),
        Compared::Other { written } => Err(BatchError::NotCanonical { found: body.len(), known: written }),
    }
}

impl PartialEq for Batch {
    fn eq(&self, other: &Batch) -> bool {
        self.encoded() == other.encoded()
    }
}

impl Eq for Batch {}

impl fmt::Debug for Batch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.commands()).finish()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use interlock_core::generic::GenericIntent;
    use interlock_core::{
        Action, ClusterId, Digest, Epoch, Holder, Incarnation, Intent, KeyId, Reason, SignerId,
    };

    fn freeze() -> Command {
        let reason = Reason::parse("x").unwrap();
        let action = Action::Freeze { expected_version: 1, reason, note: None };
        Command { cluster: ClusterId([1; 16]), key: KeyId([2; 32]), action }
    }

    /// Encodes one command as an array of one. The command's own array gets `fields` fields.
    fn with_fields(fields: u8, more: &[u8]) -> Vec<u8> {
        let mut bytes = Batch::new(vec![freeze()]).unwrap().encoded().to_vec();
        assert_eq!(bytes[..3], [BATCH_VERSION, 0x81, 0x83], "one command with three fields");
        bytes[2] = 0x80 + fields;
        bytes.extend_from_slice(more);
        bytes
    }

    fn named(length: usize) -> Command {
        let reason = Reason::parse(&"x".repeat(length)).unwrap();
        Command { action: Action::Freeze { expected_version: 1, reason, note: None }, ..freeze() }
    }

    #[test]
    fn only_a_command_about_the_fleet_needs_the_newest_version() {
        let expire = Action::Fleet(Box::new(interlock_core::fleet::FleetChange::Expire(1)));
        for (action, version) in [(freeze().action, STAMPED_VERSION), (expire, FLEET_VERSION)] {
            let stamp = Stamp { unix_ms: 1, author: None, notes: Vec::new() };
            let batch = Batch::of_front(&mut vec![Command { action, ..freeze() }], Some(stamp)).unwrap();
            assert_eq!(batch.encoded()[0], version);
            assert_eq!(Batch::decode(batch.encoded()).unwrap().commands(), batch.commands());
        }
    }

    #[test]
    fn taken_from_the_front_the_bytes_are_the_same() {
        let commands: Vec<Command> = (1..100).map(named).collect();
        let mut waiting = commands.clone();
        let batch = Batch::of_front(&mut waiting, None).unwrap();
        assert!(waiting.is_empty());
        assert_eq!(batch, Batch::new(commands.clone()).unwrap());
        assert_eq!(Batch::decode(batch.encoded()).unwrap().commands(), commands);
        assert_eq!(Batch::of_front(&mut waiting, None), Err(BatchError::Empty));
    }

    #[test]
    fn what_does_not_fit_stays_in_its_order() {
        let commands: Vec<Command> = (0..5000).map(|number| named(200 + number % 7)).collect();
        let (mut waiting, mut taken) = (commands.clone(), Vec::new());
        while !waiting.is_empty() {
            let batch = Batch::of_front(&mut waiting, None).unwrap();
            assert!(batch.encoded().len() <= BATCH_BYTES_MAX);
            taken.push(batch.commands().to_vec());
        }
        assert!(taken.len() > 1, "they fit one batch");
        assert_eq!(taken.concat(), commands);
    }

    fn approve(key: usize, epoch: u64, payload: u8) -> Command {
        let holder = Holder { signer: SignerId::parse("alpha").unwrap(), incarnation: Incarnation([1; 16]) };
        let intent =
            Intent::Generic(GenericIntent { position: [1 << 40, 0, 0], payload: Digest([payload; 32]) });
        let mut id = [0; 32];
        id[..8].copy_from_slice(&key.to_be_bytes());
        let action = Action::Approve { holder, epoch: Epoch(epoch), intent };
        Command { cluster: ClusterId([1; 16]), key: KeyId(id), action }
    }

    /// The requests for all attestations of one slot.
    #[test]
    fn what_is_asked_for_many_shared_keys_is_written_once() {
        let same: Vec<Command> = (0..1563).map(|key| approve(key, 0, 1)).collect();
        let (together, apart) =
            (Batch::of_front(&mut same.clone(), None).unwrap(), Batch::new(same.clone()).unwrap());
        assert_eq!((together.commands(), apart.commands()), (&*same, &*same));
        assert_eq!(Batch::decode(together.encoded()).unwrap().commands(), same);
        assert!(together.encoded().len() < 1563 * 34 + 200, "{together}");
        assert!(apart.encoded().len() > 3 * together.encoded().len(), "{apart}");
        assert_eq!(apart, Batch::new(same).unwrap(), "as older releases read it");
    }

    #[test]
    fn only_the_same_payload_without_a_lease_is_written_together() {
        let mixed = [(0, 1), (0, 1), (0, 2), (3, 2), (3, 2), (0, 2)];
        let mut commands: Vec<Command> =
            (0..).zip(mixed).map(|(key, (epoch, payload))| approve(key, epoch, payload)).collect();
        commands.push(freeze());
        let batch = Batch::of_front(&mut commands.clone(), None).unwrap();
        assert_eq!(batch.encoded()[..2], [BATCH_VERSION, 0x86], "seven commands, two of them together");
        assert_eq!(Batch::decode(batch.encoded()).unwrap().commands(), commands);
    }

    /// Both signers of a shared key make the same request at once. In the log, each one has its own command.
    #[test]
    fn what_different_signers_ask_is_not_written_together() {
        let ask = |signer: &str, key| {
            let mut command = approve(key, 0, 1);
            let Action::Approve { holder, .. } = &mut command.action else { unreachable!() };
            holder.signer = SignerId::parse(signer).unwrap();
            command
        };
        let commands = [ask("alpha", 1), ask("beta", 2), ask("alpha", 3)];
        let batch = Batch::of_front(&mut commands.to_vec(), None).unwrap();
        assert_eq!(Batch::decode(batch.encoded()).unwrap().commands(), commands);
    }

    /// Same length, but other bytes: an epoch is written with two bytes although one is enough.
    #[test]
    fn what_this_release_would_write_otherwise_does_not_decode() {
        let good = Batch::new(vec![freeze()]).unwrap();
        let mut bytes = good.encoded().to_vec();
        let length = bytes.len();
        // The reason is the last text. Its header grows from one byte to two.
        assert_eq!(bytes[length - 2..], [0x61, b'x']);
        bytes.splice(length - 2..length - 1, [0x78, 1]);
        let error = Batch::decode(&bytes).unwrap_err();
        assert!(matches!(error, BatchError::NotCanonical { found, known } if found == known + 1), "{error}");
    }

    /// Bug: a field from a later release was ignored, so this node would have applied less than the others.
    #[test]
    fn a_command_with_a_field_of_a_later_release_does_not_decode() {
        assert_eq!(Batch::decode(&with_fields(3, &[])).unwrap().commands(), [freeze()]);
        // The fourth field is the list of further keys, which is empty.
        let error = Batch::decode(&with_fields(5, &[0xf6, 0x01])).unwrap_err();
        assert!(matches!(error, BatchError::NotCanonical { found, known } if found == known + 2), "{error}");
    }
}
