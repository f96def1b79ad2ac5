//! The address of a server, checked without network or disk.

use hyper::Uri;
use std::fmt;
use std::net::{IpAddr, Ipv6Addr};
use std::path::PathBuf;
use std::str::FromStr;

/// Why a server cannot be used. No message shows more of an address than its host.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum TargetError {
    #[error("it is not an address such as https://host:port/path")]
    Malformed,
    /// The address has a user name or a password, which could be sent without encryption, or stay in a log.
    #[error("it has a user name or a password: use a token file")]
    HasCredentials,
    #[error("{0}: only https, and http on this machine")]
    Scheme(String),
    /// Others on the network could read the traffic.
    #[error("{host} is another machine: use https, or for a webhook or Vault set `allow_http = true`")]
    PlainHttp { host: String },
    #[error("cannot read the CAs in {path}: {reason}")]
    Authorities { path: PathBuf, reason: String },
    #[error("unusable client certificate: {reason}")]
    ClientCertificate { reason: String },
    #[error("the token has characters that HTTP headers cannot have")]
    Token,
}

/// The address of a server. Its text form has only scheme, host and port, because a path may be a secret.
#[derive(Clone, PartialEq, Eq, derive_more::Debug)]
#[debug("{self}")]
pub struct Target {
    pub(crate) is_secure: bool,
    pub(crate) host: String,
    pub(crate) port: u16,
    /// The path of the address. It comes before the path of each request.
    base: String,
}

impl FromStr for Target {
    type Err = TargetError;

    fn from_str(url: &str) -> Result<Self, TargetError> {
        let uri: Uri = url.parse().map_err(|_| TargetError::Malformed)?;
        let (Some(scheme), Some(authority)) = (uri.scheme_str(), uri.authority()) else {
            return Err(TargetError::Malformed);
        };
        if authority.as_str().contains('@') {
            return Err(TargetError::HasCredentials);
        }
        let is_secure = match scheme {
            "https" => true,
            "http" => false,
            other => return Err(TargetError::Scheme(other.to_owned())),
        };
        let host = authority.host();
        let in_brackets = host.strip_prefix('[').and_then(|host| host.strip_suffix(']'));
        if in_brackets.is_some_and(|host| host.parse::<Ipv6Addr>().is_err()) {
            return Err(TargetError::Malformed);
        }
        let host = in_brackets.unwrap_or(host).to_owned();
        // The parser leaves out an invalid port. Then the request would go to another port.
        let has_port = authority.as_str().rsplit(']').next().is_some_and(|rest| rest.contains(':'));
        let port = authority.port_u16().filter(|port| *port != 0);
        if host.is_empty() || has_port != port.is_some() {
            return Err(TargetError::Malformed);
        }
        let base = uri.path_and_query().map_or("/", |path| path.as_str()).to_owned();
        Ok(Self { is_secure, host, port: port.unwrap_or(usual_port(is_secure)), base })
    }
}

const fn usual_port(is_secure: bool) -> u16 {
    if is_secure { 443 } else { 80 }
}

impl Target {
    /// Parses an address for private data. Accepts https and this machine. Accepts plain http to other machines only if
    /// `allow_http` is set.
    pub fn private(url: &str, allow_http: bool) -> Result<Self, TargetError> {
        let target: Self = url.parse()?;
        if target.is_secure || allow_http || target.is_here() {
            return Ok(target);
        }
        Err(TargetError::PlainHttp { host: target.host })
    }

    pub fn is_here(&self) -> bool {
        let address = self.host.parse::<IpAddr>();
        self.host == "localhost" || address.is_ok_and(|ip| ip.to_canonical().is_loopback())
    }

    /// Whether it is this machine or a link-local address. No other machine can connect to it for us.
    pub(crate) fn is_on_link(&self) -> bool {
        match self.host.parse::<IpAddr>().map(|ip| ip.to_canonical()) {
            Ok(IpAddr::V4(ip)) if ip.is_link_local() => true,
            Ok(IpAddr::V6(ip)) if ip.is_unicast_link_local() => true,
            _ => self.is_here(),
        }
    }

