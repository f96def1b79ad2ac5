//! A connection between a node and its signer, over any transport. A signer connects, and a node listens.

use crate::address::Address;
use crate::framing::{MAX_REQUEST_BYTES, MAX_RESPONSE_BYTES, MessageStream, RecvError, SendError};
use crate::messages::Message;
use crate::noise::{self, End};
use crate::peer_id::PeerId;
use crate::secret_connection::{HandshakeError, SecretConnection};
use ed25519_dalek::SigningKey;
use interlock_host as host;
use std::fmt::Debug;
use std::io;
use std::os::unix::fs::FileTypeExt as _;
use std::path::Path;
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{UnixListener, UnixStream};

/// A SecretConnection, a noise connection or a unix socket.
trait Transport: AsyncRead + AsyncWrite + Debug + Unpin + Send + Sync {}

impl<S: AsyncRead + AsyncWrite + Debug + Unpin + Send + Sync> Transport for S {}

/// An open connection for messages.
#[derive(Debug)]
pub struct Connection {
    messages: MessageStream<Box<dyn Transport>>,
    remote_id: Option<PeerId>,
}

/// A connection before its handshake.
enum RawStream {
    Tcp(host::Stream),
    Unix(UnixStream),
}

#[derive(Debug, thiserror::Error)]
pub enum DialError {
    /// There is no connection: nothing listens at the address, or the name cannot be resolved.
    #[error(
        "cannot connect to {address}: {source}; check that the validator node runs with this priv_validator_laddr"
    )]
    Connect { address: Address, source: io::Error },
    #[error("handshake with {address} failed: {source}")]
    Handshake { address: Address, source: Box<HandshakeError> },
    #[error("no connection to {address} within {timeout_ms} ms")]
    TimedOut { address: Address, timeout_ms: u128 },
    #[error("{address} answered with peer id {found}, not the pinned one; check the address or its pin")]
    WrongPeer { address: Address, found: PeerId },
}

impl Connection {
    /// Connects to a node as its signer. `timeout` limits the connection, and again the handshake.
    ///
    /// A node serves one signer at a time. Others wait in its backlog without an answer. So use a short `timeout` (1 to
    /// 3 s), and connect again.
    pub async fn dial(
        address: &Address,
        identity: &SigningKey,
        timeout: Duration,
    ) -> Result<Self, DialError> {
        let connect = async {
            match address {
                Address::Tcp { host, port, .. } | Address::Noise { host, port, .. } => {
                    host::Stream::connect(host, *port, timeout).await.map(RawStream::Tcp)
                }
                Address::Unix { path } => UnixStream::connect(path).await.map(RawStream::Unix),
            }
        };
        let late = |_| DialError::TimedOut { address: address.clone(), timeout_ms: timeout.as_millis() };
        let stream = tokio::time::timeout(timeout, connect).await.map_err(late)?;
        let stream = stream.map_err(|source| DialError::Connect { address: address.clone(), source })?;
        let connection = Self::establish(stream, address, End::Signer, identity, timeout)
            .await
            .map_err(|source| DialError::Handshake { address: address.clone(), source: source.into() })?;
        match (address, connection.remote_id()) {
            (Address::Tcp { peer_id: Some(pinned), .. }, Some(found)) if *pinned != found => {
                Err(DialError::WrongPeer { address: address.clone(), found })
            }
            _ => Ok(connection),
        }
    }

    async fn establish(
        stream: RawStream,
        address: &Address,
        end: End,
        identity: &SigningKey,
        deadline: Duration,
    ) -> Result<Self, HandshakeError> {
        if let RawStream::Tcp(stream) = &stream {
            // A request is one small frame. Waiting for more data would only delay it.
            stream.set_nodelay(true)?;
        }
        let mut remote_id = None;
        let transport: Box<dyn Transport> = match (stream, address) {
            (RawStream::Unix(stream), _) => Box::new(stream),
            (RawStream::Tcp(stream), Address::Noise { peer_id, .. }) => {
                Box::new(noise::handshake(stream, identity, end, *peer_id, deadline).await?)
            }
            (RawStream::Tcp(stream), _) => {
                let (secret, remote_key) = SecretConnection::handshake(stream, identity, deadline).await?;
                remote_id = Some(PeerId::of(&remote_key));
                Box::new(secret)
            }
        };
        let max_recv_bytes = if end == End::Signer { MAX_REQUEST_BYTES } else { MAX_RESPONSE_BYTES };
        Ok(Self { messages: MessageStream::new(transport, max_recv_bytes), remote_id })
    }

