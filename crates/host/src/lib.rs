//! What a process needs from its host besides files: threads for blocking work, listeners and connections, the signal
//! to read its files again, and credentials from systemd.
//!
//! With this crate, the same code of node, client and signer runs on real and on simulated hosts
//! (`chaos-tests/turmoil`). With the feature `simulation`, the module of that name replaces these items. Release
//! binaries are built without it.

#![cfg_attr(
    feature = "simulation",
    allow(unreachable_pub, reason = "without the feature, they are exported")
)]

mod blocking;
pub mod credentials;
mod hangup;
mod mailbox;
mod mutex;
mod names;
mod net;
mod random;
#[cfg(feature = "simulation")]
pub mod simulation;
mod slots;
mod stopwatch;
mod worker;

pub use blocking::try_blocking;
pub use mailbox::Silence;
pub use mutex::Mutex;
pub use names::wait_for_any_address;
pub use net::listen;
#[cfg(feature = "simulation")]
pub use simulation::items::*;
pub use slots::{AddressSlots, Slot, Slots};
pub use stopwatch::Stopwatch;
#[cfg(not(feature = "simulation"))]
pub use {
    blocking::blocking,
    hangup::Hangup,
    mailbox::{Mailbox, Sender, mailbox},
    net::{Listener, Stream, closes_unconfirmed},
    random::random_bytes,
    worker::{Worker, disk_takes_time, processors, rest, yield_to_others},
};

/// The name that this machine gives itself.
pub fn host_name() -> String {
    rustix::system::uname().nodename().to_string_lossy().into_owned()
}
