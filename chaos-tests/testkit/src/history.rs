//! Checks every signature that a signer sent: reads the taps, decodes the signed bytes, and reports conflicts.
//!
//! It does not trust the tap's own summary. Kind, height and round must match the signed bytes, and the signature must
//! be valid for the validator's key. Otherwise, the entry is an error. An unreadable history never counts as "no
//! conflicts".

use std::collections::BTreeMap;
use std::fmt;
use std::fs::File;
use std::io::{self, Read, Seek, SeekFrom};
use std::path::{Path, PathBuf};

use serde::Deserialize;

use crate::signbytes::{Kind, SignBytesError, Signed, read_sign_bytes};
use crate::validator_key::ValidatorKey;

/// The prefix of Celestia's raw bytes. No vote, proposal or extension starts with it.
const RAW_BYTES_PREFIX: &[u8] = b"COMET::RAW_BYTES::SIGN";

/// One line of a tap, written before the signature was sent.
#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields)]
struct TapLine {
    time_unix_ns: u64,
    signer: String,
    incarnation: String,
    chain_id: String,
    kind: String,
    /// Absent for raw bytes.
    height: Option<i64>,
    round: Option<i64>,
    sign_bytes: String,
    signature: String,
}

/// One signature that a signer sent.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Entry {
    /// When it was sent, in nanoseconds since 1970.
    pub time_unix_ns: u64,
    pub signer: String,
    /// The incarnation of the signer process, in hex.
    pub incarnation: String,
    /// The signed message, decoded from the bytes.
    pub signed: Signed,
    pub sign_bytes: Vec<u8>,
    pub signature: Vec<u8>,
}

/// Why a tap is unreliable.
#[derive(Debug, thiserror::Error)]
pub enum HistoryError {
    #[error("cannot read the tap {path}: {source}")]
    Read { path: PathBuf, source: io::Error },
    /// A line is not a tap entry.
    #[error("{path}:{line}: not a tap entry: {reason}")]
    Line {
        path: PathBuf,
        /// Line number from 1.
        line: usize,
        reason: String,
    },
    /// The signed bytes cannot be decoded.
    #[error("{path}:{line}: sign bytes do not decode: {source}")]
    SignBytes {
        path: PathBuf,
        /// Line number from 1.
        line: usize,
        source: SignBytesError,
    },
    /// The entry does not match the signed bytes.
    #[error("{path}:{line}: the tap says {stated}, the signed bytes say {actual}")]
    Mismatch {
        path: PathBuf,
        /// Line number from 1.
        line: usize,
        /// What the entry says.
        stated: String,
        /// What was signed.
        actual: String,
    },
    /// The signature is not valid for the validator's key and these bytes.
    #[error("{path}:{line}: the signature does not verify under the guarded key")]
    Signature {
        path: PathBuf,
        /// Line number from 1.
        line: usize,
    },
}

/// Two conflicting signatures.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Conflict {
    pub first: Entry,
    pub second: Entry,
}

impl fmt::Display for Conflict {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Signed { kind, height, round, chain_id, .. } = &self.first.signed;
        writeln!(out, "two {kind:?} signatures at {chain_id} height {height} round {round}:")?;
        for entry in [&self.first, &self.second] {
            writeln!(
                out,
                "  {} at {} ns: {}",
                entry.signer,
                entry.time_unix_ns,
                hex::encode(&entry.sign_bytes)
            )?;
        }
        Ok(())
    }
}

/// Reads a tap. If the last line has no newline, a kill interrupted the write, so its signature was never sent and the
/// line is skipped. A missing file is an error, because a signer with a tap creates the file. Raw bytes are checked but
/// skipped, because they have no height.
pub fn read_tap(path: &Path, key: &ValidatorKey) -> Result<Vec<Entry>, HistoryError> {
    let text = std::fs::read_to_string(path)
        .map_err(|source| HistoryError::Read { path: path.to_owned(), source })?;
    let complete = text.rfind('\n').map_or("", |end| &text[..end]);
    let lines = complete.lines().enumerate();
    lines.filter_map(|(index, line)| read_line(path, index + 1, line, key).transpose()).collect()
}

