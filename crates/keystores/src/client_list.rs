//! The list of validators that Lighthouse keeps beside its keystores.
//!
//! It says which validators are disabled, where each keystore is, and which password opens it. An operator who moves a
//! validator away disables it there. So a signer that ignored the list could sign twice.

use super::folder::read_text;
use super::web3signer::Hidden;
use interlock_core::PublicKey;
use interlock_messages::ethereum::parse_identifier;
use serde::Deserialize;
use std::io;
use std::path::{Path, PathBuf};

const FILE: &str = "validator_definitions.yml";

/// A validator in the list. Fields that only the client needs are ignored.
#[derive(Deserialize)]
pub(super) struct Definition {
    pub(super) enabled: bool,
    voting_public_key: String,
    /// `None`: the client does not sign with a file.
    pub(super) voting_keystore_path: Option<PathBuf>,
    pub(super) voting_keystore_password_path: Option<PathBuf>,
    pub(super) voting_keystore_password: Option<Hidden>,
}

/// Reads the list in this folder. Empty: there is no list.
/// After an error, it is unknown which validators are disabled, so no key of the folder may sign.
pub(super) fn read(validators: &Path) -> io::Result<Vec<(PublicKey, Definition)>> {
    let file = validators.join(FILE);
    if !file.try_exists()? {
        return Ok(Vec::new());
    }
    let text = read_text(&file).map_err(io::Error::other)?;
    if text.trim().is_empty() {
        return Ok(Vec::new());
    }
    let options = serde_saphyr::options! { budget: None, with_snippet: false };
    let definitions: Vec<Definition> =
        serde_saphyr::from_str_with_options(&text, options).map_err(|error| {
            let cause = interlock_document::explain_yaml(&text, &error);
            io::Error::other(format!("{FILE}: {cause}; so it is unknown which validators are disabled"))
        })?;
    let with_key = |definition: Definition| match parse_identifier(&definition.voting_public_key) {
        Ok(key) => Ok((key, definition)),
        Err(_) => Err(io::Error::other(format!("{FILE}: a voting_public_key is not a public key"))),
    };
    definitions.into_iter().map(with_key).collect()
}
