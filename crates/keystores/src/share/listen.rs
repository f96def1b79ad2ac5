//! Connections from the other signers of split keys. Every caller needs the certificate of a signer.

use interlock_core::SignerId;
use interlock_host::{Listener, Slot, Slots, Stream};
use interlock_proto::{Identity, Role};
use interlock_tls::{Guarded, Speaks, TlsMaterial, owner_of};
use std::io;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio::time::timeout;
use tokio_rustls::server::TlsStream;
use tokio_stream::wrappers::ReceiverStream;
use tonic::service::Routes;
use tonic::transport::Server;
use tonic::transport::server::Connected;
use tonic::{Request, Status};

/// Simultaneous requests of one connection. With 4 of 7, one vote makes up to 10.
const REQUESTS_PER_CONNECTION_MAX: usize = 256;
/// Open connections and unfinished handshakes. A split key has at most six other signers, each with one connection.
const CONNECTIONS_MAX: usize = 32;
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(2);
/// After this idle time, the server checks that the client is alive. It waits as long again for the answer.
const KEEPALIVE: Duration = Duration::from_secs(5);

/// The signer that sent a request.
pub(super) fn caller_of<T>(request: &Request<T>) -> Result<SignerId, Status> {
    let owner = request.extensions().get::<Identity>().filter(|owner| owner.role == Role::Signer);
    let caller = owner.and_then(|owner| SignerId::parse(&owner.name).ok());
    caller.ok_or_else(|| Status::permission_denied("only signers get an answer"))
}

/// Serves until the future is dropped.
pub(super) async fn serve_on(
    listener: Listener,
    tls: TlsMaterial,
    routes: Routes,
) -> Result<(), tonic::transport::Error> {
    let (accepted, incoming) = mpsc::channel(1);
    let mut accepting = JoinSet::new();
    accepting.spawn(accept(listener, tls, accepted));
    Server::builder()
        .http2_keepalive_interval(Some(KEEPALIVE))
        .http2_keepalive_timeout(Some(KEEPALIVE))
        .concurrency_limit_per_connection(REQUESTS_PER_CONNECTION_MAX)
        .add_routes(routes)
        .serve_with_incoming(ReceiverStream::new(incoming))
        .await
}

async fn accept(listener: Listener, tls: TlsMaterial, accepted: mpsc::Sender<io::Result<Connection>>) {
    let slots = Slots::new(CONNECTIONS_MAX, "cannot accept connections of cosigners");
    loop {
        let ((stream, from), slot) = slots.accept(|| listener.accept()).await;
        let tls = tls.clone();
        let accepted = accepted.clone();
        tokio::spawn(async move {
            match timeout(HANDSHAKE_TIMEOUT, handshake(&tls, stream)).await {
                Ok(Ok((stream, owner))) => {
                    let server = accepted.clone();
                    let ended = Box::pin(async move { server.closed().await });
                    let connection = Connection { stream, owner, ended, _slot: slot };
                    // The server may have ended.
                    let _ended = accepted.send(Ok(connection)).await;
                }
                Ok(Err(error)) => tracing::debug!(%from, %error, "handshake of a cosigner failed"),
                Err(_) => tracing::debug!(%from, "handshake timeout of a cosigner"),
            }
        });
    }
}

async fn handshake(tls: &TlsMaterial, stream: Stream) -> io::Result<(Guarded<TlsStream<Stream>>, Identity)> {
    stream.set_nodelay(true)?;
    let stream = tls.accept(stream, Speaks::Http2).await?;
    let certificates = stream.get_ref().get_ref().1.peer_certificates().unwrap_or_default();
    let leaf = certificates.first().ok_or_else(|| io::Error::other("no certificate"))?;
    let owner = owner_of(leaf).map_err(io::Error::other)?;
    Ok((stream, owner))
}

/// A connection after its handshake.
struct Connection {
    stream: Guarded<TlsStream<Stream>>,
    owner: Identity,
    /// Ready when the server is dropped. Without this, its connections would outlive it.
    ended: Pin<Box<dyn Future<Output = ()> + Send>>,
    _slot: Slot,
}

impl Connected for Connection {
    type ConnectInfo = Identity;

    fn connect_info(&self) -> Identity {
        self.owner.clone()
    }
}

impl AsyncRead for Connection {
    fn poll_read(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let this = self.get_mut();
        if this.ended.as_mut().poll(cx).is_ready() {
            return Poll::Ready(Err(io::ErrorKind::ConnectionAborted.into()));
        }
        Pin::new(&mut this.stream).poll_read(cx, buffer)
    }
}

impl AsyncWrite for Connection {
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.get_mut().stream).poll_write(cx, bytes)
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.get_mut().stream).poll_flush(cx)
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.get_mut().stream).poll_shutdown(cx)
    }
}

#[cfg(test)]
#[path = "listen_tests.rs"]
mod tests;
