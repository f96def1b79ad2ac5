//! The keys that `load.every_kind` adds: a split key, a Tezos key and a key with an identity lease.
//!
//! The checker cannot read the messages of the last two. So a run judges only what is reported about their health.

use std::path::PathBuf;
use std::process::Command;

use interlock_testkit::files::{guard_sections, tls_section};
use interlock_testkit::json;
use interlock_testkit::process::run_to_end;
use interlock_testkit::tezos::{CHAIN, TZ1};

use super::plan::SIGNER_NAMES;
use super::start::{disk_root, spec};
use super::{PlacedValidator, Station, World};
use crate::error::ChaosError;
use crate::load::{BAKER_ADDRESS, Baker, SelfSigningNode, Validator};

pub(crate) const TEZOS_KEY: &str = "baker";
pub(crate) const IDENTITY_KEY: &str = "identity";
/// They run on the hosts of the first two signers. These signers also have the Tezos key.
pub(crate) const AGENTS: [&str; 2] = ["alpha-agent", "beta-agent"];
/// The first signers each have a share of the first key. Two of them sign together.
pub(crate) const SHARES: usize = 3;
const COSIGNER_PORT: u16 = 7405;
/// Short enough for a failover within the promised time, and long enough for a busy machine.
const LEASE_TTL_MS: &str = "12000";

/// Splits the first key, adds the other two, and starts their validators and the agents. Call it before the signers
/// are configured.
pub(super) fn start(world: &mut World) -> Result<(), ChaosError> {
    let key_file = world.files.write_private("whole-key.json", &world.keys[0].file())?;
    let mut split = Command::new(&world.files.program);
    split.args(["key-file", "split", "--threshold", "2", "--key-file"]).arg(key_file);
    split.arg("--out").arg(world.files.home.join("shares"));
    run_to_end(split.args(SIGNER_NAMES[..SHARES].iter().flat_map(|name| ["--signer", name])))?;
    let [_, _, public_key, _] = TZ1;
    let tezos = ["--protocol", "tezos", "--chain-id", CHAIN.0, "--public-key", public_key];
    let tezos = add_key(world, TEZOS_KEY, &SIGNER_NAMES[..AGENTS.len()], &tezos)?;
    let generic = ["--protocol", "generic", "--chain-id", "chaos", "--public-key", "0303"];
    let identity =
        add_key(world, IDENTITY_KEY, &AGENTS, &[&generic[..], &["--lease-ttl", LEASE_TTL_MS]].concat())?;
    world.unchecked_keys.extend([tezos, identity]);
    for (signer, name) in AGENTS.into_iter().enumerate() {
        let host = world.lab.host(SIGNER_NAMES[signer])?;
        let alive_file = world.files.home.join(format!("{name}-validator-runs"));
        let baker = Validator::start(host, Baker { chain: world.chains[0].clone() })?;
        let node = Validator::start(host, SelfSigningNode { alive_file: alive_file.clone() })?;
        world.validators.extend([baker, node].map(|validator| PlacedValidator { signer, validator }));
        let agent = agent(world, signer, &alive_file)?;
        agent.start(&world.lab)?;
        world.agents.push(agent);
    }
    Ok(())
}

/// Returns the key ID.
pub(super) fn add_key(
    world: &World,
    name: &str,
    signers: &[&str],
    options: &[&str],
) -> Result<String, ChaosError> {
    let mut arguments = [&["key", "add", "--yes", "--never-signed", "--name", name], options].concat();
    arguments.extend(signers.iter().flat_map(|signer| ["--signer", signer]));
    world.insist("a leader that takes keys", &arguments)?;
    let shown = world.operate_json(&["key", "show", name])?;
    Ok(json::text(&shown, "/key_id")?.to_owned())
}

/// An agent that is not started yet. Its `check` hook fails while the validators of its host are killed.
fn agent(world: &mut World, index: usize, alive_file: &std::path::Path) -> Result<Station, ChaosError> {
    let name = AGENTS[index];
    let (root, disk) = disk_root(world, name)?;
    let status = world.operate_json(&["cluster", "status"])?;
    let cluster_id = json::text(&status, "/cluster_id")?;
    world.files.certificate("signer", name)?;
    let tls = tls_section(&world.files.home, &format!("signer-{name}"));
    let guards = guard_sections(world.files.listed_guards());
    let text = format!(
        "key = {IDENTITY_KEY:?}\ncluster_id = {cluster_id:?}\nstate_dir = {root:?}\nmode = \"run\"\n\
         [lease]\nttl_ms = {LEASE_TTL_MS}\n{tls}{guards}\
         [process]\ncommand = [\"sleep\", \"infinity\"]\nstop_ms = 500\n\
         [hooks]\nunhealthy_after_ms = 8000\n[hooks.check]\ncommand = [\"test\", \"-e\", {alive_file:?}]\n"
    );
    let config = world.files.write(format!("{name}/agent.toml"), &text)?;
    let arguments = ["agent".into(), "start".into(), "--config".into(), config.into_os_string()];
    Ok(Station::new(SIGNER_NAMES[index], spec(&world.files, name, arguments), root, disk))
}

impl World {
    /// What these keys and those of a fleet add to the configuration of a signer.
    pub(super) fn more_sections(&self, signer: usize) -> Result<String, ChaosError> {
        let mut text = self.fleet.sections.get(signer).cloned().unwrap_or_default();
        if !self.keys[0].is_split || signer >= SHARES {
            return Ok(text);
        }
        for (index, name) in SIGNER_NAMES[..SHARES].iter().enumerate() {
            let address = format!("{}:{COSIGNER_PORT}", self.lab.host(name)?.address());
            text += &match index == signer {
                true => format!("\n[listen]\ncosigners = {address:?}\n"),
                false => format!("\n[[cosigner]]\nname = {name:?}\naddress = {address:?}\n"),
            };
        }
        text += &if signer < AGENTS.len() {
            format!(
                "\n[tezos]\nlisten = \"{BAKER_ADDRESS}\"\n[[key]]\nname = {TEZOS_KEY:?}\nprotocol = \"tezos\"\n\
                 chain_id = {:?}\n[key.store]\nkind = \"octez\"\nfile = {:?}\nalias = {TEZOS_KEY:?}\n",
                CHAIN.0,
                self.write_tezos_key(signer)?
            )
        } else {
            // It only helps the others, so it has no validator node.
            let key = &self.keys[0];
            let store = self.files.share_store(SIGNER_NAMES[signer]);
            format!("\n[[key]]\nname = {:?}\nchain_id = {:?}\n{store}\n", key.name, key.chain_id)
        };
        Ok(text)
    }

    fn write_tezos_key(&self, signer: usize) -> Result<PathBuf, ChaosError> {
        let [.., secret] = TZ1;
        let keys = serde_json::json!([{"name": TEZOS_KEY, "value": format!("unencrypted:{secret}")}]);
        Ok(self.files.write_private(&format!("{}/secret_keys", SIGNER_NAMES[signer]), &keys.to_string())?)
    }
}
