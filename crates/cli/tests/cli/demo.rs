//! Runs the demo as a user does: one result on stdout, the events on stderr, and no files remain.

use crate::support::{Ended, Scratch};

/// Runs the demo with its own directory for temporary files. Returns its result.
fn run(arguments: &str) -> (Ended, serde_json::Value) {
    let scratch = Scratch::new();
    std::fs::create_dir(scratch.path("temporary")).unwrap();
    let ended = scratch.run_with(arguments, |command| {
        command.env("TMPDIR", scratch.path("temporary"));
    });
    assert_eq!(ended.code, 0, "{ended:?}");
    assert_eq!(ended.stdout.matches('\n').count(), 1, "{ended:?}");
    assert!(ended.stderr.lines().all(|line| line.chars().count() <= 80), "{ended:?}");
    assert_eq!(scratch.names("temporary"), [""; 0], "the scratch directory is gone");
    let result = serde_json::from_str(&ended.stdout).unwrap();
    (ended, result)
}

#[test]
fn two_signers_of_validators_are_active_and_sign_no_double_vote() {
    let (ended, result) = run("demo --ethereum --output json");
    assert_eq!((&result["missed"], &result["conflicts"]), (&0.into(), &0.into()), "{result}");
    assert!(result["signatures"].as_u64() > result["duties"].as_u64(), "both signed: {result}");
    assert!(result["refused_double_votes"].as_u64().unwrap() > 0, "{result}");
    assert!(ended.stderr.contains("kill -9 of signer alpha") && ended.stderr.contains("R11"), "{ended:?}");
}

#[test]
fn the_demo_ends_well_and_leaves_nothing() {
    let (ended, result) = run("demo --output json");
    assert!(result["signatures"].as_u64().unwrap() >= 4, "before and after each failover: {result}");
    assert_eq!(result["conflicts"], 0);
    assert!(result["refused_double_signs"].as_u64().unwrap() >= 2, "{result}");
    let causes: Vec<_> =
        result["failovers"].as_array().unwrap().iter().map(|failover| &failover["cause"]).collect();
    assert_eq!(causes, ["signer killed", "guard leader killed", "planned failover"]);
    assert!(ended.stderr.contains("refused") && ended.stderr.contains("double sign"), "{ended:?}");
    let first_screen: Vec<&str> = ended.stderr.lines().take(24).collect();
    assert!(first_screen.iter().any(|line| line.contains("double sign")), "{ended:?}");
}

#[test]
fn a_split_key_signs_without_one_machine_and_its_stolen_share_gives_no_key() {
    let (ended, result) = run("demo --split --output json");
    assert!(result["signatures"].as_u64().unwrap() >= 2, "before and after the failover: {result}");
    assert_eq!(
        (&result["conflicts"], &result["failovers"][0]["cause"]),
        (&0.into(), &"machine killed".into())
    );
    assert!(result["refused_double_signs"].as_u64().unwrap() >= 2, "{result}");
    assert!(ended.stderr.contains("one share does not give the key"), "{ended:?}");
}

#[test]
fn a_forgotten_copy_is_noticed_and_the_key_is_frozen() {
    let (ended, result) = run("demo --forgotten-copy --output json");
    assert_eq!(result["conflicts"], 0);
    let height = |name: &str| result["forgotten_copy"][name].as_u64().unwrap();
    assert!(
        height("first_height") > 1 && height("last_signed_height") > 0,
        "the key signed before: {result}"
    );
    assert!(ended.stderr.contains("froze the key") && ended.stderr.contains("witness: "), "{ended:?}");
}
