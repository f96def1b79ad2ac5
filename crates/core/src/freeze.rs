//! Why a key is frozen, and whether it has left its signers since.

use crate::key::{KeyRecord, KeyState};
use crate::text::{Reason, SignerId};
use alloc::boxed::Box;
use alloc::format;
use alloc::vec::Vec;
use minicbor::{Decode, Encode};

/// The signing history of a frozen key has not been exported. `key freeze-all` adds this note, and an export
/// removes it.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Encode, Decode)]
pub struct FreezeNote {
    /// The signers that had the key at the time of the freeze.
    #[n(0)]
    pub loaded_by: Vec<SignerId>,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Freeze {
    /// Who and why.
    pub reason: Reason,
    pub note: Option<Box<FreezeNote>>,
}

impl Freeze {
    /// From the fields of a command or a record. Before rule version 10, the note was a part of the reason.
    pub fn of(reason: &Reason, note: &Option<Box<FreezeNote>>) -> Self {
        match note {
            Some(_) => Self { reason: reason.clone(), note: note.clone() },
            None => Self::from_text(reason),
        }
    }
}

impl Reason {
    /// Why a restored cluster freezes a key that its backup has as active.
    pub fn of_remembered_stop(signer: &SignerId) -> Self {
        Self::lossy(&format!(
            "signer {signer} remembers that the key was frozen or retired before the restore"
        ))
    }
}

impl KeyRecord {
    /// `None`: the key is not frozen.
    pub fn freeze(&self) -> Option<Freeze> {
        match &self.state {
            KeyState::Frozen { reason } | KeyState::Quarantined { frozen: Some(reason), .. } => {
                Some(Freeze::of(reason, &self.freeze_note))
            }
            KeyState::Active | KeyState::Quarantined { frozen: None, .. } | KeyState::Retired { .. } => None,
        }
    }
}
