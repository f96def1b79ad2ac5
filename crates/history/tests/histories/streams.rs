//! Interchange files that are read as a stream. A history that is read only in part would allow a double sign.

use interlock_core::ethereum::{AttestationMark, BlockMark, ClaimedEpochs, EthereumClaim};
use interlock_core::{Digest, PublicKey};
use interlock_history::ethereum::{HistoryClaims, InterchangeError};
use proptest::prelude::*;
use proptest::test_runner::RngSeed;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::io::{self, Read};

const NETWORK: Digest = Digest([4; 32]);

type Claims = BTreeMap<PublicKey, EthereumClaim>;

fn claims(source: impl Read) -> Result<Claims, InterchangeError> {
    HistoryClaims::read(source)?.of_network(NETWORK)
}

#[track_caller]
fn refusal(text: &str) -> String {
    claims(text.as_bytes()).unwrap_err().to_string()
}

/// One record of a file. A public key may have several.
#[derive(Debug, Clone)]
struct SigningHistory {
    public_key: PublicKey,
    blocks: Vec<BlockMark>,
    attestations: Vec<AttestationMark>,
}

fn file_of(records: &[SigningHistory]) -> Value {
    let root = |root: Option<Digest>| root.map(|root| format!("0x{root}"));
    let block =
        |mark: &BlockMark| json!({"slot": mark.slot.to_string(), "signing_root": root(mark.signing_root)});
    let attestation = |mark: &AttestationMark| {
        json!({
            "source_epoch": mark.source_epoch.to_string(),
            "target_epoch": mark.target_epoch.to_string(),
            "signing_root": root(mark.signing_root),
        })
    };
    let record = |record: &SigningHistory| {
        json!({
            "pubkey": format!("0x{}", hex::encode(record.public_key.as_bytes())),
            "signed_blocks": record.blocks.iter().map(block).collect::<Value>(),
            "signed_attestations": record.attestations.iter().map(attestation).collect::<Value>(),
        })
    };
    json!({
        "metadata": {"interchange_format_version": "5", "genesis_validators_root": root(Some(NETWORK))},
        "data": records.iter().map(record).collect::<Value>(),
    })
}

fn record(key: u8, slots: &[u64], epochs: &[(u64, u64)]) -> SigningHistory {
    let block = |slot: &u64| BlockMark { slot: *slot, signing_root: Some(Digest([1; 32])) };
    let attestation = |&(source_epoch, target_epoch): &(u64, u64)| AttestationMark {
        source_epoch,
        target_epoch,
        signing_root: Some(Digest([2; 32])),
    };
    SigningHistory {
        public_key: PublicKey::new(&[key; 48]).unwrap(),
        blocks: slots.iter().map(block).collect(),
        attestations: epochs.iter().map(attestation).collect(),
    }
}

/// Two keys, each with two blocks and two attestations.
fn file() -> Value {
    file_of(&[1, 2].map(|key| record(key, &[9, 7], &[(3, 4), (1, 2)])))
}

/// The claim of one key, according to EIP-3076.
fn maxima(records: &[SigningHistory], key: &PublicKey) -> EthereumClaim {
    let records = || records.iter().filter(|record| record.public_key == *key);
    let attestations = || records().flat_map(|record| &record.attestations);
    let source = attestations().map(|mark| mark.source_epoch).max();
    let target = attestations().map(|mark| mark.target_epoch).max().max(source);
    EthereumClaim {
        slot: records().flat_map(|record| &record.blocks).map(|mark| mark.slot).max(),
        epochs: source
            .zip(target)
            .map(|(source_epoch, target_epoch)| ClaimedEpochs { source_epoch, target_epoch }),
    }
}

fn any_record() -> impl Strategy<Value = SigningHistory> {
    let (slots, epochs) =
        (prop::collection::vec(0_u64..12, 0..4), prop::collection::vec((0_u64..12, 0_u64..12), 0..4));
    (1_u8..4, slots, epochs).prop_map(|(key, slots, epochs)| record(key, &slots, &epochs))
}

proptest! {
    #![proptest_config(ProptestConfig {
        cases: 200,
        failure_persistence: None,
        rng_seed: RngSeed::Fixed(3076),
        ..ProptestConfig::default()
    })]

    #[test]
    fn claims_are_the_maxima_of_each_key_in_any_order(records in prop::collection::vec(any_record(), 0..6)) {
        let claim = |record: &SigningHistory| (record.public_key.clone(), maxima(&records, &record.public_key));
        let expected: Claims = records.iter().map(claim).collect();
        let text = file_of(&records).to_string();
        prop_assert_eq!(claims(text.as_bytes()).unwrap(), expected);
    }
}

#[test]
fn two_joined_files_and_a_cut_file_are_refused() {
    let text = file().to_string();
    let reply = json!({"data": [], "slashing_protection": text}).to_string();
    for whole in [&text, &reply] {
        assert_eq!(claims(format!("{whole}\r\n").as_bytes()).unwrap().len(), 2);
        assert!(refusal(&format!("{whole}\n{whole}")).contains("wrong JSON at line 2"));
    }
    for length in (1..text.len()).rev().step_by(7) {
        assert!(refusal(&text[..length]).contains("incomplete"), "{length}");
    }
}

