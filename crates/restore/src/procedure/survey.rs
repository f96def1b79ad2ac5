//! Shows how far each key signed before the loss of a majority, and which information is still missing.

use super::error::ProcedureError;
use super::sources::Evidence;
use crate::{Doubt, FloorSource, KeyFloor, Outlook};
use interlock_command::output::table;
use interlock_core::ethereum::EthereumClaim;
use interlock_core::text::word;
use interlock_core::{
    ChainIdentity, Claim, Digest, KeyId, KeyRecord, KeyState, Reason, SignerId, State, StateName, Watermark,
};
use interlock_messages::ethereum::Network;
use serde::{Serialize, Serializer};
use std::collections::{BTreeMap, BTreeSet};

/// How many keys of one chain the table shows if they have the same notes. JSON contains all keys.
const ALIKE_SHOWN: usize = 3;

/// One key. Programs rely on the JSON names.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct KeyRow {
    pub(crate) key_name: String,
    key_id: String,
    protocol: String,
    chain_id: String,
    /// Its state before the loss.
    #[serde(serialize_with = "name")]
    pub(crate) state: StateName,
    /// Its state in a newer export, or in the memory of a signer. The new cluster stops the key again.
    #[serde(serialize_with = "name_if_known")]
    pub(crate) later_state: Option<StateName>,
    /// It has an identity lease, so its signers are agents.
    #[serde(skip)]
    pub(crate) is_identity: bool,
    #[serde(skip)]
    is_skipped: bool,
    #[serde(skip)]
    is_testnet: bool,
    pub(crate) signers: Vec<String>,
    /// How far it signed, according to the backup or the survivor.
    known_position: String,
    /// The new cluster approves nothing up to this position.
    new_position: String,
    /// A stated position that is too far ahead. The quarantine waits until it is confirmed or discarded.
    unconfirmed_position: Option<String>,
    /// It is known how far the key signed.
    pub(crate) covered: bool,
    /// The sources that prove it.
    because: Vec<String>,
    /// Sources that do not cover the key, and why.
    not_enough: Vec<String>,
    /// Those of them that are wrong, and a freeze that returns. They matter even if the key is covered.
    #[serde(skip)]
    rejected: Vec<String>,
    /// Options that would cover the key. One of them is enough.
    missing: Vec<String>,
}

/// A key that a signer used, but that is missing in the backup or the survivor.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct UnknownKey {
    pub(crate) key_id: String,
    /// How far the key signed, according to the given local watermarks.
    pub(crate) signed_position: String,
    from: String,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Survey {
    pub keys: Vec<KeyRow>,
    pub unknown: Vec<UnknownKey>,
}

impl Survey {
    pub(crate) fn of(before: &State, evidence: &Evidence) -> Result<Self, ProcedureError> {
        let Outlook { after, keys } = crate::outlook(before, &evidence.sources)?;
        let row = |floor: &KeyFloor| {
            let row = KeyRow::new(before.key(floor.key)?, after.key(floor.key)?, floor, &evidence.from);
            Some(KeyRow {
                unconfirmed_position: after.book().unconfirmed_jump(floor.key).as_ref().map(claimed),
                ..row
            })
        };
        let mut unknown: BTreeMap<KeyId, (Claim, String)> = BTreeMap::new();
        for (source, from) in evidence.sources.iter().zip(&evidence.from) {
            if let FloorSource::Watermark { key, claim, .. } = source
                && before.key(*key).is_none()
            {
                let (known, known_from) =
                    unknown.entry(*key).or_insert_with(|| (claim.clone(), from.clone()));
                let mut both = known.clone();
                both.join(claim);
                if both != *known {
                    *known_from = if both == *claim { from.clone() } else { format!("{known_from}; {from}") };
                    *known = both;
                }
            }
        }
        let unknown = unknown.into_iter().map(|(key, (claim, from))| UnknownKey {
            key_id: key.to_string(),
            signed_position: claimed(&claim),
            from,
        });
        Ok(Self { keys: keys.iter().filter_map(row).collect(), unknown: unknown.collect() })
    }

    pub fn uncovered(&self) -> usize {
        self.keys.iter().filter(|key| !key.covered).count()
    }

    /// What the operator must know about keys whose stated position is not applied.
    pub(crate) fn jump_warnings(&self) -> Vec<String> {
        let warning = |key: &KeyRow| {
            let stated = key.unconfirmed_position.as_ref()?;
            Some(format!(
                "warning: key {}: the stated {stated} is far above the known {}",
                key.key_name, key.known_position
            ))
        };
        let mut warnings: Vec<String> = self.keys.iter().filter_map(warning).collect();
        let count = warnings.len();
        if count > 0 {
            warnings.truncate(ALIKE_SHOWN);
            warnings.push(format!(
                "{count} key(s) will stay quarantined. Check the number: nothing lowers it later. If it is correct, add --confirm-jump to \
                 this command, or to `interlock key lift-quarantine`"
));
        }
        warnings
    }

