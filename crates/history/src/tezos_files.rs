//! Watermark files of `octez-signer` and Signatory, as operators give them: the files, or the directory with them.
//!
//! Invariant: a file is refused if its writer is not certain, and a kind of message that no file is about is never
//! taken as unsigned.

use crate::tezos::{Marks, WatermarkFile, WatermarkFileError};
use crate::{FileError, wrong};
use interlock_core::tezos::TezosClaim;
use interlock_document::read_text;
use interlock_messages::tezos::{Address, format_chain_id};
use std::path::{Path, PathBuf};

/// Far above the file of any signer.
const FILE_BYTES_MAX: u64 = 16 * 1024 * 1024;
/// Where Signatory keeps its files, in its directory.
const OF_SIGNATORY: &str = "watermark_v2";

/// Whether an operator means files of these signers. State files of CometBFT have other names.
pub fn is_tezos_path(path: &Path) -> bool {
    path.is_dir() || recognize(path).is_some()
}

fn recognize(path: &Path) -> Option<WatermarkFile> {
    WatermarkFile::of_name(path.file_name()?.to_str()?)
}

/// Returns what these files say about a key. `note` gets a line for each file.
pub fn read(
    paths: &[PathBuf],
    chain: [u8; 4],
    key: &Address,
    note: fn(&str),
) -> Result<TezosClaim, FileError> {
    let mut marks = Marks::default();
    for path in paths {
        let read = if path.is_dir() { read_directory } else { read_file };
        marks = marks.and(&read(path, chain, key, note)?);
    }
    let first = paths.first().map_or(Path::new(""), PathBuf::as_path);
    let unknown = marks.unknown();
    if !unknown.is_empty() {
        let missing: Vec<String> = unknown.iter().map(|kind| format!("{kind}_high_watermarks")).collect();
        let problem =
            format!("also give {}, or the directory of octez-signer with all files", missing.join(" and "));
        return Err(wrong(first, &problem));
    }
    marks.claim().ok_or_else(|| {
        let chain = format_chain_id(chain);
        let problem = format!(
            "it has no signature of {key} on chain {chain}: check --public-key and --chain-id. If the key never signed there, use --never-signed \
                without --state"
        );
        wrong(first, &problem)
    })
}

fn read_file(path: &Path, chain: [u8; 4], key: &Address, note: fn(&str)) -> Result<Marks, FileError> {
    let file = recognize(path).ok_or_else(|| wrong(path, &WatermarkFileError::Name))?;
    let text = read_text(path, FILE_BYTES_MAX).map_err(|error| wrong(path, &error))?;
    let marks = file.read(&text, chain, key).map_err(|error| wrong(path, &error))?;
    note(&format!("{}: {}", path.display(), describe(&marks)));
    Ok(marks)
}

/// Reads the directory of `octez-signer` or of Signatory. Both write a file with the first signature of its kind.
/// If both used this directory, the files of both count.
fn read_directory(path: &Path, chain: [u8; 4], key: &Address, note: fn(&str)) -> Result<Marks, FileError> {
    let chain_id = format_chain_id(chain);
    let entries = std::fs::read_dir(path).and_then(Iterator::collect::<std::io::Result<Vec<_>>>);
    let entries = entries.map_err(|error| wrong(path, &error))?;
    let is_of_octez = |path: &PathBuf| matches!(recognize(path), Some(WatermarkFile::Octez(_)));
    let mut files: Vec<PathBuf> = entries.iter().map(std::fs::DirEntry::path).filter(is_of_octez).collect();
    for directory in [path, &path.join(OF_SIGNATORY)] {
        let of_signatory = directory.join(format!("{chain_id}.json"));
        if of_signatory.try_exists().map_err(|error| wrong(&of_signatory, &error))? {
            files.push(of_signatory);
        }
    }
    if files.is_empty() {
        let problem = format!("it has no watermark files of octez-signer, or of Signatory for {chain_id}");
        return Err(wrong(path, &problem));
    }
    let mut marks = Marks::default();
    for file in files {
        marks = marks.and(&read_file(&file, chain, key, note)?);
    }
    Ok(marks.and_no_others())
}

fn describe(marks: &Marks) -> String {
    let Some(claim) = marks.claim() else { return "no signature of this key".to_owned() };
    let newest = [
        ("block", claim.block),
        ("preattestation", claim.preattestation),
        ("attestation", claim.attestation),
    ];
    let newest = newest.into_iter().filter_map(|(kind, at)| Some((kind, at?)));
    let newest: Vec<String> =
        newest.map(|(kind, at)| format!("last {kind} at level {} round {}", at.level, at.round)).collect();
    newest.join(", ")
}

