//! `cargo xtask avalanche`: two hosts with real systemd share one AvalancheGo validator, with the shipped hooks and
//! units of `deploy/agent/keyfile`. Everything runs in a network with only loopback.
//!
//! After each move, the other validators must have the identity on the new host. It must never be on both hosts.

mod chain;
mod sightings;

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::Duration;

use interlock_testkit::container::{self, Machine};
use interlock_testkit::lab::with_only_loopback;
use interlock_testkit::program;
use serde_json::json;

use crate::guard::{Guard, Timing, require, wait};
use crate::identity::{HOSTS, KEY, Operator, agent_settings};
use crate::{Outcome, workspace_root};
use chain::{Chain, JUDGES, STAKED};
use sightings::Sightings;

/// As in the shipped `agent.toml`.
const TTL_MS: u64 = 30_000;
const LOOK_EVERY: Duration = Duration::from_millis(250);
const PRIMARY: &str = HOSTS[0];
const STANDBY: &str = HOSTS[1];

#[derive(Debug, Clone, Copy)]
enum Move {
    FailoverTo,
    Failover,
    Drill,
    Maintenance,
    ReturnToPrimary,
    ValidatorKilled,
    PowerCut,
}

/// Each move, with the hosts that have the identity during and after it.
const MOVES: [(Move, &[&str]); 7] = [
    (Move::FailoverTo, &[STANDBY]),
    (Move::Failover, &[PRIMARY]),
    (Move::Drill, &[STANDBY, PRIMARY]),
    (Move::Maintenance, &[STANDBY]),
    (Move::ReturnToPrimary, &[PRIMARY]),
    (Move::ValidatorKilled, &[STANDBY]),
    (Move::PowerCut, &[PRIMARY]),
];

struct World<'a> {
    hosts: BTreeMap<&'static str, Machine>,
    guard: Guard,
    chain: &'a Chain,
    sightings: &'a Sightings,
}

impl Operator for World<'_> {
    fn operate(&self, line: &str) -> Outcome<String> {
        Ok(self.guard.operate(line)?)
    }
}

/// Returns what is missing on this machine, if the test cannot run.
pub(crate) fn run() -> Outcome<Option<String>> {
    let tools = workspace_root().join("target/tools");
    fs::create_dir_all(&tools)?;
    let Some(root) = container::root_file_system(tools.join("systemd-with-curl"), &["curl"]) else {
        return Ok(Some("root, systemd-nspawn and mmdebstrap, for the hosts".to_owned()));
    };
    let interlock = program::interlock();
    let home = workspace_root().join("target/avalanche");
    if home.exists() {
        fs::remove_dir_all(&home)?;
    }
    let chain = Chain::create(&home)?;
    let sightings = Sightings::new(&chain.identity);

    let try_moves = || {
        let _judges = chain.start()?;
        let guard = Guard::start(interlock, &home, Timing::Patient)?;
        let mut world = World { hosts: BTreeMap::new(), guard, chain: &chain, sightings: &sightings };
        world.install(&root)?;
        world.try_moves()
    };
    let tried =
        with_only_loopback(|| while_looking(&sightings, try_moves).map_err(|error| error.to_string()))?;
    tried.map_err(|error| format!("{error}\nlogs are in {}", home.display()))?;
    Ok(None)
}

fn while_looking(sightings: &Sightings, work: impl FnOnce() -> Outcome<()>) -> Outcome<()> {
    std::thread::scope(|scope| {
        let (_working, ended) = mpsc::channel::<()>();
        scope.spawn(move || {
            while ended.recv_timeout(LOOK_EVERY) == Err(RecvTimeoutError::Timeout) {
                sightings.look();
            }
        });
        work()
    })
}