    /// The signers of the wanted keys that can sign again.
    pub(crate) fn signers(&self, is_wanted: impl Fn(&KeyRow) -> bool) -> Vec<String> {
        let used = self.keys.iter().filter(|key| key.state != StateName::Retired && is_wanted(key));
        let signers: BTreeSet<&String> = used.flat_map(|key| &key.signers).collect();
        signers.into_iter().cloned().collect()
    }

    /// Fails if a key is neither covered nor skipped. The error names the options that would cover it.
    pub fn require_covered(&self) -> Result<(), ProcedureError> {
        let Some(first) = self.keys.iter().find(|key| !key.covered && !key.is_skipped) else { return Ok(()) };
        let KeyRow { key_name, not_enough, missing, .. } = first;
        let why: String = not_enough.iter().map(|doubt| format!("; {doubt}")).collect();
        let skip = if first.is_testnet {
            format!(
                ". If its test network has restarted, add --skip-key={}, and retire the key later",
                word(key_name)
            )
        } else if self.uncovered() < self.keys.len() {
            format!(". To restore the other keys first, add --skip-key={}", word(key_name))
        } else {
            String::new()
        };
        Err(ProcedureError::Uncovered {
            uncovered: self.uncovered(),
            keys: self.keys.len(),
            first: format!("{key_name}{why}; add {}{skip}", missing.join(", or ")),
        })
    }

    pub(crate) fn render(&self) -> String {
        let mut alike: BTreeMap<_, usize> = BTreeMap::new();
        let mut rows: Vec<[String; 5]> = Vec::new();
        for key in &self.keys {
            let count = alike.entry((&key.chain_id, key.covered, key.notes())).or_default();
            *count += 1;
            if *count <= ALIKE_SHOWN {
                rows.push(key.cells());
            }
        }
        for ((chain, _, notes), count) in alike.iter().filter(|(_, count)| **count > ALIKE_SHOWN) {
            let more = format!("{} more", count - ALIKE_SHOWN);
            rows.push([more, chain_text(chain), String::new(), String::new(), notes.clone()]);
        }
        let mut text = table(["KEY", "CHAIN", "KNOWN", "EXCLUDED UP TO", "WHY"], rows);
        for UnknownKey { key_id, signed_position, from } in self.unknown.iter().take(ALIKE_SHOWN) {
            text += &format!(
                "key {key_id} is unknown here: it was added later, or removed. It signed at least up to {signed_position} ({from})\n"
            );
        }
        if self.unknown.len() > ALIKE_SHOWN {
            text += &format!("{} more keys are unknown here\n", self.unknown.len() - ALIKE_SHOWN);
        }
        text
    }
}

impl KeyRow {
    fn new(before: &KeyRecord, after: &KeyRecord, floor: &KeyFloor, from: &[String]) -> Self {
        let source = |index: usize| from.get(index).cloned().unwrap_or_default();
        let (mut because, mut not_enough) = (Vec::new(), Vec::new());
        let mut rejected = Vec::new();
        for (index, covers) in &floor.heard {
            if let Err(doubt @ (Doubt::Disproved { .. } | Doubt::ChainBelow)) = covers {
                rejected.push(format!("REJECTED: {}: {doubt}", source(*index)));
            }
            match covers {
                Ok(()) => because.push(source(*index)),
                Err(doubt) => not_enough.push(format!("{}: {doubt}", source(*index))),
            }
        }
        rejected.extend(
            floor.stopped_by.iter().map(|signer| format!("FROZEN: {}", Reason::of_remembered_stop(signer))),
        );
        Self {
            key_name: before.name.to_string(),
            key_id: floor.key.to_string(),
            protocol: before.chain.protocol().to_string(),
            chain_id: before.chain.name().into_owned(),
            state: state(before),
            later_state: match (floor.later_state, &floor.stopped_by) {
                (Some(StateName::Retired), _) | (_, None) => floor.later_state,
                (_, Some(_)) => Some(StateName::Frozen),
            },
            is_identity: floor.is_identity,
            is_skipped: floor.is_skipped,
            is_testnet: before.chain.testnet_run().is_some(),
            signers: before.signers.iter().map(ToString::to_string).collect(),
            known_position: position(before),
            new_position: position(after),
            unconfirmed_position: None,
            covered: floor.is_covered(),
            because,
            not_enough,
            rejected,
            missing: if floor.is_covered() { Vec::new() } else { missing(before, &floor.silent_signers) },
        }
    }

