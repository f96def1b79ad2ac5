//! The comparison: both systems stand side by side and are measured in turn; each row is the median over the rounds.

use crate::etcd::Etcd;
use crate::floor::{self, Floor};
use crate::guard::Guard;
use crate::options::{Format, Options};
use crate::rows::{self, More, Row, median};
use crate::servers::{Server, syncs_of};
use crate::site::Site;
use crate::slow_sync::Syncs;
use crate::{Outcome, say};
use interlock_bench::{BenchKeys, Client, Measured, Phase, closed, latency_against_load};
use std::time::Duration;

/// Connections that the callers share, in both systems.
const CONNECTIONS_MAX: usize = 16;
/// Numbers of clients for which syncs are counted without being slowed.
const COUNTED_CLIENTS: [usize; 2] = [1, 64];

/// All that is measured in turn.
#[derive(Default)]
struct Sides {
    etcd: Rounds,
    /// Each caller as a process of its own, as etcd's callers are.
    guard: Rounds,
    /// The callers of one connection as callers in one signer process.
    together: Rounds,
    /// Like `guard`, with another build.
    other: Rounds,
}

/// Numbers of clients that are measured over distances.
const FAR_CLIENTS: [usize; 2] = [1, 64];

/// What one system did, over all rounds.
#[derive(Default)]
struct Rounds {
    p50_us: Vec<f64>,
    p99_us: Vec<f64>,
    per_second: Vec<f64>,
    syncs: Vec<f64>,
}

impl Rounds {
    fn add(&mut self, measured: &Measured, syncs: Option<u64>) -> Outcome<()> {
        let quantiles = measured.latencies.quantiles().ok_or("nothing was measured")?;
        self.p50_us.push(quantiles.p50_us);
        self.p99_us.push(quantiles.p99_us);
        self.per_second.push(measured.per_second());
        self.syncs.extend(syncs.map(|syncs| syncs as f64 / measured.latencies.count() as f64));
        Ok(())
    }
}

fn whole(values: &[f64]) -> u64 {
    median(values).unwrap_or(0.0).round() as u64
}

/// Both systems, running.
struct Contest {
    etcd: Etcd,
    guard: Guard,
    keys: BenchKeys,
    other: Option<(Guard, BenchKeys)>,
    /// Keys of etcd are not used twice.
    runs: usize,
    _directory: tempfile::TempDir,
    /// After the servers: the network ends with it.
    _site: Site,
}

/// All rows on the loopback.
pub(crate) async fn run(options: &Options) -> Outcome<Vec<Row>> {
    let mut rows = Vec::new();
    for extra_ms in options.fsync_extra_ms.iter().copied() {
        let syncs = Syncs::of_extra_ms(extra_ms);
        let floor = floor::measure(&options.directory, syncs)?;
        say(&format!(
            "fsync + {extra_ms} ms: floor {:.0} us = sync {:.0} + round trip {:.0}; two of three synced at once: {:.0}",
            floor.sum_us(),
            floor.sync_us,
            floor.round_trip_us,
            floor.majority_sync_us
        ));
        let mut contest = Contest::start(Site::loopback(), options, syncs).await?;
        for clients in options.clients.iter().copied() {
            let row = contest.row(options, clients, (extra_ms, 0), floor).await?;
            show(options, &row)?;
            rows.push(row);
        }
    }
    if options.fsync_extra_ms.contains(&0)
        && options.clients.iter().any(|clients| COUNTED_CLIENTS.contains(clients))
    {
        count_syncs(options, &mut rows).await?;
    }
    Ok(rows)
}

/// The rows over distances, whose callers run inside the network: to be called on a thread without a runtime.
pub(crate) fn over_network(options: &Options) -> Outcome<Vec<Row>> {
    let mut rows = Vec::new();
    for rtt_ms in options.rtt_ms.iter().copied() {
        let site = Site::network(Duration::from_millis(rtt_ms))?;
        let Some(caller) = site.caller()? else { continue };
        let measured = std::thread::scope(|scope| {
            let inside = scope.spawn(move || {
                // Threads that are started from here on are inside as well.
                caller.enter()?;
                tokio::runtime::Runtime::new()?.block_on(rows_of(options, site, rtt_ms))
            });
            inside.join().map_err(|_| "the thread of the callers panicked")?
        });
        rows.extend(measured?);
    }
    Ok(rows)
}

async fn rows_of(options: &Options, site: Site, rtt_ms: u64) -> Outcome<Vec<Row>> {
    let rtt_us = site.measured_rtt()?.map_or(0.0, |rtt| rtt.as_secs_f64() * 1e6);
    let floor = Floor { round_trip_us: rtt_us, ..floor::measure(&options.directory, Syncs::Untouched)? };
    say(&format!("5 members at {rtt_ms} ms: measured {rtt_us:.0} us, floor {:.0} us", floor.sum_us()));
    let mut contest = Contest::start(site, options, Syncs::Untouched).await?;
    let mut rows = Vec::new();
    for clients in options.clients.iter().copied().filter(|clients| FAR_CLIENTS.contains(clients)) {
        let row = contest.row(options, clients, (0, rtt_ms), floor).await?;
        show(options, &row)?;
        rows.push(row);
    }
    Ok(rows)
}

/// The picture and the table of all rows.
pub(crate) fn finish(options: &Options, rows: &[Row]) -> Outcome<()> {
    if let Some(path) = &options.plot {
        std::fs::write(path, latency_against_load("closed load, p50", &rows::series(rows)))?;
    }
    if options.output == Format::Table {
        println!("{}", rows::table(rows).trim_end());
    }
    Ok(())
}

