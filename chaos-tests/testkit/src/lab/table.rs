//! All links of a network, with their settings and the number of delivered and lost packets. It can change at any time.

use std::net::Ipv4Addr;
use std::time::{Duration, Instant};

use crate::lab::line::{Fate, Line, LineSettings};

/// How many packets were delivered or lost so far.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Counts {
    pub delivered: u64,
    /// Of the delivered packets, with their IP headers.
    pub bytes: u64,
    /// Lost by chance.
    pub lost: u64,
    /// Lost because the link was cut, before or after they entered it.
    pub cut: u64,
    /// Lost because the queue was full, or because the host did not accept more.
    pub overflow: u64,
    /// Packets with an unknown destination, or not IPv4.
    pub stray: u64,
}

/// The links between `addresses.len()` hosts. Each direction is separate.
#[derive(Debug)]
pub(crate) struct Table {
    addresses: Vec<Ipv4Addr>,
    lines: Vec<Line>,
    /// The router's own delay for each packet. It is subtracted from each configured delay.
    pub(crate) early: Duration,
    pub(crate) counts: Counts,
}

impl Table {
    pub(crate) fn new(addresses: Vec<Ipv4Addr>, seed: u64) -> Self {
        let count = u64::try_from(addresses.len() * addresses.len()).unwrap_or(u64::MAX);
        let lines = (0..count).map(|index| Line::new(seed.wrapping_add(index))).collect();
        Self { addresses, lines, early: Duration::ZERO, counts: Counts::default() }
    }

    pub(crate) fn line(&mut self, from: usize, to: usize) -> &mut Line {
        let hosts = self.addresses.len();
        &mut self.lines[from * hosts + to]
    }

    /// Changes the settings of one direction. A cut link stays cut.
    pub(crate) fn shape(&mut self, from: usize, to: usize, settings: LineSettings) {
        self.line(from, to).shape(settings);
    }

    /// Processes a packet from host `from`. Returns its destination and its arrival times; `None` if it is lost.
    pub(crate) fn admit(
        &mut self,
        from: usize,
        packet: &[u8],
        now: Instant,
    ) -> Option<(usize, Instant, bool)> {
        let to =
            destination(packet).and_then(|address| self.addresses.iter().position(|known| *known == address));
        let Some(to) = to else {
            self.counts.stray += 1;
            return None;
        };
        let early = self.early;
        match self.line(from, to).admit(now, packet.len(), early) {
            Fate::Arrives { at, again } => return Some((to, at, again)),
            Fate::Cut => self.counts.cut += 1,
            Fate::Lost => self.counts.lost += 1,
            Fate::Overflow => self.counts.overflow += 1,
        }
        None
    }

    /// A packet has reached the end of its link. Returns false if the link was cut meanwhile.
    pub(crate) fn arrives(&mut self, from: usize, to: usize, length: usize) -> bool {
        let line = self.line(from, to);
        line.left(length);
        let is_cut = line.is_cut();
        self.counts.cut += u64::from(is_cut);
        !is_cut
    }
}

/// The destination of an IPv4 packet.
fn destination(packet: &[u8]) -> Option<Ipv4Addr> {
    const HEADER_BYTES: usize = 20;
    if packet.len() < HEADER_BYTES || packet[0] >> 4 != 4 {
        return None;
    }
    let octets: [u8; 4] = packet[16..20].try_into().ok()?;
    Some(Ipv4Addr::from(octets))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn packet(to: Ipv4Addr) -> Vec<u8> {
        let mut packet = vec![0; 40];
        packet[0] = 0x45;
        packet[16..20].copy_from_slice(&to.octets());
        packet
    }

    #[test]
    fn packets_go_where_they_are_addressed_and_strays_are_counted() {
        let hosts = [Ipv4Addr::new(10, 1, 1, 1), Ipv4Addr::new(10, 1, 2, 1)];
        let (mut table, now) = (Table::new(hosts.to_vec(), 1), Instant::now());
        table.shape(0, 1, LineSettings::delay(Duration::from_millis(3)));
        assert_eq!(table.admit(0, &packet(hosts[1]), now), Some((1, now + Duration::from_millis(3), false)));
        assert_eq!(table.admit(1, &packet(hosts[0]), now), Some((0, now, false)));
        assert_eq!(table.admit(0, &packet(Ipv4Addr::BROADCAST), now), None);
        assert_eq!(table.admit(0, &[0x60; 40], now), None);
        assert_eq!(table.admit(0, &[0x45], now), None);
        assert_eq!(table.counts.stray, 3);
    }

    #[test]
    fn what_is_under_way_when_the_line_is_cut_is_lost_too() {
        let hosts = [Ipv4Addr::new(10, 1, 1, 1), Ipv4Addr::new(10, 1, 2, 1)];
        let (mut table, now) = (Table::new(hosts.to_vec(), 1), Instant::now());
        assert!(table.admit(0, &packet(hosts[1]), now).is_some());
        table.line(0, 1).set_cut(true);
        assert!(!table.arrives(0, 1, 40));
        assert_eq!(table.counts.cut, 1);
    }
}
