//! `cargo xtask bench rivals`: Interlock beside other signers for CometBFT, on three sites.
//!
//! The products run one after the other, so that they do not share the processors. Each has its leader on the site of
//! the validator node that asks, unless the row says otherwise.

use std::path::PathBuf;
use std::time::Duration;

use interlock_testkit::program::{self, Profile};
use serde::Serialize;

use super::loopback::Times;
use super::sites::{Plan, Product, Signal, Sites, Usage, Votes, with_sites};
use crate::{Format, Outcome};

/// The round trip of the rows with a distance.
const FAR_MS: u64 = 40;
const MANY_CHAINS: u8 = 20;

#[derive(Debug, clap::Args)]
pub(crate) struct Options {
    /// The program of Interlock; without it, a release build of these sources
    #[arg(long, value_name = "PROGRAM")]
    interlock: Option<PathBuf>,
    /// The program of cosmosigner
    #[arg(long, value_name = "PROGRAM")]
    cosmosigner: Option<PathBuf>,
    /// The program of Horcrux
    #[arg(long, value_name = "PROGRAM")]
    horcrux: Option<PathBuf>,
    /// Another build of Interlock, such as the last release
    #[arg(long, value_name = "PROGRAM")]
    other_interlock: Option<PathBuf>,
    /// Time of each measurement without a fault
    #[arg(long, value_name = "S", default_value_t = 15, value_parser = clap::value_parser!(u64).range(1..=600))]
    seconds: u64,
    /// Faults of each kind; 0 leaves their rows out
    #[arg(long, value_name = "N", default_value_t = 5, value_parser = clap::value_parser!(u32).range(0..=100))]
    faults: u32,
    #[arg(long, value_enum, default_value = "table")]
    output: Format,
}

/// The figures of one product. Times are medians. `None`: not measured, or the measurement failed.
#[derive(Debug, Default, Serialize)]
struct Column {
    product: String,
    vote_ms: Option<f64>,
    far_vote_ms: Option<f64>,
    /// The leader is on another site than the validator node.
    other_site_vote_ms: Option<f64>,
    many_chains_vote_ms: Option<f64>,
    many_chains_vote_p99_ms: Option<f64>,
    many_chains_vote_kb: Option<f64>,
    many_chains_refused_percent: Option<f64>,
    /// With what the processes use between the votes.
    vote_processor_ms: Option<f64>,
    vote_processor_without_idle_ms: Option<f64>,
    vote_wake_ups: Option<f64>,
    silence_after_kill_ms: Option<f64>,
    silence_after_stop_ms: Option<f64>,
    idle: Vec<Idle>,
    failures: Vec<String>,
}

/// One process without votes.
#[derive(Debug, Serialize)]
struct Idle {
    process: String,
    percent_of_core: f64,
    wake_ups_per_s: f64,
}

pub(in crate::bench) fn run(options: &Options) -> Outcome<()> {
    let found = |given: &Option<PathBuf>| {
        let found =
            |path: &PathBuf| path.canonicalize().map_err(|error| format!("{}: {error}", path.display()));
        given.as_ref().map(found).transpose()
    };
    let (ours, other) = (found(&options.interlock)?, found(&options.other_interlock)?);
    let rivals = [
        found(&options.cosmosigner)?.map(Product::Cosmosigner),
        found(&options.horcrux)?.map(Product::Horcrux),
    ];
    if let Some(ended) = super::as_root() {
        return ended;
    }
    let build = || {
        eprintln!("building interlock");
        program::build("interlock", Profile::Release)
    };
    let mut products = Vec::new();
    for (program, remark) in [(Some(ours.map_or_else(build, Ok)?), ""), (other, " (other)")] {
        let Some(program) = program else { continue };
        products.push((Product::Interlock(program.clone()), remark));
        products.push((Product::InterlockSplit(program), remark));
    }
    products.extend(rivals.into_iter().flatten().map(|product| (product, "")));
    let columns: Vec<Column> =
        products.iter().map(|(product, remark)| measure(product, remark, options)).collect();
    match options.output {
        Format::Json => println!("{}", serde_json::to_string(&columns)?),
        Format::Table => print!("{}", table(&columns)),
    }
    let failures: Vec<String> = columns.into_iter().flat_map(|column| column.failures).collect();
    if failures.is_empty() { Ok(()) } else { Err(failures.join("\n").into()) }
}

/// A failure leaves its cells empty, so that the other minutes of the run are not lost.
fn measure(product: &Product, remark: &str, options: &Options) -> Column {
    let time = Duration::from_secs(options.seconds);
    let mut column = Column { product: format!("{}{remark}", product.name()), ..Column::default() };
    let far = Plan { is_leader_fixed: true, ..Plan::at(FAR_MS) };
    let results = [
        with_sites(product, Plan::at(0), |sites| measure_near(sites, options, &mut column)),
        with_sites(product, far, |sites| {
            column.far_vote_ms = Some(millis(times(sites.votes_led_from(0, time)?).at(50)));
            sites.lead_from(1)?;
            column.other_site_vote_ms = Some(millis(times(sites.votes_led_from(1, time)?).at(50)));
            Ok(())
        }),
        with_sites(product, Plan { many_chains: Some(MANY_CHAINS), ..far }, |sites| {
            // Under this load, a product may refuse some votes.
            let votes = sites.votes_and_refusals(time)?;
            column.many_chains_refused_percent =
                Some(100.0 * votes.refusals.len() as f64 / votes.count as f64);
            column.many_chains_vote_kb = Some(votes.bytes as f64 / 1e3 / votes.count as f64);
            let times = times(votes);
            column.many_chains_vote_ms = Some(millis(times.at(50)));
            column.many_chains_vote_p99_ms = Some(millis(times.at(99)));
            Ok(())
        }),
    ];
    let errors = results.into_iter().filter_map(Result::err);
    column.failures = errors.map(|error| format!("{}: {error}", column.product)).collect();
    column
}

