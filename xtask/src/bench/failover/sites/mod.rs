//! One signer product on three sites, with a validator node on the first two. Each product gets the same requests and
//! the same faults, so that their times can be compared.

mod product;
mod usage;

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::sleep;
use std::time::{Duration, Instant};

use interlock_privval::Address;
use interlock_testkit::lab::{HostPlan, Lab};
use interlock_testkit::wait::{Seen, wait_until};
use interlock_toychain::SigningKey;

use super::asker::{Asker, Work};
use super::chain::Chain;
use super::files::VALIDATOR_PORT;
use super::loopback::Times;
use super::signatures::{Answer, Answers};
use crate::{Outcome, workspace_root};
use product::Installed;
pub(super) use product::Product;
use usage::Counters;
pub(super) use usage::Usage;

const SITES: [&str; 3] = ["site-1", "site-2", "site-3"];
const KEY_SEED: [u8; 32] = [42; 32];
/// Longest wait until a product signs, at the start or after a fault.
const PATIENCE: Duration = Duration::from_secs(90);
/// Time after a start or a fault, in which leaders move and caches fill.
const SETTLE: Duration = Duration::from_secs(4);
/// A product works again if it signs this many new positions.
const SIGNED_MIN: usize = 5;

/// How a process fails.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Signal {
    Kill,
    Stop,
}

/// The times of some votes, and what the processes used for them.
#[derive(Debug, Default)]
pub(super) struct Votes {
    pub(super) prevotes: Times,
    /// With their extensions.
    pub(super) precommits: Times,
    /// Processor time of all processes for one vote.
    pub(super) processor: Duration,
}

/// Dropping it ends the validators, the processes and the network, in this order.
pub(super) struct Sites {
    askers: Vec<Asker>,
    installed: Installed,
    answers: Arc<Answers>,
    is_idle: Arc<AtomicBool>,
    lab: Lab,
}

/// Starts a product, and gives it to `measure`. Its files are removed after a success.
pub(super) fn with_sites<T>(
    product: &Product,
    rtt_ms: u64,
    measure: impl FnOnce(&mut Sites) -> Outcome<T>,
) -> Outcome<T> {
    eprintln!("{}, {rtt_ms} ms between the sites", product.name());
    let home = workspace_root().join("target/bench-sites").join(std::process::id().to_string());
    let started = Sites::start(product, &home, Duration::from_millis(rtt_ms));
    let measured = started.and_then(|mut sites| measure(&mut sites));
    let measured =
        measured.map_err(|error| format!("{error}\nlogs and state are kept in {}", home.display()))?;
    std::fs::remove_dir_all(&home)?;
    Ok(measured)
}

impl Sites {
    /// Only the first validator node asks, and the leader of the product is on its site.
    fn start(product: &Product, home: &Path, rtt: Duration) -> Outcome<Self> {
        let lab = Lab::start(&SITES.map(|site| HostPlan::new(site, site)), 1)?;
        for (one, other) in [(0, 1), (0, 2), (1, 2)] {
            lab.rtt(SITES[one], SITES[other], rtt)?;
        }
        let key = SigningKey::from_bytes(&KEY_SEED);
        let (chain, answers, is_idle) = (Chain::begin(&key.verifying_key()), Arc::default(), Arc::default());
        let (mut askers, mut nodes) = (Vec::new(), Vec::new());
        for (signer, site) in SITES[..2].iter().enumerate() {
            let host = lab.host(site)?;
            let address =
                Address::Tcp { peer_id: None, host: host.address().to_string(), port: VALIDATOR_PORT };
            nodes.push(address.to_string());
            let (chain, answers, is_idle) = (chain.clone(), Arc::clone(&answers), Arc::clone(&is_idle));
            askers.push(Asker::start(host, Work { signer, address, chain, answers, is_idle })?);
        }
        askers[1].kill();
        let installed = product.install(&lab, home, (&key, &nodes), rtt)?;
        let sites = Self { askers, installed, answers, is_idle, lab };
        sites.new_signatures(Instant::now())?;
        sites.installed.lead_from_first_site(&sites.lab)?;
        sleep(SETTLE);
        Ok(sites)
    }

