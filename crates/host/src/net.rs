//! Listeners and connections.

use crate::names::{NAMES, Peer};
use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use rustix::io::Errno;
use rustix::net::sockopt::set_ipv6_v6only;
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::{TcpListener, TcpSocket, TcpStream};

/// An open connection.
#[derive(Debug)]
pub struct Stream(TcpStream);

#[derive(Debug)]
pub struct Listener(TcpListener);

/// How long an address is tried alone before the next one is tried too. Otherwise, one unreachable address could use up
/// the caller's time. This happens with IPv6 addresses if only IPv4 works.
const HEAD_START: Duration = Duration::from_millis(200);

/// Tries the addresses in order, and returns the first that answers.
async fn connect_to_any<T, Fut: Future<Output = io::Result<T>>>(
    addresses: Vec<SocketAddr>,
    connect: impl Fn(SocketAddr) -> Fut,
) -> io::Result<T> {
    let mut waiting = addresses.into_iter();
    let mut tries = FuturesUnordered::new();
    let mut failure = io::Error::new(io::ErrorKind::NotFound, "the name has no address");
    loop {
        match waiting.next() {
            Some(address) => tries.push(connect(address)),
            None if tries.is_empty() => return Err(failure),
            None => {}
        }
        tokio::select! {
            Some(tried) = tries.next() => match tried {
                Ok(connected) => return Ok(connected),
                Err(error) => failure = error,
            },
            () = tokio::time::sleep(HEAD_START), if waiting.len() > 0 => {}
        }
    }
}

/// Whether [`Stream::set_unconfirmed_max`] works here. Otherwise, a program must notice dead connections itself.
pub fn closes_unconfirmed() -> bool {
    cfg!(target_os = "linux")
}

impl Stream {
    /// Connects to a host by name or literal address. The caller gives up after `patience`. A lookup fails a little
    /// earlier, so that the error names it.
    pub async fn connect(host: &str, port: u16, patience: Duration) -> io::Result<Stream> {
        Self::connect_to(Peer::Unverified, host, port, patience).await
    }

    /// The same for a caller that sends nothing before it has checked the certificate of the peer.
    pub async fn connect_to_verify(host: &str, port: u16, patience: Duration) -> io::Result<Stream> {
        Self::connect_to(Peer::Verified, host, port, patience).await
    }

    async fn connect_to(peer: Peer, host: &str, port: u16, patience: Duration) -> io::Result<Stream> {
        let addresses = NAMES.resolve(host, peer, patience * 9 / 10).await?;
        let addresses = addresses.into_iter().map(|address| SocketAddr::new(address, port)).collect();
        connect_to_any(addresses, TcpStream::connect).await.map(Stream)
    }

    /// Sends small writes immediately.
    pub fn set_nodelay(&self, nodelay: bool) -> io::Result<()> {
        self.0.set_nodelay(nodelay)
    }

    /// Closes the connection if the other machine does not confirm data for this long. Otherwise, TCP repeats the data
    /// ever more rarely. After a network failure, it would send nothing for as long again as the failure lasted.
    ///
    /// Only [`closes_unconfirmed`] says whether this has an effect.
    pub fn set_unconfirmed_max(&self, limit: Duration) -> io::Result<()> {
        let limit = u32::try_from(limit.as_millis()).unwrap_or(u32::MAX);
        #[cfg(target_os = "linux")]
        rustix::net::sockopt::set_tcp_user_timeout(&self.0, limit)?;
        Ok(())
    }
}

/// Most connections that wait to be accepted.
const BACKLOG: u32 = 1024;

/// Listens on an address of this machine. `[::]` means all its addresses, including IPv4, whatever the system's default
/// is (`net.ipv6.bindv6only`). It also works on systems without IPv6.
pub fn listen(address: SocketAddr) -> io::Result<TcpListener> {
    let means_all = address.ip() == Ipv6Addr::UNSPECIFIED;
    let socket = match address {
        SocketAddr::V4(_) => TcpSocket::new_v4()?,
        SocketAddr::V6(_) => match TcpSocket::new_v6() {
            Err(error) if means_all && Errno::from_io_error(&error) == Some(Errno::AFNOSUPPORT) => {
                return listen(SocketAddr::from((Ipv4Addr::UNSPECIFIED, address.port())));
            }
            socket => socket?,
        },
    };
    if means_all {
        set_ipv6_v6only(&socket, false)?;
    }
    // Otherwise, a restarted process would have to wait for the old connections to end.
    socket.set_reuseaddr(true)?;
    socket.bind(address)?;
    socket.listen(BACKLOG)
}

