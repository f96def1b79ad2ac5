//! How many callers get a place, and when they lose it.

use super::*;
use interlock_client::fake_guard::Pki;
use std::net::SocketAddr;
use tokio::io::AsyncReadExt as _;
use tonic::codegen::Service as _;

const LONG: Duration = Duration::from_secs(30);

/// The port of signer beta. Its only cosigner is alpha.
struct Port {
    address: SocketAddr,
    incoming: mpsc::Receiver<io::Result<Connection>>,
    pki: Pki,
    _accepting: JoinSet<()>,
}

impl Port {
    async fn open() -> Self {
        let pki = Pki::new();
        let beta = pki.files("beta", Role::Signer).load().unwrap();
        let listener = Listener::bind(SocketAddr::from(([127, 0, 0, 1], 0))).await.unwrap();
        let address = listener.local_addr().unwrap();
        let (accepted, incoming) = mpsc::channel(1);
        let mut accepting = JoinSet::new();
        accepting.spawn(accept(listener, beta, |name| name.as_str() == "alpha", accepted));
        Self { address, incoming, pki, _accepting: accepting }
    }

    /// Both ends of a connection. On a busy machine, a handshake may be too late and is repeated.
    async fn call(&mut self, name: &str, role: Role) -> (impl Sized + use<>, Connection) {
        let address: tonic::transport::Uri = format!("http://{}", self.address).parse().unwrap();
        let beta = Identity::new("beta", Role::Signer).unwrap();
        let mut caller = self.pki.files(name, role).load().unwrap().connector(&beta);
        loop {
            if let Ok(near) = caller.call(address.clone()).await
                && let Ok(far) = timeout(HANDSHAKE_TIMEOUT, self.incoming.recv()).await
            {
                return (near, far.unwrap().unwrap());
            }
        }
    }
}

fn has_place(connection: &mut Connection) -> bool {
    connection.watch.lost.try_recv() == Err(oneshot::error::TryRecvError::Empty)
}

#[tokio::test]
async fn no_other_caller_takes_the_place_of_a_cosigner() {
    let (mut port, mut others) = (Port::open().await, Vec::new());
    let (_near, mut first) = timeout(LONG, port.call("alpha", Role::Signer)).await.unwrap();
    for (name, role) in [("alpha", Role::Viewer), ("delta", Role::Signer)].repeat(CONNECTIONS_MAX) {
        others.push(timeout(LONG, port.call(name, role)).await.unwrap());
    }
    assert_eq!(others.iter_mut().map(|(_, far)| usize::from(has_place(far))).sum::<usize>(), CONNECTIONS_MAX);
    for _ in 0..CONNECTIONS_MAX {
        assert!(has_place(&mut first));
        others.push(timeout(LONG, port.call("alpha", Role::Signer)).await.unwrap());
    }
    let read = timeout(LONG, first.read(&mut [0])).await.unwrap();
    assert_eq!(read.unwrap_err().kind(), io::ErrorKind::ConnectionAborted, "its own newer ones replace it");
}

#[tokio::test]
async fn a_flood_from_one_address_replaces_only_its_own_handshakes() {
    let (mut running, mut pending) = (JoinSet::new(), Vec::new());
    let address = |last| IpAddr::from([127, 0, 0, last]);
    for last in [1].into_iter().chain([2].repeat(3 * HANDSHAKES_MAX)) {
        make_room(&mut pending);
        pending.push((address(last), running.spawn(std::future::pending::<()>())));
    }
    assert_eq!((pending.len(), pending[0].0), (HANDSHAKES_MAX, address(1)));
    assert!(running.join_next().await.unwrap().unwrap_err().is_cancelled());
}

#[tokio::test]
async fn a_connection_ends_with_its_server() {
    let mut port = Port::open().await;
    let (_near, mut connection) = timeout(LONG, port.call("alpha", Role::Signer)).await.unwrap();
    drop(port);
    let read = timeout(LONG, connection.read(&mut [0])).await.unwrap();
    assert_eq!(read.unwrap_err().kind(), io::ErrorKind::ConnectionAborted);
}

#[tokio::test]
async fn silent_callers_are_disconnected() {
    let (mut port, mut silent) = (Port::open().await, Vec::new());
    for _ in 0..CONNECTIONS_MAX {
        silent.push(tokio::net::TcpStream::connect(port.address).await.unwrap());
    }
    tokio::time::pause();
    let begun = std::time::Instant::now();
    for stream in &mut silent {
        while timeout(HANDSHAKE_TIMEOUT, stream.read(&mut [0])).await.is_err() {
            assert!(begun.elapsed() < LONG, "it is still connected");
        }
    }
    tokio::time::resume();
    timeout(LONG, port.call("alpha", Role::Signer)).await.unwrap();
}
