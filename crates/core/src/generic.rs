//! Any other chain: a position of up to three numbers, compared in order, and a payload.
//!
//! For chains without their own chain adapter. The caller chooses the numbers, and so decides what can never be signed
//! twice. Unused numbers are zero.

use crate::denial::{Denial, Floor};
use crate::ids::Digest;
use crate::intent::{Judgement, Position};
use crate::invariant::Invariant;
use minicbor::{Decode, Encode};

/// A payload at a position.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Encode, Decode)]
pub struct GenericIntent {
    /// Where; compared in order.
    #[n(0)]
    pub position: [u64; 3],
    /// Digest of what is signed.
    #[n(1)]
    pub payload: Digest,
}

/// The newest approval.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Encode, Decode)]
pub struct GenericMark {
    #[n(0)]
    pub position: [u64; 3],
    /// Its payload. `None` if it was imported: then everything at this position is refused.
    #[n(1)]
    pub payload: Option<Digest>,
}

/// What was approved for a key.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default, Encode, Decode)]
pub struct GenericRecord {
    /// Nothing is signed if the first number of its position is this one or lower; `None` excludes nothing.
    #[n(0)]
    pub floor_height: Option<u64>,
    /// The newest approval or import.
    #[n(1)]
    pub newest: Option<GenericMark>,
}

/// What a key may have signed elsewhere.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default, Encode, Decode)]
pub struct GenericClaim {
    /// Nothing is signed if the first number of its position is this one or lower.
    #[n(0)]
    pub floor_height: Option<u64>,
    /// Highest position; `None` claims that the key never signed.
    #[n(1)]
    pub newest: Option<[u64; 3]>,
    /// The payload at `newest`, from a local watermark. The chain may wait for this message, so it can be repeated.
    #[n(2)]
    pub pending: Option<Digest>,
}

impl GenericClaim {
    /// The claim that covers both claims. If they differ at one position, nothing can be repeated there.
    pub(crate) fn joined(self, other: Self) -> Self {
        let mut both = GenericRecord::default();
        both.raise(&self);
        both.raise(&other);
        Self {
            floor_height: both.floor_height,
            newest: both.newest.map(|mark| mark.position),
            pending: both.newest.and_then(|mark| mark.payload),
        }
    }
}

impl GenericRecord {
    /// Highest first number that was approved or is excluded.
    pub fn height(&self) -> u64 {
        self.newest.map(|newest| newest.position[0]).max(self.floor_height).unwrap_or(0)
    }

    pub(crate) fn mark(&self) -> Option<(Position, Option<Digest>)> {
        self.newest.map(|newest| (Position::Generic(newest.position), newest.payload))
    }

    /// Decides R8 to R11.
    pub(crate) fn judge(&self, intent: &GenericIntent) -> Result<Judgement, Denial> {
        let asked = Position::Generic(intent.position);
        if self.newest == Some(GenericMark { position: intent.position, payload: Some(intent.payload) }) {
            return Ok(Judgement::Repeat(None));
        }
        if let Some(floor) = self.floor_height.filter(|floor| intent.position[0] <= *floor) {
            return Err(Denial::BelowFloor { floor: Floor::Height(floor), asked });
        }
        let Some(newest) = self.newest else { return Ok(Judgement::Advance) };
        let last = Position::Generic(newest.position);
        if intent.position > newest.position {
            return Ok(Judgement::Advance);
        }
        if intent.position < newest.position {
            return Err(Denial::Regression { last, asked });
        }
        match newest.payload {
            Some(recorded) => Err(Denial::Conflict { at: asked, recorded, asked: intent.payload }),
            None => Err(Denial::BelowFloor { floor: Floor::At(last), asked }),
        }
    }

    pub(crate) fn advance(&mut self, intent: &GenericIntent) -> Result<(), Invariant> {
        let rises = self.newest.is_none_or(|newest| intent.position > newest.position)
            && self.floor_height.is_none_or(|floor| intent.position[0] > floor);
        if !rises {
            return Err(Invariant::WatermarkRises);
        }
        self.newest = Some(GenericMark { position: intent.position, payload: Some(intent.payload) });
        Ok(())
    }

    /// Takes the maximum of each part. A payload is kept only if no other one may have been signed at its position.
    pub(crate) fn raise(&mut self, claim: &GenericClaim) {
        self.floor_height = self.floor_height.max(claim.floor_height);
        if let Some(newest) = &mut self.newest
            && Some(newest.position[0]) <= claim.floor_height
        {
            newest.payload = None;
        }
        if let Some(position) = claim.newest
            && self.newest.is_none_or(|newest| position >= newest.position)
        {
            let payload = match self.newest {
                Some(known) if known.position == position => {
                    known.payload.filter(|_| known.payload == claim.pending)
                }
                _ => claim.pending.filter(|_| Some(position[0]) > self.floor_height),
            };
            self.newest = Some(GenericMark { position, payload });
        }
    }

    pub(crate) fn is_at_least(&self, earlier: &Self) -> bool {
        let rises = earlier.newest.is_none_or(|before| {
            self.newest.is_some_and(|now| {
                let same = now.payload.is_none() || now.payload == before.payload;
                now.position > before.position || (now.position == before.position && same)
            })
        });
        rises && self.floor_height >= earlier.floor_height
    }
}
