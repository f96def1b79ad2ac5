//! Watermark files of Tezos signers in which no two values are equal.

use interlock_core::tezos::{Kind, LevelRound, TezosClaim};
use interlock_history::tezos::{Marks, WatermarkFile, WatermarkFileError};
use serde_json::{Value, json};

const CHAIN: [u8; 4] = [0x7a, 0x06, 0xa7, 0x70];
const CHAIN_TEXT: &str = "NetXdQprcVkpaWU";
const KEY: &str = "tz1LggX2HUdvJ1tF4Fvv8fjsrzLeW4Jr9t2Q";

fn read(name: &str, file: &Value) -> Result<Marks, WatermarkFileError> {
    WatermarkFile::of_name(name).unwrap().read(&file.to_string(), CHAIN, &KEY.parse().unwrap())
}

/// A file of Octez. Other chains and keys come before and after ours.
fn octez(kind: &str, level: i64, round: Option<i64>) -> Result<Marks, WatermarkFileError> {
    let other = json!({"level": 900, "round": 9});
    let keys = json!({"tz1A": other, KEY: {"level": level, "round": round}, "tz4Z": other});
    read(
        &format!("{kind}_high_watermarks"),
        &json!({"NetA": {KEY: other}, CHAIN_TEXT: keys, "NetZ": {KEY: other}}),
    )
}

fn signatory(marks: &Value) -> Result<Marks, WatermarkFileError> {
    let other = json!({"block": {"level": 900, "round": 9}});
    read(&format!("{CHAIN_TEXT}.json"), &json!({"tz1A": other, KEY: marks, "tz4Z": other}))
}

fn at(level: u32, round: u32) -> LevelRound {
    LevelRound { level, round }
}

#[test]
fn a_file_counts_for_its_own_kind_chain_and_key() {
    let (none, mark) = (TezosClaim::default(), Some(at(30, 2)));
    for (name, expected, unknown) in [
        ("block", TezosClaim { block: mark, ..none }, ["preattestation", "attestation"]),
        ("preattestation", TezosClaim { preattestation: mark, ..none }, ["block", "attestation"]),
        ("preendorsement", TezosClaim { preattestation: mark, ..none }, ["block", "attestation"]),
        ("attestation", TezosClaim { attestation: mark, ..none }, ["block", "preattestation"]),
        ("endorsement", TezosClaim { attestation: mark, ..none }, ["block", "preattestation"]),
    ] {
        let marks = octez(name, 30, Some(2)).unwrap();
        assert_eq!((marks.claim(), marks.unknown()), (Some(expected), unknown.to_vec()), "{name}");
        assert_eq!(marks.and(&Marks::default()), marks, "a missing file says nothing");
        let complete = marks.and_no_others();
        assert_eq!((complete.claim(), complete.unknown()), (Some(expected), vec![]), "{name}");
    }
    let of_others =
        json!({"NetA": {KEY: {"level": 9, "round": 0}}, CHAIN_TEXT: {"tz1A": {"level": 9, "round": 0}}});
    let marks = read("block_high_watermarks", &of_others).unwrap();
    assert_eq!((marks.claim(), marks.unknown()), (None, vec!["preattestation", "attestation"]));
    assert_eq!(WatermarkFile::of_name("vote_high_watermarks"), None);
}

#[test]
fn of_several_files_the_newest_mark_counts_in_any_order() {
    for kind in ["block", "preattestation", "attestation"] {
        let file = |level, round| octez(kind, level, round).unwrap();
        let never = read(&format!("{kind}_high_watermarks"), &json!({})).unwrap();
        for (older, newer) in [
            (file(30, Some(5)), file(31, Some(0))),
            (file(30, Some(1)), file(30, Some(2))),
            (file(29, None), file(30, None)),
            (never, file(30, None)),
            (Marks::default(), never),
        ] {
            assert_eq!((older.and(&newer), newer.and(&older)), (newer, newer), "{kind}");
        }
        let (inexact, exact) = (file(29, None), file(30, Some(1)));
        for both in [inexact.and(&exact), exact.and(&inexact)] {
            assert_eq!(both.claim(), Some(TezosClaim { floor_level: Some(29), ..exact.claim().unwrap() }));
        }
    }
}

#[test]
fn a_file_of_signatory_excludes_the_level_of_its_block_and_of_marks_without_a_round() {
    let mark = |level: u32, round: Option<u32>| json!({"level": level, "round": round});
    let votes = json!({
        "attestation": mark(31, Some(3)),
        "attestation_with_dal": mark(31, Some(1)),
        "endorsement": mark(7, Some(9)),
        "preattestation": mark(32, Some(4)),
    });
    let (preattestation, attestation) = (Some(at(32, 4)), Some(at(31, 3)));
    let expected = TezosClaim { preattestation, attestation, ..TezosClaim::default() };
    assert_eq!(signatory(&votes).unwrap().claim(), Some(expected));
    for (attested, baked) in [(40, 20), (20, 40)] {
        let marks = signatory(&json!({"attestation": mark(attested, None), "block": mark(baked, Some(1))}));
        assert_eq!(marks.unwrap().claim().unwrap().floor_level, Some(40));
    }
    let unused = signatory(&json!({})).unwrap();
    assert_eq!((unused.claim(), unused.unknown()), (None, vec![]));
}

#[test]
fn a_damaged_watermark_file_never_says_that_nothing_was_signed() {
    for (level, round) in [(1 << 32, 0), (-1, 0), (30, -1), (30, 1 << 32)] {
        let expected = Err(WatermarkFileError::Level { level });
        assert_eq!(octez("attestation", level, Some(round)), expected);
        assert_eq!(signatory(&json!({"attestation": {"level": level, "round": round}})), expected);
    }
    assert!(matches!(signatory(&json!({"block": {"round": 1}})), Err(WatermarkFileError::Json(_))));
    for file in [WatermarkFile::Octez(Kind::Block), WatermarkFile::Signatory { chain: CHAIN }] {
        for text in ["", "{", "null", "{}{}"] {
            let marks = file.read(text, CHAIN, &KEY.parse().unwrap());
            assert!(matches!(marks, Err(WatermarkFileError::Json(_))), "{file:?} {text}");
        }
    }
}
