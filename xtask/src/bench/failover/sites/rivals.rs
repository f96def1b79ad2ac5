//! Installs Horcrux and cosmosigner, each by its own guide.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use interlock_testkit::files::validator_key_file;
use interlock_testkit::horcrux::{self, HorcruxPlan};
use interlock_testkit::lab::Lab;
use interlock_testkit::process::{ProcessSpec, run_to_end};

use super::super::world::Station;
use super::SITES;
use super::plan::Validator;
use super::product::{Installed, peers};
use crate::Outcome;

impl Installed {
    /// One cluster signs for all chains.
    pub(super) fn start_horcrux(
        &mut self,
        lab: &Lab,
        (program, home): (&Path, &Path),
        validators: &[Validator],
    ) -> Outcome<()> {
        let cosigners: Vec<String> = peers(lab, 0)?.iter().map(|peer| format!("tcp://{peer}")).collect();
        let nodes = validators.iter().flat_map(|validator| &validator.nodes);
        let nodes: Vec<String> = nodes.map(|(_, address)| address.to_string()).collect();
        let plan = HorcruxPlan {
            chain_id: validators[0].chain.id(),
            key_file: &plain_key(home, &validators[0])?,
            nodes: &nodes,
            cosigners: &cosigners,
        };
        let homes = horcrux::create(program, home, &plan)?;
        for validator in &validators[1..] {
            let mut shards = Command::new(program);
            shards.current_dir(home).arg("--home").arg(home).arg("create-ed25519-shards");
            shards.args(["--threshold", "2", "--shards", "3", "--chain-id", validator.chain.id()]);
            run_to_end(shards.arg("--key-file").arg(plain_key(home, validator)?))?;
        }
        self.manager.clone_from(&homes[0].directory);
        for (site, cosigner) in homes.into_iter().enumerate() {
            if validators.len() > 1 {
                // Each validator node is served from its own site, as with the other products.
                let config = cosigner.directory.join("config.yaml");
                let own = format!("tcp://{}:", lab.host(SITES[site])?.address());
                let is_kept = |line: &&str| !line.contains("privValAddr") || line.contains(&own);
                let text = std::fs::read_to_string(&config)?;
                std::fs::write(config, text.split_inclusive('\n').filter(is_kept).collect::<String>())?;
            }
            self.start(lab, site, cosigner.spec)?;
            // A validator node takes the first connection. So the first cosigner gets it.
            std::thread::sleep(Duration::from_millis(400));
        }
        Ok(())
    }

    /// Each chain has its own cluster. The replica beside its first validator node founds it.
    pub(super) fn start_cosmosigner(
        &mut self,
        lab: &Lab,
        (program, home): (&Path, &Path),
        validators: &[Validator],
    ) -> Outcome<()> {
        for (number, validator) in (0..).zip(validators) {
            let peers = peers(lab, number)?;
            for (site, name) in SITES.iter().enumerate() {
                let directory = home.join(&validator.name).join(name);
                plain_key(&directory, validator)?;
                self.start(lab, site, cosmosigner(program, &directory, site, validator, &peers))?;
            }
        }
        Ok(())
    }
}

/// Whether the log of this replica of cosmosigner says last that it leads.
pub(super) fn is_leading_replica(station: &Station) -> bool {
    let log = std::fs::read_to_string(station.log()).unwrap_or_default();
    log.rsplit_once("raft: entering ").is_some_and(|(_, state)| state.starts_with("leader"))
}

fn plain_key(directory: &Path, validator: &Validator) -> Outcome<PathBuf> {
    std::fs::create_dir_all(directory)?;
    std::fs::write(directory.join("key.json"), validator_key_file(&validator.key))?;
    Ok(directory.join("key.json"))
}

/// It keeps its state in its working directory.
fn cosmosigner(
    program: &Path,
    directory: &Path,
    site: usize,
    validator: &Validator,
    peers: &[String],
) -> ProcessSpec {
    let mut words =
        format!("start --chain-id {} --backend software --key-file key.json", validator.chain.id());
    words += &format!(" --raft-node-id {} --raft-bind {}", SITES[site], peers[site]);
    let nodes = validator.nodes.iter().map(|(_, address)| address.to_string());
    words.extend(nodes.map(|node| format!(" --node {}", node.trim_start_matches("tcp://"))));
    words.extend(SITES.iter().zip(peers).map(|(id, peer)| format!(" --raft-member {id}={peer}")));
    words += if site == validator.nodes[0].0 { " --raft-bootstrap" } else { "" };
    let spec = ProcessSpec::new(format!("replica-{}", site + 1), "env", directory.join("log"));
    words
        .split(' ')
        .fold(spec.argument("--chdir").argument(directory).argument(program), ProcessSpec::argument)
}
