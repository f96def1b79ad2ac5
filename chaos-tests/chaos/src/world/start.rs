//! Starts a world: network, disks, guard nodes, keys, signers, validators. Each part starts as early as possible.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::atomic::{AtomicBool, AtomicUsize};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use interlock_testkit::files::{Member, RAISE_RULES};
use interlock_testkit::lab::Lab;
use interlock_testkit::process::{ProcessSpec, run_to_end};

use super::files::Files;
use super::keys::GuardedKey;
use super::net::Net;
use super::plan::{hosts, node_host, region_pairs, signer_name};
use super::station::Station;
use super::{
    Ethereum, PlacedValidator, World, WorldPlan, claims, ethereum, fleet, more_kinds, programs, unix_ms,
};
use crate::disk::Disk;
use crate::error::ChaosError;
use crate::health::Receiver;
use crate::load::{Answers, Chain, ChainPlan};
use crate::scenario::Scenario;

/// Longest time until everything runs, on a busy machine.
pub(super) const START_TIMEOUT: Duration = Duration::from_secs(90);
/// If this signal is ignored, a write beyond the file size limit fails as on a full disk, and does not end the process.
const IGNORE_LIMIT: &str = "trap '' XFSZ; exec \"$0\" \"$@\"";

pub(super) fn start(
    program: &Path,
    home: &Path,
    scenario: &Scenario,
    seed: u64,
) -> Result<World, ChaosError> {
    let plan = hosts(scenario);
    let lab = Lab::start(&plan, seed)?;
    for (one, other) in region_pairs() {
        lab.rtt(one, other, scenario.cluster.rtt)?;
    }
    let founders = scenario.cluster.nodes;
    let members = members(&lab, founders + scenario.cluster.spares)?;
    let mut files = Files::create(program, home, members, founders, scenario)?;
    let receiver = (scenario.load.every_kind || scenario.load.fleet).then(Receiver::default);
    if let Some(receiver) = &receiver {
        for (id, index) in (1..).zip(0..files.members().len()) {
            files
                .webhooks
                .insert(id, lab.host(&node_host(index))?.within(|| receiver.listen(scenario.load.pairs))?);
        }
    }
    let mut world = World {
        validators: Vec::new(),
        nodes: Vec::new(),
        signers: Vec::new(),
        keys: (0..scenario.load.keys).map(|index| GuardedKey::new(index, scenario)).collect(),
        ethereum: Ethereum::new(scenario, seed),
        agents: Vec::new(),
        programs: programs::Programs::new(scenario),
        fleet: fleet::Fleet::default(),
        unchecked_keys: Vec::new(),
        answers: Arc::new(Answers::default()),
        files,
        receiver,
        net: Net::new(plan),
        founders,
        first_cluster_id: String::new(),
        spares_used: AtomicUsize::new(0),
        clones: super::clones::Clones::default(),
        chains: Vec::new(),
        plan: WorldPlan {
            rtt: scenario.cluster.rtt,
            provocation: scenario.load.provocation,
            window_heights: scenario.cluster.window_heights,
            signers: scenario.load.signers,
            has_pairs: scenario.load.pairs,
        },
        successors: Mutex::default(),
        taps: Mutex::default(),
        claims: claims::Claims::default(),
        healing: AtomicBool::new(false),
        no_disks: None,
        began: Instant::now(),
        began_unix_ms: unix_ms(),
        lab,
    };
    start_nodes(&mut world)?;
    world.insist("the newest rules", &RAISE_RULES)?;
    for key in world.keys.iter().filter(|key| !key.is_late) {
        world.add_key(key, &["--never-signed"])?;
    }
    start_validators(&mut world, scenario, seed)?;
    start_signers(&mut world, scenario)?;
    world.name_primaries()?;
    Ok(world)
}

/// Starts all signers, and waits until each key has signed.
fn start_signers(world: &mut World, scenario: &Scenario) -> Result<(), ChaosError> {
    if scenario.load.every_kind {
        more_kinds::start(world, scenario.load.identity_leases)?;
    }
    if scenario.load.fleet {
        fleet::add_keys(world, scenario.sdk_chain.as_deref())?;
    }
    for index in 0..scenario.load.signers {
        let mut signer = signer(world, index)?;
        if let Some(own) = &scenario.program {
            programs::start(world, own, index, &mut signer)?;
        }
        signer.start(&world.lab)?;
        world.signers.push(signer);
    }
    ethereum::start(world, scenario)?;
    fleet::start_sdk_nodes(world)?;
    match scenario.program {
        Some(_) => programs::await_signature(world, scenario),
        None => await_signatures(world, false),
    }
}

/// The port of the status page, on the loopback of each host.
const HTTP_PORT: u16 = 7402;

fn members(lab: &Lab, count: usize) -> Result<Vec<Member>, ChaosError> {
    let member = |index: usize| {
        let address = lab.host(&node_host(index))?.address();
        let http = Some((std::net::Ipv4Addr::LOCALHOST, HTTP_PORT).into());
        Ok(Member { http, ..Member::on_host(index as u64 + 1, address) })
    };
    (0..count).map(member).collect()
}