/// Reads a growing tap. Each refresh reads only new lines.
#[derive(Debug)]
pub struct TapFollower {
    path: PathBuf,
    key: ValidatorKey,
    bytes_read: u64,
    lines_read: usize,
    entries: Vec<Entry>,
}

impl TapFollower {
    /// Follows the tap at `path`, which may not exist yet.
    pub fn new(path: &Path, key: ValidatorKey) -> Self {
        Self { path: path.to_owned(), key, bytes_read: 0, lines_read: 0, entries: Vec::new() }
    }

    /// Reads new lines, and returns all entries so far.
    pub fn refresh(&mut self) -> Result<&[Entry], HistoryError> {
        let appended =
            self.appended().map_err(|source| HistoryError::Read { path: self.path.clone(), source })?;
        let complete = appended.rfind('\n').map_or(0, |end| end + 1);
        for line in appended[..complete].lines() {
            self.lines_read += 1;
            self.entries.extend(read_line(&self.path, self.lines_read, line, &self.key)?);
        }
        self.bytes_read += u64::try_from(complete).expect("a file length fits 64 bits");
        Ok(&self.entries)
    }

    fn appended(&self) -> io::Result<String> {
        let mut file = match File::open(&self.path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound && self.bytes_read == 0 => {
                return Ok(String::new());
            }
            opened => opened?,
        };
        file.seek(SeekFrom::Start(self.bytes_read))?;
        let mut text = String::new();
        file.read_to_string(&mut text)?;
        Ok(text)
    }
}

fn read_line(
    path: &Path,
    line: usize,
    text: &str,
    key: &ValidatorKey,
) -> Result<Option<Entry>, HistoryError> {
    let damaged = |reason: String| HistoryError::Line { path: path.to_owned(), line, reason };
    let tap: TapLine = serde_json::from_str(text).map_err(|error| damaged(error.to_string()))?;
    let sign_bytes = hex::decode(&tap.sign_bytes).map_err(|error| damaged(format!("sign_bytes: {error}")))?;
    let signature = hex::decode(&tap.signature).map_err(|error| damaged(format!("signature: {error}")))?;
    if !key.verify(&sign_bytes, &signature) {
        return Err(HistoryError::Signature { path: path.to_owned(), line });
    }
    if tap.kind == "raw_bytes" && sign_bytes.starts_with(RAW_BYTES_PREFIX) {
        return Ok(None);
    }
    // If a bare extension is a vote, it does not match its kind below.
    if tap.kind == "bare_extension" && read_sign_bytes(&sign_bytes).is_err() {
        return Ok(None);
    }
    let signed = read_sign_bytes(&sign_bytes).map_err(|source| HistoryError::SignBytes {
        path: path.to_owned(),
        line,
        source,
    })?;
    let stated = (tap.kind.as_str(), tap.height, tap.round, tap.chain_id.as_str());
    let actual = (kind_name(signed.kind), Some(signed.height), Some(signed.round), signed.chain_id.as_str());
    if stated != actual {
        let (stated, actual) = (format!("{stated:?}"), format!("{actual:?}"));
        return Err(HistoryError::Mismatch { path: path.to_owned(), line, stated, actual });
    }
    let TapLine { time_unix_ns, signer, incarnation, .. } = tap;
    Ok(Some(Entry { time_unix_ns, signer, incarnation, signed, sign_bytes, signature }))
}

/// The name of this kind in a tap.
fn kind_name(kind: Kind) -> &'static str {
    match kind {
        Kind::Prevote | Kind::Precommit => "vote",
        Kind::Proposal => "proposal",
        Kind::Extension => "extension",
    }
}

