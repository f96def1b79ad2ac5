//! A cluster of real guard nodes, a key with an identity lease, and hosts with agents.

use crate::host::Host;
use crate::signed::Signed;
use interlock_testkit::files::{ClusterFiles, Member, tls_section};
use interlock_testkit::link::Link;
use interlock_testkit::process::{Process, ProcessSpec, run_to_end};
use interlock_testkit::wait::{Seen, wait_until};
use std::fmt::Write as _;
use std::os::unix::fs::PermissionsExt as _;
use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;

/// Longest wait for a condition: far longer than a lease, even on a busy machine.
pub(crate) const PATIENCE: Duration = Duration::from_secs(90);
/// During this number of signatures, a second active validator would also sign.
const SIGNS_FOR_A_WHILE: usize = 25;
/// Long enough for a busy machine to renew the lease, and to kill in time.
pub(crate) const TTL_MS: u64 = 6_000;
/// Long timeouts, because the machine may be busy.
const NODE_SETTINGS: &str = "[timing]\nheartbeat_interval_ms = 200\nelection_timeout_min_ms = 1000\n\
                             election_timeout_max_ms = 2000\n[failover]\nheartbeat_timeout_ms = 3000\n";

/// The validator and the hooks of a host.
#[derive(Debug, Clone, Default)]
pub(crate) struct Setup {
    /// The sections about `mode`, `[process]` or `[unit]`, and `[hooks]`. `DIR` stands for the host's directory,
    /// `SIGNED` for the file with the signatures.
    pub(crate) sections: String,
    /// Files of the host's directory.
    pub(crate) files: Vec<(&'static str, String)>,
}

pub(crate) struct World {
    directory: tempfile::TempDir,
    ttl_ms: u64,
    pub(crate) cluster_id: String,
    pub(crate) clients: Vec<String>,
    pub(crate) nodes: Vec<Process>,
    pub(crate) signed: Signed,
}

impl World {
    pub(crate) fn start(nodes: u64) -> Self {
        Self::start_with(nodes, TTL_MS)
    }

    pub(crate) fn start_with(nodes: u64, ttl_ms: u64) -> Self {
        let directory = tempfile::tempdir().unwrap();
        let signed = Signed::new(directory.path());
        let files = ClusterFiles::create(&interlock(), directory.path()).unwrap();
        let member = |id| Member { http: None, ..Member::on_free_ports(id).unwrap() };
        let members: Vec<Member> = (1..=nodes).map(member).collect();
        let (cluster_id, configs) = files.found(&members, |_| NODE_SETTINGS.to_owned()).unwrap();
        files.write_operator("ops", &members).unwrap();
        for name in ["alpha", "beta"] {
            files.certificate("signer", name).unwrap();
        }
        let clients = members.iter().map(|member| member.clients.to_string()).collect();
        let nodes =
            (1..).zip(&configs).map(|(id, config)| files.node_spec(id, config).start().unwrap()).collect();
        let world = Self { directory, ttl_ms, cluster_id, clients, nodes, signed };
        world.run(&format!(
            "key add --config operator.toml --name val --protocol generic --chain-id chain-1 --public-key 0303 \
             --signer alpha --signer beta --never-signed --lease-ttl {ttl_ms}"
        ));
        world
    }

