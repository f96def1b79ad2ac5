//! The packets on all links, sorted by arrival. If two arrive at the same time, the one that was sent first comes
//! first.

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::time::Instant;

/// A packet with its source, its destination and its arrival time.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Parcel {
    at: Instant,
    sequence: u64,
    pub(crate) from: usize,
    pub(crate) to: usize,
    pub(crate) packet: Vec<u8>,
}

/// The packets on all links. The queue limits of the links also limit their number.
#[derive(Debug, Default)]
pub(crate) struct Parcels {
    heap: BinaryHeap<Reverse<Parcel>>,
    sequence: u64,
}

impl Parcels {
    pub(crate) fn push(&mut self, at: Instant, from: usize, to: usize, packet: Vec<u8>) {
        self.sequence += 1;
        self.heap.push(Reverse(Parcel { at, sequence: self.sequence, from, to, packet }));
    }

    /// When the next packet arrives.
    pub(crate) fn next_at(&self) -> Option<Instant> {
        self.heap.peek().map(|Reverse(parcel)| parcel.at)
    }

    /// The next packet, if it has arrived by `now`.
    pub(crate) fn pop_due(&mut self, now: Instant) -> Option<Parcel> {
        if self.next_at()? > now {
            return None;
        }
        self.heap.pop().map(|Reverse(parcel)| parcel)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;

    #[test]
    fn parcels_come_out_by_time_and_then_in_order() {
        let (mut parcels, now) = (Parcels::default(), Instant::now());
        let later = now + Duration::from_millis(1);
        parcels.push(later, 0, 1, vec![3]);
        parcels.push(now, 0, 1, vec![1]);
        parcels.push(now, 0, 1, vec![2]);
        let mut out = Vec::new();
        while let Some(parcel) = parcels.pop_due(now) {
            out.extend(parcel.packet);
        }
        assert_eq!(out, [1, 2]);
        assert_eq!(parcels.next_at(), Some(later));
    }
}
