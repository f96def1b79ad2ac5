//! A network link on the loopback interface that can be silently disconnected and connected again.
//!
//! While it is disconnected, its connections stay open, but no data passes. Sent bytes are kept and arrive later, like
//! retransmissions in a real network. The system accepts new connections, but they get no data.

use std::io::{self, Read, Write};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Condvar, Mutex, MutexGuard};
use std::thread::JoinHandle;
use std::time::Duration;

/// Longest wait for bytes before the state of the link is checked again.
const READ_PATIENCE: Duration = Duration::from_millis(50);
/// Pause between two checks for a new connection.
const ACCEPT_INTERVAL: Duration = Duration::from_millis(5);
const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);
const BUFFER_BYTES: usize = 16 * 1024;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum State {
    Open,
    Cut,
    Refusing,
    Closed,
}

#[derive(Debug)]
struct Shared {
    state: Mutex<State>,
    changed: Condvar,
    bytes: AtomicU64,
    /// The largest write that passes.
    write_bytes_max: AtomicUsize,
}

impl Shared {
    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().expect("no thread panics while it holds the state")
    }

    fn set(&self, state: State) {
        *self.lock() = state;
        self.changed.notify_all();
    }

    /// Blocks while the link is disconnected. Returns false if it refuses, or was closed.
    fn wait_until_open(&self) -> bool {
        let state = self.changed.wait_while(self.lock(), |state| *state == State::Cut);
        *state.expect("no thread panics while it holds the state") == State::Open
    }

    fn closed(&self) -> bool {
        *self.lock() == State::Closed
    }
}

/// A TCP link from its own local address to one target, or to several targets, like a load balancer.
#[derive(Debug)]
pub struct Link {
    address: SocketAddr,
    shared: Arc<Shared>,
    acceptor: Option<JoinHandle<()>>,
}

impl Link {
    /// Opens a link from a free loopback port to `target`.
    pub fn to(target: SocketAddr) -> io::Result<Self> {
        Self::to_any(vec![target])
    }

    /// Like [`Self::to`], for several targets. Each connection goes to the next one that accepts it.
    pub fn to_any(targets: Vec<SocketAddr>) -> io::Result<Self> {
        let listener = TcpListener::bind(("127.0.0.1", 0))?;
        listener.set_nonblocking(true)?;
        let address = listener.local_addr()?;
        let shared = Arc::new(Shared {
            state: Mutex::new(State::Open),
            changed: Condvar::new(),
            bytes: AtomicU64::new(0),
            write_bytes_max: AtomicUsize::new(usize::MAX),
        });
        let for_acceptor = Arc::clone(&shared);
        let acceptor = std::thread::spawn(move || accept_all(&listener, &targets, &for_acceptor));
        Ok(Self { address, shared, acceptor: Some(acceptor) })
    }

    /// Where clients connect.
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// What it has carried in both directions.
    pub fn bytes(&self) -> u64 {
        self.shared.bytes.load(Ordering::Relaxed)
    }

    /// Disconnects the link silently, in both directions.
    pub fn cut(&self) {
        self.shared.set(State::Cut);
    }

    /// Closes all connections, and each new one, like a host whose process has ended.
    pub fn refuse(&self) {
        self.shared.set(State::Refusing);
    }

    /// A larger write never arrives, and blocks all later ones in its direction, as on a path with a wrong MTU.
    pub fn limit_writes(&self, bytes: usize) {
        self.shared.write_bytes_max.store(bytes, Ordering::Relaxed);
    }

    /// Connects the link again. Kept bytes are delivered.
    pub fn heal(&self) {
        self.shared.set(State::Open);
    }
}

impl Drop for Link {
    fn drop(&mut self) {
        self.shared.set(State::Closed);
        if let Some(acceptor) = self.acceptor.take() {
            // If the thread panicked, it has already printed the panic.
            let _ = acceptor.join();
        }
    }
}

fn accept_all(listener: &TcpListener, targets: &[SocketAddr], shared: &Arc<Shared>) {
    let mut targets = targets.to_vec();
    while shared.wait_until_open() || !shared.closed() {
        match listener.accept() {
            Ok((near, _)) => {
                let (shared, in_turn) = (Arc::clone(shared), targets.clone());
                targets.rotate_left(1);
                std::thread::spawn(move || connect_and_pump(near, &in_turn, &shared));
            }
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => std::thread::sleep(ACCEPT_INTERVAL),
            // The client may have closed its connection while it was queued. Try again.
            Err(_) => std::thread::sleep(ACCEPT_INTERVAL),
        }
    }
}

