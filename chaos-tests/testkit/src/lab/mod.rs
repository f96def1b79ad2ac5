//! A network of hosts on one machine. Each host is a network namespace with one TUN device. One thread of this process
//! forwards the packets between them, with delay, loss, duplication, reordering, rate limits and cuts.
//!
//! Invariant: nothing continues after this process has ended. The
//! namespaces have no names: only file descriptors of this process and the processes inside keep them alive. Those
//! processes are started with [`crate::process`], which ends them with their parent.

mod able;
mod device;
mod error;
mod hosts;
mod line;
mod loopback;
mod measure;
mod namespace;
mod parcels;
mod random;
mod router;
mod table;

pub use able::{Standing, only_this_test, stand_in_own_user_namespace, standing, test_in_lab};
pub use error::LabError;
pub use hosts::{Host, HostPlan, Lab};
pub use line::LineSettings;
pub use loopback::with_only_loopback;
pub use measure::Rtt;
pub use table::Counts;