fn measure_near(sites: &mut Sites, options: &Options, column: &mut Column) -> Outcome<()> {
    let time = Duration::from_secs(options.seconds);
    let votes = sites.votes_led_from(0, time)?;
    let of_process = |(process, Usage { processor, wake_ups, within, .. })| Idle {
        process,
        percent_of_core: 100.0 * processor.div_duration_f64(within),
        wake_ups_per_s: wake_ups as f64 / within.as_secs_f64(),
    };
    column.idle = sites.idle(time)?.into_iter().map(of_process).collect();
    let idle_ms = column.idle_percent().unwrap_or_default() / 100.0 * millis(votes.within);
    column.vote_processor_ms = Some(millis(votes.processor()) / votes.count as f64);
    column.vote_processor_without_idle_ms = Some((millis(votes.processor()) - idle_ms) / votes.count as f64);
    column.vote_wake_ups = Some(votes.wake_ups_per_vote());
    column.vote_ms = Some(millis(times(votes).at(50)));
    let mut silence = |signal| -> Outcome<Option<f64>> {
        let mut times = Times::default();
        for _ in 0..options.faults {
            times.add(sites.silence_after(signal)?);
        }
        Ok((options.faults > 0).then(|| millis(times.at(50))))
    };
    column.silence_after_kill_ms = silence(Signal::Kill)?;
    column.silence_after_stop_ms = silence(Signal::Stop)?;
    Ok(())
}

impl Column {
    fn idle_percent(&self) -> Option<f64> {
        self.idle.iter().map(|idle| idle.percent_of_core).reduce(|sum, percent| sum + percent)
    }
}

fn times(Votes { mut prevotes, precommits, .. }: Votes) -> Times {
    prevotes.merge(precommits);
    prevotes
}

fn millis(time: Duration) -> f64 {
    time.as_secs_f64() * 1e3
}

/// A row without any figure is left out.
fn table(columns: &[Column]) -> String {
    let line = |title: &str, cell: &dyn Fn(&Column) -> String| {
        let cell = |column: &Column| format!("{:>1$}", cell(column), column.product.len().max(9) + 3);
        format!("{title:<44}{}\n", columns.iter().map(cell).collect::<String>())
    };
    let row = |title: &str, unit: &str, figure: fn(&Column) -> Option<f64>| {
        let cell =
            |column: &Column| figure(column).map_or("failed".to_owned(), |it| format!("{it:.1} {unit}"));
        if columns.iter().any(|column| figure(column).is_some()) { line(title, &cell) } else { String::new() }
    };
    let mut text = [
        line("", &|column| column.product.clone()),
        row("one vote", "ms", |column| column.vote_ms),
        row(&format!("one vote, {FAR_MS} ms between the sites"), "ms", |column| column.far_vote_ms),
        row("  the leader on another site", "ms", |column| column.other_site_vote_ms),
        row(&format!("  {MANY_CHAINS} chains on all three sites"), "ms", |column| column.many_chains_vote_ms),
        row("  the same, p99", "ms", |column| column.many_chains_vote_p99_ms),
        row("  the same, refused votes", "%", |column| column.many_chains_refused_percent),
        row("  the same, traffic for one vote", "kB", |column| column.many_chains_vote_kb),
        row("processor time for one vote", "ms", |column| column.vote_processor_ms),
        row("  without the idle share", "ms", |column| column.vote_processor_without_idle_ms),
        row("wake-ups for one vote", "", |column| column.vote_wake_ups),
        row("no signature after kill -9", "ms", |column| column.silence_after_kill_ms),
        row("no signature after kill -STOP", "ms", |column| column.silence_after_stop_ms),
        row("idle, all processes, share of one core", "%", Column::idle_percent),
    ]
    .concat();
    for Column { product, idle, .. } in columns {
        text += &format!("\nidle {product}\n");
        for Idle { process, percent_of_core, wake_ups_per_s } in idle {
            text += &format!("  {process:<12}{percent_of_core:>6.2} %{wake_ups_per_s:>6.0} wake-ups per s\n");
        }
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::Parser;

    #[derive(Parser)]
    struct Line {
        #[command(flatten)]
        options: Options,
    }

    /// A run takes minutes, and the other products come last.
    #[test]
    fn a_missing_program_is_named_before_anything_is_built_or_measured() {
        for option in ["--interlock", "--other-interlock", "--cosmosigner", "--horcrux"] {
            let Line { options } = Line::parse_from(["rivals", "--faults", "0", option, "/no/such/program"]);
            let error = run(&options).unwrap_err().to_string();
            assert!(error.starts_with("/no/such/program"), "{option}: {error}");
        }
    }
}
