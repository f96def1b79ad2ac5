//! Supervised child processes. Each has its own process group and log file, and can be killed, paused and stopped.
//!
//! Only processes that were started here ever get signals. A process ends when its `Process` value is dropped. It also
//! ends if the test process is killed: a small shell waits on a pipe that then closes, and kills the group. This pipe
//! is called the leash.

mod limits;

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fs::{File, OpenOptions};
use std::io::{self, Read, Seek, SeekFrom};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, ChildStdin, Command, ExitStatus, Stdio};
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process_group};

use crate::wait::{Seen, wait_until};

/// How much of a log an error message shows.
const LOG_TAIL_BYTES: usize = 3_000;
/// A Go program prints its error first, and then its usage or its stacks. They can be this long.
const AFTER_ERROR_BYTES: u64 = 100_000;

/// How to start a process. A restart uses the same log.
#[derive(Debug, Clone)]
pub struct ProcessSpec {
    /// Short name for messages.
    pub name: String,
    pub program: PathBuf,
    pub arguments: Vec<OsString>,
    /// Environment variables, in addition to those of the test process.
    pub environment: BTreeMap<String, String>,
    /// Standard output and error are appended here.
    pub log: PathBuf,
}

/// Why a process could not be started or signaled.
#[derive(Debug, thiserror::Error)]
pub enum ProcessError {
    #[error("cannot start {name} ({program}): {source}")]
    Start { name: String, program: PathBuf, source: io::Error },
    /// Its log file could not be opened.
    #[error("cannot open the log {log} of {name}: {source}")]
    Log { name: String, log: PathBuf, source: io::Error },
    /// It had ended before the signal.
    #[error("{name} had ended before ({status}); its log ends with:\n{log_tail}")]
    AlreadyEnded { name: String, status: ExitStatus, log_tail: String },
    /// The system refused a signal or a wait.
    #[error("{name}: {action} failed: {source}")]
    System { name: String, action: &'static str, source: io::Error },
    /// It did not end after SIGTERM.
    #[error("{name} did not end within {grace_ms} ms of SIGTERM; its log ends with:\n{log_tail}")]
    DidNotEnd { name: String, grace_ms: u128, log_tail: String },
}

/// A running or ended process that this test owns.
#[derive(Debug)]
pub struct Process {
    spec: ProcessSpec,
    child: Child,
    ended: Option<ExitStatus>,
    leash: Option<(Child, ChildStdin)>,
}

impl ProcessSpec {
    /// A process `name` that runs `program` and writes to `log`.
    pub fn new(name: impl Into<String>, program: impl Into<PathBuf>, log: impl Into<PathBuf>) -> Self {
        Self {
            name: name.into(),
            program: program.into(),
            arguments: Vec::new(),
            environment: BTreeMap::new(),
            log: log.into(),
        }
    }

    #[must_use]
    pub fn argument(mut self, argument: impl Into<OsString>) -> Self {
        self.arguments.push(argument.into());
        self
    }

    #[must_use]
    pub fn environment(mut self, name: &str, value: &str) -> Self {
        self.environment.insert(name.to_owned(), value.to_owned());
        self
    }

    /// Starts it in its own process group.
    pub fn start(&self) -> Result<Process, ProcessError> {
        let open = || OpenOptions::new().create(true).append(true).open(&self.log);
        let log_error = |source| ProcessError::Log { name: self.name.clone(), log: self.log.clone(), source };
        let start_error =
            |source| ProcessError::Start { name: self.name.clone(), program: self.program.clone(), source };
        let child = Command::new(&self.program)
            .args(&self.arguments)
            .envs(&self.environment)
            .stdin(Stdio::null())
            .stdout(open().map_err(log_error)?)
            .stderr(open().map_err(log_error)?)
            .process_group(0)
            .spawn()
            .map_err(start_error)?;
        let mut process = Process { spec: self.clone(), child, ended: None, leash: None };
        process.leash = Some(leash(process.child.id()).map_err(start_error)?);
        Ok(process)
    }
}

/// Starts the shell that kills process group `group` when our end of its standard input closes.
fn leash(group: u32) -> io::Result<(Child, ChildStdin)> {
    let mut shell = Command::new("sh")
        .arg("-c")
        .arg(format!("read -r _; kill -s KILL -- -{group} 2>/dev/null"))
        .stdin(Stdio::piped())
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .process_group(0)
        .spawn()?;
    let pipe = shell.stdin.take().expect("standard input was asked to be a pipe");
    Ok((shell, pipe))
}

impl Process {
    pub fn name(&self) -> &str {
        &self.spec.name
    }

