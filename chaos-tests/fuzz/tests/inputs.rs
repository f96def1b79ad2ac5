//! No stored input makes a target fail, and every target accepts at least one of its start inputs.
#![allow(clippy::unwrap_used)] // Helpers of tests are tests.

use interlock_fuzz::{TARGETS, corpus_of, regressions_of, try_one};
use std::collections::BTreeSet;
use std::path::Path;

#[test]
fn every_find_of_the_past_is_borne() {
    for target in &TARGETS {
        for (name, input) in regressions_of(target.name).unwrap() {
            try_one(target, &input).unwrap_or_else(|what| panic!("{} {name}: {what}", target.name));
        }
    }
}

#[test]
fn every_target_begins_from_something_that_leads_inside() {
    // No stored input can finish a handshake, because that needs a new key exchange each time.
    for target in TARGETS.iter().filter(|target| target.name != "secret-connection") {
        let mut inputs = (target.seeds)();
        inputs.extend(corpus_of(target.name).unwrap().into_iter().map(|(_, input)| input));
        let inside = inputs.iter().any(|input| {
            let answer = try_one(target, input).unwrap_or_else(|what| panic!("{}: {what}", target.name));
            ["accepted", "message", "vote", "proposal"].iter().any(|word| answer.contains(word))
        });
        let answers: Vec<String> = inputs.iter().filter_map(|input| try_one(target, input).ok()).collect();
        assert!(inside, "{} accepts none of its seeds: {answers:?}", target.name);
    }
}

#[test]
fn every_directory_of_inputs_belongs_to_a_target() {
    let names: BTreeSet<&str> = TARGETS.iter().map(|target| target.name).collect();
    assert_eq!(names.len(), TARGETS.len(), "two targets have one name");
    for kind in ["corpus", "regressions"] {
        let Ok(entries) = std::fs::read_dir(Path::new(env!("CARGO_MANIFEST_DIR")).join(kind)) else {
            continue;
        };
        for entry in entries {
            let name = entry.unwrap().file_name().into_string().unwrap();
            assert!(names.contains(name.as_str()), "{kind}/{name} belongs to no target");
        }
    }
}
