//! Decides the files of one machine of an existing cluster, and which certificates end. Pure.

use super::args::{GuardArg, SetupArgs, SignerArg};
use super::like::{self, Files, sections, text};
use crate::base::toml_file::TomlFile;
use crate::commands::pki::file_stem;
use crate::fleet::script::{Script, Task, on_machine};
use crate::fleet::setup::config_files::COSIGNER_PORT;
use crate::operator::hosts::CHAIN_DIR;
use crate::operator::keys_file::{WantedKey, chain_files};
use interlock_client::KeyState;
use interlock_core::{ClusterId, Protocol};
use interlock_node::RosterMember;
use interlock_proto::{Identity, Role, v1};
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use toml::{Table, toml};

/// What the guard cluster, the CA and the operator know.
pub(super) struct Present<'a> {
    pub(super) args: &'a SetupArgs,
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
    /// Variables of the script: paths on the operator's machine.
    pub(super) local: Vec<(&'static str, Option<&'a Path>)>,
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
    script: Script,
}

impl Present<'_> {
    /// Whether the keys file gives this signer a key that is not added yet.
    fn awaits_key(&self, signer: &String) -> bool {
        let mut own = self.wanted.iter().flatten().filter(|key| key.section.signers.contains(signer));
        own.any(|key| self.keys.iter().all(|added| added.name != key.section.name))
    }

    fn is_lost(&self, name: &impl ToString) -> bool {
        self.args.one.lost.contains(&name.to_string())
    }
}

impl Plan {
    fn empty() -> Self {
        let mut plan = Self::default();
        for optional in [
            "guards",
            "data_dir",
            "join",
            "shares",
            "split_keys",
            "cosigners",
            "old_address",
            "new_address",
            "has_keys",
        ] {
            plan.set(optional, [""]);
        }
        plan
    }

    pub(super) fn new(now: &Present<'_>) -> Result<Self, String> {
        let mut plan = Self::empty();
        let (args, runs) = (now.args, now.cluster.is_some());
        let staying = now.members.iter().filter(|old| runs && !now.is_lost(&old.id));
        let mut guards: Vec<_> = staying.map(|it| guard_section(it.id, &it.client_address)).collect();
        plan.set("guards", guards.iter().map(|it| host_of(text(it, "address"))));
        let next_id = now.issued.iter().filter_map(|(owner, _)| owner.node_id()).fold(0, u64::max) + 1;
        match (&args.machines[..], &args.guards[..], &args.signers[..]) {
            ([own], [], []) => {
                // The others find a restored cluster at an ID and an address that they know.
                let old = now.members.iter().find(|old| host_of(&old.client_address) == own.host());
                let id = old.filter(|_| !runs).map_or(next_id, |old| old.id);
                let guard = GuardArg { id, host: own.host().into(), region: own.region.clone() };
                guards.push(plan.add_guard(&guard, now)?);
                plan.add_signer(own, now, guards)?;
            }
            ([], [own], []) if runs && own.id < next_id => {
                return Err(format!("the ID {} was used before: give --guard {next_id}=HOST", own.id));
            }
            ([], [own], []) => drop(plan.add_guard(own, now)?),
            ([], [], [own]) if runs && own.host.is_some() => plan.add_signer(own, now, guards)?,
            _ => return Err("add one --machine, --guard or, without --backup, --signer NAME=HOST".into()),
        }
        plan.revoke(now)?;
        plan.with_script(now)
    }

    /// A guard node of a restored cluster. The first one gets its data from the restore, and the others join it.
    pub(super) fn restored_guard(
        now: &Present<'_>,
        host: &str,
        config: TomlFile,
        member: &RosterMember,
        is_first: bool,
    ) -> Result<Self, String> {
        let mut plan = Self::empty();
        plan.owners
            .push(Identity::new(&member.id.to_string(), Role::Node).map_err(|error| error.to_string())?);
        plan.set("host", [host]);
        plan.add_node_file(config, member, now.cluster, (!is_first).then_some("add"));
        plan.with_script(now)
    }

    /// A signer of a restored cluster. The restore itself gives its address to the other signers.
    pub(super) fn restored_signer(
        now: &Present<'_>,
        own: &SignerArg,
        guards: Vec<Table>,
    ) -> Result<Self, String> {
        let mut plan = Self::empty();
        plan.add_signer(own, now, guards)?;
        plan.set("old_address", [""]);
        plan.with_script(now)
    }

