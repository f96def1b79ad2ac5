//! `interlock setup --like`: writes the directory of one machine of an existing cluster, and revokes lost machines.
//!
//! Everything is checked before the first change. It reads and writes no validator key and no share: its script
//! copies them from the operator to the machine.

use super::args::{GuardArg, SetupArgs, SignerArg};
use super::config_files::CHAIN_DIR;
use super::like::{self, Files, NewSigner, sections, text};
use super::present::Present;
use super::{argument, create_directory, identity, make_directory};
use crate::apply::{chain_files, file as keys_file};
use crate::error::CliError;
use crate::input_file::wrong;
use crate::new_files::{NewFile, create_all, replace_all};
use crate::operator::operator_config;
use crate::output;
use crate::pki::{self, PkiError, file_stem, read_file};
use interlock_client::TlsFiles;
use interlock_command::config::location::ConfigKind;
use interlock_core::text::word;
use interlock_node::RevocationCheck;
use interlock_proto::{Identity, Role};
use interlock_tls::{certificates_in, host_and_port};
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::process::{Command, Stdio};
use toml::Table;

/// Prints the name and the text of each configuration in the working directory.
const PRINT_SETTINGS: &str = r#"for f in node.toml signer.toml */*.toml; do
    [ ! -f "$f" ] || { printf '%s\0' "$f" && cat "$f" && printf '\0'; } || exit; done"#;

/// The directory of the machine, before anything is written.
#[derive(Default)]
pub(super) struct Plan {
    pub(super) files: BTreeMap<String, String>,
    /// The owners of its new certificates.
    owners: Vec<Identity>,
    /// The variables of `install.sh`, each a list of words.
    pub(super) variables: BTreeMap<&'static str, Vec<String>>,
}

pub(crate) async fn run(args: &SetupArgs, like: &str) -> Result<(), CliError> {
    let one = &args.one;
    super::require_new(&args.dir)?;
    let present = match &one.backup {
        Some(backup) => Present::of_backup(backup)?,
        None => Present::of_cluster(&one.operator()).await?,
    };
    let (_, operator) = operator_config(&one.operator())?;
    let operator_file = ConfigKind::Operator.path(one.config.as_deref())?;
    let ca = one.authority.join("ca.pem");
    let authorities = |path: &Path| certificates_in(read_file(path).ok()?.as_bytes()).ok();
    pki::read_authority(&one.authority)?;
    if authorities(&ca) != authorities(&operator.tls.ca) {
        return Err(wrong(&ca, &"it has other CAs than your operator.toml trusts: correct --authority"));
    }
    let tls = TlsFiles { ca: ca.clone(), ..operator.tls.clone() };
    if interlock_node::check_revocations(&present.roster, &tls)? == RevocationCheck::Unknown {
        output::note(&RevocationCheck::Unknown.to_string());
    }
    let issued = pki::issued(&one.authority)?;
    let highest_id =
        issued.iter().filter_map(|(owner, ..)| owner.node_id()).fold(present.highest_id, u64::max);
    let mut plan = plan(args, &present, &read_settings(like)?, highest_id + 1)?;
    let serials = to_revoke(&one.lost, &present, &issued, &plan.owners)?;
    let local = [("ca", Some(&*ca)), ("operator", Some(&*operator_file)), ("backup", one.backup.as_deref())];
    plan.files.insert("install".to_owned(), plan.script(&local)?);

    pki::revoke_serials(&one.authority, &serials)?;
    let bundle = read_file(&ca)?;
    let own = NewFile { path: operator.tls.ca.clone(), mode: 0o644, text: &bundle };
    replace_all(interlock_disk::directory_of(&own.path.clone()), &[own]).map_err(PkiError::from)?;
    create_directory(&args.dir, |draft| {
        make_directory(&draft.join(CHAIN_DIR))?;
        for (name, text) in plan.files.iter().chain([(&"ca.pem".to_owned(), &bundle)]) {
            let file = NewFile { path: draft.join(name), mode: 0o644, text };
            create_all(interlock_disk::directory_of(&draft.join(name)), &[file]).map_err(PkiError::from)?;
        }
        plan.owners.iter().try_for_each(|owner| pki::issue_to(&one.authority, owner, args.valid_days, draft))
    })?;
    let (directory, files) = (word(args.dir.display()), plan.variables["files"].join(" "));
    output::note(&format!(
        "revoked {} certificate(s), and created {directory} with the settings of {like}. Check the addresses of its validator nodes.\n\
         The machine also needs these files: {}\nnext: sh {directory}/install FILE...",
        serials.len(),
        if files.is_empty() { "none" } else { &files }
    ));
    let view =
        serde_json::json!({ "directory": args.dir, "revoked": serials, "needs": plan.variables["files"] });
    output::show(args.output, &view, |_| String::new())
}

