//! `[generic]` of `signer.toml`: the local API, for programs that keep their own key.

use super::{ConfigError, KeyProtocol, SignerConfig};
use interlock_telemetry::http::is_here;
use serde::Deserialize;
use std::net::SocketAddr;
use std::path::PathBuf;

/// `[generic]`.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct GenericConfig {
    pub listen: LocalAddress,
}

/// An address that only this machine can reach.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(try_from = "String")]
pub enum LocalAddress {
    Loopback(SocketAddr),
    Unix(PathBuf),
}

impl TryFrom<String> for LocalAddress {
    type Error = &'static str;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        match (text.strip_prefix("unix:"), text.parse::<SocketAddr>()) {
            (Some(path), _) if !path.is_empty() => Ok(Self::Unix(path.into())),
            (_, Ok(address)) if is_here(address.ip()) => Ok(Self::Loopback(address)),
            _ => Err("only this machine may ask for permits: use \"127.0.0.1:PORT\" or \"unix:PATH\""),
        }
    }
}

/// A generic key without the section is no mistake: its program may use the library.
pub(super) fn check(config: &SignerConfig) -> Result<(), ConfigError> {
    if config.generic.is_some() && config.keys.iter().all(|key| key.protocol != KeyProtocol::Generic) {
        let problem = "no key has protocol = \"generic\": add it to the [[key]], or remove this section";
        return Err(ConfigError::Generic { problem });
    }
    Ok(())
}
