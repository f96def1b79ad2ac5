//! Runs the gRPC example with real guard nodes.

use std::io::{BufRead as _, BufReader, Write as _};
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::sync::mpsc::{Receiver, channel};
use std::time::Duration;

use interlock_testkit::process::run_to_end;
use interlock_testkit::wait::{DEADLINE, until};

use crate::cluster::{Cluster, KEY, SIGNERS};
use crate::workspace;

struct World {
    cluster: Cluster,
    python: PathBuf,
    program: PathBuf,
    directory: tempfile::TempDir,
}

struct Example {
    process: Child,
    output: Receiver<String>,
}

impl World {
    fn start() -> Option<Self> {
        let python = crate::python(&["grpc/requirements.txt"])?;
        let directory = tempfile::tempdir().unwrap();
        let program = workspace().join("examples/grpc/signer.py");
        Some(Self { cluster: Cluster::start(directory.path(), "example", "01"), python, program, directory })
    }

    fn command(&self, name: &str) -> Command {
        self.cluster.files.certificate("signer", name).unwrap();
        let mut command = Command::new(&self.python);
        command.arg(&self.program).current_dir(self.directory.path());
        for member in &self.cluster.members {
            command.arg("--guard").arg(format!("{}={}", member.id, member.clients));
        }
        command.args(["--cluster-id", &self.cluster.id, "--pki", "pki", "--name", name, "--key", KEY]);
        command.args(["--watermark", name]);
        command
    }

    fn enrolled(&self, name: &str) -> Example {
        run_to_end(self.command(name).arg("--enroll")).unwrap();
        let mut process = self.command(name).stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
        let mut lines = BufReader::new(process.stdout.take().unwrap()).lines();
        let (sender, output) = channel();
        std::thread::spawn(move || lines.try_for_each(|line| sender.send(line.unwrap())));
        let example = Example { process, output };
        assert_eq!(example.line(), "ready");
        example
    }

    /// Alpha holds the lease, and has signed position 1.
    fn with_standby(&self) -> [Example; 2] {
        let mut alpha = self.enrolled(SIGNERS[0]);
        alpha.must_sign(1);
        let beta = self.enrolled(SIGNERS[1]);
        self.cluster.wait_for_both();
        [alpha, beta]
    }
}

impl Example {
    fn line(&self) -> String {
        self.output.recv_timeout(DEADLINE).expect("a line of the example")
    }

    fn send(&mut self, position: u64, message: &str) {
        writeln!(self.process.stdin.as_mut().unwrap(), "{position} {message}").unwrap();
    }

    fn ask(&mut self, position: u64, message: &str) -> String {
        self.send(position, message);
        self.line()
    }

    fn sign(&mut self, position: u64) -> Result<String, String> {
        let answer = self.ask(position, "a message");
        if answer.starts_with(&format!("signed {position} ")) { Ok(answer) } else { Err(answer) }
    }

    /// It may have to wait for the lease.
    fn must_sign(&mut self, position: u64) -> String {
        until("a signature", || self.sign(position))
    }

    fn end(mut self) {
        drop(self.process.stdin.take());
        assert_eq!(self.line(), "released");
        assert!(self.process.wait().unwrap().success());
    }
}

