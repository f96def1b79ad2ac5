//! A byte stream over frames. Written bytes are split and sealed, and read frames are opened and joined.
//!
//! Invariant: after an invalid frame, every later read fails with the same error. No byte of an unverified frame is
//! returned.

use super::frame::{DATA_MAX, FrameCipher, FrameError, SEALED_LEN};
use super::key_schedule::FrameKeys;
use std::io;
use std::ops::Range;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

/// Most frames that one write call may seal. This limits the memory of a connection.
const FRAMES_PER_WRITE_MAX: usize = 16;

/// An encrypted, authenticated byte stream over `S`.
#[derive(derive_more::Debug)]
// Shows no keys and no plaintext.
#[debug("SecretConnection {{ stream: {stream:?}, .. }}")]
pub struct SecretConnection<S> {
    stream: S,
    opener: FrameCipher,
    /// The frame that is being received. It is opened in place when it is complete.
    incoming: Box<[u8; SEALED_LEN]>,
    /// Number of received bytes in `incoming`.
    received: usize,
    /// The range of opened bytes in `incoming` that were not read yet.
    unread: Range<usize>,
    failure: Option<FrameError>,
    sealer: FrameCipher,
    /// Sealed frames that are being sent.
    outgoing: Vec<u8>,
    /// Number of sent bytes in `outgoing`.
    sent: usize,
}

impl<S> SecretConnection<S> {
    pub(super) fn new(stream: S, keys: &FrameKeys) -> Self {
        Self {
            stream,
            opener: FrameCipher::new(&keys.recv),
            incoming: Box::new([0; SEALED_LEN]),
            received: 0,
            unread: 0..0,
            failure: None,
            sealer: FrameCipher::new(&keys.send),
            outgoing: Vec::new(),
            sent: 0,
        }
    }
}

fn invalid(error: FrameError) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, error)
}

impl<S: AsyncRead + Unpin> SecretConnection<S> {
    /// Receives and opens the next frame. Returns `false` if the peer closed between two frames.
    fn poll_frame(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<bool>> {
        if let Some(failure) = self.failure {
            return Poll::Ready(Err(invalid(failure)));
        }
        while self.received < SEALED_LEN {
            let mut buffer = ReadBuf::new(&mut self.incoming[self.received..]);
            ready!(Pin::new(&mut self.stream).poll_read(cx, &mut buffer))?;
            match (buffer.filled().len(), self.received) {
                (0, 0) => return Poll::Ready(Ok(false)),
                (0, _) => return Poll::Ready(Err(io::ErrorKind::UnexpectedEof.into())),
                (count, _) => self.received += count,
            }
        }
        self.received = 0;
        let opened = self.opener.open(&mut self.incoming);
        self.unread = opened.inspect_err(|failure| self.failure = Some(*failure)).map_err(invalid)?;
        Poll::Ready(Ok(true))
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for SecretConnection<S> {
    fn poll_read(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let this = self.get_mut();
        if this.unread.is_empty() && !ready!(this.poll_frame(cx))? {
            return Poll::Ready(Ok(()));
        }
        let count = this.unread.len().min(buffer.remaining());
        buffer.put_slice(&this.incoming[this.unread.start..this.unread.start + count]);
        this.unread.start += count;
        Poll::Ready(Ok(()))
    }
}

impl<S: AsyncWrite + Unpin> SecretConnection<S> {
    fn poll_drain(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        while self.sent < self.outgoing.len() {
            let count = ready!(Pin::new(&mut self.stream).poll_write(cx, &self.outgoing[self.sent..]))?;
            if count == 0 {
                return Poll::Ready(Err(io::ErrorKind::WriteZero.into()));
            }
            self.sent += count;
        }
        self.outgoing.clear();
        self.sent = 0;
        Poll::Ready(Ok(()))
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for SecretConnection<S> {
    /// Seals into memory. The next write or flush sends the frames.
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        let this = self.get_mut();
        ready!(this.poll_drain(cx))?;
        let accepted = bytes.len().min(FRAMES_PER_WRITE_MAX * DATA_MAX);
        for data in bytes[..accepted].chunks(DATA_MAX) {
            this.outgoing.extend_from_slice(&this.sealer.seal(data).map_err(invalid)?);
        }
        Poll::Ready(Ok(accepted))
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let this = self.get_mut();
        ready!(this.poll_drain(cx))?;
        Pin::new(&mut this.stream).poll_flush(cx)
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let this = self.get_mut();
        ready!(this.poll_drain(cx))?;
        Pin::new(&mut this.stream).poll_shutdown(cx)
    }
}
