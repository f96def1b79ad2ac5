//! A connection between a node and its signer, over any transport. A signer connects, and a node listens.

use crate::address::Address;
use crate::framing::{MAX_REQUEST_BYTES, MAX_RESPONSE_BYTES, MessageStream, RecvError, SendError};
use crate::messages::Message;
use crate::noise::{self, End, NoiseConnection, NoiseId};
use crate::peer_id::PeerId;
use crate::secret_connection::{HandshakeError, SecretConnection};
use ed25519_dalek::SigningKey;
use interlock_host as host;
use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;
use tokio::net::{UnixListener, UnixStream};

/// An open connection for messages.
#[derive(Debug)]
pub enum Connection {
    /// Over SecretConnection.
    Tcp(Box<MessageStream<SecretConnection<host::Stream>>>),
    Noise(Box<MessageStream<NoiseConnection<host::Stream>>>),
    /// In clear.
    Unix(MessageStream<UnixStream>),
}

#[derive(Debug, thiserror::Error)]
pub enum DialError {
    /// There is no connection: nothing listens at the address, or the name cannot be resolved.
    #[error(
        "cannot connect to {address}: {source}; check that the validator node runs with this priv_validator_laddr"
    )]
    Connect { address: Address, source: io::Error },
    /// The connection opened, but the handshake failed.
    #[error("handshake with {address} failed: {source}")]
    Handshake { address: Address, source: HandshakeError },
    #[error("no connection to {address} within {timeout_ms} ms")]
    TimedOut { address: Address, timeout_ms: u128 },
    /// Another peer answered than the one that the address pins.
    #[error("{address} answered with peer id {found}, not the pinned one; check the address or its pin")]
    WrongPeer {
        /// The address, with the pinned peer ID.
        address: Address,
        found: PeerId,
    },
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
                Address::Tcp { host, port, .. } => {
                    host::Stream::connect(host, *port).await.map(RawStream::Tcp)
                }
                Address::Noise { peer_id, host, port } => {
                    let stream = host::Stream::connect(host, *port).await?;
                    Ok(RawStream::Noise(stream, End::Signer, *peer_id))
                }
                Address::Unix { path } => UnixStream::connect(path).await.map(RawStream::Unix),
            }
        };
        let stream = match tokio::time::timeout(timeout, connect).await {
            Ok(Ok(stream)) => stream,
            Ok(Err(source)) => return Err(DialError::Connect { address: address.clone(), source }),
            Err(_) => {
                return Err(DialError::TimedOut {
                    address: address.clone(),
                    timeout_ms: timeout.as_millis(),
                });
            }
        };
        let connection = Self::establish(stream, identity, timeout, MAX_REQUEST_BYTES)
            .await
            .map_err(|source| DialError::Handshake { address: address.clone(), source })?;
        match (address, connection.remote_id()) {
            (Address::Tcp { peer_id: Some(pinned), .. }, Some(found)) if *pinned != found => {
                Err(DialError::WrongPeer { address: address.clone(), found })
            }
            _ => Ok(connection),
        }
    }

    async fn establish(
        stream: RawStream,
        identity: &SigningKey,
        deadline: Duration,
        max_recv_bytes: usize,
    ) -> Result<Self, HandshakeError> {
        match stream {
            RawStream::Unix(stream) => Ok(Self::Unix(MessageStream::new(stream, max_recv_bytes))),
            RawStream::Tcp(stream) => {
                // A request is one small frame. Waiting for more data would only delay it.
                stream.set_nodelay(true)?;
                let secret = SecretConnection::handshake(stream, identity, deadline).await?;
                Ok(Self::Tcp(Box::new(MessageStream::new(secret, max_recv_bytes))))
            }
            RawStream::Noise(stream, end, expected) => {
                stream.set_nodelay(true)?;
                let noise = noise::handshake(stream, identity, end, expected, deadline).await?;
                Ok(Self::Noise(Box::new(MessageStream::new(noise, max_recv_bytes))))
            }
        }
    }

    /// Waits for the next message. Cancel safe.
    ///
    /// # Errors
    /// See [`RecvError`]. After any error, the connection is unusable.
    pub async fn recv(&mut self) -> Result<Message, RecvError> {
        match self {
            Self::Tcp(stream) => stream.recv().await,
            Self::Noise(stream) => stream.recv().await,
            Self::Unix(stream) => stream.recv().await,
        }
    }

    /// Sends one message. Not cancel safe: if it is dropped before its end, the connection is unusable.
    ///
    /// # Errors
    /// See [`SendError`]. After any error, the connection is unusable.
    pub async fn send(&mut self, message: Message) -> Result<(), SendError> {
        match self {
            Self::Tcp(stream) => stream.send(message).await,
            Self::Noise(stream) => stream.send(message).await,
            Self::Unix(stream) => stream.send(message).await,
        }
    }

    /// The proven identity of the other side over SecretConnection. `None` over a unix socket, which has no such proof,
    /// and over noise, where the address already names the only possible peer.
    pub fn remote_id(&self) -> Option<PeerId> {
        match self {
            Self::Tcp(stream) => Some(stream.get_ref().remote_id()),
            Self::Noise(_) | Self::Unix(_) => None,
        }
    }
}

