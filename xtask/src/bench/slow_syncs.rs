//! A slow disk for a process that runs already.

use std::path::Path;
use std::time::Duration;

use interlock_testkit::process::{Process, ProcessSpec};
use interlock_testkit::wait::{DEADLINE, Seen, wait_until};

use super::need_strace;
use crate::Outcome;

/// Delays each sync of `process`, until the returned tracer is dropped. Many systems allow this only to root.
pub(crate) fn slow_syncs(process: &Process, delay: Duration, log: &Path) -> Outcome<Process> {
    need_strace()?;
    std::fs::write(log, "")?;
    let mut tracer = ProcessSpec::new("strace", "strace", log)
        .argument("-f")
        .argument("-o/dev/null")
        .argument("-etrace=fsync,fdatasync")
        .argument(format!("-einject=fsync,fdatasync:delay_exit={}", delay.as_micros()))
        .argument(format!("-p{}", process.id()))
        .start()?;

    wait_until("strace to attach", DEADLINE, || match tracer.must_run() {
        Ok(()) if tracer.log_tail().contains("attached") => Seen::Done(()),
        Ok(()) => Seen::Pending(tracer.log_tail()),
        Err(error) => Seen::Hopeless(error.to_string()),
    })?;
    Ok(tracer)
}
