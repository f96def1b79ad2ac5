//! Installs each signer product by its own guide, and finds its process that signs.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use interlock_testkit::files::{Member, key_sections, public_key_text, validator_key_file};
use interlock_testkit::horcrux::{self, HorcruxPlan};
use interlock_testkit::json;
use interlock_testkit::lab::Lab;
use interlock_testkit::process::{ProcessSpec, run_to_end};
use interlock_testkit::wait::{Seen, wait_until};
use interlock_toychain::SigningKey;

use super::super::chain::CHAIN_ID;
use super::super::files::{Files, KEY_NAME};
use super::super::status;
use super::super::world::Station;
use super::{PATIENCE, SITES};
use crate::Outcome;

const SIGNERS: [&str; 3] = ["alpha", "beta", "gamma"];
/// Where the processes of one product talk to each other.
const PEER_PORT: u16 = 7405;

/// A signer product, with its program.
#[derive(Debug, Clone)]
pub(in crate::bench::failover) enum Product {
    /// Three guard nodes, and two signers with the whole key.
    Interlock(PathBuf),
    /// Three guard nodes, and three signers of which two sign together.
    InterlockSplit(PathBuf),
    Cosmosigner(PathBuf),
    /// 2 of 3.
    Horcrux(PathBuf),
}

pub(super) struct Installed {
    product: Product,
    /// The configuration of an operator, or the home of the first cosigner.
    manager: PathBuf,
    /// In the order of the sites. Guard nodes come before signers.
    pub(super) stations: Vec<Station>,
}

impl Product {
    pub(in crate::bench::failover) fn name(&self) -> &'static str {
        match self {
            Self::Interlock(_) => "Interlock",
            Self::InterlockSplit(_) => "Interlock, 2 of 3",
            Self::Cosmosigner(_) => "cosmosigner",
            Self::Horcrux(_) => "Horcrux, 2 of 3",
        }
    }

    /// Starts all processes. `nodes` has the addresses of the validator nodes.
    pub(super) fn install(
        &self,
        lab: &Lab,
        home: &Path,
        (key, nodes): (&SigningKey, &[String]),
        rtt: Duration,
    ) -> Outcome<Installed> {
        std::fs::create_dir_all(home)?;
        let peers = SITES.iter().map(|site| Ok(format!("{}:{PEER_PORT}", lab.host(site)?.address())));
        let peers: Vec<String> = peers.collect::<Outcome<_>>()?;
        let mut installed =
            Installed { product: self.clone(), manager: PathBuf::new(), stations: Vec::new() };
        let plain_key = |directory: &Path| -> Outcome<PathBuf> {
            std::fs::create_dir_all(directory)?;
            std::fs::write(directory.join("key.json"), validator_key_file(key))?;
            Ok(directory.join("key.json"))
        };
        match self {
            Self::Interlock(program) | Self::InterlockSplit(program) => {
                let member = |(id, site)| Ok(Member::on_host(id, lab.host(site)?.address()));
                let files =
                    Files::create(program, home, (1..).zip(SITES).map(member).collect::<Outcome<_>>()?)?;
                installed.start_guard_nodes(lab, (program, &files), rtt)?;
                installed.start_signers(lab, (program, &files), (key, nodes), &peers)?;
            }
            Self::Horcrux(program) => {
                let cosigners: Vec<String> = peers.iter().map(|peer| format!("tcp://{peer}")).collect();
                let plan = HorcruxPlan {
                    chain_id: CHAIN_ID,
                    key_file: &plain_key(home)?,
                    nodes,
                    cosigners: &cosigners,
                };
                for (site, cosigner) in horcrux::create(program, home, &plan)?.into_iter().enumerate().rev() {
                    installed.manager = cosigner.directory;
                    installed.stations.insert(0, Station::new(SITES[site], cosigner.spec));
                }
                // A validator node takes the first connection. So the first cosigner gets it.
                for station in &mut installed.stations {
                    station.start(lab)?;
                    std::thread::sleep(Duration::from_millis(400));
                }
            }
            Self::Cosmosigner(program) => {
                for (site, name) in SITES.iter().enumerate() {
                    let directory = home.join(name);
                    plain_key(&directory)?;
                    installed.start(lab, site, cosmosigner(program, &directory, site, nodes, &peers))?;
                }
            }
        }
        Ok(installed)
    }
}

