//! The page of results, for readers and for `results.md` of this crate.

use crate::identity::{Clause, IdentitySetting, check_identity};
use crate::plant::Plant;
use crate::restore::{RestoreSetting, check_restore};
use crate::run::{Outcome, check, check_planted};
use crate::setting::Setting;
use crate::worlds::{Size, World, setting};
use std::collections::BTreeSet;

const INTRODUCTION: &str = "\
Every state within the bounds was visited: nothing is sampled. The bounds say how often each thing may happen. Losses,
delays, repetitions and reorderings of messages, and pauses, are not bounded. `chaos-tests/model/src/lib.rs` says what
the worlds are made of, and which states are merged.
";

/// The header of the table of worlds.
const WORLDS: &str =
    "| World | Bounds | Depth | States | Broken | Never taken |\n|---|---|---|---|---|---|\n";

const PLANTED: &str = "\
## Planted bugs

Each has a small world of its own, which is explored up to the states in which an invariant is broken.

| Planted bug | States | Broken |
|---|---|---|
";

const IDENTITY: &str = "\
## Identity leases

Two guard nodes that lead in turn or both believe to, two holders, one key. The clocks of holders advance 4 s while
those of leaders advance 5 s. The rules are in `crates/core/src/identity.rs`. `chaos-tests/model/src/identity/mod.rs`
says which states are merged. Two holders must never run at once.

| Bounds | Depth | States | Two run |
|---|---|---|---|
";

const RESTORES: &str = "\
## Restores

One key, and an operator who says nothing false. `chaos-tests/model/src/restore/mod.rs` describes the worlds.

| World | States | Conflict | A key cannot sign again |
|---|---|---|---|
";

const CLAUSES: &str = "\nWithout one clause of the rules, two holders run after this many steps:\n
| Clause left out | What happens without it | Steps |\n|---|---|---|\n";

fn list(names: &[&str]) -> String {
    if names.is_empty() { "none".to_owned() } else { names.join(", ") }
}

fn names(invariants: &[crate::Invariant]) -> String {
    list(&invariants.iter().map(|invariant| invariant.name()).collect::<Vec<_>>())
}

fn world_line(setting: &Setting, outcome: &Outcome) -> String {
    format!(
        "| {}: {} | {} | {} | {} | {} | {} |\n",
        setting.name,
        setting.about,
        setting.bounds(),
        outcome.depth,
        outcome.unique_states,
        names(&outcome.broken),
        list(&outcome.never_taken),
    )
}

fn identity_lines(size: Size, mut progress: impl FnMut(&str)) -> (String, bool) {
    let (mut text, mut good) = (IDENTITY.to_owned(), true);
    for setting in IdentitySetting::all(size) {
        let outcome = check_identity(&setting);
        let broken = if outcome.both_run.is_some() { "yes" } else { "never" };
        good &= outcome.both_run.is_none() && outcome.second_runs;
        let (depth, states) = (outcome.depth, outcome.unique_states);
        let line = format!("| {} | {depth} | {states} | {broken} |\n", setting.bounds());
        progress(&line);
        text.push_str(&line);
    }
    text.push_str(CLAUSES);
    for clause in Clause::ALL {
        let steps = check_identity(&clause.setting()).both_run.map(|path| path.lines().count());
        good &= steps.is_some();
        let steps = steps.map_or_else(|| "they never do".to_owned(), |steps| steps.to_string());
        let line = format!("| {clause:?} | {} | {steps} |\n", clause.about());
        progress(&line);
        text.push_str(&line);
    }
    (text, good)
}

fn restore_lines(size: Size, mut progress: impl FnMut(&str)) -> (String, bool) {
    let (mut text, mut good) = (RESTORES.to_owned(), true);
    for setting in RestoreSetting::all(size) {
        let outcome = check_restore(setting);
        good &= outcome.conflict.is_none() && outcome.stuck.is_none();
        let [conflict, stuck] =
            [outcome.conflict, outcome.stuck].map(|steps| steps.map_or("never", |_| "yes"));
        let line = format!("| {} | {} | {conflict} | {stuck} |\n", setting.name, outcome.unique_states);
        progress(&line);
        text.push_str(&line);
    }
    (text, good)
}

/// Explores all worlds of a size and describes the results. The second value is false if there was a problem.
#[must_use]
pub fn page(size: Size, mut progress: impl FnMut(&str)) -> (String, bool) {
    let (mut good, mut states, mut rules) = (true, 0, BTreeSet::new());
    let mut worlds = WORLDS.to_owned();
    for world in World::ALL {
        let setting = setting(world, size);
        let outcome = check(setting.clone());
        let line = world_line(&setting, &outcome);
        progress(&line);
        good &= outcome.broken.is_empty() && outcome.never_taken.is_empty();
        states += outcome.unique_states;
        rules.extend(outcome.rules);
        worlds.push_str(&line);
    }
    let mut planted = PLANTED.to_owned();
    for plant in Plant::ALL {
        let outcome = check_planted(Setting::planted(*plant));
        let (states, caught) = (outcome.unique_states, names(&outcome.broken));
        let line = format!("| {plant:?}: {} | {states} | {caught} |\n", plant.about());
        progress(&line);
        good &= outcome.broken == [plant.breaks()];
        planted.push_str(&line);
    }
    let (identity, right) = identity_lines(size, &mut progress);
    good &= right;
    let (restores, right) = restore_lines(size, &mut progress);
    good &= right;
    let rules: Vec<String> = rules.iter().map(|rule| format!("R{rule}")).collect();
    let total =
        format!("All worlds together have {states} states. These rules decided: {}.", rules.join(", "));
    (format!("{INTRODUCTION}\n{total}\n\n## Worlds\n\n{worlds}\n{planted}\n{identity}\n{restores}"), good)
}
