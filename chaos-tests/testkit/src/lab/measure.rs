//! Measures round trips from inside the hosts.

use std::io::{self, ErrorKind};
use std::net::{Ipv4Addr, SocketAddr, TcpListener, TcpStream, UdpSocket};
use std::time::{Duration, Instant};

use crate::lab::error::LabError;
use crate::lab::hosts::{Host, Lab};
use crate::percentile::median;

/// Longest round trip that is measured.
const PATIENCE: Duration = Duration::from_secs(5);

/// Round trips between two hosts.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Rtt {
    sorted: Vec<Duration>,
}

impl Rtt {
    fn new(mut measured: Vec<Duration>) -> Self {
        measured.sort_unstable();
        Self { sorted: measured }
    }

    /// Each one, rising.
    #[must_use]
    pub fn sorted(&self) -> &[Duration] {
        &self.sorted
    }

    #[must_use]
    pub fn min(&self) -> Duration {
        self.sorted.first().copied().unwrap_or_default()
    }

    #[must_use]
    pub fn median(&self) -> Duration {
        median(&self.sorted)
    }

    #[must_use]
    pub fn max(&self) -> Duration {
        self.sorted.last().copied().unwrap_or_default()
    }
}

impl Lab {
    /// Opens `samples` TCP connections (at least one) from one host to another, one after the other. Each takes exactly
    /// one round trip, because the other host's kernel answers.
    ///
    /// # Errors
    /// If a host is unknown, or a connection takes longer than 5 s.
    pub fn measure_tcp(&self, from: &str, to: &str, samples: usize) -> Result<Rtt, LabError> {
        let failed = |source| LabError::Measure { from: from.to_owned(), to: to.to_owned(), source };
        let (near, far) = (self.host(from)?, self.host(to)?);
        let listener = listen(far)?.map_err(failed)?;
        let address = listener.local_addr().map_err(failed)?;
        let one_by_one =
            || (0..samples.max(1)).map(|_| connect(address, &listener)).collect::<io::Result<Vec<_>>>();
        let measured = near.within(one_by_one)?;
        measured.map(Rtt::new).map_err(failed)
    }

    /// Sends `samples` datagrams (at least one) from one host to a thread in another host, which returns each.
    ///
    /// # Errors
    /// If a host is unknown, or an answer takes longer than 5 s.
    pub fn measure_udp(&self, from: &str, to: &str, samples: usize) -> Result<Rtt, LabError> {
        let failed = |source| LabError::Measure { from: from.to_owned(), to: to.to_owned(), source };
        let (near, far) = (self.host(from)?, self.host(to)?);
        let socket = |host: &Host| host.within(|| bound(host.address()));
        let (asking, answering) = (socket(near)?.map_err(failed)?, socket(far)?.map_err(failed)?);
        asking.connect(answering.local_addr().map_err(failed)?).map_err(failed)?;
        let samples = samples.max(1);
        let measured = std::thread::scope(|scope| {
            scope.spawn(|| echo(&answering, samples));
            (0..samples).map(|_| ask(&asking)).collect::<io::Result<Vec<_>>>()
        });
        measured.map(Rtt::new).map_err(failed)
    }
}

fn listen(host: &Host) -> Result<io::Result<TcpListener>, LabError> {
    host.within(|| {
        let listener = TcpListener::bind((host.address(), 0))?;
        listener.set_nonblocking(true)?;
        Ok(listener)
    })
}

fn connect(address: SocketAddr, listener: &TcpListener) -> io::Result<Duration> {
    let started = Instant::now();
    let stream = TcpStream::connect_timeout(&address, PATIENCE)?;
    let took = started.elapsed();
    // Accept the connection too. Otherwise, a long series would fill the queue.
    match listener.accept() {
        Ok(_) => {}
        // The last packet of the handshake has not arrived yet.
        Err(error) if error.kind() == ErrorKind::WouldBlock => {}
        Err(error) => return Err(error),
    }
    drop(stream);
    Ok(took)
}

fn bound(address: Ipv4Addr) -> io::Result<UdpSocket> {
    let socket = UdpSocket::bind((address, 0))?;
    socket.set_read_timeout(Some(PATIENCE))?;
    Ok(socket)
}

fn ask(socket: &UdpSocket) -> io::Result<Duration> {
    let started = Instant::now();
    socket.send(&[1])?;
    socket.recv(&mut [0; 8])?;
    Ok(started.elapsed())
}

/// Returns `count` datagrams. Ends earlier if the next one does not arrive.
fn echo(socket: &UdpSocket, count: usize) {
    let mut buffer = [0; 8];
    for _ in 0..count {
        let Ok((length, from)) = socket.recv_from(&mut buffer) else { return };
        if socket.send_to(&buffer[..length], from).is_err() {
            return;
        }
    }
}
