//! The address of a chain node's RPC.

use interlock_http::{Target, TargetError};
use std::net::Ipv6Addr;

/// Checks an address at the start of a signer. An address with a password passes, because earlier releases started with
/// it. The signer does not use such an address, and its log reports the problem.
pub fn check(url: &str) -> Result<(), String> {
    match url.parse::<Target>() {
        Err(TargetError::HasCredentials) => Ok(()),
        _ => target_of(url).map(drop),
    }
}

/// Whether this address cannot lead to another host. A connection to 0.0.0.0 reaches the own one.
pub fn is_local(url: &str) -> bool {
    target_of(url).is_ok_and(|target| target.is_here() || target.authority().starts_with("0.0.0.0:"))
}

pub fn target_of(url: &str) -> Result<Target, String> {
    match url.parse() {
        Err(TargetError::HasCredentials) => {
            Err("it has a user name or a password, so it is not used: remove them, and use credentials_file"
                .to_owned())
        }
        Ok(_) if url.contains('?') => Err("remove the question mark and everything after it".to_owned()),
        Ok(target) => Ok(target),
        Err(TargetError::Malformed) => with_ipv6_brackets(url)
            .and_then(|url| url.parse().ok())
            .ok_or_else(|| "use http://HOST:PORT or https://HOST:PORT".to_owned()),
        Err(_) => Err("use http://HOST:PORT or https://HOST:PORT".to_owned()),
    }
}

/// Adds the brackets around an IPv6 address, because earlier releases did not need them. `None`: the URL has no such
/// address.
fn with_ipv6_brackets(url: &str) -> Option<String> {
    let (scheme, rest) = url.split_once("://")?;
    let (authority, path) = rest.split_at(rest.find('/').unwrap_or(rest.len()));
    let (host, port) = authority.rsplit_once(':')?;
    host.parse::<Ipv6Addr>().ok().map(|host| format!("{scheme}://[{host}]:{port}{path}"))
}