#[derive(Debug)]
enum RawStream {
    Tcp(host::Stream),
    Noise(host::Stream, End, NoiseId),
    Unix(UnixStream),
}

/// The listener of a node. It waits for the signer to connect.
#[derive(Debug)]
pub struct Listener {
    socket: Socket,
    pinned: Option<PeerId>,
}

#[derive(Debug)]
enum Socket {
    Tcp { listener: host::Listener, local: Address },
    Unix { listener: UnixListener, path: PathBuf },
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
    /// The system returned an error.
    #[error("accepting a connection failed: {0}")]
    Accept(io::Error),
    #[error("handshake with a dialing signer failed: {0}")]
    Handshake(#[from] HandshakeError),
    /// Another peer connected than the one that the address pins.
    #[error("peer id {found} dialed, only {pinned} is accepted; check the pin in the address")]
    WrongPeer {
        /// The peer that connected.
        found: PeerId,
        /// The only accepted peer.
        pinned: PeerId,
    },
}

impl Listener {
    /// Listens on `address`. With port 0, [`Listener::local_address`] returns the chosen port. An unused unix socket of
    /// an earlier process is replaced, but one in use is an error.
    pub async fn bind(address: &Address) -> Result<Self, BindError> {
        let failed = |source| BindError { address: address.clone(), source };
        match address {
            Address::Tcp { peer_id, host, port } => {
                let listener = host::Listener::bind_host(host, *port).await.map_err(failed)?;
                let port = listener.local_addr().map_err(failed)?.port();
                let local = Address::Tcp { peer_id: None, host: host.clone(), port };
                Ok(Self { socket: Socket::Tcp { listener, local }, pinned: *peer_id })
            }
            Address::Noise { peer_id, host, port } => {
                let listener = host::Listener::bind_host(host, *port).await.map_err(failed)?;
                let port = listener.local_addr().map_err(failed)?.port();
                let local = Address::Noise { peer_id: *peer_id, host: host.clone(), port };
                Ok(Self { socket: Socket::Tcp { listener, local }, pinned: None })
            }
            Address::Unix { path } => {
                let listener = bind_unix(path).await.map_err(failed)?;
                Ok(Self { socket: Socket::Unix { listener, path: path.clone() }, pinned: None })
            }
        }
    }

    /// The address for signers. Over noise, the listener's own address contains the signer's peer ID, and signers
    /// connect with the peer ID of the node.
    pub fn local_address(&self) -> Address {
        match &self.socket {
            Socket::Tcp { local, .. } => local.clone(),
            Socket::Unix { path, .. } => Address::Unix { path: path.clone() },
        }
    }

    /// Waits for a signer, and runs the handshake within `handshake_timeout`. The signer's answers may then have
    /// [`MAX_RESPONSE_BYTES`], as for a v0.38 node.
    ///
    /// # Errors
    /// See [`AcceptError`]. Call again for the next signer.
    pub async fn accept(
        &self,
        identity: &SigningKey,
        handshake_timeout: Duration,
    ) -> Result<Connection, AcceptError> {
        let stream = match &self.socket {
            Socket::Tcp { listener, local } => {
                let (stream, _) = listener.accept().await.map_err(AcceptError::Accept)?;
                match local {
                    Address::Noise { peer_id, .. } => RawStream::Noise(stream, End::Node, *peer_id),
                    _ => RawStream::Tcp(stream),
                }
            }
            Socket::Unix { listener, .. } => listener
                .accept()
                .await
                .map(|(stream, _)| RawStream::Unix(stream))
                .map_err(AcceptError::Accept)?,
        };
        let connection =
            Connection::establish(stream, identity, handshake_timeout, MAX_RESPONSE_BYTES).await?;
        match (self.pinned, connection.remote_id()) {
            (Some(pinned), Some(found)) if pinned != found => Err(AcceptError::WrongPeer { found, pinned }),
            _ => Ok(connection),
        }
    }
}

impl Drop for Listener {
    fn drop(&mut self) {
        if let Socket::Unix { path, .. } = &self.socket {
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
    use std::os::unix::fs::FileTypeExt;
    Ok(std::fs::symlink_metadata(path)?.file_type().is_socket())
}