/// It keeps its state in its working directory.
fn cosmosigner(
    program: &Path,
    directory: &Path,
    site: usize,
    nodes: &[String],
    peers: &[String],
) -> ProcessSpec {
    let mut words = format!("start --chain-id {CHAIN_ID} --backend software --key-file key.json");
    words += &format!(" --raft-node-id {} --raft-bind {}", SITES[site], peers[site]);
    words.extend(nodes.iter().map(|node| format!(" --node {}", node.trim_start_matches("tcp://"))));
    words.extend(SITES.iter().zip(peers).map(|(id, peer)| format!(" --raft-member {id}={peer}")));
    words += if site == 0 { " --raft-bootstrap" } else { "" };
    let spec = ProcessSpec::new(format!("replica-{}", site + 1), "env", directory.join("log"));
    words
        .split(' ')
        .fold(spec.argument("--chdir").argument(directory).argument(program), ProcessSpec::argument)
}

impl Installed {
    fn start(&mut self, lab: &Lab, site: usize, spec: ProcessSpec) -> Outcome<()> {
        let mut station = Station::new(SITES[site], spec);
        station.start(lab)?;
        self.stations.push(station);
        Ok(())
    }

    fn start_guard_nodes(
        &mut self,
        lab: &Lab,
        (program, files): (&Path, &Files),
        rtt: Duration,
    ) -> Outcome<()> {
        self.manager = files.operator_config();
        for (site, config) in files.nodes(rtt)?.into_iter().enumerate() {
            let name = format!("guard-{}", site + 1);
            let spec = ProcessSpec::new(&name, program, files.log(&name));
            self.start(
                lab,
                site,
                spec.argument("node").argument("start").argument("--config").argument(config),
            )?;
        }
        Ok(())
    }

    fn start_signers(
        &mut self,
        lab: &Lab,
        (program, files): (&Path, &Files),
        (key, nodes): (&SigningKey, &[String]),
        peers: &[String],
    ) -> Outcome<()> {
        let is_split = matches!(self.product, Product::InterlockSplit(_));
        let signers = if is_split { &SIGNERS[..] } else { &SIGNERS[..2] };
        let (whole, public_key) = (files.key_file("whole", key)?, public_key_text(key));
        let named: Vec<&str> = signers.iter().flat_map(|name| ["--signer", name]).collect();
        let shares = whole.with_file_name("shares");
        if is_split {
            let mut split = Command::new(program);
            split.args(["key-file", "split", "--threshold", "2", "--key-file"]).arg(&whole);
            run_to_end(split.arg("--out").arg(&shares).args(&named))?;
        }
        let add = ["key", "add", "--name", KEY_NAME, "--chain-id", CHAIN_ID, "--public-key", &public_key];
        self.manage_until(lab, &[&add[..], &["--never-signed"], &named].concat(), |_| true)?;
        for ((site, name), id) in signers.iter().enumerate().zip(1..) {
            let (mut text, mut place) = (String::new(), format!("key_file = {whole:?}"));
            for (other, address) in SIGNERS.iter().zip(peers).filter(|_| is_split) {
                if other == name {
                    text += &format!("\n[listen]\ncosigners = {address:?}\n");
                    let file = shares.join(name).join("share.json");
                    place = format!("[key.store]\nkind = \"share\"\nfile = {file:?}\nthreshold = 2");
                } else {
                    text += &format!("\n[[cosigner]]\nname = {other:?}\naddress = {address:?}\n");
                }
            }
            text += &match nodes.get(site) {
                Some(node) => key_sections((KEY_NAME, CHAIN_ID), &place, (SITES[site], node)),
                None => format!("\n[[key]]\nname = {KEY_NAME:?}\nchain_id = {CHAIN_ID:?}\n{place}\n"),
            };
            let config = files.signer_beside(Some(id), name, &text)?;
            let mut enroll = Command::new(program);
            enroll.args(["signer", "enroll", "--config"]).arg(&config);
            lab.host(SITES[site])?.within(|| run_to_end(&mut enroll))??;
            let spec = ProcessSpec::new(*name, program, files.log(name));
            self.start(
                lab,
                site,
                spec.argument("signer").argument("start").argument("--config").argument(config),
            )?;
        }
        Ok(())
    }

