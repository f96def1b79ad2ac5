//! The server of the local API, for the programs of generic keys.

use super::ports::Serving;
use crate::adapter::generic::LocalApi;
use crate::config::{ConfigError, LocalAddress, SignerConfig};
use crate::http_server::Server;
use crate::open::StartError;
use interlock_host::Listener;
use std::fs::{self, Permissions};
use std::io;
use std::os::unix::fs::{FileTypeExt as _, PermissionsExt as _};
use std::path::Path;
use std::sync::Arc;
use tokio::net::{UnixListener, UnixStream};
use tokio::sync::watch;

/// Opens the port, and adds its server. That answers until `stop` is true, then completes the running requests.
pub(super) async fn serve_programs(
    config: &SignerConfig,
    servers: &mut Vec<Serving>,
    stop: watch::Receiver<bool>,
) -> Result<Arc<LocalApi>, StartError> {
    let api = Arc::new(LocalApi::new());
    let server = |hosts: &[String]| Server::without_origins(None, hosts);
    let failed = |address| move |source| StartError::Port { section: "generic", address, source };
    match config.generic.as_ref().map(|generic| &generic.listen) {
        Some(LocalAddress::Loopback(address)) => {
            let port = Listener::bind(*address).await.map_err(failed(address.to_string()))?;
            let host =
                if address.is_ipv6() { format!("[{}]", address.ip()) } else { address.ip().to_string() };
            // A web page can reach this port under its own name, but no socket.
            servers.push(Box::pin(server(&["localhost".to_owned(), host]).run(port, Arc::clone(&api), stop)));
        }
        Some(LocalAddress::Unix(path)) => {
            let socket = bind(path).await.map_err(failed(path.display().to_string()))?;
            servers.push(Box::pin(server(&["*".to_owned()]).run(socket, Arc::clone(&api), stop)));
        }
        None => {
            let problem = "add this section with listen = \"127.0.0.1:7406\"; a program with the library needs no signer process";
            return Err(ConfigError::Generic { problem }.into());
        }
    }
    Ok(api)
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
