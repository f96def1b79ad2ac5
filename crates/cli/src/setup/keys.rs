//! Decides the `[[key]]` sections of all signers, from the arguments and from the files of the old signer.

use crate::error::CliError;
use crate::input_file::wrong;
use crate::setup::args::{KeyArg, NodeArg, SetupArgs, SignerArg};
use crate::setup::key_stores::Store;
use crate::setup::machines::shell_word;
use crate::setup::nodes::{self, Assignment, Listing};
use crate::setup::other_signer::{self, Chain, KeyPlace, OldSigner, plain, quoted};
use crate::setup::{argument, config_files};
use interlock_messages::tezos::parse_chain_id;
use std::collections::BTreeSet;

/// The key file of a validator that signed without a remote signer.
const NODE_KEY_FILE: &str = "priv_validator_key.json";

/// The keys of the signers.
#[derive(Default)]
pub(super) struct Keys {
    /// The `[[key]]` sections of each signer.
    pub(super) sections: Vec<String>,
    /// Whether signers have shares of a key, and so need each other.
    pub(super) is_split: bool,
    pub(super) nodes: Vec<Assignment>,
    /// What the operator must still do.
    pub(super) remarks: Vec<String>,
}

struct Key {
    name: String,
    chain_id: String,
    /// The lines that say where the private key is.
    place: String,
    is_split: bool,
}

pub(super) fn plan(args: &SetupArgs, signers: &[SignerArg]) -> Result<Keys, CliError> {
    let same_for_all = |text: String| Keys { sections: vec![text; signers.len()], ..Keys::default() };
    let has_options = args.split || !args.nodes.is_empty() || !args.from.is_empty();
    let chain_ids: BTreeSet<&str> = args.keys.iter().map(|key| &*key.chain_id).collect();
    match &args.keys[..] {
        [] if !has_options => return Ok(same_for_all(config_files::NO_KEY.to_owned())),
        [] if args.from.is_empty() => return Err(argument("--split, --node", "add --key NAME=CHAIN_ID")),
        keys if chain_ids.len() < keys.len() => return Err(argument("--key", "a chain ID is repeated")),
        keys if keys.iter().all(|key| parse_chain_id(&key.chain_id).is_none()) => {}
        [key] if !has_options => return Ok(same_for_all(config_files::baking_key(key))),
        _ => return Err(argument("--key", "give a Tezos key alone, without --split, --node and --from")),
    }
    let files = args.from.iter().map(|path| other_signer::read(path, &args.keys));
    let files: Vec<OldSigner> = files.collect::<Result<_, _>>()?;
    let mut remarks: Vec<String> = files.iter().flat_map(|file| file.remarks.clone()).collect();
    let chains = chains(args, &files, &mut remarks)?;
    let keys: Vec<Key> = chains.iter().filter_map(|chain| key(args, signers, chain, &mut remarks)).collect();
    let listed = listed(args, &files, signers.len())?;
    let given = args.nodes.iter().map(|node| given(node, &keys, signers)).collect::<Result<_, _>>()?;
    let names: Vec<(&str, bool)> = keys.iter().map(|key| (&*key.name, key.is_split)).collect();
    let nodes = nodes::assign(&names, signers, listed, given);
    let section = |key: &Key, signer: &SignerArg| {
        let Key { name, chain_id, place, .. } = key;
        let is_own = |row: &&Assignment| {
            (row.key_name.as_ref(), row.signer.as_ref()) == (Some(name), Some(&signer.name))
        };
        let nodes = config_files::nodes(&signer.name, nodes.iter().filter(is_own), is_one_validator(args));
        format!("\n[[key]]\nname = {}\nchain_id = {}\n{place}{nodes}", quoted(name), quoted(chain_id))
    };
    let sections =
        signers.iter().map(|signer| keys.iter().map(|key| section(key, signer)).collect()).collect();
    // The files of all cosigners give the same remarks.
    let mut seen = BTreeSet::new();
    remarks.retain(|remark| seen.insert(remark.clone()));
    Ok(Keys { sections, is_split: keys.iter().any(|key| key.is_split), nodes, remarks })
}

/// Whether this is the installation of the guides: one validator that had no remote signer.
fn is_one_validator(args: &SetupArgs) -> bool {
    args.from.is_empty() && args.keys.len() == 1
}

fn name_of(args: &SetupArgs, chain_id: &str) -> String {
    let key = args.keys.iter().find(|key| key.chain_id == chain_id);
    key.map_or_else(|| plain(chain_id), |key| key.name.clone())
}

/// Each chain once. The first file that has it says where its key is.
fn chains(args: &SetupArgs, files: &[OldSigner], remarks: &mut Vec<String>) -> Result<Vec<Chain>, CliError> {
    let mut chains: Vec<Chain> = Vec::new();
    for (path, file) in args.from.iter().zip(files) {
        for chain in &file.chains {
            match chains.iter().find(|known| known.id == chain.id) {
                None => chains.push(chain.clone()),
                Some(known) if known == chain => {}
                Some(_) => remarks.push(format!(
                    "chain {}: the key in {} has another place or threshold; signer.toml follows the first file",
                    chain.id,
                    path.display()
                )),
            }
        }
    }
    for KeyArg { chain_id, .. } in &args.keys {
        match args.from.first() {
            None => {
                chains.push(Chain { id: chain_id.clone(), key: KeyPlace::File(NODE_KEY_FILE.to_owned()) })
            }
            Some(_) if chains.iter().any(|chain| chain.id == *chain_id) => {}
            Some(path) => {
                return Err(wrong(path, &format!("it does not contain the chain {chain_id} of --key")));
            }
        }
    }
    Ok(chains)
}

