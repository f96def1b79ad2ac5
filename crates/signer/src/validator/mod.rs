//! Reads a validator that an operator wants to add to the guard cluster: its public key, its chain, and what it signed
//! last. All three come from the place where it signed until now.
//!
//! The last signature proves that the three belong together. A state file that says nothing about this key is refused.
//! No private key leaves this module.

mod node_home;
mod public_key;

pub(crate) use node_home::read_text;
pub use node_home::{NodeHome, has_setting};
pub use public_key::{PublicKeyError, parse_public_key};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use interlock_core::text::TextError;
use interlock_core::{ChainId, PublicKey};
use interlock_document as document;
use interlock_document::JsonError;
use interlock_gate::SchemeKey;
use interlock_history::cometbft::{
    KeptSignature, LastSigned, StateFileError, StateForm, read_state_file, write_state_file,
};
use interlock_history::state_files::is_by;
use interlock_keystores::{KeyFileError, public_half};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use std::io;
use std::path::{Path, PathBuf};

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Validator {
    pub public_key: PublicKey,
    pub chain_id: ChainId,
    /// What it signed last; `None`: its state file says that it never signed.
    pub last_signed: Option<LastSigned>,
}

#[derive(Debug, thiserror::Error)]
pub enum ValidatorError {
    #[error("it is not a home directory of a CometBFT node: {0}")]
    NoHome(String),
    #[error("the node is running as process {process}: stop it and disable its unit, then retry")]
    Runs { process: u32 },
    #[error(
        "priv_validator_laddr is {address}: a remote signer signs for this node, so the node's state file is out of date. Use the state of that \
            signer with --at-height. If the node never had a remote signer, clear the setting and retry"
    )]
    RemoteSigner { address: String },
    #[error(
        "key file {} not found: read the validator before you move its key, or put the file back for this command",
        path.display()
    )]
    KeyMoved { path: PathBuf },
    #[error(transparent)]
    KeyFile(KeyFileError),
    #[error("cannot read {}: {source}", path.display())]
    Read { path: PathBuf, source: io::Error },
    #[error("{}: {source}", path.display())]
    State { path: PathBuf, source: StateFileError },
    #[error("{}: {problem}", path.display())]
    Genesis { path: PathBuf, problem: String },
    #[error(transparent)]
    ChainId(#[from] TextError),
    #[error(
        "another key made the last signature in the state file: key and state belong to different validators, or the node created a new key after \
            you moved the old one"
    )]
    OtherKey,
    #[error("it is not the output of `interlock key read-validator`: {0}")]
    File(JsonError),
    #[error("public_key: {0}")]
    PublicKey(PublicKeyError),
    #[error("last_signed: {0}")]
    LastSigned(StateFileError),
}

/// The file that carries the data of a validator from one machine to another.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct ValidatorJson {
    chain_id: String,
    public_key: String,
    /// As CometBFT writes its state file; null: it never signed.
    last_signed: Value,
}

impl Validator {
    /// Reads the home directory of a node that is stopped, or the file that [`Self::to_json`] made.
    pub fn read(path: &Path) -> Result<Self, ValidatorError> {
        if path.is_dir() {
            return Self::read_home(path);
        }
        let text =
            read_text(path).map_err(|source| ValidatorError::Read { path: path.to_owned(), source })?;
        Self::parse(&text)
    }

    /// Reads the home directory of a node that is stopped.
    pub fn read_home(home: &Path) -> Result<Self, ValidatorError> {
        let node = NodeHome::open(home).map_err(ValidatorError::NoHome)?;
        if let Some(process) = node.running_process() {
            return Err(ValidatorError::Runs { process });
        }
        if !node.signer_address.is_empty() {
            return Err(ValidatorError::RemoteSigner { address: node.signer_address });
        }
        let public_key = public_half(&node.key_file).map_err(|error| match error {
            KeyFileError::Read { path, source } if source.kind() == io::ErrorKind::NotFound => {
                ValidatorError::KeyMoved { path }
            }
            error => ValidatorError::KeyFile(error),
        })?;
        let path = || node.state_file.clone();
        let text =
            read_text(&node.state_file).map_err(|source| ValidatorError::Read { path: path(), source })?;
        let wrong_state = |source| ValidatorError::State { path: path(), source };
        let state = read_state_file(StateForm::Cometbft, &text).map_err(wrong_state)?;
        let chain_id = node
            .chain_id()
            .map_err(|problem| ValidatorError::Genesis { path: node.genesis_file.clone(), problem })?;
        let last_signed = state.of_chain(&chain_id).map_err(wrong_state)?;
        Self { public_key: public_key.to_core(), chain_id: ChainId::parse(&chain_id)?, last_signed }.checked()
    }

    fn parse(text: &str) -> Result<Self, ValidatorError> {
        let ValidatorJson { chain_id, public_key, last_signed } =
            document::json(text).map_err(ValidatorError::File)?;
        let last_signed = match last_signed {
            Value::Null => None,
            state => read_state_file(StateForm::Cometbft, &state.to_string())
                .and_then(|state| state.of_chain(&chain_id))
                .map_err(ValidatorError::LastSigned)?,
        };
        let public_key = parse_public_key(&public_key).map_err(ValidatorError::PublicKey)?;
        Self { public_key, chain_id: ChainId::parse(&chain_id)?, last_signed }.checked()
    }

    /// Rejects the validator if another key made its last signature.
    fn checked(self) -> Result<Self, ValidatorError> {
        let kept = self.last_signed.as_ref().and_then(|last| last.signature.as_ref());
        match kept {
            Some(kept) if !is_by(kept, self.public_key.as_bytes()) => Err(ValidatorError::OtherKey),
            _ => Ok(self),
        }
    }

    /// All data, for [`Self::read`] on another machine.
    pub fn to_json(&self) -> String {
        let state = |last: &LastSigned| {
            let state = write_state_file(StateForm::Cometbft, Some(last.position));
            let mut state: Value = serde_json::from_str(&state).expect("a state file is JSON");
            if let Some(KeptSignature { signature, sign_bytes }) = &last.signature {
                state["signature"] = BASE64.encode(signature).into();
                state["signbytes"] = hex::encode_upper(sign_bytes).into();
            }
            state
        };
        let file = ValidatorJson {
            chain_id: self.chain_id.to_string(),
            public_key: BASE64.encode(self.public_key.as_bytes()),
            last_signed: self.last_signed.as_ref().map_or(Value::Null, state),
        };
        serde_json::to_string(&file).expect("text and numbers have an encoding")
    }
}

/// The address of the validator with this key, as the blocks of a CometBFT chain have it. `None`: no such chain has
/// keys of this type.
pub fn comet_address(public_key: &[u8]) -> Option<[u8; 20]> {
    SchemeKey::from_bytes(public_key)?.address()
}

/// The key to look for on a CometBFT chain. `None`: no such chain has keys of this type.
pub fn chain_key(name: &str, chain_id: ChainId, public_key: &[u8]) -> Option<interlock_witness::Subject> {
    let public_key = SchemeKey::from_bytes(public_key)?;
    Some(interlock_witness::Subject {
        name: name.to_owned(),
        chain_id,
        address: public_key.address()?,
        verify: Box::new(move |bytes, signature| public_key.verify(bytes, signature)),
    })
}

#[cfg(test)]
mod tests;
