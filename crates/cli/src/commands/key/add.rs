//! `interlock key add`: adds a key, with its signing history.

use super::check_stopped;
use crate::base::error::{CliError, codes};
use crate::base::output;
use crate::commands::key::args::{KeyAddArgs, NewKey, OldClusterFlags, OnOff, PolicyFlags};
use crate::commands::key::change::{ChangeView, read_after};
use crate::commands::key::read_validator::{describe, height_zero, unusable};
use crate::commands::key::signer_names::unknown_signers;
use crate::operator::keys_file::{self, WantedKey};
use crate::operator::protocol_name::{ProtocolName, public_key};
use crate::operator::signing_history::{claim, parse_root, protocol};
use crate::operator::{argument, check_signers, connect, wrong_argument, wrong_option};
use interlock_client::{Change, KeyState, OperatorClient};
use interlock_core::cometbft::CometbftClaim;
use interlock_core::ethereum::EthereumClaim;
use interlock_core::generic::GenericClaim;
use interlock_core::text::word;
use interlock_core::tezos::TezosClaim;
use interlock_core::{ChainId, Claim, KeyName, Policy, Protocol};
use interlock_history::cometbft::LastSigned;
use interlock_history::state_files::{StateFile, claim_of, newest};
use interlock_history::tezos_files;
use interlock_messages::tezos;
use interlock_proto::{claim_to_wire, v1};
use interlock_signer::Validator;
use interlock_signer::chain_reader::ChainReader;
use std::path::Path;

/// A typed height more than this far below the chain can be a mistake, so it needs a confirmation.
const NEAR_HEIGHTS: u64 = 1_000;
const NEVER_SIGNED: &str = "it never signed";

/// The key, and what it may have signed.
struct Subject {
    chain_id: String,
    public_key: Vec<u8>,
    claim: Claim,
    /// The claim comes from the state of a validator. An operator did not type it.
    read: bool,
}

/// Whether a signer that the guard cluster has never seen needs a confirmation.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum SignerCheck {
    Ask,
    Skip,
}

/// A key whose settings and signing history are read and checked.
pub(crate) struct Addition {
    key: NewKey,
    primary: Option<String>,
    subject: Subject,
    request: v1::AddKeyRequest,
}

pub(crate) async fn run(args: &KeyAddArgs) -> Result<(), CliError> {
    let addition = Addition::read(args.key.clone())?;
    // Operators add thousands of Ethereum keys at once. For each of them, the check would read the list of all keys.
    let check =
        if args.key.protocol == ProtocolName::Ethereum { SignerCheck::Skip } else { SignerCheck::Ask };
    let change = addition.add(&connect(&args.operator).await?, check).await?;

    let view = ChangeView::of(Some(&args.key.name), &change);
    output::show(args.output, &view, |view| format!("{}\n", view.key_id))
}

impl Addition {
    /// Reads the files that `key` names. Sends no request.
    pub(crate) fn read(key: NewKey) -> Result<Self, CliError> {
        let (key, primary) = with_keys_file(key)?;
        let subject = subject(&key)?;
        let request = request(&key, &subject)?;
        Ok(Self { key, primary, subject, request })
    }

    /// Whether the guard cluster lets this operator add the key. Nothing changes.
    pub(crate) async fn check_rights(self, client: &OperatorClient) -> Result<(), CliError> {
        Ok(client.check_add_key(self.request).await?)
    }

