//! State files of other CometBFT signers, as operators give them: which signer wrote them, and up to where the key
//! signed.
//!
//! Invariant: a file is refused if its writer is not certain. If a file may have missed a height, that height is never
//! signed again.

use crate::cometbft::{KeptSignature, LastSigned, SignerState, StateForm, StateWriter, read_state_file};
use crate::{FileError, wrong};
use interlock_core::ChainId;
use interlock_core::cometbft::{ClaimedMessage, CometbftClaim};
use interlock_document::read_text;
use interlock_gate::SchemeKey;
use interlock_messages::cometbft::claimed_message;
use std::path::{Path, PathBuf};

/// Far above any signer's state file.
const STATE_FILE_BYTES_MAX: u64 = 1024 * 1024;

pub struct StateFile {
    path: PathBuf,
    /// `None`: the operator named the form of the file.
    writer: Option<StateWriter>,
    state: SignerState,
}

impl StateFile {
    /// Reads a file in the form that the operator named.
    pub fn read(form: StateForm, path: &Path) -> Result<Self, FileError> {
        let text = read_text(path, STATE_FILE_BYTES_MAX).map_err(|error| wrong(path, &error))?;
        let state = read_state_file(form, &text).map_err(|error| wrong(path, &error))?;
        Ok(Self { path: path.to_owned(), writer: None, state })
    }

    /// Reads a file, and recognizes which signer wrote it.
    pub fn recognize(path: &Path) -> Result<Self, FileError> {
        let text = read_text(path, STATE_FILE_BYTES_MAX).map_err(|error| wrong(path, &error))?;
        let writer = StateWriter::of(&text).map_err(|error| wrong(path, &error))?;
        let state = read_state_file(writer.form(), &text).map_err(|error| wrong(path, &error))?;
        Ok(Self { path: path.to_owned(), writer: Some(writer), state })
    }

    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Text that names the writer, and the last signature of the key.
    fn describe(&self, last: Option<&LastSigned>) -> String {
        let writer = self.writer.map(|writer| format!("state of {writer}, ")).unwrap_or_default();
        let signed = match last {
            Some(last) => format!("last signature at {}", last.position),
            None => "never signed".to_owned(),
        };
        format!("{}: {writer}{signed}", self.path.display())
    }
}

/// Returns the newest signature of this key in these files, and gives `note` what was found. `None`: all files
/// say that nothing was signed.
pub fn newest(
    files: &[StateFile],
    public_key: &[u8],
    chain_id: &str,
    note: fn(&str),
) -> Result<Option<LastSigned>, FileError> {
    let mut signed = Vec::new();
    for file in files {
        let last = file.state.of_chain(chain_id).map_err(|error| wrong(&file.path, &error))?;
        let kept = last.as_ref().and_then(|last| last.signature.as_ref());
        // If the operator named the form, a file of another key is accepted. It can only raise the height.
        if let Some(kept) = kept.filter(|_| file.writer.is_some())
            && !is_by(kept, public_key)
        {
            let problem = "its last signature belongs to another key: give the state file of this key";
            return Err(wrong(&file.path, &problem));
        }
        signed.push(last);
    }
    files.iter().zip(&signed).for_each(|(file, last)| note(&file.describe(last.as_ref())));
    let found = || signed.iter().flatten();
    let Some(newest) = found().max_by_key(|last| last.position) else { return Ok(None) };
    let mut newest = newest.clone();
    newest.may_be_late = found().any(|last| last.may_be_late);
    if files.len() > 1 {
        // Another file may be about another message at the same position, so neither is signed again.
        newest.signature = None;
    }
    if newest.may_be_late {
        note(&format!(
            "the signer may have signed more than its file shows, so height {} is excluded too",
            newest.position.height + 1
        ));
    }
    if let [StateFile { writer: Some(StateWriter::Horcrux), .. }] = files {
        note("a stopped cosigner has an old state: give the state files of all cosigners");
    }
    Ok(Some(newest))
}

/// Whether this key made the signature that a state file keeps.
pub fn is_by(kept: &KeptSignature, public_key: &[u8]) -> bool {
    SchemeKey::from_bytes(public_key).is_some_and(|key| key.verify(&kept.sign_bytes, &kept.signature))
}

