//! The address of a chain node's RPC.

use interlock_http::{Target, TargetError};

/// Whether this address cannot lead to another host. A connection to 0.0.0.0 reaches the own one.
pub fn is_local(url: &str) -> bool {
    target_of(url).is_ok_and(|target| target.is_here() || target.authority().starts_with("0.0.0.0:"))
}

pub fn target_of(url: &str) -> Result<Target, String> {
    match url.parse() {
        Err(TargetError::HasCredentials) => {
            Err("it has a user name or a password: remove them, and use credentials_file".to_owned())
        }
        Ok(_) if url.contains('?') => Err("remove the question mark and everything after it".to_owned()),
        Ok(target) => Ok(target),
        Err(_) => {
            Err("use http://HOST:PORT or https://HOST:PORT, with an IPv6 address in brackets".to_owned())
        }
    }
}
