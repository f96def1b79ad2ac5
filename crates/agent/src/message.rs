//! The messages between agent and watchdog: one JSON value per line, over two pipes.
//!
//! Both processes run the same program, so the format has no version. Invariant: orders are carried out in the order in
//! which they were sent. So a deadline applies before anything that is started after it.

use crate::machine::{Hook, Why};
use crate::moment::Moment;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::path::PathBuf;

/// Which processes belong to the validator.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Target {
    /// Descendants of the watchdog. `command` has program and arguments. The program must stay in the foreground.
    Child { command: Vec<String>, directory: Option<PathBuf> },
    /// The processes of a unit of the service manager.
    Unit(UnitTarget),
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct UnitTarget {
    /// The program that controls the service manager.
    pub(crate) systemctl: PathBuf,
    pub(crate) unit: String,
    /// Whether the unit starts passive. Then it may run without a lease and without an agent. Otherwise, it must not.
    pub(crate) comes_up_passive: bool,
    /// A file that exists only while the watchdog starts the unit. The unit can make it a condition of each start.
    pub(crate) start_permit: Option<PathBuf>,
}

/// The first message to the watchdog.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Plan {
    pub(crate) target: Target,
    /// Program and arguments of each hook.
    pub(crate) hooks: BTreeMap<Hook, Vec<String>>,
    /// Name of the key, for hooks.
    pub(crate) key: String,
    /// Name of the signer, for hooks.
    pub(crate) signer: String,
    /// The ID of the cluster that grants the lease, for hooks.
    pub(crate) cluster: String,
}

/// From the agent.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Order {
    /// Always the first order.
    Plan(Plan),
    /// Kill everything at this time.
    Until(Moment),
    Start {
        epoch: u64,
    },
    /// Run a hook, in place of a running one.
    Hook {
        hook: Hook,
        limit_ms: u64,
        epoch: u64,
        why: Why,
    },
    /// Send SIGTERM, and SIGKILL after the limit.
    Terminate {
        order: u64,
        limit_ms: u64,
    },
    Kill {
        order: u64,
    },
}

/// From the watchdog.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Report {
    /// The deadline that the watchdog now uses.
    Holds(Moment),
    Started,
    /// The validator is active, but the agent did not activate it.
    Unleased,
    /// A hook ended. It has worked only if all its descendants are gone.
    Hook {
        hook: Hook,
        worked: bool,
        how: String,
    },
    /// No process is alive any more, without an order.
    Ended {
        how: String,
    },
    /// No process is alive any more, as ordered.
    Gone {
        order: u64,
    },
}

pub(crate) fn line(message: &impl Serialize) -> Vec<u8> {
    let mut line = serde_json::to_vec(message).expect("messages are plain data");
    line.push(b'\n');
    line
}

/// Splits received bytes into lines.
#[derive(Debug, Default)]
pub(crate) struct Lines {
    rest: Vec<u8>,
}

impl Lines {
    /// Adds bytes, and returns the orders that are now complete. An invalid order is an error, which ends the
    /// connection.
    pub(crate) fn take(&mut self, bytes: &[u8]) -> Result<Vec<Order>, serde_json::Error> {
        self.rest.extend_from_slice(bytes);
        let mut messages = Vec::new();
        while let Some(end) = self.rest.iter().position(|byte| *byte == b'\n') {
            let line: Vec<u8> = self.rest.drain(..=end).collect();
            messages.push(serde_json::from_slice(&line)?);
        }
        Ok(messages)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn messages_survive_any_cut() {
        let orders = [Order::Until(Moment::NEVER), Order::Kill { order: 3 }, Order::Start { epoch: 2 }];
        let bytes: Vec<u8> = orders.iter().flat_map(line).collect();
        for cut in 0..bytes.len() {
            let mut lines = Lines::default();
            let mut found: Vec<Order> = lines.take(&bytes[..cut]).unwrap();
            found.extend(lines.take(&bytes[cut..]).unwrap());
            assert_eq!(found, orders);
        }
        assert!(Lines::default().take(b"{}\n").is_err());
    }
}
