//! `[signer.NAME]` in a keys file: where a signer runs.

use super::WantedKey;
use crate::base::error::CliError;
use crate::base::output::{self, OutputFormat};
use crate::operator::hosts::{CHAIN_DIR, any_address, check_host};
use interlock_client::{GuardEndpoint, host_and_port};
use interlock_signer::{COSIGNER_PORT, SignerConfig};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use toml::{Table, Value, toml};

/// The scripts rely on the values that they give these settings.
const FIXED: [&str; 3] = ["tls", "chain_dir", "key"];

#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct SignerHost {
    /// As `ssh` gets it.
    pub(crate) host: String,
    region: Option<String>,
    cosigner_address: Option<String>,
    /// More of `signer.toml`.
    #[serde(default)]
    settings: Table,
}

impl SignerHost {
    pub(crate) fn check(&mut self, name: &str) -> Result<(), String> {
        self.host = check_host(&self.host)?;
        if host_and_port(&self.cosigner_address()).is_none() {
            return Err("give `cosigner_address` as HOST:PORT".to_owned());
        }
        if let Some(fixed) = FIXED.iter().find(|fixed| self.settings.contains_key(**fixed)) {
            return Err(format!("remove `{fixed}` from `settings`: the scripts set it"));
        }

        let config = self.config(name, &[], false).try_into::<SignerConfig>();
        let config = config.map_err(|error| format!("settings: {}", error.message()))?;
        config.check_shared().map_err(|error| error.to_string())
    }

    pub(crate) fn cosigner_address(&self) -> String {
        self.cosigner_address.clone().unwrap_or_else(|| format!("{}:{COSIGNER_PORT}", self.host))
    }

    /// `signer.toml` for an empty host. `is_split` describes its first key.
    pub(crate) fn config(&self, name: &str, guards: &[GuardEndpoint], is_split: bool) -> Table {
        let guard = |GuardEndpoint { id, address }: &GuardEndpoint| {
            toml! { id = (id.cast_signed()) address = (address.as_str()) }
        };
        let mut listen = toml! { http = "127.0.0.1:7404" };
        if let Some((host, port)) = host_and_port(&self.cosigner_address())
            && is_split
            && port != COSIGNER_PORT
        {
            listen.insert("cosigners".to_owned(), format!("{}:{port}", any_address(host)).into());
        }

        let mut config = toml! {
            state_dir = "/var/lib/interlock/signer"
            chain_dir = CHAIN_DIR
            tls = { ca = "ca.pem", cert = (format!("signer-{name}.pem")), key = (format!("signer-{name}.key")) }
            listen = listen
            guard = (guards.iter().map(guard).collect::<Vec<_>>())
        };
        config.extend(self.region.clone().map(|region| ("region".to_owned(), region.into())));

        for (setting, value) in self.settings.clone() {
            match (config.get_mut(&setting), value) {
                (Some(Value::Table(section)), Value::Table(more)) => section.extend(more),
                (_, value) => drop(config.insert(setting, value)),
            }
        }
        config
    }
}

/// Programs rely on the JSON names.
#[derive(Serialize)]
struct HostView<'a> {
    signer: &'a str,
    host: &'a str,
    config: String,
}

/// For tools that install the hosts themselves.
pub(crate) fn list(
    keys: &[WantedKey],
    guards: &[GuardEndpoint],
    format: OutputFormat,
) -> Result<(), CliError> {
    let hosts: BTreeMap<_, _> = keys.iter().flat_map(|key| &key.hosts).collect();
    let mut views = Vec::new();
    for (signer, place) in hosts {
        let is_split =
            keys.iter().filter_map(|key| key.section.on.get(signer)).any(|it| it.contains_key("cosigner"));
        views.push(HostView {
            signer,
            host: &place.host,
            config: place.config(signer, guards, is_split).to_string(),
        });
    }

    let row = |view: &HostView<'_>| [view.signer.to_owned(), view.host.to_owned()];
    output::show(format, &views, |views| output::table(["SIGNER", "HOST"], views.iter().map(row)))
}
