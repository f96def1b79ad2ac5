//! The restore of the script: chooses the newest state, and finds statements for the keys that need one.

use super::survey::Survey;
use super::{FloorFlags, Origin, render};
use crate::error::{CliError, codes};
use crate::output;
use futures::future::join_all;
use interlock_core::cometbft::CometbftClaim;
use interlock_core::generic::GenericClaim;
use interlock_core::tezos::TezosClaim;
use interlock_core::{
    Action, ChainIdentity, Claim, ClusterId, Command, KeyRecord, LogPosition, Reason, SignerId, State,
    Verdict, Watermark,
};
use interlock_node::{NodeConfig, RestorePurpose, Roster};
use interlock_restore::FloorSource;
use interlock_signer::comet_rpc::CometNode;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;
use std::path::Path;

/// A backup, or the data of a surviving guard node.
pub(crate) struct SavedState {
    origin: Origin,
    name: String,
    version: Version,
}

#[derive(Debug, Clone)]
struct Version {
    cluster: ClusterId,
    ancestors: Vec<ClusterId>,
    is_doubted: bool,
    /// `None`: a backup.
    term: Option<u64>,
    log_index: Option<u64>,
}

#[derive(Debug, PartialEq, Eq, thiserror::Error)]
enum ChoiceError {
    #[error("no guard node has usable data: run `interlock setup --restore` again, with --backup FILE")]
    NoState,
    #[error(
        "found states of the clusters {0} and {1}, and neither continues the other: run `interlock setup --restore` again, with \
         the right --backup, or with the guard nodes of the wrong cluster in --lost"
    )]
    Unrelated(ClusterId, ClusterId),
}

impl SavedState {
    pub(crate) fn backup(file: &Path) -> Result<Self, CliError> {
        Ok(Self::new(Origin::backup(file)?, file.display().to_string(), None))
    }

    pub(crate) async fn survivor(copy: &Path, name: String) -> Result<Self, CliError> {
        let survivor = interlock_restore::survivor(copy, copy).await?;
        let Some(last) = survivor.last else {
            return Err(CliError::new(&codes::RECOVERY_FAILED, "it never joined its cluster"));
        };
        Ok(Self::new(Origin::survivor(survivor, copy)?, name, Some(last.leader_id.term)))
    }

    fn new(origin: Origin, name: String, term: Option<u64>) -> Self {
        let version = Version {
            cluster: origin.state.cluster(),
            ancestors: origin.state.book().ancestors(),
            is_doubted: origin.view.doubt.is_some(),
            term,
            log_index: origin.view.log_index,
        };
        Self { origin, name, version }
    }

    pub(crate) fn newest(mut all: Vec<Self>) -> Result<Self, CliError> {
        let versions: Vec<_> = all.iter().map(|saved| saved.version.clone()).collect();
        let index =
            newest(&versions).map_err(|error| CliError::new(&codes::RECOVERY_FAILED, error.to_string()))?;
        Ok(all.swap_remove(index))
    }

    pub(crate) fn state(&self) -> &State {
        &self.origin.state
    }

    /// Repeats a registration that is newer than this state.
    pub(crate) fn register(
        &mut self,
        name: &str,
        added: &BTreeSet<SignerId>,
        reason: &str,
    ) -> Result<(), CliError> {
        let refused = |problem: &dyn Display| {
            CliError::new(
                &codes::RECOVERY_FAILED,
                format!("cannot register the signers of {name}: {problem}"),
            )
        };
        let state = &mut self.origin.state;
        let found = state.keys().find(|(_, record)| record.name.as_str() == name);
        let ((key, record), last) =
            found.zip(state.applied()).ok_or_else(|| refused(&"the key is unknown"))?;
        let action = Action::SetSigners {
            expected_version: record.version,
            signers: record.signers.iter().chain(added).cloned().collect(),
            reason: Reason::parse(reason).map_err(|error| refused(&error))?,
        };

        let command = Command { cluster: state.cluster(), key, action };
        match state.apply(LogPosition { item: last.item + 1, ..last }, &command) {
            Verdict::Denied(denial) => Err(refused(&denial)),
            _ => Ok(()),
        }
    }

