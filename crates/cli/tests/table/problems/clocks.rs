//! Causes that need a date, much time, or a wrong clock. libfaketime moves the clocks of one real process.

use super::{ALPHA, Problem};
use crate::chain::{GENESIS_ROOT, history_options, key_options};
use crate::kinds::Kind;
use crate::world::{PROGRAM, World};
use interlock_messages::ethereum::Network;
use interlock_testkit::ports::free_port;
use interlock_testkit::process::{ProcessSpec, run_to_end};
use interlock_testkit::skip;
use interlock_testkit::wait::{DEADLINE, until};
use std::io::Write as _;
use std::process::Command;
use std::time::{SystemTime, UNIX_EPOCH};

const MIB: usize = 1 << 20;
const MAINNET_GENESIS_SECONDS: u64 = 1_606_824_023;
const MAINNET_EPOCH_SECONDS: u64 = 384;
/// The options of `unshare` for mounts that only one process sees.
const OWN_MOUNTS: [&str; 3] = ["--user", "--map-root-user", "--mount"];
/// Moves the folder `$0` to a small disk, and runs a command.
const ON_SMALL_DISK: &str =
    r#"cp -a "$0" "$0.old" && mount -t tmpfs -o size=256m tmpfs "$0" && cp -a "$0.old/." "$0" && exec "$@""#;

/// The library of `faketime`. That program would stand between a test and its process.
fn faketime_library() -> String {
    let printed = run_to_end(Command::new("faketime").args(["-m", "-f", "+0", "printenv", "LD_PRELOAD"]));
    printed.expect("install the package faketime").trim().to_owned()
}

fn mainnet_root() -> String {
    Network::named("mainnet").unwrap().genesis_validators_root().to_string()
}

fn mainnet_epoch_in(days: u64) -> u64 {
    let then = SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_secs() + days * 86_400;
    (then - MAINNET_GENESIS_SECONDS) / MAINNET_EPOCH_SECONDS
}

/// The command for a key that has signed this epoch. The programs know the time only of built-in networks.
fn add_mainnet_key(epoch: u64) -> String {
    let key = key_options(Kind::Ethereum).replace(GENESIS_ROOT, &mainnet_root());
    let history = history_options(Kind::Ethereum, epoch);
    format!("key add --yes --name main --signer alpha --shared on {key} {history} --config operator.toml")
}

impl World {
    fn start_node_as(&mut self, spec: &ProcessSpec) {
        self.nodes.clear();
        self.nodes.insert(1, spec.start().unwrap());
        self.must("cluster status --wait 60");
    }

    /// Only after a normal end does libfaketime remove its shared memory.
    fn stop_node(&mut self) {
        self.nodes.remove(&1).unwrap().terminate(DEADLINE).unwrap();
    }
}

#[test]
#[ignore = "needs faketime"]
fn nine_days_pass_without_upkeep() {
    let mut world = World::with_key(Kind::Ed25519, 1);
    world.must("pki renew --dir pki --role node --name 1 --valid-days 10");
    world.restart_nodes();
    world.must("backup save --out backup");

    world.raises(&[Problem::CertificateExpires, Problem::NoBackup], |world| {
        let spec = world.nodes[&1].spec().clone().environment("LD_PRELOAD", &faketime_library());
        world.start_node_as(&spec.environment("FAKETIME", "+9d").environment("DONT_FAKE_MONOTONIC", "1"));
    });
    world.stop_node();
}

#[test]
#[ignore = "needs faketime"]
fn a_key_is_added_on_a_machine_whose_clock_is_ahead() {
    let mut world = World::with_key(Kind::Ed25519, 1);
    let line = add_mainnet_key(mainnet_epoch_in(1));

    world.raises(&[Problem::FutureWatermark], |world| {
        let mut command = Command::new("faketime");
        command.args(["--exclude-monotonic", "-f", "+1d", PROGRAM]).args(line.split(' '));
        run_to_end(command.current_dir(&world.files.home)).unwrap();
    });
}

