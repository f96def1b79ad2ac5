//! The promise for the files of operators: a file as people save or edit it gives the result of the clean file, or an
//! error that names the cause.

use crate::base::error::CliError;
use crate::commands::restore::flags::FloorFlags;
use crate::fleet::setup::tests::configurations_from;
use crate::operator::OperatorConfig;
use crate::operator::signing_history::read_interchange;
use interlock_command::config::ConfigFile;
use interlock_core::{ClusterId, State};
use interlock_history::state_files::{StateFile, newest};
use interlock_history::tezos_files;
use interlock_messages::tezos::parse_chain_id;
use proptest::prelude::*;
use serde_json::{Value, json};
use std::path::Path;

const BAKER: &str = "tz1Yi6aFVS85UZAUFqKn696Uv8tEP1AAQnJB";
const NETWORK: &str = "NetXxkAx4woPLyu";

/// Returns what a command gets from a file.
type Reader = fn(&Path) -> Result<String, CliError>;

#[derive(clap::Parser)]
struct Restore {
    #[command(flatten)]
    floors: FloorFlags,
}

fn claims(path: &Path) -> Result<String, CliError> {
    let line: Restore = clap::Parser::parse_from(["restore", "--claims", path.to_str().unwrap()]);
    let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
    let found = runtime.block_on(line.floors.read()?.gather(&State::genesis(ClusterId([1; 16])), None))?;
    Ok(format!("{:?}", found.sources))
}

fn state(path: &Path) -> Result<String, CliError> {
    Ok(format!("{:?}", newest(&[StateFile::recognize(path)?], &[5; 32], "c", |_| {})?))
}

fn watermarks(path: &Path) -> Result<String, CliError> {
    let (chain, key) = (parse_chain_id(NETWORK).unwrap(), BAKER.parse().unwrap());
    Ok(format!("{:?}", tezos_files::read(&[path.to_owned()], chain, &key, |_| {})?))
}

fn pretty(value: &Value) -> String {
    serde_json::to_string_pretty(value).unwrap() + "\n"
}

fn two_claims() -> [Value; 2] {
    [
        json!({"at_height": 5120, "by_hand": true, "name": "val", "protocol": "cometbft"}),
        json!({"at_epochs": "9/10", "at_slot": "300", "name": "eth", "protocol": "ethereum"}),
    ]
}

/// For each reader, the name and the text of a clean file.
fn samples() -> Vec<(String, String, Reader)> {
    let interchange = json!({
        "metadata": {"interchange_format_version": "5", "genesis_validators_root": format!("0x{}", "4b".repeat(32))},
        "data": [{"pubkey": format!("0x{}", "a1".repeat(48)), "signed_blocks": [{"slot": "300"}],
            "signed_attestations": [{"source_epoch": "9", "target_epoch": "10"}]}],
    });
    let horcrux = "signMode: threshold\nthresholdMode:\n  threshold: 2\n  cosigners:\n  - shardID: 1\n  - shardID: 2\n\
        chainNodes:\n- privValAddr: tcp://10.0.0.7:1234\n";
    let kms = "chains:\n- id: my-chain-1\nvalidators:\n- chain_id: my-chain-1\n  addr: tcp://10.0.0.7:1234\n";
    let operator = "[tls]\nca = \"a\"\ncert = \"b\"\nkey = \"c\"\n[[guard]]\nid = 7\naddress = \"h:1\"\n";
    let samples: [(&str, String, Reader); 9] = [
        ("claims", two_claims().iter().map(pretty).collect(), claims),
        ("cometbft", pretty(&json!({"height": "36", "round": 4, "step": 3})), state),
        ("tmkms", pretty(&json!({"height": "36", "round": "4", "step": 2, "block_id": null})), state),
        ("horcrux", pretty(&json!({"height": "36", "round": "4", "step": 3, "nonce_public": null})), state),
        (
            &format!("{NETWORK}.json"),
            pretty(&json!({BAKER: {"attestation": {"level": 30, "round": 2}}})),
            watermarks,
        ),
        ("interchange", pretty(&interchange), |path| Ok(format!("{:?}", read_interchange(path)?))),
        ("config.yaml", horcrux.to_owned(), configurations_from),
        ("kms.yaml", kms.to_owned(), configurations_from),
        ("operator.toml", operator.to_owned(), |path| {
            Ok(format!("{:?}", ConfigFile::read::<OperatorConfig>(path)?.1))
        }),
    ];
    samples.into_iter().map(|(name, text, reader)| (name.to_owned(), text, reader)).collect()
}

/// How an editor saves a text.
#[derive(Debug, Clone, Copy)]
struct Editor {
    has_mark: bool,
    /// UTF-16, and whether it is little-endian.
    wide: Option<bool>,
    has_crlf: bool,
    blank_lines: usize,
}

impl Editor {
    fn save(self, text: &str) -> Vec<u8> {
        let blank = "\n".repeat(self.blank_lines);
        let text =
            format!("{}{blank}{}{blank}", if self.has_mark { "\u{feff}" } else { "" }, text.trim_end());
        let text = if self.has_crlf { text.replace('\n', "\r\n") } else { text };
        match self.wide {
            None => text.into_bytes(),
            Some(true) => text.encode_utf16().flat_map(u16::to_le_bytes).collect(),
            Some(false) => text.encode_utf16().flat_map(u16::to_be_bytes).collect(),
        }
    }
}