/// The validator nodes of all files. Files with the same chains belong to one signer each, in order.
fn listed(args: &SetupArgs, files: &[OldSigner], signers: usize) -> Result<Vec<Listing>, CliError> {
    let ids = |file: &OldSigner| file.chains.iter().map(|chain| chain.id.clone()).collect::<BTreeSet<_>>();
    let mut listed = Vec::new();
    for (index, file) in files.iter().enumerate() {
        let alike = |files: &[OldSigner]| files.iter().filter(|other| ids(other) == ids(file)).count();
        if alike(files) > signers {
            return Err(argument(
                "--from",
                "more files than signers have the same chains: give one for each signer",
            ));
        }
        let signer = (alike(files) > 1).then(|| alike(&files[..index]));
        // With `--node`, the operator says which nodes serve which key.
        let only_chain = file.only_chain.as_ref().filter(|_| args.nodes.is_empty());
        for (chain_id, address) in &file.nodes {
            let key = chain_id.as_ref().or(only_chain).map(|id| name_of(args, id));
            listed.push(Listing { key, address: address.clone(), signer });
        }
    }
    Ok(listed)
}

fn given(node: &NodeArg, keys: &[Key], signers: &[SignerArg]) -> Result<Listing, CliError> {
    let unknown = |what: &str, name: &str| argument("--node", &format!("there is no {what} {name:?}"));
    if keys.iter().all(|key| key.name != node.key) {
        return Err(unknown("key", &node.key));
    }
    let index = |name: &String| {
        signers.iter().position(|one| one.name == *name).ok_or_else(|| unknown("signer", name))
    };
    let signer = node.signer.as_ref().map(index).transpose()?;
    Ok(Listing { key: Some(node.key.clone()), address: node.address.clone(), signer })
}

/// Decides where the signers have the key of this chain. `None`: they cannot use it.
fn key(args: &SetupArgs, signers: &[SignerArg], chain: &Chain, remarks: &mut Vec<String>) -> Option<Key> {
    let (id, plain, count) = (&chain.id, plain(&chain.id), signers.len());
    let mut remark = |text: String| remarks.push(format!("chain {id}: {text}"));
    let [key_file, share_file, out] = match is_one_validator(args) {
        true => [NODE_KEY_FILE, "share.json", "shares"].map(str::to_owned),
        false => [format!("{plain}.key"), format!("{plain}_shard.json"), format!("shares-{plain}")],
    };
    let done = |place, is_split| Some(Key { name: name_of(args, id), chain_id: id.clone(), place, is_split });
    let whole_key = match &chain.key {
        KeyPlace::File(path) => path.clone(),
        KeyPlace::Shards { file, threshold, cosigners } if *cosigners == count => {
            remark(format!(
                "copy {file:?} of each cosigner to /etc/interlock/{share_file} on its own signer, with mode 0600. Its threshold stays {threshold}"
            ));
            return done(config_files::share(&share_file, usize::from(*threshold)), true);
        }
        KeyPlace::Shards { file, cosigners, .. } => {
            remark(format!(
                "the shards {file:?} are not used, because Horcrux has {cosigners} cosigners, but there are {count} signers. \
                 To keep them, give one signer for each cosigner. Otherwise make {key_file} from them with `interlock key-file join`"
            ));
            key_file.clone()
        }
        KeyPlace::Store(Store { table, remarks }) => {
            let not_split =
                args.split.then(|| "the key is not split, because it cannot leave its key store".to_owned());
            remarks.iter().cloned().chain(not_split).for_each(remark);
            return done(format!("\n[key.store]\n{table}"), false);
        }
        KeyPlace::Elsewhere => {
            remarks.push(format!(
                "chain {id} is not in signer.toml: Interlock cannot use the key store of the old signer. If you have a \
                 backup of the key as a file, add a [[key]] section; otherwise keep the old signer for this chain"
            ));
            return None;
        }
    };
    if !args.split {
        remark(format!("copy {whole_key:?} to /etc/interlock/{key_file} on each signer, with mode 0600"));
        return done(format!("key_file = {}\n", quoted(&key_file)), false);
    }
    let threshold = args.threshold.unwrap_or(count / 2 + 1);
    let names: Vec<&str> = signers.iter().map(|signer| &*signer.name).collect();
    remark(format!(
        "do not copy the whole key to a signer. Split it, and copy {out}/SIGNER/share.json to /etc/interlock/{share_file} \
         on its own signer, with mode 0600:\n    interlock key-file split --key-file {} --threshold {threshold} --signer {} --out {out}",
        shell_word(&whole_key),
        names.join(" --signer ")
    ));
    done(config_files::share(&share_file, threshold), true)
}
