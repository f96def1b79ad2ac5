//! `cargo xtask bench rivals`: Interlock beside other signers for CometBFT, on three sites.
//!
//! The products run one after the other, so that they do not share the processors. Each has its leader on the site of
//! the validator node that asks.

use std::path::PathBuf;
use std::time::Duration;

use interlock_testkit::program::{self, Profile};
use serde::Serialize;

use super::loopback::Times;
use super::sites::{Product, Signal, Usage, Votes, with_sites};
use crate::{Format, Outcome};

/// The round trip of the row with a distance.
const FAR_MS: u64 = 40;

#[derive(Debug, clap::Args)]
pub(crate) struct Options {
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
    /// Faults of each kind
    #[arg(long, value_name = "N", default_value_t = 5, value_parser = clap::value_parser!(u32).range(1..=100))]
    faults: u32,
    #[arg(long, value_enum, default_value = "table")]
    output: Format,
}

/// The figures of one product. Times are medians.
#[derive(Debug, Serialize)]
struct Column {
    product: String,
    vote_ms: f64,
    far_vote_ms: f64,
    vote_processor_ms: f64,
    silence_after_kill_ms: f64,
    silence_after_stop_ms: f64,
    idle: Vec<Idle>,
}

/// One process without votes.
#[derive(Debug, Serialize)]
struct Idle {
    process: String,
    percent_of_core: f64,
    wake_ups_per_s: f64,
}

pub(in crate::bench) fn run(options: &Options) -> Outcome<()> {
    if let Some(ended) = super::as_root() {
        return ended;
    }
    let found = |given: &Option<PathBuf>| {
        let found =
            |path: &PathBuf| path.canonicalize().map_err(|error| format!("{}: {error}", path.display()));
        given.as_ref().map(found).transpose()
    };
    let others = [
        found(&options.other_interlock)?.map(|program| (Product::Interlock(program), " (other)")),
        found(&options.cosmosigner)?.map(|program| (Product::Cosmosigner(program), "")),
        found(&options.horcrux)?.map(|program| (Product::Horcrux(program), "")),
    ];
    eprintln!("building interlock");
    let program = program::build("interlock", Profile::Release)?;
    let ours = [(Product::Interlock(program.clone()), ""), (Product::InterlockSplit(program), "")];
    let mut columns = Vec::new();
    for (product, remark) in ours.into_iter().chain(others.into_iter().flatten()) {
        columns.push(measure(&product, format!("{}{remark}", product.name()), options)?);
    }
    match options.output {
        Format::Json => println!("{}", serde_json::to_string(&columns)?),
        Format::Table => print!("{}", table(&columns)),
    }
    Ok(())
}

fn measure(product: &Product, name: String, options: &Options) -> Outcome<Column> {
    let time = Duration::from_secs(options.seconds);
    let median = |Votes { mut prevotes, precommits, .. }| {
        prevotes.merge(precommits);
        millis(prevotes.at(50))
    };
    let far_vote_ms = median(with_sites(product, FAR_MS, |sites| sites.votes(time))?);
    with_sites(product, 0, |sites| {
        let (votes, idle) = (sites.votes(time)?, sites.idle(time)?);
        let mut silence = |signal| -> Outcome<f64> {
            let mut times = Times::default();
            for _ in 0..options.faults {
                times.add(sites.silence_after(signal)?);
            }
            Ok(millis(times.at(50)))
        };
        let of_process = |(process, Usage { processor, wake_ups, within })| Idle {
            process,
            percent_of_core: 100.0 * processor.div_duration_f64(within),
            wake_ups_per_s: wake_ups as f64 / within.as_secs_f64(),
        };
        Ok(Column {
            product: name,
            vote_processor_ms: millis(votes.processor),
            vote_ms: median(votes),
            far_vote_ms,
            silence_after_kill_ms: silence(Signal::Kill)?,
            silence_after_stop_ms: silence(Signal::Stop)?,
            idle: idle.into_iter().map(of_process).collect(),
        })
    })
}

fn millis(time: Duration) -> f64 {
    time.as_secs_f64() * 1e3
}

fn table(columns: &[Column]) -> String {
    let row = |title: &str, cell: fn(&Column) -> String| {
        format!(
            "{title:<40}{}\n",
            columns.iter().map(|column| format!("{:>19}", cell(column))).collect::<String>()
        )
    };
    let mut text = [
        row("", |column| column.product.clone()),
        row("one vote", |column| format!("{:.1} ms", column.vote_ms)),
        row(&format!("one vote, {FAR_MS} ms between the sites"), |column| {
            format!("{:.1} ms", column.far_vote_ms)
        }),
        row("processor time for one vote", |column| format!("{:.1} ms", column.vote_processor_ms)),
        row("no signature after kill -9", |column| format!("{:.0} ms", column.silence_after_kill_ms)),
        row("no signature after kill -STOP", |column| format!("{:.0} ms", column.silence_after_stop_ms)),
        row("idle, all processes, share of one core", |column| {
            format!("{:.1} %", column.idle.iter().map(|idle| idle.percent_of_core).sum::<f64>())
        }),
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