/// What people make of a line, each with the words of which an error must have one.
fn edits(line: &str) -> Vec<(String, &'static [&'static str])> {
    let mut edits: Vec<(String, &[&str])> = vec![(format!("\t{}", line.trim_start()), &["tab"])];
    let Some((field, separator, rest)) = [": ", " = "]
        .into_iter()
        .find_map(|separator| line.split_once(separator).map(|(field, rest)| (field, separator, rest)))
    else {
        return edits;
    };
    let (value, is_json) = (rest.trim_end_matches(','), field.ends_with('"'));
    if value.starts_with(['{', '[']) || value == "null" {
        return edits;
    }
    let with = |other: &str| format!("{field}{separator}{}", rest.replacen(value, other, 1));
    let digits = value.trim_matches('"');
    let mut repeated = value.to_owned();
    if digits.parse::<u64>().is_ok() {
        // The quotes of the round show which signer wrote a state file.
        let other = if digits == value { format!("\"{digits}\"") } else { digits.to_owned() };
        edits.push((with(&other), &["quotes", "invalid type", "writer of the file"]));
        repeated = value.replace(digits, "1");
    }
    let first = format!("{field}{separator}{value}{}", if is_json { "," } else { "" });
    edits.push((format!("{first}\n{}", with(&repeated).replacen("- ", "  ", 1)), &["repeated", "duplicate"]));
    // Without its round, a Tezos watermark excludes the whole level.
    if !field.contains("round") {
        edits.push((with(if is_json { "null" } else { "" }), &["missing", "whole number", "must be quoted"]));
    }
    edits
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 8, failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn a_file_gives_the_same_result_or_its_cause(
        (has_mark, wide, has_crlf) in any::<(bool, Option<bool>, bool)>(),
        blank_lines in 0..3_usize,
    ) {
        // Only the mark shows that a file is UTF-16.
        let has_mark = has_mark || wide.is_some();
        let (editor, scratch) = (Editor { has_mark, wide, has_crlf, blank_lines }, tempfile::tempdir().unwrap());
        let mut faults = Vec::new();
        for (name, text, reader) in samples() {
            let path = scratch.path().join(&name);
            let read = |bytes: &[u8]| {
                std::fs::write(&path, bytes).unwrap();
                reader(&path).map_err(|error| error.to_string().replace(path.to_str().unwrap(), ""))
            };
            let clean = read(text.as_bytes()).unwrap();
            prop_assert_eq!(read(&editor.save(&text)), Ok(clean.clone()), "{}", name);
            let lines: Vec<&str> = text.lines().collect();
            for (at, (edited, causes)) in lines.iter().enumerate().flat_map(|(at, line)| {
                edits(line).into_iter().map(move |edit| (at, edit))
            }) {
                match read(&editor.save(&[&lines[..at], &[&*edited], &lines[at + 1..]].concat().join("\n"))) {
                    Ok(result) if result == clean => {}
                    Err(error) if causes.iter().any(|cause| error.contains(cause)) => {}
                    other => faults.push(format!("{name}: {edited:?}: {:?}", other.map(|_| "another result"))),
                }
            }
        }
        prop_assert!(faults.is_empty(), "{}", faults.join("\n"));
    }
}

#[test]
fn a_directory_is_called_a_directory() {
    let scratch = tempfile::tempdir().unwrap();
    for (name, _, reader) in samples() {
        let error = reader(scratch.path()).unwrap_err().to_string();
        let expected = if name.starts_with(NETWORK) { "no watermark files" } else { "it is a directory" };
        assert!(error.contains(expected), "{name}: {error}");
    }
}

#[test]
fn claims_can_be_lines_or_an_array_but_not_a_part_of_one() {
    let scratch = tempfile::tempdir().unwrap();
    let read = |text: &str| {
        std::fs::write(scratch.path().join("claims"), text).unwrap();
        claims(&scratch.path().join("claims")).map_err(|error| error.to_string())
    };
    let [one, two] = two_claims();
    let (expected, array) = (read(&format!("{one}\n{two}\n")).unwrap(), pretty(&json!([one, two])));
    for text in [array.clone(), pretty(&one) + &pretty(&two), array.replace("5120", "\"5120\"")] {
        assert_eq!(read(&text).as_ref(), Ok(&expected), "{text}");
    }
    for (text, cause) in [
        (format!("{one}\n{{}}"), "line 2: the field name is missing"),
        (format!("[{one},"), "incomplete"),
        (format!("[{one},]"), "trailing comma"),
        (format!("[{one}] {two}"), "trailing characters"),
        (array.replace("5120", "\"5,120\""), "whole number"),
        (array.replace("5120", "51.20"), "whole number"),
        (array.replace("cometbft", "comet"), "entry 1: "),
        (pretty(&one) + &pretty(&two).replace("9/10", "9"), "line 7: "),
    ] {
        assert!(read(&text).is_err_and(|error| error.contains(cause)), "{text}: {:?}", read(&text));
    }
}

/// Bug: of two entries for one key, the last one counted, even with a lower level.
#[test]
fn a_key_that_is_twice_in_a_watermark_file_is_refused() {
    let scratch = tempfile::tempdir().unwrap();
    let path = scratch.path().join(format!("{NETWORK}.json"));
    let entry = |level: u32| format!(r#""{BAKER}":{{"attestation":{{"level":{level},"round":0}}}}"#);
    std::fs::write(&path, format!("{{{},{}}}", entry(30), entry(5))).unwrap();
    assert!(watermarks(&path).unwrap_err().to_string().contains("repeated"));
}
