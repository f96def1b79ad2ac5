//! Decides the files of one machine of an existing cluster, and which certificates end. Pure.

use super::args::{GuardArg, SetupArgs, SignerArg};
use super::config_files::{CHAIN_DIR, COSIGNER_PORT};
use super::like::{self, Files, sections, text};
use crate::apply::{chain_files, file::WantedKey};
use crate::pki::file_stem;
use interlock_client::KeyState;
use interlock_core::text::word;
use interlock_core::{ClusterId, Protocol};
use interlock_node::RosterMember;
use interlock_proto::{Identity, Role, v1};
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use toml::{Table, toml};

/// What the guard cluster, the CA and the operator know.
pub(super) struct Present {
    /// `None`: the cluster is down, and a restore gives it a new ID.
    pub(super) cluster: Option<ClusterId>,
    pub(super) members: Vec<RosterMember>,
    pub(super) keys: Vec<v1::Key>,
    /// The IDs of guard nodes and the names of signers that answer.
    pub(super) running: BTreeSet<String>,
    /// The owner of each certificate, and its serial number unless it is revoked.
    pub(super) issued: Vec<(Identity, Option<String>)>,
    /// The keys file.
    pub(super) wanted: Option<Vec<WantedKey>>,
    pub(super) like: Files,
}

#[derive(Default)]
pub(super) struct Plan {
    pub(super) files: BTreeMap<String, String>,
    /// The owners of the new certificates.
    pub(super) owners: Vec<Identity>,
    /// Serial numbers.
    pub(super) revoked: BTreeSet<String>,
    /// The paths of the keys, shares and tokens that the operator must give to the machine.
    pub(super) needs: BTreeSet<String>,
    pub(super) notes: Vec<String>,
    /// The variables of `install.sh`, each a list of words.
    variables: BTreeMap<&'static str, String>,
}

impl Plan {
    /// `local` are more variables: paths on the operator's machine.
    pub(super) fn new(
        args: &SetupArgs,
        now: &Present,
        local: &[(&str, Option<&Path>)],
    ) -> Result<Self, String> {
        let mut plan = Self::default();
        if now.cluster.is_some() && now.members.is_empty() {
            return Err(
                "the leader runs an older release, which does not name its members: upgrade it".into()
            );
        }
        let stays =
            |old: &&RosterMember| now.cluster.is_some() && !args.one.lost.contains(&old.id.to_string());
        let mut guards: Vec<_> =
            now.members.iter().filter(stays).map(|it| (it.id, it.client_address.clone())).collect();
        plan.set("guards", guards.iter().map(|(_, address)| host_of(address)));
        let next_id =
            now.issued.iter().filter_map(|(owner, _)| owner.node_id()).max().unwrap_or_default() + 1;
        match (&args.machines[..], &args.guards[..], &args.signers[..]) {
            ([own], [], []) => {
                // The others find a restored cluster at an ID and an address that they know.
                let old = now.members.iter().find(|old| host_of(&old.client_address) == own.host());
                let id = old.filter(|_| now.cluster.is_none()).map_or(next_id, |old| old.id);
                let guard = GuardArg { id, host: own.host().into(), region: own.region.clone() };
                guards.push((id, plan.add_guard(&guard, args, now)?));
                plan.add_signer(own, args, now, guards)?;
            }
            ([], [own], []) if own.id < next_id && now.cluster.is_some() => {
                return Err(format!("the ID {} was used before: give --guard {next_id}=HOST", own.id));
            }
            ([], [own], []) => drop(plan.add_guard(own, args, now)?),
            ([], [], [own]) if own.host.is_some() && now.cluster.is_some() => {
                plan.add_signer(own, args, now, guards)?
            }
            _ => return Err("add one --machine, --guard or, without --backup, --signer NAME=HOST".into()),
        }
        plan.revoke(&args.one.lost, now)?;
        plan.set("files", plan.needs.clone());
        plan.add_script(local)?;
        Ok(plan)
    }

