//! `interlock cluster raise-rules`: the only step of an upgrade that cannot be undone.

use crate::base::error::CliError;
use crate::base::output;
use crate::commands::cluster::args::ClusterRaiseRulesArgs;
use crate::operator::connect;
use interlock_client::{OperatorClient, OperatorError, Rules};
use serde::Serialize;
use std::time::{Duration, Instant};
use tokio::time::sleep;

const PAUSE: Duration = Duration::from_millis(500);

#[derive(Debug, Serialize)]
struct RulesView {
    rules: u32,
    already: bool,
}

/// Raises the version by one step. New guard nodes start one after the other, and every voter must answer.
async fn raise_once(client: &OperatorClient, until: Instant, newest: bool) -> Result<Rules, OperatorError> {
    loop {
        match client.raise_rules().await {
            Err(error) if Instant::now() < until && may_repeat(&error, newest) => sleep(PAUSE).await,
            other => return other,
        }
    }
}

pub(crate) async fn raise(args: &ClusterRaiseRulesArgs) -> Result<(), CliError> {
    let operator = connect(&args.operator).await?;
    let until = Instant::now() + Duration::from_secs(args.wait);
    let mut rules = raise_once(&operator, until, args.newest).await?;
    let mut already = rules.already;
    let mut is_done = !args.newest;
    while !is_done {
        // Report this version now: it stays in force even if the next one is refused.
        if !rules.already {
            output::note(&format!("raised the rule version to {}", rules.version));
        }
        let next = raise_once(&operator, until, args.newest).await?;
        already &= next.already;
        // If another operator raised the version at the same moment, `already` does not mean the newest version.
        is_done = next.version == rules.version;
        rules = next;
    }
    let what = if already { "was already in force: no voter knows a later version" } else { "is in force" };
    let view = RulesView { rules: rules.version, already };
    output::show(args.output, &view, |view| format!("rule version {} {what}\n", view.rules))
}

/// After an unknown outcome, a second request could raise a second version, and no version can be taken back.
fn may_repeat(error: &OperatorError, newest: bool) -> bool {
    match error {
        OperatorError::NotAuthorised { .. } => false,
        OperatorError::Unknown { .. } => newest,
        _ => true,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_unknown_outcome_is_repeated_only_if_every_version_is_wanted() {
        let unknown = OperatorError::Unknown { message: String::new() };
        assert!(may_repeat(&unknown, true) && !may_repeat(&unknown, false));
        assert!(may_repeat(&OperatorError::Unavailable { message: String::new() }, false));
    }
}
