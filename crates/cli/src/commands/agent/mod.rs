//! `interlock agent`: runs the identity-lease agent, its watchdog, and the programs that the watchdog starts.

use crate::base::error::CliError;
use crate::base::error::start::at_start;
use crate::base::output::{self, OutputFormat};
use clap::Subcommand;
use interlock_agent::{Agent, AgentConfig, AgentError, ConfigError, FenceConfig, Timeline, guard_child};
use interlock_client::KeptFile;
use interlock_command::config::location::ConfigKind;
use interlock_command::config::{ConfigFile, check_identity, guard_list, require_tls, settings};
use interlock_command::error::CommandError;
use interlock_command::error::codes::Exit;
use interlock_command::logging::{self, LogFormat};
use interlock_command::shutdown::{survive_hangup, wait_for_shutdown};
use interlock_proto::{Role, millis};
use serde::Serialize;
use std::io;
use std::path::{Path, PathBuf};
use tokio::runtime::Handle;
use tokio::signal::unix::{SignalKind, signal};
use tokio::task::JoinSet;

#[derive(Debug, Subcommand)]
pub(crate) enum AgentCommand {
    /// Run the agent until it is stopped: it holds the identity lease of the key, or waits for it
    Start {
        /// The agent's configuration [default: $INTERLOCK_CONFIG, else /etc/interlock/agent.toml]
        #[arg(long, value_name = "FILE")]
        config: Option<PathBuf>,
        /// Log format; RUST_LOG selects the lines
        #[arg(long, value_name = "FORMAT", value_enum, default_value_t = LogFormat::Text)]
        log_format: LogFormat,
        /// Stop when stdin closes, so that this process does not outlive its parent
        #[arg(long, hide = true)]
        end_with_stdin: bool,
    },
    /// Check a configuration and show the resulting times
    Check {
        /// The agent's configuration [default: $INTERLOCK_CONFIG, else /etc/interlock/agent.toml]
        #[arg(long, value_name = "FILE")]
        config: Option<PathBuf>,
        #[command(flatten)]
        output: OutputFormat,
    },
    /// Kill the validator's unit after its agent was killed: for ExecStopPost of the agent's service
    Fence {
        /// The agent's configuration [default: $INTERLOCK_CONFIG, else /etc/interlock/agent.toml]
        #[arg(long, value_name = "FILE")]
        config: Option<PathBuf>,
    },
    /// What the agent starts itself: holds the deadline, and kills
    #[command(hide = true)]
    Watchdog,
    /// What the watchdog starts itself: binds a program's life to its own
    #[command(hide = true)]
    GuardChild {
        /// Process id of the watchdog
        #[arg(long)]
        parent: u32,
        /// Program and arguments
        #[arg(last = true, required = true)]
        command: Vec<String>,
    },
}

pub(crate) async fn run(command: &AgentCommand) -> Result<(), CliError> {
    match command {
        AgentCommand::Start { config, log_format, end_with_stdin } => {
            start(config.as_deref(), *log_format, *end_with_stdin).await
        }
        AgentCommand::Check { config, output } => check(config.as_deref(), *output),
        AgentCommand::Fence { config } => fence(config.as_deref()),
        AgentCommand::Watchdog => watchdog(),
        AgentCommand::GuardChild { parent, command } => Err(guard_child(*parent, command).into()),
    }
}

async fn start(named: Option<&Path>, log_format: LogFormat, end_with_stdin: bool) -> Result<(), CliError> {
    survive_hangup().map_err(CommandError::Signals)?;
    logging::start(log_format);
    let path = ConfigKind::Agent.path(named).map_err(at_start)?;
    let running = settings::digest([path.as_path()]);
    let (config, _) = read(&path).map_err(at_start)?;
    let mut step_down = signal(SignalKind::user_defined1()).map_err(CommandError::Signals)?;
    let mut agent = Box::pin(Agent::start(&config)).await.map_err(at_start)?;
    logging::note(log_format, &format!("agent {} runs for key {}", agent.holder(), config.key));
    let mut following = JoinSet::from_iter([guard_list::follow(path.clone(), agent.channels().clone())]);
    agent.check_in().change(|report| report.settings = running);
    let check = move |path: &Path| check_restart(&config, path).map_err(|error| error.to_string());
    following.spawn(settings::report_start_errors(agent.check_in().clone(), path, check));
    let shutdown = wait_for_shutdown(end_with_stdin);
    tokio::pin!(shutdown);
    loop {
        tokio::select! {
            ended = agent.ended() => return Ok(ended?),
            _ = step_down.recv() => {
                logging::note(log_format, "stepping down after SIGUSR1");
                agent.step_down();
            }
            reason = &mut shutdown => {
                logging::note(log_format, &format!("shutting down after {}", reason.map_err(CommandError::Signals)?));
                agent.stop();
                let ended = agent.ended().await;
                agent.save_key_state().await;
                return Ok(ended?);
            }
        }
    }
}

