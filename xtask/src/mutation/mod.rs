//! `cargo xtask mutation` tests the tests. It plants safety bugs in a copy of the sources, and a named test must fail
//! for each. It also plants changes without any effect, for which no test may fail.
//!
//! The bugs are text files in `xtask/mutations/`, with one directory per layer. They contain exact replacements in the
//! real sources. The product has no switch for a bug, and none can be built into it. Only the copy has one, so that all
//! bugs are built at once, as tests, in a separate directory. A bug that no longer matches its source is an error, so
//! it cannot be silently skipped.

mod caught;
mod layer;
mod plant;
mod report;
mod run;
mod tree;
mod weave;

use crate::binaries::Binary;
use crate::{Format, Outcome};
pub(crate) use caught::any_passed;
use caught::{Caught, Trials};
use layer::Layer;
use plant::{Kind, Plant, Proof};
use std::collections::{BTreeMap, BTreeSet};
use std::num::NonZeroUsize;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Instant;
use tree::Tree;
pub(crate) use tree::borrow_dependencies;

/// What to plant.
#[derive(Debug, clap::Args)]
pub(crate) struct Options {
    /// Only bugs of these layers
    #[arg(long = "layer", value_name = "NAME", value_delimiter = ',')]
    layers: Vec<Layer>,
    /// Only bugs whose name contains one of these
    #[arg(long, value_name = "TEXT", value_delimiter = ',')]
    only: Vec<String>,
    /// Leave out the harmless changes. Each one in `core` costs a whole run of the model
    #[arg(long)]
    no_neutral: bool,
    /// Bugs at once. Many tests notice their bug only at a deadline
    #[arg(long, value_name = "N", default_value = "1")]
    jobs: NonZeroUsize,
    #[arg(long, value_enum, default_value = "table")]
    output: Format,
}

/// One planted change with its result.
struct Row {
    layer: Layer,
    plant: Plant,
    caught: Caught,
}

impl Row {
    fn is_as_expected(&self) -> bool {
        match self.plant.kind {
            Kind::Bug => self.caught.is_caught(),
            Kind::Neutral => matches!(self.caught, Caught::ByNothing),
        }
    }
}

/// Plants the selected bugs.
pub(crate) fn run(options: &Options) -> Outcome<()> {
    let plants = all()?;
    let chosen = chosen(options, &plants);
    if chosen.is_empty() {
        return Err("no planted bug has such a name".into());
    }
    let rows = try_all(&plants, &chosen, options.jobs)?;
    match options.output {
        Format::Json => println!("{}", report::json(&rows)?),
        Format::Table => print!("{}", report::text(&rows)),
    }
    verdict(&rows)
}

/// All bugs. The number of a bug is its position, starting at one.
fn all() -> Outcome<Vec<(Layer, Plant)>> {
    let mut plants = Vec::new();
    for layer in Layer::ALL {
        plants.extend(plant::load(&layer.directory())?.into_iter().map(|plant| (layer, plant)));
    }
    Ok(plants)
}

/// Each bug must name a test that exists. Otherwise, a renamed test would be noticed only in the full tier.
pub(crate) fn check_test_names(tests: &[(&Binary, &str)]) -> Outcome<()> {
    let exists = |proof: &Proof| {
        tests.iter().any(|(binary, name)| proof.is_in(binary) && name.contains(&proof.filter))
    };
    for (layer, plant) in all()? {
        if let Some(proof) = plant.proofs.iter().find(|proof| !exists(proof)) {
            let folder = layer.directory();
            return Err(format!("no test matches `{proof}`; correct it in {}", folder.display()).into());
        }
    }
    Ok(())
}

/// The numbers of the selected bugs.
fn chosen(options: &Options, plants: &[(Layer, Plant)]) -> Vec<usize> {
    let Options { layers, only, no_neutral, .. } = options;
    let is_chosen = |(_, (layer, plant)): &(usize, &(Layer, Plant))| {
        let of_layer = layers.is_empty() || layers.contains(layer);
        let is_named = only.is_empty() || only.iter().any(|only| plant.name.contains(only.as_str()));
        of_layer && is_named && !(*no_neutral && plant.kind == Kind::Neutral)
    };
    (1..).zip(plants).filter(is_chosen).map(|(number, _)| number).collect()
}

