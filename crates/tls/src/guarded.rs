//! A connection that other code can close, if a certificate of the connection is revoked.

use futures::task::AtomicWaker;
use interlock_host::Mutex;
use std::io;
use std::pin::Pin;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};
use std::task::{Context, Poll};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio_rustls::rustls::pki_types::{CertificateDer, ServerName};

/// The certificates of an open connection.
#[derive(Debug)]
pub(crate) struct Open {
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
#[derive(Debug)]
pub struct Guarded<S> {
    stream: S,
    open: Arc<Open>,
}

impl<S> Guarded<S> {
    pub(crate) fn new(stream: S, open: Arc<Open>) -> Self {
        Self { stream, open }
    }

    pub fn get_ref(&self) -> &S {
        &self.stream
    }

    fn check(&self) -> io::Result<()> {
        if self.open.closed.load(Ordering::Acquire) {
            return Err(io::Error::new(
                io::ErrorKind::ConnectionAborted,
                "the certificate of the peer is no longer accepted",
            ));
        }
        Ok(())
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for Guarded<S> {
    fn poll_read(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let this = self.get_mut();
        // Register before the check: if the connection is closed afterwards, this task is woken.
        this.open.waker.register(cx.waker());
        this.check()?;
        Pin::new(&mut this.stream).poll_read(cx, buffer)
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for Guarded<S> {
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        let this = self.get_mut();
        this.check()?;
        Pin::new(&mut this.stream).poll_write(cx, bytes)
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.get_mut().stream).poll_flush(cx)
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.get_mut().stream).poll_shutdown(cx)
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        parts: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let this = self.get_mut();
        this.check()?;
        Pin::new(&mut this.stream).poll_write_vectored(cx, parts)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }
}
