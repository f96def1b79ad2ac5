//! What concerns a process as a service: its user, and the message that it is ready.

use rustix::process::{Gid, Uid, geteuid};
use rustix::thread::{set_thread_gid, set_thread_groups, set_thread_uid};
use std::ffi::OsStr;
use std::os::linux::net::SocketAddrExt as _;
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::fs::MetadataExt as _;
use std::os::unix::net::{SocketAddr, UnixDatagram};
use std::path::Path;

/// Tells systemd that the start has succeeded, and that a reload is safe. Without `Type=notify`, it does nothing.
pub fn notify_ready() {
    let Some(socket) = std::env::var_os("NOTIFY_SOCKET") else { return };
    if let Err(error) = send_ready(&socket) {
        tracing::warn!("cannot tell the service manager that this process is ready: {error}");
    }
}

/// `socket` is a path, or `@` and an abstract name.
fn send_ready(socket: &OsStr) -> std::io::Result<()> {
    let address = match socket.as_bytes().strip_prefix(b"@") {
        Some(name) => SocketAddr::from_abstract_name(name)?,
        None => SocketAddr::from_pathname(socket)?,
    };
    UnixDatagram::unbound()?.send_to_addr(b"READY=1\n", &address).map(drop)
}

/// Runs `check` with the permissions of the service, because root can read files that the service cannot. The user of
/// the service is the owner of its directory `state`.
///
/// `check` keeps the caller's permissions if the caller is not root. The same holds if the service evidently has its
/// files at other paths, as in a container, or if systemd has passed credentials that only the caller can read.
pub fn as_service_user<T: Send>(config: &Path, state: &Path, check: impl Fn() -> T + Sync) -> T {
    let Ok(owner) = state.metadata() else { return check() };
    if !geteuid().is_root() || owner.uid() == 0 || std::env::var_os("CREDENTIALS_DIRECTORY").is_some() {
        return check();
    }

    let runtime = tokio::runtime::Handle::current();
    // On Linux, each thread has its own user.
    let in_thread = || {
        let _runtime = runtime.enter();
        set_thread_groups(&possible_groups()).ok()?;
        set_thread_gid(Gid::from_raw(owner.gid())).ok()?;
        set_thread_uid(Uid::from_raw(owner.uid())).ok()?;
        (config.exists() && state.exists()).then(&check)
    };
    let checked = std::thread::scope(|scope| scope.spawn(in_thread).join());
    checked.ok().flatten().unwrap_or_else(|| {
        crate::output::note(&format!("not checked: whether user {} can read the files", owner.uid()));
        check()
    })
}

/// A unit can give its service further groups. So each group counts, except that of root.
fn possible_groups() -> Vec<Gid> {
    let groups = std::fs::read_to_string("/etc/group").unwrap_or_default();
    let ids = groups.lines().filter_map(|line| line.split(':').nth(2)?.parse().ok());
    ids.filter(|id| (1..u32::MAX).contains(id)).map(Gid::from_raw).collect()
}