/// A directory for a process, on its own simulated disk if possible.
pub(super) fn disk_root(world: &mut World, name: &str) -> Result<(PathBuf, Option<Disk>), ChaosError> {
    let root = world.files.home.join(format!("{name}-disk"));
    std::fs::create_dir_all(&root).map_err(ChaosError::file(&root))?;
    if world.no_disks.is_some() {
        return Ok((root, None));
    }
    match Disk::mount(&root) {
        Ok(disk) => Ok((root, Some(disk))),
        Err(error) => {
            world.no_disks = Some(format!("/dev/fuse: {error}"));
            Ok((root, None))
        }
    }
}

fn start_nodes(world: &mut World) -> Result<(), ChaosError> {
    let mut cluster_id: Option<String> = None;
    for (index, member) in world.files.members().to_vec().into_iter().enumerate() {
        let host = node_host(index);
        let (root, disk) = disk_root(world, &host)?;
        let (config, id) = world.files.node(member, &root.join("data"), cluster_id.as_deref())?;
        cluster_id = Some(id);
        if let Some(disk) = &disk {
            disk.settle();
        }
        let files = &world.files;
        let arguments = ["node".into(), "start".into(), "--config".into(), config.into_os_string()];
        let node = Station::new(&host, spec(files, &host, arguments), root, disk);
        if index < world.founders {
            node.start(&world.lab)?;
        }
        world.nodes.push(node);
    }
    world.first_cluster_id = cluster_id.unwrap_or_default();
    Ok(())
}

pub(super) fn spec(
    files: &Files,
    name: &str,
    arguments: impl IntoIterator<Item = std::ffi::OsString>,
) -> ProcessSpec {
    let shell = ProcessSpec::new(name, "sh", files.log(name)).argument("-c").argument(IGNORE_LIMIT);
    arguments.into_iter().fold(shell.argument(&files.program), ProcessSpec::argument)
}

/// A process of a signer, with its tap.
pub(crate) fn signer_spec(files: &Files, name: &str, config: &Path) -> ProcessSpec {
    let arguments = ["signer".into(), "start".into(), "--config".into(), config.into()];
    let tap = ["--signature-tap".into(), files.tap(name).into_os_string()];
    spec(files, name, arguments.into_iter().chain(tap))
}

fn start_validators(world: &mut World, scenario: &Scenario, seed: u64) -> Result<(), ChaosError> {
    let chain = |key: &GuardedKey| {
        let plan = ChainPlan {
            height: scenario.load.height_of(key.index),
            is_public: scenario.load.fleet,
            step: scenario.load.step_of(key.index),
            lag_max: scenario.load.lag_max_of(key.index),
            disagreement: scenario.load.disagreement,
            seed: seed ^ key.index as u64,
        };
        Chain::begin(&key.chain_id, &key.public(), plan)
    };
    world.chains = world.keys.iter().map(chain).collect();
    let mut validators = Vec::new();
    for key in world.keys.iter().filter(|key| !key.is_generic) {
        for signer in key.signers {
            let validator = world.start_validator(signer_name(signer), signer, key)?;
            validators.push(PlacedValidator { signer, validator });
        }
    }
    world.validators = validators;
    Ok(())
}

/// A signer with all its keys. It is enrolled, but not started.
fn signer(world: &mut World, index: usize) -> Result<Station, ChaosError> {
    let name = signer_name(index);
    world.files.certificate("signer", name)?;
    signer_station(world, name, name, |world, state| world.signer_config(index, state, |key| !key.is_late))
}

/// A signer process called `name`. It is enrolled, but not started. `configure` writes its configuration, and gets the
/// directory for its state.
pub(super) fn signer_station(
    world: &mut World,
    host: &str,
    name: &str,
    configure: impl FnOnce(&World, &Path) -> Result<PathBuf, ChaosError>,
) -> Result<Station, ChaosError> {
    let (root, disk) = disk_root(world, name)?;
    let config = configure(world, &root.join("state"))?;
    enroll(world, host, &config, &[])?;
    if let Some(disk) = &disk {
        disk.settle();
    }
    world.taps().push((host.to_owned(), world.files.tap(name)));
    Ok(Station::new(host, signer_spec(&world.files, name, &config), root, disk))
}

/// Creates the local watermarks of a signer process on a host.
pub(crate) fn enroll(world: &World, host: &str, config: &Path, options: &[&str]) -> Result<(), ChaosError> {
    let mut enroll = Command::new("timeout");
    enroll.args(["-k", "5", "30"]).arg(&world.files.program);
    enroll.args(["signer", "enroll", "--config"]).arg(config).args(options);
    world.lab.host(host)?.within(|| run_to_end(&mut enroll))??;
    Ok(())
}

/// Waits until these keys have signed.
pub(super) fn await_signatures(world: &World, is_late: bool) -> Result<(), ChaosError> {
    let keys = world.keys.iter().map(|key| (key.index, &key.name, key.is_late));
    let keys = keys.chain(world.ethereum.keys.iter().map(|key| (key.index, &key.name, key.is_late)));
    for (index, name, _) in keys.filter(|(_, _, late)| *late == is_late) {
        let deadline = Instant::now() + START_TIMEOUT;
        let first = world.answers.first(deadline, |answer| answer.key == index && answer.is_signature());
        if first.is_none() {
            let what = format!("{name} did not sign within {} s of its start", START_TIMEOUT.as_secs());
            return Err(ChaosError::Other(format!("{what}; logs are in {}", world.files.home.display())));
        }
    }
    Ok(())
}
