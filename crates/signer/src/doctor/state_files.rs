//! Checks state files of other signers: this signer's watermark must cover what they signed.

use crate::doctor::{Finding, OwnKey};
use crate::validator::read_text;
use interlock_core::text::word;
use interlock_history::cometbft::{LastSigned, StateFileError, StateForm, read_state_file};
use std::path::Path;

const STATE_FILE: &str = "state-file";

/// A state file does not name its key, so it is compared with each key that it could belong to.
pub(super) fn check(form: StateForm, path: &Path, keys: &[OwnKey], findings: &mut Vec<Finding>) {
    if let Err(problem) = compare_all(form, path, keys, findings) {
        let fix = "give the file of this chain, with the option for the signer that wrote it: tmkms counts its steps from 0 to 2, \
            CometBFT from 1 to 3";
        findings.push(Finding::wrong(STATE_FILE, path.display(), problem, fix));
    }
}

/// Compares a file with the keys of its chain. Fails if it cannot be read, or if all keys are for other chains.
pub(super) fn compare_all(
    form: StateForm,
    path: &Path,
    keys: &[OwnKey],
    findings: &mut Vec<Finding>,
) -> Result<(), String> {
    let text = read_text(path).map_err(|error| error.to_string())?;
    let state = read_state_file(form, &text).map_err(|error| error.to_string())?;
    let mut refusals: Vec<StateFileError> = Vec::new();
    for key in keys {
        match state.of_chain(&key.chain_id) {
            Ok(signed) => compare(key, signed.as_ref(), path, findings),
            Err(error) => refusals.push(error),
        }
    }
    match refusals.first() {
        Some(error) if refusals.len() == keys.len() => Err(error.to_string()),
        _ => Ok(()),
    }
}

fn compare(key: &OwnKey, signed: Option<&LastSigned>, path: &Path, findings: &mut Vec<Finding>) {
    let path = path.display();
    let Some(signed) = signed else { return findings.push(height_zero(key, &path)) };
    if let (Some(kept), Some(public_key)) = (&signed.signature, &key.public_key)
        && !public_key.verify(&kept.sign_bytes, &kept.signature)
    {
        let message = format!("{path}: signed with another key, so it does not apply to this key");
        return findings.push(Finding::good(STATE_FILE, &key.name, message));
    }
    let signed = signed.position;
    let Some(watermark) = &key.watermark else {
        let message = format!("{path}: signed up to {signed}; this signer has no local watermark to compare");
        return findings.push(Finding::warning(STATE_FILE, &key.name, message, "fix the watermark first"));
    };
    findings.push(if watermark.covers(signed) {
        let message = format!("{path}: signed up to {signed}; here: {}", watermark.describe());
        Finding::good(STATE_FILE, &key.name, message)
    } else {
        let message =
            format!("{path}: signed up to {signed}, above the local watermark: {}", watermark.describe());
        let fix = "if this key signed it, stop the other signer and run `interlock key import` with this file before this signer signs";
        Finding::wrong(STATE_FILE, &key.name, message, fix)
    });
}

/// CometBFT writes such a file whenever it starts without its key file. Then the file says nothing about the key that
/// was moved away. This is dangerous only if the local watermark of the key also began at height 0.
fn height_zero(key: &OwnKey, path: &impl std::fmt::Display) -> Finding {
    let begins_at_zero =
        key.watermark.is_some_and(|watermark| (watermark.floor_height, watermark.newest) == (0, None));
    if begins_at_zero {
        let message = format!(
            "{path} is at height 0, like the watermark of the key: a node without a key file writes such a state, even if the key signed before"
        );
        let fix = format!(
            "if the key signed elsewhere before, run `interlock key import {} --at-height HEIGHT` with the newest height of the chain before this \
                signer signs",
            word(&key.name)
        );
        return Finding::warning(STATE_FILE, &key.name, message, &fix);
    }
    Finding::good(STATE_FILE, &key.name, format!("{path} is at height 0: it shows no signature of this key"))
}
