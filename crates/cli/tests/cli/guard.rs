//! Runs a guard cluster of one node for other tests. They check what operators and signers meet on a healthy cluster.

use crate::support::Scratch;
use interlock_testkit::files::{Member, node_config, tls_section};
use interlock_testkit::wait::until;
use std::path::Path;
use std::process::{Child, Command, Stdio};

/// A process that ends with the test.
pub(crate) struct Running(Child);

impl Drop for Running {
    fn drop(&mut self) {
        // The process may have ended already. The test has checked that before.
        let _ended = self.0.kill();
        let _status = self.0.wait();
    }
}

impl Running {
    pub(crate) fn start(scratch: &Scratch, line: &str, log: &str) -> Self {
        Self::start_with(scratch, line, log, |_| {})
    }

    pub(crate) fn start_with(
        scratch: &Scratch,
        line: &str,
        log: &str,
        change: impl FnOnce(&mut Command),
    ) -> Self {
        let log = std::fs::File::create(scratch.path(log)).unwrap();
        let mut command = scratch.command(line);
        change(&mut command);
        Self::of(command.arg("--end-with-stdin").stdin(Stdio::piped()).stderr(log))
    }

    pub(crate) fn of(command: &mut Command) -> Self {
        Self(command.spawn().unwrap())
    }

    pub(crate) fn id(&self) -> u32 {
        self.0.id()
    }

    /// Closes its stdin and waits for its end; returns its exit code.
    pub(crate) fn end(mut self) -> i32 {
        drop(self.0.stdin.take());
        self.ended()
    }

    /// Waits until it has ended, and returns its exit code.
    pub(crate) fn ended(&mut self) -> i32 {
        until("the end of a process", || self.0.try_wait().unwrap()).code().expect("it ended by itself")
    }
}

/// A guard cluster of one node, which is the leader.
pub(crate) struct Guard {
    pub(crate) scratch: Scratch,
    pub(crate) cluster_id: String,
    pub(crate) clients: String,
    pub(crate) node: Option<Running>,
}

pub(crate) fn tls(owner: &str) -> String {
    tls_section(Path::new(""), owner)
}

/// A guard node on free ports, without a status page.
pub(crate) fn member(id: u64) -> Member {
    Member { http: None, ..Member::on_free_ports(id).unwrap() }
}

/// Writes `<name>.toml` for a node.
pub(crate) fn write_member(scratch: &Scratch, name: &str, own: &Member, data: &str, founders: &[Member]) {
    let tls = tls(&format!("node-{}", own.id));
    scratch.write(&format!("{name}.toml"), &node_config(own, Path::new(data), founders, &tls));
}

/// Writes `<name>.toml` for a node whose other members never start; returns its client address.
pub(crate) fn write_node(scratch: &Scratch, name: &str, id: u64, data: &str, members: &[u64]) -> String {
    let own = member(id);
    let founders: Vec<Member> =
        members.iter().map(|other| if *other == id { own } else { member(*other) }).collect();
    write_member(scratch, name, &own, data, &founders);
    own.clients.to_string()
}

impl Guard {
    pub(crate) fn start() -> Self {
        let scratch = Scratch::new();
        assert_eq!(scratch.run("pki init --dir pki").code, 0);
        for (role, name) in
            [("node", "1"), ("operator", "ops"), ("viewer", "eyes"), ("signer", "alpha"), ("signer", "gamma")]
        {
            assert_eq!(scratch.run(&format!("pki issue --dir pki --role {role} --name {name}")).code, 0);
        }
        let clients = write_node(&scratch, "node", 1, "data", &[1]);
        for (name, owner) in
            [("operator", "operator-ops"), ("viewer", "viewer-eyes"), ("stranger", "signer-alpha")]
        {
            scratch.write(&format!("{name}.toml"), &(tls(owner) + &guard_section(&clients)));
        }
        let formatted = scratch.run("node format --config node.toml");
        assert_eq!(formatted.code, 0, "{formatted:?}");
        let cluster_id = formatted.stdout.trim().to_owned();
        let node = Some(Running::start(&scratch, "node start --config node.toml", "node.log"));
        let guard = Self { scratch, cluster_id, clients, node };
        guard.wait_for_leader();
        guard
    }

    pub(crate) fn wait_for_leader(&self) {
        until("a leader", || {
            let ended = self.scratch.run("cluster status --config operator.toml --output json");
            let view: serde_json::Value = serde_json::from_str(&ended.stdout).unwrap_or_default();
            let log = std::fs::read_to_string(self.scratch.path("node.log")).unwrap_or_default();
            view["leader"].as_u64().ok_or_else(|| format!("{ended:?}\n{log}"))
        });
    }

    /// Waits until the log of a process contains this text.
    pub(crate) fn wait_for_log(&self, log: &str, part: &str) {
        until(&format!("{part:?} in {log}"), || {
            let text = std::fs::read_to_string(self.scratch.path(log)).unwrap();
            if text.contains(part) { Ok(()) } else { Err(text) }
        });
    }

    /// Runs a command that must succeed. Returns its JSON.
    pub(crate) fn json(&self, line: &str) -> serde_json::Value {
        let ended = self.scratch.run(&format!("{line} --config operator.toml --output json"));
        assert_eq!(ended.code, 0, "{line}: {ended:?}");
        assert_eq!(ended.stdout.matches('\n').count(), 1, "one line: {ended:?}");
        serde_json::from_str(&ended.stdout).unwrap()
    }

    /// Runs a command that must fail with this exit code and error code.
    pub(crate) fn refused(&self, line: &str, exit: i32, code: &str) -> String {
        let ended = self.scratch.run(line);
        assert!(ended.code == exit && ended.stderr.contains(&format!("error {code}: ")), "{line}: {ended:?}");
        assert_eq!(ended.stdout, "", "{line}: {ended:?}");
        ended.stderr
    }
}

pub(crate) fn guard_section(clients: &str) -> String {
    format!("[[guard]]\nid = 1\naddress = \"{clients}\"\n")
}
