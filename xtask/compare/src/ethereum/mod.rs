//! `cargo xtask bench ethereum`: the attestations of a slot of many validators, from request to signature.
//!
//! Guard nodes and the signer are processes on this machine, and what asks them runs on the same processors. So a time
//! says little by itself: beside it stands what BLS signing alone takes for the same messages, in the same run.

mod approvals;
mod beacon;
mod key_manager;
mod keys;
mod load;
mod looks;
mod messages;
mod postgres;
mod signing;

use crate::guard::Guard;
use crate::options::{Format, Options};
use crate::site::Site;
use crate::slow_sync::Syncs;
use crate::{Outcome, say};
use interlock_bench::Quantiles;
use interlock_testkit::ethereum::SLOTS_PER_EPOCH;
use interlock_testkit::files::Member;
use interlock_testkit::percentile::median;
use interlock_testkit::ports::free_port;
use interlock_testkit::process::{Process, ProcessSpec, run_to_end};
use interlock_testkit::wait::{Seen, wait_until};
use keys::ValidatorKeys;
use load::Connections;
use messages::Duties;
use serde_json::{Value, json};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

/// Connections of a validator client.
const CONNECTIONS: usize = 100;
/// Slots whose attestations are measured; medians count.
const SLOTS: u64 = 7;
const SIGNER: &str = "validators";
/// Longest wait for the guard nodes, and for a signer that loads its keys.
const PATIENCE: Duration = Duration::from_secs(300);

/// Prints one line of JSON, or one line for each figure.
pub(crate) async fn run(options: &Options) -> Outcome<()> {
    let mut report = json!({ "figure": "ethereum", "keys": options.keys });
    if !options.only_key_manager {
        duties(options, &mut report).await?;
    }
    report["key_manager"] = key_manager::measure(options).await?;
    match options.output {
        Format::Json => println!("{report}"),
        Format::Table => {
            report.as_object().into_iter().flatten().for_each(|(name, value)| println!("{name:24}{value}"));
        }
    }
    Ok(())
}

async fn duties(options: &Options, report: &mut Value) -> Outcome<()> {
    let directory = tempfile::tempdir_in(&options.directory)?;
    let home = directory.path();
    say(&format!("making {} keys", options.keys));
    let keys = ValidatorKeys::make(options.keys)?;
    let guard = Guard::start(&Site::loopback(), &options.interlock, home, Syncs::Untouched).await?;
    let operator = Operator::new(&options.interlock, home, &guard)?;
    report["keys_added_ms"] = operator.add(&keys)?;
    report["keys_imported_ms"] = operator.import(&keys)?;
    // The witness reads its first epoch at the start, so that work is beside the measured slots.
    let public_keys = (0..keys.count()).map(|key| keys.public(key));
    let beacon = options.has_witness.then(|| beacon::start(public_keys)).transpose()?;
    let witness = beacon
        .as_ref()
        .map(|node| format!("[ethereum.witness]\nwait_epochs = 0\nbeacon_nodes = [{:?}]\n", node.url()));
    let folder = home.join("keys");
    std::fs::create_dir(&folder)?;
    std::fs::write(folder.join("keys.yaml"), keys.configuration())?;
    let signer = Signer::start(&operator, &folder, &guard.members, &witness.unwrap_or_default())?;
    report["signer_enrolled_ms"] = ms(signer.enrolled_in);
    report["signer_started_ms"] = ms(signer.started_in);
    let duties = Duties::new(&keys)?;
    attestations(&signer, &duties, &keys, report).await?;
    if let Some(beacon) = beacon {
        report["beacon_requests"] = beacon.requests().len().into();
    }
    report["looks"] = looks::measure(&operator, &guard.http)?;
    drop(signer);
    say("approvals without requests and signatures");
    let approvals = approvals::measure(&guard, &duties, &keys).await?;
    report["approvals_alone_ms"] = ms(approvals);
    drop(guard);
    say("the same statements as Web3Signer's to PostgreSQL");
    report["postgresql"] = postgres::measure(&options.directory, options.keys, duties.of_slot(0).len())?;
    Ok(())
}

fn ms(time: Duration) -> Value {
    json!((time.as_secs_f64() * 1e4).round() / 10.0)
}

