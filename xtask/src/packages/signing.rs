//! Guard nodes and a signer of a release, each on a host of its own, until they sign.

use std::fs;
use std::net::Ipv4Addr;
use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

use interlock_testkit::http;
use interlock_testkit::lab::{HostPlan, Lab};
use interlock_testkit::process::{Process, ProcessSpec, run_to_end};
use interlock_testkit::wait::{Seen, wait_until};

use super::container::{Container, KEYS};
use crate::{Outcome, attestation};

const GUARDS: [&str; 3] = ["guard-1", "guard-2", "guard-3"];
const SIGNER: &str = "signer-alpha";
/// A condition that takes this long never becomes true. An emulated program on a busy machine needs minutes.
const DEADLINE: Duration = Duration::from_secs(300);
/// The longest timeouts that `setup` writes. An emulated program needs them, and so does a busy machine.
const RTT_MS: &str = "500";
/// What eth-docker gives to Web3Signer (web3signer.yml, 2026-08).
const OPTIONS: [&str; 11] = [
    "--key-store-path=/var/lib/web3signer/keys",
    "--metrics-enabled",
    "--metrics-host-allowlist=*",
    "--http-host-allowlist=*",
    "--logging=info",
    "eth2",
    "--enable-key-manager-api=true",
    "--slashing-protection-db-url=jdbc:postgresql://postgres/web3signer",
    "--slashing-protection-db-username=postgres",
    "--slashing-protection-db-password=postgres",
    "--slashing-protection-pruning-enabled=true",
];

/// Starts three guard nodes and a signer. An attestation must be signed, and a conflicting one refused. The program of
/// the `operator` runs on this machine.
pub(super) fn sign(guards: [&Container; 3], signer: &Container, operator: &Path, home: &Path) -> Outcome<()> {
    let started = Instant::now();
    let hosts = GUARDS.into_iter().chain([SIGNER]).map(|name| HostPlan::new(name, "here"));
    let lab = Lab::start(&hosts.collect::<Vec<_>>(), 1)?;
    let mut trial = Trial { lab, operator, home, running: Vec::new() };
    trial.start_guards(guards)?;
    trial.add_key()?;
    trial.start_signer(signer)?;
    trial.vote()?;
    for name in GUARDS {
        let ready = || http::get((Ipv4Addr::LOCALHOST, 7402).into(), "/readyz");
        trial.repeat(&format!("{name} to be ready"), |lab| match lab.host(name)?.within(ready)?? {
            page if page.is_ok() => Ok(()),
            page => Err(format!("{page:?}").into()),
        })?;
    }
    eprintln!(
        "{}: three guard nodes and a signer signed after {:.0} s",
        home.file_name().unwrap_or_default().display(),
        started.elapsed().as_secs_f64()
    );
    Ok(())
}

struct Trial<'a> {
    lab: Lab,
    operator: &'a Path,
    home: &'a Path,
    running: Vec<Process>,
}

impl Trial<'_> {
    fn start_guards(&mut self, guards: [&Container; 3]) -> Outcome<()> {
        let cluster = self.home.join("cluster");
        let mut setup = Command::new(self.operator);
        setup.args(["setup", "--signer", "alpha", "--longest-rtt-ms", RTT_MS, "--dir"]).arg(&cluster);
        for (name, id) in GUARDS.into_iter().zip(1..) {
            setup.arg("--guard").arg(format!("{id}={}", self.lab.host(name)?.address()));
        }
        run_to_end(&mut setup)?;
        for (name, guard) in GUARDS.into_iter().zip(guards) {
            let (host, volumes) = (self.lab.host(name)?, self.home.join(name));
            guard.volumes(&volumes, &cluster.join(name))?;
            let format = guard.command(&volumes, &["node", "format"])?;
            host.within(|| run_to_end(&mut command(&format)))??;
            self.running.push(host.start(&guard.command(&volumes, &["node", "start"])?)??);
        }
        Ok(())
    }

    fn add_key(&mut self) -> Outcome<()> {
        let keys = self.home.join("public-keys.json");
        fs::write(&keys, attestation::public_keys())?;
        let raise = "cluster raise-rules --newest".to_owned();
        let add = format!(
            "key add-all --network mainnet --never-signed --signer alpha --public-keys {}",
            keys.display()
        );
        for words in [raise, add] {
            let mut operate = Command::new(self.operator);
            operate.args(words.split(' ')).current_dir(self.home.join("cluster/operator-ops"));
            self.repeat(&words, |lab| Ok(lab.host(SIGNER)?.within(|| run_to_end(&mut operate))??))?;
        }
        Ok(())
    }

    fn start_signer(&mut self, signer: &Container) -> Outcome<()> {
        let volumes = self.home.join(SIGNER);
        signer.volumes(&volumes, &self.home.join("cluster").join(SIGNER))?;
        let keys = volumes.join(KEYS).join("keys");
        fs::create_dir(&keys)?;
        fs::write(keys.join("key.yaml"), attestation::key_configuration())?;
        signer.own(&keys)?;
        let enroll = signer.command(&volumes, &[&["--enroll"], &OPTIONS[..]].concat())?;
        self.repeat("the enrolled signer", |lab| {
            Ok(lab.host(SIGNER)?.within(|| run_to_end(&mut command(&enroll)))??)
        })?;
        self.running.push(self.lab.host(SIGNER)?.start(&signer.command(&volumes, &OPTIONS)?)??);
        Ok(())
    }

    /// Asks from another host, because the image must listen on all addresses.
    fn vote(&mut self) -> Outcome<()> {
        let signer = (self.lab.host(SIGNER)?.address(), 9000).into();
        let (path, votes) = attestation::conflicting_votes()?;
        for (vote, expected) in votes.iter().zip(["200", "412"]) {
            self.repeat(&format!("status {expected}"), |lab| {
                let page = lab.host(GUARDS[0])?.within(|| http::post(signer, &path, vote))??;
                let is_expected = page.status.split(' ').nth(1) == Some(expected);
                if is_expected { Ok(()) } else { Err(format!("{page:?}").into()) }
            })?;
        }
        Ok(())
    }

    /// Repeats work until it succeeds: on a busy machine, the guard cluster may answer too late. All processes must
    /// run.
    fn repeat<T>(&mut self, what: &str, mut work: impl FnMut(&Lab) -> Outcome<T>) -> Outcome<T> {
        let done = wait_until(what, DEADLINE, || {
            if let Some(Err(error)) = self.running.iter_mut().map(Process::must_run).find(Result::is_err) {
                return Seen::Hopeless(error.to_string());
            }
            work(&self.lab).map_or_else(|error| Seen::Pending(error.to_string()), Seen::Done)
        });
        Ok(done?)
    }
}

fn command(spec: &ProcessSpec) -> Command {
    let mut command = Command::new(&spec.program);
    command.args(&spec.arguments);
    command
}
