//! The configuration sections of every client: certificates (from `interlock-tls`) and guard nodes.

pub use interlock_tls::{
    Expiry, LOOK_EVERY, Of, TlsError, TlsFiles, TlsMaterial, Urgency, host_and_port, unix_seconds,
};

use serde::Deserialize;

/// Section `[[guard]]`: one guard node.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct GuardEndpoint {
    /// Node ID. The certificate at the address must belong to this node.
    pub id: u64,
    /// `host:port` of its client listener.
    pub address: String,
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

    /// Bug: `127.62.3` was expanded to `127.62.0.3`, so a mistyped address passed the check.
    #[test]
    fn a_mistyped_address_is_refused_and_not_completed() {
        for written in ["127.62.3:7401", "10.1:7401", "ops@10.0.0.1:7401"] {
            let guard: GuardEndpoint = toml::from_str(&format!("id = 1\naddress = {written:?}")).unwrap();
            assert_eq!(host_and_port(&guard.address), None, "{written}");
        }
    }
}
