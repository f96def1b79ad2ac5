//! Hosts and addresses, as the settings of a machine have them. Pure.

use interlock_signer::Address;
use interlock_tls::host_and_port;
use std::net::{Ipv4Addr, Ipv6Addr};

/// The directory of the chain files, beside `signer.toml`.
pub(crate) const CHAIN_DIR: &str = "chains";
/// The longest host name in DNS, in bytes.
const HOST_BYTES_MAX: usize = 253;
/// These hosts are another machine for each signer.
pub(crate) const LOCAL_HOSTS: [&str; 4] = ["127.0.0.1", "localhost", "::1", "0.0.0.0"];

/// Checks a host name or an address without a port. It is written between quotes into a file, so it must not contain a
/// quote.
pub(crate) fn check_host(host: &str) -> Result<String, String> {
    let inner = host.strip_prefix('[').and_then(|rest| rest.strip_suffix(']')).unwrap_or(host);
    if let Ok(address) = inner.parse::<Ipv6Addr>() {
        // The usual form of the address, so that two spellings of one address are equal.
        return Ok(format!("[{address}]"));
    }
    if inner.split_once('%').is_some_and(|(address, _)| address.parse::<Ipv6Addr>().is_ok()) {
        return Err(format!(
            "the host is {host:?}: an address with a zone works only on one machine; give another"
        ));
    }
    if host.contains('@') {
        return Err(format!("the host is {host:?}: leave out the user, and set `User` in ~/.ssh/config"));
    }
    if host.len() > HOST_BYTES_MAX || host.starts_with('-') || host_and_port(&format!("{host}:1")).is_none() {
        return Err(format!("the host is {host:?}: give a name or an address, without a port"));
    }
    Ok(host.to_owned())
}

pub(crate) fn is_local(address: &Address) -> bool {
    match address {
        Address::Tcp { host, .. } | Address::Noise { host, .. } => LOCAL_HOSTS.contains(&&**host),
        Address::Unix { .. } => true,
    }
}

/// The listen address for all interfaces of a machine. The one of IPv6 also accepts IPv4. It is used for host names
/// too, because they may resolve to either.
pub(crate) fn any_address(host: &str) -> &'static str {
    if host.parse::<Ipv4Addr>().is_ok() { "0.0.0.0" } else { "[::]" }
}

/// Each validator node needs its own name, even if another signer serves it.
pub(crate) fn node_name(number: usize, signer: &str) -> String {
    if number == 1 { format!("node-{signer}") } else { format!("node{number}-{signer}") }
}
