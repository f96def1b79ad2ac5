//! The signer products: how each one is started, where its leader is, and which of its processes signs.

use std::path::{Path, PathBuf};
use std::process::Command;

use interlock_testkit::json;
use interlock_testkit::lab::Lab;
use interlock_testkit::process::{ProcessSpec, run_to_end};
use interlock_testkit::wait::{Seen, wait_until};

use super::super::files::KEY_NAME;
use super::super::status;
use super::super::world::Station;
use super::interlock::SIGNERS;
use super::plan::{Plan, Validator};
use super::rivals::is_leading_replica;
use super::{PATIENCE, SITES};
use crate::Outcome;

/// Where the processes of one product talk to each other.
const PEER_PORT: u16 = 7405;

/// A signer product, with its program.
#[derive(Debug, Clone)]
pub(in crate::bench::failover) enum Product {
    /// Three guard nodes, and a signer with the whole key beside each validator node.
    Interlock(PathBuf),
    /// Three guard nodes, and three signers of which two sign together.
    InterlockSplit(PathBuf),
    Cosmosigner(PathBuf),
    /// 2 of 3.
    Horcrux(PathBuf),
}

pub(super) struct Installed {
    pub(super) product: Product,
    /// The configuration of an operator, or the home of the first cosigner.
    pub(super) manager: PathBuf,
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

    /// Starts all processes.
    pub(super) fn install(
        &self,
        lab: &Lab,
        home: &Path,
        plan: Plan,
        validators: &[Validator],
    ) -> Outcome<Installed> {
        std::fs::create_dir_all(home)?;
        let mut installed =
            Installed { product: self.clone(), manager: PathBuf::new(), stations: Vec::new() };
        match self {
            Self::Interlock(program) | Self::InterlockSplit(program) => {
                installed.start_interlock(lab, (program, home), plan, validators)?;
            }
            Self::Horcrux(program) => installed.start_horcrux(lab, (program, home), validators)?,
            Self::Cosmosigner(program) => installed.start_cosmosigner(lab, (program, home), validators)?,
        }
        Ok(installed)
    }
}

/// The address of a product's cluster on each site. Only cosmosigner has more than one cluster.
pub(super) fn peers(lab: &Lab, cluster: u16) -> Outcome<Vec<String>> {
    SITES.iter().map(|site| Ok(format!("{}:{}", lab.host(site)?.address(), PEER_PORT + cluster))).collect()
}

impl Installed {
    pub(super) fn start(&mut self, lab: &Lab, site: usize, spec: ProcessSpec) -> Outcome<()> {
        let mut station = Station::new(SITES[site], spec);
        station.start(lab)?;
        self.stations.push(station);
        Ok(())
    }

    /// The site of the leader. For cosmosigner, that of the first chain.
    pub(super) fn leader(&self, lab: &Lab) -> Outcome<usize> {
        if let Product::Horcrux(_) | Product::Cosmosigner(_) = self.product {
            return self.signing(lab);
        }
        let status = serde_json::from_str(&self.manage(lab, &["cluster", "status", "--output", "json"])?)?;
        Ok(usize::try_from(json::number(&status, "/leader")?)? - 1)
    }

    /// Moves the leadership to this site.
    pub(super) fn lead_from(&mut self, lab: &Lab, site: usize) -> Outcome<()> {
        let id = (site + 1).to_string();
        let mut is_there = || -> Outcome<bool> {
            let leader = self.leader(lab)?;
            match self.product {
                _ if leader == site => return Ok(true),
                Product::Interlock(_) | Product::InterlockSplit(_) => {
                    self.manage(lab, &["cluster", "transfer-leader", "--to", &id])?;
                }
                Product::Horcrux(_) => drop(self.manage(lab, &["elect", &id])?),
                // It has no command for this. So its leader is restarted, until an election has the right result.
                Product::Cosmosigner(_) => {
                    self.stations[leader].kill()?;
                    self.stations[leader].start(lab)?;
                    std::thread::sleep(super::SETTLE);
                }
            }
            Ok(false)
        };
        Ok(wait_until(&format!("a leader on {}", SITES[site]), PATIENCE, || match is_there() {
            Ok(true) => Seen::Done(()),
            Ok(false) => Seen::Pending("it is on another site".to_owned()),
            Err(error) => Seen::Pending(error.to_string()),
        })?)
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
            Product::Cosmosigner(_) => self.stations.iter().position(is_leading_replica),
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

    pub(super) fn manage_until_done(&self, lab: &Lab, words: &[&str]) -> Outcome<()> {
        Ok(wait_until(&words.join(" "), PATIENCE, || match self.manage(lab, words) {
            Ok(_) => Seen::Done(()),
            Err(error) => Seen::Pending(error.to_string()),
        })?)
    }
}

fn last_number(printed: &str) -> Option<usize> {
    printed.split_whitespace().next_back()?.parse().ok()
}
