//! `interlock cluster restart`: asks whether a process may stop, holds that grant, and waits until it is back in order.

use super::args::ClusterRestartArgs;
use crate::base::error::{CliError, codes};
use crate::base::output;
use crate::commands::pki::random;
use crate::operator::{connect, reason};
use interlock_client::{OperatorClient, OperatorError};
use interlock_command::error::CommandError;
use interlock_command::shutdown::wait_for_shutdown;
use interlock_proto::v1::ask_stop_request::Process;
use interlock_proto::v1::{self, StopStep};
use serde::Serialize;
use std::time::{Duration, Instant};
use tokio::process::Command;
use tokio::time::sleep;

const LOOK_EVERY: Duration = Duration::from_millis(500);

/// Programs rely on the JSON names.
#[derive(Debug, Serialize)]
struct RestartView {
    process: String,
    /// False with `--check`.
    restarted: bool,
}

struct Restart<'a> {
    args: &'a ClusterRestartArgs,
    client: OperatorClient,
    request: v1::AskStopRequest,
    /// Such as `guard node 2`.
    name: String,
}

pub(super) async fn run(args: &ClusterRestartArgs) -> Result<(), CliError> {
    reason(&args.reason)?;
    let (process, name) = match (args.node, &args.signer) {
        (Some(id), _) => (Process::NodeId(id), format!("guard node {id}")),
        (None, Some(name)) => (Process::Signer(name.clone()), format!("signer {name}")),
        (None, None) => unreachable!("clap requires one of these options"),
    };
    let ticket = u64::from_be_bytes(random()?);
    let request = v1::AskStopRequest {
        process: Some(process),
        ticket,
        reason: args.reason.clone(),
        ..Default::default()
    };
    let restart = Restart { args, client: connect(&args.operator).await?, request, name };

    if args.check {
        restart.wait_for_grant(StopStep::Check).await?;
        output::note(&format!("{} may stop now", restart.name));
    } else {
        let before = restart.wait_for_grant(StopStep::Hold).await?;
        // After a failure, the process can still be about to stop, as after `ssh HOST reboot`. So its grant stays.
        tokio::select! {
            result = restart.work_and_wait(&before) => result?,
            signal = wait_for_shutdown(false) => {
                let signal = signal.map_err(CommandError::Signals)?;
                return Err(restart.not_back(&format!("interrupted by {signal}; what your command has started may still run")));
            }
        }
        if let Err(error) = restart.ask(StopStep::End).await {
            output::note(&format!("the grant expires within a minute: {error}"));
        }
        output::note(&format!("{} is back in order", restart.name));
    }
    output::show(args.output, &RestartView { process: restart.name, restarted: !args.check }, |_| {
        String::new()
    })
}

impl Restart<'_> {
    async fn ask(&self, step: StopStep) -> Result<v1::AskStopResponse, OperatorError> {
        self.client.ask_stop(v1::AskStopRequest { step: step.into(), ..self.request.clone() }).await
    }

    /// Returns the runs of the process before its stop.
    async fn wait_for_grant(&self, step: StopStep) -> Result<Vec<Vec<u8>>, CliError> {
        let deadline = Instant::now() + Duration::from_secs(self.args.wait);
        let mut noted = None;
        loop {
            let answer = self.ask(step).await?;
            let Some(objection) = answer.objection else { return Ok(answer.runs) };
            let problem = format!("{} may not stop now: {objection}", self.name);
            if Instant::now() >= deadline {
                return Err(CliError::new(&codes::STOP_REFUSED, problem));
            }
            note_change(&mut noted, format!("waiting: {problem}"));
            sleep(LOOK_EVERY).await;
        }
    }

    async fn work_and_wait(&self, before: &[Vec<u8>]) -> Result<(), CliError> {
        match self.args.command.split_first() {
            Some((program, arguments)) => self.work(program, arguments).await?,
            None => {
                output::note(&format!("{} may stop now: restart it, while this command waits", self.name))
            }
        }

        let deadline = Instant::now() + Duration::from_secs(self.args.timeout);
        let mut noted = None;
        loop {
            let state = match self.ask(StopStep::Hold).await {
                Ok(answer) if answer.runs.iter().all(|run| before.contains(run)) => {
                    answer.trouble.unwrap_or_else(|| "it has not restarted".to_owned())
                }
                Ok(v1::AskStopResponse { trouble: Some(trouble), .. }) => trouble,
                Ok(_) => return Ok(()),
                Err(error) => error.to_string(),
            };
            if Instant::now() >= deadline {
                return Err(self.not_back(&state));
            }
            note_change(&mut noted, format!("waiting for {}: {state}", self.name));
            sleep(LOOK_EVERY).await;
        }
    }

    /// Runs the operator's command, and extends the grant meanwhile.
    async fn work(&self, program: &str, arguments: &[String]) -> Result<(), CliError> {
        // Stdout has only our data. After a signal, the command must not outlive the grant.
        let started =
            Command::new(program).args(arguments).stdout(std::io::stderr()).kill_on_drop(true).spawn();
        let failed = |cause: &dyn std::fmt::Display| self.not_back(&format!("{program} has failed: {cause}"));
        let mut child = started.map_err(|error| failed(&error))?;
        loop {
            match child.try_wait().map_err(|error| failed(&error))? {
                Some(status) if status.success() => return Ok(()),
                Some(status) => return Err(failed(&status)),
                None => sleep(LOOK_EVERY).await,
            }
            // The stop of the leader interrupts this, and the next call repeats it.
            drop(self.ask(StopStep::Hold).await);
        }
    }

    fn not_back(&self, cause: &str) -> CliError {
        CliError::new(&codes::NOT_BACK, format!("the restart of {} is not confirmed: {cause}", self.name))
    }
}

fn note_change(noted: &mut Option<String>, text: String) {
    if noted.as_ref() != Some(&text) {
        output::note(noted.insert(text));
    }
}
