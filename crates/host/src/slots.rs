//! Limits the open connections of a port. Every port of a signer accepts its connections in this way.

use std::collections::HashMap;
use std::io;
use std::net::{IpAddr, Ipv6Addr};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// Pause after a failed accept.
const ACCEPT_PAUSE: Duration = Duration::from_millis(50);

/// The connections that a port may have open.
#[derive(Debug)]
pub struct Slots {
    free: Arc<Semaphore>,
    /// The log line after a failed accept.
    failure: &'static str,
}

/// One open connection. Dropping it allows another one.
#[derive(Debug)]
pub struct Slot {
    _taken: OwnedSemaphorePermit,
}

impl Slots {
    pub fn new(connections_max: usize, failure: &'static str) -> Self {
        Self { free: Arc::new(Semaphore::new(connections_max)), failure }
    }

    /// Waits for a free slot, and then for a connection. Meanwhile, clients wait in the backlog of the port.
    pub async fn accept<T, F: Future<Output = io::Result<T>>>(&self, accept: impl Fn() -> F) -> (T, Slot) {
        let taken = Arc::clone(&self.free).acquire_owned().await.expect("the semaphore is never closed");
        loop {
            match accept().await {
                Ok(connection) => return (connection, Slot { _taken: taken }),
                Err(error) => tracing::warn!(%error, "{}", self.failure),
            }
            tokio::time::sleep(ACCEPT_PAUSE).await;
        }
    }
}

/// The connections that each address may have open. An IPv6 host can use a whole /64 network, so the network counts.
#[derive(Debug)]
pub struct AddressSlots {
    free: HashMap<IpAddr, Arc<Semaphore>>,
    per_address_max: usize,
}

impl AddressSlots {
    pub fn new(per_address_max: usize) -> Self {
        Self { free: HashMap::new(), per_address_max }
    }

    /// `None`: the address is at its limit.
    pub fn take(&mut self, from: IpAddr) -> Option<Slot> {
        if self.free.len() == self.free.capacity() {
            // Before the table grows, forget the addresses without a slot.
            self.free.retain(|_, free| Arc::strong_count(free) > 1);
        }
        let host = match from.to_canonical() {
            IpAddr::V6(address) => Ipv6Addr::from_bits(address.to_bits() & !u128::from(u64::MAX)).into(),
            address => address,
        };
        let free = self.free.entry(host).or_insert_with(|| Arc::new(Semaphore::new(self.per_address_max)));
        Some(Slot { _taken: Arc::clone(free).try_acquire_owned().ok()? })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_addresses_of_one_host_count_together() {
        for (first, second, is_same_host) in [
            ("2001:db8:0:1::1", "2001:db8:0:1:ffff:ffff:ffff:ffff", true),
            ("2001:db8:0:1::1", "2001:db8::1", false),
            ("192.0.2.1", "::ffff:192.0.2.1", true),
            ("::ffff:192.0.2.1", "::ffff:192.0.2.2", false),
        ] {
            let mut slots = AddressSlots::new(1);
            let _taken = slots.take(first.parse().unwrap()).unwrap();
            assert_eq!(slots.take(second.parse().unwrap()).is_none(), is_same_host, "{first} {second}");
        }
    }

    #[test]
    fn an_address_keeps_its_count_while_many_others_come_and_go() {
        let mut slots = AddressSlots::new(2);
        let address = |number: u32| IpAddr::from(number.to_be_bytes());
        let [first, _second] = [0, 0].map(|number| slots.take(address(number)).unwrap());
        for number in 1..10_000 {
            assert!(slots.take(address(number)).is_some());
            assert!(slots.take(address(0)).is_none());
        }
        assert!(slots.free.len() < 10, "{}", slots.free.len());
        drop(first);
        assert!(slots.take(address(0)).is_some());
    }
}