impl World<'_> {
    /// Follows "Set up" in `identity-lease.md`.
    fn install(&mut self, root: &Path) -> Outcome<()> {
        wait("the first block", || require(chain::height(JUDGES[0])? > 0, "none"))?;
        let node = chain::call(JUDGES[0], "/ext/info", "info.getNodeVersion", &json!({}))?;
        println!("{}", node["version"].as_str().unwrap_or_default());
        wait("the key", || self.add_identity(TTL_MS))?;
        self.operate(&format!("key signers {KEY} --primary {PRIMARY} --reason test"))?;

        for host in HOSTS {
            let machine = self.install_host(root, host)?;
            self.hosts.insert(host, machine);
            self.wait_until_validates(PRIMARY)?;
        }
        Ok(())
    }

    fn install_host(&self, root: &Path, host: &str) -> Outcome<Machine> {
        let Guard { files, cluster_id, members, .. } = &self.guard;
        let deploy = workspace_root().join("deploy/agent");
        let shipped = fs::read_to_string(deploy.join("keyfile/agent.toml"))?;
        let settings = agent_settings(&shipped, files, host, (cluster_id, members))?;
        files.write(format!("{host}/agent.toml"), &settings.to_string())?;
        self.chain.configure(host)?;

        let script = files.write("install.sh", include_str!("install.sh"))?;
        let home = files.home.display();
        let mounts = [
            format!("--bind-ro={home}"),
            format!("--bind-ro={}:/mnt/agent", deploy.display()),
            format!("--bind-ro={}:/usr/bin/interlock", files.program.display()),
            format!("--bind-ro={}:/usr/bin/avalanchego", self.chain.node.display()),
        ];
        let machine = Machine::boot(root, &files.home.join(host), &mounts);
        let (address, identity) = (chain::address(host), &self.chain.identity);
        machine.run(&format!("sh '{}' '{home}' {host} {address} {identity}", script.display()))?;
        Ok(machine)
    }

    fn try_moves(&mut self) -> Outcome<()> {
        let mut holders = vec![PRIMARY];
        for (step, hosts) in MOVES {
            let before = holders.len() - 1;
            wait("a ready standby", || {
                // A host in maintenance is not ready.
                if matches!(step, Move::ReturnToPrimary) { Ok(()) } else { self.require_ready(hosts[0]) }
            })?;
            print!("{}", self.begin(step)?);
            holders.extend(hosts);
            self.wait_until_validates(hosts[hosts.len() - 1])?;

            let stays = self.sightings.stays().clone();
            let seen: Vec<_> = stays.iter().map(|stay| stay.host).collect();
            require(seen == holders, format!("{step:?}: the identity was on {seen:?}, not on {holders:?}"))?;
            for (gap, host) in sightings::gaps(&stays[before..]).into_iter().zip(hosts) {
                let gap = gap.ok_or_else(|| format!("{step:?}: no other validator saw it on {host}"))?;
                println!("{step:?}: on {host} after {:.1} s without a connection", gap.as_secs_f64());
            }
        }

        // The test must be able to fail.
        let _copy = self.chain.start_node(STANDBY, STAKED)?;
        wait("sightings of a copy without an agent", || {
            require(self.sightings.stays().len() > holders.len() + 1, "none")
        })?;
        println!("{} moves, never on both hosts; a copy without an agent was noticed", holders.len() - 1);
        Ok(())
    }

    /// Returns the output of the command.
    fn begin(&mut self, step: Move) -> Outcome<String> {
        match step {
            Move::FailoverTo => self.fail_over_to(STANDBY),
            Move::Failover => self.operate(&format!("failover {KEY} --reason test")),
            Move::Drill => self.drill(),
            Move::Maintenance => self.operate(&format!("failover --all-from {PRIMARY} --reason test")),
            Move::ReturnToPrimary => self.operate(&format!("failover --allow {PRIMARY} --reason test")),
            Move::ValidatorKilled => {
                Ok(self.hosts[PRIMARY].run("systemctl kill --signal=KILL keyfile@validator")?)
            }
            Move::PowerCut => {
                self.hosts.remove(STANDBY);
                Ok(String::new())
            }
        }
    }

    /// Waits until the judges have the identity on `host`, and its node has accepted a newer block.
    fn wait_until_validates(&self, host: &str) -> Outcome<()> {
        wait(&format!("the identity on {host}"), || self.sightings.require_on(host))?;
        let connected_at = chain::height(JUDGES[0])?;
        wait(&format!("a new block on {host}"), || require(chain::height(host)? > connected_at, "none"))
    }
}
