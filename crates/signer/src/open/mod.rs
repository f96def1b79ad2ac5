//! Opens what a start needs. Enrollment, the doctor and `interlock config check` use the same code.

mod check;
mod keys;
pub(crate) mod known_keys;
pub(crate) mod noise_key;

pub(crate) use check::check_files;
pub use check::{check_start, watermark_files};
pub use interlock_lease_engine::start::StateDirError;
pub(crate) use interlock_lease_engine::start::lock_state_dir;
pub use keys::KeyFailures;
pub(crate) use keys::{one_cluster, open_keys, open_whole};

use crate::config::{ConfigError, HttpsConfig, KeyConfig, KeyProtocol, SignerConfig};
use crate::http_server::HttpsError;
use crate::sign::SignatureLogError;
use interlock_client::{Channels, ChannelsError, KeptFile, TlsError, TlsMaterial};
use interlock_core::text::word;
use interlock_core::{ChainId, ClusterId, KeyId, KeyName, SignerId};
use interlock_disk::Disk;
use interlock_gate::watermark::{Watermark, WatermarkError, path_of, read_record, share_path_of};
use interlock_gate::{Key, SchemeKey};
use interlock_keystores::{KeyError, KeyPlace, Known, ProgramKey, StoredKey};
use interlock_lease_engine::start::{KeyToStart, signer_name};
use interlock_telemetry::http::{Token, TokenError};
use std::collections::BTreeMap;
use std::io;
use tokio_rustls::TlsAcceptor;

/// The newest signatures of all keys travel in one message of at most 4 MiB. Such a key has up to 26 KiB there.
const ML_DSA_KEYS_MAX: usize = 128;

