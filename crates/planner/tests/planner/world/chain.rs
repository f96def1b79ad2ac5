//! The validator nodes and their signers. A node asks for one vote after the other, and never repeats a refused one.

use super::{COMMIT_MS, Event, KEY, Moving, World};
use crate::ms;
use interlock_core::cometbft::{LastApproved, Position, Step};
use interlock_core::{Holder, Watermark};
use interlock_health::{Part, allowed_wait};
use interlock_planner::lease::{KeyHealth, KeyReport, Measured, Stall};
use std::time::{Duration, Instant};

/// The default of `hold_ms`.
const HOLD_MS: u64 = 800;
/// A signer reports a run of late blocks that have together waited this long.
const LATE_AFTER_MS: u64 = 1_800;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Life {
    Up,
    CutOff(Instant),
    Dead(Instant),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Fault {
    SlowDisk,
    StallingDisk,
    BadPeers,
    LateNode,
    /// Late enough for the node of a standby to wait, but no vote is lost.
    LaggingNode,
    HungNode,
    /// It looks ready, but signs nothing.
    HungKeyStore,
    EarlyPrecommits,
}

pub(super) struct Place {
    pub(super) id: Holder,
    pub(super) life: Life,
    pub(super) fault: Option<Fault>,
    pub(super) health: KeyHealth,
    pub(super) is_signing: bool,
    pub(super) report: KeyReport,
    /// The open request, and its start.
    open: Option<(Position, u64)>,
    /// The requests of the newest height that wait for it.
    queue: Vec<Position>,
    /// The waits of this block, of the last one, and of the present run of late blocks.
    waited_ms: u64,
    last_wait_ms: u64,
    late_run_ms: u64,
    was_fast: bool,
    stalls: Vec<Stall>,
}

impl Place {
    pub(super) fn new(id: Holder, now: Instant) -> Self {
        let report = KeyReport {
            key: KEY,
            fit: true,
            node_connected: true,
            catching_up: false,
            chain_height: None,
            asked: None,
            signed: None,
            waiting: None,
            drained_epoch: None,
        };
        Self {
            id,
            life: Life::Up,
            fault: None,
            health: report.after(None, now),
            is_signing: false,
            report,
            open: None,
            queue: Vec::new(),
            waited_ms: 0,
            last_wait_ms: 0,
            late_run_ms: 0,
            was_fast: true,
            stalls: Vec::new(),
        }
    }

    fn can_sign(&self) -> bool {
        self.report.fit && self.fault != Some(Fault::HungKeyStore)
    }

    pub(super) fn forget_waits(&mut self) {
        self.waited_ms = 0;
        self.late_run_ms = 0;
    }
}

impl World {
    fn allowed_ms(&self) -> u64 {
        allowed_wait(Some(ms(self.block_ms))).as_millis() as u64
    }

    fn sync_ms(&self, place: &Place) -> u64 {
        let is_stalled = self.now_ms % (self.block_ms * 63 / 10) < self.block_ms * 3 / 2;
        match place.fault {
            Some(Fault::SlowDisk) => self.allowed_ms() * 11 / 10,
            Some(Fault::StallingDisk) if is_stalled => self.allowed_ms() * 11 / 10,
            _ => 1,
        }
    }

    /// How long the approval of the holder has waited so far.
    pub(super) fn commit_wait(&self) -> Duration {
        let signing = self.places.iter().find(|place| place.is_signing).and_then(|place| place.open);
        ms(signing.map_or(0, |(_, since_ms)| (self.now_ms - since_ms).min(self.commit_ms)))
    }

    pub(super) fn measure(&self, place: &Place) -> Measured {
        Measured {
            sync: ms(self.sync_ms(place)),
            block_time: Some(ms(self.block_ms)),
            late_wait: (place.late_run_ms >= LATE_AFTER_MS).then_some(ms(place.last_wait_ms)),
            longest_wait: ms(place.last_wait_ms),
            stalls: place.stalls.iter().rev().take(8).copied().collect(),
            ..Measured::default()
        }
    }

    pub(super) fn begin_height(&mut self) {
        self.height += 1;
        let prevote = Position { height: self.height, round: 0, step: Step::Prevote };
        for index in 0..self.places.len() {
            let mut lag_ms = self.random.below(self.allowed_ms() / 5);
            let mut precommit_ms = self.precommit_ms;
            match self.places[index].fault {
                Some(Fault::HungNode) => continue,
                Some(Fault::LateNode) => lag_ms += self.allowed_ms() * 5 / 2,
                Some(Fault::LaggingNode) => lag_ms = self.allowed_ms() * 6 / 5,
                Some(Fault::EarlyPrecommits) if self.random.one_in(2) => precommit_ms = 0,
                _ => {}
            }
            self.after(lag_ms, Event::Ask(index, prevote));
            self.after(
                lag_ms + precommit_ms,
                Event::Ask(index, Position { step: Step::Precommit, ..prevote }),
            );
        }

        self.after(self.precommit_ms + self.allowed_ms() * 2, Event::Commit(self.height));
        self.after(30_000 - self.now_ms % 30_000, Event::Trial);
    }

    pub(super) fn commit(&mut self, height: u64) {
        let precommit = self.precommits.remove(&height);
        self.lost += u64::from(precommit != Some(true));
        self.not_included = if precommit == Some(false) { self.not_included + 1 } else { 0 };
        if self.not_included >= 3 {
            self.after(COMMIT_MS, Event::Trial);
        }
    }

    pub(super) fn ask(&mut self, index: usize, position: Position) {
        let place = &mut self.places[index];
        let open_height = place.open.map(|(open, _)| open.height);
        place.queue.retain(|queued| queued.height >= position.height || Some(queued.height) == open_height);
        if place.life == Life::Up && Some(position) > place.report.asked {
            place.queue.push(position);
        }
    }

    pub(super) fn serve_requests(&mut self) {
        let now = self.now();
        let is_moving = matches!(self.moving, Some(Moving { drain: None, .. }));
        for index in 0..self.places.len() {
            let place = &mut self.places[index];
            if place.life != Life::Up {
                continue;
            }
            if place.open.is_none() && !place.queue.is_empty() {
                let position = place.queue.remove(0);
                place.open = Some((position, self.now_ms));
                self.after(HOLD_MS, Event::Refuse(index, position));
            }

            let place = &self.places[index];
            match place.open {
                Some(_) if place.is_signing => {}
                Some((position, _)) if Some(position) <= self.signed => self.answer(index),
                Some((position, _)) if self.holds(place) && !is_moving && place.can_sign() => {
                    self.after(self.sync_ms(place).max(self.commit_ms), Event::Signed(index, position));
                    self.places[index].is_signing = true;
                    self.places[index].report.waiting = None;
                }
                Some((position, _)) => {
                    self.places[index].report.asked = Some(position);
                    self.places[index].report.waiting = Some(position);
                }
                None => {}
            }

            let place = &mut self.places[index];
            place.health = place.report.after(Some(&place.health), now);
        }
    }

    pub(super) fn refuse(&mut self, index: usize, position: Position) {
        if self.places[index].report.waiting == Some(position) {
            self.answer(index);
        }
    }

    pub(super) fn finish_signature(&mut self, index: usize, position: Position) {
        let now = self.now();
        let allowed_ms = self.allowed_ms();
        let place = &mut self.places[index];
        let (Some((_, since_ms)), true) = (place.open, place.is_signing) else { return };

        let took_ms = self.now_ms - since_ms;
        if position.step == Step::Precommit
            && (place.waited_ms + took_ms <= allowed_ms * 2 || place.fault.is_none())
        {
            self.precommits.insert(position.height, place.fault != Some(Fault::BadPeers));
        }
        place.report.signed = Some(position);
        self.signed = self.signed.max(Some(position));
        if let Watermark::Cometbft(watermark) = &mut self.record.watermark {
            watermark.last =
                self.signed.map(|position| LastApproved { position, content: None, pending: None });
        }

        let is_fast =
            took_ms <= allowed_ms || !matches!(place.fault, Some(Fault::SlowDisk | Fault::StallingDisk));
        if std::mem::replace(&mut place.was_fast, is_fast) && !is_fast {
            place.stalls.push(Stall { at: now, takes: ms(took_ms), part: Part::Disk, is_late: true });
            self.after(COMMIT_MS, Event::Trial);
        }
        self.answer(index);
    }

    fn answer(&mut self, index: usize) {
        let allowed_ms = self.allowed_ms();
        let place = &mut self.places[index];
        let (position, since_ms) = place.open.take().unwrap();
        place.is_signing = false;
        place.report.asked = Some(position);
        place.report.waiting = None;

        place.waited_ms += self.now_ms - since_ms;
        if position.step == Step::Precommit {
            place.last_wait_ms = std::mem::take(&mut place.waited_ms);
            place.late_run_ms =
                if place.last_wait_ms > allowed_ms { place.late_run_ms + place.last_wait_ms } else { 0 };
        }

        if place.late_run_ms >= LATE_AFTER_MS {
            self.after(COMMIT_MS, Event::Trial);
        }
        if !self.places[index].queue.is_empty() {
            self.after(0, Event::Wake);
        }
    }
}
