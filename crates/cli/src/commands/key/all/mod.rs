//! Commands for all keys of an Ethereum network at once, because a validator client has thousands of keys.
//!
//! Invariant: each key has its own result, and a failed key never counts as done.

pub(crate) mod args;
pub(crate) mod freeze;
pub(super) mod public_keys;
mod raised;
mod register;

use crate::base::error::{CliError, codes};
use crate::base::input_file::wrong;
use crate::base::output::{self, OutputFormat};
use crate::commands::key::transfer::public_key;
use crate::operator::signing_history::{parse_root, read_interchange};
use crate::operator::{
    OperatorArgs, argument, check_signers, connect, reason, require_none_refused, wrong_argument,
};
use args::{KeyAddAllArgs, KeyImportAllArgs, NetworkArgs};
use interlock_client::{Changes, KeyState, OperatorClient, OperatorError};
use interlock_core::ethereum::{ClaimedEpochs, EthereumClaim};
use interlock_core::{Claim, Digest, KeyName, PublicKey, Rule};
use interlock_history::ethereum::Interchange;
use interlock_messages::ethereum::{EthereumEpoch, Network};
use interlock_proto::{claim_to_wire, ethereum_record_from_wire, v1};
use serde::Serialize;
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::time::{Duration, SystemTime};

/// Digits of the public key in the name of a key. They are enough to make the names different.
const NAME_DIGITS: usize = 16;
/// Most keys of one list that the text output shows. The JSON output has all of them.
const KEYS_SHOWN: usize = 10;
/// Calls about single keys at the same time. A guard node answers 16 calls of one operator at once.
const CONCURRENT_KEYS: usize = 8;

impl NetworkArgs {
    /// The chain identity of the keys of this network.
    fn root(&self) -> Result<Digest, CliError> {
        if let Some(name) = &self.network {
            let names = Network::built_in_names().collect::<Vec<_>>().join(", ");
            let problem = format!("use {names}, or --genesis-validators-root for another network");
            let network = Network::named(name).ok_or_else(|| wrong_argument("--network", name, problem))?;
            return Ok(network.genesis_validators_root());
        }
        let text = self.genesis_validators_root.as_deref().unwrap_or_default();
        parse_root(text).ok_or_else(|| wrong_argument("--genesis-validators-root", text, "use 64 hex digits"))
    }

    /// Its keys in the guard cluster.
    async fn keys(&self, client: &OperatorClient) -> Result<Vec<v1::Key>, CliError> {
        Ok(self.partition(client).await?.0)
    }

    /// Its keys, and all others.
    async fn partition(&self, client: &OperatorClient) -> Result<(Vec<v1::Key>, Vec<v1::Key>), CliError> {
        let (root, keys) = (self.root()?.to_string(), client.list_keys().await?.keys);
        Ok(keys.into_iter().partition(|key| key.protocol == "ethereum" && key.chain_id == root))
    }
}

/// The result for all keys. Programs depend on the JSON names, so they must not change.
#[derive(Debug, Default, Serialize)]
pub(super) struct AllView {
    /// Number of keys that the command had to process.
    keys: usize,
    changed: usize,
    /// Number of keys that needed no change.
    already: usize,
    refused: Vec<RefusedView>,
    /// Only for an import: the names of the keys that the file lacks. They do not count in `keys`.
    #[serde(skip_serializing_if = "Option::is_none")]
    not_in_file: Option<Vec<String>>,
}

#[derive(Debug, Serialize)]
struct RefusedView {
    key_name: String,
    problem: String,
}

impl AllView {
    pub(super) fn add(&mut self, names: &[String], changes: Changes) {
        self.keys += names.len();
        for (name, change) in names.iter().zip(changes) {
            match change {
                Ok(change) if change.already => self.already += 1,
                Ok(_) => self.changed += 1,
                Err(error) => {
                    self.refused.push(RefusedView { key_name: name.clone(), problem: error.to_string() });
                }
            }
        }
    }

