//! The step between the watchdog and each program that it starts. It ensures that the program dies with the watchdog.
//!
//! Invariant: the program dies with the watchdog, whatever kills the watchdog. The death signal survives `exec`, except
//! if the program's file changes its user or gives it capabilities.
//!
//! The program adopts the orphans of its descendants. So while the validator lives, the watchdog can take every other
//! orphan for a descendant of a hook.

use rustix::process::{
    Pid, Signal, getpid, getppid, set_child_subreaper, set_parent_process_death_signal, setsid,
};
use std::io;
use std::os::unix::process::CommandExt as _;
use std::process::Command;

#[derive(Debug, thiserror::Error)]
pub enum GuardChildError {
    #[error("no program is given")]
    NoProgram,
    #[error("the watchdog {expected} is no longer the parent of this process")]
    Orphaned { expected: u32 },
    #[error("cannot {action}: {source}")]
    System { action: &'static str, source: io::Error },
    #[error("cannot start {program}: {source}")]
    Start { program: String, source: io::Error },
}

/// Replaces this process with `command`, in its own session. It dies with `parent`. Returns only on failure.
pub fn guard_child(parent: u32, command: &[String]) -> GuardChildError {
    match prepare(parent, command) {
        Ok(mut program) => GuardChildError::Start { program: command[0].clone(), source: program.exec() },
        Err(error) => error,
    }
}

fn prepare(parent: u32, command: &[String]) -> Result<Command, GuardChildError> {
    let (program, arguments) = command.split_first().ok_or(GuardChildError::NoProgram)?;
    let refused =
        |action| move |source: rustix::io::Errno| GuardChildError::System { action, source: source.into() };
    setsid().map_err(refused("begin a session"))?;
    set_child_subreaper(Some(getpid())).map_err(refused("adopt orphans"))?;
    set_parent_process_death_signal(Some(Signal::KILL)).map_err(refused("ask for a death signal"))?;
    // Check this last: after this point, the parent's death kills this process.
    let present = getppid().map(Pid::as_raw_nonzero).and_then(|id| u32::try_from(id.get()).ok());
    if present != Some(parent) {
        return Err(GuardChildError::Orphaned { expected: parent });
    }
    let mut program = Command::new(program);
    program.args(arguments);
    Ok(program)
}