/// The signing history that a state file gives for a key. The content of the last message counts only if a signature of
/// this key proves it. Then the same message may be signed again.
pub fn claim_of(last: &LastSigned, public_key: &[u8], chain_id: &str) -> CometbftClaim {
    let position = last.position;
    let proven = || {
        let kept = last.signature.as_ref()?;
        let by_key = is_by(kept, public_key);
        let message = claimed_message(&ChainId::parse(chain_id).ok()?, &kept.sign_bytes)?;
        (by_key && message.position == position).then_some(message)
    };
    let signed = proven().unwrap_or(ClaimedMessage { position, content: None, block: None, pending: None });
    // All lower heights are excluded. If the file may be out of date, this height and the next one are excluded too.
    let floor_height = if last.may_be_late { position.height + 1 } else { position.height - 1 };
    CometbftClaim { floor_height, signed: Some(signed) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use interlock_core::cometbft::{Position, Step};

    fn state(height: u64, rest: &str) -> StateFile {
        let scratch = tempfile::tempdir().unwrap();
        let path = scratch.path().join("state.json");
        std::fs::write(&path, format!(r#"{{"height":"{height}",{rest}}}"#)).unwrap();
        StateFile::recognize(&path).unwrap()
    }

    const HORCRUX: &str = r#""round":"0","step":3,"nonce_public":null"#;
    const TMKMS: &str = r#""round":"0","step":2,"block_id":null"#;
    const COMETBFT: &str = r#""round":0,"step":3"#;

    /// Bug: one cosigner of three may have been down for days.
    #[test]
    fn the_newest_file_counts_and_the_margin_of_any() {
        let reach = |files: &[StateFile]| {
            newest(files, &[5; 32], "c", |_| {}).unwrap().map(|last| (last.position.height, last.may_be_late))
        };
        assert_eq!(reach(&[state(70, HORCRUX), state(90, HORCRUX), state(80, HORCRUX)]), Some((90, true)));
        assert_eq!(reach(&[state(70, TMKMS), state(70, COMETBFT)]), Some((70, true)));
        assert_eq!(reach(&[state(70, COMETBFT)]), Some((70, false)));
        assert_eq!(reach(&[state(0, r#""round":0,"step":0"#)]), None);
        let last = newest(&[state(9, COMETBFT)], &[5; 32], "c", |_| {}).unwrap().unwrap();
        assert_eq!(last.position, Position { height: 9, round: 0, step: Step::Precommit });
    }

    /// Each cosigner may have signed another block at this position.
    #[test]
    fn of_several_files_no_message_is_signed_again() {
        let signed = |height: u64| {
            let rest = format!(r#"{COMETBFT},"signature":"AAAA","signbytes":"{height:02x}""#);
            StateFile { writer: None, ..state(height, &rest) }
        };
        let repeats =
            |files: &[StateFile]| newest(files, &[5; 32], "c", |_| {}).unwrap().unwrap().signature.is_some();
        assert!(repeats(&[signed(9)]));
        assert!(!repeats(&[signed(9), signed(9)]) && !repeats(&[signed(8), signed(9)]));
    }

    #[test]
    fn the_state_of_another_key_is_refused() {
        let signed = state(9, r#""round":0,"step":3,"signature":"AAAA","signbytes":"00""#);
        let error = newest(&[signed], &[5; 32], "c", |_| {}).unwrap_err().to_string();
        assert!(error.contains("belongs to another key"), "{error}");
    }

    #[test]
    fn at_one_height_round_and_step_decide_in_any_order_of_the_files() {
        for [first, second] in [[0, 1], [1, 0]] {
            let pair = |texts: [&str; 2]| {
                newest(&[state(9, texts[first]), state(9, texts[second])], &[5; 32], "c", |_| {})
            };
            let last = pair([HORCRUX, r#""round":1,"step":1"#]).unwrap().unwrap();
            assert_eq!(last.position, Position { height: 9, round: 1, step: Step::Proposal });
            assert!(last.may_be_late, "the older file may have missed the next height");
            let last = pair([COMETBFT, r#""round":0,"step":2"#]).unwrap().unwrap();
            assert_eq!((last.position.step, last.may_be_late), (Step::Precommit, false));
            let other_key = r#""round":0,"step":2,"signature":"AAAA","signbytes":"00""#;
            pair([COMETBFT, other_key]).unwrap_err();
        }
        let never = state(0, r#""round":0,"step":0"#);
        assert_eq!(
            newest(&[never, state(9, COMETBFT)], &[5; 32], "c", |_| {}).unwrap().unwrap().position.height,
            9
        );
    }
}