    /// Measures the votes of the first validator node for this time. A refusal is an error.
    pub(super) fn votes(&mut self, time: Duration) -> Outcome<Votes> {
        let (since, counters) = (Instant::now(), self.counters()?);
        sleep(time);
        let used: Duration = counters.iter().map(|(_, counters)| counters.since().processor).sum();
        let (answers, mut votes) = (self.answers.since(since), Votes::default());
        for Answer { position, asked_at, heard_at, refusal, .. } in &answers {
            if let Some(refusal) = refusal {
                return Err(format!("a vote was refused: {refusal}").into());
            }
            let times = if position.is_precommit { &mut votes.precommits } else { &mut votes.prevotes };
            times.add(*heard_at - *asked_at);
        }
        votes.processor = used.checked_div(answers.len().try_into()?).ok_or("no vote was answered")?;
        Ok(votes)
    }

    /// The same, while the last process hangs. With a split key, that is a cosigner.
    pub(super) fn votes_beside_hang(&mut self, time: Duration) -> Outcome<Votes> {
        let last = self.installed.stations.len() - 1;
        self.installed.stations[last].running()?.pause()?;
        let votes = self.votes(time);
        self.installed.stations[last].running()?.resume()?;
        sleep(SETTLE);
        votes
    }

    /// What each process uses while both validator nodes are connected, but ask for nothing.
    pub(super) fn idle(&mut self, time: Duration) -> Outcome<Vec<(String, Usage)>> {
        self.is_idle.store(true, Ordering::Relaxed);
        self.askers[1].revive();
        sleep(SETTLE);
        let counters = self.counters()?;
        sleep(time);
        let used = counters.into_iter().map(|(name, counters)| (name, counters.since())).collect();
        self.is_idle.store(false, Ordering::Relaxed);
        Ok(used)
    }

    /// The longest time without a new signature after a fault of the process that signs. Both validator nodes ask.
    pub(super) fn silence_after(&mut self, signal: Signal) -> Outcome<Duration> {
        self.askers[1].revive();
        self.new_signatures(Instant::now())?;
        sleep(SETTLE);
        let signing = wait_until("a standby", PATIENCE, || match self.installed.signing(&self.lab) {
            Ok(signing) => Seen::Done(signing),
            Err(error) => Seen::Pending(error.to_string()),
        })?;
        let fault_at = Instant::now();
        match signal {
            Signal::Kill => self.installed.stations[signing].kill()?,
            Signal::Stop => self.installed.stations[signing].running()?.pause()?,
        }
        let times = [vec![fault_at], self.new_signatures(fault_at)?].concat();
        self.installed.stations[signing].put_down()?;
        self.installed.stations[signing].start(&self.lab)?;
        Ok(times.windows(2).map(|pair| pair[1].saturating_duration_since(pair[0])).max().unwrap_or_default())
    }

    /// Waits for signatures at positions that had none before `since`. Returns their times.
    fn new_signatures(&self, since: Instant) -> Outcome<Vec<Instant>> {
        let earlier = since.checked_sub(SETTLE).unwrap_or(since);
        Ok(wait_until("new signatures", PATIENCE, || {
            let (answers, mut positions) = (self.answers.since(earlier), BTreeSet::new());
            let first =
                answers.iter().filter(|answer| answer.refusal.is_none() && positions.insert(answer.position));
            let times: Vec<Instant> = first.map(|answer| answer.heard_at).filter(|at| *at > since).collect();
            match times.len() {
                SIGNED_MIN.. => Seen::Done(times),
                _ => Seen::Pending(format!("the last answer is {:?}", answers.last())),
            }
        })?)
    }

    fn counters(&mut self) -> Outcome<Vec<(String, Counters)>> {
        let stations = self.installed.stations.iter_mut();
        stations
            .map(|station| Ok((station.name().to_owned(), Counters::of(station.running()?.id())?)))
            .collect()
    }
}
