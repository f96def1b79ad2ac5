//! The format of a scenario file, and its conversion to a [`Scenario`].

use std::fmt::Display;
use std::ops::RangeInclusive;
use std::path::PathBuf;
use std::time::Duration;

use serde::Deserialize;

use super::fault::{Direction, DiskTrouble, Fault, LinkTrouble, Shape, SlowLink, Stalls, Target, Task};
use super::span::Span;
use super::{ClusterPlan, FixedFault, Floors, LoadPlan, RandomFaults, SIGNERS_MAX, Scenario, ScenarioError};

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct File {
    name: String,
    #[serde(default)]
    about: String,
    upgrade_from: Option<PathBuf>,
    sdk_chain: Option<PathBuf>,
    #[serde(default)]
    cluster: Cluster,
    #[serde(default)]
    load: Load,
    #[serde(default)]
    budget: Budget,
    #[serde(default)]
    floors: FloorsOfFile,
    #[serde(default, rename = "fault")]
    faults: Vec<FaultOfFile>,
    random: Option<RandomOfFile>,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields, default)]
struct Cluster {
    nodes: usize,
    spares: usize,
    rtt: Span,
    window_heights: u64,
    default_settings: bool,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields, default)]
struct Load {
    keys: usize,
    signers: usize,
    height: Span,
    step: Span,
    disagreement: f64,
    provocation: f64,
    ethereum_keys: usize,
    slot: Span,
    every_kind: bool,
    fleet: bool,
    pairs: bool,
    identity_leases: usize,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields, default)]