    /// Adds a key that the command had to process, but did not change.
    fn leave_out(&mut self, key: v1::Key, problem: &str) {
        self.keys += 1;
        self.refused.push(RefusedView { key_name: key.name, problem: problem.to_owned() });
    }

    /// Shows the result. Returns an error if a key was refused.
    pub(super) fn show(self, format: OutputFormat, done: &str) -> Result<(), CliError> {
        let Self { keys, changed, already, refused, .. } = &self;
        let count = refused.len();
        output::note(&format!("{keys} keys: {changed} {done}, {already} unchanged, {count} refused"));
        for RefusedView { key_name, problem } in refused.iter().take(KEYS_SHOWN) {
            output::note(&format!("{key_name}: {problem}"));
        }
        output::show(format, &self, |_| String::new())?;
        require_none_refused(count, *keys)
    }
}

pub(super) fn names(keys: &[v1::Key]) -> Vec<String> {
    keys.iter().map(|key| key.name.clone()).collect()
}

pub(crate) async fn add_all(args: &KeyAddAllArgs) -> Result<(), CliError> {
    check_signers("--signer", &args.signers)?;
    let prefix = &args.name_prefix;
    argument("--name-prefix", prefix, KeyName::parse(&format!("{prefix}{:016}", 0)))?;
    let root = args.network.root()?;
    let mut keys = BTreeSet::new();
    if let Some(folder) = &args.keystores {
        keys.extend(public_keys::of_keystores(folder)?);
    }
    if let Some(file) = &args.public_keys {
        keys.extend(public_keys::of_file(file)?);
    }
    let history = args.eip3076.as_deref().map(|file| history(file, root)).transpose()?.unwrap_or_default();
    let mut new = claims(args, &history, root, &keys)?;
    let client = connect(&args.operator).await?;
    super::lift_quarantine::check_cluster(&client, args.old_cluster.cluster_id).await?;
    if let Some(network) = Network::of_chain(root) {
        check_clock(client.clock_ahead().await, &network)?;
    }
    let mut all = AllView::default();
    let mut without_signer = Vec::new();
    let (ours, others) = args.network.partition(&client).await?;
    for known in ours {
        let key = public_key(&known)?;
        if new.remove(&key).is_none() {
            continue;
        }
        // The key was added before. If the operator's history is newer than its record, report this instead of ignoring
        // it.
        let record = ethereum_record_from_wire(&known)?;
        if history.get(&key).is_some_and(|signed| !record.covers(signed)) {
            let problem = "it signed more than the guard cluster knows: run `interlock key import-all`";
            all.leave_out(known, problem);
        } else if register::lacks_signer(&known, &args.signers) {
            without_signer.push(known);
        } else {
            all.keys += 1;
            all.already += 1;
        }
    }
    check_names(prefix, new.keys(), &others)?;
    if !new.is_empty() {
        args.confirm.confirm(&format!(
            "Add {} new keys with signers {}: they sign nothing before the current epoch. You cannot undo this.",
            new.len(),
            args.signers.join(", ")
        ))?;
    }
    let requests = additions(args, root, &new);
    let new_names: Vec<String> = requests.iter().map(|request| request.name.clone()).collect();
    all.add(&new_names, client.add_shared_keys(requests).await?);
    if without_signer.is_empty() {
        return all.show(args.output, "added");
    }
    output::note(&format!(
        "{} keys were added before, but not for all of these signers: registering the missing signers",
        without_signer.len()
    ));
    without_signer.sort_by(|one, other| one.name.cmp(&other.name));
    all.add(&names(&without_signer), register::add_signers(&client, &without_signer, &args.signers).await);
    all.show(args.output, "added or registered")
}

