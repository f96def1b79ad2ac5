//! The machines of the test: three guard nodes, the validators `boot` and `relay`, and two hosts whose agents run
//! Agave with the hooks of `deploy/agent/agave`. They have their own network, which reaches nothing else.

use std::collections::BTreeMap;
use std::fs;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use interlock_testkit::files::{ClusterFiles, Member};
use interlock_testkit::http;
use interlock_testkit::lab::{HostPlan, Lab};
use interlock_testkit::process::{Process, ProcessSpec, run_to_end};
use interlock_testkit::wait::{Seen, wait_until};
use rustix::process::Pid;

use super::chain::{BOOT, Chain, HEALTHY_WITHIN_SLOTS, RELAY, STAKED};
use super::votes::{self, Vote};
use crate::identity::{HOSTS, Operator, agent_settings};
use crate::{Outcome, workspace_root};

const GUARDS: [&str; 3] = ["guard-1", "guard-2", "guard-3"];
/// Where each validator answers, on its own host.
const RPC: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), 8899);
/// As in the shipped `agent.toml`.
const TTL_MS: u64 = 15_000;
/// Four validators keep a small machine busy. That must not start an election.
const TIMING: &str = "\n[timing]\nheartbeat_interval_ms = 200\nelection_timeout_min_ms = 2000\n\
    election_timeout_max_ms = 3000\n\n[failover]\nheartbeat_timeout_ms = 3000\nbackoff_ms = 0\n";
/// A validator that is not optimized needs minutes to start and to catch up.
const DEADLINE: Duration = Duration::from_secs(600);
/// Each check reads whole logs.
const CHECK_EVERY: Duration = Duration::from_secs(1);

pub(super) struct World {
    /// By the name of their host.
    processes: BTreeMap<&'static str, Process>,
    pub(super) lab: Lab,
    pub(super) chain: Chain,
    files: ClusterFiles,
    identity: String,
}

impl Operator for World {
    fn operate(&self, line: &str) -> Outcome<String> {
        let mut command = Command::new(&self.files.program);
        command.args(line.split(' ')).arg("--config").arg(self.files.operator_config());
        Ok(self.lab.host(GUARDS[0])?.within(|| run_to_end(&mut command))??)
    }
}

impl World {
    /// Returns when a host votes, with the name of this host.
    pub(super) fn start(
        interlock: &Path,
        agave: &Path,
        home: &Path,
        slot_ms: u64,
    ) -> Outcome<(Self, &'static str)> {
        let hosts =
            GUARDS.into_iter().chain([BOOT, RELAY]).chain(HOSTS).map(|name| HostPlan::new(name, "here"));
        let lab = Lab::start(&hosts.collect::<Vec<_>>(), 1)?;
        let files = ClusterFiles::create(interlock, home)?;
        let chain = Chain::create(agave, home, slot_ms)?;
        let identity = chain.public_key(STAKED)?;
        let mut world = Self { processes: BTreeMap::new(), lab, chain, files, identity };
        let guards = world.start_guards()?;
        world.start_process(BOOT, &world.validator(BOOT)?)?;
        world.wait_for_health(BOOT)?;
        world.start_process(RELAY, &world.validator(RELAY)?)?;
        fs::create_dir(home.join("shared"))?;
        // No host has a voting record yet. Hooks read their settings each time, so no restart is needed afterwards.
        for host in HOSTS {
            world.configure_agent(host, &guards)?;
            world.configure_hooks(host, "WITHOUT_FILES=yes")?;
            world.start_agent(host)?;
        }
        let first = world.wait("the first vote", |world| {
            Ok(HOSTS.into_iter().find(|host| !world.votes(host).is_empty()).ok_or("none")?)
        })?;
        for host in HOSTS {
            world.configure_hooks(host, "")?;
        }
        Ok((world, first))
    }

    /// Returns the cluster ID and the members.
    fn start_guards(&mut self) -> Outcome<(String, Vec<Member>)> {
        let member = |(id, host)| Ok(Member::on_host(id, self.lab.host(host)?.address()));
        let members = (1..).zip(GUARDS).map(member).collect::<Outcome<Vec<_>>>()?;
        let (cluster_id, configs) = self.files.found(&members, |_| TIMING.to_owned())?;
        self.files.write_operator("tester", &members)?;
        for (host, config) in GUARDS.into_iter().zip(configs) {
            self.start_interlock(host, "node", &config)?;
        }
        self.wait("the key", |world| {
            world.operate("cluster raise-rules --newest").and_then(|_| world.add_identity(TTL_MS))
        })?;
        Ok((cluster_id, members))
    }

    /// Takes the settings from the shipped `agent.toml`. Without systemd, the validator is a process of the agent.
    fn configure_agent(&self, host: &str, (cluster_id, guards): &(String, Vec<Member>)) -> Outcome<()> {
        let deploy = workspace_root().join("deploy/agent");
        let shipped = fs::read_to_string(deploy.join("agave/agent.toml"))?
            .replace("/etc/interlock/agave/agave.conf", &self.path(host, "agave.conf").to_string_lossy())
            .replace("/etc/interlock", &deploy.to_string_lossy())
            // Without optimization, a validator can be behind for minutes. That is none of the faults of this test.
            .replace("unhealthy_after_ms = 30000", "unhealthy_after_ms = 600000");
        let mut settings = agent_settings(&shipped, &self.files, host, (cluster_id, guards))?;

        let (state, command) = (self.files.state_dir(host), self.validator(host)?);
        fs::create_dir_all(&state)?;
        settings.remove("unit");
        settings.extend(
            format!("state_dir = {state:?}\n[process]\ncommand = {command:?}").parse::<toml::Table>()?,
        );
        self.files.write(self.path(host, "agent.toml"), &settings.to_string())?;
        Ok(())
    }