/// Finds every entry that conflicts with an earlier one of the same key. Two votes at one position conflict if their
/// block IDs differ. Their timestamps may differ, because that is not evidence on the chain. Two proposals conflict if
/// any byte differs. Extensions cannot conflict.
pub fn conflicts(entries: &[Entry]) -> Vec<Conflict> {
    let mut in_order: Vec<&Entry> = entries.iter().collect();
    in_order.sort_by_key(|entry| entry.time_unix_ns);
    let mut first_of = BTreeMap::new();
    let mut found = Vec::new();
    for entry in in_order {
        let Signed { kind, height, round, chain_id, block_id, .. } = &entry.signed;
        if *kind == Kind::Extension {
            continue;
        }
        let first: &Entry = first_of.entry((chain_id, height, round, kind)).or_insert(entry);
        let differs = match kind {
            Kind::Proposal => first.sign_bytes != entry.sign_bytes,
            _ => first.signed.block_id != *block_id,
        };
        if differs {
            found.push(Conflict { first: first.clone(), second: entry.clone() });
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;
    use ed25519_dalek::{Signer, SigningKey};
    use interlock_checker::signbytes::write;

    const CHAIN: &str = "test-chain";

    fn vote(kind: u8, height: i64, round: i64, block: Option<u8>, seconds: u64) -> Vec<u8> {
        let block = block.map(|block| [block]);
        write::vote(CHAIN, kind, height, round, block.as_ref().map(<[u8; 1]>::as_slice), seconds)
    }

    fn proposal(height: i64, round: i64, block: u8, seconds: u64) -> Vec<u8> {
        write::proposal(CHAIN, height, round, &[block], seconds)
    }

    fn extension(content: &[u8], height: i64, round: i64) -> Vec<u8> {
        write::extension(CHAIN, content, height, round)
    }

    fn key() -> SigningKey {
        SigningKey::from_bytes(&[7; 32])
    }

    fn public_key() -> ValidatorKey {
        ValidatorKey::Ed25519(key().verifying_key())
    }

    fn line(signer: &str, time_unix_ns: u64, sign_bytes: &[u8]) -> String {
        let signed = read_sign_bytes(sign_bytes).unwrap();
        let entry = serde_json::json!({
            "time_unix_ns": time_unix_ns,
            "signer": signer,
            "incarnation": "07",
            "chain_id": signed.chain_id,
            "kind": kind_name(signed.kind),
            "height": signed.height,
            "round": signed.round,
            "sign_bytes": hex::encode(sign_bytes),
            "signature": hex::encode(key().sign(sign_bytes).to_bytes()),
        });
        format!("{entry}\n")
    }

    fn read(text: &str) -> Result<Vec<Entry>, HistoryError> {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(file.path(), text).unwrap();
        read_tap(file.path(), &public_key())
    }

    /// The conflicts in a history of (signer, signed bytes), with one nanosecond between entries.
    fn check(history: &[(&str, Vec<u8>)]) -> Vec<Conflict> {
        let lines = history.iter().zip(1..).map(|((signer, bytes), time)| line(signer, time, bytes));
        conflicts(&read(&lines.collect::<String>()).unwrap())
    }

    #[test]
    fn histories_without_a_conflict() {
        let repeated = [("alpha", vote(2, 5, 0, Some(1), 3)), ("beta", vote(2, 5, 0, Some(1), 9))];
        assert_eq!(check(&repeated), []);
        let prevote_and_precommit = [("alpha", vote(1, 5, 0, Some(1), 3)), ("beta", vote(2, 5, 0, None, 3))];
        assert_eq!(check(&prevote_and_precommit), []);
        let next_round = [("alpha", vote(1, 5, 0, Some(1), 3)), ("beta", vote(1, 5, 1, Some(2), 3))];
        assert_eq!(check(&next_round), []);
        let same_proposal = [("alpha", proposal(5, 0, 1, 3)), ("beta", proposal(5, 0, 1, 3))];
        assert_eq!(check(&same_proposal), []);
        let extensions = [("alpha", extension(b"a", 5, 0)), ("beta", extension(b"b", 5, 0))];
        assert_eq!(check(&extensions), []);
    }

    #[test]
    fn two_blocks_at_one_position_conflict() {
        let found = check(&[
            ("alpha", vote(2, 5, 0, Some(1), 3)),
            ("beta", vote(2, 6, 0, Some(1), 3)),
            ("beta", vote(2, 5, 0, Some(2), 3)),
        ]);
        assert_eq!(found.len(), 1);
        assert_eq!((found[0].first.signer.as_str(), found[0].second.signer.as_str()), ("alpha", "beta"));
        assert!(found[0].to_string().contains("two Precommit signatures at test-chain height 5 round 0"));
    }

    #[test]
    fn nil_against_a_block_conflicts_in_either_order_and_by_one_signer() {
        assert_eq!(check(&[("a", vote(1, 5, 0, None, 3)), ("a", vote(1, 5, 0, Some(2), 3))]).len(), 1);
        assert_eq!(check(&[("a", vote(1, 5, 0, Some(2), 3)), ("a", vote(1, 5, 0, None, 3))]).len(), 1);
    }

    #[test]
    fn proposals_conflict_when_only_the_time_differs() {
        assert_eq!(check(&[("a", proposal(5, 0, 1, 3)), ("b", proposal(5, 0, 1, 4))]).len(), 1);
        assert_eq!(check(&[("a", proposal(5, 0, 1, 3)), ("b", proposal(5, 0, 2, 3))]).len(), 1);
    }

    #[test]
    fn a_tap_that_lies_is_an_error() {
        let good = line("alpha", 1, &vote(2, 5, 0, Some(1), 3));
        let wrong_height = good.replace("\"height\":5", "\"height\":6");
        assert!(matches!(read(&wrong_height), Err(HistoryError::Mismatch { line: 1, .. })));
        let hidden = good.replace("\"kind\":\"vote\"", "\"kind\":\"extension\"");
        assert!(matches!(read(&hidden), Err(HistoryError::Mismatch { .. })));
        let bytes = hex::encode(vote(2, 5, 0, Some(1), 3));
        let other = hex::encode(vote(2, 5, 0, Some(2), 3));
        assert!(matches!(read(&good.replace(&bytes, &other)), Err(HistoryError::Signature { line: 1, .. })));
    }

    #[test]
    fn raw_bytes_are_no_vote_and_a_vote_is_no_raw_bytes() {
        let tapped = |bytes: &[u8]| {
            let (signature, bytes) = (hex::encode(key().sign(bytes).to_bytes()), hex::encode(bytes));
            format!(
                "{{\"time_unix_ns\":1,\"signer\":\"a\",\"incarnation\":\"07\",\"chain_id\":\"{CHAIN}\",\
                 \"kind\":\"raw_bytes\",\"sign_bytes\":\"{bytes}\",\"signature\":\"{signature}\"}}\n"
            )
        };
        let good = line("alpha", 1, &vote(2, 5, 0, Some(1), 3));
        let raw = tapped(b"COMET::RAW_BYTES::SIGN and the rest");
        assert_eq!(read(&format!("{raw}{good}")).unwrap().len(), 1);
        let hidden = tapped(&vote(2, 5, 0, Some(1), 3));
        assert!(matches!(read(&hidden), Err(HistoryError::Mismatch { line: 1, .. })));
    }

    #[test]
    fn a_follower_reads_each_line_once_and_waits_for_the_rest_of_a_line() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("alpha.tap");
        let mut follower = TapFollower::new(&path, public_key());
        assert_eq!(follower.refresh().unwrap(), []);
        let (first, second) =
            (line("alpha", 1, &vote(1, 5, 0, None, 3)), line("alpha", 2, &vote(2, 5, 0, None, 3)));
        std::fs::write(&path, format!("{first}{}", &second[..20])).unwrap();
        assert_eq!(follower.refresh().unwrap().len(), 1);
        std::fs::write(&path, format!("{first}{second}")).unwrap();
        assert_eq!(follower.refresh().unwrap().len(), 2);
        assert_eq!(follower.refresh().unwrap(), read_tap(&path, &public_key()).unwrap());
        std::fs::remove_file(&path).unwrap();
        assert!(follower.refresh().is_err(), "a tap that vanished is not an empty one");
    }

    #[test]
    fn a_torn_last_line_is_left_out_and_any_other_damage_is_an_error() {
        let good = line("alpha", 1, &vote(2, 5, 0, Some(1), 3));
        assert_eq!(read(&format!("{good}{{\"time_unix")).unwrap().len(), 1);
        assert_eq!(read("").unwrap(), []);
        let error = read(&format!("{good}{{\"time_unix\n{good}")).unwrap_err();
        assert!(matches!(error, HistoryError::Line { line: 2, .. }), "{error}");
        assert!(matches!(read_tap(Path::new("no-such-tap"), &public_key()), Err(HistoryError::Read { .. })));
    }
}
