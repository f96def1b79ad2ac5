//! The first signer of a split key is taken over. It acts as a standby, then as the holder, and then after its removal.

use crate::hosts::operator::Order;
use crate::hosts::thief::{self, Machine};
use crate::plan::{key_name, signer_name};
use crate::trace;
use crate::world::World;
use std::rc::Rc;

const HOST: &str = "thief";
/// How long the thief acts in each role, ms.
const ROLE_MS: u64 = 1_500;
const TURNS_MAX: usize = 5;
/// The limit that `docs/spec/rules.md` promises: this many heights, and one more for each `HEIGHT_MS`.
const HEIGHTS_SAVED: u64 = 100;
const HEIGHT_MS: u64 = 60;
/// Enough for the chain to pass these heights, ms.
const BACK_MS: u64 = 300_000;

impl World<'_> {
    pub(crate) fn take_over_a_signer(&mut self) -> Result<(), Box<dyn std::error::Error>> {
        let (key, name) = (key_name(0), signer_name(0));
        let machine = Machine::new(&self.plan, &self.signers[0], &self.keys[0])?;
        trace::note(format_args!("{name} is taken over"));
        self.stop_signer(0, None);
        self.step_until(BACK_MS, |world, from| world.all_signed(from, 2))?;
        let (began_ms, height) = (self.now_ms(), self.chains[0].height());
        let of_host = Rc::clone(&machine);
        self.sim.host(HOST, move || thief::run(Rc::clone(&of_host)));
        let signers = |from| (from..self.plan.signers).map(signer_name).collect();
        let (others, all) = (signers(1), signers(0));
        self.step_until(ROLE_MS, |_, _| false)?;
        // Its acts are random, so one turn as the holder may bring no vote.
        for _ in 0..TURNS_MAX {
            self.operator.order(Order::Failover { key: key.clone(), to: Some(name.clone()), force: true });
            self.step_until(ROLE_MS, |_, _| false)?;
            if machine.loot.borrow().signed_votes > 0 {
                break;
            }
        }
        self.operator.order(Order::SetSigners { key: key.clone(), signers: others });
        self.step_until(ROLE_MS, |_, _| false)?;
        self.sim.crash(HOST);
        let loot = machine.loot.take();
        trace::note(format_args!("the thief came from height {height} to {}", loot.highest_approved));
        if loot.got_more_than_a_vote_without_lease() {
            self.violation("the thief got an extension or raw bytes without the lease".to_owned());
        }
        if loot.signed_votes == 0 || loot.refusals == 0 {
            self.violation(format!(
                "the thief got {} votes and {} refusals",
                loot.signed_votes, loot.refusals
            ));
        }
        let height_max = height + HEIGHTS_SAVED + (self.now_ms() - began_ms) / HEIGHT_MS;
        if loot.highest_approved > height_max {
            self.violation(format!(
                "the thief moved the key from height {height} to {}",
                loot.highest_approved
            ));
        }
        loot.violations.into_iter().take(3).for_each(|violation| self.violation(violation));
        if self.plan.outlasts_thief {
            let is_back = self.step_until(BACK_MS, |world, from| world.all_signed(from, 1))?.is_some();
            // The thief may have missed the answer to its last approval, so compare with the limit.
            if !is_back || self.chains[0].height() > height_max + 2 {
                self.violation(
                    "the key did not sign when the chain had passed the thief's heights".to_owned(),
                );
            }
        }
        self.operator.order(Order::SetSigners { key, signers: all });
        self.start_signer(0);
        Ok(())
    }
}
