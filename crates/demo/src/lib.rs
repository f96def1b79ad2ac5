//! Runs a guard cluster, a chain and two signers on this machine, kills some of them, and reports
//! what happens.
//!
//! All numbers are measured. The toy chain counts signatures and conflicts, and does not know the approval rules.

mod board;
pub mod dev;
mod ethereum;
mod files;
mod screen;
mod stage;
mod story;
mod world;

pub use ethereum::{Summary as EthereumSummary, render as render_ethereum};

use interlock_client::OperatorError;
use interlock_command::output::table;
use interlock_command::shutdown::wait_for_shutdown;
use interlock_toychain::ChainError;
use serde::Serialize;
use std::process::ExitStatus;
use std::time::Duration;

/// The demo fails if it runs longer.
const TIME_LIMIT: Duration = Duration::from_secs(240);
/// How long a single step may take before the demo gives up. An idle machine needs a second.
const STEP_TIMEOUT: Duration = Duration::from_secs(60);

/// What the demo saw. Programs rely on the JSON names.
#[derive(Debug, Serialize)]
pub struct Summary {
    signatures: u64,
    conflicts: usize,
    refused_double_signs: u64,
    failovers: Vec<Failover>,
    #[serde(skip_serializing_if = "Option::is_none")]
    forgotten_copy: Option<ForgottenCopy>,
}

#[derive(Debug, Serialize)]
pub(crate) struct ForgottenCopy {
    /// The first vote of the copy.
    first_height: i64,
    /// The last vote of a signer.
    last_signed_height: i64,
}

/// A change of the holder or of the leader.
#[derive(Debug, Clone, Serialize)]
pub(crate) struct Failover {
    cause: &'static str,
    /// The longest time without a signature during the change.
    gap_ms: u64,
}

#[derive(Debug, thiserror::Error)]
pub enum DemoError {
    #[error("the scratch directory: {0}")]
    Scratch(std::io::Error),
    #[error("the operating system gives no random bytes: {0}")]
    Random(String),
    #[error("{address}: {source}")]
    PortInUse { address: String, source: std::io::Error },
    #[error("cannot start {name}: {source}")]
    Spawn { name: String, source: std::io::Error },
    #[error("cannot end {name}: {source}")]
    Kill { name: String, source: std::io::Error },
    #[error("{name} stopped unexpectedly ({status}):\n{log}")]
    Ended { name: String, status: ExitStatus, log: String },
    #[error(transparent)]
    Chain(#[from] ChainError),
    #[error(transparent)]
    Operator(#[from] OperatorError),
    #[error("the attempted double sign was not answered: {0}")]
    DoubleSign(#[source] ChainError),
    #[error("{0}")]
    Other(String),
}

/// What the demo with a CometBFT chain shows.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Scenario {
    /// Signers and guard nodes fail.
    Failovers,
    /// The same with a split key.
    SplitKey,
    /// The witness finds a copy of the key that signs.
    ForgottenCopy,
}

pub async fn run_cometbft(scenario: Scenario) -> Result<Summary, DemoError> {
    // On the heap, because this future is large.
    within_limits(Box::pin(story::run_all(scenario))).await
}

pub async fn run_ethereum() -> Result<EthereumSummary, DemoError> {
    within_limits(Box::pin(ethereum::run_all())).await
}

fn random<const N: usize>() -> Result<[u8; N], DemoError> {
    let mut bytes = [0; N];
    getrandom::fill(&mut bytes).map_err(|error| DemoError::Random(error.to_string()))?;
    Ok(bytes)
}

async fn within_limits<T>(story: impl Future<Output = Result<T, DemoError>>) -> Result<T, DemoError> {
    let why = tokio::select! {
        result = story => return result,
        () = tokio::time::sleep(TIME_LIMIT) => format!("not finished within {} s", TIME_LIMIT.as_secs()),
        signal = wait_for_shutdown(false) => match signal {
            Ok(signal) => format!("interrupted by {signal}"),
            Err(error) => format!("cannot wait for signals: {error}"),
        },
    };
    Err(DemoError::Other(why))
}

/// The text for people.
pub fn render(summary: &Summary) -> String {
    if let Some(ForgottenCopy { first_height, last_signed_height }) = summary.forgotten_copy {
        return format!(
            "signatures {}, conflicting {}\nthe copy signed from height {first_height}, Interlock up to height \
             {last_signed_height}\n",
            summary.signatures, summary.conflicts
        );
    }
    let rows =
        summary.failovers.iter().map(|failover| [failover.cause.to_owned(), failover.gap_ms.to_string()]);
    format!(
        "signatures {}, conflicting {}, double signs refused {}\n\n{}",
        summary.signatures,
        summary.conflicts,
        summary.refused_double_signs,
        table(["WHAT HAPPENED", "MS WITHOUT A SIGNATURE"], rows)
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_json_keeps_its_names() {
        let summary = Summary {
            signatures: 3,
            conflicts: 0,
            refused_double_signs: 1,
            failovers: vec![Failover { cause: "signer killed", gap_ms: 250 }],
            forgotten_copy: None,
        };
        let expected = "{\"signatures\":3,\"conflicts\":0,\"refused_double_signs\":1,\
                        \"failovers\":[{\"cause\":\"signer killed\",\"gap_ms\":250}]}";
        assert_eq!(serde_json::to_string(&summary).unwrap(), expected);
    }
}