    /// One name never belongs to two machines, and no machine that works is revoked.
    fn revoke(&mut self, lost: &[String], now: &Present) -> Result<(), String> {
        let of_machines = || now.issued.iter().filter(|(owner, _)| owner.role != Role::Operator);
        for name in lost {
            if now.running.contains(name) {
                return Err(format!("{name} still answers: stop it, or correct --lost"));
            } else if !of_machines().any(|(owner, _)| owner.name == *name) {
                return Err(format!("the CA has no certificate of {name:?}: correct --lost"));
            }
        }
        for (owner, serial) in of_machines() {
            if lost.contains(&owner.name) {
                self.revoked.extend(serial.clone());
            } else if serial.is_some() && self.owners.contains(owner) {
                return Err(format!("{owner} has a valid certificate: add {} to --lost", owner.name));
            }
        }
        Ok(())
    }

    /// Returns the client address of the node.
    fn add_guard(&mut self, own: &GuardArg, args: &SetupArgs, now: &Present) -> Result<String, String> {
        let GuardArg { id, host, region } = own;
        let mut config = now.like.get("node.toml").ok_or("it has no node.toml")?.clone();
        self.adopt(&mut config, Role::Node, &id.to_string(), host, region.as_ref())?;
        config.retain(|name, _| !["cluster_id", "member", "peer_override", "raise_rules_to"].contains(&name));
        config.insert("node_id".to_owned(), id.cast_signed().into());
        let peers = like::address(&config, "listen.peers", host);
        let clients = like::address(&config, "listen.clients", host);
        if let Some(cluster) = now.cluster {
            config.insert("cluster_id".to_owned(), cluster.to_string().into());
            let old = now.members.iter().find(|old| args.one.lost.contains(&old.id.to_string()));
            let change = old.map_or_else(|| "add".to_owned(), |old| format!("replace {}", old.id));
            self.variables
                .insert("join", format!("{change} {id} --peer-address {peers} --client-address {clients}"));
        } else {
            let member = toml! { id = (id.cast_signed()) peer_address = peers client_address = (&*clients) };
            config.insert("member".to_owned(), vec![member].into());
        }
        self.set("data_dir", [on_machine(text(&config, "data_dir"))]);
        self.add_file("node.toml", config.to_string(), config);
        Ok(clients)
    }

    fn add_signer(
        &mut self,
        own: &SignerArg,
        args: &SetupArgs,
        now: &Present,
        guards: Vec<(u64, String)>,
    ) -> Result<(), String> {
        let name = &own.name;
        let section = |(id, address): (u64, String)| toml! { id = (id.cast_signed()) address = address };
        let mut viewer = toml! { guard = (guards.into_iter().map(section).collect::<Vec<_>>()) };
        let mut config = now.like.get("signer.toml").ok_or("it has no signer.toml")?.clone();
        let certificate = text(&config, "tls.cert").rsplit('/').next().unwrap_or_default();
        let model = certificate.trim_start_matches("signer-").trim_end_matches(".pem").to_owned();
        config.extend(viewer.clone());
        config.extend(toml! { chain_dir = CHAIN_DIR });
        config.remove("key");
        self.adopt(&mut viewer, Role::Viewer, name, own.host(), None)?;
        self.adopt(&mut config, Role::Signer, name, own.host(), own.region.as_ref())?;
        let is_used =
            |key: &&v1::Key| key.signers.contains(name) && KeyState::from(*key) != KeyState::Retired;
        let mut keys: Vec<_> = now.keys.iter().filter(is_used).collect();
        if keys.is_empty() {
            return Err(format!("no key has the signer {name}: register it with `interlock key signers`"));
        }
        // These keys have no section.
        keys.retain(|key| key.lease_ttl_ms.is_none() && key.protocol != Protocol::Ethereum.name());
        let applied = now.wanted.as_ref().map(|wanted| chain_files::render(wanted, name)).transpose()?;
        let (mut shares, mut cosigners) = (BTreeMap::new(), BTreeSet::new());
        for key in keys {
            let content = match applied.as_ref().and_then(|files| files.get(&key.name)) {
                Some(content) => content.clone(),
                None => like::chain_file(key, &now.like, (&model, name), &args.nodes)?.to_string(),
            };
            let file: Table = content.parse().map_err(|_| "a chain file is not TOML")?;
            if let Some(share) = like::share_file(&file, key)? {
                shares.insert(on_machine(share), &key.name);
                cosigners.extend(key.signers.iter().filter(|other| *other != name));
            }
            self.add_file(&format!("{CHAIN_DIR}/{}.toml", key.name), content, file);
        }
        self.set("shares", shares.keys());
        self.set("split_keys", shares.values());
        self.set_cosigners(&mut config, own, args, &cosigners)?;
        self.add_file("operator.toml", viewer.to_string(), viewer);
        self.add_file("signer.toml", config.to_string(), config);
        Ok(())
    }

