//! Injects the faults of a schedule, each on its own thread, and ends them.

use std::thread::ScopedJoinHandle;
use std::time::{Duration, Instant};

use crate::fault::{InjectError, InjectedFault, strike};
use crate::outcome::FaultRecord;
use crate::schedule::Scheduled;
use crate::world::World;

/// Injects all faults, waits for `duration`, and ends the remaining ones. Returns the record of each fault.
pub(super) fn strike_all(
    world: &World,
    planned: &[Scheduled],
    duration: Duration,
    say: &(dyn Fn(&str) + Sync),
) -> Vec<FaultRecord> {
    let rest_until = |at: Duration| world.rest((world.began + at).saturating_duration_since(Instant::now()));
    let mut records = std::thread::scope(|scope| {
        let (mut records, mut going_on) = (Vec::new(), Vec::new());
        for scheduled in planned {
            rest_until(scheduled.at);
            match std::thread::Builder::new().spawn_scoped(scope, move || one(world, scheduled, say)) {
                Ok(thread) => going_on.push((scheduled, thread)),
                Err(error) => records.push(failed(scheduled, format!("it got no thread: {error}"))),
            }
            records.extend(going_on.extract_if(.., |(_, thread)| thread.is_finished()).map(ended));
        }
        rest_until(duration);
        say("the faults end");
        world.heal();
        records.extend(going_on.into_iter().map(ended));
        records
    });
    records.sort_by_key(|record| record.number);
    records
}

fn ended((scheduled, thread): (&Scheduled, ScopedJoinHandle<'_, FaultRecord>)) -> FaultRecord {
    thread.join().unwrap_or_else(|_| failed(scheduled, "its thread panicked".to_owned()))
}

fn failed(scheduled: &Scheduled, remark: String) -> FaultRecord {
    FaultRecord { remark: Some(remark), failed: true, ..record(scheduled) }
}

fn record(scheduled: &Scheduled) -> FaultRecord {
    FaultRecord {
        number: scheduled.number,
        kind: scheduled.fault.kind().to_owned(),
        what: format!("{:?}", scheduled.fault),
        planned_ms: u64::try_from(scheduled.at.as_millis()).unwrap_or(u64::MAX),
        from_ms: None,
        to_ms: None,
        remark: None,
        failed: false,
    }
}

fn one(world: &World, scheduled: &Scheduled, say: &(dyn Fn(&str) + Sync)) -> FaultRecord {
    let mut record = record(scheduled);
    let from_ms = world.now_ms();
    match strike(world, scheduled) {
        Ok(struck) => last(world, scheduled, struck, from_ms, &mut record, say),
        Err(InjectError::Busy(reason) | InjectError::Impossible(reason)) => record.remark = Some(reason),
        Err(InjectError::Failed(error)) => {
            record.failed = true;
            record.remark = Some(error.to_string());
        }
    }
    record
}

/// Waits for the duration of a fault, then ends it.
fn last(
    world: &World,
    scheduled: &Scheduled,
    struck: InjectedFault,
    from_ms: u64,
    record: &mut FaultRecord,
    say: &(dyn Fn(&str) + Sync),
) {
    let InjectedFault { what, mend, remark } = struck;
    say(&format!("[{:>6.1} s] {what}", std::time::Duration::from_millis(from_ms).as_secs_f64()));
    (record.what, record.remark, record.from_ms) = (what, remark, Some(from_ms));
    if let Some(mend) = mend {
        world.rest(scheduled.lasts);
        if let Err(error) = mend(world) {
            record.failed = true;
            record.remark = Some(format!("not healed: {error}"));
        }
    }
    record.to_ms = Some(world.now_ms());
}