fn show(options: &Options, row: &Row) -> Outcome<()> {
    match options.output {
        Format::Json => println!("{}", serde_json::to_string(row)?),
        Format::Table => say(rows::table(std::slice::from_ref(row)).trim_end()),
    }
    Ok(())
}

/// A tracer disturbs what is fast, so syncs that are not slowed are counted in a run of their own.
async fn count_syncs(options: &Options, rows: &mut [Row]) -> Outcome<()> {
    let mut contest = Contest::start(Site::loopback(), options, Syncs::Counted).await?;
    let once = Options { rounds: 1, ..options.clone() };
    for clients in COUNTED_CLIENTS.into_iter().filter(|clients| options.clients.contains(clients)) {
        let Sides { etcd, guard, .. } = contest.rounds(&once, clients).await?;
        let (etcd, guard) = (median(&etcd.syncs), median(&guard.syncs));
        say(&format!(
            "{clients} clients: syncs per operation, all members: etcd {etcd:.2?}, interlock {guard:.2?}"
        ));
        for row in rows.iter_mut().filter(|row| row.clients == clients && row.fsync_extra_ms == 0) {
            row.more.etcd_syncs = etcd;
            row.more.interlock_syncs = guard;
        }
    }
    Ok(())
}

impl Contest {
    async fn start(site: Site, options: &Options, syncs: Syncs) -> Outcome<Self> {
        let directory = tempfile::tempdir_in(&options.directory)?;
        let etcd = Etcd::start(&site, &options.etcd, &directory.path().join("etcd"), syncs).await?;
        let guard = Guard::start(&site, &options.interlock, &directory.path().join("guard"), syncs).await?;
        let key_count = options.clients.iter().copied().max().unwrap_or(1).max(64);
        let keys = guard.lease(key_count).await?;
        let mut other = None;
        if let Some(program) = &options.other_interlock {
            let guard = Guard::start(&site, program, &directory.path().join("other"), syncs).await?;
            let keys = guard.lease(key_count).await?;
            other = Some((guard, keys));
        }
        Ok(Self { etcd, guard, keys, other, runs: 0, _directory: directory, _site: site })
    }

    async fn row(
        &mut self,
        options: &Options,
        clients: usize,
        (extra_ms, rtt_ms): (u64, u64),
        floor: Floor,
    ) -> Outcome<Row> {
        let Sides { etcd, guard, together, other } = self.rounds(options, clients).await?;
        let alone = clients == 1;
        Ok(Row {
            clients,
            fsync_extra_ms: extra_ms,
            rtt_ms,
            floor_p50_us: floor.sum_us().round() as u64,
            etcd_p50_us: whole(&etcd.p50_us),
            interlock_p50_us: whole(&guard.p50_us),
            etcd_ops: whole(&etcd.per_second),
            interlock_ops: whole(&guard.per_second),
            more: More {
                etcd_p99_us: whole(&etcd.p99_us),
                interlock_p99_us: whole(&guard.p99_us),
                etcd_syncs: median(&etcd.syncs),
                interlock_syncs: median(&guard.syncs),
                together_p50_us: (!alone).then(|| whole(&together.p50_us)),
                together_ops: (!alone).then(|| whole(&together.per_second)),
                other_p99_us: self.other.is_some().then(|| whole(&other.p99_us)),
                other_ops: self.other.is_some().then(|| whole(&other.per_second)),
            },
        })
    }

    /// In turn, so that what else the machine does hits all alike. One caller has nobody to travel with.
    async fn rounds(&mut self, options: &Options, clients: usize) -> Outcome<Sides> {
        let mut sides = Sides::default();
        let connections = clients.min(CONNECTIONS_MAX);
        let phase = Phase { warm_up: options.warm_up, measure: options.measure };
        for _ in 0..options.rounds {
            self.runs += 1;
            let callers = self.etcd.callers(clients, connections, self.runs)?;
            let (_, measured, syncs) = measure(callers, phase, &self.etcd.servers).await?;
            sides.etcd.add(&measured, syncs)?;
            let callers = self.guard.bench.approvers_apart(&self.keys, clients, connections)?;
            let (callers, measured, syncs) = measure(callers, phase, &self.guard.servers).await?;
            self.keys.advance(callers);
            sides.guard.add(&measured, syncs)?;
            if let Some((guard, keys)) = &mut self.other {
                let callers = guard.bench.approvers_apart(keys, clients, connections)?;
                let (callers, measured, syncs) = measure(callers, phase, &guard.servers).await?;
                keys.advance(callers);
                sides.other.add(&measured, syncs)?;
            }
            if clients > 1 {
                let callers = self.guard.bench.approvers(&self.keys, clients, connections)?;
                let (callers, measured, syncs) = measure(callers, phase, &self.guard.servers).await?;
                self.keys.advance(callers);
                sides.together.add(&measured, syncs)?;
            }
        }
        Ok(sides)
    }
}

/// Runs the load. Failures are no latency: any is an error of the run, for half of the calls may not be the slow half.
async fn measure<C: Client>(
    callers: Vec<C>,
    phase: Phase,
    servers: &[Server],
) -> Outcome<(Vec<C>, Measured, Option<u64>)> {
    let warm = Phase { warm_up: phase.warm_up, measure: Duration::ZERO };
    let (callers, _) = closed(callers, warm).await?;
    let before = syncs_of(servers)?;
    let (callers, measured) = closed(callers, Phase { warm_up: Duration::ZERO, ..phase }).await?;
    let after = syncs_of(servers)?;
    if measured.failed > 0 {
        let first = measured.first_failure.clone().unwrap_or_default();
        return Err(format!("{} calls failed; the first: {first}", measured.failed).into());
    }
    Ok((callers, measured.succeeded()?, after.zip(before).map(|(after, before)| after - before)))
}