    pub(crate) async fn add(self, client: &OperatorClient, check: SignerCheck) -> Result<Change, CliError> {
        let Self { key: args, primary, subject, request } = self;
        let reach = reach_text(&subject.claim);
        let is_checked = match &args.comet_rpc {
            Some(url) => compare_with_chain(&args, &subject, url).await?,
            None => subject.read,
        };
        super::lift_quarantine::check_cluster(client, args.old_cluster.cluster_id).await?;
        let unknown = match check {
            SignerCheck::Ask => unknown_signers(client, &args.signers).await,
            SignerCheck::Skip => None,
        };
        if let Some(unknown) = &unknown {
            output::note(unknown);
        }
        let signers = args.signers.join(", ");
        if !is_checked || unknown.is_some() {
            args.confirm.confirm(&format!(
                "Add key {} with signers {signers}: {reach}. You cannot undo this.",
                args.name
            ))?;
        }

        let change = client.add_key(request).await?;
        let state = if change.already { "was added before" } else { "is added" };
        output::note(&format!("{} {state}, with signers {signers}; {reach}", args.name));

        let Some(key) = read_after(client, &args.name).await else { return Ok(change) };
        if matches!(KeyState::from(&key), KeyState::Quarantined { .. }) {
            output::note(&quarantine_advice(&args.name, args.old_cluster));
        }
        if let Some(advice) = jump_advice(&args, &key) {
            output::note(&advice);
        }
        if primary.is_some() && key.primary.is_none() {
            let request = v1::SetPrimaryRequest {
                key_id: key.key_id,
                expected_version: key.version,
                signer: primary,
                reason: "keys file".to_owned(),
            };
            // The validator may be stopped now, and the key signs without a primary too.
            if let Err(error) = client.set_primary(request).await {
                output::note(&format!("the primary is not set: {error}; run `interlock apply` later"));
            }
        }
        Ok(change)
    }
}

/// Fills in what the keys file of `--from` says about the key. Also returns its primary.
fn with_keys_file(args: NewKey) -> Result<(NewKey, Option<String>), CliError> {
    let Some(path) = &args.from else { return Ok((args, None)) };
    let key = keys_file::read(path)?.into_iter().find(|key| key.section.name == args.name);
    let missing = || wrong_argument("--name", &args.name, format!("{} has no such key", path.display()));
    let WantedKey { section, policy, .. } = key.ok_or_else(missing)?;
    let on_off = |is_on| Some(if is_on { OnOff::On } else { OnOff::Off });
    let args = NewKey {
        protocol: section.protocol,
        chain_id: Some(section.chain_id),
        testnet_run: section.testnet_run,
        public_key: Some(section.public_key),
        signers: section.signers,
        policy: PolicyFlags {
            max_jump: Some(policy.max_jump_heights),
            lock_rule: on_off(policy.lock_rule),
            window_heights: Some(policy.window_heights),
            lease_ttl: policy.lease_ttl_ms,
            shared: on_off(policy.shared),
        },
        ..args
    };
    Ok((args, section.primary))
}

/// The remedy for a new key whose first message the guard cluster may refuse.
fn jump_advice(args: &NewKey, key: &v1::Key) -> Option<String> {
    let name = word(&args.name);
    // An identity lease has no heights, and --comet-rpc has compared them already.
    let is_limited =
        args.protocol != ProtocolName::Tezos && key.lease_ttl_ms.is_none() && args.comet_rpc.is_none();
    (is_limited && args.claim.never_signed && key.reach_height == 0).then(|| {
        format!(
            "if the chain is above height {} at the first message of {name}, that message is refused: on a running chain, give its \
                present position to `interlock key import {name} --confirm-jump`",
            key.max_jump_heights
        )
    })
}

/// What an operator must do with a key that was added after a restore (R39).
fn quarantine_advice(name: &str, stated: OldClusterFlags) -> String {
    let name = word(name);
    if stated.never_in_old_cluster {
        return format!(
            "{name} is quarantined until each of its signers has run `interlock signer enroll` in this restored cluster. To lift it \
                earlier, run `interlock key lift-quarantine {name} --never-in-old-cluster`. With --cluster-id, a new key does not wait"
        );
    }
    if stated.covers_old_cluster {
        return format!(
            "{name} is quarantined: fence the old signers, then run `interlock key lift-quarantine {name} --attestation TEXT`"
        );
    }
    format!(
        "{name} is quarantined, because this guard cluster was restored and does not know all keys of the old one. If \
            {name} never was there, run `interlock key lift-quarantine {name} --never-in-old-cluster`. Otherwise, \
            enroll its signers, and run `interlock key lift-quarantine {name} --attestation TEXT`. It says what is \
            missing"
    )
}