    pub fn spec(&self) -> &ProcessSpec {
        &self.spec
    }

    /// Its process id.
    pub fn id(&self) -> u32 {
        self.child.id()
    }

    /// Its exit status; `None` while it is running.
    pub fn exit_status(&mut self) -> Result<Option<ExitStatus>, ProcessError> {
        if self.ended.is_none() {
            let status = self.child.try_wait();
            self.ended = status.map_err(|source| self.system_error("wait", source))?;
        }
        Ok(self.ended)
    }

    /// Fails if it has ended. The error has the end of its log.
    pub fn must_run(&mut self) -> Result<(), ProcessError> {
        match self.exit_status()? {
            None => Ok(()),
            Some(status) => Err(ProcessError::AlreadyEnded {
                name: self.spec.name.clone(),
                status,
                log_tail: self.log_tail(),
            }),
        }
    }

    /// Sends SIGKILL to its group and waits for its end. If it had already ended, that is an error, because the fault
    /// had no effect.
    pub fn kill(&mut self) -> Result<(), ProcessError> {
        self.signal(Signal::KILL, "kill -9")?;
        self.reap()
    }

    /// Stops it with SIGSTOP. It keeps its connections, but does not react.
    pub fn pause(&mut self) -> Result<(), ProcessError> {
        self.signal(Signal::STOP, "pause")
    }

    /// Continues a paused process.
    pub fn resume(&mut self) -> Result<(), ProcessError> {
        self.signal(Signal::CONT, "resume")
    }

    /// Sends SIGHUP, as `systemctl reload` does.
    pub fn hang_up(&mut self) -> Result<(), ProcessError> {
        self.signal(Signal::HUP, "reload")
    }

    /// Sends SIGTERM and waits up to `grace` for its end.
    pub fn terminate(&mut self, grace: Duration) -> Result<ExitStatus, ProcessError> {
        self.signal(Signal::TERM, "terminate")?;
        let name = self.spec.name.clone();
        let ended = wait_until(&name, grace, || match self.exit_status() {
            Ok(Some(status)) => Seen::Done(Ok(status)),
            Ok(None) => Seen::Pending("still running".into()),
            Err(error) => Seen::Done(Err(error)),
        });
        ended.unwrap_or_else(|_| {
            Err(ProcessError::DidNotEnd { name, grace_ms: grace.as_millis(), log_tail: self.log_tail() })
        })
    }

    /// The end of its log, for error messages.
    pub fn log_tail(&self) -> String {
        read_tail(&self.spec.log).unwrap_or_else(|error| format!("(log unreadable: {error})"))
    }

    fn signal(&mut self, signal: Signal, action: &'static str) -> Result<(), ProcessError> {
        self.must_run()?;
        let group = Pid::from_child(&self.child);
        kill_process_group(group, signal).map_err(|errno| self.system_error(action, errno.into()))
    }

    fn reap(&mut self) -> Result<(), ProcessError> {
        let status = self.child.wait();
        self.ended = Some(status.map_err(|source| self.system_error("wait", source))?);
        Ok(())
    }

    fn system_error(&self, action: &'static str, source: io::Error) -> ProcessError {
        ProcessError::System { name: self.spec.name.clone(), action, source }
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        // End the leash first: it must not outlive the group, because it could then signal another one. A drop cannot
        // return errors. If a process survives this, only its log shows it.
        if let Some((mut shell, pipe)) = self.leash.take() {
            let _ = shell.kill();
            let _ = shell.wait();
            drop(pipe);
        }
        if matches!(self.exit_status(), Ok(None)) {
            let _ = kill_process_group(Pid::from_child(&self.child), Signal::KILL);
            let _ = self.child.wait();
        }
    }
}

fn read_tail(log: &Path) -> io::Result<String> {
    let mut file = File::open(log)?;
    let length = file.metadata()?.len();
    file.seek(SeekFrom::Start(length.saturating_sub(AFTER_ERROR_BYTES)))?;
    let mut end = Vec::new();
    file.take(AFTER_ERROR_BYTES).read_to_end(&mut end)?;

    let (before, tail) = end.split_at(end.len().saturating_sub(LOG_TAIL_BYTES));
    let (before, tail) = (String::from_utf8_lossy(before), String::from_utf8_lossy(tail));
    Ok(match before.lines().rfind(|line| line.starts_with("Error: ") || line.starts_with("panic: ")) {
        Some(error) => format!("{error}\n[...]\n{tail}"),
        None => tail.into_owned(),
    })
}

/// Runs `command` to its end and returns its standard output. If it fails, the error has its output.
pub fn run_to_end(command: &mut Command) -> Result<String, RunError> {
    let shown = format!("{command:?}");
    let output = command
        .stdin(Stdio::null())
        .output()
        .map_err(|source| RunError::Start { command: shown.clone(), source })?;
    let stdout = String::from_utf8_lossy(&output.stdout).into_owned();
    if output.status.success() {
        return Ok(stdout);
    }
    let stderr = String::from_utf8_lossy(&output.stderr).into_owned();
    Err(RunError::Failed { command: shown, status: output.status, stdout, stderr })
}

/// A command failed.
#[derive(Debug, thiserror::Error)]
pub enum RunError {
    #[error("cannot start {command}: {source}")]
    Start {
        /// The whole command.
        command: String,
        source: io::Error,
    },
    /// It ended with an error.
    #[error("{command} failed ({status})\n{stdout}{stderr}")]
    Failed {
        /// The whole command.
        command: String,
        status: ExitStatus,
        stdout: String,
        stderr: String,
    },
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wait::until;
    use std::os::unix::process::ExitStatusExt;

