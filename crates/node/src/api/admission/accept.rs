//! Accepts connections: counts them, limits the time of their handshake, and uses the current certificates.

use crate::api::admission::account::{Accounts, CallerInfo, try_take};
use crate::common::metrics::AdmissionCounts;
use crate::config::Limits;
use interlock_core::Reason;
use interlock_core::events::UsedCertificate;
use interlock_host::{AddressSlots, Listener, Slot, Stream};
use interlock_proto::Role;
use interlock_tls::{Guarded, OwnerError, Speaks, TlsMaterial, Watch, Watched, facts_of, owner_of};
use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::task::Context;
use std::time::Duration;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};
use tokio::task::JoinSet;
use tokio::time::{Sleep, sleep, timeout};
use tokio_rustls::server::TlsStream;
use tonic::transport::server::Connected;
use tracing::{debug, warn};

/// Accepted connections that the server has not taken yet.
const READY_MAX: usize = 64;
/// Pause after a failed accept. The usual cause is a lack of file descriptors, so other connections must close first.
const ACCEPT_PAUSE: Duration = Duration::from_millis(50);
/// Every HTTP/2 client sends these bytes first: its preface, and the header of its settings frame.
const PREFACE_BYTES: usize = 24 + 9;

/// A listening port, with what its callers may use.
pub(crate) struct Port {
    pub(crate) name: &'static str,
    pub(crate) accounts: Arc<Accounts>,
    listener: Listener,
    tls: TlsMaterial,
}

impl Port {
    pub(crate) fn new(
        name: &'static str,
        listener: Listener,
        tls: &TlsMaterial,
        limits: Limits,
        counts: &Arc<AdmissionCounts>,
    ) -> Self {
        Self { name, accounts: Accounts::new(limits, Arc::clone(counts)), listener, tls: tls.clone() }
    }

    /// Returns the task that accepts connections, and the receiver of these connections. Dropping the task closes the
    /// port and ends unfinished handshakes.
    pub(crate) fn accept(
        self,
        speaks: Speaks,
    ) -> (impl Future<Output = String>, mpsc::Receiver<AcceptedConnection>) {
        let (ready, connections) = mpsc::channel(READY_MAX);
        let acceptor = Acceptor { tls: self.tls, speaks, accounts: self.accounts, ready };
        (acceptor.run(self.listener), connections)
    }
}

#[derive(Clone)]
struct Acceptor {
    tls: TlsMaterial,
    speaks: Speaks,
    accounts: Arc<Accounts>,
    ready: mpsc::Sender<AcceptedConnection>,
}

impl Acceptor {
    async fn run(self, listener: Listener) -> String {
        let mut handshakes = JoinSet::new();
        let of_all = Arc::new(Semaphore::new(self.accounts.limits.handshakes_max));
        // The caller of an unfinished handshake is not known yet, so its address is counted.
        let mut by_host = AddressSlots::new(self.accounts.limits.handshakes_per_address_max);
        loop {
            tokio::select! {
                accepted = listener.accept() => match accepted {
                    Ok((stream, from)) => {
                        if let Some(slots) = by_host.take(from.ip()).zip(try_take(&of_all)) {
                            handshakes.spawn(self.clone().handshake(stream, from, slots));
                        } else {
                            self.accounts.counts.connections.add_one();
                            debug!(%from, "connection closed: too many handshakes");
                        }
                    }
                    Err(error) => {
                        warn!(%error, "cannot accept connections");
                        sleep(ACCEPT_PAUSE).await;
                    }
                },
                Some(_) = handshakes.join_next() => {}
                () = self.ready.closed() => return "server stopped".to_owned(),
            }
        }
    }

    async fn handshake(self, stream: Stream, from: SocketAddr, slots: (Slot, OwnedSemaphorePermit)) {
        let counts = &self.accounts.counts;
        let patience = Duration::from_millis(self.accounts.limits.handshake_timeout_ms);
        match timeout(patience, self.identify_caller(stream, from, patience)).await {
            Ok(Ok(Some(connection))) => {
                drop(slots);
                // If the server has ended, the connection is dropped.
                let _ended = self.ready.send(connection).await;
            }
            Ok(Ok(None)) => {
                counts.connections.add_one();
                debug!(%from, "connection closed: too many connections");
            }
            Ok(Err(error)) => {
                counts.handshakes.add_one();
                debug!(%from, %error, "handshake failed");
            }
            Err(_) => {
                counts.handshakes.add_one();
                debug!(%from, "handshake timeout");
            }
        }
    }

    /// Finishes the TLS handshake, reads the caller from its certificate, and counts the connection. Returns `None` if
    /// this caller or the port has too many connections.
    async fn identify_caller(
        &self,
        stream: Stream,
        from: SocketAddr,
        patience: Duration,
    ) -> io::Result<Option<AcceptedConnection>> {
        stream.set_nodelay(true)?;
        let stream = self.tls.accept(stream, self.speaks).await?;
        let certificates = stream.stream.get_ref().1.peer_certificates().unwrap_or_default();
        let owner = certificates.first().ok_or(OwnerError::NoName).and_then(|leaf| owner_of(leaf));
        if let (Ok(owner), Some(Ok(facts))) = (&owner, certificates.first().map(|leaf| facts_of(leaf))) {
            let used = UsedCertificate {
                from: facts.from_unix_seconds,
                until: facts.until_unix_seconds,
                serial: Reason::lossy(&facts.serial),
            };
            self.accounts.counts.certificates.lock().insert(owner.clone(), used);
            if let (Role::Signer, Ok(name)) = (owner.role, owner.name.parse()) {
                self.accounts.counts.signer_hosts.lock().insert(name, from.ip().to_canonical());
            }
        }
        let account = self.accounts.of(owner.as_ref().ok());
        let Some(slots) = account.connect() else { return Ok(None) };
        // HTTP/1.1 has no preface. There the server's own timeout applies.
        let preface_wait = (self.speaks == Speaks::Http2).then(|| (Box::pin(sleep(patience)), PREFACE_BYTES));
        let watch = Accepted {
            info: CallerInfo { owner, address: from.ip().to_canonical(), account },
            preface_wait,
            _slots: slots,
        };
        Ok(Some(Watched { stream, watch }))
    }
}

/// A connection after its handshake.
pub(crate) type AcceptedConnection = Watched<Guarded<TlsStream<Stream>>, Accepted>;

pub(crate) struct Accepted {
    /// The owner of the client certificate.
    pub(crate) info: CallerInfo,
    /// Time limit for the first [`PREFACE_BYTES`], and how many of them are missing. `None`: they have arrived, or this
    /// is HTTP/1.1. After them, the server's own probes detect a silent client.
    preface_wait: Option<(Pin<Box<Sleep>>, usize)>,
    _slots: [OwnedSemaphorePermit; 2],
}

impl Connected for Accepted {
    type ConnectInfo = CallerInfo;

    fn connect_info(&self) -> CallerInfo {
        self.info.clone()
    }
}

impl Watch for Accepted {
    fn before_read(&mut self, cx: &mut Context<'_>) -> io::Result<()> {
        let is_late = self.preface_wait.as_mut().is_some_and(|(limit, _)| limit.as_mut().poll(cx).is_ready());
        if is_late { Err(io::ErrorKind::TimedOut.into()) } else { Ok(()) }
    }

    fn after_read(&mut self, bytes: usize) {
        self.preface_wait.take_if(|(_, missing)| {
            *missing = missing.saturating_sub(bytes);
            *missing == 0
        });
    }
}
