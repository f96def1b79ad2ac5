//! The signer's local watermark (S7), modeled after `crates/gate/src/watermark/mod.rs`. For each kind of message, it
//! has one signed and one pending position. It also has a floor, and the last height of a window.
//!
//! The real code writes a signed position lazily. Until then, it is on disk as pending, which has the same effect. So
//! one copy is enough here. A crash either keeps it, or loses the pending position of the current request.

use interlock_core::cometbft::Position as CometbftPosition;
use interlock_core::{Digest, Position, Watermark};

/// A position with its payload, which was signed or may have been; `None` if the payload is unknown.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub(crate) struct Mark {
    pub(crate) position: Position,
    pub(crate) payload: Option<Digest>,
}

/// The positions of one kind of message.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Default)]
struct Marks {
    signed: Option<Mark>,
    pending: Option<Mark>,
}

/// The local watermark of one key, on one signer's disk.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Default)]
pub(crate) struct Local {
    floor_height: u64,
    /// Last height of a window that was opened. After a crash, it is unknown what was signed in it.
    window_height: Option<u64>,
    kinds: [Marks; 2],
}

/// A pending position on disk, until its outcome is known.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub(crate) struct Attempt {
    pub(crate) mark: Mark,
    replaced: Option<Option<Mark>>,
}

#[derive(PartialEq, Eq)]
enum Place {
    Above,
    Same,
    Taken,
}

fn kind(position: Position) -> usize {
    usize::from(matches!(position, Position::EthereumAttestation { .. }))
}

/// Compares a request with a position of the same kind.
fn place(asked: Mark, mark: Mark) -> Place {
    if asked == mark && mark.payload.is_some() {
        return Place::Same;
    }
    let above = match (asked.position, mark.position) {
        (
            Position::EthereumAttestation { source_epoch, target_epoch },
            Position::EthereumAttestation { source_epoch: source, target_epoch: target },
        ) => target_epoch > target && source_epoch >= source,
        (asked, mark) => asked > mark,
    };
    if above { Place::Above } else { Place::Taken }
}

impl Local {
    /// The local watermark after enrollment: everything that the guard cluster has approved or excluded counts as
    /// signed.
    pub(crate) fn enrolled(watermark: &Watermark) -> Self {
        let floor_height = watermark.floor_height().unwrap_or(0);
        let mut local = Self { floor_height, ..Self::default() };
        for (position, payload) in watermark.marks() {
            local.kinds[kind(position)].signed = Some(Mark { position, payload });
        }
        local
    }

    /// Whether this signer may request an approval for this payload, and sign it.
    pub(crate) fn allows(&self, asked: Mark) -> bool {
        let Marks { signed, pending } = self.kinds[kind(asked.position)];
        let places: Vec<Place> = signed.iter().chain(&pending).map(|mark| place(asked, *mark)).collect();
        if places.contains(&Place::Taken) {
            return false;
        }
        let floored = has_floor(asked.position) && asked.position.height() <= self.floor_height;
        places.contains(&Place::Same) || !floored
    }

    /// Writes a pending position; `None` if the local watermark refuses it.
    pub(crate) fn begin(&mut self, mark: Mark) -> Option<Attempt> {
        if !self.allows(mark) {
            return None;
        }
        let marks = &mut self.kinds[kind(mark.position)];
        if marks.signed == Some(mark) || marks.pending == Some(mark) {
            return Some(Attempt { mark, replaced: None });
        }
        let replaced = marks.pending.replace(mark);
        Some(Attempt { mark, replaced: Some(replaced) })
    }

    pub(crate) fn signed(&mut self, mark: Mark) {
        let marks = &mut self.kinds[kind(mark.position)];
        marks.signed = Some(mark);
        marks.pending = None;
    }

    /// Removes a position that was certainly not approved, or never reached the disk.
    pub(crate) fn withdraw(&mut self, attempt: Attempt) {
        if let Some(before) = attempt.replaced {
            self.kinds[kind(attempt.mark.position)].pending = before;
        }
    }

    /// Whether there is a pending position, which may be approved.
    pub(crate) fn is_pending(&self) -> bool {
        self.kinds.iter().any(|marks| marks.pending.is_some())
    }

    pub(crate) fn open_window(&mut self, up_to_height: u64) {
        self.window_height = self.window_height.max(Some(up_to_height));
    }

    pub(crate) fn close_window(&mut self) {
        self.window_height = None;
    }

    /// After a restart, the signatures in an open window are unknown, so its heights are excluded.
    pub(crate) fn restarted(&mut self) {
        self.floor_height = self.floor_height.max(self.window_height.take().unwrap_or(0));
    }

    /// Highest height that this signer signed or may have signed.
    pub(crate) fn height(&self) -> u64 {
        let marks = self.kinds.iter().flat_map(|marks| marks.signed.iter().chain(&marks.pending));
        let highest = marks.map(|mark| mark.position.height()).max().unwrap_or(0);
        highest.max(self.floor_height).max(self.window_height.unwrap_or(0))
    }
}

fn has_floor(position: Position) -> bool {
    matches!(position, Position::Cometbft(CometbftPosition { .. }) | Position::Generic(_))
}