    /// Waits for the next message. Cancel safe. After any error, the connection is unusable.
    pub async fn recv(&mut self) -> Result<Message, RecvError> {
        self.messages.recv().await
    }

    /// Sends one message. Not cancel safe. After an error or a cancellation, the connection is unusable.
    pub async fn send(&mut self, message: Message) -> Result<(), SendError> {
        self.messages.send(message).await
    }

    /// The proven identity of the other side over SecretConnection. `None` over a unix socket, which has no such proof,
    /// and over noise, where the address already names the only possible peer.
    pub fn remote_id(&self) -> Option<PeerId> {
        self.remote_id
    }
}

/// The listener of a node. It waits for the signer to connect.
#[derive(Debug)]
pub struct Listener {
    socket: Socket,
    local: Address,
    pinned: Option<PeerId>,
}

#[derive(Debug)]
enum Socket {
    Tcp(host::Listener),
    Unix(UnixListener),
}

#[derive(Debug, thiserror::Error)]
#[error("cannot listen on {address}: {source}")]
pub struct BindError {
    pub address: Address,
    pub source: io::Error,
}

/// Why a signer was not accepted. The listener can still be used.
#[derive(Debug, thiserror::Error)]
pub enum AcceptError {
    #[error("accepting a connection failed: {0}")]
    Accept(io::Error),
    #[error("handshake with a dialing signer failed: {0}")]
    Handshake(#[from] HandshakeError),
    #[error("peer id {found} dialed, only {pinned} is accepted; check the pin in the address")]
    WrongPeer { found: PeerId, pinned: PeerId },
}

impl Listener {
    /// Listens on `address`. With port 0, [`Listener::local_address`] returns the chosen port. An unused unix socket of
    /// an earlier process is replaced, but one in use is an error.
    pub async fn bind(address: &Address) -> Result<Self, BindError> {
        let failed = |source| BindError { address: address.clone(), source };
        let mut local = address.clone();
        let socket = match &mut local {
            Address::Tcp { host, port, .. } | Address::Noise { host, port, .. } => {
                let listener = host::Listener::bind_host(host, *port).await.map_err(failed)?;
                *port = listener.local_addr().map_err(failed)?.port();
                Socket::Tcp(listener)
            }
            Address::Unix { path } => Socket::Unix(bind_unix(path).await.map_err(failed)?),
        };
        let pinned = if let Address::Tcp { peer_id, .. } = &mut local { peer_id.take() } else { None };
        Ok(Self { socket, local, pinned })
    }

    /// The address for signers. Over noise, the listener's own address contains the signer's peer ID, and signers
    /// connect with the peer ID of the node.
    pub fn local_address(&self) -> Address {
        self.local.clone()
    }

    /// Waits for a signer, and runs the handshake within `handshake_timeout`. The signer's answers may then have
    /// [`MAX_RESPONSE_BYTES`], as for a v0.38 node.
    pub async fn accept(
        &self,
        identity: &SigningKey,
        handshake_timeout: Duration,
    ) -> Result<Connection, AcceptError> {
        let stream = match &self.socket {
            Socket::Tcp(listener) => RawStream::Tcp(listener.accept().await.map_err(AcceptError::Accept)?.0),
            Socket::Unix(listener) => {
                RawStream::Unix(listener.accept().await.map_err(AcceptError::Accept)?.0)
            }
        };
        let connection =
            Connection::establish(stream, &self.local, End::Node, identity, handshake_timeout).await?;
        match (self.pinned, connection.remote_id()) {
            (Some(pinned), Some(found)) if pinned != found => Err(AcceptError::WrongPeer { found, pinned }),
            _ => Ok(connection),
        }
    }
}

impl Drop for Listener {
    fn drop(&mut self) {
        if let Address::Unix { path } = &self.local {
            // A remaining file is harmless, because the next bind replaces it.
            let _removed = std::fs::remove_file(path);
        }
    }
}

async fn bind_unix(path: &Path) -> io::Result<UnixListener> {
    match UnixListener::bind(path) {
        Err(error) if error.kind() == io::ErrorKind::AddrInUse => {
            match UnixStream::connect(path).await {
                // Nothing listens on this socket. For a file of another type, the error is different, and the file
                // stays.
                Err(refused) if refused.kind() == io::ErrorKind::ConnectionRefused && is_socket(path)? => {
                    std::fs::remove_file(path)?;
                    UnixListener::bind(path)
                }
                _ => Err(error),
            }
        }
        result => result,
    }
}

fn is_socket(path: &Path) -> io::Result<bool> {
    Ok(std::fs::symlink_metadata(path)?.file_type().is_socket())
}
