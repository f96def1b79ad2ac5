//! The contract of all shipped hook sets, on two hosts with real systemd and the shipped units. Each set passes the
//! same faults. After each fault, exactly one host is active. Two are never active at once, except for a short time
//! after an operator has activated a standby. The nodes are stand-ins, and they disobey.

#![allow(clippy::print_stdout, reason = "the times are results of these tests")]

mod container;
mod observer;

use crate::examples::{adapted, example};
use crate::world::World;
use container::{Container, fixture, root_file_system};
use interlock_testkit::process::run_to_end;
use observer::{Observer, is_active};
use std::process::Command;
use std::time::{Duration, Instant};
use toml::Table;

/// Shorter than in the examples, because several faults must wait for its end.
const TTL_MS: u64 = 10_000;
/// As in SAFETY.md, for a node that obeys.
const OVERLAP_MAX: Duration = Duration::from_secs(5);
/// Longer than a slow activation, which must not take effect later.
const LATE_EFFECTS: Duration = Duration::from_secs(4);
const STEP_DOWN: &str = "systemctl kill -s USR1 --kill-whom=main interlock-agent";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Fault {
    Planned,
    /// The stand-in of the holder disobeys in this way during a planned failover.
    PlannedWith(&'static str),
    /// A planned failover interrupts the slow `on_gain` of the one before it.
    SlowHook,
    ValidatorCrashes,
    ValidatorHangs,
    /// A configuration tool restarts the unit on both hosts.
    UnitsRestarted,
    /// An operator switches the identity, or starts a unit that lacks the start condition.
    StandbyActivated,
    OutlivesSigkill,
    /// Agent and watchdog are killed together, after a mistake in `agent.toml`.
    AgentKilled,
    Reboot,
    PowerCut,
}

const FAULTS: [Fault; 13] = [
    Fault::Planned,
    Fault::ValidatorCrashes,
    Fault::PlannedWith("hang"),
    Fault::PlannedWith("kill"),
    Fault::PlannedWith("deaf"),
    Fault::SlowHook,
    Fault::ValidatorHangs,
    Fault::UnitsRestarted,
    Fault::StandbyActivated,
    Fault::OutlivesSigkill,
    Fault::AgentKilled,
    Fault::Reboot,
    Fault::PowerCut,
];

struct Pair {
    /// The holder, then the standby.
    hosts: [Container; 2],
    /// The unit of the validator. With `[process]`, the unit of the node that only follows.
    unit: String,
    switches_identity: bool,
    observer: Observer,
    _world: World,
}

/// The shipped file, with this cluster and shorter times.
fn agent_toml(world: &World, chain: &str, name: &str) -> Table {
    let mut agent: Table = adapted(&format!("{chain}/agent.toml"), "").parse().unwrap();
    let connection = world.connection(name).replace(world.path("").to_str().unwrap(), "/world/");
    agent.extend(connection.parse::<Table>().unwrap());
    agent["key"] = "val".into();
    let target = if agent.contains_key("unit") { "unit" } else { "process" };
    agent[target].as_table_mut().unwrap().insert("stop_ms".to_owned(), 1_000.into());
    let hooks = agent["hooks"].as_table_mut().unwrap();
    if let Some(on_lose) = hooks.get_mut("on_lose") {
        on_lose["limit_ms"] = 3_500.into();
    }
    if hooks.contains_key("unhealthy_after_ms") {
        hooks.extend(["unhealthy_after_ms", "start_ms"].map(|name| (name.to_owned(), 10_000.into())));
    }
    agent
}

fn is_validator(host: &Container) -> bool {
    is_active(&host.node(""))
}

/// A new agent has no pause from earlier faults. Returns when it has run its check.
fn restart_agent(host: &Container) {
    host.run("systemctl stop interlock-agent; : > /node/agent.log; systemctl start interlock-agent");
    host.wait("ready agent", || host.log().contains("check succeeded"));
}

impl Pair {
    fn start(chain: &str) -> Option<Self> {
        let root = root_file_system()?;
        let world = World::start_with(1, TTL_MS);
        for (from, to) in
            [(example(""), "agent"), (fixture("install.sh"), "."), (fixture("stand-in.sh"), ".")]
        {
            run_to_end(Command::new("cp").arg("-r").arg(from).arg(world.path(to))).unwrap();
        }
        std::fs::create_dir(world.path("shared")).unwrap();
        let hosts = ["alpha", "beta"].map(|name| {
            world.write(&format!("{name}.toml"), &agent_toml(&world, chain, name).to_string());
            let host = Container::new(&root, world.path(name));
            host.run(&format!("sh /world/install.sh {chain} {name}"));
            host
        });
        let observer = Observer::start(hosts.each_ref().map(|host| host.node("")));
        restart_agent(&hosts[0]);
        hosts[0].wait("first validator", || is_validator(&hosts[0]));
        let agent = agent_toml(&world, chain, "alpha");
        let unit =
            agent.get("unit").map_or("polkadot-sync", |unit| unit["name"].as_str().unwrap()).to_owned();
        let switches_identity = agent["mode"].as_str() == Some("identity");
        Some(Self { hosts, unit, switches_identity, observer, _world: world })
    }

    /// Returns whether the standby must take over.
    fn strike(&mut self, fault: Fault) -> bool {
        let ([holder, standby], unit) = (&mut self.hosts, &self.unit);
        let has_unit = !unit.starts_with("polkadot");
        match fault {
            Fault::Planned => holder.run(STEP_DOWN),
            Fault::PlannedWith(how) => {
                holder.disobey(how);
                holder.run(STEP_DOWN);
            }
            Fault::SlowHook => {
                standby.disobey("slow");
                holder.run(STEP_DOWN);
                standby.wait("slow activation", || standby.node("asked").exists());
                standby.run(STEP_DOWN);
                standby.wait("release", || standby.log().contains("lease returned"));
                // Without its pause, the old holder is active before the slow activation takes effect.
                restart_agent(holder);
                std::thread::sleep(LATE_EFFECTS);
                return false;
            }
            Fault::ValidatorCrashes => holder.run("kill -s KILL $(cat /node/pid)"),
            Fault::ValidatorHangs => holder.disobey("hang"),
            Fault::UnitsRestarted => {
                for host in [standby, holder] {
                    // The agent may stop the unit before this command has ended.
                    let _stopped = host.try_run(&format!("systemctl restart {unit}"));
                }
                return has_unit;
            }
            Fault::StandbyActivated if has_unit => {
                let old_unit = format!(
                    "cd /run/systemd/system; mkdir {unit}.d; printf '[Service]\\nExecCondition=\\n' > {unit}.d/old.conf; \
                     systemctl daemon-reload; systemctl start --no-block {unit}"
                );
                standby.run(if self.switches_identity { ": > /node/staked" } else { &old_unit });
                standby.wait("alarm", || standby.log().contains("active_without_lease"));
                return false;
            }
            Fault::StandbyActivated => return false,
            Fault::OutlivesSigkill => {
                let frozen = holder.freeze_validator();
                holder.disobey("kill");
                holder.run(STEP_DOWN);
                if frozen.is_some() {
                    holder.wait("takeover", || holder.log().contains("does not confirm the kill"));
                    std::thread::sleep(Duration::from_secs(2));
                    assert!(!holder.log().contains("lease returned"), "{}", holder.log());
                }
            }
            Fault::AgentKilled => holder.run(
                "sed -i '1i [[guard' /etc/interlock/agent.toml
                 systemctl kill -s STOP interlock-agent; systemctl kill -s KILL --kill-whom=main interlock-agent",
            ),
            Fault::Reboot => holder.shut_down(),
            Fault::PowerCut => holder.cut_power(),
        }
        true
    }

    fn pass(&mut self, chain: &str, fault: Fault) {
        restart_agent(&self.hosts[1]);
        self.hosts[0].wait("end of on_gain", || self.hosts[0].log().contains("control: active"));
        let struck = Instant::now();
        if self.strike(fault) {
            self.hosts.swap(0, 1);
        }
        let [holder, standby] = &mut self.hosts;
        holder.wait(&format!("validator after {fault:?}"), || is_validator(holder));
        standby.wait(&format!("passive host after {fault:?}"), || !is_validator(standby));
        let time = struck.elapsed();
        standby.disobey("none");
        if matches!(fault, Fault::Reboot | Fault::PowerCut) {
            std::fs::write(standby.node("agent.log"), "").unwrap();
            standby.boot();
            standby.wait("standby after the boot", || standby.log().contains("check succeeded"));
        }
        standby.run("sed -i '/^..guard$/d' /etc/interlock/agent.toml; rm -rf /run/systemd/system/*.d; systemctl daemon-reload");
        let overlap = self.observer.take_overlap();
        println!("{chain}: {fault:?}: one validator after {time:.2?}; two for {overlap:.2?}");
        let is_allowed = |overlap| fault == Fault::StandbyActivated && overlap < OVERLAP_MAX;
        assert!(overlap.is_none_or(is_allowed), "{fault:?}\n{}\n{}", holder.log(), standby.log());
    }
}

fn keeps_the_contract(chain: &str) {
    let Some(mut pair) = Pair::start(chain) else { return };
    let named = |name: &str| FAULTS.into_iter().find(|fault| format!("{fault:?}").contains(name)).unwrap();
    let chosen = std::env::var("INTERLOCK_FAULTS").map(|names| names.split(',').map(named).collect());
    for fault in chosen.unwrap_or_else(|_| FAULTS.to_vec()) {
        pair.pass(chain, fault);
    }
}

macro_rules! contracts {
    ($($chain:ident),*) => {
        const CHAINS: &[&str] = &[$(stringify!($chain)),*];
        $(
            #[test]
            #[ignore = "needs root and systemd-nspawn"]
            fn $chain() {
                keeps_the_contract(stringify!($chain));
            }
        )*
    };
}

contracts!(agave, aptos, avalanche, bnb, firedancer, hyperliquid, keyfile, monad, near, substrate, sui);

#[test]
fn each_shipped_hook_set_has_a_contract_test() {
    for folder in std::fs::read_dir(example("")).unwrap().flatten() {
        let is_tested = CHAINS.iter().any(|chain| folder.file_name() == *chain);
        assert_eq!(is_tested, folder.path().join("agent.toml").exists(), "{folder:?}");
    }
}

/// The service of the agent with its watchdog and `systemctl`. The cost of `check` depends on the chain, so it is off.
#[test]
#[ignore = "needs root and systemd-nspawn"]
fn an_idle_agent_uses_less_than_a_hundredth_of_a_core() {
    let Some(pair) = Pair::start("sui") else { return };
    let host = &pair.hosts[0];
    let share = || {
        let used = || {
            let stat = host.read_group("system.slice/interlock-agent.service/cpu.stat");
            Duration::from_micros(stat.split_whitespace().nth(1).unwrap().parse().unwrap())
        };
        let (before, start) = (used(), Instant::now());
        std::thread::sleep(Duration::from_secs(30));
        100.0 * used().saturating_sub(before).div_duration_f64(start.elapsed())
    };
    let with_check = share();
    host.run(
        "sed -i '/^unhealthy_after_ms/d; /^start_ms/d; s/^.hooks.$/&\\ncheck_every_ms = 600000/' /etc/interlock/agent.toml
         grep -q check_every_ms /etc/interlock/agent.toml || printf '[hooks]\\ncheck_every_ms = 600000\\n' >> /etc/interlock/agent.toml",
    );
    restart_agent(host);
    host.wait("validator", || is_validator(host));
    let alone = share();
    println!("{alone:.2} % of a core; {with_check:.2} % with the hook check");
    assert!(alone < 1.0);
}
