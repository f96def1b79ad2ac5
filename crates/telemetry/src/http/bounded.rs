//! The listener of the HTTP port. It limits the number of connections, in total and per address, and closes idle ones.
//!
//! Any client that can reach the port may open connections. So a connection is closed if nothing was answered on it for
//! some time, even if bytes of a request still arrive.

use axum::serve::Listener;
use interlock_host::{AddressSlots, Slot, Slots};
use std::future::Future as _;
use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::{Instant, Sleep, sleep};

/// Most open connections. Further ones wait in the system's backlog.
const CONNECTIONS_MAX: usize = 64;
/// Most open connections per address. Further ones are closed.
const CONNECTIONS_PER_ADDRESS_MAX: usize = 16;
/// Longest time without writing a part of an answer. The request must be complete by then. Event streams send something
/// more often than this.
const SILENCE_MAX: Duration = Duration::from_secs(30);

/// A TCP listener with these limits.
#[derive(Debug)]
pub struct Bounded {
    listener: TcpListener,
    slots: Slots,
    by_address: AddressSlots,
    silence: Duration,
}

impl Bounded {
    pub fn new(listener: TcpListener) -> Self {
        let slots = Slots::new(CONNECTIONS_MAX, "cannot accept HTTP connections");
        let by_address = AddressSlots::new(CONNECTIONS_PER_ADDRESS_MAX);
        Self { listener, slots, by_address, silence: SILENCE_MAX }
    }
}

impl Listener for Bounded {
    type Io = Answering<TcpStream>;
    type Addr = SocketAddr;

    async fn accept(&mut self) -> (Answering<TcpStream>, SocketAddr) {
        loop {
            let ((stream, from), slot) = self.slots.accept(|| self.listener.accept()).await;
            if let Some(place) = self.by_address.take(from.ip().to_canonical()) {
                return (Answering::new(stream, self.silence, Some((slot, place))), from);
            }
        }
    }

    fn local_addr(&self) -> io::Result<SocketAddr> {
        self.listener.local_addr()
    }
}

/// A connection that closes if nothing was written for too long.
#[derive(Debug)]
pub struct Answering<S> {
    stream: S,
    idle_timer: Pin<Box<Sleep>>,
    silence: Duration,
    /// Returned when the connection closes.
    _places: Option<(Slot, Slot)>,
}

impl<S> Answering<S> {
    fn new(stream: S, silence: Duration, places: Option<(Slot, Slot)>) -> Self {
        Self { stream, idle_timer: Box::pin(sleep(silence)), silence, _places: places }
    }

    /// For a connection that is counted elsewhere.
    pub fn counted(stream: S) -> Self {
        Self::new(stream, SILENCE_MAX, None)
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for Answering<S> {
    fn poll_read(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let this = self.get_mut();
        if this.idle_timer.as_mut().poll(cx).is_ready() {
            return Poll::Ready(Err(io::ErrorKind::TimedOut.into()));
        }
        Pin::new(&mut this.stream).poll_read(cx, buffer)
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for Answering<S> {
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        let this = self.get_mut();
        // The time limit also applies if the client does not read.
        if this.idle_timer.as_mut().poll(cx).is_ready() {
            return Poll::Ready(Err(io::ErrorKind::TimedOut.into()));
        }
        let written = ready!(Pin::new(&mut this.stream).poll_write(cx, bytes))?;
        this.idle_timer.as_mut().reset(Instant::now() + this.silence);
        Poll::Ready(Ok(written))
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.get_mut().stream).poll_flush(cx)
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.get_mut().stream).poll_shutdown(cx)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use axum::routing::get;
    use axum::serve::ListenerExt as _;
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

    const PATIENCE: Duration = Duration::from_secs(30);

    async fn site(silence: Duration) -> SocketAddr {
        let mut listener = Bounded::new(TcpListener::bind("127.0.0.1:0").await.unwrap());
        listener.silence = silence;
        let address = listener.local_addr().unwrap();
        let router = axum::Router::new().route("/livez", get(|| async { "ok" }));
        tokio::spawn(async move {
            let router = router.into_make_service_with_connect_info::<SocketAddr>();
            axum::serve(listener.tap_io(|_| ()), router).await
        });
        address
    }

    async fn ask(stream: &mut TcpStream) -> io::Result<String> {
        stream.write_all(b"GET /livez HTTP/1.1\r\nhost: x\r\nconnection: close\r\n\r\n").await?;
        let mut answer = String::new();
        stream.read_to_string(&mut answer).await?;
        Ok(answer)
    }

    #[tokio::test]
    async fn a_request_that_trickles_in_is_broken_off() {
        let address = site(Duration::from_millis(300)).await;
        let mut slow = TcpStream::connect(address).await.unwrap();
        let trickle = async {
            for byte in b"GET /livez HTTP/1.1\r\n".iter().cycle() {
                if slow.write_all(&[*byte]).await.is_err() {
                    break;
                }
                tokio::task::yield_now().await;
                let mut nothing = [0; 64];
                let heard = tokio::time::timeout(Duration::from_millis(20), slow.read(&mut nothing)).await;
                if let Ok(Ok(0) | Err(_)) = heard {
                    break;
                }
            }
        };
        tokio::time::timeout(PATIENCE, trickle).await.expect("the connection is closed");
    }

    #[tokio::test]
    async fn one_address_cannot_take_every_connection() {
        let address = site(PATIENCE).await;
        let mut idle = Vec::new();
        for _ in 0..CONNECTIONS_PER_ADDRESS_MAX {
            idle.push(TcpStream::connect(address).await.unwrap());
        }
        let mut one_more = TcpStream::connect(address).await.unwrap();
        assert!(
            ask(&mut one_more).await.map_or(true, |answer| answer.is_empty()),
            "closed without an answer"
        );
        assert!(ask(&mut idle[0]).await.unwrap().ends_with("ok"));
        drop(idle);
        let again = async {
            loop {
                let mut stream = TcpStream::connect(address).await.unwrap();
                if ask(&mut stream).await.is_ok_and(|answer| answer.ends_with("ok")) {
                    break;
                }
            }
        };
        tokio::time::timeout(PATIENCE, again).await.expect("places are given back");
    }
}
