//! What admission control has seen, for health and metrics.

use interlock_core::SignerId;
use interlock_core::events::UsedCertificate;
use interlock_host::Mutex;
use interlock_proto::Identity;
use interlock_telemetry::metrics::Counter;
use std::collections::BTreeMap;
use std::net::IpAddr;

/// Counts rejected connections and requests, by reason.
#[derive(Debug, Default)]
pub(crate) struct AdmissionCounts {
    pub(crate) connections: Counter,
    pub(crate) handshakes: Counter,
    pub(crate) rate: Counter,
    pub(crate) at_once: Counter,
    pub(crate) memory: Counter,
    pub(crate) role: Counter,
    /// The certificate with which each caller has last connected.
    pub(crate) certificates: Mutex<BTreeMap<Identity, UsedCertificate>>,
    /// From where each signer has last connected.
    pub(crate) signer_hosts: Mutex<BTreeMap<SignerId, IpAddr>>,
}
