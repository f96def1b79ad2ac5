//! Checks the hooks and the validator before an agent relies on them: their programs exist, and the hook `verify`
//! accepts the settings of the hooks.
//!
//! Only the hooks know what their settings mean. This module changes nothing, so it can run beside an agent.

use crate::config::{AgentConfig, ConfigError, HookConfig, ProcessConfig};
use crate::processes;
use rustix::fs::{Access, access};
use std::io::{self, Read as _};
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

/// Longest first line of a script, in bytes.
const READ_BYTES: u64 = 4_096;
const VERIFY: &str = "hooks.verify.command";

/// Checks all programs, and runs `hooks.verify`. The error names the first setting that cannot work.
pub fn verify_hooks(config: &AgentConfig) -> Result<(), ConfigError> {
    // Otherwise, a standby would seem ready until its first failover.
    config.process.iter().try_for_each(check_validator)?;

    let hooks = config.hooks.all().map(|(hook, config)| (format!("hooks.{hook}.command"), config));
    for (field, hook) in hooks.chain(config.hooks.verify.iter().map(|hook| (VERIFY.to_owned(), hook))) {
        let Some(program) = hook.command.first() else { return Err(ConfigError::NoProgram { field }) };
        check_program(program, Path::new(".")).map_err(|problem| ConfigError::Hook { field, problem })?;
    }
    let Some(verify) = &config.hooks.verify else { return Ok(()) };
    let problem = run(verify, config).unwrap_or_else(|error| Some(format!("cannot run it: {error}")));
    problem.map_or(Ok(()), |problem| Err(ConfigError::Hook { field: VERIFY.to_owned(), problem }))
}

fn check_validator(ProcessConfig { command, directory, .. }: &ProcessConfig) -> Result<(), ConfigError> {
    let directory = directory.as_deref().unwrap_or(Path::new("."));
    if !directory.is_dir() {
        let problem = format!("{} is no directory: create it, or correct the path", directory.display());
        return Err(ConfigError::Hook { field: "process.directory".to_owned(), problem });
    }

    let field = "process.command".to_owned();
    let Some(program) = command.first() else { return Err(ConfigError::NoProgram { field }) };
    check_program(program, directory).map_err(|problem| ConfigError::Hook { field, problem })
}

/// A relative path starts in `directory`.
fn check_program(program: &str, directory: &Path) -> Result<(), String> {
    let places: Vec<PathBuf> = if program.contains('/') {
        vec![directory.join(program)]
    } else {
        let search_path = std::env::var_os("PATH").unwrap_or_else(|| "/bin:/usr/bin".into());
        std::env::split_paths(&search_path).map(|directory| directory.join(program)).collect()
    };
    let found = places.iter().find(|path| path.is_file() && access(*path, Access::EXEC_OK).is_ok());
    match found {
        None => Err(format!("{program} is missing or not executable: install it, or correct the path")),
        Some(path) if is_script_with_crlf(path) => {
            Err(format!("{program} has CRLF line ends: convert it with dos2unix"))
        }
        Some(_) => Ok(()),
    }
}

fn is_script_with_crlf(path: &Path) -> bool {
    let mut start = Vec::new();
    // A program can be executable, but not readable.
    let _unreadable =
        std::fs::File::open(path).and_then(|file| file.take(READ_BYTES).read_to_end(&mut start));
    start.starts_with(b"#!")
        && start.split(|byte| *byte == b'\n').next().is_some_and(|line| line.ends_with(b"\r"))
}

/// Returns the problem that the hook has found.
fn run(
    HookConfig { command: words, limit_ms }: &HookConfig,
    config: &AgentConfig,
) -> io::Result<Option<String>> {
    let (output, writer) = io::pipe()?;
    let mut command = Command::new(&words[0]);
    command.args(&words[1..]).env("INTERLOCK_KEY", config.key.to_string()).env("INTERLOCK_HOOK", "verify");
    command.stdin(Stdio::null()).stdout(writer.try_clone()?).stderr(writer).process_group(0);
    let Some(status) = processes::wait_within(&mut command.spawn()?, Duration::from_millis(*limit_ms))?
    else {
        return Ok(Some(format!("no result after {limit_ms} ms: run it by hand, or increase limit_ms")));
    };
    let message = processes::output(output)?.replace('\n', "; ");
    Ok((!status.success()).then(|| format!("{message} ({status})")))
}