/// Tries each bug. The copy always contains all bugs, so that the next run need not build it again.
fn try_all(plants: &[(Layer, Plant)], chosen: &[usize], jobs: NonZeroUsize) -> Outcome<Vec<Row>> {
    let tried: Vec<(usize, &(Layer, Plant))> =
        chosen.iter().map(|number| (*number, &plants[number - 1])).collect();
    let proofs: BTreeSet<&Proof> = tried.iter().flat_map(|(_, (_, plant))| &plant.proofs).collect();
    let tree = Tree::copy(&plants.iter().map(|(_, plant)| plant).collect::<Vec<_>>())?;
    let built = run::build(&tree, &proofs)?;
    let trials = Trials::new(|proof: &Proof, number| built.run(proof, number));

    let next = AtomicUsize::new(0);
    let work = || {
        let mut rows = Vec::new();
        while let Some((number, (layer, plant))) = tried.get(next.fetch_add(1, Ordering::Relaxed)) {
            let started = Instant::now();
            let caught = trials
                .check(&plant.proofs, *number)
                .unwrap_or_else(|error| Caught::Broken(error.to_string()));
            eprintln!("{}: caught by {caught} ({:.0} s)", plant.name, started.elapsed().as_secs_f64());
            rows.push((*number, Row { layer: *layer, plant: plant.clone(), caught }));
        }
        rows
    };
    let rows: BTreeMap<usize, Row> = std::thread::scope(|scope| {
        let workers: Vec<_> = (0..jobs.get()).map(|_| scope.spawn(work)).collect();
        workers.into_iter().flat_map(|worker| worker.join().expect("a trial does not panic")).collect()
    });
    Ok(rows.into_values().collect())
}

fn verdict(rows: &[Row]) -> Outcome<()> {
    let wrong: Vec<String> = rows
        .iter()
        .filter(|row| !row.is_as_expected())
        .map(|Row { plant, caught, .. }| match plant.kind {
            Kind::Bug => format!("{} was not caught: caught by {caught}", plant.name),
            Kind::Neutral => format!("{} changes nothing, but was caught by {caught}", plant.name),
        })
        .collect();
    if wrong.is_empty() { Ok(()) } else { Err(wrong.join("; ").into()) }
}

#[cfg(test)]
mod tests {
    use super::caught::Catch;
    use super::*;

    fn row(name: &str, kind: Kind, caught: Caught) -> Row {
        let (name, why) = (name.to_owned(), "w".to_owned());
        Row {
            layer: Layer::Core,
            plant: Plant { name, kind, why, proofs: Vec::new(), hunks: Vec::new() },
            caught,
        }
    }

    #[test]
    fn a_bug_that_survives_and_a_neutral_change_that_fails_are_errors() {
        let by = || Caught::By(Catch { tests: vec!["t".to_owned()], assertion: String::new() });
        let bug = |caught| row("bug", Kind::Bug, caught);
        let same = |caught| row("same", Kind::Neutral, caught);
        verdict(&[bug(by()), same(Caught::ByNothing)]).unwrap();
        let error = verdict(&[bug(Caught::ByNothing), same(by())]).unwrap_err().to_string();
        assert_eq!(error, "bug was not caught: caught by nothing; same changes nothing, but was caught by t");
        for nothing in [Caught::TooLate(3), Caught::Broken("b".to_owned())] {
            verdict(&[bug(nothing)]).unwrap_err();
        }
        verdict(&[same(Caught::Broken("b".to_owned()))]).unwrap_err();
    }

    #[test]
    fn a_bug_without_its_test_is_an_error() {
        assert!(check_test_names(&[]).unwrap_err().to_string().contains("no test matches"));
    }

    /// A fast check for each change, so that an outdated bug is found before it is planted again.
    #[test]
    fn every_bug_fits_the_sources_as_they_are() {
        let plants = all().unwrap();
        let plants: Vec<&Plant> = plants.iter().map(|(_, plant)| plant).collect();
        tree::planted(&crate::workspace_root(), &plants).unwrap();
        let mut packages = plants.iter().flat_map(|plant| &plant.proofs).map(|proof| proof.package.as_str());
        assert_eq!(packages.find(|package| run::WITHOUT_PROOF.contains(package)), None);
    }
}