/// The effect of a claim, as text.
fn reach_text(claim: &Claim) -> String {
    match claim {
        Claim::Cometbft(claim) => match (reach(claim), claim.signed) {
            (0, _) => "it may sign from height 1".to_owned(),
            // It may still sign the next step of this height.
            (height, Some(signed)) if height > claim.floor_height => {
                format!("it continues after {}", signed.position)
            }
            (height, _) => format!("it will not sign at height {height} or below"),
        },
        Claim::Ethereum(claim) if *claim == EthereumClaim::default() => NEVER_SIGNED.to_owned(),
        Claim::Tezos(claim) if *claim == TezosClaim::default() => NEVER_SIGNED.to_owned(),
        Claim::Generic(claim) if *claim == GenericClaim::default() => NEVER_SIGNED.to_owned(),
        _ => "it will not sign at or below its signing history".to_owned(),
    }
}

fn reach(claim: &CometbftClaim) -> u64 {
    claim.floor_height.max(claim.signed.map_or(0, |signed| signed.position.height))
}

/// Compares the claim with a node of the chain. Returns false if an operator must confirm it: it has no height, or a
/// typed one that is far below the chain or was compared with an old block.
async fn compare_with_chain(args: &NewKey, subject: &Subject, url: &str) -> Result<bool, CliError> {
    let wrong = |problem| wrong_argument("--comet-rpc", url, problem);
    let Claim::Cometbft(claim) = &subject.claim else {
        return Err(wrong(format!("a {} key has no CometBFT node", args.protocol.name())));
    };
    let unknown = |problem| CliError::ChainHead { url: url.to_owned(), problem };
    let node = ChainReader::new(url).map_err(unknown)?;
    let reach = reach(claim);
    // A signer has signed that height, so the chain has the one before it. A typed height can be ahead.
    let known_height = if subject.read { reach.saturating_sub(1) } else { 0 };
    let newest = node.newest_block_from(known_height).await.map_err(unknown)?;
    let (head, outdated) = (&newest.head, newest.outdated());
    if head.chain_id != subject.chain_id {
        return Err(wrong(format!(
            "the node is of chain {:?}, but the key is for {:?}",
            head.chain_id, subject.chain_id
        )));
    }
    let key = check_stopped::subject(&args.name, &subject.chain_id, &subject.public_key)?;
    if let Some(height) = node.vote_above(&key, reach, &newest).await.map_err(unknown)? {
        let message = format!(
            "{} signed height {height}, but its signing history ends at height {reach}: stop its old signer, and give the history from \
             after that stop",
            args.name
        );
        return Err(CliError::new(&codes::KEY_STILL_SIGNS, message));
    }
    if let Some(outdated) = &outdated {
        output::note(&format!(
            "warning: the node stands at height {}, and {outdated}. If the chain is not halted, check that {} signed nothing above \
                height {reach}",
            head.height, args.name
        ));
    }
    // The key may be signing the next height now.
    if reach > head.height + 1 {
        args.confirm.require_yes(&format!(
            "The chain is at height {}, but {} would not sign before height {}.",
            head.height,
            args.name,
            reach + 1
        ))?;
    }
    let max_jump = args.policy.max_jump.unwrap_or(Policy::default().max_jump_heights);
    if head.height.saturating_sub(reach) > max_jump {
        output::note(&format!(
            "the chain is at height {}, more than {max_jump} above {reach}: the first vote is refused until you run `interlock key import {} \
                --at-height HEIGHT --confirm-jump`",
            head.height,
            word(&args.name)
        ));
    }
    if subject.read {
        return Ok(true);
    }
    if !is_near(reach, head.height) {
        output::note(&format!(
            "the chain is at height {}: check that {} signed nothing above height {reach}",
            head.height, args.name
        ));
        return Ok(false);
    }
    Ok(outdated.is_none())
}

