//! Free loopback ports for processes that are restarted on the same address.
//!
//! Linux uses ports from 32768 up for outgoing connections. So a free port in that range could be taken while its owner
//! is being restarted. These functions only use lower ports.

use std::net::{TcpListener, UdpSocket};
use std::ops::Range;
use std::sync::{Mutex, PoisonError};

const FIRST_PORT: u16 = 12_000;
const LAST_PORT: u16 = 30_999;
/// A process reserves this many ports at a time, so that no other test process returns one of them.
const BLOCK_PORTS: u16 = 20;
const BLOCKS: u16 = (LAST_PORT - FIRST_PORT + 1) / BLOCK_PORTS;

static RESERVED: Mutex<Reserved> = Mutex::new(Reserved { locks: Vec::new(), unused: 0..0 });

struct Reserved {
    /// A UDP socket on the first port of each block. The kernel releases it however the process ends.
    locks: Vec<UdpSocket>,
    unused: Range<u16>,
}

#[derive(Debug, thiserror::Error)]
#[error("no free loopback port between {FIRST_PORT} and {LAST_PORT}; end what listens there")]
pub struct NoFreePort;

/// A free loopback port that neither this process nor another running one has returned before.
pub fn free_port() -> Result<u16, NoFreePort> {
    RESERVED.lock().unwrap_or_else(PoisonError::into_inner).free_port()
}

impl Reserved {
    fn free_port(&mut self) -> Result<u16, NoFreePort> {
        loop {
            if let Some(port) = self.unused.find(|port| TcpListener::bind(("127.0.0.1", *port)).is_ok()) {
                return Ok(port);
            }
            self.reserve_block()?;
        }
    }

    fn reserve_block(&mut self) -> Result<(), NoFreePort> {
        // Each process begins elsewhere, because clients of an ended test may still call its ports.
        let start = (std::process::id() % u32::from(BLOCKS)) as u16;
        for block in (start..BLOCKS).chain(0..start) {
            let first = FIRST_PORT + block * BLOCK_PORTS;
            if let Ok(lock) = UdpSocket::bind(("127.0.0.1", first)) {
                self.locks.push(lock);
                self.unused = first..first + BLOCK_PORTS;
                return Ok(());
            }
        }
        Err(NoFreePort)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ports_are_distinct_and_outside_the_range_of_outgoing_connections() {
        let ports: std::collections::BTreeSet<u16> = (0..50).map(|_| free_port().unwrap()).collect();
        assert_eq!(ports.len(), 50);
        assert!(ports.iter().all(|port| (12_000..31_000).contains(port)));
    }

    /// Both begin at the same block, like two processes whose IDs happen to.
    #[test]
    fn two_processes_never_get_the_same_port() {
        let mut processes = [(); 2].map(|()| Reserved { locks: Vec::new(), unused: 0..0 });
        let ports = (0..100).map(|turn| processes[turn % 2].free_port().unwrap());
        assert_eq!(ports.collect::<std::collections::BTreeSet<u16>>().len(), 100);
    }

    #[test]
    fn a_taken_port_is_passed_over() {
        let taken = free_port().unwrap();
        let _held = TcpListener::bind(("127.0.0.1", taken)).unwrap();
        assert!((0..20).all(|_| free_port().unwrap() != taken));
    }
}
