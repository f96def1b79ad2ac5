//! Connections from the other signers of split keys. Every caller needs the certificate of a signer.
//!
//! Invariant: no caller waits for a place. Each cosigner has places of its own, where its newest connection replaces
//! its oldest. A new handshake replaces the oldest one from the address that has the most.

use interlock_core::SignerId;
use interlock_host::{Listener, Stream};
use interlock_proto::{Identity, Role};
use interlock_tls::{Guarded, Speaks, TlsMaterial, Watch, Watched, owner_of};
use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::net::IpAddr;
use std::pin::Pin;
use std::task::Context;
use std::time::Duration;
use tokio::sync::{mpsc, oneshot};
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::{sleep, timeout};
use tokio_rustls::server::TlsStream;
use tokio_stream::wrappers::ReceiverStream;
use tonic::service::Routes;
use tonic::transport::Server;
use tonic::transport::server::Connected;
use tonic::{Request, Status};

/// Simultaneous requests of one connection. With 4 of 7, one vote makes up to 10.
const REQUESTS_PER_CONNECTION_MAX: usize = 256;
/// Connections of one cosigner, and of all other callers together. A cosigner needs one.
const CONNECTIONS_MAX: usize = 4;
const HANDSHAKES_MAX: usize = 128;
const ACCEPT_PAUSE: Duration = Duration::from_millis(50);
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(2);
/// After this idle time, the server checks that the client is alive. It waits as long again for the answer.
const KEEPALIVE: Duration = Duration::from_secs(5);

pub(super) fn caller_of<T>(request: &Request<T>) -> Result<SignerId, Status> {
    let caller = request.extensions().get().and_then(signer_of);
    caller.ok_or_else(|| Status::permission_denied("only signers get an answer"))
}

fn signer_of(owner: &Identity) -> Option<SignerId> {
    SignerId::parse(&owner.name).ok().filter(|_| owner.role == Role::Signer)
}

/// Serves until the future is dropped.
pub(super) async fn serve_on(
    listener: Listener,
    tls: TlsMaterial,
    is_cosigner: impl Fn(&SignerId) -> bool + Send + 'static,
    routes: Routes,
) -> Result<(), tonic::transport::Error> {
    let (accepted, incoming) = mpsc::channel(1);
    let mut accepting = JoinSet::new();
    accepting.spawn(accept(listener, tls, is_cosigner, accepted));
    Server::builder()
        .http2_keepalive_interval(Some(KEEPALIVE))
        .http2_keepalive_timeout(Some(KEEPALIVE))
        .concurrency_limit_per_connection(REQUESTS_PER_CONNECTION_MAX)
        .add_routes(routes)
        .serve_with_incoming(ReceiverStream::new(incoming))
        .await
}

async fn accept(
    listener: Listener,
    tls: TlsMaterial,
    is_cosigner: impl Fn(&SignerId) -> bool,
    accepted: mpsc::Sender<io::Result<Connection>>,
) {
    let (mut handshakes, mut pending) = (JoinSet::new(), Vec::new());
    let mut places = BTreeMap::<Option<SignerId>, VecDeque<oneshot::Sender<()>>>::new();
    loop {
        tokio::select! {
            biased;
            Some(ended) = handshakes.join_next() => {
                let Ok(Some((stream, owner))) = ended else { continue };
                let taken = places.entry(signer_of(&owner).filter(&is_cosigner)).or_default();
                let (place, lost) = oneshot::channel();
                taken.retain(|place| !place.is_closed());
                taken.truncate(CONNECTIONS_MAX - 1);
                taken.push_front(place);
                if accepted.send(Ok(Watched { stream, watch: Place { owner, lost } })).await.is_err() {
                    return;
                }
            }
            next = listener.accept() => match next {
                Ok((stream, from)) => {
                    make_room(&mut pending);
                    let tls = tls.clone();
                    pending.push((from.ip(), handshakes.spawn(async move {
                        let done = timeout(HANDSHAKE_TIMEOUT, handshake(&tls, stream)).await;
                        let done = done.unwrap_or_else(|late| Err(late.into()));
                        done.inspect_err(|error| tracing::debug!(%from, %error, "handshake of a cosigner failed")).ok()
                    })));
                }
                Err(error) => {
                    tracing::warn!(%error, "cannot accept connections of cosigners");
                    sleep(ACCEPT_PAUSE).await;
                }
            },
        }
    }
}

/// `pending` has the oldest handshake first.
fn make_room(pending: &mut Vec<(IpAddr, AbortHandle)>) {
    pending.retain(|(_, handshake)| !handshake.is_finished());
    if pending.len() < HANDSHAKES_MAX {
        return;
    }
    let mut counts = BTreeMap::<IpAddr, usize>::new();
    pending.iter().for_each(|(from, _)| *counts.entry(*from).or_default() += 1);
    if let Some(oldest) = (0..pending.len()).rev().max_by_key(|at| counts[&pending[*at].0]) {
        pending.remove(oldest).1.abort();
    }
}

async fn handshake(tls: &TlsMaterial, stream: Stream) -> io::Result<(Guarded<TlsStream<Stream>>, Identity)> {
    stream.set_nodelay(true)?;
    let stream = tls.accept(stream, Speaks::Http2).await?;
    let certificates = stream.stream.get_ref().1.peer_certificates().unwrap_or_default();
    let leaf = certificates.first().ok_or_else(|| io::Error::other("no certificate"))?;
    let owner = owner_of(leaf).map_err(io::Error::other)?;
    Ok((stream, owner))
}

/// A connection after its handshake.
type Connection = Watched<Guarded<TlsStream<Stream>>, Place>;

struct Place {
    owner: Identity,
    /// Ready when another connection has this place, or the server is dropped.
    lost: oneshot::Receiver<()>,
}

impl Connected for Place {
    type ConnectInfo = Identity;

    fn connect_info(&self) -> Identity {
        self.owner.clone()
    }
}

impl Watch for Place {
    fn before_read(&mut self, cx: &mut Context<'_>) -> io::Result<()> {
        let is_lost = self.lost.is_terminated() || Pin::new(&mut self.lost).poll(cx).is_ready();
        if is_lost { Err(io::ErrorKind::ConnectionAborted.into()) } else { Ok(()) }
    }
}

#[cfg(test)]
#[path = "listen_tests.rs"]
mod tests;
