//! The keys that `load.every_kind` adds: a split key, a Tezos key and keys with an identity lease.
//!
//! The checker cannot read the messages of the last two. So a run judges only what is reported about their health.

use std::path::{Path, PathBuf};
use std::process::Command;

use interlock_testkit::files::{guard_sections, tls_section};
use interlock_testkit::json;
use interlock_testkit::process::run_to_end;
use interlock_testkit::tezos::{CHAIN, TZ1};

use super::plan::{AGENT_PREFIX, SHARING_AGENTS, SIGNER_NAMES, agent_place};
use super::start::{disk_root, spec};
use super::{PlacedValidator, Station, World};
use crate::error::ChaosError;
use crate::load::{BAKER_ADDRESS, Baker, SelfSigningNode, Validator};

pub(crate) const TEZOS_KEY: &str = "baker";
/// The first signers have the Tezos key.
pub(super) const BAKERS: usize = 2;
/// The first signers each have a share of the first key. Two of them sign together.
pub(crate) const SHARES: usize = 3;
const COSIGNER_PORT: u16 = 7405;
/// Short enough for a failover within the promised time, and long enough for a busy machine.
const LEASE_TTL_MS: &str = "12000";

pub(super) fn identity_key(index: usize) -> String {
    if index == 0 { "identity".to_owned() } else { format!("{AGENT_PREFIX}{}", index + 1) }
}

/// Splits the first key, adds the others, and starts their validators and the agents. Call it before the signers
/// are configured.
pub(super) fn start(world: &mut World, further_identities: usize) -> Result<(), ChaosError> {
    let key_file = world.files.write_private("whole-key.json", &world.keys[0].file())?;
    let mut split = Command::new(&world.files.program);
    split.args(["key-file", "split", "--threshold", "2", "--key-file"]).arg(key_file);
    split.arg("--out").arg(world.files.home.join("shares"));
    run_to_end(split.args(SIGNER_NAMES[..SHARES].iter().flat_map(|name| ["--signer", name])))?;
    let [_, _, public_key, _] = TZ1;
    let tezos = ["--protocol", "tezos", "--chain-id", CHAIN.0, "--public-key", public_key];
    let tezos = add_key(world, TEZOS_KEY, &SIGNER_NAMES[..BAKERS], &tezos)?;
    world.unchecked_keys.push(tezos);
    for (signer, name) in SIGNER_NAMES.into_iter().enumerate().take(BAKERS) {
        let validator = Validator::start(world.lab.host(name)?, Baker { chain: world.chains[0].clone() })?;
        world.validators.push(PlacedValidator { signer, validator });
    }
    (0..=further_identities).try_for_each(|index| start_identity(world, index))
}

fn start_identity(world: &mut World, index: usize) -> Result<(), ChaosError> {
    let agents = [index * 2, index * 2 + 1];
    let [(one, _), (other, _)] = agents.map(agent_place);
    let public_key = format!("03{:02x}", index + 3);
    let generic = ["--protocol", "generic", "--chain-id", "chaos", "--public-key", &public_key];
    let options = [&generic[..], &["--lease-ttl", LEASE_TTL_MS]].concat();
    let key_id = add_key(world, &identity_key(index), &[&one, &other], &options)?;
    world.unchecked_keys.push(key_id);

    agents.into_iter().try_for_each(|agent| start_agent(world, agent))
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

/// Its `check` hook fails while the validators of its host are killed. That never happens on a host of its own.
fn start_agent(world: &mut World, index: usize) -> Result<(), ChaosError> {
    let (name, host) = agent_place(index);
    let alive_file = world.files.write(alive_file(&name), "")?;
    if index < SHARING_AGENTS {
        let validator = Validator::start(world.lab.host(&host)?, SelfSigningNode { alive_file })?;
        world.validators.push(PlacedValidator { signer: index, validator });
    }

    let (root, disk) = disk_root(world, &name)?;
    world.files.certificate("signer", &name)?;
    let config = world.agent_config(index, &root)?;
    let arguments = ["agent".into(), "start".into(), "--config".into(), config.into_os_string()];
    let agent = Station::new(&host, spec(&world.files, &name, arguments), root, disk);
    agent.start(&world.lab)?;
    world.agents.push(agent);
    Ok(())
}

fn alive_file(agent: &str) -> String {
    format!("{agent}-validator-runs")
}

impl World {
    pub(super) fn agent_config(&self, index: usize, state: &Path) -> Result<PathBuf, ChaosError> {
        let ((name, host), key) = (agent_place(index), identity_key(index / 2));
        let region = self.files.region(&host);
        let tls = tls_section(&self.files.home, &format!("signer-{name}"));
        let guards = guard_sections(self.files.listed_guards());
        let (cluster_id, alive_file) = (&self.first_cluster_id, self.files.home.join(alive_file(&name)));
        let text = format!(
            "{region}key = {key:?}\ncluster_id = {cluster_id:?}\nstate_dir = {state:?}\nmode = \"run\"\n\
             [lease]\nttl_ms = {LEASE_TTL_MS}\n{tls}{guards}\
             [process]\ncommand = [\"sleep\", \"infinity\"]\nstop_ms = 500\n\
             [hooks]\nunhealthy_after_ms = 8000\n[hooks.check]\ncommand = [\"test\", \"-e\", {alive_file:?}]\n"
        );
        Ok(self.files.write(format!("{name}/agent.toml"), &text)?)
    }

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
        text += &if signer < BAKERS {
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
