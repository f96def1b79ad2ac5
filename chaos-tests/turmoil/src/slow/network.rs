//! Sites that are 40 ms apart, with the fault of a case. The links are held, and each message passes when it is due.

use super::case::{Case, Part};
use crate::world::World;
use interlock_disk::sim::SplitMix;
use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use turmoil::{Protocol, Segment};

const ONE_WAY_MS: u64 = 20;
/// A process without a processor runs for this long between two pauses.
const RUNS_MS: u64 = 20;
const HEADER_BYTES: u64 = 52;
/// Linux sends a lost segment again after the round trip and 200 ms.
const RETRANSMIT_MS: u64 = 2 * ONE_WAY_MS + 200;
/// Or earlier: when a later segment is acknowledged, and a quarter of a round trip has passed.
const FAST_RETRANSMIT_MS: u64 = 2 * ONE_WAY_MS + ONE_WAY_MS / 2;

#[derive(Debug, Clone, Copy)]
struct Host {
    /// `None`: a chain. It has a validator node beside each signer.
    site: Option<u64>,
    is_slow: bool,
}

#[derive(Debug, Clone, Copy)]
struct InFlight {
    connection: (SocketAddr, SocketAddr),
    due_ms: u64,
    is_lost: bool,
}

pub(super) struct Network {
    part: Part,
    hosts: BTreeMap<IpAddr, Host>,
    /// Of each held link, in its own order.
    in_flight: BTreeMap<(IpAddr, IpAddr), Vec<InFlight>>,
    uplink_free_us: u64,
    random: SplitMix,
}

impl Network {
    pub(super) fn hold(world: &World<'_>, case: Case) -> Self {
        let guards = (1..).zip(&world.guards).map(|(site, it)| (&it.name, Some(site), case.strikes(site).0));
        // Those of the shared keys come last, at the sites 1 and 2.
        let signers = (1..=3).cycle().zip(&world.signers).map(|(site, it)| {
            (&it.name, Some(site), case.strikes(site).1 && (case.part.is_of_site() || !it.is_of_validators()))
        });
        let chains = world.chains.iter().map(|it| (&it.name, None, false));
        let host = |(name, site, is_slow): (&String, _, _)| {
            (world.sim.lookup(name.as_str()), Host { site, is_slow })
        };
        let hosts: BTreeMap<IpAddr, Host> = guards.chain(signers).chain(chains).map(host).collect();

        let mut in_flight = BTreeMap::new();
        for (a, one) in &hosts {
            for (b, other) in hosts.range(a..).skip(1) {
                let is_local_fault = matches!(case.part, Part::Processor | Part::ValidatorNode);
                if are_distant(*one, *other) || (is_local_fault && (one.is_slow || other.is_slow)) {
                    world.sim.hold(*a, *b);
                    in_flight.insert((*a, *b), Vec::new());
                }
            }
        }
        Self { part: case.part, hosts, in_flight, uplink_free_us: 0, random: SplitMix::new(world.plan.seed) }
    }

    /// Call it after each step, with the present delay of the slow part.
    pub(super) fn deliver(&mut self, world: &World<'_>, delay_ms: u64) {
        let now_ms = world.now_ms();
        let sent_ms = now_ms - world.plan.tick_ms;
        world.sim.links(|links| {
            for link in links {
                let ends = link.pair();
                let Some(known) = self.in_flight.get_mut(&ends).map(std::mem::take) else { continue };
                let (mut known, mut left) = (known.into_iter(), Vec::new());
                for sent in link {
                    let message = known.next().unwrap_or_else(|| {
                        let due_ms = self.arrival_ms(sent.pair(), sent.protocol(), sent_ms, delay_ms);
                        let message = InFlight { connection: sent.pair(), due_ms, is_lost: false };
                        if self.part == Part::Loss && delay_ms > 0 {
                            self.lose(message, &mut left)
                        } else {
                            message
                        }
                    });
                    if message.due_ms <= now_ms { sent.deliver() } else { left.push(message) }
                }
                self.in_flight.insert(ends, left);
            }
        });
    }

    fn arrival_ms(
        &mut self,
        (from, to): (SocketAddr, SocketAddr),
        message: &Protocol,
        sent_ms: u64,
        delay_ms: u64,
    ) -> u64 {
        let (from, to) = (self.hosts[&from.ip()], self.hosts[&to.ip()]);
        let way_ms = if are_distant(from, to) { ONE_WAY_MS } else { 0 };
        let usual_ms = sent_ms + way_ms;
        let next_run = |host: Host, ms: u64| match ms % (delay_ms + RUNS_MS) {
            RUNS_MS.. if host.is_slow => ms.next_multiple_of(delay_ms + RUNS_MS),
            _ => ms,
        };
        match self.part {
            Part::Link if from.is_slow || to.is_slow => usual_ms + delay_ms / 2,
            Part::Uplink if from.is_slow => usual_ms + delay_ms,
            Part::Downlink if to.is_slow => usual_ms + delay_ms,
            Part::ValidatorNode if from.site.is_none() => usual_ms + delay_ms,
            Part::Processor => next_run(to, next_run(from, sent_ms) + way_ms),
            Part::Loss => usual_ms + self.random.below(delay_ms + 1),
            Part::Bandwidth if from.is_slow => {
                let bytes =
                    if let Protocol::Tcp(Segment::Data(_, bytes)) = message { bytes.len() } else { 0 };
                let takes_us = (bytes as u64 + HEADER_BYTES) * delay_ms * 1_000 / 16_384;
                self.uplink_free_us = self.uplink_free_us.max(sent_ms * 1_000) + takes_us;
                self.uplink_free_us / 1_000 + way_ms
            }
            _ => usual_ms,
        }
    }

    /// Loses one copy of twenty. A message that arrives reveals the earlier losses of its connection.
    fn lose(&mut self, message: InFlight, earlier: &mut [InFlight]) -> InFlight {
        let copies = (0..5).take_while(|_| self.random.one_in(20)).count();
        let revealed = |it: &&mut InFlight| copies == 0 && it.is_lost && it.connection == message.connection;
        for lost in earlier.iter_mut().filter(revealed) {
            lost.is_lost = self.random.one_in(20);
            if !lost.is_lost {
                lost.due_ms = lost.due_ms.min(message.due_ms + FAST_RETRANSMIT_MS);
            }
        }
        InFlight {
            due_ms: message.due_ms + RETRANSMIT_MS * ((1 << copies) - 1),
            is_lost: copies > 0,
            ..message
        }
    }
}

fn are_distant(one: Host, other: Host) -> bool {
    one.site.zip(other.site).is_some_and(|(one, other)| one != other)
}