/// Reads the configurations in a directory, or in `/etc/interlock` of `USER@HOST`.
fn read_settings(like: &str) -> Result<Files, CliError> {
    let failed = |problem: &dyn std::fmt::Display| wrong(Path::new(like), problem);
    let is_remote = like.contains('@') && !like.contains('/') && !like.starts_with('-');
    let mut command = Command::new(if is_remote { "ssh" } else { "sh" });
    match is_remote {
        true => command.args([like, "cd /etc/interlock &&", PRINT_SETTINGS]),
        false => command.args(["-c", PRINT_SETTINGS]).current_dir(like),
    };
    let printed = command.stderr(Stdio::inherit()).output().map_err(|error| failed(&error))?;
    if !printed.status.success() {
        return Err(failed(
            &"cannot read its settings: give root@HOST of a machine that runs, or a directory",
        ));
    }
    let printed = String::from_utf8_lossy(&printed.stdout);
    let parts: Vec<&str> = printed.split('\0').collect();
    let mut files = Files::new();
    // `apply` writes its files again from the keys file, where each signer has its own section.
    for part in parts.chunks_exact(2).filter(|part| !part[1].starts_with(chain_files::HEADER)) {
        let table = part[1].parse().map_err(|_| failed(&format!("{:?} is not valid TOML", part[0])))?;
        files.insert(part[0].to_owned(), table);
    }
    let chain_dir =
        Path::new(files.get("signer.toml").map_or("", |signer| text(signer, "chain_dir"))).to_owned();
    files.retain(|name, _| {
        !name.contains('/') || Path::new(name).parent() == chain_dir.file_name().map(Path::new)
    });
    Ok(files)
}

/// The certificates of the lost machines. One name never belongs to two machines, and no machine that works is revoked.
pub(super) fn to_revoke(
    lost: &[String],
    present: &Present,
    issued: &[(Identity, String, bool)],
    new: &[Identity],
) -> Result<BTreeSet<String>, CliError> {
    let of_machines = || issued.iter().filter(|(owner, ..)| owner.role != Role::Operator);
    for name in lost {
        if present.running.contains(name) {
            return Err(argument("--lost", &format!("{name} still answers: stop it, or correct the name")));
        } else if !of_machines().any(|(owner, ..)| owner.name == *name) {
            return Err(argument("--lost", &format!("the CA has no certificate of {name:?}: correct it")));
        }
    }
    let valid = of_machines().filter(|(.., is_revoked)| !is_revoked);
    let (gone, staying): (Vec<_>, Vec<_>) = valid.partition(|(owner, ..)| lost.contains(&owner.name));
    match staying.iter().find(|(owner, ..)| new.contains(owner)) {
        Some((owner, ..)) => {
            Err(argument("--lost", &format!("{owner} has a valid certificate: add {}", owner.name)))
        }
        None => Ok(gone.into_iter().map(|(_, serial, _)| serial.clone()).collect()),
    }
}

