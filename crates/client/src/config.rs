//! The configuration sections of every client: certificates (from `interlock-tls`) and guard nodes.

pub use interlock_tls::{
    Expiry, LOOK_EVERY, Of, TlsError, TlsFiles, TlsMaterial, Urgency, host_and_port, unix_seconds,
};

use serde::{Deserialize, Deserializer};
use std::net::Ipv4Addr;

/// Section `[[guard]]`: one guard node.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct GuardEndpoint {
    /// Node ID. The certificate at the address must belong to this node.
    pub id: u64,
    /// `host:port` of its client listener.
    #[serde(deserialize_with = "address")]
    pub address: String,
}

fn address<'de, D: Deserializer<'de>>(deserializer: D) -> Result<String, D::Error> {
    let text = String::deserialize(deserializer)?;
    Ok(normalize(&text).unwrap_or(text))
}

/// Removes a user name, which has no effect, and expands a short IPv4 address such as `10.1` to `10.0.0.1`. `None`: the
/// address has neither. Earlier releases accepted both, and a signer with such an address must start after an upgrade.
fn normalize(address: &str) -> Option<String> {
    let without_user = address.rsplit_once('@').map(|(_, address)| address);
    let (host, port) = without_user.unwrap_or(address).rsplit_once(':')?;
    let numbers: Option<Vec<u32>> = host.split('.').map(|number| number.parse().ok()).collect();
    match numbers.as_deref() {
        Some([first @ 0..=255, last @ 0..=0xff_ffff]) => {
            Some(format!("{}:{port}", Ipv4Addr::from(first << 24 | last)))
        }
        Some([first @ 0..=255, second @ 0..=255, last @ 0..=0xffff]) => {
            Some(format!("{}:{port}", Ipv4Addr::from(first << 24 | second << 16 | last)))
        }
        _ => without_user.map(str::to_owned),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_unknown_field_is_named() {
        let error = toml::from_str::<TlsFiles>("ca = 'a'\ncert = 'b'\nkey = 'c'\nkye = 'd'").unwrap_err();
        assert!(error.to_string().contains("kye"), "{error}");
        let error = toml::from_str::<GuardEndpoint>("id = 1\naddres = 'x:1'").unwrap_err();
        assert!(error.to_string().contains("addres"), "{error}");
    }

    /// Bug: after an upgrade, signers with these addresses did not start.
    #[test]
    fn addresses_of_the_first_release_still_work() {
        for (written, address) in [
            ("10.1:7401", "10.0.0.1:7401"),
            ("10.1.258:7401", "10.1.1.2:7401"),
            ("ops@10.66051:7401", "10.1.2.3:7401"),
            ("10.16777216:7401", "10.16777216:7401"),
            ("10.1.65536:7401", "10.1.65536:7401"),
            ("256.1:7401", "256.1:7401"),
            ("ops@10.0.0.1:7401", "10.0.0.1:7401"),
            ("guard-1.example.org:7401", "guard-1.example.org:7401"),
            ("[fd00::1]:7401", "[fd00::1]:7401"),
            ("10.0.0.1:7401", "10.0.0.1:7401"),
            ("10.300.1:7401", "10.300.1:7401"),
        ] {
            let guard: GuardEndpoint = toml::from_str(&format!("id = 1\naddress = {written:?}")).unwrap();
            assert_eq!(guard.address, address);
        }
    }
}