/// Connects `near` to the first target that accepts. If all refuse, closes `near`, like a host without a listener.
fn connect_and_pump(near: TcpStream, targets: &[SocketAddr], shared: &Arc<Shared>) {
    if near.set_nonblocking(false).is_err() || !shared.wait_until_open() {
        return;
    }
    let connect = |target| TcpStream::connect_timeout(target, CONNECT_TIMEOUT).ok();
    let Some(far) = targets.iter().find_map(connect) else { return };
    let (Ok(near_reader), Ok(far_reader)) = (near.try_clone(), far.try_clone()) else { return };
    let (_, _) = (near.set_nodelay(true), far.set_nodelay(true));
    let back = Arc::clone(shared);
    std::thread::spawn(move || pump(far_reader, near, &back));
    pump(near_reader, far, shared);
}

/// Moves bytes in one direction until either side closes. Bytes that were read wait here while the link is
/// disconnected.
fn pump(mut from: TcpStream, mut to: TcpStream, shared: &Shared) {
    let mut buffer = [0_u8; BUFFER_BYTES];
    let mut is_blocked = false;
    let patient = from.set_read_timeout(Some(READ_PATIENCE));
    while patient.is_ok() && !matches!(*shared.lock(), State::Refusing | State::Closed) {
        let count = match from.read(&mut buffer) {
            Ok(0) => break,
            Ok(count) => count,
            Err(error) if is_timeout(&error) => continue,
            Err(_) => break,
        };
        is_blocked |= count > shared.write_bytes_max.load(Ordering::Relaxed);
        if is_blocked {
            continue;
        }
        shared.bytes.fetch_add(count as u64, Ordering::Relaxed);
        if !shared.wait_until_open() || to.write_all(&buffer[..count]).is_err() {
            break;
        }
    }
    // The end of a stream must not pass a disconnected link either.
    shared.wait_until_open();
    let (_, _) = (from.shutdown(Shutdown::Both), to.shutdown(Shutdown::Both));
}

fn is_timeout(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::WouldBlock | io::ErrorKind::TimedOut | io::ErrorKind::Interrupted)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A server that answers every byte with the same byte.
    fn echo() -> SocketAddr {
        let listener = TcpListener::bind(("127.0.0.1", 0)).unwrap();
        let address = listener.local_addr().unwrap();
        std::thread::spawn(move || {
            for stream in listener.incoming() {
                let mut stream = stream.unwrap();
                std::thread::spawn(move || {
                    let mut byte = [0];
                    while stream.read_exact(&mut byte).is_ok() && stream.write_all(&byte).is_ok() {}
                });
            }
        });
        address
    }

    fn connect(link: &Link) -> TcpStream {
        let stream = TcpStream::connect(link.address()).unwrap();
        stream.set_read_timeout(Some(Duration::from_secs(10))).unwrap();
        stream
    }

    fn ask(stream: &mut TcpStream, byte: u8) -> io::Result<u8> {
        stream.write_all(&[byte])?;
        let mut answer = [0];
        stream.read_exact(&mut answer)?;
        Ok(answer[0])
    }

    /// Returns true if the stream stays open without data for some time.
    fn is_silent(stream: &mut TcpStream) -> bool {
        stream.set_read_timeout(Some(Duration::from_millis(300))).unwrap();
        let silent = matches!(stream.read(&mut [0]), Err(error) if is_timeout(&error));
        stream.set_read_timeout(Some(Duration::from_secs(10))).unwrap();
        silent
    }

    #[test]
    fn a_cut_is_silent_and_healing_delivers_what_was_sent_meanwhile() {
        let link = Link::to(echo()).unwrap();
        let mut stream = connect(&link);
        assert_eq!(ask(&mut stream, 1).unwrap(), 1);
        link.cut();
        stream.write_all(&[2]).unwrap();
        assert!(is_silent(&mut stream), "a byte or an end passed the cut");
        link.heal();
        let mut answer = [0];
        stream.read_exact(&mut answer).unwrap();
        assert_eq!(answer, [2]);
    }

    #[test]
    fn a_connection_made_during_the_cut_hears_nothing_until_it_heals() {
        let link = Link::to(echo()).unwrap();
        link.cut();
        let mut stream = connect(&link);
        stream.write_all(&[7]).unwrap();
        assert!(is_silent(&mut stream));
        link.heal();
        let mut answer = [0];
        stream.read_exact(&mut answer).unwrap();
        assert_eq!(answer, [7]);
    }

    #[test]
    fn a_target_that_is_gone_is_passed_over() {
        let gone = TcpListener::bind(("127.0.0.1", 0)).unwrap().local_addr().unwrap();
        let link = Link::to_any(vec![gone, echo()]).unwrap();
        assert!((0..3).all(|byte| ask(&mut connect(&link), byte).unwrap() == byte));
    }

    #[test]
    fn a_target_that_is_gone_closes_the_connection() {
        let gone = TcpListener::bind(("127.0.0.1", 0)).unwrap().local_addr().unwrap();
        let link = Link::to(gone).unwrap();
        assert!(ask(&mut connect(&link), 1).is_err());
    }
}