pub(super) fn plan(
    args: &SetupArgs,
    present: &Present,
    like: &Files,
    next_id: u64,
) -> Result<Plan, CliError> {
    let (guard, signer) = match (&args.machines[..], &args.guards[..], &args.signers[..]) {
        ([machine @ SignerArg { host: Some(host), region, .. }], [], []) => {
            // The others find a restored cluster at the ID and the address that they know.
            let old = present
                .members()
                .find(|old| present.cluster.is_none() && host_of(&old.client_address) == *host);
            let id = old.map_or(next_id, |old| old.id);
            (Some(GuardArg { id, host: host.clone(), region: region.clone() }), Some(machine))
        }
        ([], [guard], []) => (Some(guard.clone()), None),
        ([], [], [signer @ SignerArg { host: Some(_), .. }]) if present.cluster.is_some() => {
            (None, Some(signer))
        }
        _ => {
            return Err(argument(
                "--like",
                "add one --machine or --guard; without --backup, or --signer NAME=HOST",
            ));
        }
    };
    let mut plan = Plan::default();
    for name in
        ["data_dir", "join", "files", "shares", "split_keys", "cosigners", "old_address", "new_address"]
    {
        plan.set(name, []);
    }
    plan.set("host", guard.iter().map(|it| it.host.clone()).chain(signer.map(|it| it.host().into())).take(1));
    let stays = |id: &u64| present.cluster.is_some() && !args.one.lost.contains(&id.to_string());
    let members = present.members().filter(|member| stays(&member.id));
    let mut guards: Vec<(u64, String)> =
        members.map(|member| (member.id, member.client_address.clone())).collect();
    plan.set("guards", guards.iter().map(|(_, address)| host_of(address)));
    let settings = |name| like.get(name).ok_or_else(|| argument("--like", &format!("it has no {name}")));
    if let Some(guard) = &guard {
        guards.push((guard.id, plan.add_guard(guard, args, present, settings("node.toml")?)?));
    }
    if let Some(signer) = signer {
        let section =
            |(id, address): (u64, String)| toml::toml! { id = (id.cast_signed()) address = address };
        let guards: Vec<Table> = guards.into_iter().map(section).collect();
        let viewer = identity(&signer.name, Role::Viewer)?;
        let mut config = like::moved(&Table::new(), &file_stem(&viewer), signer.host(), None);
        config.insert("guard".to_owned(), guards.clone().into());
        plan.add("operator.toml", viewer, &config);
        let mut config = settings("signer.toml")?.clone();
        config.insert("guard".to_owned(), guards.into());
        plan.add_signer(signer, args, present, &config, like)?;
    }
    Ok(plan)
}

fn host_of(address: &str) -> String {
    address
        .rsplit_once(':')
        .filter(|_| host_and_port(address).is_some())
        .map_or(address, |(host, _)| host)
        .into()
}

impl Plan {
    fn set(&mut self, variable: &'static str, words: impl IntoIterator<Item = String>) {
        self.variables.insert(variable, words.into_iter().collect());
    }

    fn add(&mut self, name: &str, owner: Identity, config: &Table) {
        self.owners.push(owner);
        self.add_file(name.to_owned(), config.to_string(), config);
    }

    fn add_file(&mut self, name: String, text: String, config: &Table) {
        for path in like::named_files("", &config.clone().into()) {
            if path.starts_with('$') {
                output::note(&format!("give the service on the new machine its credential {path:?} first"));
            } else if !self.variables["files"].contains(&on_machine(&path)) {
                self.variables.entry("files").or_default().push(on_machine(&path));
            }
        }
        self.files.insert(name, text);
    }

    /// Returns the client address of the node.
    fn add_guard(
        &mut self,
        own: &GuardArg,
        args: &SetupArgs,
        present: &Present,
        like: &Table,
    ) -> Result<String, CliError> {
        let GuardArg { id, host, region } = own;
        if *id <= present.highest_id {
            return Err(argument("--guard", &format!("use an ID above {}", present.highest_id)));
        }
        let mut config = like::moved(like, &format!("node-{id}"), host, region.as_ref());
        config.retain(|name, _| !["cluster_id", "member", "peer_override", "raise_rules_to"].contains(&name));
        config.insert("node_id".to_owned(), id.cast_signed().into());
        let [peers, clients] =
            ["listen.peers", "listen.clients"].map(|name| like::address(&config, name, host));
        if let Some(cluster) = present.cluster {
            config.insert("cluster_id".to_owned(), cluster.to_string().into());
            let old = present.members().find(|member| args.one.lost.contains(&member.id.to_string()));
            let change = old.map_or_else(|| "add".to_owned(), |old| format!("replace {}", old.id));
            let join = format!("{change} {id} --peer-address {peers} --client-address {clients}");
            self.set("join", join.split(' ').map(str::to_owned));
        } else {
            let member =
                toml::toml! { id = (id.cast_signed()) peer_address = peers client_address = (&*clients) };
            config.insert("member".to_owned(), vec![member].into());
        }
        self.set("data_dir", [on_machine(text(&config, "data_dir"))]);
        self.add("node.toml", identity(&id.to_string(), Role::Node)?, &config);
        Ok(clients)
    }