impl Drop for Example {
    fn drop(&mut self) {
        // It may have ended already.
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

#[test]
#[ignore = "installs Python packages"]
fn it_signs_what_is_approved_and_nothing_else() {
    let Some(mut world) = World::start() else { return };
    let mut alpha = world.enrolled("alpha");
    let first = alpha.must_sign(1);
    assert_eq!(alpha.sign(1), Ok(first), "the same again");
    let refused = alpha.ask(1, "another message");
    assert!(refused.starts_with("refused 1 R11 NoConflict"), "{refused}");
    let leader = world.cluster.leader();
    world.cluster.nodes[leader].kill().unwrap();
    alpha.must_sign(2);
    let refused = alpha.ask(1, "a message");
    assert!(refused.starts_with("refused 1 R10 NoRegression"), "{refused}");
    alpha.end();
    assert_eq!(world.cluster.holder(), None);
}

#[test]
#[ignore = "installs Python packages"]
fn it_does_not_get_its_lease_back_while_its_sessions_end() {
    let Some(mut world) = World::start() else { return };
    let slow = format!(
        r#"
import runpy, time
example = runpy.run_path({:?})
heartbeats = example["Signer"].heartbeats
def slow_end(self):
    yield from heartbeats(self)
    time.sleep(0.5)
example["Signer"].heartbeats = slow_end
example["main"]()
time.sleep(0.5)
"#,
        world.program
    );
    world.program = world.directory.path().join("slow.py");
    std::fs::write(&world.program, slow).unwrap();

    let mut alpha = world.enrolled("alpha");
    alpha.must_sign(1);
    alpha.end();
    assert_eq!(world.cluster.holder(), None);
}

#[test]
#[ignore = "installs Python packages"]
fn it_starts_only_with_its_watermark_and_its_cluster() {
    let Some(world) = World::start() else { return };
    let refused = |arguments: &[&str], text: &str| {
        let error = run_to_end(world.command("alpha").args(arguments)).unwrap_err().to_string();
        assert!(error.contains(text), "{error}");
    };
    refused(&[], "error: alpha is missing");
    run_to_end(world.command("alpha").arg("--enroll")).unwrap();
    refused(&["--enroll"], "error: alpha exists");
    refused(&["--cluster-id", &"0".repeat(32)], &format!("error: this is cluster {}", world.cluster.id));
}

#[test]
#[ignore = "installs Python packages"]
fn it_signs_again_after_it_was_removed_from_the_key_and_added() {
    let Some(world) = World::start() else { return };
    let mut alpha = world.enrolled("alpha");
    alpha.must_sign(1);
    world.cluster.insist(&format!("key signers {KEY} --remove alpha --reason test --yes"));
    alpha.sign(2).unwrap_err();
    let mut beta = world.enrolled("beta");
    beta.must_sign(2);
    // Longer than the pause between two heartbeats or renewals, so that alpha sees the refusal outside of a request.
    std::thread::sleep(Duration::from_secs(1));
    world.cluster.insist(&format!("key signers {KEY} --add alpha --reason test --yes"));
    drop(beta);
    alpha.must_sign(3);
}

#[test]
#[ignore = "installs Python packages"]
fn a_drill_drains_both_signers() {
    let Some(world) = World::start() else { return };
    let mut examples = world.with_standby();
    let drill = std::thread::scope(|scope| {
        let drill = scope.spawn(|| world.cluster.operate(&format!("drill {KEY} --wait 60")));
        for position in (2..).take_while(|_| !drill.is_finished()) {
            until("a signature", || examples.iter_mut().find_map(|example| example.sign(position).ok()));
        }
        drill.join().unwrap().unwrap()
    });
    assert_eq!(drill.matches("\"drain\":\"finished\"").count(), 2, "{drill}");
}

#[test]
#[ignore = "installs Python packages"]
fn the_standby_takes_over_from_a_holder_whose_disk_fails_or_hangs() {
    let Some(world) = World::start() else { return };
    let [mut alpha, mut beta] = world.with_standby();
    // The example writes this file first. It cannot open a directory, and a pipe without a reader blocks it.
    std::fs::create_dir(world.directory.path().join("alpha.new")).unwrap();
    assert!(alpha.sign(2).unwrap_err().contains("local watermark"));
    beta.must_sign(3);

    world.cluster.insist(&format!("key signers {KEY} --add gamma --reason test --yes"));
    let mut gamma = world.enrolled("gamma");
    run_to_end(Command::new("mkfifo").arg(world.directory.path().join("beta.new"))).unwrap();
    beta.send(4, "a message");
    gamma.must_sign(5);
    let refused = gamma.ask(5, "another message");
    assert!(refused.starts_with("refused 5 R11"), "{refused}");
}
