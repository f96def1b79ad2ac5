//! Functions for code inside a simulation, which runs as a task of a turmoil host.
//!
//! There are no threads and no real sockets, and only the simulated clock advances. So a seed always gives the same
//! run.

mod mailbox;
mod net;
mod work;

use std::cell::{Cell, RefCell};
use std::time::Duration;
use tokio::runtime::{Handle, Id};

/// The replacements of the crate's items. Outside a simulated host, each calls the real one.
pub(crate) mod items {
    pub use super::mailbox::{Mailbox, Sender, mailbox};
    pub use super::net::{Listener, Stream, closes_unconfirmed};
    pub use super::work::{
        Hangup, Worker, blocking, disk_takes_time, processors, random_bytes, rest, yield_to_others,
    };
}

thread_local! {
    static DISK_TIME: Cell<Duration> = const { Cell::new(Duration::from_millis(1)) };
    static SLOW_DISKS: RefCell<(Vec<Id>, Duration)> = RefCell::default();
    static REPEATS_RANDOM_BYTES: Cell<bool> = const { Cell::new(false) };
}

/// Whether the caller runs on a simulated host.
pub fn is_inside() -> bool {
    turmoil::in_simulation()
}

/// Sets how long a worker needs for its waiting jobs, on all simulated hosts.
pub fn set_disk_time(time: Duration) {
    DISK_TIME.set(time);
}

/// Adds this time to the disks of some hosts, instead of the last call. Each host is named by its runtime.
pub fn set_slow_disks(hosts: Vec<Id>, delay: Duration) {
    SLOW_DISKS.set((hosts, delay));
}

/// From now on, [`crate::random_bytes`] always gives the same bytes, on all simulated hosts.
pub fn repeat_random_bytes() {
    REPEATS_RANDOM_BYTES.set(true);
}

fn repeats_random_bytes() -> bool {
    REPEATS_RANDOM_BYTES.get()
}

async fn work_takes_time() {
    let host = Handle::current().id();
    let delay = SLOW_DISKS.with_borrow(|(hosts, delay)| hosts.contains(&host).then_some(*delay));
    tokio::time::sleep(DISK_TIME.get() + delay.unwrap_or_default()).await;
}

/// Time until a caller learns that its connection was refused.
const REFUSAL_TIME: Duration = Duration::from_millis(1);

async fn refusal_takes_time() {
    tokio::time::sleep(REFUSAL_TIME).await;
}
