//! Who may read names of keys, names of signers and heights over plain HTTP: clients on this machine, and clients with
//! the token.
//!
//! A web page can make a browser on this machine send requests, with a DNS name that points to this machine. So a
//! request from this machine that uses such a name is treated like one from another machine.

use super::token::Token;
use axum::http::HeaderMap;
use axum::http::header::{AUTHORIZATION, HOST, HeaderName};
use std::net::IpAddr;

/// Whether an address can only be reached from this machine.
pub fn is_here(address: IpAddr) -> bool {
    address.to_canonical().is_loopback()
}

/// Whether a client with this address and these headers may read. The error is one line for the client.
pub fn may_read(from: IpAddr, headers: &HeaderMap, token: Option<&Token>) -> Result<(), &'static str> {
    let text = |name: HeaderName| headers.get(name).and_then(|value| value.to_str().ok());
    if is_here(from) && text(HOST).is_some_and(names_this_machine) {
        return Ok(());
    }
    let Some(token) = token else {
        return Err(
            "only this machine can read this page, as localhost or by IP address. For other machines, set metrics.token_file, or listen.https of \
                a guard node",
        );
    };
    match text(AUTHORIZATION).and_then(|header| header.strip_prefix("Bearer ")) {
        Some(given) if token.is(given) => Ok(()),
        Some(_) => Err("wrong token: use the token in metrics.token_file"),
        None => Err("this needs the header `Authorization: Bearer <token>`"),
    }
}

/// Whether the `Host` header is an IP address or localhost, with or without a port.
fn names_this_machine(host: &str) -> bool {
    let name = match host.strip_prefix('[') {
        Some(rest) => rest.split(']').next().unwrap_or_default(),
        None => host.rsplit_once(':').map_or(host, |(name, _)| name),
    };
    name.eq_ignore_ascii_case("localhost") || name.parse::<IpAddr>().is_ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ask(from: &str, host: &str, authorization: Option<&str>, token: Option<&Token>) -> bool {
        let mut headers = HeaderMap::new();
        headers.insert(HOST, host.parse().unwrap());
        if let Some(authorization) = authorization {
            headers.insert(AUTHORIZATION, authorization.parse().unwrap());
        }
        may_read(from.parse().unwrap(), &headers, token).is_ok()
    }

    #[test]
    fn metrics_are_open_to_this_machine_and_to_the_token() {
        let token = Token::parse("0123456789abcdef\n").unwrap();
        let (here, mapped, there) = ("127.0.0.1", "::ffff:127.0.0.1", "192.0.2.7");
        let right = Some("Bearer 0123456789abcdef");
        let wrong = [None, Some("Bearer 0123456789abcdeg"), Some("Bearer "), Some("Basic 0123456789abcdef")];
        for from in [here, mapped, "::1"] {
            assert!(
                ask(from, "localhost", None, None) && ask(from, "localhost", None, Some(&token)),
                "{from}"
            );
        }
        assert!(ask(there, "10.0.0.7", right, Some(&token)));
        assert!(!ask(there, "10.0.0.7", right, None), "without a token nobody else is let in");
        for header in wrong {
            assert!(!ask(there, "10.0.0.7", header, Some(&token)), "{header:?}");
        }
    }

    #[test]
    fn a_name_that_leads_here_is_not_this_machine() {
        for host in ["127.0.0.1:7402", "localhost", "LOCALHOST:1", "[::1]:7402", "10.0.0.7"] {
            assert!(ask("127.0.0.1", host, None, None), "{host}");
        }
        for host in ["evil.example:7402", "localhost.evil.example", "", "127.0.0.1.evil.example", "[evil]:1"]
        {
            assert!(!ask("127.0.0.1", host, None, None), "{host}");
        }
    }
}