    /// Each product is fastest if its leader is on the site of the validator node.
    pub(super) fn lead_from_first_site(&self, lab: &Lab) -> Outcome<()> {
        match self.product {
            // The leadership moves automatically.
            Product::Interlock(_) | Product::InterlockSplit(_) => {
                self.manage_until(lab, &["cluster", "status", "--output", "json"], |printed| {
                    serde_json::from_str::<serde_json::Value>(printed)
                        .is_ok_and(|status| status["leader"] == 1)
                })
            }
            Product::Horcrux(_) if self.signing(lab).is_ok_and(|leader| leader == 0) => Ok(()),
            Product::Horcrux(_) => {
                self.manage_until(lab, &["elect", "1"], |printed| last_number(printed) == Some(1))
            }
            // It has no command for this. The replica that founds the cluster is usually its leader.
            Product::Cosmosigner(_) => Ok(()),
        }
    }

    /// The index of the process without which the product cannot sign now. An error while no standby is ready.
    pub(super) fn signing(&self, lab: &Lab) -> Outcome<usize> {
        let found = match self.product {
            Product::Interlock(_) | Product::InterlockSplit(_) => {
                let ask = |words: &[&str]| -> Outcome<serde_json::Value> {
                    Ok(serde_json::from_str(&self.manage(lab, &[words, &["--output", "json"]].concat())?)?)
                };
                status::read(&ask(&["cluster", "status"])?, &SIGNERS[..2])??;
                let key = ask(&["key", "show", KEY_NAME])?;
                let holder = json::text(&key, "/holder")?;
                self.stations.iter().position(|station| station.name() == holder)
            }
            Product::Horcrux(_) => {
                last_number(&self.manage(lab, &["leader"])?).and_then(|id| id.checked_sub(1))
            }
            Product::Cosmosigner(_) => self.stations.iter().position(|station| {
                let log = std::fs::read_to_string(station.log()).unwrap_or_default();
                log.rsplit_once("raft: entering ").is_some_and(|(_, state)| state.starts_with("leader"))
            }),
        };
        Ok(found.filter(|index| *index < self.stations.len()).ok_or("no process is the leader")?)
    }

    /// Runs a command of the product on the first site.
    fn manage(&self, lab: &Lab, words: &[&str]) -> Outcome<String> {
        let (program, option) = match &self.product {
            Product::Interlock(program) | Product::InterlockSplit(program) => (program, "--config"),
            Product::Horcrux(program) | Product::Cosmosigner(program) => (program, "--home"),
        };
        let mut command = Command::new(program);
        command.args(words).arg(option).arg(&self.manager);
        Ok(lab.host(SITES[0])?.within(|| run_to_end(&mut command))??)
    }

    fn manage_until(&self, lab: &Lab, words: &[&str], is_done: impl Fn(&str) -> bool) -> Outcome<()> {
        Ok(wait_until(&words.join(" "), PATIENCE, || match self.manage(lab, words) {
            Ok(printed) if is_done(&printed) => Seen::Done(()),
            Ok(printed) => Seen::Pending(printed),
            Err(error) => Seen::Pending(error.to_string()),
        })?)
    }
}

fn last_number(printed: &str) -> Option<usize> {
    printed.split_whitespace().next_back()?.parse().ok()
}
