//! The server of the local API, for the programs of generic keys.

use crate::adapter::generic::LocalApi;
use crate::config::{ConfigError, KeyProtocol, LocalAddress, SignerConfig};
use crate::http_server::Server;
use crate::open::StartError;
use crate::sign::LeasedSigner;
use interlock_core::Protocol;
use interlock_host::Listener;
use std::fs::{self, Permissions};
use std::io;
use std::os::unix::fs::{FileTypeExt as _, PermissionsExt as _};
use std::path::Path;
use std::sync::Arc;
use tokio::net::{UnixListener, UnixStream};
use tokio::sync::watch;
use tokio::task::JoinSet;

pub(super) enum ProgramPort {
    /// With the address that clients name in `Host`.
    Loopback(Listener, String),
    Unix(UnixListener),
}

impl ProgramPort {
    /// Opens the port, before anything else runs. Nothing is answered yet. `None`: there is no generic key.
    pub(super) async fn open(config: &SignerConfig) -> Result<Option<Self>, StartError> {
        let (address, port) = match config.generic.as_ref().map(|generic| &generic.listen) {
            Some(LocalAddress::Loopback(address)) => {
                let host =
                    if address.is_ipv6() { format!("[{}]", address.ip()) } else { address.ip().to_string() };
                (address.to_string(), Listener::bind(*address).await.map(|port| Self::Loopback(port, host)))
            }
            Some(LocalAddress::Unix(path)) => (path.display().to_string(), bind(path).await.map(Self::Unix)),
            None if config.keys.iter().all(|key| key.protocol != KeyProtocol::Generic) => return Ok(None),
            None => {
                let problem = "add this section with listen = \"127.0.0.1:7406\"; a program with the library needs no signer process";
                return Err(ConfigError::Generic { problem }.into());
            }
        };
        let port = port.map_err(|source| StartError::Port { section: "generic", address, source })?;
        Ok(Some(port))
    }

    /// Answers requests until `stop` is true, then completes the running ones. It runs as an adapter of the first
    /// generic key.
    pub(super) fn serve(
        self,
        config: &SignerConfig,
        signers: &[Arc<LeasedSigner>],
        adapters: &mut [JoinSet<()>],
        stop: watch::Receiver<bool>,
    ) {
        let is_generic = |signer: &&Arc<LeasedSigner>| signer.protocol == Protocol::Generic;
        let Some((_, tasks)) = signers.iter().zip(adapters).find(|(signer, _)| is_generic(signer)) else {
            return;
        };
        let api = Arc::new(LocalApi::new(signers.iter().filter(is_generic), config.timing.program_timeout()));
        let server = |hosts: &[String]| Server::without_origins(None, hosts);
        match self {
            // A web page can reach this port under its own name, but no socket.
            Self::Loopback(port, host) => {
                tasks.spawn(server(&["localhost".to_owned(), host]).run(port, api, stop))
            }
            Self::Unix(socket) => tasks.spawn(server(&["*".to_owned()]).run(socket, api, stop)),
        };
    }
}

/// Replaces the socket of a process that has ended, but no other file.
async fn bind(path: &Path) -> io::Result<UnixListener> {
    let is_socket = fs::symlink_metadata(path).is_ok_and(|file| file.file_type().is_socket());
    if is_socket
        && UnixStream::connect(path)
            .await
            .is_err_and(|error| error.kind() == io::ErrorKind::ConnectionRefused)
    {
        fs::remove_file(path)?;
    }
    let listener = UnixListener::bind(path)?;
    fs::set_permissions(path, Permissions::from_mode(0o660))?;
    Ok(listener)
}
