//! Looks again after a restore: which keys sign? It also begins and ends the announcement of the restore.

use super::plan::names;
use crate::base::error::CliError;
use crate::base::output;
use crate::operator::holder_of;
use interlock_client::{KeyState, OperatorClient};
use interlock_core::Protocol;
use interlock_health::Kind;
use interlock_proto::v1;
use interlock_proto::v1::announce_request::{Change, Subject};
use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

const ANNOUNCED_MS: u64 = 15 * 60_000;
/// The signers have run since two steps before. So this is enough for a block of each chain.
const WAIT: Duration = Duration::from_secs(15);
const LOOK_EVERY: Duration = Duration::from_millis(500);

/// How far a key has come since its quarantine.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Progress {
    Signs,
    /// An identity lease has no approvals, so only its chain shows whether the validator votes.
    HasLease,
    /// The step before has said what it needs.
    Quarantined,
    Frozen,
    /// Interlock is ready, but the validator has not asked for a signature.
    NotAsked,
    /// With the problem.
    Blocked(String),
}

/// `idle_signers` run, but lack a validator node that follows its chain.
fn progress(key: &v1::Key, idle_signers: &BTreeSet<String>) -> Progress {
    match KeyState::from(key) {
        KeyState::Active => {}
        KeyState::Frozen => return Progress::Frozen,
        _ => return Progress::Quarantined,
    }

    let blocks = |trouble: &&v1::KeyTrouble| match Kind::from_label(&trouble.kind) {
        Some(Kind::HolderWithoutNode | Kind::HolderCatchingUp | Kind::Silent) | None => false,
        // A signer gets a lease only after its validator node has asked.
        Some(Kind::NoHolder) => {
            !key.signers.iter().any(|name| idle_signers.contains(&format!("signer {name}")))
        }
        Some(kind) => kind.stops_signing(),
    };
    if let Some(trouble) = key.condition.iter().flat_map(|condition| &condition.troubles).find(blocks) {
        return Progress::Blocked(trouble.text.clone());
    }

    match key.lease_ttl_ms {
        Some(_) if holder_of(key).is_some() => Progress::HasLease,
        None if !key.starting => Progress::Signs,
        _ => Progress::NotAsked,
    }
}

/// An Ethereum or Tezos key can be without a duty for many minutes. The validator of an agent can fail at its start.
fn may_change_soon((progress, key): &(Progress, v1::Key)) -> bool {
    match progress {
        Progress::Blocked(_) | Progress::HasLease => true,
        Progress::NotAsked => key.protocol == Protocol::Cometbft.name() || key.lease_ttl_ms.is_some(),
        Progress::Signs | Progress::Quarantined | Progress::Frozen => false,
    }
}

async fn look(client: &OperatorClient) -> Result<Vec<(Progress, v1::Key)>, CliError> {
    let mut idle_signers = BTreeSet::new();
    for node in client.node_status_with(v1::NodeStatusRequest { with_health: true, brief: true }).await {
        let problems = node.status.ok().and_then(|status| status.health).unwrap_or_default().problems;
        for problem in problems {
            if matches!(Kind::from_label(&problem.kind), Some(Kind::SignerWithoutNode | Kind::SignerBehind)) {
                idle_signers.insert(problem.about);
            }
        }
    }

    let mut keys = client.list_keys().await?.keys;
    keys.retain(|key| KeyState::from(key) != KeyState::Retired);
    Ok(keys.into_iter().map(|key| (progress(&key, &idle_signers), key)).collect())
}

/// Names each key that does not sign. Returns the lines about those that Interlock keeps from signing.
pub(super) async fn run(client: &OperatorClient) -> Result<String, CliError> {
    let deadline = Instant::now() + WAIT;
    let mut keys = look(client).await?;
    while Instant::now() < deadline && keys.iter().any(may_change_soon) {
        tokio::time::sleep(LOOK_EVERY).await;
        keys = look(client).await?;
    }

    let mut groups: BTreeMap<Progress, Vec<String>> = BTreeMap::new();
    for (progress, key) in keys {
        groups.entry(progress).or_default().push(key.name);
    }
    if groups
        .keys()
        .all(|progress| matches!(progress, Progress::Signs | Progress::HasLease | Progress::Frozen))
    {
        change_announcement(client, Change::End(v1::Nothing {})).await;
    }

    let mut blocked = String::new();
    for (progress, keys) in &groups {
        let names = names(keys);
        match progress {
            Progress::Signs => output::note(&format!("{} key(s) sign again", keys.len())),
            Progress::HasLease => output::note(&format!(
                "NOT CONFIRMED: {names}: an agent has the lease. Check on the chain that the validator votes"
            )),
            Progress::Quarantined => {}
            Progress::Frozen => {
                output::note(&format!("NOT SIGNING: {names}: frozen; `interlock key show` says why"))
            }
            Progress::NotAsked => output::note(&format!(
                "NOT SIGNING YET: {names}: no validator has asked for a signature. Check it; this pages in 15 minutes"
            )),
            Progress::Blocked(problem) => {
                blocked += &format!("NOT SIGNING: {names}: {problem}; see `interlock status`\n")
            }
        }
    }
    Ok(blocked)
}

pub(super) async fn announce(client: &OperatorClient) {
    change_announcement(client, Change::DurationMs(ANNOUNCED_MS)).await;
}

/// No signature depends on it, so a failure stops no restore.
async fn change_announcement(client: &OperatorClient, change: Change) {
    let request = v1::AnnounceRequest {
        subject: Some(Subject::All(v1::Nothing {})),
        change: Some(change),
        height: None,
        reason: "restore".to_owned(),
        ends_at_first_signature: true,
    };
    if let Err(error) = client.announce(request).await {
        output::note(&format!("cannot change the announcement of this restore: {error}"));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_counts_as_signing_only_after_an_approval_and_without_a_problem_that_stops_it() {
        let blocked = || Progress::Blocked("why".to_owned());
        for (state, starting, kind, expected) in [
            ("active", false, Kind::JailNear, Progress::Signs),
            ("active", false, Kind::HolderGone, blocked()),
            ("active", true, Kind::JailNear, Progress::NotAsked),
            ("active", true, Kind::HolderWithoutNode, Progress::NotAsked),
            ("active", true, Kind::Waiting, blocked()),
            ("active", true, Kind::NoHolder, blocked()),
            ("frozen", true, Kind::Frozen, Progress::Frozen),
            ("quarantined", true, Kind::Quarantined, Progress::Quarantined),
        ] {
            let trouble =
                v1::KeyTrouble { kind: kind.label().into(), text: "why".into(), ..Default::default() };
            let condition = Some(v1::KeyCondition { troubles: vec![trouble], activity: None });
            let key = v1::Key { state: state.into(), starting, condition, ..v1::Key::default() };
            assert_eq!(progress(&key, &BTreeSet::new()), expected, "{state} {kind:?}");

            let key = v1::Key { signers: vec!["alpha".to_owned()], ..key };
            let expected = if kind == Kind::NoHolder { Progress::NotAsked } else { expected };
            assert_eq!(progress(&key, &["signer alpha".to_owned()].into()), expected, "{state} {kind:?}");
        }
    }
}