struct Budget {
    liveness: Span,
    missed_blocks: Option<usize>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
struct FloorsOfFile {
    signatures: u64,
    failovers: u64,
    refusals: u64,
    faults: u64,
    duties: u64,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct RandomOfFile {
    pause: [Span; 2],
    lasts: [Span; 2],
    #[serde(default)]
    overlap: f64,
    #[serde(rename = "fault")]
    faults: Vec<FaultOfFile>,
}

/// All fields of all faults. The kind decides which ones are allowed.
#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields)]
struct FaultOfFile {
    kind: String,
    at: Option<Span>,
    #[serde(rename = "for")]
    lasts: Option<Span>,
    weight: Option<u32>,
    target: Option<String>,
    shape: Option<String>,
    delay: Option<Span>,
    every: Option<Span>,
    jitter: Option<Span>,
    loss: Option<f64>,
    duplicate: Option<f64>,
    reorder: Option<f64>,
    everywhere: Option<bool>,
    kbit_per_s: Option<u64>,
    direction: Option<Direction>,
    site: Option<bool>,
    operators: Option<u32>,
    force: Option<bool>,
    with_state: Option<bool>,
}

impl Default for Cluster {
    fn default() -> Self {
        Self {
            nodes: 3,
            spares: 0,
            rtt: Span(Duration::from_millis(5)),
            window_heights: 0,
            default_settings: false,
        }
    }
}

impl Default for Load {
    fn default() -> Self {
        let ms = |ms| Span(Duration::from_millis(ms));
        Self {
            keys: 1,
            signers: 2,
            height: ms(800),
            step: ms(80),
            disagreement: 0.3,
            provocation: 0.05,
            ethereum_keys: 0,
            slot: ms(1_000),
            every_kind: false,
            fleet: false,
            pairs: false,
            identity_leases: 0,
        }
    }
}

impl Default for Budget {
    fn default() -> Self {
        Self { liveness: Span(Duration::from_secs(30)), missed_blocks: None }
    }
}

pub(super) fn read(text: &str) -> Result<Scenario, ScenarioError> {
    let file: File = toml::from_str(text)?;
    let name = label(file.name)?;
    let (cluster, load) = (cluster(&file.cluster)?, load(&file.load)?);
    let liveness_budget = time("budget.liveness", file.budget.liveness, 1_000..=600_000)?;
    let fixed = file.faults.iter().enumerate().map(|(index, fault)| fixed(index, fault));
    let mut fixed = fixed.collect::<Result<Vec<_>, _>>()?;
    fixed.sort_by_key(|fault| fault.at);
    let random = file.random.as_ref().map(random).transpose()?;
    if fixed.is_empty() && random.is_none() {
        return Err(ScenarioError::NoFault);
    }
    let of_random = random.iter().flat_map(|random| random.weighted.iter().map(|(_, fault)| fault));
    let faults: Vec<&Fault> = fixed.iter().map(|fixed| &fixed.fault).chain(of_random).collect();
    if cluster.spares == 0 && faults.contains(&&Fault::Members) {
        let (one, other) = ("a fault of kind members".to_owned(), "cluster.spares = 0".to_owned());
        return Err(ScenarioError::Together { one, other, why: "a change of members needs a spare node" });
    }
    if faults.contains(&&Fault::LoseGuard) {
        check_loss(&cluster, &faults, random.as_ref())?;
    }
    check_added_chain(&load, &fixed, &faults)?;
    if load.every_kind {
        check_every_kind(&cluster, &faults)?;
    }
    let FloorsOfFile { signatures, failovers, refusals, faults, duties } = file.floors;
    if duties > 0 && load.ethereum_keys == 0 {
        let (one, other) = ("floors.duties".to_owned(), "load.ethereum_keys = 0".to_owned());
        return Err(ScenarioError::Together { one, other, why: "only Ethereum keys have duties" });
    }
    if !load.fleet && (file.upgrade_from.is_some() || file.sdk_chain.is_some()) {
        let (one, other) = ("upgrade_from or sdk_chain".to_owned(), "load.fleet = false".to_owned());
        return Err(ScenarioError::Together { one, other, why: "only a fleet has their checks" });
    }
    Ok(Scenario {
        name,
        about: file.about,
        cluster,
        load,
        fixed,
        random,
        liveness_budget,
        missed_blocks_budget: file
            .budget
            .missed_blocks
            .map(|blocks| missed_blocks(blocks, &load))
            .transpose()?,
        floors: Floors { signatures, failovers, refusals, faults, duties },
        program: None,
        upgrade_from: file.upgrade_from,
        sdk_chain: file.sdk_chain,
    })
}

fn missed_blocks(blocks: usize, load: &LoadPlan) -> Result<usize, ScenarioError> {
    if load.step * 3 > load.height {
        let one = "budget.missed_blocks".to_owned();
        let other = "a load.height of two steps".to_owned();
        return Err(ScenarioError::Together { one, other, why: "the precommit is the third step" });
    }
    within("budget.missed_blocks", blocks, 0..=1_000)
}

/// The judges expect each key to sign from the first fault on. And a signer does not start without a key.
fn check_added_chain(load: &LoadPlan, fixed: &[FixedFault], faults: &[&Fault]) -> Result<(), ScenarioError> {
    let adds = |fault: &Fault| *fault == Fault::Task(Task::AddChain);
    let is_early =
        fixed.first().is_some_and(|first| adds(&first.fault) && first.at <= Duration::from_secs(10));
    let allowed = usize::from(
        is_early && load.keys > load.keys_for_all_signers() && !faults.contains(&&Fault::LoseGuard),
    );
    if faults.iter().filter(|fault| adds(fault)).count() <= allowed {
        return Ok(());
    }
    let (one, other) = ("a fault of kind add-chain".to_owned(), "this scenario".to_owned());
    let why =
        "use it once, as the first [[fault]] within 10 s, with more keys than signers and no lose-guard";
    Err(ScenarioError::Together { one, other, why })
}

fn check_every_kind(cluster: &ClusterPlan, faults: &[&Fault]) -> Result<(), ScenarioError> {
    let (other, why) =
        match faults.iter().find(|fault| matches!(fault, Fault::Clone { .. } | Fault::LoseGuard)) {
            Some(fault) => {
                (format!("a fault of kind {}", fault.kind()), "it needs whole CometBFT or Ethereum keys")
            }
            None if cluster.window_heights > 0 => {
                ("cluster.window_heights".to_owned(), "a split key has no windows")
            }
            None => return Ok(()),
        };
    Err(ScenarioError::Together { one: "load.every_kind".to_owned(), other, why })
}

/// The requirements for the loss of all guard nodes, and its forbidden combinations.
fn check_loss(
    cluster: &ClusterPlan,
    faults: &[&Fault],
    random: Option<&RandomFaults>,
) -> Result<(), ScenarioError> {
    let together = |other: String, why| {
        Err(ScenarioError::Together { one: "a fault of kind lose-guard".to_owned(), other, why })
    };
    if random.is_some() {
        return together("random faults".to_owned(), "nothing else may fail while operators restore");
    }
    let losses = faults.iter().filter(|fault| ***fault == Fault::LoseGuard).count();
    if cluster.spares < losses * cluster.nodes {
        let other = format!("cluster.spares = {}", cluster.spares);
        return together(other, "each loss needs as many spare nodes as the cluster has");
    }
    if faults.iter().any(|fault| matches!(fault, Fault::Clone { .. })) {
        let why = "a clone can have signed last, and its local watermark is lost with it";
        return together("one of kind clone".to_owned(), why);
    }
    Ok(())
}

/// Checks the name, because it is used in file names and reports.
fn label(name: String) -> Result<String, ScenarioError> {
    let allowed = |c: char| c.is_ascii_alphanumeric() || matches!(c, '-' | '_' | '.');
    let is_good = (1..=64).contains(&name.len()) && name.chars().all(allowed) && !name.starts_with('.');
    let wrong = "1 to 64 letters, digits, '-', '_' and '.', not beginning with '.'".to_owned();
    if is_good {
        Ok(name)
    } else {
        Err(ScenarioError::Range { field: "name".to_owned(), found: format!("{name:?}"), allowed: wrong })
    }
}

fn cluster(file: &Cluster) -> Result<ClusterPlan, ScenarioError> {
    if ![3, 5].contains(&file.nodes) {
        let (field, found) = ("cluster.nodes".to_owned(), file.nodes.to_string());
        return Err(ScenarioError::Range { field, found, allowed: "3 and 5".to_owned() });
    }
    Ok(ClusterPlan {
        nodes: file.nodes,
        spares: within("cluster.spares", file.spares, 0..=20)?,
        rtt: time("cluster.rtt", file.rtt, 0..=200)?,
        window_heights: within("cluster.window_heights", file.window_heights, 0..=8)?,
        default_settings: file.default_settings,
    })
}

fn load(file: &Load) -> Result<LoadPlan, ScenarioError> {
    let height = time("load.height", file.height, 100..=60_000)?;
    let step = time("load.step", file.step, 5..=10_000)?;
    if step * 2 > height {
        let text = |name: &str, span: Duration| format!("load.{name} of {} ms", span.as_millis());
        let (one, other) = (text("height", height), text("step", step));
        return Err(ScenarioError::Together { one, other, why: "a height has at least two steps" });
    }
    check_pairs(file)?;
    let signers_max = if file.pairs { SIGNERS_MAX } else { 4 };
    Ok(LoadPlan {
        keys: within("load.keys", file.keys, 1..=100)?,
        signers: within("load.signers", file.signers, if file.every_kind { 3 } else { 2 }..=signers_max)?,
        height,
        step,
        disagreement: share("load.disagreement", file.disagreement)?,
        provocation: share("load.provocation", file.provocation)?,
        ethereum_keys: within("load.ethereum_keys", file.ethereum_keys, 0..=32)?,
        // Like mainnet. With longer slots, a healthy cluster would exceed the usual liveness budget.
        slot: time("load.slot", file.slot, 100..=12_000)?,
        every_kind: file.every_kind,
        fleet: file.fleet,
        pairs: file.pairs,
        identity_leases: within("load.identity_leases", file.identity_leases, 0..=50)?,
    })
}

fn check_pairs(file: &Load) -> Result<(), ScenarioError> {
    let (one, other, why) = if !file.pairs {
        if file.identity_leases == 0 {
            return Ok(());
        }
        ("load.identity_leases", "load.pairs = false".to_owned(), "only pairs have hosts of their own")
    } else if !file.fleet || !file.every_kind {
        ("load.pairs", "this load".to_owned(), "set fleet and every_kind too")
    } else if file.signers % 2 == 1 || file.keys < file.signers / 2 {
        let other = format!("{} signers with {} keys", file.signers, file.keys);
        ("load.pairs", other, "use an even number of signers, and at least one key for each pair")
    } else {
        return Ok(());
    };
    Err(ScenarioError::Together { one: one.to_owned(), other, why })
}

fn fixed(index: usize, file: &FaultOfFile) -> Result<FixedFault, ScenarioError> {
    let place = format!("[[fault]] number {}", index + 1);
    refuse(&place, file, [("weight", file.weight.is_some())])?;
    let missing = |field| ScenarioError::Missing { place: place.clone(), kind: file.kind.clone(), field };
    let at = time(&format!("{place}: at"), file.at.ok_or_else(|| missing("at"))?, 0..=86_400_000)?;
    let lasts = file.lasts.unwrap_or(Span(Duration::from_secs(2)));
    let lasts = time(&format!("{place}: for"), lasts, 0..=600_000)?;
    Ok(FixedFault { at, lasts, fault: fault(&place, file)? })
}

fn random(file: &RandomOfFile) -> Result<RandomFaults, ScenarioError> {
    let range = |field: &str, [from, to]: [Span; 2], least_ms: u64| {
        let from = time(&format!("random.{field}, first"), from, least_ms..=600_000)?;
        let least_ms = u64::try_from(from.as_millis()).unwrap_or(u64::MAX);
        let to = time(&format!("random.{field}, second"), to, least_ms..=600_000)?;
        Ok::<_, ScenarioError>((from, to))
    };
    if file.faults.is_empty() {
        return Err(ScenarioError::NoFault);
    }
    let mut weighted = Vec::new();
    for (index, entry) in file.faults.iter().enumerate() {
        let place = format!("[[random.fault]] number {}", index + 1);
        refuse(&place, entry, [("at", entry.at.is_some()), ("for", entry.lasts.is_some())])?;
        let weight = within(&format!("{place}: weight"), entry.weight.unwrap_or(1), 1..=1_000)?;
        weighted.push((weight, fault(&place, entry)?));
    }
    let (pause, lasts) = (range("pause", file.pause, 50)?, range("lasts", file.lasts, 0)?);
    Ok(RandomFaults { pause, lasts, weighted, overlap: share("random.overlap", file.overlap)? })
}

/// Accepts only the fields that belong to the kind.
fn fault(place: &str, file: &FaultOfFile) -> Result<Fault, ScenarioError> {
    let kind = file.kind.as_str();
    let allowed: &[&str] = match kind {
        "kill" | "pause" | "full-disk" | "failing-disk" | "failing-sync" | "power-cut" | "clock" => {
            &["target"]
        }
        "slow-disk" | "slow-processor" => &["target", "delay"],
        "stalling-disk" => &["target", "delay", "every"],
        "slow-link" => &["target", "delay", "kbit_per_s", "direction", "site"],
        "slow-validator" => &["delay"],
        "partition" => &["shape"],
        "link" => &["delay", "jitter", "loss", "duplicate", "reorder", "everywhere"],
        "failover" => &["operators", "force"],
        "clone" => &["with_state"],
        _ if Fault::KINDS.contains(&kind) => &[],
        _ => return Err(unknown(place, "kind of fault", kind, &Fault::KINDS)),
    };
    let given = [
        ("target", file.target.is_some()),
        ("shape", file.shape.is_some()),
        ("delay", file.delay.is_some()),
        ("every", file.every.is_some()),
        ("jitter", file.jitter.is_some()),
        ("loss", file.loss.is_some()),
        ("duplicate", file.duplicate.is_some()),
        ("reorder", file.reorder.is_some()),
        ("everywhere", file.everywhere.is_some()),
        ("kbit_per_s", file.kbit_per_s.is_some()),
        ("direction", file.direction.is_some()),
        ("site", file.site.is_some()),
        ("operators", file.operators.is_some()),
        ("force", file.force.is_some()),
        ("with_state", file.with_state.is_some()),
    ];
    refuse(place, file, given.map(|(field, is_given)| (field, is_given && !allowed.contains(&field))))?;
    let target = || target(place, file);
    Ok(match kind {
        "kill" => Fault::Kill(target()?),
        "pause" => Fault::Pause(target()?),
        "partition" => Fault::Partition(shape(place, file)?),
        "link" => Fault::Link(link(place, file)?, file.everywhere.unwrap_or(false)),
        "slow-link" => Fault::SlowLink(with_disk(place, target()?)?, slow_link(place, file)?),
        "slow-processor" => Fault::SlowProcessor(with_disk(place, target()?)?, slow(place, file)?),
        "slow-validator" => Fault::SlowValidator(slow(place, file)?),
        "slow-disk" => Fault::Disk(with_disk(place, target()?)?, DiskTrouble::Slow(slow(place, file)?)),
        "stalling-disk" => Fault::StallingDisk(with_disk(place, target()?)?, stalls(place, file)?),
        "full-disk" => Fault::Disk(with_disk(place, target()?)?, DiskTrouble::Full),
        "failing-disk" => Fault::Disk(with_disk(place, target()?)?, DiskTrouble::Failing),
        "failing-sync" => Fault::Disk(with_disk(place, target()?)?, DiskTrouble::FailingSync),
        "power-cut" => Fault::PowerCut(with_disk(place, target()?)?),
        "clock" => Fault::Clock(with_disk(place, target()?)?),
        "rolling-restart" => Fault::RollingRestart,
        "members" => Fault::Members,
        "failover" => Fault::Failover {
            operators: within(&format!("{place}: operators"), file.operators.unwrap_or(1), 1..=4)?,
            force: file.force.unwrap_or(false),
        },
        "transfer-leader" => Fault::TransferLeader,
        "lose-guard" => Fault::LoseGuard,
        "add-chain" => Fault::Task(Task::AddChain),
        "maintenance" => Fault::Task(Task::Maintenance),
        "renew-certificates" => Fault::Task(Task::RenewCertificates),
        "backup" => Fault::Task(Task::Backup),
        "halt" => Fault::Halt,
        "old-requests" => Fault::OldRequests,
        _ => Fault::Clone { with_state: file.with_state.unwrap_or(false) },
    })
}

fn target(place: &str, file: &FaultOfFile) -> Result<Target, ScenarioError> {
    let (kind, missing) = (file.kind.clone(), "target");
    let name = file.target.as_deref();
    let name = name.ok_or(ScenarioError::Missing { place: place.to_owned(), kind, field: missing })?;
    let found = Target::ALL.into_iter().find(|target| target.name() == name);
    found.ok_or_else(|| unknown(place, "target", name, &Target::ALL.map(Target::name)))
}

/// A validator is a thread of this process, so it has no disk and no clock.
fn with_disk(place: &str, target: Target) -> Result<Target, ScenarioError> {
    if target != Target::Validator {
        return Ok(target);
    }
    let known: Vec<&str> = Target::ALL.into_iter().filter(|it| *it != target).map(Target::name).collect();
    Err(unknown(place, "target with a disk or clock", target.name(), &known))
}

fn shape(place: &str, file: &FaultOfFile) -> Result<Shape, ScenarioError> {
    let kind = file.kind.clone();
    let name = file.shape.as_deref();
    let name = name.ok_or(ScenarioError::Missing { place: place.to_owned(), kind, field: "shape" })?;
    let found = Shape::ALL.into_iter().find(|shape| shape.name() == name);
    found.ok_or_else(|| unknown(place, "shape", name, &Shape::ALL.map(Shape::name)))
}

fn slow(place: &str, file: &FaultOfFile) -> Result<Duration, ScenarioError> {
    let delay = file.delay.unwrap_or(Span(Duration::from_millis(100)));
    time(&format!("{place}: delay"), delay, 1..=600_000)
}

fn stalls(place: &str, file: &FaultOfFile) -> Result<Stalls, ScenarioError> {
    let every = file.every.unwrap_or(Span(Duration::from_secs(5)));
    Ok(Stalls { delay: slow(place, file)?, every: time(&format!("{place}: every"), every, 100..=600_000)? })
}

fn slow_link(place: &str, file: &FaultOfFile) -> Result<SlowLink, ScenarioError> {
    let rate = file.kbit_per_s.map(|rate| within(&format!("{place}: kbit_per_s"), rate, 1..=1_000_000));
    Ok(SlowLink {
        delay: slow(place, file)?,
        kbit_per_s: rate.transpose()?,
        direction: file.direction.unwrap_or(Direction::Both),
        is_site: file.site.unwrap_or(false),
    })
}

fn link(place: &str, file: &FaultOfFile) -> Result<LinkTrouble, ScenarioError> {
    let span = |field: &str, span: Option<Span>| {
        time(&format!("{place}: {field}"), span.unwrap_or(Span(Duration::ZERO)), 0..=10_000)
    };
    let share = |field: &str, found: Option<f64>| share(&format!("{place}: {field}"), found.unwrap_or(0.0));
    Ok(LinkTrouble {
        delay: span("delay", file.delay)?,
        jitter: span("jitter", file.jitter)?,
        loss: share("loss", file.loss)?,
        duplicate: share("duplicate", file.duplicate)?,
        reorder: share("reorder", file.reorder)?,
    })
}

fn refuse<const N: usize>(
    place: &str,
    file: &FaultOfFile,
    needless: [(&'static str, bool); N],
) -> Result<(), ScenarioError> {
    match needless.into_iter().find(|(_, is_needless)| *is_needless) {
        Some((field, _)) => {
            Err(ScenarioError::Needless { place: place.to_owned(), kind: file.kind.clone(), field })
        }
        None => Ok(()),
    }
}

fn unknown(place: &str, what: &'static str, found: &str, known: &[&str]) -> ScenarioError {
    ScenarioError::Name { place: place.to_owned(), what, found: found.to_owned(), known: known.join(", ") }
}

fn within<T: PartialOrd + Display>(
    field: &str,
    found: T,
    allowed: RangeInclusive<T>,
) -> Result<T, ScenarioError> {
    if allowed.contains(&found) {
        return Ok(found);
    }
    let allowed = format!("{} to {}", allowed.start(), allowed.end());
    Err(ScenarioError::Range { field: field.to_owned(), found: found.to_string(), allowed })
}

fn share(field: &str, found: f64) -> Result<f64, ScenarioError> {
    within(field, found, 0.0..=1.0)
}

fn time(field: &str, span: Span, allowed_ms: RangeInclusive<u64>) -> Result<Duration, ScenarioError> {
    let ms = u64::try_from(span.0.as_millis()).unwrap_or(u64::MAX);
    within(&format!("{field} (in ms)"), ms, allowed_ms).map(Duration::from_millis)
}
