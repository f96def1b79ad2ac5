//! Restarts, elections and commands in random order, while a part is slow.

use super::case::EVENTS_MS;
use super::{CHAINS, Fallible, Fleet};
use crate::hosts::operator::Order;
use crate::plan::signer_name;
use crate::trace;

pub(super) const EVENTS: usize = 4;

impl Fleet<'_> {
    pub(super) fn disturb(&mut self) -> Fallible<()> {
        let turn_ms = EVENTS_MS / EVENTS as u64;
        for _ in 0..EVENTS {
            let down_ms = self.world.between((100, turn_ms / 2));
            self.wait(turn_ms - down_ms)?;

            let site = self.world.pick(3);
            match self.world.pick(5) {
                0 | 1 => {
                    trace::note(format_args!("event: signer {} restarts", signer_name(site)));
                    self.world.stop_signer(site, None);
                    self.wait(down_ms)?;
                    self.world.start_signer(site);
                }
                2 => {
                    trace::note(format_args!("event: guard node {} restarts", site + 1));
                    self.world.stop_guard(site, None);
                    self.wait(down_ms)?;
                    self.world.start_guard(site);
                }
                3 => self.world.operator.order(Order::TransferLeader { to: Some(site as u64 + 1) }),
                _ => {
                    let index = self.world.pick(CHAINS.len());
                    let key = self.world.keys[index].name.clone();
                    self.world.operator.order(Order::Failover {
                        key,
                        to: Some(signer_name(site)),
                        force: false,
                    });
                }
            }
        }
        Ok(())
    }
}
