//! Runs the Python example with real nodes. It signs, continues after the leader stopped, gets a refusal for a double
//! sign, is a standby, and takes the lease.

use crate::support::signer::{add_generic_key, committed};
use crate::support::{Cluster, DEADLINE, eventually};
use interlock_proto::v1::get_key_request::Selector;
use interlock_proto::{Identity, Role, v1};
use interlock_testkit::tools;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader, Lines};
use tokio::process::{Child, ChildStdin, ChildStdout, Command};

fn workspace() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../..").canonicalize().unwrap()
}

/// A Python with the packages of the example. `None` on a machine without Python.
fn python() -> Option<PathBuf> {
    let requirements = workspace().join("examples/python/requirements.txt");
    let packages = std::fs::read_to_string(requirements).unwrap();
    let packages: Vec<&str> = packages.lines().collect();
    let name = format!("python-{}", packages[0]);
    tools::or_skip(tools::python(&workspace().join("target/tools"), &name, &packages))
}

struct Example {
    process: Child,
    input: Option<ChildStdin>,
    output: Lines<BufReader<ChildStdout>>,
}

impl Example {
    async fn start(python: &Path, cluster: &Cluster, name: &str) -> Self {
        let files = cluster.authority.issue(&Identity::new(name, Role::Signer).unwrap());
        let pki = files.cert.parent().unwrap();
        let mut command = Command::new(python);
        command.arg(workspace().join("examples/python/signer.py")).arg("--pki").arg(pki);
        for config in &cluster.configs {
            command.arg("--guard").arg(format!("{}={}", config.node_id, config.listen.clients));
        }
        command.args(["--name", name, "--key", "bridge"]).arg("--watermark").arg(pki.join(name));
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).kill_on_drop(true);
        let mut process = command.spawn().unwrap();
        let output = BufReader::new(process.stdout.take().unwrap()).lines();
        let mut example = Self { input: process.stdin.take(), output, process };
        assert_eq!(example.line().await, "ready");
        example
    }

    async fn line(&mut self) -> String {
        let line = tokio::time::timeout(DEADLINE * 2, self.output.next_line()).await;
        line.expect("a line in time").unwrap().expect("the example has ended")
    }

    async fn ask(&mut self, position: u64, message: &str) -> String {
        let line = format!("{position} {message}\n");
        self.input.as_mut().unwrap().write_all(line.as_bytes()).await.unwrap();
        self.line().await
    }

    async fn must_sign(&mut self, position: u64) -> String {
        let answer = self.ask(position, "a message").await;
        let signature = answer.strip_prefix(&format!("signed {position} "));
        signature.unwrap_or_else(|| panic!("not signed: {answer}")).to_owned()
    }

    async fn end(mut self) {
        drop(self.input.take());
        assert_eq!(self.line().await, "released");
        assert!(self.process.wait().await.unwrap().success());
    }
}

async fn cluster(heartbeat_timeout_ms: u64) -> Cluster {
    let mut cluster = Cluster::formatted();
    for config in &mut cluster.configs {
        config.failover.heartbeat_timeout_ms = heartbeat_timeout_ms;
    }
    for index in 0..3 {
        cluster.start(index).await;
    }
    add_generic_key(&cluster).await;
    cluster
}

async fn key(cluster: &Cluster) -> v1::Key {
    let answer = committed(async || {
        let leader = cluster.leader().await;
        let selector = Some(Selector::Name("bridge".into()));
        cluster.operator(leader).show_key(v1::GetKeyRequest { selector }).await
    });
    answer.await.key.unwrap()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "installs Python packages"]
async fn the_example_signs_what_is_approved_and_nothing_else() {
    let Some(python) = python() else { return };
    let mut cluster = cluster(60_000).await;
    let mut alpha = Example::start(&python, &cluster, "alpha").await;
    let first = alpha.must_sign(1).await;
    assert_eq!(alpha.must_sign(1).await, first, "the same again");
    let refused = alpha.ask(1, "another message").await;
    assert!(refused.starts_with("refused 1 R11 NoConflict"), "{refused}");
    let leader = cluster.leader().await;
    cluster.stop(leader).await;
    alpha.must_sign(2).await;
    cluster.start(leader).await;
    let refused = alpha.ask(1, "a message").await;
    assert!(refused.starts_with("refused 1 R10 NoRegression"), "{refused}");
    alpha.must_sign(3).await;
    let before = key(&cluster).await.lease.unwrap();
    assert_eq!(before.holder.unwrap().signer, "alpha");
    alpha.end().await;
    assert_eq!(key(&cluster).await.lease.unwrap(), v1::Lease { holder: None, epoch: before.epoch });
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "installs Python packages"]
async fn a_second_example_stands_by_and_takes_over() {
    let Some(python) = python() else { return };
    let cluster = cluster(3_000).await;
    let mut alpha = Example::start(&python, &cluster, "alpha").await;
    alpha.must_sign(1).await;
    let mut beta = Example::start(&python, &cluster, "beta").await;
    alpha.process.kill().await.unwrap();
    eventually("a lease that moves", async || {
        let holder = key(&cluster).await.lease.unwrap().holder?;
        (holder.signer == "beta").then_some(())
    })
    .await;
    beta.must_sign(2).await;
    let refused = beta.ask(2, "another message").await;
    assert!(refused.starts_with("refused 2 R11"), "{refused}");
    beta.end().await;
}