    fn with_script(mut self, now: &Present<'_>) -> Result<Self, String> {
        self.set("files", self.needs.clone());
        self.script.set_words("owners", self.owners.iter().map(file_stem));
        now.local.iter().for_each(|(name, path)| self.script.set_path(name, *path));
        let script = self.script.render(Task::Machine).map_err(|error| error.to_string())?;
        self.files.insert("install".to_owned(), script);
        Ok(self)
    }

    /// One name never belongs to two machines, and no machine that works is revoked.
    fn revoke(&mut self, now: &Present<'_>) -> Result<(), String> {
        let of_machines = || now.issued.iter().filter(|(owner, _)| owner.role != Role::Operator);
        for name in &now.args.one.lost {
            if now.running.contains(name) {
                return Err(format!("{name} still answers: stop it, or correct --lost"));
            } else if !of_machines().any(|(owner, _)| owner.name == *name) {
                return Err(format!("the CA has no certificate of {name:?}: correct --lost"));
            }
        }
        for (owner, serial) in of_machines() {
            if now.is_lost(&owner.name) {
                self.revoked.extend(serial.clone());
            } else if serial.is_some() && self.owners.contains(owner) {
                return Err(format!("{owner} has a valid certificate: add {} to --lost", owner.name));
            }
        }
        Ok(())
    }

    /// Returns the `[[guard]]` section of the node.
    fn add_guard(&mut self, own: &GuardArg, now: &Present<'_>) -> Result<Table, String> {
        let GuardArg { id, host, region } = own;
        let mut config = now.like.get("node.toml").ok_or("it has no node.toml")?.clone();
        let machine = SignerArg { name: id.to_string(), host: Some(host.clone()), region: region.clone() };
        self.adopt(&mut config, Role::Node, &machine)?;
        let member = RosterMember {
            id: *id,
            peer_address: like::address(&config, "listen.peers", host),
            client_address: like::address(&config, "listen.clients", host),
            is_voter: true,
        };
        let old = now.members.iter().find(|old| now.is_lost(&old.id));
        let change = old.map_or_else(|| "add".to_owned(), |old| format!("replace {}", old.id));
        self.add_node_file(config, &member, now.cluster, now.cluster.and(Some(change.as_str())));
        Ok(guard_section(*id, &member.client_address))
    }

    /// `change` begins the `cluster` command with which the node joins. `None`: it is the first node of a restore.
    fn add_node_file(
        &mut self,
        mut config: TomlFile,
        own: &RosterMember,
        cluster: Option<ClusterId>,
        change: Option<&str>,
    ) {
        let (id, peers, clients) = (own.id, own.peer_address.as_str(), own.client_address.as_str());
        config.retain(|name, _| !["cluster_id", "member", "peer_override", "raise_rules_to"].contains(&name));
        config.insert("node_id".to_owned(), id.cast_signed().into());
        config.extend(cluster.map(|cluster| ("cluster_id".to_owned(), cluster.to_string().into())));
        if let Some(change) = change {
            let join = format!("{change} {id} --peer-address {peers} --client-address {clients}");
            self.set("join", join.split(' '));
        } else {
            let member = toml! { id = (id.cast_signed()) peer_address = peers client_address = clients };
            config.insert("member".to_owned(), vec![member].into());
        }
        self.set("data_dir", [on_machine(text(&config, "data_dir"))]);
        self.add_file("node.toml", config.to_string(), &config);
    }