fn additions(
    args: &KeyAddAllArgs,
    root: Digest,
    new: &BTreeMap<PublicKey, EthereumClaim>,
) -> Vec<v1::AddKeyRequest> {
    if let Some(newest) = new.values().filter_map(|claim| Some(claim.epochs?.target_epoch)).max() {
        output::note(&format!("the new keys sign from epoch {} on", newest.saturating_add(1)));
    }
    let request = |(key, claim): (&PublicKey, &EthereumClaim)| v1::AddKeyRequest {
        name: name(&args.name_prefix, key),
        protocol: "ethereum".to_owned(),
        chain_id: root.to_string(),
        public_key: key.as_bytes().to_vec(),
        signers: args.signers.clone(),
        claim: Some(claim_to_wire(&Claim::Ethereum(*claim))),
        never_in_old_cluster: args.old_cluster.never_in_old_cluster,
        covers_old_cluster: args.old_cluster.covers_old_cluster,
        cluster_id: args.old_cluster.cluster_id.map(|cluster| cluster.0.to_vec()),
        ..v1::AddKeyRequest::default()
    };
    new.iter().map(request).collect()
}

fn name(prefix: &str, key: &PublicKey) -> String {
    format!("{prefix}{}", &hex::encode(key.as_bytes())[..NAME_DIGITS])
}

/// A name contains only the public key, so one key on two networks would get the same name.
fn check_names<'a>(
    prefix: &str,
    new: impl Iterator<Item = &'a PublicKey>,
    others: &[v1::Key],
) -> Result<(), CliError> {
    let taken: BTreeSet<&String> = others.iter().map(|key| &key.name).collect();
    let Some(name) = new.map(|key| name(prefix, key)).find(|name| taken.contains(name)) else {
        return Ok(());
    };
    let rule = Rule::NameFree;
    let message =
        format!("{rule}: {name} is a key of another network: give each network its own --name-prefix");
    Err(OperatorError::Denied { rule: rule.number(), message, after_unknown: false }.into())
}

/// What each key may have signed. If the history does not contain a key, this is an error, unless the operator says
/// that the key never signed.
fn claims(
    args: &KeyAddAllArgs,
    signed: &BTreeMap<PublicKey, EthereumClaim>,
    root: Digest,
    keys: &BTreeSet<PublicKey>,
) -> Result<BTreeMap<PublicKey, EthereumClaim>, CliError> {
    let floor = floor(args.epoch, Network::of_chain(root), now())?;
    let mut claims = BTreeMap::new();
    let mut unnamed = Vec::new();
    for key in keys {
        match signed.get(key) {
            Some(claim) => drop(claims.insert(key.clone(), claim.joined(floor))),
            None if args.never_signed => drop(claims.insert(key.clone(), floor)),
            None => unnamed.push(hex::encode(key.as_bytes())),
        }
    }
    let Some(first) = unnamed.first() else { return Ok(claims) };
    let problem = format!(
        "signing history missing for {} of {} keys, such as 0x{first}: if they never signed, add --never-signed",
        unnamed.len(),
        keys.len()
    );
    Err(CliError::ClaimMissing { problem })
}

fn history(file: &Path, root: Digest) -> Result<BTreeMap<PublicKey, EthereumClaim>, CliError> {
    read_interchange(file)?.of_network(root).map_err(|error| wrong(file, &error))
}

/// The first epoch of new keys comes from the clock of this machine. If it is ahead, they would miss all duties until
/// then.
fn check_clock(ahead: Option<Duration>, network: &Network) -> Result<(), CliError> {
    let epoch_seconds = network.epoch_ms() / 1000;
    let Some(ahead) = ahead else {
        output::note("no guard node told its time: check yourself that the clock of this machine is right");
        return Ok(());
    };
    let minutes = ahead.as_secs().div_ceil(60);
    let problem = format!(
        "the clock of this machine is {minutes} minutes ahead of the guard nodes, so the keys would not sign for {minutes} minutes: correct the clock"
    );
    if ahead.as_secs() > epoch_seconds { Err(CliError::new(&codes::NOT_POSSIBLE, problem)) } else { Ok(()) }
}

fn now() -> u64 {
    SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).map_or(0, |since| since.as_secs())
}

