//! A small sequential model of a key, which is compared with audit trails and answers. It was written from
//! `docs/spec/rules.md`, independently of `core`. It knows the lease, the window, the floor and the newest approval. It
//! does not know locks, jumps, policies or states.
//!
//! Invariant: every change is permanent, because epochs, positions and floors only rise. So an operation that may have
//! happened never has to be considered twice.

use crate::bytes::Digest;
use crate::item::{Item, Mark};
use crate::position::{Lane, Position};
use crate::report::Check;
use std::sync::Arc;

/// The epoch of an approval without a lease. Shared keys use it, because all their signers sign at the same time.
pub(crate) const NO_LEASE: u64 = 0;

/// The record of one key.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default)]
pub(crate) struct Model {
    /// Newest epoch; `None` if it is not known yet.
    epoch: Option<u64>,
    holder: Option<Arc<str>>,
    /// Last height of the open window.
    window: Option<u64>,
    /// No height up to this one is approved.
    floor: Option<u64>,
    /// Newest approval of each lane.
    cometbft: Option<Newest>,
    blocks: Option<Newest>,
    attestations: Option<Newest>,
    generic: Option<Newest>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
struct Newest {
    position: Position,
    /// `None`: nothing repeats there.
    payload: Option<Digest>,
}

/// Why the model refuses a step: the violated check, and a text.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Refusal {
    pub(crate) check: Check,
    pub(crate) message: String,
}

fn refuse<T>(check: Check, message: String) -> Result<T, Refusal> {
    Err(Refusal { check, message })
}

impl Model {
    /// The record of a key that was added.
    pub(crate) fn added(floor: Option<u64>, marks: &[Mark]) -> Self {
        let mut model = Self { epoch: Some(0), ..Self::default() };
        model.raise(floor, marks);
        model
    }

    fn newest(&self, lane: Lane) -> Option<Newest> {
        match lane {
            Lane::Cometbft => self.cometbft,
            Lane::Blocks => self.blocks,
            Lane::Attestations => self.attestations,
            Lane::Generic => self.generic,
        }
    }

    fn newest_mut(&mut self, lane: Lane) -> &mut Option<Newest> {
        match lane {
            Lane::Cometbft => &mut self.cometbft,
            Lane::Blocks => &mut self.blocks,
            Lane::Attestations => &mut self.attestations,
            Lane::Generic => &mut self.generic,
        }
    }

    pub(crate) fn epoch(&self) -> Option<u64> {
        self.epoch
    }

    pub(crate) fn holder(&self) -> Option<&Arc<str>> {
        self.holder.as_ref()
    }

    /// Whether a payload could be approved in a window that starts with this record.
    pub(crate) fn admits(&self, position: Position, payload: Digest) -> bool {
        self.judge(position, payload).is_ok()
    }

    fn judge(&self, position: Position, payload: Digest) -> Result<bool, Refusal> {
        let newest = self.newest(position.lane());
        if newest == Some(Newest { position, payload: Some(payload) }) {
            return Ok(true);
        }
        if let Some(floor) = self.floor.filter(|floor| position.height() <= *floor) {
            return refuse(Check::BelowFloor, format!("{position} lies at or below the floor {floor}"));
        }
        match newest.filter(|newest| !position.follows(newest.position)) {
            Some(Newest { position: newest, .. }) => refuse(
                Check::WatermarkBack,
                format!("{position} does not follow the newest approval, {newest}"),
            ),
            None => Ok(false),
        }
    }

    /// Accepts only the holder, under the current epoch. If the lease is not known yet, the first caller defines it.
    pub(crate) fn hold(&mut self, holder: &str, epoch: u64) -> Result<(), Refusal> {
        let Some(current) = self.epoch else {
            (self.epoch, self.holder) = (Some(epoch), Some(holder.into()));
            return Ok(());
        };
        if self.holder.as_deref() == Some(holder) && current == epoch {
            return Ok(());
        }
        let held_by = self.holder.as_deref().unwrap_or("nobody");
        refuse(
            Check::NotHolder,
            format!("{holder} under epoch {epoch}, while {held_by} holds epoch {current}"),
        )
    }

    /// Approves a payload. Returns whether it is a repeat.
    pub(crate) fn approve(
        &mut self,
        holder: &str,
        epoch: u64,
        position: Position,
        payload: Digest,
    ) -> Result<bool, Refusal> {
        if epoch != NO_LEASE || self.holder.is_some() {
            self.hold(holder, epoch)?;
        }
        if let Some(window) = self.window {
            return refuse(Check::InsideWindow, format!("a window up to height {window} is open"));
        }
        let repeat = self.judge(position, payload)?;
        self.set(position, Some(payload));
        Ok(repeat)
    }

