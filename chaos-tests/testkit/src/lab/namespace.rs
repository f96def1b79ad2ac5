//! Network namespaces without a name. A thread of this process creates them, a file descriptor keeps them alive, and
//! threads enter them.
//!
//! A process that is started by a thread inside a namespace is also inside. So nothing else is needed to run it on a
//! host.

use std::fs::File;
use std::io;
use std::os::fd::{AsFd, OwnedFd};

use nix::sched::{CloneFlags, unshare};
use rustix::thread::{LinkNameSpaceType, move_into_link_name_space};

/// A network namespace. It exists until this value is dropped and no process is inside.
#[derive(Debug)]
pub(crate) struct Namespace(OwnedFd);

impl Namespace {
    /// Creates a namespace. It has only a disabled loopback interface.
    pub(crate) fn create() -> io::Result<Self> {
        // On a separate thread, because a thread cannot leave a namespace.
        on_own_thread(|| {
            unshare(CloneFlags::CLONE_NEWNET).map_err(io::Error::from)?;
            let here = File::open("/proc/thread-self/ns/net")?;
            Ok(Self(here.into()))
        })?
    }

    /// Moves the calling thread into the namespace permanently. Its later threads and processes are inside too.
    pub(crate) fn enter(&self) -> io::Result<()> {
        Ok(move_into_link_name_space(self.0.as_fd(), Some(LinkNameSpaceType::Network))?)
    }

    /// Runs `work` inside the namespace, and waits for it.
    pub(crate) fn within<T: Send>(&self, work: impl FnOnce() -> T + Send) -> io::Result<T> {
        on_own_thread(|| {
            self.enter()?;
            Ok(work())
        })?
    }
}

fn on_own_thread<T: Send>(work: impl FnOnce() -> T + Send) -> io::Result<T> {
    std::thread::scope(|scope| {
        let thread = std::thread::Builder::new().spawn_scoped(scope, work)?;
        thread.join().map_err(|_| io::Error::other("the work inside the namespace panicked"))
    })
}