    fn sleeper(directory: &Path) -> ProcessSpec {
        ProcessSpec::new("sleeper", "sleep", directory.join("sleeper.log")).argument("600")
    }

    fn state_of(id: u32) -> Option<char> {
        let stat = std::fs::read_to_string(format!("/proc/{id}/stat")).ok()?;
        stat.rsplit(") ").next()?.chars().next()
    }

    fn wait_for_state(id: u32, wanted: Option<char>) {
        until("a process state", || match state_of(id) {
            state if state == wanted => Ok(()),
            state => Err(format!("{state:?}")),
        });
    }

    #[test]
    fn kill_reports_the_signal_and_refuses_a_second_time() {
        let directory = tempfile::tempdir().unwrap();
        let mut process = sleeper(directory.path()).start().unwrap();
        process.must_run().unwrap();
        process.kill().unwrap();
        assert_eq!(process.exit_status().unwrap().unwrap().signal(), Some(9));
        assert!(matches!(process.kill(), Err(ProcessError::AlreadyEnded { .. })));
    }

    #[test]
    fn the_end_of_a_log_has_the_error_before_a_long_usage() {
        let directory = tempfile::tempdir().unwrap();
        let log = directory.path().join("log");
        std::fs::write(&log, format!("start\nError: unknown flag\n{}", "--flag\n".repeat(2_000))).unwrap();
        let tail = read_tail(&log).unwrap();
        assert!(
            tail.starts_with("Error: unknown flag\n[...]\n") && tail.len() < 2 * LOG_TAIL_BYTES,
            "{tail}"
        );
    }

    #[test]
    fn pause_resume_and_terminate() {
        let directory = tempfile::tempdir().unwrap();
        let mut process = sleeper(directory.path()).start().unwrap();
        process.pause().unwrap();
        wait_for_state(process.id(), Some('T'));
        process.resume().unwrap();
        wait_for_state(process.id(), Some('S'));
        assert_eq!(process.terminate(Duration::from_secs(10)).unwrap().signal(), Some(15));
    }

    #[test]
    fn dropping_the_value_ends_the_process() {
        let directory = tempfile::tempdir().unwrap();
        let process = sleeper(directory.path()).start().unwrap();
        let id = process.id();
        drop(process);
        assert_eq!(state_of(id), None);
    }

    #[test]
    fn the_leash_ends_the_group_when_our_end_of_the_pipe_closes() {
        let directory = tempfile::tempdir().unwrap();
        let mut process = sleeper(directory.path()).start().unwrap();
        let (mut shell, pipe) = process.leash.take().unwrap();
        drop(pipe);
        shell.wait().unwrap();
        wait_for_state(process.id(), Some('Z'));
        assert_eq!(process.exit_status().unwrap().unwrap().signal(), Some(9));
    }

    #[test]
    fn an_early_end_is_reported_with_the_log() {
        let directory = tempfile::tempdir().unwrap();
        let spec = ProcessSpec::new("failing", "sh", directory.path().join("failing.log"))
            .argument("-c")
            .argument("echo broken pipe dream; exit 3");
        let mut process = spec.start().unwrap();
        let error = until("its end", || process.must_run().err());
        assert!(error.to_string().contains("broken pipe dream"), "{error}");
    }
}