/// Whether a typed height is plausible for a validator that was stopped just before.
fn is_near(reach: u64, chain: u64) -> bool {
    reach > 0 && chain.saturating_sub(reach) <= NEAR_HEIGHTS
}

fn subject(args: &NewKey) -> Result<Subject, CliError> {
    let protocol = protocol(args.protocol.name())?;
    match &args.validator {
        Some(path) => {
            cometbft_only(args, "--validator")?;
            let validator = Validator::read(path).map_err(|error| unusable(path, error))?;
            of_validator(args, &validator, path)
        }
        None if !args.state.is_empty() && args.protocol == ProtocolName::Tezos => of_tezos_files(args),
        None if !args.state.is_empty() => {
            cometbft_only(args, "--state")?;
            of_state_files(args)
        }
        None => {
            let claim = claim(protocol, &args.claim)?;
            if claim == Claim::Cometbft(CometbftClaim::floor(0)) && !args.claim.never_signed {
                return Err(height_zero("--at-height 0"));
            }
            let text = args.public_key.as_deref().unwrap_or_default();
            let public_key = public_key(args.protocol, text)?;
            Ok(Subject { chain_id: parse_chain(args)?, public_key, claim, read: false })
        }
    }
}

fn cometbft_only(args: &NewKey, option: &str) -> Result<(), CliError> {
    if args.protocol == ProtocolName::Cometbft {
        return Ok(());
    }
    Err(wrong_argument("--protocol", args.protocol.name(), format!("{option} works only with CometBFT keys")))
}

fn of_validator(args: &NewKey, validator: &Validator, path: &Path) -> Result<Subject, CliError> {
    if let Some(chain) = args.chain_id.as_deref().filter(|chain| *chain != validator.chain_id.as_str()) {
        return Err(wrong_argument(
            "--chain-id",
            chain,
            format!("the validator belongs to chain {}", validator.chain_id),
        ));
    }
    if let Some(text) = &args.public_key
        && public_key(args.protocol, text)? != validator.public_key.as_bytes()
    {
        return Err(CliError::PublicKey("the validator has another public key".to_owned()));
    }
    output::note(&describe(validator));
    let (key, chain_id) = (validator.public_key.as_bytes().to_vec(), validator.chain_id.to_string());
    let read = validator.last_signed.is_some() && args.claim.is_empty();
    let claim = combined_claim(args, validator.last_signed.as_ref(), &key, &chain_id, path)?;
    Ok(Subject { chain_id, public_key: key, claim, read })
}

/// Not all state files show their key and chain. So `read` is false, and the operator must confirm the height.
fn of_state_files(args: &NewKey) -> Result<Subject, CliError> {
    let key = public_key(args.protocol, args.public_key.as_deref().unwrap_or_default())?;
    let chain_id = parse_chain(args)?;
    let files = args.state.iter().map(|path| StateFile::recognize(path)).collect::<Result<Vec<_>, _>>()?;
    let last = newest(&files, &key, &chain_id, output::note)?;
    let claim = combined_claim(args, last.as_ref(), &key, &chain_id, files[0].path())?;
    Ok(Subject { chain_id, public_key: key, claim, read: false })
}

/// The files name key and chain. But the signer may still run, so the operator must confirm.
fn of_tezos_files(args: &NewKey) -> Result<Subject, CliError> {
    let text = args.public_key.as_deref().unwrap_or_default();
    let key: tezos::PublicKey =
        text.parse().map_err(|error: tezos::KeyTextError| CliError::PublicKey(error.to_string()))?;
    let chain_id = parse_chain(args)?;
    let chain = tezos::parse_chain_id(&chain_id).ok_or_else(|| {
        wrong_argument(
            "--chain-id",
            &chain_id,
            "use the output of `octez-client rpc get /chains/main/chain_id`",
        )
    })?;
    if args.claim.never_signed {
        return Err(wrong_option("--never-signed", "it contradicts --state: use one of them"));
    }
    let mut found = tezos_files::read(&args.state, chain, &key.address(), output::note)?;
    if !args.claim.is_empty()
        && let Claim::Tezos(typed) = claim(Protocol::Tezos, &args.claim)?
    {
        found.floor_level = found.floor_level.max(typed.floor_level);
    }
    let public_key = key.as_bytes().to_vec();
    Ok(Subject { chain_id, public_key, claim: Claim::Tezos(found), read: false })
}

