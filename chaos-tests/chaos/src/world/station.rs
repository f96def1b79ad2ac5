//! A process with its host and its disk.

use std::os::unix::process::ExitStatusExt as _;
use std::path::PathBuf;
use std::process::ExitStatus;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use interlock_testkit::lab::Lab;
use interlock_testkit::process::{Process, ProcessSpec};
use rustix::process::{Pid, Resource, Rlimit, Signal, prlimit};

use crate::disk::Disk;
use crate::error::ChaosError;

/// A fault explains an unexpected end for this time after the fault, because a process may notice it late.
const EXCUSED_AFTER: Duration = Duration::from_secs(5);

/// A place for one process.
#[derive(Debug)]
pub(crate) struct Station {
    pub(crate) name: String,
    host: String,
    pub(super) spec: ProcessSpec,
    // Before the disk, so that the process ends first.
    state: Mutex<State>,
    /// The root of its disk, for data that must not be lost.
    pub(crate) disk_root: PathBuf,
    /// Its simulated disk, if these are possible.
    pub(crate) disk: Option<Disk>,
}

#[derive(Debug, Default)]
struct State {
    process: Option<Process>,
    /// Whether it should run. If so, the supervisor restarts it when it has ended.
    is_wanted: bool,
    excuses: u32,
    excused_until: Option<Instant>,
    /// Requested ends that failed without a fault that explains it.
    bad_ends: Vec<BadEnd>,
}

/// A process that was asked to end, but ended with an error.
#[derive(Debug, Clone)]
pub(crate) struct BadEnd {
    pub(crate) at: Instant,
    pub(crate) status: ExitStatus,
    pub(crate) log: String,
}

impl State {
    fn is_excused(&self) -> bool {
        self.excuses > 0 || self.excused_until.is_some_and(|until| Instant::now() < until)
    }
}

impl Station {
    pub(super) fn new(host: &str, spec: ProcessSpec, disk_root: PathBuf, disk: Option<Disk>) -> Self {
        let name = spec.name.clone();
        Self { name, host: host.to_owned(), spec, disk_root, disk, state: Mutex::default() }
    }

    pub(crate) fn host(&self) -> &str {
        &self.host
    }

    /// Starts the process if it is not running.
    pub(crate) fn start(&self, lab: &Lab) -> Result<(), ChaosError> {
        self.start_as(lab, &self.spec)
    }

    /// Starts the process with monotonic clocks that are this many seconds ahead of the machine's.
    pub(crate) fn start_with_clock(&self, lab: &Lab, ahead_s: u64) -> Result<(), ChaosError> {
        let mut spec = ProcessSpec::new(&self.name, "unshare", &self.spec.log).argument("--time");
        for clock in ["--monotonic", "--boottime"] {
            spec = spec.argument(clock).argument(ahead_s.to_string());
        }
        spec = spec.argument("--").argument(&self.spec.program);
        spec.arguments.extend(self.spec.arguments.iter().cloned());
        spec.environment.clone_from(&self.spec.environment);
        self.start_as(lab, &spec)
    }

    fn start_as(&self, lab: &Lab, spec: &ProcessSpec) -> Result<(), ChaosError> {
        let mut state = self.state();
        state.is_wanted = true;
        let runs = match &mut state.process {
            Some(process) => process.exit_status()?.is_none(),
            None => false,
        };
        if !runs {
            state.process = Some(lab.host(&self.host)?.start(spec)??);
        }
        Ok(())
    }

    /// Kills the process. It stays down until it is started.
    pub(crate) fn kill(&self) -> Result<(), ChaosError> {
        let mut state = self.state();
        state.is_wanted = false;
        let Some(mut process) = state.process.take() else { return Ok(()) };
        // If the process has already ended, that is fine too.
        if process.exit_status()?.is_none() {
            process.kill()?;
        }
        Ok(())
    }

    /// Sends SIGTERM, and SIGKILL if the process is still running after `grace`. Returns whether it ended without
    /// SIGKILL.
    pub(crate) fn end(&self, grace: Duration) -> Result<bool, ChaosError> {
        let process = {
            let mut state = self.state();
            state.is_wanted = false;
            state.process.take()
        };
        let Some(mut process) = process else { return Ok(true) };
        let status = match process.exit_status()? {
            Some(status) => status,
            None => match process.terminate(grace) {
                Ok(status) => status,
                Err(_still_running) => return Ok(false),
            },
        };
        // A process that has just started may not handle signals yet.
        let is_good = status.success() || status.signal() == Some(Signal::TERM.as_raw());
        let mut state = self.state();
        if !is_good && !state.is_excused() {
            state.bad_ends.push(BadEnd { at: Instant::now(), status, log: process.log_tail() });
        }
        Ok(true)
    }

    pub(crate) fn bad_ends(&self) -> Vec<BadEnd> {
        self.state().bad_ends.clone()
    }

    /// SIGSTOP.
    pub(crate) fn pause(&self) -> Result<(), ChaosError> {
        self.running(|process| Ok(process.pause()?))
    }

    /// SIGHUP.
    pub(crate) fn reload(&self) -> Result<(), ChaosError> {
        self.running(|process| Ok(process.hang_up()?))
    }

    /// SIGCONT.
    pub(crate) fn resume(&self) -> Result<(), ChaosError> {
        self.running(|process| Ok(process.resume()?))
    }

    /// Its process ID, while it is running.
    pub(crate) fn process_id(&self) -> Option<u32> {
        self.state().process.as_ref().map(Process::id)
    }

    /// Sets or removes a limit: every write that would grow a file fails, as on a full disk.
    pub(crate) fn limit_files(&self, is_limited: bool) -> Result<(), ChaosError> {
        let current = is_limited.then_some(0);
        self.running(|process| {
            let id = i32::try_from(process.id()).ok().and_then(Pid::from_raw);
            let limit = Rlimit { current, maximum: None };
            prlimit(id, Resource::Fsize, limit)
                .map(drop)
                .map_err(|errno| ChaosError::Other(format!("{}: prlimit: {errno}", process.name())))
        })
    }

    fn running(&self, act: impl FnOnce(&mut Process) -> Result<(), ChaosError>) -> Result<(), ChaosError> {
        match &mut self.state().process {
            Some(process) => act(process),
            None => Err(ChaosError::Other(format!("{} does not run", self.name))),
        }
    }

    /// From now on, a fault explains an unexpected end.
    pub(crate) fn begin_excuse(&self) {
        self.state().excuses += 1;
    }

    /// The fault no longer explains an end, after a short time.
    pub(crate) fn end_excuse(&self) {
        let mut state = self.state();
        state.excuses = state.excuses.saturating_sub(1);
        state.excused_until = Some(Instant::now() + EXCUSED_AFTER);
    }

    /// The end of a process that should run: its status, the end of its log, and whether a fault explains it.
    /// Afterwards, the process is forgotten.
    pub(super) fn take_end(&self) -> Result<Option<(ExitStatus, String, bool)>, ChaosError> {
        let mut state = self.state();
        let Some(process) = state.process.as_mut() else { return Ok(None) };
        let Some(status) = process.exit_status()? else { return Ok(None) };
        let log = process.log_tail();
        state.process = None;
        let is_excused = state.is_excused() || !state.is_wanted;
        Ok(Some((status, log, is_excused)))
    }

    /// Whether the process should run but does not.
    pub(super) fn is_missing(&self) -> bool {
        let state = self.state();
        state.is_wanted && state.process.is_none()
    }

    /// Whether it should run.
    pub(crate) fn is_wanted(&self) -> bool {
        self.state().is_wanted
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
