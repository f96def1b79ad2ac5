//! The signature log has every signature, written before its answer leaves. It is for tests of the whole system: they
//! judge the signatures themselves, not what the signer reports.

use interlock_core::cometbft::{Position, Step};
use interlock_core::ethereum::EthereumIntent;
use interlock_core::tezos::Kind;
use interlock_core::{ChainId, Holder, Intent, PublicKey};
use interlock_host::Mutex;
use serde::Serialize;
use serde_json::{Value, json};
use std::fs::{File, OpenOptions};
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use std::time::{SystemTime, UNIX_EPOCH};

/// The signature log failed, so the answer must not leave.
#[derive(Debug, thiserror::Error)]
#[error("cannot write the signature tap {}: {source}", path.display())]
pub struct SignatureLogError {
    pub path: PathBuf,
    pub source: io::Error,
}

#[derive(Serialize)]
struct Line<'a> {
    time_unix_ns: u128,
    signer: &'a str,
    /// The process of this signer, because an approval is for one process.
    incarnation: String,
    /// The key, the kind and the position. They depend on the chain.
    #[serde(flatten)]
    message: Value,
    sign_bytes: String,
    signature: String,
}

#[derive(Debug)]
pub struct SignatureLog {
    path: PathBuf,
    file: Mutex<File>,
    me: Holder,
}

/// The kind of message that this intent is for.
pub(crate) fn kind_of(intent: &Intent) -> &'static str {
    match intent {
        Intent::Cometbft(intent) if intent.position.step == Step::Proposal => "proposal",
        Intent::Cometbft(_) => "vote",
        Intent::Tezos(intent) => match intent.position.kind {
            Kind::Block => "block",
            Kind::Preattestation => "preattestation",
            Kind::Attestation => "attestation",
        },
        Intent::Ethereum(_) | Intent::Generic(_) => "message",
    }
}

fn now_unix_ns() -> u128 {
    // If the clock is before 1970, only the time in this log is wrong, and no decision depends on it.
    SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |since| since.as_nanos())
}

impl SignatureLog {
    pub fn open(path: &Path, me: Holder) -> Result<Self, SignatureLogError> {
        let file = OpenOptions::new().append(true).create(true).open(path);
        let file = file.map_err(|source| SignatureLogError { path: path.to_owned(), source })?;
        Ok(Self { path: path.to_owned(), file: Mutex::new(file), me })
    }

    pub fn record(
        &self,
        chain_id: &ChainId,
        kind: &'static str,
        position: Option<Position>,
        sign_bytes: &[u8],
        signature: &[u8],
    ) -> Result<(), SignatureLogError> {
        let mut message = json!({ "chain_id": chain_id.as_str(), "kind": kind });
        // Raw bytes belong to no height.
        if let Some(position) = position {
            message["height"] = position.height.into();
            message["round"] = position.round.into();
        }
        self.append(message, sign_bytes, signature)
    }

    /// `sign_bytes` has the domain, and then the object in SSZ: its root is what was signed.
    pub fn record_ethereum(
        &self,
        public_key: &PublicKey,
        intent: &EthereumIntent,
        sign_bytes: &[u8],
        signature: &[u8],
    ) -> Result<(), SignatureLogError> {
        let (mut message, signing_root) = match *intent {
            EthereumIntent::Block { slot, signing_root } => {
                (json!({ "kind": "block", "slot": slot }), signing_root)
            }
            EthereumIntent::Attestation { source_epoch, target_epoch, signing_root } => (
                json!({ "kind": "attestation", "source_epoch": source_epoch, "target_epoch": target_epoch }),
                signing_root,
            ),
        };
        message["public_key"] = hex::encode(public_key.as_bytes()).into();
        message["signing_root"] = signing_root.to_string().into();
        self.append(message, sign_bytes, signature)
    }

    fn append(&self, message: Value, sign_bytes: &[u8], signature: &[u8]) -> Result<(), SignatureLogError> {
        let line = Line {
            time_unix_ns: now_unix_ns(),
            signer: self.me.signer.as_str(),
            incarnation: self.me.incarnation.to_string(),
            message,
            sign_bytes: hex::encode(sign_bytes),
            signature: hex::encode(signature),
        };
        let failed = |source| SignatureLogError { path: self.path.clone(), source };
        let mut text = serde_json::to_vec(&line).map_err(|error| failed(error.into()))?;
        text.push(b'\n');
        let mut file = self.file.lock();
        file.write_all(&text).map_err(failed)
    }
}