impl Listener {
    /// Listens on an address, like [`listen`].
    pub async fn bind(address: SocketAddr) -> io::Result<Listener> {
        listen(address).map(Listener)
    }

    /// Listens on a name or a literal address.
    pub async fn bind_host(host: &str, port: u16) -> io::Result<Listener> {
        if let Ok(address) = host.parse::<IpAddr>() {
            return listen(SocketAddr::new(address, port)).map(Listener);
        }
        TcpListener::bind((host, port)).await.map(Listener)
    }

    pub fn local_addr(&self) -> io::Result<SocketAddr> {
        self.0.local_addr()
    }

    /// Waits for the next connection. After an error, the listener can still be used.
    pub async fn accept(&self) -> io::Result<(Stream, SocketAddr)> {
        self.0.accept().await.map(|(stream, from)| (Stream(stream), from))
    }
}

impl From<TcpListener> for Listener {
    fn from(listener: TcpListener) -> Listener {
        Listener(listener)
    }
}

impl AsyncRead for Stream {
    fn poll_read(self: Pin<&mut Self>, cx: &mut Context<'_>, into: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.get_mut().0).poll_read(cx, into)
    }
}

impl AsyncWrite for Stream {
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.get_mut().0).poll_write(cx, bytes)
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        slices: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.get_mut().0).poll_write_vectored(cx, slices)
    }

    fn is_write_vectored(&self) -> bool {
        self.0.is_write_vectored()
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.get_mut().0).poll_flush(cx)
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.get_mut().0).poll_shutdown(cx)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::future::pending;
    use std::process::Command;

    /// Bug: `[::]` did not accept IPv4 connections if the system separates the two.
    #[tokio::test]
    async fn all_addresses_include_those_of_ipv4() {
        const INSIDE: &str = "INTERLOCK_TEST_INSIDE_NAMESPACE";
        const KEEP_APART: &str = "echo 1 > /proc/sys/net/ipv6/bindv6only";
        if std::env::var_os(INSIDE).is_none() {
            let probe = Command::new("unshare").args(["-rn", "sh", "-c", KEEP_APART]).status();
            if !probe.is_ok_and(|status| status.success()) {
                return interlock_testkit::skip("no network namespace with IPv6 can be created");
            }
            let again = format!(r#"{KEEP_APART} && exec "$0" "$@""#);
            let ended = Command::new("unshare")
                .args(["-rn", "sh", "-c", &again])
                .arg(std::env::current_exe().unwrap())
                .args(["--exact", "net::tests::all_addresses_include_those_of_ipv4"])
                .env(INSIDE, "1")
                .output()
                .unwrap();
            let said = String::from_utf8_lossy(&ended.stdout);
            assert!(ended.status.success() && said.contains("1 passed"), "{said}");
            return;
        }
        let listener = Listener::bind("[::]:0".parse().unwrap()).await.unwrap();
        let port = listener.local_addr().unwrap().port();
        let taken = std::net::TcpListener::bind((Ipv4Addr::UNSPECIFIED, port)).unwrap_err();
        assert_eq!(taken.kind(), io::ErrorKind::AddrInUse);
    }

    /// Bug: if the first address of a name did not answer, the time limit ended before the next address was tried.
    #[tokio::test(start_paused = true)]
    async fn an_address_without_an_answer_does_not_hold_up_the_next() {
        let addresses =
            |count: u16| (1..=count).map(|port| SocketAddr::from(([10, 0, 0, 1], port))).collect();
        let connect = |address: SocketAddr| async move {
            match address.port() {
                1 => pending().await,
                2 => Err(io::Error::from(io::ErrorKind::ConnectionRefused)),
                port => Ok(port),
            }
        };
        let began = tokio::time::Instant::now();
        assert_eq!(connect_to_any(addresses(4), connect).await.unwrap(), 3);
        assert_eq!(began.elapsed(), HEAD_START, "a refusal is not waited for");
        let refused = connect_to_any(vec![SocketAddr::from(([10, 0, 0, 1], 2))], connect).await.unwrap_err();
        assert_eq!(refused.kind(), io::ErrorKind::ConnectionRefused);
        assert_eq!(connect_to_any(Vec::new(), connect).await.unwrap_err().kind(), io::ErrorKind::NotFound);
    }
}
