//! The faults, each in its own file: how it starts, its description, and how it ends.
//!
//! This module does not decide when a fault happens (`schedule`) or what its effects mean (`engine`).

mod chain;
mod clock;
mod clone;
mod disk;
mod kill;
mod link;
mod lose_guard;
mod members;
mod operator;
mod partition;
mod pause;
mod power;
mod restart;
mod slow;
mod target;
mod task;

use std::path::Path;

use crate::error::ChaosError;
use crate::load::Requests;
use crate::outcome::NotPossible;
use crate::scenario::{DiskTrouble, Fault};
use crate::schedule::Scheduled;
use crate::world::World;

use target::{find, reason};

/// Ends a fault and restores the previous state.
type Mend = Box<dyn FnOnce(&World) -> Result<(), ChaosError> + Send>;

/// A fault that has happened.
pub(crate) struct InjectedFault {
    /// What was done, and to which process or host.
    pub(crate) what: String,
    /// How to end the fault. The schedule decides when. `None` if it ended immediately.
    pub(crate) mend: Option<Mend>,
    /// An unexpected event that is not an error.
    pub(crate) remark: Option<String>,
}

/// Why a fault does not happen.
#[derive(Debug)]
pub(crate) enum InjectError {
    /// Another fault already affects the target, or the target does not exist.
    Busy(String),
    /// The fault is impossible on this machine or for this user.
    Impossible(String),
    Failed(ChaosError),
}

impl From<ChaosError> for InjectError {
    fn from(error: ChaosError) -> Self {
        Self::Failed(error)
    }
}

impl InjectError {
    /// Requests to a system with faults may fail. Then this fault does not happen, and that is not an error.
    fn busy(error: impl std::fmt::Display) -> Self {
        Self::Busy(reason(&error.to_string()))
    }
}

impl InjectedFault {
    pub(crate) fn lasting(
        what: String,
        mend: impl FnOnce(&World) -> Result<(), ChaosError> + Send + 'static,
    ) -> Self {
        Self { what, mend: Some(Box::new(mend)), remark: None }
    }

    pub(crate) fn act(what: String, remark: Option<String>) -> Self {
        Self { what, mend: None, remark }
    }
}

pub(crate) fn strike(world: &World, scheduled: &Scheduled) -> Result<InjectedFault, InjectError> {
    let draw = scheduled.draw;
    match &scheduled.fault {
        Fault::Task(task) => task::strike(world, *task, draw),
        Fault::Kill(target) => kill::strike(world, *target, draw),
        Fault::Pause(target) => pause::strike(world, *target, draw),
        Fault::Partition(shape) => partition::strike(world, *shape, draw, scheduled.lasts),
        Fault::Link(trouble, everywhere) => link::strike(world, *trouble, *everywhere, draw),
        Fault::SlowLink(target, link) => slow::link(world, *target, *link, draw),
        Fault::SlowProcessor(target, stop) => slow::processor(world, *target, *stop, scheduled),
        Fault::SlowValidator(lag) => slow::validator(world, *lag, draw),
        Fault::Disk(target, trouble) => disk::strike(world, *target, *trouble, draw),
        Fault::StallingDisk(target, stalls) => disk::stall(world, *target, *stalls, scheduled),
        Fault::PowerCut(target) => power::strike(world, *target, draw),
        Fault::Clock(target) => clock::strike(world, *target, draw),
        Fault::RollingRestart => restart::strike(world, scheduled.lasts / 10),
        Fault::Members => members::strike(world, draw),
        Fault::Failover { operators, force } => operator::failover(world, *operators, *force, draw),
        Fault::TransferLeader => operator::transfer(world, draw),
        Fault::Clone { with_state } => clone::strike(world, *with_state, draw),
        Fault::Halt => chain::strike(world, Requests::None, "all chains halt"),
        Fault::OldRequests => chain::strike(world, Requests::Old, "validator nodes request old heights"),
        Fault::LoseGuard => lose_guard::strike(world, draw),
    }
}

/// The kinds of faults in a scenario that are impossible here.
pub(crate) fn not_possible(world: &World, faults: &[Scheduled]) -> Vec<NotPossible> {
    let why = |fault: &Fault| match fault {
        Fault::PowerCut(_)
        | Fault::StallingDisk(..)
        | Fault::Disk(_, DiskTrouble::Slow(_) | DiskTrouble::FailingSync) => world.no_disks.clone(),
        Fault::SlowValidator(_) => slow::no_validators(world),
        Fault::Clock(_) => clock::not_possible(),
        _ => None,
    };
    let found = faults.iter().filter_map(|scheduled| {
        let reason = why(&scheduled.fault)?;
        Some(NotPossible { kind: scheduled.fault.kind().to_owned(), reason })
    });
    let mut found: Vec<NotPossible> = found.collect();
    found.sort();
    found.dedup();
    found
}

/// Copies a directory with all its content.
pub(crate) fn copy(from: &Path, to: &Path) -> Result<(), ChaosError> {
    std::fs::create_dir_all(to).map_err(ChaosError::file(to))?;
    for entry in std::fs::read_dir(from).map_err(ChaosError::file(from))? {
        let entry = entry.map_err(ChaosError::file(from))?;
        let (source, target) = (entry.path(), to.join(entry.file_name()));
        if entry.file_type().map_err(ChaosError::file(&source))?.is_dir() {
            copy(&source, &target)?;
        } else {
            std::fs::copy(&source, &target).map_err(ChaosError::file(&source))?;
        }
    }
    Ok(())
}