    fn add_signer(&mut self, own: &SignerArg, now: &Present<'_>, guards: Vec<Table>) -> Result<(), String> {
        let name = &own.name;
        let mut viewer = toml! { guard = guards };
        let mut config = now.like.get("signer.toml").ok_or("it has no signer.toml")?.clone();
        let certificate = text(&config, "tls.cert").rsplit('/').next().unwrap_or_default();
        let model = certificate.trim_start_matches("signer-").trim_end_matches(".pem").to_owned();
        config.extend(viewer.clone());
        config.extend(toml! { chain_dir = CHAIN_DIR });
        config.remove("key");
        self.adopt(&mut viewer, Role::Viewer, &SignerArg { region: None, ..own.clone() })?;
        self.adopt(&mut config, Role::Signer, own)?;
        let is_used =
            |key: &&v1::Key| key.signers.contains(name) && KeyState::from(*key) != KeyState::Retired;
        let mut keys: Vec<_> = now.keys.iter().filter(is_used).collect();
        if !keys.is_empty() {
            self.set("has_keys", ["yes"]);
        } else if now.awaits_key(name) {
            self.notes
                .push(format!("{name} starts with its first key: add that with `interlock apply --add`"));
        } else {
            return Err(format!(
                "no key has the signer {name}: register it with `interlock key signers`, or give --keys-file with its new key"
            ));
        }
        // These keys have no section.
        keys.retain(|key| key.lease_ttl_ms.is_none() && key.protocol != Protocol::Ethereum.name());
        let applied = now.wanted.as_ref().map(|wanted| chain_files::render(wanted, name)).transpose()?;
        let (mut shares, mut cosigners) = (BTreeMap::new(), BTreeSet::new());
        for key in keys {
            let content = match applied
                .as_ref()
                .and_then(|files| files.get(&key.name))
                .zip(now.args.one.keys_file.as_ref())
            {
                Some((content, keys_file)) => chain_files::owned_by(keys_file, content),
                None => like::chain_file(key, &now.like, (&model, name), &now.args.nodes)?.to_string(),
            };
            let file: Table = content.parse().map_err(|_| "a chain file is not TOML")?;
            let share = like::share_file(&file, key)?;
            if sections(&file, "key").any(|section| section.contains_key("cosigner")) {
                self.notes.push(format!(
                    "if {name} has a new host, write it into the keys file, and run `sh add-{} --update`",
                    key.name
                ));
            } else if let Some(share) = share {
                shares.insert(on_machine(share), &key.name);
                cosigners.extend(key.signers.iter().filter(|other| *other != name));
            }
            self.add_file(&format!("{CHAIN_DIR}/{}.toml", key.name), content, &file);
        }
        self.set("shares", shares.keys());
        self.set("split_keys", shares.values());
        self.set_cosigners(&mut config, own, now, &cosigners)?;
        self.add_file("operator.toml", viewer.to_string(), &viewer);
        self.add_file("signer.toml", config.to_string(), &config);
        Ok(())
    }

    fn set_cosigners(
        &mut self,
        config: &mut Table,
        own: &SignerArg,
        now: &Present<'_>,
        names: &BTreeSet<&String>,
    ) -> Result<(), String> {
        let listed =
            sections(config, "cosigner").map(|it| (text(it, "name").into(), text(it, "address").into()));
        let given = |it: &SignerArg| (it.name.clone(), format!("{}:{COSIGNER_PORT}", it.host()));
        let known: BTreeMap<String, String> =
            listed.chain(now.args.one.cosigners.iter().map(given)).collect();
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
        } else if known[&own.name] != address && now.cluster.is_some() && now.is_lost(&own.name) {
            self.set("old_address", [&known[&own.name]]);
            self.set("new_address", [address]);
        }
        config.insert("cosigner".to_owned(), all.into());
        Ok(())
    }

    /// Gives a configuration to its new owner.
    fn adopt(&mut self, config: &mut Table, role: Role, on: &SignerArg) -> Result<(), String> {
        let owner = Identity::new(&on.name, role).map_err(|error| error.to_string())?;
        like::move_to(config, &file_stem(&owner), on.host(), on.region.as_ref());
        self.owners.push(owner);
        self.set("host", [on.host()]);
        Ok(())
    }

    fn add_file(&mut self, name: &str, content: String, parsed: &Table) {
        for path in like::named_files("", &parsed.clone().into()) {
            match path.starts_with('$') {
                true => self.notes.push(format!("first give the new service its credential {path:?}")),
                false => drop(self.needs.insert(on_machine(&path))),
            }
        }
        self.files.insert(name.to_owned(), content);
    }

    fn set(&mut self, variable: &'static str, words: impl IntoIterator<Item = impl std::fmt::Display>) {
        self.script.set_words(variable, words);
    }
}

pub(super) fn guard_section(id: u64, address: &str) -> Table {
    toml! { id = (id.cast_signed()) address = address }
}

pub(super) fn host_of(address: &str) -> &str {
    address.rsplit_once(':').map_or(address, |(host, _)| host)
}
