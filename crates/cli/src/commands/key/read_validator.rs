//! `interlock key read-validator`: reads what `key add` must know of a validator, on the validator's machine.

use crate::base::error::{CliError, codes};
use crate::base::output;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use interlock_signer::{Validator, ValidatorError};
use std::path::Path;

pub(crate) fn read_validator(home: &Path, never_signed: bool) -> Result<(), CliError> {
    let validator = Validator::read_home(home).map_err(|error| unusable(home, error))?;
    if validator.last_signed.is_none() && !never_signed {
        return Err(height_zero(&home.display().to_string()));
    }
    output::note(&format!("{}; do not start this validator with this key again", describe(&validator)));
    output::data(&(validator.to_json() + "\n"))
}

pub(crate) fn unusable(path: &Path, error: ValidatorError) -> CliError {
    CliError::caused(&codes::VALIDATOR_UNUSABLE, path.display(), error)
}

/// Text that names the key, and its last signature.
pub(crate) fn describe(validator: &Validator) -> String {
    let signed = match &validator.last_signed {
        Some(last) => format!("last signature at {}", last.position),
        None => "never signed".to_owned(),
    };
    format!(
        "validator of chain {} with public key {} {signed}",
        validator.chain_id,
        BASE64.encode(validator.public_key.as_bytes())
    )
}

/// The error for height 0 without `--never-signed`. A new key has height 0. But a node also writes height 0 if it
/// starts after its key was moved away.
pub(crate) fn height_zero(about: &str) -> CliError {
    CliError::ClaimMissing {
        problem: format!(
            "{about}: height 0 says that the key never signed. CometBFT also writes a new key and a state at height 0 when \
             it starts without its key file. If the key signed before, give the newest height of the chain with \
             --at-height; only if it never signed anywhere, add --never-signed"
        ),
    }
}
