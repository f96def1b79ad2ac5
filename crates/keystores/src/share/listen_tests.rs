//! How many callers get a place, and when they lose it.

use super::*;
use interlock_client::fake_guard::Pki;
use interlock_tls::Connector;
use std::net::SocketAddr;
use tokio::io::AsyncReadExt as _;
use tonic::codegen::Service as _;

const LONG: Duration = Duration::from_secs(30);

/// The port of signer beta, and signer alpha as its caller.
struct Port {
    address: SocketAddr,
    incoming: mpsc::Receiver<io::Result<Connection>>,
    caller: Connector,
}

impl Port {
    async fn open() -> Self {
        let pki = Pki::new();
        let [alpha, beta] = ["alpha", "beta"].map(|name| pki.files(name, Role::Signer).load().unwrap());
        let listener = Listener::bind(SocketAddr::from(([127, 0, 0, 1], 0))).await.unwrap();
        let (address, caller) = (listener.local_addr().unwrap(), alpha.connector(beta.identity()));
        let (accepted, incoming) = mpsc::channel(1);
        tokio::spawn(accept(listener, beta, accepted));
        Self { address, incoming, caller }
    }

    /// The end of the server. On a busy machine, a handshake may be too late and is repeated.
    async fn call(&mut self) -> Connection {
        let address: tonic::transport::Uri = format!("http://{}", self.address).parse().unwrap();
        loop {
            let near = self.caller.call(address.clone()).await;
            if near.is_ok()
                && let Ok(far) = timeout(HANDSHAKE_TIMEOUT, self.incoming.recv()).await
            {
                return far.unwrap().unwrap();
            }
        }
    }
}

#[tokio::test]
async fn a_connection_has_its_place_until_it_is_closed() {
    let (mut port, mut open) = (Port::open().await, Vec::new());
    for _ in 0..CONNECTIONS_MAX {
        open.push(timeout(LONG, port.call()).await.unwrap());
    }
    let mut next = Box::pin(port.call());
    assert!(timeout(Duration::from_millis(200), &mut next).await.is_err(), "no place is free");
    drop(open.pop());
    let next = timeout(LONG, next).await.unwrap();
    assert_eq!(next.connect_info(), Identity::new("alpha", Role::Signer).unwrap());
}

#[tokio::test]
async fn a_connection_ends_with_its_server() {
    let mut port = Port::open().await;
    let mut connection = timeout(LONG, port.call()).await.unwrap();
    drop(port);
    let read = timeout(LONG, connection.read(&mut [0])).await.unwrap();
    assert_eq!(read.unwrap_err().kind(), io::ErrorKind::ConnectionAborted);
}

#[tokio::test]
async fn silent_callers_lose_their_places() {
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
    timeout(LONG, port.call()).await.unwrap();
}
