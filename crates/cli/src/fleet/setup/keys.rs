//! Decides the `[[key]]` sections of all signers, from the arguments and from the files of the old signer.

use crate::base::error::CliError;
use crate::fleet::setup::args::{Listing, SetupArgs, SignerArg};
use crate::fleet::setup::key_stores::Store;
use crate::fleet::setup::nodes::{self, Row};
use crate::fleet::setup::other_signer::{self, Chain, KeyPlace, NODE_KEY_FILE, plain, quoted};
use crate::fleet::setup::{argument, config_files};
use interlock_core::text::word;
use interlock_messages::tezos::parse_chain_id;
use std::collections::BTreeSet;

#[derive(Default)]
pub(super) struct Keys {
    /// The `[[key]]` sections of each signer.
    pub(super) sections: Vec<String>,
    /// Whether signers have shares of a key, and so need each other.
    pub(super) is_split: bool,
    pub(super) nodes: Vec<Row>,
    /// What the operator must still do.
    pub(super) remarks: Vec<String>,
}

pub(super) fn plan(args: &SetupArgs, signers: &[SignerArg]) -> Result<Keys, CliError> {
    let same_for_all = |text: String| Keys { sections: vec![text; signers.len()], ..Keys::default() };
    let has_options = args.split || !args.nodes.is_empty() || !args.from.is_empty();
    if signers.is_empty() && (has_options || !args.keys.is_empty()) {
        return Err(argument("--signer", "a key needs signers: add --signer NAME=HOST"));
    }
    match &args.keys[..] {
        [] if !has_options => return Ok(same_for_all(config_files::NO_KEY.to_owned())),
        [] if args.from.is_empty() => return Err(argument("--split, --node", "add --key NAME=CHAIN_ID")),
        keys if keys.iter().all(|key| parse_chain_id(&key.chain_id).is_none()) => {}
        [key] if !has_options => return Ok(same_for_all(config_files::baking_key(key))),
        _ => return Err(argument("--key", "give a Tezos key alone, without --split, --node and --from")),
    }
    let mut old = other_signer::read_all(args, signers.len())?;
    for given in &args.nodes {
        // The address gets this chain in each file that has it. If no file has it, each signer reaches it.
        let listed = old.nodes.iter().filter(|node| node.address == given.address);
        let mut reaching: BTreeSet<_> = listed.map(|node| node.signer).collect();
        if reaching.is_empty() {
            reaching.extend((0..signers.len()).map(Some));
        }
        old.nodes.extend(reaching.into_iter().map(|signer| Listing { signer, ..given.clone() }));
    }
    let place = |chain: &Chain| Some((chain.id.clone(), place(args, signers, chain, &mut old.remarks)?));
    let keys: Vec<_> = old.chains.iter().filter_map(place).collect();
    let chains: Vec<_> = keys.iter().map(|(id, (_, is_split))| (&**id, *is_split)).collect();
    let nodes = nodes::assign(&chains, signers, old.nodes);
    let mut sections = vec![String::new(); signers.len()];
    for (id, (place, _)) in &keys {
        let name = args.keys.iter().find(|key| key.chain_id == *id).map_or(plain(id), |key| key.name.clone());
        for (text, SignerArg { name: signer, .. }) in sections.iter_mut().zip(signers) {
            let is_own =
                |row: &&Row| row.chain_id.as_ref() == Some(id) && row.signer.as_ref() == Some(signer);
            *text += &format!("\n[[key]]\nname = {}\nchain_id = {}\n{place}", quoted(&name), quoted(id));
            *text += &config_files::nodes(signer, nodes.iter().filter(is_own), args.is_one_validator());
            *text += config_files::WITNESS;
        }
    }
    Ok(Keys { sections, is_split: chains.iter().any(|(_, is_split)| *is_split), nodes, remarks: old.remarks })
}

/// The lines that say where the signers have the key of this chain, and whether it is split. `None`: they cannot.
fn place(
    args: &SetupArgs,
    all: &[SignerArg],
    chain: &Chain,
    out: &mut Vec<String>,
) -> Option<(String, bool)> {
    let (id, plain, count) = (&chain.id, plain(&chain.id), all.len());
    let mut remark = |text: String| out.push(format!("chain {id}: {text}"));
    let [key_file, share_file, shares] = match args.is_one_validator() {
        true => [NODE_KEY_FILE, "share.json", "shares"].map(str::to_owned),
        false => [format!("{plain}.key"), format!("{plain}_shard.json"), format!("shares-{plain}")],
    };
    let to_own_signer = format!("to /etc/interlock/{share_file} on its own signer, with mode 0600");
    let whole_key = match &chain.key {
        KeyPlace::File(path) => path,
        KeyPlace::Shards { file, threshold, cosigners } if *cosigners == count => {
            remark(format!("copy {file:?} of each cosigner {to_own_signer}"));
            return Some((config_files::share(&share_file, *threshold), true));
        }
        KeyPlace::Shards { file, cosigners, .. } => {
            remark(format!(
                "the shards {file:?} are not used, because Horcrux has {cosigners} cosigners, but there are {count} signers. \
                 To keep them, give one signer for each cosigner. Otherwise make {key_file} from them with `interlock key-file join`"
            ));
            &key_file
        }
        KeyPlace::Store(Store { table, remarks }) => {
            let whole = args.split.then(|| "the key is not split: it cannot leave its key store".to_owned());
            remarks.iter().cloned().chain(whole).for_each(remark);
            return Some((format!("\n[key.store]\n{table}"), false));
        }
        KeyPlace::Elsewhere => {
            out.push(format!(
                "chain {id} is not in signer.toml: `setup` cannot convert the key store of the old signer. For Vault, or \
                 a backup of the key as a file, add a [[key]] section by docs/operating/key-stores.md; otherwise keep the old signer"
            ));
            return None;
        }
    };
    if !args.split {
        remark(format!("copy {whole_key:?} to /etc/interlock/{key_file} on each signer, with mode 0600"));
        return Some((format!("key_file = {}\n", quoted(&key_file)), false));
    }
    let (threshold, whole_key) = (count / 2 + 1, word(whole_key));
    let names = all.iter().map(|signer| &*signer.name).collect::<Vec<_>>().join(" --signer ");
    remark(format!(
        "do not copy the whole key to a signer. Split it, and copy each {shares}/SIGNER/share.json {to_own_signer}:\n    \
         interlock key-file split --key-file {whole_key} --threshold {threshold} --signer {names} --out {shares}"
    ));
    Some((config_files::share(&share_file, threshold), true))
}
