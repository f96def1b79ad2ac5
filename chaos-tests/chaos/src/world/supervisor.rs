//! Does the work of an init system: restarts processes that ended unexpectedly. It also records each end, and whether a
//! fault explains it.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use super::World;
use crate::outcome::{LeaderSpan, ProcessEnd};

/// Pause between two checks of the processes.
const LOOK_EVERY: Duration = Duration::from_millis(100);
/// Pause between the end of a process and its restart.
const RESTART_AFTER: Duration = Duration::from_millis(400);
/// Pause between two queries for the leader.
const ASK_EVERY: Duration = Duration::from_secs(2);
/// Most recorded ends per process, because a process that cannot start ends repeatedly.
const ENDS_MAX: usize = 3;

/// The observations so far.
#[derive(Debug, Default)]
pub(crate) struct Supervisor {
    seen: Mutex<Seen>,
    is_over: AtomicBool,
}

#[derive(Debug, Default)]
struct Seen {
    ends: Vec<ProcessEnd>,
    leaders: Vec<LeaderSpan>,
    problems: Vec<String>,
}

impl Supervisor {
    /// Watches all processes until [`Supervisor::stop`].
    pub(crate) fn watch(&self, world: &World) {
        let mut waiting: Vec<(usize, Instant)> = Vec::new();
        while !self.is_over() {
            for (index, station) in world.stations().enumerate() {
                match station.take_end() {
                    Ok(None) => {}
                    Ok(Some((status, log, is_excused))) => {
                        waiting.push((index, Instant::now() + RESTART_AFTER));
                        let (process, at_ms) = (station.name.clone(), world.now_ms());
                        if !is_excused {
                            self.add_end(ProcessEnd { process, at_ms, code: status.code(), log });
                        }
                    }
                    Err(error) => self.seen().problems.push(error.to_string()),
                }
            }
            waiting.retain(|(index, at)| {
                if Instant::now() < *at {
                    return true;
                }
                let station = world.stations().nth(*index).filter(|station| station.is_missing());
                if let Some(Err(error)) = station.map(|station| station.start(&world.lab)) {
                    self.seen().problems.push(error.to_string());
                }
                false
            });
            std::thread::sleep(LOOK_EVERY);
        }
    }

    /// Queries the leader repeatedly until [`Supervisor::stop`].
    pub(crate) fn follow_leader(&self, world: &World) {
        let mut next = Instant::now();
        while !self.is_over() {
            if Instant::now() < next {
                std::thread::sleep(LOOK_EVERY);
                continue;
            }
            next = Instant::now() + ASK_EVERY;
            let asked_ms = world.now_ms();
            // If no node answers, the leader is unknown.
            if let Ok(Some(leader)) = world.leader() {
                self.led(leader as u64 + 1, asked_ms, world.now_ms());
            }
        }
    }

    pub(crate) fn is_over(&self) -> bool {
        self.is_over.load(Ordering::Acquire)
    }

    pub(crate) fn stop(&self) {
        self.is_over.store(true, Ordering::Release);
    }

    pub(crate) fn ends(&self) -> Vec<ProcessEnd> {
        self.seen().ends.clone()
    }

    pub(crate) fn leaders(&self) -> Vec<LeaderSpan> {
        self.seen().leaders.clone()
    }

    /// Actions that failed.
    pub(crate) fn problems(&self) -> Vec<String> {
        self.seen().problems.clone()
    }

    fn add_end(&self, end: ProcessEnd) {
        let mut seen = self.seen();
        let its = seen.ends.iter().filter(|known| known.process == end.process);
        if its.count() < ENDS_MAX {
            seen.ends.push(end);
        }
    }

    fn led(&self, node: u64, from_ms: u64, to_ms: u64) {
        let mut seen = self.seen();
        match seen.leaders.last_mut() {
            Some(last) if last.node == node => last.to_ms = to_ms,
            _ => seen.leaders.push(LeaderSpan { node, from_ms, to_ms }),
        }
    }

    fn seen(&self) -> MutexGuard<'_, Seen> {
        self.seen.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
