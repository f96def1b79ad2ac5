//! Listeners and connections of a simulated network.

use super::{is_inside, refusal_takes_time};
use crate::net as real;
use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

#[derive(Debug)]
pub enum Stream {
    Real(real::Stream),
    Simulated(turmoil::net::TcpStream),
}

pub enum Listener {
    Real(real::Listener),
    Simulated(turmoil::net::TcpListener),
}

impl std::fmt::Debug for Listener {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "listener at {:?}", self.local_addr())
    }
}

pub fn closes_unconfirmed() -> bool {
    !is_inside() && real::closes_unconfirmed()
}

trait Connection: AsyncRead + AsyncWrite + Unpin {}

impl<S: AsyncRead + AsyncWrite + Unpin> Connection for S {}

impl Stream {
    pub async fn connect(host: &str, port: u16, patience: Duration) -> io::Result<Stream> {
        if !is_inside() {
            return real::Stream::connect(host, port, patience).await.map(Self::Real);
        }
        let connected = turmoil::net::TcpStream::connect((host, port)).await;
        if connected.is_err() {
            // A refusal must take time. Otherwise, a caller that retries immediately would never let time pass.
            refusal_takes_time().await;
        }
        connected.map(Self::Simulated)
    }

    pub async fn connect_to_verify(host: &str, port: u16, patience: Duration) -> io::Result<Stream> {
        if is_inside() {
            return Self::connect(host, port, patience).await;
        }
        real::Stream::connect_to_verify(host, port, patience).await.map(Self::Real)
    }

    pub fn set_nodelay(&self, nodelay: bool) -> io::Result<()> {
        match self {
            Self::Real(stream) => stream.set_nodelay(nodelay),
            Self::Simulated(_) => Ok(()),
        }
    }

    pub fn set_unconfirmed_max(&self, limit: Duration) -> io::Result<()> {
        match self {
            Self::Real(stream) => stream.set_unconfirmed_max(limit),
            Self::Simulated(_) => Ok(()),
        }
    }

    fn connection(self: Pin<&mut Self>) -> Pin<&mut dyn Connection> {
        match self.get_mut() {
            Self::Real(stream) => Pin::new(stream),
            Self::Simulated(stream) => Pin::new(stream),
        }
    }
}

impl Listener {
    pub async fn bind(address: SocketAddr) -> io::Result<Listener> {
        if is_inside() {
            return turmoil::net::TcpListener::bind(address).await.map(Self::Simulated);
        }
        real::Listener::bind(address).await.map(Self::Real)
    }

    pub async fn bind_host(host: &str, port: u16) -> io::Result<Listener> {
        if is_inside() {
            // A simulated host has one address.
            return Self::bind(SocketAddr::from(([0, 0, 0, 0], port))).await;
        }
        real::Listener::bind_host(host, port).await.map(Self::Real)
    }

    pub fn local_addr(&self) -> io::Result<SocketAddr> {
        match self {
            Self::Real(listener) => listener.local_addr(),
            Self::Simulated(listener) => listener.local_addr(),
        }
    }

    pub async fn accept(&self) -> io::Result<(Stream, SocketAddr)> {
        match self {
            Self::Real(listener) => {
                listener.accept().await.map(|(stream, from)| (Stream::Real(stream), from))
            }
            Self::Simulated(listener) => {
                listener.accept().await.map(|(stream, from)| (Stream::Simulated(stream), from))
            }
        }
    }
}

impl From<tokio::net::TcpListener> for Listener {
    fn from(listener: tokio::net::TcpListener) -> Listener {
        Self::Real(listener.into())
    }
}

impl AsyncRead for Stream {
    fn poll_read(self: Pin<&mut Self>, cx: &mut Context<'_>, into: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        self.connection().poll_read(cx, into)
    }
}

impl AsyncWrite for Stream {
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.connection().poll_write(cx, bytes)
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        slices: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        self.connection().poll_write_vectored(cx, slices)
    }

    fn is_write_vectored(&self) -> bool {
        match self {
            Self::Real(stream) => stream.is_write_vectored(),
            Self::Simulated(stream) => stream.is_write_vectored(),
        }
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.connection().poll_flush(cx)
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.connection().poll_shutdown(cx)
    }
}
