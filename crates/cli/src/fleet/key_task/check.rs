//! `--check`: whether the validator nodes of a key use their signers, and the key is healthy.

use super::error::{NodeProblem, TaskError};
use super::node::{Node, NodePlace};
use super::{Task, signers};
use crate::base::error::CliError;
use crate::base::output;
use crate::commands::cluster::status::{self, Detail, problems};
use interlock_core::Protocol;
use interlock_health::Kind;
use std::time::{Duration, Instant};

const PATIENCE: Duration = Duration::from_secs(60);
const LOOK_EVERY: Duration = Duration::from_secs(1);

pub(super) async fn run(task: &Task, homes: &[String]) -> Result<(), CliError> {
    let record = task.added_record().await?;
    if homes.is_empty() && record.protocol == Protocol::Cometbft.name() {
        return Err(TaskError::usage("add the home directory of the validator nodes").into());
    }

    let mut places = Vec::new();
    for home in homes {
        if let Ok(place) = home.parse() {
            places.push(place);
            continue;
        }
        let machines = signers::look(task).await?;
        let with_node = machines.iter().filter(|machine| !machine.section.nodes.is_empty());
        places.extend(with_node.map(|machine| NodePlace::new(&machine.host, home)));
    }
    for place in places {
        let node = Node::read(task, place).await?;
        if node.settings.signer_address.is_empty() {
            return Err(node.wrong(NodeProblem::NoSigner).into());
        }
        node.require_no_key(task, &record.public_key).await?;
        node.require_needs(task, &record.public_key).await?;
    }

    let deadline = Instant::now() + PATIENCE;
    while let Some(problem) = problem(task).await.unwrap_or_else(|error| Some(error.to_string())) {
        if Instant::now() >= deadline {
            return Err(TaskError::NotHealthy { key: task.name.clone(), problem }.into());
        }
        tokio::time::sleep(LOOK_EVERY).await;
    }
    crate::commands::key::show(&task.client, &task.name, output::OutputFormat::Table).await?;
    output::data(&format!("{} is installed\n", task.name))
}

async fn problem(task: &Task) -> Result<Option<String>, CliError> {
    let Some(condition) = task.added_record().await?.condition else {
        return Ok(Some("the leader does not report its health".to_owned()));
    };
    // A new validator enters the set only later. Old shares are deleted after this check, which shows them.
    let expected = [Kind::NotInSet.label(), Kind::OldShares.label()];
    let is_expected = |it: &interlock_proto::v1::KeyTrouble| {
        expected.contains(&it.kind.as_str()) && it.severity == "warning"
    };
    if let Some(trouble) = condition.troubles.into_iter().find(|trouble| !is_expected(trouble)) {
        return Ok(Some(trouble.text));
    }

    // The problem of a signer names its key only in its text.
    let endings = [format!("(key {})", task.name), format!("(key {} ", task.name)];
    let cluster = status::ask(&task.client, LOOK_EVERY, Detail::Few).await?;
    let mut texts =
        problems::find(&cluster, None).into_iter().map(|it| format!("{}: {}", it.about, it.problem));
    Ok(texts.find(|text| endings.iter().any(|ending| text.contains(ending))))
}
