//! Runs the files of `tests/scenarios`. Lines with `#` explain, indented lines are results, and others are commands.
//!
//! `INTERLOCK_REWRITE_SCENARIOS=1` writes the results again. Read the difference.

use crate::world::World;
use std::fs;

#[test]
fn each_scenario_has_the_results_in_its_file() {
    for file in fs::read_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/scenarios")).unwrap() {
        let path = file.unwrap().path();
        let text = fs::read_to_string(&path).unwrap();
        let mut world = World::new(0);
        for line in text.lines().filter(|line| !line.starts_with(' ')) {
            world.command(line);
        }

        if std::env::var_os("INTERLOCK_REWRITE_SCENARIOS").is_some() {
            fs::write(&path, &world.transcript).unwrap();
        } else {
            assert!(world.transcript == text, "{} now gives:\n{}", path.display(), world.transcript);
        }
    }
}