    pub(crate) fn roster(&self) -> &Roster {
        &self.origin.roster
    }

    /// Adds statements about the chains of the keys that `flags` do not cover. `rpcs` has chain IDs, each with the URL
    /// of a node.
    pub(crate) async fn add_statements(
        &self,
        flags: &mut FloorFlags,
        rpcs: &BTreeSet<(&str, &str)>,
    ) -> Result<(), CliError> {
        let evidence = flags.gather(self.state(), self.origin.view.saved_at_unix_seconds).await?;
        let uncovered = uncovered(&Survey::of(self.state(), &evidence)?);
        add_sources(self.state(), &uncovered, flags, rpcs).await;
        Ok(())
    }

    /// Shows how far each key signed. Returns the names of the keys for which that is unknown.
    pub(crate) async fn show(
        &self,
        config: &NodeConfig,
        flags: &FloorFlags,
    ) -> Result<BTreeSet<String>, CliError> {
        let (_, survey) = self.origin.survey(config, flags).await?;
        output::data(&format!("\nFrom {}: {}", self.name, render(&self.origin.view, &survey, &[])))?;
        Ok(uncovered(&survey))
    }

    pub(crate) async fn rehearse(&self, config: &NodeConfig, flags: &FloorFlags) -> Result<(), CliError> {
        let (evidence, _) = self.origin.survey(config, flags).await?;
        self.origin.rehearse(config, &evidence).await.map(drop)
    }

    /// Asks the chains and the clock again: the operator may have switched a signer off only after reading the plan.
    pub(crate) async fn create(
        &self,
        config: &NodeConfig,
        flags: &FloorFlags,
        reason: &str,
    ) -> Result<ClusterId, CliError> {
        super::old_cluster::require_no_quorum(&self.origin.running_nodes(config).await)?;
        let (evidence, survey) = self.origin.survey(config, flags).await?;
        survey.require_covered()?;
        Ok(self.origin.create(RestorePurpose::Recovery, config, &evidence, reason)?.cluster)
    }
}

/// Adds the clock and the nodes that can state the chains of these keys.
async fn add_sources(
    state: &State,
    keys: &BTreeSet<String>,
    flags: &mut FloorFlags,
    rpcs: &BTreeSet<(&str, &str)>,
) {
    let mut chains = BTreeSet::new();
    for (_, record) in state.keys().filter(|(_, record)| keys.contains(record.name.as_str())) {
        flags.clock |= matches!(*record.chain, ChainIdentity::Ethereum { .. });
        chains.insert(record.chain.name().into_owned());
    }

    let needed = rpcs.iter().filter(|(chain_id, _)| chains.contains(*chain_id));
    let usable = join_all(needed.map(|(chain_id, url)| usable_rpc(chain_id, url))).await;
    flags.comet_rpc.extend(usable.into_iter().flatten());
}

/// The positions to import into these keys of a cluster that runs, by name. They have the checks and the margin of a
/// restore. A key has none unless a statement about its chain covers it.
pub(crate) async fn chain_positions(
    state: &State,
    keys: &BTreeSet<String>,
    mut flags: FloorFlags,
    rpcs: &BTreeSet<(&str, &str)>,
) -> Result<BTreeMap<String, Claim>, CliError> {
    add_sources(state, keys, &mut flags, rpcs).await;
    let evidence = flags.gather(state, None).await?;
    let outlook = interlock_restore::outlook(state, &evidence.sources)?;

    let mut positions = BTreeMap::new();
    for floor in &outlook.keys {
        let Some(record) = outlook.after.key(floor.key).filter(|it| keys.contains(it.name.as_str())) else {
            continue;
        };
        for (index, covers) in &floor.heard {
            if !matches!(evidence.sources[*index], FloorSource::Head { .. } | FloorSource::Epoch { .. }) {
                continue;
            }
            match covers {
                Ok(()) => drop(positions.insert(record.name.to_string(), floor_of(record))),
                Err(doubt) => output::note(&format!(
                    "key {}: not used: {}: {doubt}",
                    record.name, evidence.from[*index]
                )),
            }
        }
    }
    Ok(positions)
}