    /// The shipped `agave.conf`, with the paths of this host and one more line.
    fn configure_hooks(&self, host: &str, more: &str) -> Outcome<()> {
        let shipped = fs::read_to_string(workspace_root().join("deploy/agent/agave/agave.conf"))?;
        let paths = [
            ("STAKED", self.chain.key_file(STAKED)),
            ("UNSTAKED", self.chain.key_file(host)),
            ("VALIDATOR", self.chain.validator_program()),
            ("LEDGER", self.chain.ledger(host)),
            ("LOG", self.chain.log(host)),
            ("SHARED", self.files.home.join("shared")),
            ("MARK", self.mark(host)),
        ];
        let paths = paths.map(|(name, path)| format!("{name}={path:?}\n")).concat();
        let slots = HEALTHY_WITHIN_SLOTS + 10;
        let text = format!("{}{paths}SLOTS={slots}\n{more}\n", shipped.replace("CHANGE_ME", &self.identity));
        self.files.write(self.path(host, "agave.conf"), &text)?;
        Ok(())
    }

    fn validator(&self, host: &str) -> Outcome<Vec<String>> {
        self.chain.validator(host, self.lab.host(host)?.address(), self.lab.host(BOOT)?.address())
    }

    fn path(&self, host: &str, name: &str) -> PathBuf {
        self.files.home.join(host).join(name)
    }

    /// The file in which the hooks note their lease. A real host loses it in a crash.
    pub(super) fn mark(&self, host: &str) -> PathBuf {
        self.path(host, "lease")
    }

    fn start_agent(&mut self, host: &'static str) -> Outcome<()> {
        self.start_interlock(host, "agent", &self.path(host, "agent.toml"))
    }

    fn start_interlock(&mut self, host: &'static str, role: &str, config: &Path) -> Outcome<()> {
        let (program, config) = (self.files.program.to_string_lossy(), config.to_string_lossy());
        self.start_process(host, &[&program, role, "start", "--config", &config].map(str::to_owned))
    }

    fn start_process(&mut self, host: &'static str, words: &[String]) -> Outcome<()> {
        let (program, arguments) = words.split_first().ok_or("no program")?;
        let spec = arguments
            .iter()
            .fold(ProcessSpec::new(host, program, self.files.log(host)), ProcessSpec::argument);
        // Agave sends metrics to the address in this variable.
        let process = self.lab.host(host)?.start(&spec.environment("SOLANA_METRICS_CONFIG", ""))??;
        self.processes.insert(host, process);
        Ok(())
    }

    /// Hooks run the same program, but they name the ledger without `=`.
    pub(super) fn validator_process(&self, host: &str) -> Outcome<Pid> {
        let (program, ledger) = (self.chain.validator_program(), self.chain.ledger(host));
        let line = format!("^{} .* --ledger={} ", program.display(), ledger.display());
        let id = run_to_end(Command::new("pgrep").args(["--full", &line]))?;
        Ok(Pid::from_raw(id.trim().parse()?).ok_or("process 0")?)
    }

    /// Kills the agent. Its watchdog and the kernel then kill the validator.
    pub(super) fn kill_agent(&mut self, host: &str) -> Outcome<()> {
        Ok(self.processes.remove(host).ok_or("the agent does not run")?.kill()?)
    }

    /// The votes of the staked identity on this host.
    pub(super) fn votes(&self, host: &str) -> Vec<Vote> {
        votes::read(&self.chain.read_log(host), &self.identity)
    }

    /// The newest vote of the staked identity that the chain has recorded in its vote account.
    pub(super) fn last_counted_slot(&self) -> Outcome<u64> {
        let request = r#"{"jsonrpc":"2.0","id":1,"method":"getVoteAccounts"}"#;
        let answer = self.lab.host(BOOT)?.within(|| http::post(RPC, "/", request))??;
        Ok(votes::last_counted(&answer.body, &self.identity).ok_or(answer.body)?)
    }

    pub(super) fn wait_for_health(&mut self, host: &str) -> Outcome<()> {
        self.wait(&format!("{host} to catch up"), |world| {
            let answer = world.lab.host(host)?.within(|| http::get(RPC, "/health"))??.body;
            if answer == "ok" { Ok(()) } else { Err(answer.into()) }
        })
    }

    /// Repeats `check` until it succeeds. Fails early if a process has ended.
    pub(super) fn wait<T>(&mut self, what: &str, check: impl Fn(&Self) -> Outcome<T>) -> Outcome<T> {
        eprintln!("waiting for {what}");
        Ok(wait_until(what, DEADLINE, || {
            if let Err(ended) = self.processes.values_mut().try_for_each(Process::must_run) {
                return Seen::Hopeless(ended.to_string());
            }
            self.chain.calm().and_then(|()| check(self)).map_or_else(
                |pending| {
                    std::thread::sleep(CHECK_EVERY);
                    Seen::Pending(pending.to_string())
                },
                Seen::Done,
            )
        })?)
    }
}
