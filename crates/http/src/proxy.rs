//! The proxy that the environment names.
//!
//! Invariant: a proxy carries only TLS, so it sees no credentials and no secrets. Metadata addresses have no TLS.

use crate::target::Target;
use http_body_util::Empty;
use hyper::Request;
use hyper::body::Bytes;
use hyper::client::conn::http1;
use hyper::header::{HOST, HeaderValue, PROXY_AUTHORIZATION};
use hyper::upgrade::Upgraded;
use hyper_util::client::proxy::matcher::Matcher;
use hyper_util::rt::TokioIo;
use interlock_host::Stream;
use std::error::Error;
use tokio::task::JoinSet;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Route {
    Direct,
    Proxy,
}

impl Route {
    pub(crate) fn other(self) -> Self {
        match self {
            Self::Direct => Self::Proxy,
            Self::Proxy => Self::Direct,
        }
    }
}

pub(crate) struct Proxy {
    pub(crate) address: Target,
    authorization: Option<HeaderValue>,
}

impl Proxy {
    /// The proxy for this server. `None`: it is reached directly.
    pub(crate) fn of(server: &Target, variable: impl Fn(&str) -> Option<String>) -> Option<Self> {
        let either = |name: &str| variable(&name.to_lowercase()).or_else(|| variable(name));
        let named = either("HTTPS_PROXY").filter(|_| server.is_secure && !server.is_on_link())?;
        let uri = format!("https://{}", server.authority()).parse().ok()?;
        let matcher = Matcher::builder().https(named).no(either("NO_PROXY").unwrap_or_default());
        let found = matcher.build_lossy().intercept(&uri)?;
        let address = found.uri().to_string().parse().ok().filter(|address: &Target| !address.is_secure);
        if address.is_none() {
            tracing::warn!("HTTPS_PROXY is not used for {server}: it must begin with http://");
        }
        Some(Self { address: address?, authorization: found.basic_auth().cloned() })
    }

    /// Lets the proxy connect to the server.
    pub(crate) async fn tunnel(
        &self,
        server: &Target,
        patience: std::time::Duration,
    ) -> Result<TokioIo<Upgraded>, Box<dyn Error + Send + Sync>> {
        let stream = Stream::connect(&self.address.host, self.address.port, patience).await?;
        stream.set_nodelay(true)?;
        let (mut requests, connection) = http1::handshake(TokioIo::new(stream)).await?;
        let _exchange = JoinSet::from_iter([connection.with_upgrades()]);
        let server = server.host_and_port();
        let mut request = Request::connect(&server).header(HOST, &server).body(Empty::<Bytes>::new())?;
        request.headers_mut().extend(self.authorization.clone().map(|value| (PROXY_AUTHORIZATION, value)));
        let answer = requests.send_request(request).await?;
        if !answer.status().is_success() {
            return Err(format!("HTTP status {}", answer.status().as_u16()).into());
        }
        Ok(TokioIo::new(hyper::upgrade::on(answer).await?))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Only texts are compared here. Nothing connects.
    #[test]
    fn only_tls_to_other_networks_uses_the_proxy() {
        let proxy = |url: &str, variables: &[(&str, &str)]| {
            let variable = |name: &str| Some(variables.iter().find(|it| it.0 == name)?.1.to_owned());
            Proxy::of(&url.parse().unwrap(), variable).map(|proxy| proxy.address.to_string())
        };
        let named = [("HTTPS_PROXY", "proxy.invalid:3128"), ("no_proxy", "inner.invalid, 192.0.2.0/24")];
        for url in ["https://cloud.invalid", "https://winner.invalid:8443/x", "https://[2001:db8::1]"] {
            assert_eq!(proxy(url, &named).as_deref(), Some("http://proxy.invalid:3128"), "{url}");
        }
        for url in [
            "http://cloud.invalid",
            "https://a.inner.invalid",
            "https://192.0.2.7",
            "https://localhost",
            "https://169.254.0.1",
            "https://[fe80::1]",
        ] {
            assert_eq!(proxy(url, &named), None, "{url}");
        }
        let both = [named[0], ("https_proxy", "http://lower.invalid")];
        assert_eq!(proxy("https://cloud.invalid", &both).as_deref(), Some("http://lower.invalid"));
        for other in ["socks5://proxy.invalid:1", "https://proxy.invalid", ""] {
            assert_eq!(proxy("https://cloud.invalid", &[("HTTPS_PROXY", other)]), None, "{other}");
        }
    }
}