    fn set_cosigners(
        &mut self,
        config: &mut Table,
        own: &SignerArg,
        args: &SetupArgs,
        names: &BTreeSet<&String>,
    ) -> Result<(), String> {
        let listed =
            sections(config, "cosigner").map(|it| (text(it, "name").into(), text(it, "address").into()));
        let given =
            args.one.cosigners.iter().map(|it| (it.name.clone(), format!("{}:{COSIGNER_PORT}", it.host())));
        let known: BTreeMap<String, String> = listed.chain(given).collect();
        let mut all = Vec::new();
        for name in names {
            let address =
                known.get(*name).ok_or(format!("an address is unknown: give --cosigner {name}=HOST"))?;
            all.push(toml! { name = (name.as_str()) address = (address.as_str()) });
        }
        self.set("cosigners", all.iter().map(|it| host_of(text(it, "address"))));
        let address = like::address(config, "listen.cosigners", own.host());
        if all.is_empty() {
            config.get_mut("listen").and_then(|listen| listen.as_table_mut()?.remove("cosigners"));
        } else if !known.contains_key(&own.name) {
            self.notes.push(format!("each other signer needs the [[cosigner]] address {address}"));
        } else if known[&own.name] != address
            && args.one.backup.is_none()
            && args.one.lost.contains(&own.name)
        {
            self.set("old_address", [&known[&own.name]]);
            self.set("new_address", [address]);
        }
        config.insert("cosigner".to_owned(), all.into());
        Ok(())
    }

    /// Gives a configuration to its new owner.
    fn adopt(
        &mut self,
        config: &mut Table,
        role: Role,
        name: &str,
        host: &str,
        region: Option<&String>,
    ) -> Result<(), String> {
        let owner = Identity::new(name, role).map_err(|error| error.to_string())?;
        like::move_to(config, &file_stem(&owner), host, region);
        self.owners.push(owner);
        self.set("host", [host]);
        Ok(())
    }

    fn add_file(&mut self, name: &str, content: String, parsed: Table) {
        for path in like::named_files("", &parsed.into()) {
            match path.starts_with('$') {
                true => self.notes.push(format!("first give the new service its credential {path:?}")),
                false => drop(self.needs.insert(on_machine(&path))),
            }
        }
        self.files.insert(name.to_owned(), content);
    }

    /// A space would split a word, so it becomes a character that [`Self::add_script`] refuses.
    fn set(&mut self, variable: &'static str, words: impl IntoIterator<Item = impl AsRef<str>>) {
        let words: Vec<String> = words.into_iter().map(|word| word.as_ref().replace(' ', "\\ ")).collect();
        self.variables.insert(variable, words.join(" "));
    }

    /// Other machines chose most variables, and shells read them. So they must be plain words.
    fn add_script(&mut self, local: &[(&str, Option<&Path>)]) -> Result<(), String> {
        let mut script =
            "#!/bin/sh\ndata_dir= join= shares= split_keys= cosigners= old_address=\n".to_owned();
        for (name, words) in &self.variables {
            if !words.bytes().all(|byte| byte.is_ascii_alphanumeric() || b" -_./:[]".contains(&byte)) {
                return Err(format!("{words:?}: use only letters, digits and - _ . / in paths and hosts"));
            }
            script += &format!("{name}='{words}'\n");
        }
        for (name, path) in local {
            let path = path.and_then(|path| std::path::absolute(path).ok());
            script += &format!("{name}={}\n", path.map_or_else(String::new, |path| word(path.display())));
        }
        self.files.insert("install".to_owned(), script + include_str!("install.sh"));
        Ok(())
    }
}

fn host_of(address: &str) -> &str {
    address.rsplit_once(':').map_or(address, |(host, _)| host)
}

fn on_machine(path: &str) -> String {
    Path::new("/etc/interlock").join(path).display().to_string()
}
