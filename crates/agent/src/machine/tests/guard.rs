//! The guard cluster of a random test world, and the network to it.

use super::world::{Call, Event, Holder, TTL_MS, World};
use crate::machine::{Input, Seen, SeenHolder, State};
use crate::moment::Moment;
use interlock_core::Epoch;
use std::time::Duration;

impl World {
    pub(super) fn send(&mut self, effect: Call) {
        let sent = self.clock(self.now_ms);
        let lost = self.chance(self.plan.loss_percent);
        let answer_lost = self.chance(self.plan.loss_percent);
        if lost || answer_lost {
            let after = 500 + self.below(500);
            self.schedule(after, Event::Tells(no_answer(effect)));
        }
        if !lost {
            let (after, back) = (self.delay(), self.delay());
            let back = (!answer_lost).then_some(back);
            self.schedule(after, Event::Arrives { effect, sent, back });
        }
    }

    pub(super) fn arrive(&mut self, effect: Call, sent: Moment, back: Option<u64>) {
        let answer = match effect {
            Call::Renew(call) => {
                if self.holder == Holder::Us {
                    self.heard_ms = self.now_ms;
                }
                let holder = match self.holder {
                    Holder::Us => SeenHolder::Us,
                    Holder::Another => SeenHolder::Another,
                    Holder::Nobody => SeenHolder::Nobody,
                };
                let active = !self.chance(self.plan.failure_percent / 10);
                let lets_run = self.holder == Holder::Us;
                let must_stop = lets_run && self.chance(self.plan.failure_percent / 5);
                let silent_after = Duration::from_millis(TTL_MS);
                let seen =
                    Seen { epoch: Epoch(self.epoch), holder, active, lets_run, must_stop, silent_after };
                Input::Renewed { call, sent, seen }
            }
            Call::Acquire(call, expected) => {
                if self.holder == Holder::Nobody && expected.0 == self.epoch {
                    (self.holder, self.epoch, self.heard_ms) = (Holder::Us, self.epoch + 1, self.now_ms);
                    Input::Acquired { call, epoch: Epoch(self.epoch) }
                } else {
                    Input::NotAcquired { call }
                }
            }
            Call::Release(call, epoch) => {
                if self.holder == Holder::Us && epoch.0 == self.epoch {
                    self.holder = Holder::Nobody;
                }
                Input::ReleaseEnded { call }
            }
        };
        if let Some(back) = back {
            self.schedule(back, Event::Tells(answer));
        }
    }

    /// The other agent acquires the lease at the first true time at which the guard cluster may grant it.
    pub(super) fn elsewhere(&mut self) {
        let free = match self.holder {
            Holder::Nobody => self.chance(30),
            Holder::Us => self.now_ms >= self.heard_ms + TTL_MS,
            Holder::Another => false,
        };
        if free {
            (self.holder, self.epoch) = (Holder::Another, self.epoch + 1);
            self.granted_elsewhere += 1;
        } else if self.holder == Holder::Another && self.chance(10) {
            if self.chance(50) {
                // Give the lease directly to our agent, as an operator or the failure detector would.
                (self.holder, self.epoch, self.heard_ms) = (Holder::Us, self.epoch + 1, self.now_ms);
            } else {
                self.holder = Holder::Nobody;
            }
        }
        let next = match self.holder {
            Holder::Us => (self.heard_ms + TTL_MS).saturating_sub(self.now_ms).max(1),
            _ => 200,
        };
        self.schedule(next.min(200), Event::Elsewhere);
        if self.machine.state() == State::Finished {
            self.events.clear();
        }
    }
}

fn no_answer(effect: Call) -> Input {
    match effect {
        Call::Renew(call) => Input::NotRenewed { call },
        Call::Acquire(call, _) => Input::NotAcquired { call },
        Call::Release(call, _) => Input::ReleaseEnded { call },
    }
}
