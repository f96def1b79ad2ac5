//! A connection that other code can close, if a certificate of the connection is revoked.

use crate::refusal;
use crate::watched::{Watch, Watched};
use futures::task::AtomicWaker;
use interlock_host::Mutex;
use std::io;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};
use std::task::Context;
use tokio_rustls::rustls::pki_types::{CertificateDer, ServerName};

/// The certificates of an open connection.
#[derive(Debug)]
pub struct Open {
    /// The certificate of the other side, then its intermediates.
    pub(crate) chain: Vec<CertificateDer<'static>>,
    /// The required name of the other side, if it is a server; `None` for a client.
    pub(crate) name: Option<ServerName<'static>>,
    closed: AtomicBool,
    waker: AtomicWaker,
}

impl Open {
    pub(crate) fn new(chain: Vec<CertificateDer<'static>>, name: Option<ServerName<'static>>) -> Arc<Self> {
        Arc::new(Self { chain, name, closed: AtomicBool::new(false), waker: AtomicWaker::new() })
    }

    pub(crate) fn close(&self) {
        self.closed.store(true, Ordering::Release);
        self.waker.wake();
    }
}

/// All open connections of this process with one set of certificates.
#[derive(Debug, Default)]
pub(crate) struct AllOpen {
    list: Mutex<Vec<Weak<Open>>>,
}

impl AllOpen {
    pub(crate) fn add(&self, open: &Arc<Open>) {
        let mut list = self.list.lock();
        if list.len() == list.capacity() {
            list.retain(|known| known.strong_count() > 0);
        }
        list.push(Arc::downgrade(open));
    }

    /// Closes the connections that `refused` now refuses. Returns their number.
    pub(crate) fn close_where(&self, refused: impl Fn(&Open) -> bool) -> usize {
        let mut list = self.list.lock();
        list.retain(|known| known.strong_count() > 0);
        let open = list.iter().filter_map(Weak::upgrade);
        let refused: Vec<_> = open.filter(|open| refused(open)).collect();
        refused.iter().for_each(|open| open.close());
        refused.len()
    }
}

/// A stream that fails after other code has closed its connection.
pub type Guarded<S> = Watched<S, Arc<Open>>;

impl Watch for Arc<Open> {
    fn before_read(&mut self, cx: &mut Context<'_>) -> io::Result<()> {
        // Register before the check: if the connection is closed afterwards, this task is woken.
        self.waker.register(cx.waker());
        self.before_write()
    }

    fn explain(&self, error: io::Error) -> io::Error {
        refusal::explain(error)
    }

    fn before_write(&self) -> io::Result<()> {
        if self.closed.load(Ordering::Acquire) {
            let text = "the certificate of the peer is no longer accepted";
            return Err(io::Error::new(io::ErrorKind::ConnectionAborted, text));
        }
        Ok(())
    }
}