    pub fn has_path(&self) -> bool {
        self.base != "/"
    }

    /// The URI of a request. An empty `path` means the address itself.
    pub(crate) fn uri(&self, path: &str) -> Option<Uri> {
        match path {
            "" => self.base.parse().ok(),
            path => format!("{}{path}", self.base.trim_end_matches('/')).parse().ok(),
        }
    }

    /// Host and port, as in the header `Host`: without the default port of the scheme.
    pub fn authority(&self) -> String {
        let full = self.host_and_port();
        full.strip_suffix(&format!(":{}", usual_port(self.is_secure))).unwrap_or(&full).to_owned()
    }

    pub(crate) fn host_and_port(&self) -> String {
        let Self { host, port, .. } = self;
        if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") }
    }
}

impl fmt::Display for Target {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let scheme = if self.is_secure { "https" } else { "http" };
        write!(f, "{scheme}://{}{}", self.authority(), if self.has_path() { "/..." } else { "" })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn private(url: &str, allow_http: bool) -> Result<String, TargetError> {
        Target::private(url, allow_http).map(|target| target.to_string())
    }

    #[test]
    fn plain_http_stays_on_this_machine_unless_it_is_allowed() {
        for (url, shown) in [
            ("https://hooks.example.org/x", "https://hooks.example.org/..."),
            ("http://127.0.0.1:9/", "http://127.0.0.1:9"),
            ("http://localhost", "http://localhost"),
            ("http://[::1]:1/?key=s3cret", "http://[::1]:1/..."),
        ] {
            assert_eq!(private(url, false).as_deref(), Ok(shown));
        }
        let away = TargetError::PlainHttp { host: "10.0.0.1".to_owned() };
        assert_eq!(private("http://10.0.0.1/x", false), Err(away));
        assert!(private("http://10.0.0.1/x", true).is_ok());
        assert!(private("http://localhost.example.org/x", false).is_err());
    }

    #[test]
    fn the_path_of_the_address_comes_first() {
        for (url, path, asked) in [
            ("http://h", "", "/"),
            ("http://h", "/status", "/status"),
            ("http://h/hook/", "", "/hook/"),
            ("http://h/v1/key/", "/commit?height=5", "/v1/key/commit?height=5"),
        ] {
            assert_eq!(Target::from_str(url).unwrap().uri(path).unwrap(), asked, "{url} {path}");
        }
        assert_eq!(Target::from_str("http://h").unwrap().uri("/a b"), None);
    }

    #[test]
    fn what_is_no_address_is_refused() {
        for url in [
            "",
            "hooks.example.org",
            "/x",
            "https://",
            "https:///x",
            "http://h:",
            "http://h:0",
            "http://h:66000",
            "http://[h]:1",
        ] {
            assert_eq!(private(url, true), Err(TargetError::Malformed), "{url:?}");
        }
        assert_eq!(private("https://u:p@h/x", true), Err(TargetError::HasCredentials));
        assert!(matches!(private("ftp://h/x", true), Err(TargetError::Scheme(_))));
    }

    #[test]
    fn only_the_usual_port_of_its_own_scheme_is_left_out() {
        for (url, port, authority) in [
            ("https://h", 443, "h"),
            ("http://h", 80, "h"),
            ("https://h:80", 80, "h:80"),
            ("http://h:443", 443, "h:443"),
            ("https://[::1]", 443, "[::1]"),
        ] {
            let target = Target::from_str(url).unwrap();
            assert_eq!((target.port, target.authority().as_str()), (port, authority), "{url}");
        }
    }

    #[test]
    fn only_loopback_addresses_are_this_machine() {
        let is_here = |host: &str| Target::from_str(&format!("http://{host}")).unwrap().is_here();
        for host in ["127.8.9.1", "[::ffff:127.0.0.1]"] {
            assert!(is_here(host), "{host}");
        }
        for host in ["127.0.0.1.example.org", "notlocalhost", "[::ffff:192.0.2.1]", "[fd00::1]"] {
            assert!(!is_here(host), "{host}");
        }
    }
}
