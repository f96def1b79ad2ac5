//! Opens the connections of a channel: TCP, then TLS with the current certificates.
//!
//! So an existing channel automatically uses renewed certificates and a changed server address.

use crate::address::{DialAddress, host_and_port};
use crate::guarded::Guarded;
use crate::material::TlsMaterial;
use http::Uri;
use hyper_util::rt::TokioIo;
use interlock_host::{Mutex, Stream};
use interlock_proto::Identity;
use std::future::Future;
use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;
use tokio::time::Instant;
use tokio_rustls::client::TlsStream;
use tokio_rustls::rustls::pki_types::ServerName;
use tower_service::Service;

/// The shortest time that a channel gives a connection.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);

/// Connects to the server with one name, at any address.
#[derive(Debug, Clone)]
pub struct Connector {
    material: TlsMaterial,
    /// `None` if TLS cannot check the name. That never happens for an identity.
    server: Option<ServerName<'static>>,
    /// `None` to use the address of the channel.
    at: Option<DialAddress>,
    unconfirmed_max: Option<Duration>,
    pause: Duration,
    last_failure: Arc<Mutex<Option<Failure>>>,
}

/// An attempt to connect that failed.
#[derive(Debug)]
struct Failure {
    at: Instant,
    kind: io::ErrorKind,
    text: String,
}

impl TlsMaterial {
    /// Connects to the server with this identity, always with the current certificates.
    pub fn connector(&self, server: &Identity) -> Connector {
        let server = ServerName::try_from(server.dns_name()).ok();
        Connector {
            material: self.clone(),
            server,
            at: None,
            unconfirmed_max: None,
            pause: Duration::ZERO,
            last_failure: Arc::default(),
        }
    }
}

impl Connector {
    /// Connects to the current value of this address, instead of the channel's address.
    #[must_use]
    pub fn at(self, address: DialAddress) -> Self {
        Self { at: Some(address), ..self }
    }

    /// See [`Stream::set_unconfirmed_max`].
    #[must_use]
    pub fn unconfirmed_max(self, limit: Duration) -> Self {
        Self { unconfirmed_max: Some(limit), ..self }
    }

    /// After a failed attempt, each call gets that error at once for this long. Otherwise, a channel to a stopped
    /// server dials once for each request.
    #[must_use]
    pub fn pause_after_failure(self, pause: Duration) -> Self {
        Self { pause, ..self }
    }

    async fn connect(&self, to: &Uri) -> io::Result<Guarded<TlsStream<Stream>>> {
        if let Some(failure) = &*self.last_failure.lock()
            && failure.at.elapsed() < self.pause
        {
            return Err(io::Error::new(failure.kind, failure.text.clone()));
        }

        self.dial(to).await.inspect_err(|error| {
            let failure = Failure { at: Instant::now(), kind: error.kind(), text: error.to_string() };
            *self.last_failure.lock() = Some(failure);
        })
    }

    async fn dial(&self, to: &Uri) -> io::Result<Guarded<TlsStream<Stream>>> {
        let invalid = |what: &'static str| io::Error::new(io::ErrorKind::InvalidInput, what);
        let server = self.server.clone().ok_or_else(|| invalid("cannot check the name of the server"))?;
        let address = match &self.at {
            Some(address) => address.get(),
            None => to.authority().map(ToString::to_string).unwrap_or_default(),
        };
        let (host, port) =
            host_and_port(&address).ok_or_else(|| invalid("the address has no host or no port"))?;

        let stream = Stream::connect_to_verify(host, port, CONNECT_TIMEOUT).await?;
        stream.set_nodelay(true)?;
        if let Some(limit) = self.unconfirmed_max {
            stream.set_unconfirmed_max(limit)?;
        }
        self.material.connect(server, stream).await
    }
}

impl Service<Uri> for Connector {
    type Response = TokioIo<Guarded<TlsStream<Stream>>>;
    type Error = io::Error;
    type Future = Pin<Box<dyn Future<Output = io::Result<Self::Response>> + Send>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, to: Uri) -> Self::Future {
        let connector = self.clone();
        Box::pin(async move { connector.connect(&to).await.map(TokioIo::new) })
    }
}
