//! The address of a server, `host:port`. It may change while connections are open.

use interlock_host::Mutex;
use std::net::{Ipv4Addr, Ipv6Addr};
use std::sync::Arc;

/// An address that a connector reads for each new connection. Cheap to clone. Clones share the address.
#[derive(Debug, Clone)]
pub struct DialAddress(Arc<Mutex<String>>);

impl DialAddress {
    pub fn new(address: &str) -> Self {
        Self(Arc::new(Mutex::new(address.to_owned())))
    }

    /// The address for the next connection.
    pub fn get(&self) -> String {
        self.0.lock().clone()
    }

    /// Changes the address. Open connections stay open.
    pub fn set(&self, address: &str) {
        address.clone_into(&mut self.0.lock());
    }
}

/// Longest name that DNS allows, in bytes.
const HOST_BYTES_MAX: usize = 255;

/// The host and port of an address that other machines can use; `None` if it is invalid.
///
/// An IPv6 address must be in brackets, which the result does not have. A zone (`%eth0`) is refused: it names an
/// interface of one machine, but the address is for all machines.
pub fn host_and_port(address: &str) -> Option<(&str, u16)> {
    let (host, port) = address.rsplit_once(':')?;
    let port = port.bytes().all(|digit| digit.is_ascii_digit()).then(|| port.parse().ok())??;
    let host = match host.strip_prefix('[') {
        Some(rest) => {
            rest.strip_suffix(']').filter(|inner| inner.parse::<Ipv6Addr>().is_ok() || is_name(inner))?
        }
        None => Some(host).filter(|host| is_name(host))?,
    };
    (port != 0).then_some((host, port))
}

/// A name, or an IPv4 address.
fn is_name(host: &str) -> bool {
    let plain = |c: char| c.is_ascii_alphanumeric() || "-_.".contains(c);
    let is_number = host.chars().all(|c| c.is_ascii_digit() || c == '.');
    (1..=HOST_BYTES_MAX).contains(&host.len())
        && host.chars().all(plain)
        && (!is_number || host.parse::<Ipv4Addr>().is_ok())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_is_a_host_and_a_port_with_ipv6_in_brackets() {
        for (address, host, port) in [
            ("10.0.0.1:7400", "10.0.0.1", 7400),
            ("guard-1.example.org:1", "guard-1.example.org", 1),
            ("[fd00::1]:65535", "fd00::1", 65_535),
            ("[::ffff:10.0.0.1]:7400", "::ffff:10.0.0.1", 7400),
            ("[host]:7400", "host", 7400),
            ("[10.0.0.1]:7400", "10.0.0.1", 7400),
        ] {
            assert_eq!(host_and_port(address), Some((host, port)));
        }
        for wrong in [
            "10.0.0.1",
            "10.0.0:7400",
            "10.0.0.256:7400",
            ":7400",
            "host:0",
            "host:port",
            "host:+1",
            "host:65536",
            "ho st:7400",
            "host\n:7400",
            "user@host:7400",
            "fd00::1:7400",
            "[fd00::1]",
            "[fd00::1:7400",
            "fd00::1]:7400",
            "[]:7400",
            "[fe80::1%eth0]:7400",
        ] {
            assert_eq!(host_and_port(wrong), None, "{wrong}");
        }
    }

    #[test]
    fn a_name_has_at_most_255_bytes_and_may_have_underscores() {
        let is_valid = |host: &str| host_and_port(&format!("{host}:1")).is_some();
        assert!(is_valid(&"a".repeat(255)) && is_valid("guard_1") && is_valid("1a"));
        assert!(!is_valid(&"a".repeat(256)) && !is_valid("g\u{fc}ard"));
    }
}
