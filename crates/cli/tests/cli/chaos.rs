//! `interlock chaos` without a run: what it lists, what it refuses, and how it judges a recorded history.

use crate::support::Scratch;
use interlock_checker::signbytes::write::vote;
use interlock_checker::{Begin, Bytes, Clock, Event, FORMAT, Floors, History, Key, Scheme, Signed, stamp};
use std::process::Command;

/// A history in which the guard cluster approved nothing, so each signature in it is a violation.
fn history(signatures: &[Vec<u8>], floors: Floors) -> String {
    let mut history = History::default();
    let what = "a test".to_owned();
    history.push(0, "test", Event::Begin(Begin { format: FORMAT, what, clock: Clock::Shared, floors }));
    let public_key = Bytes(vec![7; 32]);
    history.push(
        0,
        "test",
        Event::Key(Key {
            key: "k".to_owned(),
            public_key: public_key.clone(),
            scheme: Scheme::CometbftStamp,
            chain: "chain-1".to_owned(),
            windows: false,
            within_ns: None,
        }),
    );
    for (at_ns, sign_bytes) in (1..).zip(signatures) {
        let signature = Bytes(stamp(&public_key.0, sign_bytes).to_vec());
        let (key, holder) = ("k".to_owned(), "alpha/1".to_owned());
        let signed = Signed { key, holder, sign_bytes: Bytes(sign_bytes.clone()), signature };
        history.push(at_ns, "tap of alpha", Event::Signed(signed));
    }
    history.push(99, "test", Event::End {});
    let mut bytes = Vec::new();
    history.write(&mut bytes).unwrap();
    String::from_utf8(bytes).unwrap()
}

#[test]
fn presets_are_listed_with_what_they_do() {
    let scratch = Scratch::new();
    let listed = scratch.run("chaos presets --output json");
    assert_eq!(listed.code, 0, "{listed:?}");
    let presets: serde_json::Value = serde_json::from_str(&listed.stdout).unwrap();
    let presets = presets.as_array().unwrap();
    assert!(presets.len() >= 8, "{presets:?}");
    assert!(presets.iter().all(|preset| !preset["about"].as_str().unwrap().is_empty()), "{presets:?}");
    let table = scratch.run("chaos presets");
    assert!(table.stdout.starts_with("PRESET") && table.stdout.contains("smoke"), "{table:?}");
}

#[test]
fn a_history_is_judged_again_and_the_exit_code_says_how() {
    let scratch = Scratch::new();
    let judge = |text: &str| {
        scratch.write("history.jsonl", text);
        let judged = scratch.run("chaos check history.jsonl --output json");
        (judged.code, serde_json::from_str::<serde_json::Value>(&judged.stdout).unwrap(), judged.stderr)
    };
    let idle = history(&[], Floors::default());
    assert_eq!(judge(&idle).0, 0);
    let (code, report, stderr) = judge(&history(&[], Floors { signatures: 1, ..Floors::default() }));
    assert_eq!((code, report["violation_count"].as_u64()), (12, Some(1)), "{report}");
    assert!(stderr.contains("IL-0137"), "{stderr}");
    assert_eq!(judge(&idle[..idle.len() - 1]).0, 12, "a torn file proves nothing");
    let needs_to_live = idle.replace("\"within_ns\":null", "\"within_ns\":5");
    let (code, _, stderr) = judge(&needs_to_live);
    assert!(code == 11 && stderr.contains("IL-0136"), "{code}: {stderr}");
    let twice = [vote("chain-1", 1, 5, 0, Some(&[1]), 3), vote("chain-1", 1, 5, 0, Some(&[2]), 3)];
    let (code, report, stderr) = judge(&history(&twice, Floors::default()));
    assert!(code == 10 && stderr.contains("IL-0135"), "{code}: {stderr}");
    let checks: Vec<&str> =
        report["violations"].as_array().unwrap().iter().map(|one| one["check"].as_str().unwrap()).collect();
    assert!(checks.contains(&"double-sign") && checks.contains(&"unapproved"), "{checks:?}");
    let table = scratch.run("chaos check history.jsonl");
    assert!(table.stdout.contains("double sign, key k, height 5 round 0 prevote"), "{table:?}");
    let nothing = scratch.run("chaos check nowhere.jsonl");
    assert!(nothing.code == 2 && nothing.stdout.is_empty(), "{nothing:?}");
}

#[test]
fn a_run_that_makes_no_sense_starts_nothing_and_leaves_nothing() {
    let scratch = Scratch::new();
    let refused = |line: &str, code: i32, part: &str| {
        let ended = scratch.run(line);
        assert!(ended.code == code && ended.stderr.contains(part), "{line}: {ended:?}");
        assert!(ended.stdout.is_empty(), "{line}: {ended:?}");
        assert!(!scratch.path("report").exists(), "{line} left a directory");
    };
    refused("chaos run --preset no-such --report report", 2, "IL-0139");
    refused("chaos run --scenario nowhere.toml --report report", 2, "IL-0139");
    refused("chaos run --preset smoke --scenario x.toml --report report", 2, "cannot be used with");
    refused("chaos run --report report", 2, "--scenario");
    refused("chaos run --preset smoke --report report --duration 5", 2, "90s, 10m, 1h");
    scratch.write("wrong.toml", "name = 1\n");
    refused("chaos run --scenario wrong.toml --report report", 2, "IL-0139");
    std::fs::create_dir(scratch.path("old")).unwrap();
    scratch.write("old/report.html", "of an earlier run");
    let ended = scratch.run("chaos run --preset smoke --report old");
    assert!(ended.code == 2 && ended.stderr.contains("not empty"), "{ended:?}");
    assert_eq!(scratch.names("old"), ["report.html"]);
}

#[test]
fn without_the_second_program_the_error_names_it_and_help_still_works() {
    let directory = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).unwrap();
    let alone = directory.path().canonicalize().unwrap().join("interlock");
    std::fs::hard_link(env!("CARGO_BIN_EXE_interlock"), &alone).unwrap();
    let run = |arguments: &[&str]| Command::new(&alone).args(arguments).output().unwrap();
    let ended = run(&["chaos", "presets"]);
    let stderr = String::from_utf8(ended.stderr).unwrap();
    assert_eq!(ended.status.code(), Some(5), "{stderr}");
    let expected = format!("error IL-0140: cannot start {}-chaos: ", alone.display());
    assert!(stderr.starts_with(&expected), "{stderr}");
    assert!(run(&["bench", "approve", "--help"]).status.success());
}