/// Slot after slot: its attestations at once, then BLS signing alone for the same messages. Then the same once more
/// while the selection proofs of all keys are asked for.
async fn attestations(
    signer: &Signer,
    duties: &Duties<'_>,
    keys: &ValidatorKeys,
    report: &mut Value,
) -> Outcome<()> {
    let mut connections = Connections::open(signer.address, CONNECTIONS).await?;
    // Memory, caches and connections as they are in every slot but the first.
    connections.ask(duties.attestations(SLOTS_PER_EPOCH - 1)?).await?;
    let (mut alone, mut signing, mut each) = (Vec::new(), Vec::new(), Vec::new());
    for slot in 0..SLOTS {
        say(&format!("attestations of slot {slot}"));
        alone.push(connections.ask(duties.attestations(slot)?).await?);
        let (root, of_slot) = (duties.attestation_root(slot)?, duties.of_slot(slot));
        signing.push(signing::mapped_once(keys, of_slot.clone(), &root));
        each.push(signing::one_by_one(keys, of_slot, &root));
    }
    say("attestations beside all selection proofs");
    let proofs = load::in_background(signer.address, CONNECTIONS, duties.selection_proofs());
    let mut beside = Vec::new();
    for slot in SLOTS..SLOTS_PER_EPOCH - 1 {
        if proofs.is_finished() {
            break;
        }
        beside.push(connections.ask(duties.attestations(slot)?).await?);
        tokio::time::sleep(Duration::from_millis(500)).await;
    }
    let proofs = proofs.join().map_err(|_| "the selection proofs were not asked for")??;
    let time = |us: f64| Duration::from_secs_f64(us / 1e6);
    let of = |slots: &[Quantiles], what: fn(&Quantiles) -> f64| {
        median(&slots.iter().map(|slot| time(what(slot))).collect::<Vec<_>>())
    };
    let (all, alone_p99, signing) =
        (of(&alone, |slot| slot.max_us), of(&alone, |slot| slot.p99_us), median(&signing));
    report["attestations"] = json!({
        "count": duties.of_slot(0).len(), "connections": CONNECTIONS, "p50_ms": ms(of(&alone, |slot| slot.p50_us)),
        "p99_ms": ms(alone_p99), "all_ms": ms(all),
    });
    report["bls_alone"] = json!({
        "threads": signing::threads(), "ms": ms(signing), "each_message_mapped_ms": ms(median(&each)),
    });
    report["times_bls_alone"] = json!((all.as_secs_f64() / signing.as_secs_f64() * 100.0).round() / 100.0);
    let with_proofs = of(&beside, |slot| slot.p99_us);
    report["selection_proofs"] = json!({
        "count": keys.count(), "all_ms": ms(time(proofs.max_us)), "slots_beside": beside.len(),
        "attestation_p99_ms": ms(with_proofs), "adds_ms": ms(with_proofs.saturating_sub(alone_p99)),
    });
    Ok(())
}

/// Whoever types the commands.
struct Operator<'a> {
    program: &'a Path,
    home: &'a Path,
    guard: &'a Guard,
    config: PathBuf,
}

impl<'a> Operator<'a> {
    fn new(program: &'a Path, home: &'a Path, guard: &'a Guard) -> Outcome<Self> {
        Ok(Self { program, home, guard, config: guard.files.write_operator(SIGNER, &guard.members)? })
    }

    /// Runs a command to its end; what it answered, and how long it took.
    fn run(&self, arguments: &[&str]) -> Outcome<(String, Duration)> {
        let mut command = Command::new(self.program);
        command.args(arguments).arg("--config").arg(&self.config);
        let since = Instant::now();
        let answer = run_to_end(&mut command)?;
        Ok((answer, since.elapsed()))
    }

    fn add(&self, keys: &ValidatorKeys) -> Outcome<Value> {
        say("interlock key add-all --never-signed");
        let list = self.home.join("public-keys");
        std::fs::write(&list, keys.list())?;
        let list = list.to_string_lossy();
        let arguments = ["key", "add-all", "--network", messages::NETWORK, "--public-keys", &list];
        let (_, took) =
            self.run(&[&arguments[..], &["--never-signed", "--signer", SIGNER, "--yes"]].concat())?;
        Ok(ms(took))
    }

    fn import(&self, keys: &ValidatorKeys) -> Outcome<Value> {
        say("interlock key import-all");
        let file = self.home.join("history.json");
        std::fs::write(&file, keys.history()?)?;
        let file = file.to_string_lossy();
        let arguments = ["key", "import-all", "--network", messages::NETWORK, "--eip3076", &file];
        let (_, took) = self.run(&[&arguments[..], &["--reason", "bench"]].concat())?;
        Ok(ms(took))
    }
}

/// The measured signer.
struct Signer {
    address: SocketAddr,
    enrolled_in: Duration,
    started_in: Duration,
    process: Process,
}

impl Signer {
    /// `settings` continue the section `[ethereum]`.
    fn start(operator: &Operator<'_>, folder: &Path, members: &[Member], settings: &str) -> Outcome<Self> {
        say("enrolling and starting the signer");
        let address = SocketAddr::from(([127, 0, 0, 1], free_port()?));
        let ethereum = format!(
            "\n[ethereum]\nnetwork = {:?}\nlisten = \"{address}\"\nkey_configurations = {folder:?}\n{settings}",
            messages::NETWORK
        );
        let files = &operator.guard.files;
        let config = files.write_signer((SIGNER, SIGNER), &files.state_dir(SIGNER), members, &ethereum)?;
        let since = Instant::now();
        run_to_end(Command::new(operator.program).args(["signer", "enroll", "--config"]).arg(&config))?;
        let enrolled_in = since.elapsed();
        let log = operator.home.join("signer.log");
        let spec = ProcessSpec::new("signer", operator.program, log).argument("signer").argument("start");
        let since = Instant::now();
        let mut process = spec.argument("--config").argument(config).start()?;
        wait_until("the signer", PATIENCE, || {
            if let Err(ended) = process.must_run() {
                return Seen::Hopeless(ended.to_string());
            }
            match interlock_testkit::http::get(address, "/healthcheck") {
                Ok(page) if page.is_ok() => Seen::Done(()),
                Ok(page) => Seen::Pending(page.body),
                Err(error) => Seen::Pending(error.to_string()),
            }
        })?;
        Ok(Self { address, enrolled_in, started_in: since.elapsed(), process })
    }
}
