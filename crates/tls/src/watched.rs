//! A stream that fails as soon as its watch says so, for example after a revocation or a time limit.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tonic::transport::server::Connected;

/// Decides whether a connection stays open.
pub trait Watch: Unpin {
    /// An error ends the connection. The watch must wake the task when its answer changes.
    fn before_read(&mut self, cx: &mut Context<'_>) -> io::Result<()>;

    fn after_read(&mut self, _bytes: usize) {}

    /// Can replace the error of a read by a clearer one.
    fn explain(&self, error: io::Error) -> io::Error {
        error
    }

    fn before_write(&self) -> io::Result<()> {
        Ok(())
    }
}

#[derive(Debug)]
pub struct Watched<S, W> {
    pub stream: S,
    pub watch: W,
}

impl<S, W: Connected> Connected for Watched<S, W> {
    type ConnectInfo = W::ConnectInfo;

    fn connect_info(&self) -> W::ConnectInfo {
        self.watch.connect_info()
    }
}

impl<S: AsyncRead + Unpin, W: Watch> AsyncRead for Watched<S, W> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        self.watch.before_read(cx)?;
        let before = buffer.filled().len();
        ready!(Pin::new(&mut self.stream).poll_read(cx, buffer))
            .map_err(|error| self.watch.explain(error))?;
        self.watch.after_read(buffer.filled().len() - before);
        Poll::Ready(Ok(()))
    }
}

impl<S: AsyncWrite + Unpin, W: Watch> AsyncWrite for Watched<S, W> {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.watch.before_write()?;
        Pin::new(&mut self.stream).poll_write(cx, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        parts: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        self.watch.before_write()?;
        Pin::new(&mut self.stream).poll_write_vectored(cx, parts)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }
}
