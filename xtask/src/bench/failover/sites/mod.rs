//! One signer product on three sites, with validator nodes. Each product gets the same requests and the same faults, so
//! that their times can be compared.

mod interlock;
mod plan;
mod product;
mod rivals;
mod trace;
mod usage;

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::thread::sleep;
use std::time::{Duration, Instant};

use interlock_testkit::lab::{HostPlan, Lab};
use interlock_testkit::wait::{Seen, wait_until};

use super::asker::{Asker, Work};
use super::loopback::Times;
use super::signatures::{Answer, Answers};
use super::world::Station;
use crate::{Outcome, workspace_root};
pub(super) use plan::Plan;
use product::Installed;
pub(super) use product::Product;
use trace::Calls;
use usage::Counters;
pub(super) use usage::{Usage, written_kib};

const SITES: [&str; 3] = ["site-1", "site-2", "site-3"];
/// Longest wait until a product signs, at the start or after a fault.
const PATIENCE: Duration = Duration::from_secs(90);
/// Time after a start or a fault, in which leaders move and caches fill.
const SETTLE: Duration = Duration::from_secs(4);
/// A signer of Interlock looks for a near follower at most every 10 s.
const SETTLE_BESIDE_FOLLOWER: Duration = Duration::from_secs(12);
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
    /// With the refused ones.
    pub(super) count: usize,
    pub(super) refusals: Vec<String>,
    /// Without the answers of standbys, which repeat them.
    pub(super) signatures: usize,
    /// For each process. Guard nodes come before signers.
    pub(super) used: Vec<Usage>,
    /// Traffic between the sites.
    pub(super) bytes: u64,
    pub(super) within: Duration,
}

impl Votes {
    /// Processor time of all processes.
    pub(super) fn processor(&self) -> Duration {
        self.used.iter().map(|usage| usage.processor).sum()
    }

    /// Of all processes, with those that they also have while idle.
    pub(super) fn wake_ups_per_vote(&self) -> f64 {
        self.used.iter().map(|usage| usage.wake_ups).sum::<u64>() as f64 / self.count as f64
    }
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
    plan: Plan,
    measure: impl FnOnce(&mut Sites) -> Outcome<T>,
) -> Outcome<T> {
    static RUNS: AtomicU32 = AtomicU32::new(0);
    let chains = plan.many_chains.map(|count| format!(", {count} chains")).unwrap_or_default();
    eprintln!("{}, {} ms between the sites{chains}", product.name(), plan.rtt_ms);
    let run = format!("{}-{}", std::process::id(), RUNS.fetch_add(1, Ordering::Relaxed));
    let home = workspace_root().join("target/bench-sites").join(run);
    let started = Sites::start(product, &home, plan);
    let measured = started.and_then(|mut sites| measure(&mut sites));
    let measured =
        measured.map_err(|error| format!("{error}\nlogs and state are kept in {}", home.display()))?;
    std::fs::remove_dir_all(&home)?;
    Ok(measured)
}

impl Sites {
    /// Of a single chain, only the first validator node asks. The leader of the product is on the first site.
    fn start(product: &Product, home: &Path, plan: Plan) -> Outcome<Self> {
        let lab = Lab::start(&SITES.map(|site| HostPlan::new(site, site)), 1)?;
        for (one, other) in [(0, 1), (0, 2), (1, 2)] {
            lab.rtt(SITES[one], SITES[other], plan.rtt())?;
        }
        let validators = plan.validators(&lab)?;
        let (answers, is_idle) = (Arc::<Answers>::default(), Arc::<AtomicBool>::default());
        let mut askers = Vec::new();
        for validator in &validators {
            for (site, address) in validator.nodes.iter().cloned() {
                let (chain, answers, is_idle) = (validator.chain.clone(), answers.clone(), is_idle.clone());
                let work = Work { signer: askers.len(), address, chain, answers, is_idle };
                askers.push(Asker::start(lab.host(SITES[site])?, work)?);
            }
        }
        if plan.many_chains.is_none() {
            askers[1].kill();
        }
        let installed = product.install(&lab, home, plan, &validators)?;
        let mut sites = Self { askers, installed, answers, is_idle, lab };
        wait_until("a signature for each chain", PATIENCE, || {
            let nodes = validators[0].nodes.len();
            let has_none = |chain: &usize| {
                (0..nodes).all(|node| sites.answers.signed_by(chain * nodes + node).is_empty())
            };
            match (0..validators.len()).find(has_none) {
                Some(chain) => Seen::Pending(format!("{} has none", validators[chain].name)),
                None => Seen::Done(()),
            }
        })?;
        sites.lead_from(0)?;
        Ok(sites)
    }

