//! The server of the local API, for the programs of generic keys.

use super::StartError;
use crate::adapter::generic::LocalApi;
use crate::config::{ConfigError, LocalAddress, SignerConfig};
use crate::http_server::{Accept, Hosts, Origins, Server};
use crate::sign::LeasedSigner;
use interlock_core::Protocol;
use interlock_host::Listener;
use std::fs::{self, Permissions};
use std::io;
use std::os::unix::fs::{FileTypeExt as _, PermissionsExt as _};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use tokio::net::{UnixListener, UnixStream};
use tokio::sync::watch;
use tokio::task::JoinSet;

/// A connection without a request is closed after this time.
const IDLE_TIMEOUT: Duration = Duration::from_secs(30);

/// Opens the port, and answers requests until `stop` is true. Then it completes the running ones. The server counts as
/// an adapter of the first generic key.
pub(super) async fn serve(
    config: &SignerConfig,
    signers: &[Arc<LeasedSigner>],
    adapters: &mut [JoinSet<()>],
    stop: watch::Receiver<bool>,
) -> Result<(), StartError> {
    let is_generic = |signer: &&Arc<LeasedSigner>| signer.protocol == Protocol::Generic;
    let Some((_, tasks)) = signers.iter().zip(adapters).find(|(signer, _)| is_generic(signer)) else {
        return Ok(());
    };
    let problem = "add this section with listen = \"127.0.0.1:7406\"; a program with the library needs no signer process";
    let section = config.generic.as_ref().ok_or(ConfigError::Generic { problem })?;
    let api = Arc::new(LocalApi::new(signers.iter().filter(is_generic), config.timing.program_timeout()));
    let failed = |address, source| StartError::Port { section: "generic", address, source };
    match &section.listen {
        LocalAddress::Loopback(address) => {
            let port =
                Listener::bind(*address).await.map_err(|source| failed(address.to_string(), source))?;
            // A web page can reach this port under its own name, but cannot reach a socket.
            let hosts = ["localhost".to_owned(), "[::1]".to_owned(), address.ip().to_string()];
            tasks.spawn(server(port, &hosts).run(api, stop));
        }
        LocalAddress::Unix(path) => {
            let socket = bind(path).await.map_err(|source| failed(path.display().to_string(), source))?;
            tasks.spawn(server(socket, &["*".to_owned()]).run(api, stop));
        }
    }
    Ok(())
}

fn server<L: Accept>(listener: L, hosts: &[String]) -> Server<L> {
    Server { listener, https: None, hosts: Hosts::new(hosts), origins: Origins::new(&[]), idle: IDLE_TIMEOUT }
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