/// The times of an agent. Each counts from the moment when the newest acknowledged renewal was sent. Programs rely on
/// the JSON names.
#[derive(Debug, Serialize)]
struct TimelineView {
    key: String,
    key_name: String,
    renew_every_ms: u64,
    demote_after_ms: u64,
    fence_after_ms: u64,
    kill_margin_ms: u64,
    ttl_ms: u64,
}

/// Call this on a thread that may block.
fn check_restart(running: &AgentConfig, path: &Path) -> Result<(), CliError> {
    let (next, _) = read(path)?;
    Ok(Handle::current().block_on(interlock_agent::check_restart(running, &next))?)
}

fn check(named: Option<&Path>, format: OutputFormat) -> Result<(), CliError> {
    let path = ConfigKind::Agent.path(named)?;
    let (config, timeline) = read(&path)?;
    check_identity(&path, &config.tls, KeptFile::of_service(&config.state_dir), &[Role::Signer])?;
    interlock_agent::verify_hooks(&config).map_err(AgentError::Config)?;
    for warning in config.warnings() {
        output::note(&format!("warning: {warning}"));
    }
    let view = TimelineView {
        key: config.key.to_string(),
        key_name: config.key.to_string(),
        renew_every_ms: millis(timeline.renew_every),
        demote_after_ms: millis(timeline.demote_after),
        fence_after_ms: millis(timeline.fence_after),
        kill_margin_ms: millis(timeline.kill_margin),
        ttl_ms: millis(timeline.ttl),
    };
    output::show(format, &view, render)
}

fn render(view: &TimelineView) -> String {
    let TimelineView { key, renew_every_ms, demote_after_ms, fence_after_ms, kill_margin_ms, ttl_ms, .. } =
        view;
    format!(
        "key {key}: after the newest acknowledged renewal was sent\n\
         {renew_every_ms:>8} ms  the next renewal\n\
         {demote_after_ms:>8} ms  demotion begins\n\
         {fence_after_ms:>8} ms  SIGKILL, with {kill_margin_ms} ms to confirm it\n\
         {ttl_ms:>8} ms  the lease ends\n"
    )
}

/// Stops the validator's unit, unless the agent ended in order. The record of the agent decides.
///
/// An agent without a directory from systemd leaves no record. Then `EXIT_CODE` and `EXIT_STATUS` of
/// systemd decide, and the section `[unit]` of the configuration names the unit.
fn fence(named: Option<&Path>) -> Result<(), CliError> {
    let [code, status] = ["EXIT_CODE", "EXIT_STATUS"].map(|name| std::env::var(name).unwrap_or_default());
    let mut is_fenced = interlock_agent::fence_recorded()?;
    if !is_fenced && !has_dealt_with_validator(&code, &status) {
        let (_, config) = ConfigFile::read::<FenceConfig>(&ConfigKind::Agent.path(named)?)?;
        is_fenced = interlock_agent::fence(config)?;
    }
    if is_fenced {
        output::note("the agent was killed: its validator's unit is stopped now");
    }
    Ok(())
}

fn has_dealt_with_validator(exit_code: &str, exit_status: &str) -> bool {
    exit_code == "exited" && exit_status != (Exit::NotGone as u8).to_string()
}

/// Must run on the main thread, which lives as long as the process: the kernel binds child processes to the thread that
/// started them.
fn watchdog() -> Result<(), CliError> {
    // A signal to the whole group or unit must not end the watchdog before the processes that it watches.
    let ignored =
        [SignalKind::terminate(), SignalKind::interrupt(), SignalKind::hangup(), SignalKind::quit()];
    let _ignored: Vec<_> =
        ignored.into_iter().map(signal).collect::<io::Result<_>>().map_err(CommandError::Signals)?;
    Ok(interlock_agent::run_watchdog()?)
}

pub(crate) fn read(path: &Path) -> Result<(AgentConfig, Timeline), CliError> {
    let (file, mut config) = ConfigFile::read::<AgentConfig>(path)?;
    config.resolve_paths(file.directory());
    let timeline = config.check().map_err(|error| match error {
        ConfigError::Timeline(_) => CliError::from(AgentError::Config(error)),
        other => file.wrong(other.to_string()).into(),
    })?;
    require_tls(&file, &config.tls)?;
    file.require_directory("state_dir", &config.state_dir)?;
    Ok((config, timeline))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_unit_is_fenced_unless_the_agent_exited_and_its_validator_is_gone() {
        for status in ["0", "1", "5"] {
            assert!(has_dealt_with_validator("exited", status), "{status}");
        }
        for (code, status) in [("exited", "6"), ("killed", "KILL"), ("dumped", "ABRT"), ("", "")] {
            assert!(!has_dealt_with_validator(code, status), "{code} {status}");
        }
    }
}