/// Everything up to the position of this record.
fn floor_of(record: &KeyRecord) -> Claim {
    let height = record.reach_height();
    match &record.watermark {
        Watermark::Cometbft(_) => Claim::Cometbft(CometbftClaim::floor(height)),
        Watermark::Ethereum(newest) => Claim::Ethereum(newest.claim()),
        Watermark::Tezos(_) => {
            Claim::Tezos(TezosClaim { floor_level: height.try_into().ok(), ..TezosClaim::default() })
        }
        Watermark::Generic(_) => {
            Claim::Generic(GenericClaim { floor_height: Some(height), newest: None, pending: None })
        }
    }
}

fn uncovered(survey: &Survey) -> BTreeSet<String> {
    survey.keys.iter().filter(|key| !key.covered).map(|key| key.key_name.clone()).collect()
}

async fn usable_rpc(chain_id: &str, url: &str) -> Option<String> {
    let node = CometNode::at(url).ok()?;
    let problem = match node.head().await {
        Ok(head) if head.chain_id == chain_id => {
            output::note(&format!("{chain_id}: its height comes from {node}, which the witness uses"));
            return Some(url.to_owned());
        }
        Ok(head) => format!("it is a node of {:?}", head.chain_id),
        Err(problem) => problem,
    };
    output::note(&format!("{chain_id}: cannot use {node}: {problem}"));
    None
}

/// The index of the state that knows the most.
fn newest(all: &[Version]) -> Result<usize, ChoiceError> {
    let is_replaced = |cluster| all.iter().any(|other| other.ancestors.contains(cluster));
    let current: Vec<_> = all.iter().enumerate().filter(|(_, it)| !is_replaced(&it.cluster)).collect();
    if let Some(pair) = current.windows(2).find(|pair| pair[0].1.cluster != pair[1].1.cluster) {
        return Err(ChoiceError::Unrelated(pair[0].1.cluster, pair[1].1.cluster));
    }

    // A longer log of an older term can have entries that were never committed.
    let (backups, survivors): (Vec<_>, Vec<_>) = current.into_iter().partition(|(_, it)| it.term.is_none());
    let survivor = survivors.into_iter().max_by_key(|(_, it)| (!it.is_doubted, it.term, it.log_index));
    let best = backups.into_iter().chain(survivor).max_by_key(|(_, it)| (!it.is_doubted, it.log_index));
    best.map(|(index, _)| index).ok_or(ChoiceError::NoState)
}

#[cfg(test)]
mod tests {
    use super::*;

    const OLD: ClusterId = ClusterId([1; 16]);
    const NEW: ClusterId = ClusterId([2; 16]);

    fn version(term: Option<u64>, log_index: u64) -> Version {
        Version { cluster: OLD, ancestors: Vec::new(), is_doubted: false, term, log_index: Some(log_index) }
    }

    #[test]
    fn the_state_that_knows_the_most_is_restored() {
        for (better, worse) in [
            (version(Some(1), 9), version(None, 8)),
            (version(None, 9), version(Some(1), 8)),
            (version(Some(2), 8), version(Some(1), 9)),
            (version(None, 8), Version { is_doubted: true, ..version(Some(1), 9) }),
            (version(Some(1), 8), Version { is_doubted: true, ..version(Some(2), 9) }),
            (Version { cluster: NEW, ancestors: vec![OLD], ..version(None, 1) }, version(Some(2), 9)),
        ] {
            assert_eq!(newest(&[better.clone(), worse.clone()]), Ok(0), "{better:?}");
            assert_eq!(newest(&[worse, better]), Ok(1));
        }
    }

    #[test]
    fn no_state_and_states_of_two_clusters_are_refused() {
        assert_eq!(newest(&[]), Err(ChoiceError::NoState));
        let other = Version { cluster: NEW, ..version(Some(1), 9) };
        assert_eq!(newest(&[version(None, 1), other]), Err(ChoiceError::Unrelated(OLD, NEW)));
    }
}