#[derive(Debug, thiserror::Error)]
pub enum StartError {
    #[error("key {key}: a signer can have at most {ML_DSA_KEYS_MAX} ML-DSA-65 keys: use another signer")]
    TooManyMlDsaKeys { key: KeyName },
    #[error(transparent)]
    Config(#[from] ConfigError),
    #[error(transparent)]
    Tls(#[from] TlsError),
    #[error("the certificate is for {found}; a signer needs its own: `interlock pki issue --role signer`")]
    NotASigner { found: String },
    #[error(transparent)]
    StateDir(#[from] StateDirError),
    #[error("key {key}: {source}")]
    Key { key: KeyName, source: KeyError },
    #[error(
        "the [[key]] sections {first} and {second} are for the same key {id}: remove one of them. For several validator nodes, give one section \
            several [[key.node]]"
    )]
    SameKey { first: KeyName, second: KeyName, id: KeyId },
    #[error(
        "key {key}: {place} has public key {public_key}, but this signer was enrolled with another key; `interlock key show {}` shows the \
            right public key",
        word(key)
    )]
    WrongKey { key: KeyName, place: String, public_key: String },
    #[error(
        "key {key}: chain_id is {configured}, but this signer was enrolled for chain {enrolled}; another chain needs another key record: see \
            docs/operating/keys.md, \"A chain with a new chain id\""
    )]
    OtherChain { key: KeyName, enrolled: ChainId, configured: ChainId },
    #[error(
        "[[cosigner]] {name} is this signer itself: remove the section, it is only for the other signers"
    )]
    OwnCosigner { name: SignerId },
    #[error(transparent)]
    Watermark(#[from] WatermarkError),
    #[error(
        "key {key} is enrolled in cluster {found}, but another key in {pinned}: after a restore, run `interlock signer enroll \
            --repin`; otherwise use one signer for each cluster"
    )]
    TwoClusters { key: KeyName, pinned: ClusterId, found: ClusterId },
    #[error(transparent)]
    Channels(#[from] ChannelsError),
    #[error(transparent)]
    SignatureLog(#[from] SignatureLogError),
    #[error("metrics.token_file: {0}")]
    MetricsToken(#[from] TokenError),
    #[error("[{section}]: cannot listen on {address}: {source}")]
    Port { section: &'static str, address: String, source: io::Error },
    #[error("[tezos.https]: {0}")]
    BakerHttps(#[from] HttpsError),
    #[error("the operating system gives no random bytes: {0}")]
    Random(getrandom::Error),
}

/// Loads the certificate of this signer, and the signer name in it.
pub(crate) fn open_certificate(config: &SignerConfig) -> Result<(TlsMaterial, SignerId), StartError> {
    open_certificate_with(config, KeptFile::of_service(&config.state_dir))
}

pub(crate) fn open_certificate_with(
    config: &SignerConfig,
    kept: KeptFile,
) -> Result<(TlsMaterial, SignerId), StartError> {
    let tls = config.tls.load_with(kept)?;
    let not_a_signer = || StartError::NotASigner { found: tls.identity().to_string() };
    let signer = signer_name(tls.identity()).ok_or_else(not_a_signer)?;
    Ok((tls, signer))
}

/// Opens the private key of one of the configured keys, like [`StoredKey::open`].
pub(crate) fn open_private_key(
    config: &SignerConfig,
    key: &KeyConfig,
    known: Option<Known>,
) -> Result<StoredKey, KeyError> {
    match &key.place {
        KeyPlace::Program(ProgramKey(public_key)) => {
            Ok(Key::in_program(*public_key, key.chain_id.clone()).into())
        }
        place => StoredKey::open(place, &key.chain(), config.timing.key_store_timeout(), known),
    }
}

pub(crate) fn open_key(config: &SignerConfig, key: &KeyConfig) -> Result<StoredKey, StartError> {
    open_private_key(config, key, None).map_err(|source| StartError::Key { key: key.name.clone(), source })
}

pub(crate) fn random<const N: usize>() -> Result<[u8; N], StartError> {
    let mut bytes = [0; N];
    getrandom::fill(&mut bytes).map_err(StartError::Random)?;
    Ok(bytes)
}

pub(crate) fn open_token(config: &SignerConfig) -> Result<Option<Token>, StartError> {
    Ok(config.metrics.token_file.as_deref().map(Token::load).transpose()?)
}

/// Loads the certificate of the server for bakers. `None`: it serves plain HTTP.
pub(crate) fn open_baker_https(config: &SignerConfig) -> Result<Option<TlsAcceptor>, StartError> {
    Ok(config.tezos.as_ref().and_then(|tezos| tezos.https.as_ref()).map(HttpsConfig::load).transpose()?)
}

/// Checks what every signer needs, for keys of any type.
pub fn check_process(config: &SignerConfig) -> Result<(), StartError> {
    let (tls, _) = open_certificate(config)?;
    Channels::new(&config.guards, &tls)?;
    open_token(config).map(drop)
}

/// The `[[key]]` sections of a configuration, by key. Each section has its own local watermark and its own window. So
/// two sections for one key would sign different blocks at one height.
#[derive(Debug, Default)]
pub(crate) struct Sections<'a> {
    names: BTreeMap<KeyId, &'a KeyName>,
    ml_dsa_keys: usize,
}

impl<'a> Sections<'a> {
    pub(crate) fn check(&self, name: &KeyName, key: &Key) -> Result<(), StartError> {
        let id = key.id();
        match self.names.get(&id) {
            Some(&first) => Err(StartError::SameKey { first: first.clone(), second: name.clone(), id }),
            None if is_ml_dsa(key) && self.ml_dsa_keys == ML_DSA_KEYS_MAX => {
                Err(StartError::TooManyMlDsaKeys { key: name.clone() })
            }
            None => Ok(()),
        }
    }

    pub(crate) fn add(&mut self, name: &'a KeyName, key: &Key) -> Result<(), StartError> {
        self.check(name, key)?;
        self.names.insert(key.id(), name);
        self.ml_dsa_keys += usize::from(is_ml_dsa(key));
        Ok(())
    }
}

fn is_ml_dsa(key: &Key) -> bool {
    matches!(key.public_key(), SchemeKey::MlDsa65(_))
}

pub(crate) struct OpenKey<'a> {
    pub(crate) config: &'a KeyConfig,
    pub(crate) key: StoredKey,
    pub(crate) watermark: Watermark,
    /// What this signer gave its share for, if the key is split.
    pub(crate) shares: Option<Watermark>,
}

/// What a signer keeps of a key, beside the code that signs with it.
pub(crate) struct KeyParts {
    pub(crate) section: KeyConfig,
    pub(crate) stored: StoredKey,
    pub(crate) shares: Option<Watermark>,
}

impl OpenKey<'_> {
    pub(crate) fn into_parts(self) -> (KeyToStart, KeyParts) {
        let Self { config, key, watermark, shares } = self;
        let to_start = KeyToStart {
            name: config.name.clone(),
            chain_id: config.chain_id.clone(),
            key: Key::clone(&key),
            watermark,
            is_split: key.split().is_some(),
            has_nodes: config.protocol != KeyProtocol::Cometbft || !config.nodes.is_empty(),
            undecided: config.undecided,
        };
        (to_start, KeyParts { section: config.clone(), stored: key, shares })
    }
}

/// Opens the second watermark of a split key. `None`: the key is not split.
pub(crate) fn open_shares(
    disk: &dyn Disk,
    config: &SignerConfig,
    key: &KeyConfig,
    ours: &StoredKey,
) -> Result<Option<Watermark>, WatermarkError> {
    let path = share_path_of(&config.state_dir, &key.name);
    ours.split().map(|_| Watermark::open_at(disk, &path, &key.name, ours.id())).transpose()
}

/// Opens a key and its local watermark. If the public key is `known`, the key store may be unavailable.
pub(crate) fn open(
    disk: &dyn Disk,
    config: &SignerConfig,
    key: &KeyConfig,
    known: Option<Known>,
) -> Result<(StoredKey, Result<Watermark, StartError>), StartError> {
    let ours = open_private_key(config, key, known)
        .map_err(|source| StartError::Key { key: key.name.clone(), source })?;
    let opened = Watermark::open(disk, &config.state_dir, &key.name, ours.id());
    let opened = opened.map_err(|error| match error {
        WatermarkError::OtherKey { found, enrolled_chain: Some(enrolled), .. }
            if ours.id_on(&enrolled) == found =>
        {
            StartError::OtherChain { key: key.name.clone(), enrolled, configured: key.chain_id.clone() }
        }
        WatermarkError::OtherKey { .. } => StartError::WrongKey {
            key: key.name.clone(),
            place: key.place.to_string(),
            public_key: ours.public_key().text(),
        },
        other => other.into(),
    });
    Ok((ours, opened))
}

/// Whether the local watermark of the section `name` is one of this key.
pub(crate) fn has_watermark(disk: &dyn Disk, config: &SignerConfig, name: &KeyName, key: KeyId) -> bool {
    read_record(disk, &path_of(&config.state_dir, name)).is_ok_and(|found| found.key == key)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_ml_dsa_key_too_many_is_refused_but_other_keys_are_not() {
        let name: KeyName = "val".parse().unwrap();
        let key = |number: usize, bytes: &[u8]| {
            Key::in_program(SchemeKey::from_bytes(bytes).unwrap(), format!("c-{number}").parse().unwrap())
        };
        let mut sections = Sections::default();
        for number in 0..ML_DSA_KEYS_MAX {
            sections.add(&name, &key(number, &[1; 1952])).unwrap();
            sections.add(&name, &key(number, &[1; 32])).unwrap();
        }
        let error = sections.add(&name, &key(0, &[2; 1952])).unwrap_err();
        assert!(matches!(error, StartError::TooManyMlDsaKeys { .. }), "{error}");
    }
}
