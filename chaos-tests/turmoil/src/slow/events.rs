//! Restarts, elections and commands in random order, while a part is slow.

use super::case::EVENTS_MS;
use super::{CHAINS, Fallible, Fleet};
use crate::hosts::operator::Order;
use crate::plan::signer_name;
use crate::trace;

pub(super) const EVENTS: usize = 4;
pub(super) const TRANSFERS: u64 = 20;

impl Fleet<'_> {
    /// The pauses are random, so the transfers meet each phase of a block.
    pub(super) fn transfer_leadership(&mut self) -> Fallible<()> {
        let mut leader = self.case.leader();
        for _ in 0..TRANSFERS {
            leader = (leader + self.world.between((0, 1))) % 3 + 1;
            self.world.operator.order(Order::TransferLeader { to: Some(leader) });

            let pause_ms = self.world.between((500, 900));
            self.wait(pause_ms)?;
        }
        Ok(())
    }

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