    pub(crate) fn path(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    pub(crate) fn write(&self, name: &str, text: &str) {
        std::fs::write(self.path(name), text).unwrap();
    }

    pub(crate) fn try_run(&self, line: &str) -> Result<String, String> {
        self.run_with(&[], line)
    }

    pub(crate) fn run_with(&self, variables: &[(&str, &str)], line: &str) -> Result<String, String> {
        let mut command = Command::new(interlock());
        command.envs(variables.iter().copied());
        command.args(line.split_whitespace()).current_dir(self.directory.path());
        run_to_end(&mut command).map_err(|error| error.to_string())
    }

    pub(crate) fn run(&self, line: &str) -> String {
        self.try_run(line).unwrap()
    }

    /// Writes the configuration and the files of a host. Call this before its agent starts.
    pub(crate) fn prepare(&self, name: &'static str, setup: &Setup, addresses: &[String]) -> PathBuf {
        let directory = self.path(name);
        std::fs::create_dir_all(directory.join("state")).unwrap();
        let fill = |text: &str| {
            let signed = self.signed.path.to_str().unwrap();
            text.replace("DIR", directory.to_str().unwrap()).replace("SIGNED", signed)
        };
        for (file, text) in &setup.files {
            let path = directory.join(file);
            std::fs::create_dir_all(path.parent().unwrap()).unwrap();
            std::fs::write(&path, fill(text)).unwrap();
            if text.starts_with("#!") {
                std::fs::set_permissions(path, std::fs::Permissions::from_mode(0o755)).unwrap();
            }
        }
        let (mode, sections) = setup.sections.split_once('\n').unwrap();
        let text = format!(
            "key = \"val\"\ncluster_id = \"{}\"\nstate_dir = \"state\"\n{mode}\n[lease]\nttl_ms = {}\n{}{}{}",
            self.cluster_id,
            self.ttl_ms,
            tls_section(self.directory.path(), &format!("signer-{name}")),
            guards(addresses),
            fill(sections),
        );
        std::fs::write(directory.join("agent.toml"), text).unwrap();
        directory
    }

    /// The settings of an agent that depend on this cluster.
    pub(crate) fn connection(&self, signer: &str) -> String {
        format!(
            "cluster_id = \"{}\"\n[lease]\nttl_ms = {}\n{}{}",
            self.cluster_id,
            self.ttl_ms,
            tls_section(self.directory.path(), &format!("signer-{signer}")),
            guards(&self.clients)
        )
    }

    /// Starts the agent of a host, with its own links to the guard nodes.
    pub(crate) fn host(&self, name: &'static str, setup: &Setup) -> Host {
        let link = |clients: &String| Link::to(clients.parse().unwrap()).unwrap();
        let links: Vec<Link> = self.clients.iter().map(link).collect();
        let addresses: Vec<String> = links.iter().map(|link| link.address().to_string()).collect();
        let directory = self.prepare(name, setup, &addresses);
        let spec = ProcessSpec::new(name, interlock(), self.path(&format!("{name}.log")))
            .argument("agent")
            .argument("start")
            .argument("--config")
            .argument(directory.join("agent.toml"))
            .environment("RUST_LOG", "info,interlock_agent=debug");
        let host = Host { directory, agent: spec.start().unwrap(), links };
        self.wait(&format!("{name} to stand by"), |_| host.log().contains("runs for key"));
        host
    }

    pub(crate) fn wait(&self, what: &str, condition: impl Fn(&Self) -> bool) {
        let found = wait_until(what, PATIENCE, || {
            if condition(self) {
                Seen::Done(())
            } else {
                Seen::Pending(format!("{:?}", self.signed.all().last()))
            }
        });
        if let Err(error) = found {
            panic!("{error}\n{}", self.logs());
        }
    }

    fn logs(&self) -> String {
        let mut logs = String::new();
        for name in ["logs/guard-1", "alpha", "beta"] {
            let text = std::fs::read_to_string(self.path(&format!("{name}.log"))).unwrap_or_default();
            let from = text.lines().count().saturating_sub(25);
            writeln!(logs, "--- {name}").unwrap();
            text.lines().skip(from).for_each(|line| writeln!(logs, "{line}").unwrap());
        }
        logs
    }

    /// Waits until this host adds a signature.
    pub(crate) fn wait_until_signs(&self, name: &str) {
        let before = self.signed.all().len();
        self.wait(&format!("{name} to sign"), |world| {
            world.signed.all().iter().skip(before).any(|signature| signature.signer == name)
        });
    }

    /// Starts two hosts: alpha is active, and beta is the standby.
    pub(crate) fn pair(&self, setup: &Setup) -> (Host, Host) {
        let alpha = self.host("alpha", setup);
        self.wait_until_signs("alpha");
        let beta = self.host("beta", setup);
        (alpha, beta)
    }

    /// Waits until this host signs, and checks all signatures.
    pub(crate) fn moved_to(&self, name: &str) {
        let before = self.signed.all().len();
        // Wait for several signatures, so that a validator that should have ended can show itself. After one signature,
        // the test could end too early.
        self.wait(&format!("{name} to sign for a while"), |world| {
            let all = world.signed.all();
            all.iter().skip(before).filter(|signature| signature.signer == name).count() >= SIGNS_FOR_A_WHILE
        });
        self.signed.judge();
    }
}

impl Drop for World {
    fn drop(&mut self) {
        // Every test checks the signatures at its end, unless it has failed already.
        if !std::thread::panicking() {
            self.signed.judge();
        }
    }
}

pub(crate) fn interlock() -> PathBuf {
    PathBuf::from(env!("CARGO_BIN_EXE_interlock"))
}

fn guards(addresses: &[String]) -> String {
    let section = |(address, id): (&String, u64)| format!("[[guard]]\nid = {id}\naddress = \"{address}\"\n");
    addresses.iter().zip(1..).map(section).collect()
}

/// A validator that runs only while it may sign.
pub(crate) fn run_mode() -> Setup {
    let validator = "while :; do\n  read -r up _ < /proc/uptime\n  \
                     echo \"$up $INTERLOCK_SIGNER $INTERLOCK_EPOCH\" >> \"$1\"\n  sleep 0.02\ndone\n";
    Setup {
        sections:
            "mode = \"run\"\n[process]\ncommand = [\"sh\", \"DIR/validator.sh\", \"SIGNED\"]\nstop_ms = 500\n"
                .to_owned(),
        files: vec![("validator.sh", validator.to_owned())],
    }
}

/// A validator that always runs, but signs only while its identity votes. It writes the identity that it uses to a
/// file.
pub(crate) fn identity_mode() -> Setup {
    let validator = "cd DIR || exit 1\necho 'unvoting 0' > identity\nwhile :; do\n  read -r identity epoch < identity\n  \
                     if [ \"$identity\" = voting ]; then\n    read -r up _ < /proc/uptime\n    \
                     echo \"$up $INTERLOCK_SIGNER $epoch\" >> \"$1\"\n  fi\n  \
                     echo \"$identity\" > used\n  sleep 0.02\ndone\n";
    let switch = "cd DIR || exit 1\necho \"$1 $INTERLOCK_EPOCH\" > identity.new\nmv identity.new identity\n\
                  until [ \"$(cat used)\" = \"$1\" ]; do sleep 0.02; done\n";
    Setup {
        sections: "mode = \"identity\"\n[process]\ncommand = [\"sh\", \"DIR/validator.sh\", \"SIGNED\"]\nstop_ms = 500\n\
                   [hooks.on_gain]\ncommand = [\"sh\", \"DIR/switch.sh\", \"voting\"]\n\
                   [hooks.on_lose]\ncommand = [\"sh\", \"DIR/switch.sh\", \"unvoting\"]\nlimit_ms = 1500\n"
            .to_owned(),
        files: vec![("validator.sh", validator.to_owned()), ("switch.sh", switch.to_owned())],
    }
}