#[test]
#[ignore = "needs faketime"]
fn another_program_fills_the_disk() {
    let mount = ["mount", "-t", "tmpfs", "tmpfs", env!("CARGO_TARGET_TMPDIR")];
    if let Err(error) = run_to_end(Command::new("unshare").args(OWN_MOUNTS).args(mount)) {
        return skip(format!("cannot mount a small disk in a user namespace: {error}"));
    }

    let mut world = World::with_key(Kind::Ed25519, 1);
    let data = world.files.data_dir(1);
    let clock = world.files.write("clock", "+0").unwrap();
    let mut spec = world.nodes[&1].spec().clone();
    let library = format!("LD_PRELOAD={}", faketime_library());
    let shell = ["sh", "-c", ON_SMALL_DISK, data.to_str().unwrap(), "env", &library, PROGRAM];
    spec.arguments.splice(..0, OWN_MOUNTS.into_iter().chain(shell).map(Into::into));
    spec.program = "unshare".into();
    spec = spec.environment("FAKETIME_TIMESTAMP_FILE", clock.to_str().unwrap());
    world.start_node_as(&spec.environment("FAKETIME_NO_CACHE", "1"));

    let ballast = format!("/proc/{}/root{}/ballast", world.nodes[&1].id(), data.display());
    let mut ballast = std::fs::File::create(ballast).unwrap();
    let free_bytes = |world: &World| {
        let bytes = until("the free space", || world.overview(1)["node"]["data_free_bytes"].as_u64());
        usize::try_from(bytes).unwrap()
    };
    let mut offset_seconds = 0;
    let mut pass_seconds = |world: &World, seconds: u64| {
        offset_seconds += seconds;
        let next = world.files.write("clock.next", &format!("+{offset_seconds}")).unwrap();
        std::fs::rename(next, &clock).unwrap();
    };

    // The node reads its free space every 5 s, and compares it every 10 minutes.
    world.raises_by_repeating(&[Problem::DiskFilling], |world| {
        let before = free_bytes(world);
        ballast.write_all(&vec![0; 10 * MIB]).unwrap();
        pass_seconds(world, 5);
        until("less free space", || free_bytes(world) + 9 * MIB < before);
        pass_seconds(world, 600);
    });

    world.raises(&[Problem::DiskAlmostFull], |world| {
        ballast.write_all(&vec![0; free_bytes(world) - 120 * MIB]).unwrap();
        pass_seconds(world, 5);
    });
    world.stop_node();
}

/// The second beacon node has missed the upgrade.
#[test]
fn a_fork_comes_near() {
    let mut world = World::formatted(Kind::Ethereum, 1);
    world.start_nodes();
    world.must(&add_mainnet_key(mainnet_epoch_in(0)));
    for node in &world.chain.beacon_nodes {
        node.view.lock().root = format!("0x{}", mainnet_root().trim_start_matches("0x"));
    }

    let schedule_fork = |world: &World, days| {
        let epoch = mainnet_epoch_in(days);
        world.chain.beacon_nodes[0].view.lock().gloas_epoch = Some(epoch);
        let settings = format!(
            "[ethereum]\nlisten = '127.0.0.1:{}'\nnetwork = 'mainnet'\ngloas_epoch = {epoch}\n\
             key_configurations = '../keys'\n[ethereum.witness]\n{}",
            free_port().unwrap(),
            world.chain.witness
        );
        let state = world.files.state_dir("alpha");
        world.files.write_signer(("alpha", "alpha"), &state, &world.members, &settings).unwrap();
    };

    schedule_fork(&world, 40);
    world.must("signer enroll --config alpha/signer.toml");
    world.raises(&[Problem::ForkUnprepared], |world| world.start_machine(ALPHA));

    world.raises(&[Problem::ForkNear], |world| {
        schedule_fork(world, 3);
        world.restart_machine(ALPHA);
    });
}