    fn add_signer(
        &mut self,
        own: &SignerArg,
        args: &SetupArgs,
        present: &Present,
        config: &Table,
        like: &Files,
    ) -> Result<(), CliError> {
        let failed = |problem: String| argument("--like", &problem);
        let keys: Vec<_> = present.keys.iter().filter(|key| key.signers.contains(&own.name)).collect();
        if keys.is_empty() && !config.contains_key("ethereum") {
            return Err(failed(format!(
                "no key has the signer {}: register it with `interlock key signers`",
                own.name
            )));
        }
        let mut applied = BTreeMap::new();
        if let Some(path) = &args.one.keys_file {
            applied =
                chain_files::render(&keys_file::read(path)?, &own.name).map_err(|it| wrong(path, &it))?;
        }
        let certificate =
            Path::new(text(config, "tls.cert")).file_stem().unwrap_or_default().to_string_lossy();
        let signer = NewSigner {
            own,
            like: certificate.strip_prefix("signer-").unwrap_or(&certificate),
            cosigners: &args.one.cosigners,
            nodes: &args.nodes,
        };
        let mut shares = BTreeMap::new();
        for key in &keys {
            let text = match applied.remove(&key.name) {
                Some(text) => text,
                None => signer.chain_file(&key.name, like).map_err(failed)?.to_string(),
            };
            let file: Table = text.parse().map_err(CliError::answer)?;
            shares.extend(
                like::share_file(&file, key).map_err(failed)?.map(|it| (on_machine(&it), key.name.clone())),
            );
            self.add_file(format!("{CHAIN_DIR}/{}.toml", key.name), text, &file);
        }
        let owner = identity(&own.name, Role::Signer)?;
        let mut new = like::moved(config, &file_stem(&owner), own.host(), own.region.as_ref());
        signer.complete(&mut new, &keys, !shares.is_empty()).map_err(failed)?;
        if !shares.is_empty() && present.cluster.is_some() && args.one.lost.contains(&own.name) {
            let address = like::address(&new, "listen.cosigners", own.host());
            match sections(config, "cosigner")
                .find(|it| text(it, "name") == own.name)
                .map(|it| text(it, "address"))
            {
                Some(old) if old == address => {}
                Some(old) => self.set("old_address", [old.to_owned()]),
                None => output::note(&format!(
                    "check that each other signer has the [[cosigner]] address {address}"
                )),
            }
            self.set("new_address", [address]);
        }
        self.set("cosigners", sections(&new, "cosigner").map(|it| host_of(text(it, "address"))));
        self.set("shares", shares.keys().cloned());
        self.set("split_keys", shares.into_values());
        self.add("signer.toml", owner, &new);
        Ok(())
    }

    /// Other machines chose most variables, and shells read them. So they must be plain words.
    pub(super) fn script(&self, local_paths: &[(&str, Option<&Path>)]) -> Result<String, CliError> {
        let mut script = "#!/bin/sh\n".to_owned();
        let is_plain =
            |word: &&String| word.bytes().all(|it| it.is_ascii_alphanumeric() || b"-_./:[]".contains(&it));
        for (name, words) in &self.variables {
            if let Some(odd) = words.iter().find(|word| !is_plain(word)) {
                return Err(argument(
                    "--like",
                    &format!("{odd:?}: use only letters, digits and - _ . / : in it"),
                ));
            }
            script += &format!("{name}='{}'\n", words.join(" "));
        }
        for (name, path) in local_paths {
            let path = path.and_then(|path| std::path::absolute(path).ok());
            script += &format!("{name}={}\n", path.map_or_else(String::new, |path| word(path.display())));
        }
        Ok(script + include_str!("install.sh"))
    }
}

fn on_machine(path: &str) -> String {
    Path::new("/etc/interlock").join(path).display().to_string()
}