/// Excludes everything before the current epoch. Otherwise, the first duty of a key could be too far from its record
/// (R13). The source epoch is not limited, because it is far back while the chain does not finalize.
fn floor(epoch: Option<u64>, network: Option<Network>, now: u64) -> Result<EthereumClaim, CliError> {
    let epoch = epoch.map(EthereumEpoch);
    let present = network.as_ref().and_then(|network| network.epoch_at(now));
    if let (Some(epoch), Some(present)) = (epoch, present)
        && epoch > present
    {
        let problem =
            format!("the network is in epoch {present}, and the keys would not sign before this one");
        return Err(wrong_argument("--epoch", &epoch.to_string(), problem));
    }
    let Some(epoch) = epoch.or(present) else {
        let problem = "the current epoch of this network is unknown: give --epoch".to_owned();
        return Err(CliError::ClaimMissing { problem });
    };
    let before = |number: u64| number.checked_sub(1);
    let first_slot = network.filter(|_| present.is_some()).map(|network| network.first_slot_of(epoch));
    let epochs = before(epoch.0).map(|target_epoch| ClaimedEpochs { source_epoch: 0, target_epoch });
    Ok(EthereumClaim { slot: first_slot.and_then(|slot| before(slot.0)), epochs })
}

pub(crate) async fn import_all(args: &KeyImportAllArgs) -> Result<(), CliError> {
    reason(&args.reason)?;
    // Read the file before any request is sent, so that its errors come first. It is read once for all keys.
    let mut claims = history(&args.eip3076, args.network.root()?)?;
    let client = connect(&args.operator).await?;
    let mut names = Vec::new();
    let mut requests = Vec::new();
    let mut not_in_file = Vec::new();
    for key in args.network.keys(&client).await? {
        let Some(claim) = claims.remove(&public_key(&key)?) else {
            if KeyState::from(&key) != KeyState::Retired {
                not_in_file.push(key.name);
            }
            continue;
        };
        names.push(key.name);
        requests.push(v1::ImportClaimRequest {
            key_id: key.key_id,
            expected_version: key.version,
            claim: Some(claim_to_wire(&Claim::Ethereum(claim))),
            jump_confirmed: args.confirm_jump,
            reason: args.reason.clone(),
        });
    }
    if !claims.is_empty() {
        output::note(&format!("{} keys of the file are not in the cluster", claims.len()));
    }
    if !not_in_file.is_empty() {
        output::note(&format!(
            "warning: {} keys of the cluster are not in the file. If they signed elsewhere, import that history too",
            not_in_file.len()
        ));
    }
    for name in not_in_file.iter().take(KEYS_SHOWN) {
        output::note(&format!("{name}: not in the file"));
    }
    let mut all = AllView { not_in_file: Some(not_in_file), ..AllView::default() };
    all.add(&names, client.import_claims(requests).await?);
    all.show(args.output, "raised")
}