/// Combines the last signature that was read with the claim from the flags. The flags can only raise it.
fn combined_claim(
    args: &NewKey,
    last: Option<&LastSigned>,
    public_key: &[u8],
    chain_id: &str,
    path: &Path,
) -> Result<Claim, CliError> {
    let mut found = last.map_or(CometbftClaim::floor(0), |last| claim_of(last, public_key, chain_id));
    if !args.claim.is_empty()
        && let Claim::Cometbft(typed) = claim(Protocol::Cometbft, &args.claim)?
    {
        if args.claim.never_signed && last.is_some() {
            return Err(wrong_option("--never-signed", "the state file of the validator has a signature"));
        }
        found.floor_height = found.floor_height.max(typed.floor_height);
    }
    if reach(&found) == 0 && !args.claim.never_signed {
        return Err(height_zero(&path.display().to_string()));
    }
    Ok(Claim::Cometbft(found))
}

/// Checks all arguments before any request is sent.
fn request(args: &NewKey, subject: &Subject) -> Result<v1::AddKeyRequest, CliError> {
    argument("--name", &args.name, KeyName::parse(&args.name))?;
    check_signers("--signer", &args.signers)?;
    let protocol = match args.testnet_run {
        Some(_) => cometbft_only(args, "--testnet-run").map(|()| "cometbft-testnet")?,
        None => args.protocol.name(),
    };
    Ok(v1::AddKeyRequest {
        name: args.name.clone(),
        protocol: protocol.to_owned(),
        testnet_run: args.testnet_run.map_or(0, u32::from),
        chain_id: subject.chain_id.clone(),
        public_key: subject.public_key.clone(),
        signers: args.signers.clone(),
        max_jump_heights: args.policy.max_jump,
        lock_rule: args.policy.lock_rule.map(|lock| lock == OnOff::On),
        claim: Some(claim_to_wire(&subject.claim)),
        window_heights: args.policy.window_heights,
        lease_ttl_ms: args.policy.lease_ttl,
        // The client reads this from the guard cluster.
        removed_version: None,
        never_in_old_cluster: args.old_cluster.never_in_old_cluster,
        covers_old_cluster: args.old_cluster.covers_old_cluster,
        cluster_id: args.old_cluster.cluster_id.map(|cluster| cluster.0.to_vec()),
        shared: args.policy.shared == Some(OnOff::On),
    })
}

fn parse_chain(args: &NewKey) -> Result<String, CliError> {
    let given = args.chain_id.as_deref().or(args.genesis_validators_root.as_deref()).unwrap_or_default();
    let wrong = |argument, problem: &str| wrong_argument(argument, given, problem);
    match (args.protocol, &args.chain_id, &args.genesis_validators_root) {
        (ProtocolName::Ethereum, None, Some(root)) => {
            let root = parse_root(root).map(|root| root.to_string());
            root.ok_or_else(|| wrong("--genesis-validators-root", "use 64 hex digits"))
        }
        (ProtocolName::Ethereum, ..) => {
            Err(wrong("--chain-id", "an Ethereum key needs --genesis-validators-root instead"))
        }
        (_, Some(chain), None) => {
            argument("--chain-id", chain, ChainId::parse(chain))?;
            Ok(chain.clone())
        }
        _ => Err(wrong("--genesis-validators-root", "only for Ethereum keys; give --chain-id")),
    }
}

#[cfg(test)]
#[path = "add_tests.rs"]
mod tests;
