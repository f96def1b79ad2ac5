//! Limits for the callers of a node: connections, requests, memory.

use crate::config::ConfigError;
use interlock_proto::Role;
use serde::Deserialize;

/// The largest message of a client. The memory of each caller must have room for one.
pub(crate) const CLIENT_MESSAGE_BYTES_MAX: usize = 8 * 1024 * 1024;

/// `[limits]`: they apply to the port for clients, and to the connections of the port for peers. A caller is the owner
/// of a certificate. All its connections to this node count together.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Limits {
    /// Open connections of all callers on one port.
    pub connections_max: usize,
    pub connections_per_caller_max: usize,
    /// Connections from all addresses that have not finished their handshake.
    pub handshakes_max: usize,
    /// Connections from one address that have not finished their handshake.
    pub handshakes_per_address_max: usize,
    /// Time limit for the handshake, and then for the first bytes. If either takes longer, the connection is closed.
    pub handshake_timeout_ms: u64,
    /// Requests of one signer per second. After a pause, twice as many may arrive at once.
    pub signer_requests_per_s: u32,
    /// Requests of one operator or viewer per second, with the same burst.
    pub operator_requests_per_s: u32,
    pub signer_requests_max: usize,
    pub operator_requests_max: usize,
    /// Open requests of one caller whose answers can be large: lists of keys, audit trail, backups.
    pub large_requests_per_caller_max: usize,
    /// Open streams of one caller: sessions, events.
    pub streams_per_caller_max: usize,
    /// Bytes of all requests of one caller that are not answered yet.
    pub request_bytes_per_caller_max: usize,
    /// Bytes of all requests of all callers that are not answered yet.
    pub request_bytes_max: usize,
    /// A request without an answer after this time is ended. Its outcome is unknown.
    pub request_timeout_ms: u64,
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            connections_max: 512,
            connections_per_caller_max: 64,
            handshakes_max: 256,
            handshakes_per_address_max: 64,
            handshake_timeout_ms: 5_000,
            signer_requests_per_s: 50_000,
            operator_requests_per_s: 5_000,
            signer_requests_max: 8_192,
            operator_requests_max: 1_024,
            large_requests_per_caller_max: 16,
            streams_per_caller_max: 128,
            request_bytes_per_caller_max: 32 * 1024 * 1024,
            request_bytes_max: 128 * 1024 * 1024,
            request_timeout_ms: 60_000,
        }
    }
}

impl Limits {
    /// Requests per second and open requests of a caller with this role. `None`: its certificate names no valid owner.
    pub(crate) fn of_role(&self, role: Option<Role>) -> (u32, usize) {
        match role {
            Some(Role::Signer) => (self.signer_requests_per_s, self.signer_requests_max),
            Some(Role::Node | Role::Operator | Role::Viewer | Role::Backup) | None => {
                (self.operator_requests_per_s, self.operator_requests_max)
            }
        }
    }

    pub(super) fn check(&self) -> Result<(), ConfigError> {
        let count = |value: usize| u64::try_from(value).unwrap_or(u64::MAX);
        let message = count(CLIENT_MESSAGE_BYTES_MAX);
        let bytes = [self.request_bytes_per_caller_max, self.request_bytes_max].map(count);
        let fields = [
            ("connections_max", count(self.connections_max), 8, 65_536),
            ("connections_per_caller_max", count(self.connections_per_caller_max), 2, 65_536),
            ("handshakes_max", count(self.handshakes_max), 8, 65_536),
            ("handshakes_per_address_max", count(self.handshakes_per_address_max), 2, 65_536),
            ("handshake_timeout_ms", self.handshake_timeout_ms, 500, 60_000),
            ("signer_requests_per_s", u64::from(self.signer_requests_per_s), 10, 10_000_000),
            ("operator_requests_per_s", u64::from(self.operator_requests_per_s), 10, 10_000_000),
            ("signer_requests_max", count(self.signer_requests_max), 1, 1_000_000),
            ("operator_requests_max", count(self.operator_requests_max), 1, 1_000_000),
            ("large_requests_per_caller_max", count(self.large_requests_per_caller_max), 1, 10_000),
            ("streams_per_caller_max", count(self.streams_per_caller_max), 1, 10_000),
            // A caller's memory must have room for one message, and the memory of all callers for that of one caller.
            ("request_bytes_per_caller_max", bytes[0], message + 1024, 1 << 34),
            ("request_bytes_max", bytes[1], bytes[0], 1 << 36),
            ("request_timeout_ms", self.request_timeout_ms, 5_000, 3_600_000),
        ];
        for (field, found, min, max) in fields {
            if !(min..=max).contains(&found) {
                return Err(ConfigError::Limit { field, found, min, max });
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_limit_has_its_bounds() {
        Limits::default().check().unwrap();
        let refused = |change: fn(&mut Limits)| {
            let mut limits = Limits::default();
            change(&mut limits);
            match limits.check().unwrap_err() {
                ConfigError::Limit { field, .. } => field,
                other => panic!("{other}"),
            }
        };
        assert_eq!(refused(|limits| limits.connections_max = 7), "connections_max");
        assert_eq!(refused(|limits| limits.signer_requests_per_s = 0), "signer_requests_per_s");
        assert_eq!(refused(|limits| limits.handshake_timeout_ms = 60_001), "handshake_timeout_ms");
        // A caller's memory must have room for one message, and the memory of all callers for that of one caller.
        let small = |limits: &mut Limits| limits.request_bytes_per_caller_max = CLIENT_MESSAGE_BYTES_MAX;
        assert_eq!(refused(small), "request_bytes_per_caller_max");
        assert_eq!(refused(|limits| limits.request_bytes_max = 1024 * 1024), "request_bytes_max");
    }
}
