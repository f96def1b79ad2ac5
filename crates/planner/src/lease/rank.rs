//! The one order of standbys, for automatic moves, for operators and for display.
//!
//! The record of a signer counts first. Then follow the primary, the order of regions, and the order in the key.

use super::failure::Signals;
use super::{Cause, Facts, Memory, Process};
use crate::times::{FINDING_LASTS, REST};
use interlock_core::{Holder, SignerId};
use interlock_health::SlowPart;
use std::time::Duration;

/// A process that can take the lease now.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Standby<'a> {
    pub process: &'a Holder,
    pub flaw: Option<Flaw>,
}

/// The worst that is known about a signer.
#[derive(Debug, Clone, PartialEq, Eq, derive_more::Display)]
pub enum Flaw {
    #[display("lost the lease lately: {_0}")]
    Failed(Cause),
    #[display("is slow: {_0}")]
    Slow(SlowPart),
    #[display("had late or missing votes: {_0}")]
    PoorVotes(Cause),
    #[display("would lose blocks: {_0}")]
    TooSlow(SlowPart),
}

impl Standby<'_> {
    fn penalty(&self) -> u8 {
        match self.flaw {
            None => 0,
            Some(Flaw::Failed(_)) => 1,
            Some(Flaw::Slow(_)) => 2,
            Some(Flaw::PoorVotes(_)) => 3,
            Some(Flaw::TooSlow(_)) => 4,
        }
    }
}

/// One process of each ready signer, the best one first.
pub fn rank<'a>(facts: &Facts<'a>, memory: &Memory) -> Vec<Standby<'a>> {
    let ready = facts.record.signers.iter().filter_map(|signer| facts.ready_process(signer));
    rank_among(facts, memory, ready.copied().collect())
}

pub(super) fn rank_among<'a>(
    facts: &Facts<'a>,
    memory: &Memory,
    mut ready: Vec<Process<'a>>,
) -> Vec<Standby<'a>> {
    let regions = &facts.settings.region_order;
    ready.sort_by_key(|process| {
        let signer = &process.id.signer;
        let region = regions.iter().position(|region| region == process.region).unwrap_or(regions.len());
        let place = facts.record.signers.iter().position(|registered| registered == signer);
        (facts.primary != Some(signer), region, place)
    });

    let mut standbys = Vec::new();
    for process in ready {
        standbys.push(Standby { process: process.id, flaw: flaw(facts, memory, &process.id.signer) });
    }
    standbys.sort_by_key(Standby::penalty);
    standbys
}

/// Whether a planned move would take the lease from a holder that loses no blocks to a standby that does.
pub fn needs_force(facts: &Facts<'_>, memory: &Memory, to: &Standby<'_>) -> bool {
    if !matches!(to.flaw, Some(Flaw::TooSlow(_))) {
        return false;
    }

    let Some(holder) = facts.holder() else { return false };
    if !facts.can_sign(holder) || Signals::of(facts, memory).failure.is_some() {
        return false;
    }
    if let Some(trial) = &memory.trial
        && trial.epoch == facts.record.epoch
        && trial.holder_loses_blocks()
    {
        return false;
    }
    !matches!(flaw(facts, memory, &holder.id.signer), Some(Flaw::TooSlow(_)))
}

fn flaw(facts: &Facts<'_>, memory: &Memory, signer: &SignerId) -> Option<Flaw> {
    // This is what `interlock status` shows. It has lasted, and any key may have found it.
    let finding = facts.slow_parts.of_signer(signer, facts.key, facts.block_time(), facts.now);
    if let Some(part) = &finding
        && part.loses_blocks
    {
        return Some(Flaw::TooSlow(part.clone()));
    }

    let history = &memory.history;
    if history.rest_ends(signer, REST) > Some(facts.now)
        && let Some(loss) = history.losses_of(signer).filter(|loss| loss.cause.is_about_votes()).last()
    {
        return Some(Flaw::PoorVotes(loss.cause));
    }

    if let Some(part) = finding {
        return Some(Flaw::Slow(part));
    }
    // One trial is enough to prefer another standby, but not to refuse an operator.
    if let Some(trial) = &memory.trial
        && facts.now < trial.ended + FINDING_LASTS
        && let Some(part) = trial.slow_part_of(signer)
    {
        return Some(Flaw::Slow(part));
    }

    // A signer that returned its lease has not failed.
    let loss = history.losses_of(signer).filter(|loss| loss.cause != Cause::NoHolder).last()?;
    if facts.now < loss.at + Duration::from_millis(facts.settings.backoff_max_ms) {
        return Some(Flaw::Failed(loss.cause));
    }
    None
}