    /// Moves the leader to this site, and waits until the product signs as usual.
    pub(super) fn lead_from(&mut self, site: usize) -> Outcome<()> {
        self.installed.lead_from(&self.lab, site)?;
        self.new_signatures(Instant::now())?;
        let is_any_elsewhere = site > 0 || self.askers.len() > 2;
        sleep(if is_any_elsewhere { SETTLE_BESIDE_FOLLOWER } else { SETTLE });
        Ok(())
    }

    /// Moves all leases of Interlock to the first site.
    pub(super) fn hold_on_first_site(&self, signers_per_site: u8) -> Outcome<()> {
        for standby in (0..signers_per_site).map(|group| interlock::signer_name(1, group)) {
            for option in ["--all-from", "--allow"] {
                self.installed
                    .manage_until_done(&self.lab, &["failover", option, &standby, "--reason", "bench"])?;
            }
        }
        Ok(())
    }

    /// Like [`Self::votes`]. It is an error if the leader has left this site afterwards.
    pub(super) fn votes_led_from(&mut self, site: usize, time: Duration) -> Outcome<Votes> {
        let votes = self.votes(time)?;
        self.check_leader(site).map(|()| votes)
    }

    pub(super) fn check_leader(&self, site: usize) -> Outcome<()> {
        let leader = self.installed.leader(&self.lab)?;
        if leader == site { Ok(()) } else { Err(format!("the leader moved to {}", SITES[leader]).into()) }
    }

    /// Measures the votes for this time. A refusal is an error.
    pub(super) fn votes(&mut self, time: Duration) -> Outcome<Votes> {
        let votes = self.votes_and_refusals(time)?;
        match votes.refusals.first() {
            Some(refusal) => Err(format!("a vote was refused: {refusal}").into()),
            None => Ok(votes),
        }
    }

    /// The times are those of the signed votes.
    pub(super) fn votes_and_refusals(&mut self, time: Duration) -> Outcome<Votes> {
        let (since, counters) = (Instant::now(), self.counters()?);
        let bytes_before = self.lab.counts().bytes;
        sleep(time);
        let bytes = self.lab.counts().bytes - bytes_before;
        let used = counters.iter().map(|(_, counters)| counters.since()).collect();
        let answers = self.answers.since(since);
        let signatures = answers.iter().filter(|answer| answer.is_signature()).count();
        let within = since.elapsed();
        let mut votes = Votes { count: answers.len(), signatures, used, bytes, within, ..Votes::default() };
        for Answer { position, asked_at, heard_at, refusal, .. } in &answers {
            if let Some(refusal) = refusal {
                votes.refusals.push(refusal.clone());
                continue;
            }
            let times = if position.is_precommit { &mut votes.precommits } else { &mut votes.prevotes };
            times.add(*heard_at - *asked_at);
        }
        if votes.refusals.len() == votes.count { Err("no vote was signed".into()) } else { Ok(votes) }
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

    /// All calls so far, if the plan has `is_traced`.
    pub(super) fn calls(&self) -> Outcome<Calls> {
        trace::calls(self.installed.stations.iter().map(Station::log))
    }

    /// The calls in one second without votes.
    pub(super) fn idle_calls(&self, time: Duration) -> Outcome<Calls> {
        self.is_idle.store(true, Ordering::Relaxed);
        sleep(SETTLE / 2);
        let (before, since) = (self.calls()?, Instant::now());
        sleep(time);
        let (after, seconds) = (self.calls()?, since.elapsed().as_secs_f64());
        self.is_idle.store(false, Ordering::Relaxed);
        let syncs = (after.syncs - before.syncs) / seconds;
        Ok(Calls { syncs, messages: (after.messages - before.messages) / seconds })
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