    fn notes(&self) -> String {
        if self.state == StateName::Retired {
            return "retired: it never signs again".to_owned();
        }
        if self.is_identity && self.because.is_empty() {
            return "identity lease: it has no heights".to_owned();
        }
        if let Some(position) = self.unconfirmed_position.as_ref().filter(|_| self.covered) {
            return format!("UNCONFIRMED: {position}; {}", self.because.join("; "));
        }
        if self.covered {
            return [&self.because[..], &self.rejected].concat().join("; ");
        }
        let doubts: String = self.not_enough.iter().map(|doubt| format!("{doubt}. ")).collect();
        if self.is_skipped {
            return format!("SKIPPED. {doubts}It stays quarantined until its history is known");
        }
        format!("MISSING. {doubts}Add {}", self.missing.join(", or "))
    }

    fn cells(&self) -> [String; 5] {
        let excluded = if self.covered { self.new_position.clone() } else { "?".to_owned() };
        let chain = chain_text(&self.chain_id);
        [self.key_name.clone(), chain, self.known_position.clone(), excluded, self.notes()]
    }

    /// One line about a key after a restore.
    pub(crate) fn restored(&self, state: &KeyState) -> String {
        let Self { key_name, known_position, new_position, because, .. } = self;
        let new_position = new_position.strip_prefix("height ").unwrap_or(new_position);
        let because = if because.is_empty() { String::new() } else { format!("; {}", because.join("; ")) };
        format!("key {key_name}: reached {known_position}, now {new_position}; {state}{because}")
    }
}

/// The name of an Ethereum network. If it has none, the start of its root, because the root is too long for a table.
fn chain_text(chain_id: &str) -> String {
    let Ok(root) = hex::FromHex::from_hex(chain_id) else { return chain_id.to_owned() };
    let network = Network::of_chain(Digest(root));
    network.map_or_else(|| format!("{}...", &chain_id[..8]), |network| network.name().to_owned())
}

/// The state that it has after its quarantine.
fn state(record: &KeyRecord) -> StateName {
    match record.state {
        KeyState::Quarantined { frozen: Some(_), .. } => StateName::Frozen,
        ref other => other.name(),
    }
}

fn name<S: Serializer>(state: &StateName, to: S) -> Result<S::Ok, S::Error> {
    to.serialize_str(state.as_str())
}

fn name_if_known<S: Serializer>(state: &Option<StateName>, to: S) -> Result<S::Ok, S::Error> {
    state.map(StateName::as_str).serialize(to)
}

/// How far a key signed, in the units of its protocol.
pub(crate) fn position(record: &KeyRecord) -> String {
    match &record.watermark {
        Watermark::Ethereum(newest) => ethereum(&newest.claim()),
        Watermark::Cometbft(_) | Watermark::Tezos(_) | Watermark::Generic(_) => {
            format!("height {}", record.reach_height())
        }
    }
}

fn ethereum(claim: &EthereumClaim) -> String {
    match (claim.epochs, claim.slot) {
        (None, None) => "nothing".to_owned(),
        (None, Some(slot)) => format!("slot {slot}"),
        (Some(epochs), None) => format!("epoch {}", epochs.target_epoch),
        (Some(epochs), Some(slot)) => format!("epoch {}, slot {slot}", epochs.target_epoch),
    }
}

/// How far a key signed according to a local watermark.
fn claimed(claim: &Claim) -> String {
    match claim {
        Claim::Ethereum(claim) => ethereum(claim),
        Claim::Cometbft(_) | Claim::Tezos(_) | Claim::Generic(_) => {
            format!("height {}", claim.reach_height())
        }
    }
}

/// The options that would cover this key. One of them is enough.
fn missing(record: &KeyRecord, silent_signers: &[SignerId]) -> Vec<String> {
    let chain = record.chain.name();
    // Only after `=` can a value begin with a dash.
    let height =
        if chain.starts_with('-') { word(format!("={chain}")) } else { format!(" {}", word(&chain)) };
    let mut options = match &*record.chain {
        ChainIdentity::Cometbft(_) | ChainIdentity::Testnet { .. } => {
            vec!["--comet-rpc http://HOST:PORT".to_owned(), format!("--chain-height{height}=HEIGHT")]
        }
        ChainIdentity::Ethereum { genesis_validators_root } => {
            match Network::of_chain(*genesis_validators_root) {
                Some(_) => vec!["--clock".to_owned()],
                None => vec![format!("--chain-epoch {chain}=EPOCH --network-config config.yaml")],
            }
        }
        ChainIdentity::Tezos(_) => vec![format!("--chain-height{height}=LEVEL")],
        ChainIdentity::Generic(_) => vec![format!("--chain-height{height}=HEIGHT")],
    };
    // Suggest `--watermark` only if one is missing: if all are given, they end too early.
    if !silent_signers.is_empty() {
        let silent: Vec<&str> = silent_signers.iter().map(SignerId::as_str).collect();
        options.push(format!("--watermark STATE_DIR of {}", silent.join(" and of ")));
    }
    options
}

#[cfg(test)]
#[path = "survey_tests.rs"]
pub(super) mod tests;
