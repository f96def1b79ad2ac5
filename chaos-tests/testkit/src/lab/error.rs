//! Errors when a network is created or changed.

use std::io;

/// Why a network could not be created, changed or measured.
#[derive(Debug, thiserror::Error)]
pub enum LabError {
    /// This process may not create network namespaces.
    #[error(
        "this process may not make a network namespace ({0}): run it as root, or where user namespaces are allowed \
         (sysctl kernel.unprivileged_userns_clone, user.max_user_namespaces, AppArmor)"
    )]
    Namespace(io::Error),
    /// The device for packets cannot be opened or configured.
    #[error(
        "no TUN device in the namespace of host {host} ({source}): this needs /dev/net/tun, readable and writable for \
         this user (mode 0666 on most systems), and the kernel's tun module"
    )]
    Device { host: String, source: io::Error },
    /// The loopback interface of a host could not be enabled.
    #[error("`ip link set lo up` on host {host} failed: {reason}; is iproute2 installed?")]
    Loopback { host: String, reason: String },
    /// The thread that forwards packets could not be started or controlled.
    #[error("the router: {0}")]
    Router(io::Error),
    /// A thread could not move into a host.
    #[error("cannot enter host {host}: {source}")]
    Enter { host: String, source: io::Error },
    #[error("the network has no host {0}")]
    NoSuchHost(String),
    #[error("the network has no region {0}")]
    NoSuchRegion(String),
    /// There are too many hosts.
    #[error("{found} hosts in {what}: {max} is the most")]
    TooMany {
        what: &'static str,
        /// The requested number.
        found: usize,
        max: usize,
    },
    /// Two hosts have the same name.
    #[error("two hosts are called {0}")]
    HostTwice(String),
    /// A probability is out of range.
    #[error("{name} is {found}: a probability lies between 0 and 1")]
    Probability { name: &'static str, found: f64 },
    /// A rate of zero would be a cut link. Use a cut instead.
    #[error("a rate of 0 bits per second: cut the line instead")]
    NoRate,
    /// A round trip could not be measured.
    #[error("cannot measure the round trip from {from} to {to}: {source}")]
    Measure {
        /// The host that asks.
        from: String,
        /// The host that answers.
        to: String,
        source: io::Error,
    },
}