pub(crate) async fn export_all(operator: &OperatorArgs, network: &NetworkArgs) -> Result<(), CliError> {
    let client = connect(operator).await?;
    let keys = network.keys(&client).await?;
    let in_use = keys.iter().filter(|key| !KeyState::from(*key).stays_stopped()).count();
    if in_use > 0 {
        let problem = format!(
            "{in_use} of {} keys are not frozen: the file would miss later signatures, and another signer could sign twice; run `interlock key \
                freeze-all` first",
            keys.len()
        );
        return Err(CliError::new(&codes::NOT_POSSIBLE, problem));
    }
    let record =
        |key: &v1::Key| -> Result<_, CliError> { Ok((public_key(key)?, ethereum_record_from_wire(key)?)) };
    let records = keys.iter().map(record).collect::<Result<Vec<_>, _>>()?;
    let records = records.iter().map(|(key, record)| (key, record));
    freeze::record_export(&client, &keys).await?;
    crate::operator::note_export(&client, v1::NoteExportRequest { of_histories: true, key_id: None }).await;
    output::data(&(Interchange::of_records(network.root()?, records).to_json() + "\n"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use interlock_command::error::Failure as _;

    /// Bug: the first attestation of a key without history was refused as a jump of 13 million slots.
    #[test]
    fn a_new_key_may_sign_from_the_present_epoch_on() {
        let mainnet = Network::named("mainnet");
        // Epoch 364,032 began at this second.
        let found = floor(None, mainnet.clone(), 1_746_612_311 + 60).unwrap();
        let epochs = Some(ClaimedEpochs { source_epoch: 0, target_epoch: 364_031 });
        assert_eq!(found, EthereumClaim { slot: Some(364_032 * 32 - 1), epochs });
        let signed = EthereumClaim {
            slot: None,
            epochs: Some(ClaimedEpochs { source_epoch: 364_030, target_epoch: 364_040 }),
        };
        assert_eq!(signed.joined(found), EthereumClaim { slot: found.slot, ..signed });
        let other = floor(Some(7), None, 0).unwrap();
        assert_eq!(
            other,
            EthereumClaim { slot: None, epochs: Some(ClaimedEpochs { source_epoch: 0, target_epoch: 6 }) }
        );
        assert!(floor(None, None, 0).unwrap_err().to_string().contains("--epoch"));
        assert_eq!(
            floor(Some(0), None, 0).unwrap(),
            EthereumClaim::default(),
            "a network that has just begun"
        );
    }

    /// The key may have signed after its history was exported.
    #[test]
    fn a_history_is_continued_up_to_the_present_epoch() {
        use clap::Parser as _;
        let line = "interlock key add-all --network mainnet --signer alpha --public-keys keys --eip3076 history --epoch 500";
        let cli = crate::program::args::Cli::try_parse_from(line.split(' ')).unwrap();
        let crate::program::args::Command::Key(crate::commands::key::args::KeyCommand::AddAll(args)) =
            cli.command
        else {
            panic!("another command")
        };
        let key = PublicKey::new(&[7; 48]).unwrap();
        let epochs = Some(ClaimedEpochs { source_epoch: 98, target_epoch: 99 });
        let signed = BTreeMap::from([(key.clone(), EthereumClaim { slot: Some(3_200), epochs })]);
        let claims = claims(&args, &signed, Digest([5; 32]), &BTreeSet::from([key.clone()])).unwrap();
        let epochs = Some(ClaimedEpochs { source_epoch: 98, target_epoch: 499 });
        assert_eq!(claims[&key].epochs, epochs);
    }

    /// If `--epoch` is in the past, the key may have signed blocks after it.
    #[test]
    fn a_floor_hides_no_later_block() {
        let of_block = |slot| EthereumClaim { slot: Some(slot), epochs: None };
        assert_eq!(of_block(9).joined(of_block(5)), of_block(9));
        assert_eq!(of_block(5).joined(of_block(9)), of_block(9));
    }

    #[test]
    fn a_given_epoch_is_never_in_the_future_and_excludes_only_the_slots_before_it() {
        for (name, slots) in [("mainnet", 32), ("gnosis", 16)] {
            let network = Network::named(name).unwrap();
            let last_second = network.time_of(EthereumEpoch(501)).unwrap() - 1;
            let at = |epoch| floor(epoch, Some(network.clone()), last_second);
            for (given, first) in [(None, 500), (Some(500), 500), (Some(498), 498)] {
                let epochs = Some(ClaimedEpochs { source_epoch: 0, target_epoch: first - 1 });
                assert_eq!(at(given).unwrap(), EthereumClaim { slot: Some(first * slots - 1), epochs });
            }
            assert!(at(Some(501)).unwrap_err().to_string().contains("is in epoch 500"));
        }
    }

    #[test]
    fn a_clock_may_be_one_epoch_ahead_and_no_more() {
        for (name, epoch, expected) in [("mainnet", 384, 7), ("gnosis", 80, 2)] {
            let network = Network::named(name).unwrap();
            let ahead = |seconds| check_clock(Some(Duration::from_secs(seconds)), &network);
            assert!(ahead(0).is_ok() && ahead(epoch).is_ok() && check_clock(None, &network).is_ok());
            let error = ahead(epoch + 1).unwrap_err();
            assert_eq!(error.code(), &codes::NOT_POSSIBLE);
            assert!(error.to_string().contains(&format!("is {expected} minutes ahead")), "{error}");
        }
    }
}