#[test]
fn a_repeated_list_or_header_is_refused() {
    let file = file();
    let record = &file["data"][0];
    for (field, value) in [
        ("metadata", &file["metadata"]),
        ("data", &json!([])),
        ("pubkey", &record["pubkey"]),
        ("signed_blocks", &json!([])),
        ("signed_attestations", &json!([])),
        ("target_epoch", &json!("0")),
    ] {
        let text = file.to_string().replacen(
            &format!("\"{field}\":"),
            &format!("\"{field}\":{value},\"{field}\":"),
            1,
        );
        assert!(refusal(&text).contains(&format!("the field {field} is repeated")), "{field}");
    }
    let history = Value::from(file.to_string());
    let reply = format!(r#"{{"slashing_protection":{history},"slashing_protection":{history}}}"#);
    assert!(refusal(&reply).contains("slashing_protection is repeated"));
}

#[test]
fn one_wrong_value_anywhere_refuses_the_whole_file() {
    let mut pointers = vec!["/pubkey".to_owned()];
    for item in 0..2 {
        pointers.extend(["slot", "signing_root"].map(|field| format!("/signed_blocks/{item}/{field}")));
        let fields = ["source_epoch", "target_epoch", "signing_root"];
        pointers.extend(fields.map(|field| format!("/signed_attestations/{item}/{field}")));
    }
    for (record, pointer) in (0..2).flat_map(|record| pointers.iter().map(move |pointer| (record, pointer))) {
        let mut file = file();
        *file["data"][record].pointer_mut(pointer).unwrap() = "sEcReT".into();
        let reply = json!({"data": [{"status": "deleted"}], "slashing_protection": file.to_string()});
        for error in [refusal(&file.to_string()), refusal(&reply.to_string())] {
            assert!(error.starts_with(&format!("data[{record}].")), "{pointer}: {error}");
            assert!(!error.contains("hexadecimal") || !error.contains("sEcReT"), "{error}");
        }
    }
}

#[test]
fn network_and_version_are_checked_wherever_the_header_is() {
    let forms = |file: &Value| {
        let (metadata, data) = (&file["metadata"], &file["data"]);
        let first = format!(r#"{{"metadata":{metadata},"data":{data}}}"#);
        let last = format!(r#"{{"data":{data},"metadata":{metadata}}}"#);
        [json!({"slashing_protection": first}).to_string(), first, last]
    };
    let (mut other_version, ours) = (file(), Digest([5; 32]));
    for text in forms(&file()) {
        assert_eq!(claims(text.as_bytes()).unwrap().len(), 2);
        let of_other = HistoryClaims::read(text.as_bytes()).unwrap().of_network(ours);
        assert_eq!(of_other, Err(InterchangeError::OtherNetwork { ours, found: NETWORK }));
    }
    other_version["metadata"]["interchange_format_version"] = "4".into();
    for text in forms(&other_version) {
        assert_eq!(claims(text.as_bytes()), Err(InterchangeError::Version { found: "4".to_owned() }));
    }
    let without_history = json!({"data": [{"status": "not_found"}], "slashing_protection": null});
    assert!(refusal(&without_history.to_string()).contains("metadata is missing"));
}

/// Gives one byte at a time, like a slow pipe. Then it ends, or fails.
struct Pipe<'a> {
    bytes: &'a [u8],
    fails: bool,
}

impl Read for Pipe<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if self.bytes.is_empty() && self.fails {
            return Err(io::Error::other("bad sector"));
        }
        Read::take(&mut self.bytes, 1).read(buffer)
    }
}

#[test]
fn a_slow_source_is_read_to_its_end_and_its_failure_is_no_end() {
    let text = file().to_string();
    let expected = claims(text.as_bytes()).unwrap();
    let marked = format!("\u{feff}{text}");
    let utf16: Vec<u8> = marked.encode_utf16().flat_map(u16::to_le_bytes).collect();
    for bytes in [text.as_bytes(), marked.as_bytes(), &utf16] {
        assert_eq!(claims(Pipe { bytes, fails: false }).as_ref(), Ok(&expected));
        for length in [0, 2, 100, bytes.len()] {
            let error = claims(Pipe { bytes: &bytes[..length], fails: true }).unwrap_err().to_string();
            assert!(error.contains("cannot be read: bad sector"), "{length}: {error}");
        }
    }
}

#[test]
fn another_kind_of_file_is_named_and_never_quoted() {
    let keystore = r#"{"crypto": {"cipher": "sEcReT"}, "version": 4}"#;
    assert!(refusal(keystore).ends_with("looks like an Ethereum keystore"));
    assert!(!refusal(&keystore[..keystore.len() - 1]).contains("looks like"), "it is cut");
    for text in [keystore, r#""sEcReT""#, r#"{"metadata": "sEcReT"}"#, r#"{"data": ["sEcReT"]}"#] {
        let error = claims(text.as_bytes()).unwrap_err();
        assert!(!format!("{error} {error:?}").contains("sEcReT"), "{error:?}");
    }
}
