//! The restore of the script: chooses the newest state, and finds statements for the keys that need one.

use super::error::ProcedureError;
use super::origin::{Notes, Origin};
use super::render;
use super::sources::Sources;
use super::survey::Survey;
use super::votes;
use crate::FloorSource;
use futures::future::join_all;
use interlock_core::cometbft::CometbftClaim;
use interlock_core::generic::GenericClaim;
use interlock_core::tezos::TezosClaim;
use interlock_core::{
    Action, ChainIdentity, Claim, ClusterId, Command, KeyRecord, LogPosition, Reason, SignerId, State,
    Verdict, Watermark,
};
use interlock_node::{BackupFile, NodeConfig, RestorePurpose, Roster};
use interlock_signer::chain_reader::ChainReader;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;
use std::path::Path;

/// A backup, or the data of a surviving guard node.
pub struct SavedState {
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
pub enum ChoiceError {
    #[error("no guard node has usable data: run `interlock setup --restore` again, with --backup FILE")]
    NoState,
    #[error(
        "found states of the clusters {0} and {1}, and neither continues the other: run `interlock setup --restore` again, with \
         the right --backup, or with the guard nodes of the wrong cluster in --lost"
    )]
    Unrelated(ClusterId, ClusterId),
}

impl SavedState {
    pub fn backup(file: BackupFile, name: String, notes: Notes) -> Self {
        Self::new(Origin::backup(file, notes), name, None)
    }

    pub async fn survivor(copy: &Path, name: String, notes: Notes) -> Result<Self, ProcedureError> {
        let survivor = crate::survivor(copy, copy).await?;
        let last = survivor.last.ok_or(ProcedureError::NeverJoined)?;
        Ok(Self::new(Origin::survivor(survivor, copy, notes)?, name, Some(last.leader_id.term)))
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

    pub fn newest(mut all: Vec<Self>) -> Result<Self, ProcedureError> {
        let versions: Vec<_> = all.iter().map(|saved| saved.version.clone()).collect();
        Ok(all.swap_remove(newest(&versions)?))
    }

    pub fn state(&self) -> &State {
        &self.origin.state
    }

    /// Repeats a registration that is newer than this state.
    pub fn register(
        &mut self,
        name: &str,
        added: &BTreeSet<SignerId>,
        reason: &str,
    ) -> Result<(), ProcedureError> {
        let refused = |problem: &dyn Display| ProcedureError::Register {
            key: name.to_owned(),
            problem: problem.to_string(),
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

    pub fn roster(&self) -> &Roster {
        &self.origin.roster
    }

    /// Compares each key with its chain. Then adds statements about the chains of the keys that `sources` do not cover.
    /// `rpcs` has chain IDs, each with the URL of a node.
    pub async fn add_statements(
        &self,
        sources: &mut Sources,
        rpcs: &BTreeSet<(&str, &str)>,
    ) -> Result<(), ProcedureError> {
        let mut evidence = sources.gather(self.state(), self.origin.view.saved_at_unix_seconds).await?;
        if !sources.signers_run {
            for (vote, from) in
                votes::unknown(self.state(), &evidence.sources, rpcs, self.origin.notes.text).await
            {
                evidence.push(vote.clone(), from.clone());
                sources.histories.push(vote, from);
            }
        }
        let uncovered = uncovered(&Survey::of(self.state(), &evidence)?);
        add_sources(self.state(), &uncovered, sources, rpcs, self.origin.notes.text).await;
        Ok(())
    }

    /// Returns a text that shows how far each key signed, and the names of the keys for which that is unknown.
    pub async fn survey(
        &self,
        config: &NodeConfig,
        sources: &Sources,
    ) -> Result<(String, BTreeSet<String>), ProcedureError> {
        let (_, survey) = self.origin.survey(config, sources).await?;
        let text = format!("From {}: {}", self.name, render(&self.origin.view, &survey, &[]));
        Ok((text, uncovered(&survey)))
    }

    pub async fn rehearse(&self, config: &NodeConfig, sources: &Sources) -> Result<(), ProcedureError> {
        let (evidence, _) = self.origin.survey(config, sources).await?;
        self.origin.rehearse(config, &evidence).await.map(drop)
    }

    /// Asks the chains and the clock again: the operator may have switched a signer off only after reading the plan.
    pub async fn create(
        &self,
        config: &NodeConfig,
        sources: &Sources,
        reason: &str,
    ) -> Result<ClusterId, ProcedureError> {
        super::old_cluster::require_no_quorum(&self.origin.running_nodes(config).await)?;
        let (evidence, survey) = self.origin.survey(config, sources).await?;
        survey.require_covered()?;
        Ok(self.origin.create(RestorePurpose::Recovery, config, &evidence, reason)?.cluster)
    }
}

/// Adds the clock and the nodes that can state the chains of these keys.
async fn add_sources(
    state: &State,
    keys: &BTreeSet<String>,
    sources: &mut Sources,
    rpcs: &BTreeSet<(&str, &str)>,
    note: fn(&str),
) {
    let mut chains = BTreeSet::new();
    for (_, record) in state.keys().filter(|(_, record)| keys.contains(record.name.as_str())) {
        sources.clock |= matches!(*record.chain, ChainIdentity::Ethereum { .. });
        chains.insert(record.chain.name().into_owned());
    }

    let needed = rpcs.iter().filter(|(chain_id, _)| chains.contains(*chain_id));
    let usable = join_all(needed.map(|(chain_id, url)| usable_rpc(chain_id, url, note))).await;
    sources.comet_rpc.extend(usable.into_iter().flatten());
}

/// The positions to import into these keys of a cluster that runs, by name. They have the checks and the margin of a
/// restore. A key has none unless a statement about its chain covers it.
pub async fn chain_positions(
    state: &State,
    keys: &BTreeSet<String>,
    mut sources: Sources,
    rpcs: &BTreeSet<(&str, &str)>,
    note: fn(&str),
) -> Result<BTreeMap<String, Claim>, ProcedureError> {
    add_sources(state, keys, &mut sources, rpcs, note).await;
    let evidence = sources.gather(state, None).await?;
    let outlook = crate::outlook(state, &evidence.sources)?;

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
                Err(doubt) => {
                    note(&format!("key {}: not used: {}: {doubt}", record.name, evidence.from[*index]))
                }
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

async fn usable_rpc(chain_id: &str, url: &str, note: fn(&str)) -> Option<String> {
    let node = ChainReader::new(url).ok()?;
    let read = async { node.newest_block().await?.of_chain(chain_id)?.unless_outdated() };
    if let Err(problem) = read.await {
        note(&format!("{chain_id}: cannot use {node}: {problem}"));
        return None;
    }
    note(&format!("{chain_id}: its height comes from {node}, which the witness uses"));
    Some(url.to_owned())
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