    pub(crate) fn set(&mut self, position: Position, payload: Option<Digest>) {
        *self.newest_mut(position.lane()) = Some(Newest { position, payload });
    }

    /// Grants the lease to another process. The heights of an open window are excluded.
    pub(crate) fn grant(&mut self, holder: &str, epoch: u64) {
        self.end_window();
        (self.epoch, self.holder) = (Some(epoch), Some(holder.into()));
    }

    pub(crate) fn release(&mut self, given_back: Option<&[Mark]>) {
        if let Some(marks) = given_back {
            self.window = None;
            marks.iter().for_each(|mark| self.set(mark.position, mark.payload));
        }
        self.end_window();
        self.holder = None;
    }

    /// Whether this may be given back: it is the newest approval, or continues it inside the window.
    pub(crate) fn may_give_back(&self, mark: &Mark) -> bool {
        let newest = self.newest(mark.position.lane());
        newest == Some(Newest { position: mark.position, payload: mark.payload })
            || newest.is_none_or(|newest| mark.position.follows(newest.position))
                && self.window.is_none_or(|window| mark.position.height() <= window)
    }

    pub(crate) fn reserve(&mut self, holder: &str, epoch: u64, up_to_height: u64) -> Result<u64, Refusal> {
        self.hold(holder, epoch)?;
        self.window = self.window.max(Some(up_to_height));
        Ok(self.window.unwrap_or(up_to_height))
    }

    /// Excludes the heights of an open window, and ends its lease.
    pub(crate) fn end_window(&mut self) {
        if let Some(window) = self.window.take() {
            self.floor = self.floor.max(Some(window));
            self.holder = None;
        }
    }

    /// Takes the maxima with the positions that the key may have signed elsewhere.
    pub(crate) fn raise(&mut self, floor: Option<u64>, marks: &[Mark]) {
        self.floor = self.floor.max(floor);
        if let (Some(newest), Some(floor)) = (&mut self.cometbft, floor)
            && newest.position.height() <= floor
        {
            newest.payload = None;
        }
        marks.iter().for_each(|mark| self.raise_mark(*mark));
    }

    fn raise_mark(&mut self, mark: Mark) {
        let newest = self.newest_mut(mark.position.lane());
        let (Some(before), Position::Attestation { target_epoch, source_epoch }) = (*newest, mark.position)
        else {
            return match newest {
                Some(newest) if mark.position < newest.position => {}
                Some(newest) if mark.position == newest.position => {
                    newest.payload = newest.payload.filter(|ours| mark.payload == Some(*ours));
                }
                _ => *newest = Some(Newest { position: mark.position, payload: mark.payload }),
            };
        };
        let Position::Attestation { target_epoch: target, source_epoch: source } = before.position else {
            return;
        };
        let position = Position::Attestation {
            target_epoch: target.max(target_epoch),
            source_epoch: source.max(source_epoch),
        };
        *newest = Some(Newest { position, payload: before.payload.filter(|_| target_epoch < target) });
    }

    /// An operator's change.
    pub(crate) fn change(&mut self, signers: Option<&[String]>, ends_lease: bool) {
        self.end_window();
        let may_stay = |holder: &Arc<str>| {
            signers.is_none_or(|signers| signers.iter().any(|signer| is_of(holder, signer)))
        };
        self.holder = self.holder.take().filter(|holder| !ends_lease && may_stay(holder));
    }

    /// Applies a committed item even if the model refuses it, so that each error is reported only once.
    pub(crate) fn follow(&mut self, item: &Item) {
        match item {
            Item::Added { floor_height, marks } => *self = Self::added(*floor_height, marks),
            Item::Granted { holder, epoch } => self.grant(holder, *epoch),
            Item::Released { given_back, .. } => self.release(given_back.as_deref()),
            Item::Approved { holder, epoch, position, payload, .. } => {
                if *epoch != NO_LEASE {
                    (self.epoch, self.holder) = (Some(*epoch), Some(holder.as_str().into()));
                }
                self.set(*position, Some(*payload));
            }
            Item::Reserved { holder, epoch, up_to_height } => {
                (self.epoch, self.holder) = (Some(*epoch), Some(holder.as_str().into()));
                self.window = self.window.max(Some(*up_to_height));
            }
            Item::Raised { floor_height, marks } => {
                self.end_window();
                self.raise(*floor_height, marks);
            }
            Item::Changed { signers, ends_lease, .. } => self.change(signers.as_deref(), *ends_lease),
            Item::Denied { .. } | Item::Other { .. } => {}
        }
    }
}

