//! `[tezos]` of `signer.toml`: the server for bakers.

use super::{ConfigError, HttpsConfig, KeyConfig, KeyProtocol, SignerConfig, Undecided};
use interlock_messages::tezos::{PublicKey, parse_chain_id};
use interlock_telemetry::http::is_here;
use serde::Deserialize;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::Path;

/// `[tezos]`. The names are those of the options of `octez-signer`, where it has the same one.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct TezosConfig {
    /// Address for bakers.
    pub listen: SocketAddr,
    /// Public keys that must authenticate each request to sign. Empty: requests are not authenticated.
    pub authorized_keys: Vec<String>,
    /// Other machines may send requests that are not authenticated.
    pub any_client: bool,
    pub allow_list_known_keys: bool,
    pub allow_to_prove_possession: bool,
    /// Serves HTTPS; absent: plain HTTP.
    pub https: Option<HttpsConfig>,
}

impl Default for TezosConfig {
    fn default() -> Self {
        Self {
            listen: SocketAddr::from((Ipv4Addr::LOCALHOST, 6732)),
            authorized_keys: Vec::new(),
            any_client: false,
            allow_list_known_keys: false,
            allow_to_prove_possession: false,
            https: None,
        }
    }
}

fn wrong(problem: impl Into<String>) -> ConfigError {
    ConfigError::Tezos { problem: problem.into() }
}

pub(super) fn check_used(config: &SignerConfig) -> Result<(), ConfigError> {
    if config.tezos.is_some() && config.keys.iter().all(|key| key.protocol != KeyProtocol::Tezos) {
        return Err(wrong("no key has protocol = \"tezos\": add it to the [[key]], or remove this section"));
    }
    Ok(())
}

impl SignerConfig {
    pub(crate) fn baker_section(&self) -> Result<&TezosConfig, ConfigError> {
        let absent =
            "this section is absent: add it, with listen = \"127.0.0.1:6732\" for a baker on this machine";
        self.tezos.as_ref().ok_or_else(|| wrong(absent))
    }
}

pub(super) fn check_key(key: &KeyConfig) -> Result<(), ConfigError> {
    let wrong =
        |problem: &str| Err(ConfigError::TezosKey { key: key.name.clone(), problem: problem.to_owned() });
    if parse_chain_id(key.chain_id.as_str()).is_none() {
        return wrong(
            "chain_id is not of Tezos: use the output of `octez-client rpc get /chains/main/chain_id`, such as NetXdQprcVkpaWU for mainnet",
        );
    }
    if !key.nodes.is_empty() {
        return wrong("bakers send their requests to the address in [tezos]: remove [[key.node]]");
    }
    if key.undecided != Undecided::default() {
        return wrong("undecided applies only to CometBFT keys: remove it");
    }
    Ok(())
}

impl TezosConfig {
    pub(super) fn resolve_paths(&mut self, directory: &Path) {
        if let Some(https) = &mut self.https {
            https.resolve_paths(directory);
        }
    }

    pub(super) fn check(&self) -> Result<(), ConfigError> {
        self.authorized()?;
        self.https.iter().try_for_each(HttpsConfig::check).map_err(wrong)?;
        let knows_clients =
            !self.authorized_keys.is_empty() || self.https.as_ref().is_some_and(|https| !https.any_client);
        if !is_here(self.listen.ip()) && !knows_clients && !self.any_client {
            return Err(wrong(format!(
                "listen is {}, and any machine that reaches it could sign: give authorized_keys, or [tezos.https] with the client certificate of a \
                    proxy, or set any_client = true if a firewall protects the port",
                self.listen
            )));
        }
        Ok(())
    }

    pub(crate) fn authorized(&self) -> Result<Vec<PublicKey>, ConfigError> {
        let parse = |text: &String| text.parse().map_err(|error| wrong(format!("authorized_keys: {error}")));
        self.authorized_keys.iter().map(parse).collect()
    }
}

#[cfg(test)]
mod tests {
    use crate::config::SignerConfig;

    const GOOD: &str = r#"
        state_dir = "state"
        [tls]
        ca = "ca.pem"
        cert = "alpha.pem"
        key = "alpha.key"
        [[guard]]
        id = 1
        address = "127.0.0.1:7401"
        [tezos]
        listen = "127.0.0.1:6732"
        [[key]]
        name = "baker"
        protocol = "tezos"
        chain_id = "NetXdQprcVkpaWU"
        key_file = "secret_keys"
    "#;

    fn check(from: &str, to: &str) -> Result<(), String> {
        let config: SignerConfig =
            toml::from_str(&GOOD.replace(from, to)).map_err(|error| error.to_string())?;
        config.check().map_err(|error| error.to_string())
    }

    #[test]
    fn what_does_not_fit_together_is_named_with_the_remedy() {
        assert_eq!(check("", ""), Ok(()));
        let node =
            "key_file = \"secret_keys\"\n[[key.node]]\nname = \"node\"\naddress = \"tcp://127.0.0.1:1\"";
        for (from, to, expected) in [
            ("protocol = \"tezos\"", "", "key baker has 0 nodes"),
            ("[tezos]\n        listen = \"127.0.0.1:6732\"", "", "[tezos]: this section is absent"),
            ("NetXdQprcVkpaWU", "mainnet", "octez-client rpc get"),
            ("key_file = \"secret_keys\"", node, "remove [[key.node]]"),
            ("key_file", "undecided = \"ask_again\"\nkey_file", "remove it"),
            ("127.0.0.1:6732", "0.0.0.0:6732", "give authorized_keys"),
            ("listen", "authorized_keys = [\"edpk\"]\nlisten", "authorized_keys: it is not a public key"),
            ("listen", "https = { cert = \"c\", key = \"k\" }\nlisten", "[tezos]: https needs known_clients"),
        ] {
            let error = check(from, to).unwrap_err();
            assert!(error.contains(expected), "{error}");
        }
        assert_eq!(check("listen = \"127.0.0.1", "any_client = true\nlisten = \"0.0.0.0"), Ok(()));
    }
}
