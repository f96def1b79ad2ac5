//! What a process needs from its host besides files: threads for blocking work, listeners and connections, the signal
//! to read its files again, and credentials from systemd.
//!
//! With this crate, the same code of node, client and signer runs on real and on simulated hosts
//! (`chaos-tests/turmoil`). Only this crate distinguishes the two. It does not decide anything else. Without the
//! feature `simulation`, every function is a single call of the system or of tokio. Release binaries are built without
//! that feature.

mod blocking;
pub mod credentials;
mod hangup;
mod mailbox;
mod mutex;
mod net;
mod random;
#[cfg(feature = "simulation")]
pub mod simulation;
mod slots;
mod worker;

pub use blocking::{blocking, try_blocking};
pub use hangup::Hangup;
pub use mailbox::{Mailbox, Sender, Silence, mailbox};
pub use mutex::Mutex;
pub use net::{Listener, Stream, closes_unconfirmed, listen};
pub use random::random_bytes;
pub use slots::{AddressSlots, Slot, Slots};
pub use worker::{Worker, disk_takes_time, processors, rest, yield_to_others};