/// Whether this process belongs to this signer. A holder is `signer/incarnation`.
pub(crate) fn is_of(holder: &str, signer: &str) -> bool {
    holder == signer || holder.strip_prefix(signer).is_some_and(|rest| rest.starts_with('/'))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::position::Step;

    fn vote(height: u64) -> Position {
        Position::Cometbft { height, round: 0, step: Step::Prevote }
    }

    const BLOCK: Digest = Digest([1; 32]);
    const OTHER: Digest = Digest([2; 32]);

    #[test]
    fn approvals_rise_and_only_the_newest_repeats() {
        let mut model = Model::added(None, &[]);
        model.grant("a/1", 1);
        assert_eq!(model.approve("a/1", 1, vote(5), BLOCK), Ok(false));
        assert_eq!(model.approve("a/1", 1, vote(5), BLOCK), Ok(true));
        assert_eq!(model.approve("a/1", 1, vote(5), OTHER).unwrap_err().check, Check::WatermarkBack);
        assert_eq!(model.approve("a/1", 1, vote(4), BLOCK).unwrap_err().check, Check::WatermarkBack);
        assert_eq!(model.approve("a/1", 2, vote(6), BLOCK).unwrap_err().check, Check::NotHolder);
        assert_eq!(model.approve("a/2", 1, vote(6), BLOCK).unwrap_err().check, Check::NotHolder);
    }

    #[test]
    fn a_shared_key_is_approved_for_every_signer_and_once_for_each_position() {
        let mut model = Model::added(None, &[]);
        assert_eq!(model.approve("a/1", NO_LEASE, vote(5), BLOCK), Ok(false));
        assert_eq!(model.approve("b/1", NO_LEASE, vote(5), BLOCK), Ok(true));
        assert_eq!(model.approve("b/1", NO_LEASE, vote(5), OTHER).unwrap_err().check, Check::WatermarkBack);
        model.grant("a/1", 1);
        assert_eq!(model.approve("b/1", NO_LEASE, vote(6), BLOCK).unwrap_err().check, Check::NotHolder);
    }

    #[test]
    fn a_window_excludes_its_heights_unless_it_is_given_back() {
        let mut model = Model::added(None, &[]);
        model.grant("a/1", 1);
        assert_eq!(model.reserve("a/1", 1, 8), Ok(8));
        assert_eq!(model.approve("a/1", 1, vote(5), BLOCK).unwrap_err().check, Check::InsideWindow);
        let mut taken = model.clone();
        taken.grant("b/1", 2);
        assert_eq!(taken.approve("b/1", 2, vote(8), BLOCK).unwrap_err().check, Check::BelowFloor);
        assert_eq!(taken.approve("b/1", 2, vote(9), BLOCK), Ok(false));
        model.release(Some(&[Mark { position: vote(6), payload: Some(BLOCK) }]));
        model.grant("b/1", 2);
        assert_eq!(model.approve("b/1", 2, vote(7), BLOCK), Ok(false));
    }

    #[test]
    fn an_import_takes_maxima_and_forgets_payloads_that_it_covers() {
        let attestation = |source_epoch, target_epoch| Position::Attestation { target_epoch, source_epoch };
        let mut model = Model::added(None, &[]);
        model.grant("a/1", 1);
        assert_eq!(model.approve("a/1", 1, attestation(3, 9), BLOCK), Ok(false));
        model.raise(None, &[Mark { position: attestation(5, 7), payload: None }]);
        assert!(model.approve("a/1", 1, attestation(4, 10), BLOCK).is_err(), "the source was raised");
        assert!(model.approve("a/1", 1, attestation(5, 9), OTHER).is_err(), "the target was not lowered");
        assert_eq!(model.approve("a/1", 1, attestation(5, 10), BLOCK), Ok(false));
    }

    #[test]
    fn a_signer_is_not_another_whose_name_begins_alike() {
        assert!(is_of("alpha/12", "alpha") && is_of("alpha", "alpha"));
        assert!(!is_of("alpha2/12", "alpha"));
    }
}