#[cfg(test)]
mod tests {
    use super::*;
    use interlock_core::tezos::LevelRound;

    const KEY: &str = "tz1Yi6aFVS85UZAUFqKn696Uv8tEP1AAQnJB";
    const CHAIN: &str = "NetXxkAx4woPLyu";

    fn read_all(paths: &[PathBuf]) -> Result<TezosClaim, String> {
        let chain = interlock_messages::tezos::parse_chain_id(CHAIN).unwrap();
        read(paths, chain, &KEY.parse().unwrap(), |_| {}).map_err(|error| error.to_string())
    }

    #[test]
    fn a_directory_is_complete_and_single_files_must_be() {
        let directory = tempfile::tempdir().unwrap();
        let write = |name: &str, text: &str| {
            let path = directory.path().join(name);
            std::fs::create_dir_all(path.parent().unwrap()).unwrap();
            std::fs::write(&path, text).unwrap();
            path
        };
        let whole = || read_all(&[directory.path().to_owned()]);
        assert!(whole().unwrap_err().contains("no watermark files"));
        let octez = format!(r#"{{"{CHAIN}":{{"{KEY}":{{"level":9,"round":1,"hash":"07"}}}}}}"#);
        let attestations = write("attestation_high_watermarks", &octez);
        let at = |level, round| Some(LevelRound { level, round });
        assert_eq!(whole(), Ok(TezosClaim { attestation: at(9, 1), ..TezosClaim::default() }));
        let error = read_all(&[attestations]).unwrap_err();
        assert!(error.contains("block_high_watermarks and preattestation_high_watermarks"), "{error}");

        let mark = r#"{"level":12,"round":0,"hash":"vh1"}"#;
        write(&format!("watermark_v2/{CHAIN}.json"), &format!(r#"{{"{KEY}":{{"preattestation":{mark}}}}}"#));
        let of_signatory = TezosClaim { preattestation: at(12, 0), ..TezosClaim::default() };
        assert_eq!(whole(), Ok(TezosClaim { attestation: at(9, 1), ..of_signatory }));
        std::fs::remove_file(directory.path().join("attestation_high_watermarks")).unwrap();
        assert_eq!(whole(), Ok(of_signatory));
        assert_eq!(read_all(&[directory.path().join(OF_SIGNATORY)]), Ok(of_signatory));
        write(&format!("watermark_v2/{CHAIN}.json"), "{}");
        assert!(whole().unwrap_err().contains("no signature of tz1"));
    }

    #[test]
    fn the_newest_of_all_signers_counts_and_no_damaged_file_is_passed_over() {
        let scratch = tempfile::tempdir().unwrap();
        let write = |signer: &str, kind: &str, level: u32| {
            let directory = scratch.path().join(signer);
            std::fs::create_dir_all(&directory).unwrap();
            let text = format!(r#"{{"{CHAIN}":{{"{KEY}":{{"level":{level},"round":0}}}}}}"#);
            std::fs::write(directory.join(format!("{kind}_high_watermarks")), text).unwrap();
            directory
        };
        write("one", "block", 7);
        write("two", "block", 5);
        let (one, two) = (write("one", "attestation", 8), write("two", "attestation", 9));
        std::fs::write(one.join("secret_keys"), "no watermark").unwrap();
        let at = |level| Some(LevelRound { level, round: 0 });
        let expected = TezosClaim { block: at(7), attestation: at(9), ..TezosClaim::default() };
        let orders = [[one.clone(), two.clone()], [two.clone(), one.clone()]];
        for paths in &orders {
            assert_eq!(read_all(paths), Ok(expected));
        }
        read_all(&[two.clone(), one.join("secret_keys")]).unwrap_err();
        std::fs::write(two.join("preattestation_high_watermarks"), "{").unwrap();
        for paths in &orders {
            assert!(read_all(paths).unwrap_err().contains("preattestation_high_watermarks"));
        }
        std::fs::create_dir(one.join(OF_SIGNATORY)).unwrap();
        std::fs::write(one.join(OF_SIGNATORY).join(format!("{CHAIN}.json")), "{").unwrap();
        assert!(read_all(&[one]).unwrap_err().contains(OF_SIGNATORY));
    }

    #[test]
    fn directories_and_watermark_files_are_of_tezos_and_state_files_are_not() {
        let directory = tempfile::tempdir().unwrap();
        let is_tezos = |name: &str| is_tezos_path(&directory.path().join(name));
        assert!(is_tezos_path(directory.path()));
        assert!(is_tezos("block_high_watermarks") && is_tezos(&format!("{CHAIN}.json")));
        assert!(!is_tezos("priv_validator_state.json"));
    }
}
