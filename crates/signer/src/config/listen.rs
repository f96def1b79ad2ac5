//! Where a signer serves its health and metrics, and who can read them. The settings have the same names as in the
//! configuration of a guard node.

use crate::config::ConfigError;
use interlock_telemetry::http::is_here;
use serde::Deserialize;
use std::net::SocketAddr;
use std::path::PathBuf;

/// `[listen]`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Listen {
    /// Health and metrics over plain HTTP, for this machine (port 7404 by convention); absent: not served.
    pub http: Option<SocketAddr>,
    /// Where the other signers of split keys ask this one (port 7405 by convention). Always encrypted; required with
    /// `[[cosigner]]`.
    pub cosigners: Option<SocketAddr>,
    /// Allows an `http` address that other machines can reach. The traffic is not encrypted, so others on the network
    /// can read it.
    pub plain_http: bool,
}

/// `[metrics]`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Metrics {
    /// A file with one line that other machines send as a bearer token; absent: only this machine reads metrics.
    pub token_file: Option<PathBuf>,
}

impl Listen {
    /// Rejects an `http` address that other machines can reach, unless `plain_http` is set.
    pub(crate) fn check(&self) -> Result<(), ConfigError> {
        match self.http {
            Some(address) if !self.plain_http && !is_here(address.ip()) => {
                Err(ConfigError::PlainHttp { address })
            }
            _ => Ok(()),
        }
    }
}
