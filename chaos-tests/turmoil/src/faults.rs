//! What breaks, and when it is mended: drawn from the seed as the world goes on, and always to an end.

use crate::hosts::operator::Order;
use crate::plan::{chain_host, client_host, guard_name, key_name, signer_name};
use crate::trace;
use crate::world::World;
use interlock_disk::Operation;
use interlock_disk::sim::{Fault as DiskFault, FaultKind};
use std::time::Duration;

/// Shortest and longest time between two faults, ms.
const EVERY_MS: (u64, u64) = (250, 1_300);
/// Shortest and longest time that something stays broken, ms.
const BROKEN_MS: (u64, u64) = (200, 3_500);
/// Changing operations after which the power may fail.
const OPERATIONS_MAX: u64 = 40;
/// More operations than any disk of a seed does.
const NEVER: u64 = u64::MAX / 2;
/// Latency of a slow network, ms.
const SLOW_MS: u64 = 150;

/// What mends a fault.
#[derive(Debug, Clone)]
pub(crate) enum Mend {
    StartGuard(usize),
    StartSigner(usize),
    /// Its power has failed. What was volatile is lost, by this seed.
    PowerSigner(usize, u64),
    Repair(String, String),
    RepairOneway(String, String),
    Release(String, String),
    LoseNothing(String, String),
    Latency,
    DiskTime,
    Unfreeze(usize),
}

impl World<'_> {
    /// Begins a fault when it is time for one.
    pub(crate) fn break_something(&mut self) {
        if self.now_ms() < self.next_fault_ms {
            return;
        }
        self.next_fault_ms = self.now_ms() + self.between(EVERY_MS);
        self.faults += 1;
        match self.random.below(if self.plan.loses { 23 } else { 21 }) {
            0..=2 => self.crash_a_guard(),
            3 => self.fail_the_power_inside(),
            4 => self.fill_or_fail_a_disk(),
            5..=6 => self.crash_a_signer(),
            7..=8 => self.partition(),
            9 => self.partition_one_way(),
            10 => self.hold(),
            11 => self.slow_down(),
            12..=14 => self.order_a_failover(),
            15 => self.order_a_transfer(),
            16 => self.order_a_freeze(),
            17 => self.order_members(),
            18 => self.cut_all_power(),
            19 | 20 => self.stand_still(),
            _ => self.lose_messages(),
        }
        let (key, signer) = (self.pick(self.plan.keys), self.pick(self.plan.signers));
        self.chains[key].tempt(signer);
    }

    /// Mends what is due.
    pub(crate) fn mend_what_is_due(&mut self) {
        let now_ms = self.now_ms();
        let (due, later) = std::mem::take(&mut self.mends).into_iter().partition(|(at, _)| *at <= now_ms);
        self.mends = later;
        let due: Vec<(u64, Mend)> = due;
        due.into_iter().for_each(|(_, mend)| self.mend(mend));
    }

    /// Mends everything: from here on nothing is broken.
    pub(crate) fn mend_all(&mut self) {
        let all = std::mem::take(&mut self.mends);
        all.into_iter().for_each(|(_, mend)| self.mend(mend));
        for index in 0..self.guards.len() {
            self.guards[index].disk.clear_faults();
            // Replaces a power cut that is still to come.
            self.guards[index].disk.cut_after(NEVER);
            self.start_guard(index);
        }
        for index in 0..self.signers.len() {
            // A watermark that could not be written stays unusable for the life of its process.
            self.signers[index].disk.clear_faults();
            self.stop_signer(index, None);
            self.start_signer(index);
        }
        for key in self.plan.key_names().take(self.plan.exercised()) {
            self.operator.order(Order::Unfreeze { key });
        }
    }

    fn mend(&mut self, mend: Mend) {
        trace::note(format_args!("mended: {mend:?}"));
        match mend {
            Mend::StartGuard(index) => {
                self.guards[index].disk.clear_faults();
                self.start_guard(index);
            }
            Mend::StartSigner(index) => {
                self.signers[index].disk.clear_faults();
                self.start_signer(index);
            }
            Mend::PowerSigner(index, seed) => {
                self.stop_signer(index, Some(seed));
                self.start_signer(index);
            }
            Mend::Repair(a, b) => self.sim.repair(a.as_str(), b.as_str()),
            Mend::RepairOneway(a, b) => self.sim.repair_oneway(a.as_str(), b.as_str()),
            Mend::Release(a, b) => self.sim.release(a.as_str(), b.as_str()),
            Mend::LoseNothing(a, b) => self.lose_nothing(&a, &b),
            Mend::Latency => {
                self.sim.set_max_message_latency(Duration::from_millis(self.plan.latency_ms.1));
            }
            Mend::DiskTime => {
                interlock_host::simulation::set_disk_time(Duration::from_micros(self.plan.disk_us));
            }
            Mend::Unfreeze(key) => self.operator.order(Order::Unfreeze { key: key_name(key) }),
        }
    }

    pub(crate) fn broken_until(&mut self) -> u64 {
        self.now_ms() + self.between(BROKEN_MS)
    }

    fn crash_a_guard(&mut self) {
        let index = self.pick(self.guards.len());
        let power = self.random.one_in(2).then(|| self.random.next_u64());
        trace::note(format_args!("crash of {}, power cut {power:?}", self.guards[index].name));
        self.stop_guard(index, power);
        let at = self.broken_until();
        self.mends.push((at, Mend::StartGuard(index)));
    }

    /// The power fails inside some operation to come: the world then takes the host down.
    fn fail_the_power_inside(&mut self) {
        if self.plan.validators > 0 && self.random.one_in(2) {
            return self.fail_the_power_of_a_signer();
        }
        let (index, after) = (self.pick(self.guards.len()), 1 + self.random.below(OPERATIONS_MAX));
        trace::note(format_args!("power of {} fails in operation {after} from now", self.guards[index].name));
        self.guards[index].disk.cut_after(after);
    }

    /// One with the journal of the validators, of which a write has several parts.
    fn fail_the_power_of_a_signer(&mut self) {
        let index = self.plan.signers + self.pick(self.plan.clients());
        let (after, at) = (1 + self.random.below(OPERATIONS_MAX), self.broken_until());
        trace::note(format_args!(
            "power of {} fails in operation {after} from now",
            self.signers[index].name
        ));
        self.signers[index].disk.cut_after(after);
        let seed = self.random.next_u64();
        self.mends.push((at, Mend::PowerSigner(index, seed)));
    }

    fn fill_or_fail_a_disk(&mut self) {
        let kind = [FaultKind::Full, FaultKind::Short, FaultKind::Io][self.pick(3)];
        let operation = if self.random.one_in(2) { Operation::Write } else { Operation::SyncData };
        let fault = DiskFault::from_now(operation, "", kind);
        let of_signer = self.random.one_in(3);
        let index = self.pick(if of_signer { self.signers.len() } else { self.guards.len() });
        let at = self.broken_until();
        if of_signer {
            trace::note(format_args!("disk of {}: {operation} fails, {kind:?}", self.signers[index].name));
            self.signers[index].disk.inject(fault);
            // Found unfit, and started anew when its disk is good.
            self.stop_signer_later(index, at);
        } else {
            // The node stops by itself, and the world starts it again when its disk is good.
            trace::note(format_args!("disk of {}: {operation} fails, {kind:?}", self.guards[index].name));
            self.guards[index].disk.inject(fault);
        }
    }

    fn crash_a_signer(&mut self) {
        let index = self.pick(self.signers.len());
        let power = self.random.one_in(2).then(|| self.random.next_u64());
        trace::note(format_args!("crash of {}, power cut {power:?}", self.signers[index].name));
        self.stop_signer(index, power);
        let at = self.broken_until();
        self.mends.push((at, Mend::StartSigner(index)));
    }

    /// A guard node and another one, or a signer, or a signer and who asks it, or two signers of a split key.
    fn pair(&mut self) -> (String, String) {
        let guard = guard_name(1 + self.random.below(self.plan.guards));
        match self.random.below(5) {
            0 if self.plan.validators > 0 && self.random.one_in(2) => {
                let client = self.pick(self.plan.clients());
                (client_host(client), self.plan.signer_of_client(client))
            }
            0 => {
                let (key, signer) = (self.pick(self.plan.keys), self.pick(self.plan.signers));
                (chain_host(key), signer_name(signer))
            }
            1 if self.plan.threshold.is_some() => {
                let (one, step) = (self.pick(self.plan.signers), 1 + self.pick(self.plan.signers - 1));
                (signer_name(one), signer_name((one + step) % self.plan.signers))
            }
            1 | 2 => (guard, signer_name(self.pick(self.signers.len()))),
            _ => {
                let other = guard_name(1 + self.random.below(self.plan.guards));
                if other == guard { (guard, "operator".to_owned()) } else { (guard, other) }
            }
        }
    }

    /// One link, or all links of one guard node.
    pub(crate) fn links(&mut self) -> Vec<(String, String)> {
        if self.random.one_in(2) {
            return vec![self.pair()];
        }
        let cut = guard_name(1 + self.random.below(self.plan.guards));
        let names = self.guards.iter().map(|guard| &guard.name);
        let names = names.chain(self.signers.iter().map(|signer| &signer.name));
        names.filter(|name| **name != cut).map(|name| (cut.clone(), name.clone())).collect()
    }

    fn partition(&mut self) {
        let (links, at) = (self.links(), self.broken_until());
        for (a, b) in links.into_iter().filter(|link| self.is_whole(link)).collect::<Vec<_>>() {
            trace::note(format_args!("partition of {a} and {b}"));
            self.sim.partition(a.as_str(), b.as_str());
            self.mends.push((at, Mend::Repair(a, b)));
        }
    }

    fn partition_one_way(&mut self) {
        let (links, at) = (self.links(), self.broken_until());
        let turned = self.random.one_in(2);
        for (a, b) in links.into_iter().filter(|link| self.is_whole(link)).collect::<Vec<_>>() {
            let (from, to) = if turned { (b, a) } else { (a, b) };
            trace::note(format_args!("nothing passes from {from} to {to}"));
            self.sim.partition_oneway(from.as_str(), to.as_str());
            self.mends.push((at, Mend::RepairOneway(from, to)));
        }
    }

    /// Messages wait, and all come at once: as from a host that stood still.
    fn hold(&mut self) {
        let (links, at) = (self.links(), self.broken_until());
        for (a, b) in links.into_iter().filter(|link| self.is_whole(link)).collect::<Vec<_>>() {
            trace::note(format_args!("messages between {a} and {b} wait"));
            self.sim.hold(a.as_str(), b.as_str());
            self.mends.push((at, Mend::Release(a, b)));
        }
    }

    /// A host stands still: its clock has jumped when it goes on, and what was under way arrives afterwards.
    fn stand_still(&mut self) {
        let at = self.broken_until();
        let still = Duration::from_millis(at - self.now_ms());
        let index = self.pick(self.guards.len() + self.signers.len());
        let (name, clock) = match self.guards.get(index) {
            Some(guard) => (guard.name.clone(), &guard.clock),
            None => {
                let signer = &self.signers[index - self.guards.len()];
                (signer.name.clone(), &signer.clock)
            }
        };
        trace::note(format_args!("{name} stands still for {still:?}"));
        clock.jump(still);
        let guards = self.guards.iter().map(|guard| &guard.name);
        let chains = self.chains.iter().map(|chain| &chain.name);
        let chains = chains.chain(self.clients.iter().map(|client| &client.name));
        let names = guards.chain(self.signers.iter().map(|signer| &signer.name)).chain(chains);
        let links = names.filter(|other| **other != name).map(|other| (name.clone(), other.clone()));
        for (a, b) in links.filter(|link| self.is_whole(link)).collect::<Vec<_>>() {
            self.sim.hold(a.as_str(), b.as_str());
            self.mends.push((at, Mend::Release(a, b)));
        }
    }

    /// The simulated network does not take two faults of one link.
    pub(crate) fn is_whole(&self, link: &(String, String)) -> bool {
        let (a, b) = link;
        !self.mends.iter().any(|(_, mend)| match mend {
            Mend::Repair(x, y) | Mend::RepairOneway(x, y) | Mend::Release(x, y) | Mend::LoseNothing(x, y) => {
                (x == a && y == b) || (x == b && y == a)
            }
            _ => false,
        })
    }

    fn slow_down(&mut self) {
        let at = self.broken_until();
        if self.random.one_in(2) {
            trace::note(format_args!("the network is slow"));
            self.sim.set_max_message_latency(Duration::from_millis(SLOW_MS));
            self.mends.push((at, Mend::Latency));
        } else {
            trace::note(format_args!("the disks are slow"));
            interlock_host::simulation::set_disk_time(Duration::from_millis(40));
            self.mends.push((at, Mend::DiskTime));
        }
    }

    fn order(&mut self, order: Order) {
        trace::note(format_args!("ordered: {order:?}"));
        self.operator.order(order);
    }

    fn order_a_failover(&mut self) {
        let key = key_name(self.pick(self.plan.keys));
        let to = (!self.random.one_in(3)).then(|| signer_name(self.pick(self.plan.signers)));
        let force = self.random.one_in(2);
        self.order(Order::Failover { key: key.clone(), to, force });
        if self.random.one_in(4) {
            // Somebody else orders the same key to another signer at the same time.
            let to = Some(signer_name(self.pick(self.plan.signers)));
            self.order(Order::Failover { key, to, force: true });
        }
    }

    fn order_a_transfer(&mut self) {
        let to = self.random.one_in(2).then(|| 1 + self.random.below(self.plan.guards));
        self.order(Order::TransferLeader { to });
    }

    fn order_a_freeze(&mut self) {
        let (key, at) = (self.pick(self.plan.exercised()), self.broken_until());
        self.order(Order::Freeze { key: key_name(key) });
        self.mends.push((at, Mend::Unfreeze(key)));
    }

    fn order_members(&mut self) {
        let joiner = self.plan.guards + 1;
        if !self.plan.joiner || self.joined {
            return self.order_a_transfer();
        }
        self.joined = true;
        self.order(Order::AddNode { id: joiner });
        if self.random.one_in(2) {
            let id = 1 + self.random.below(self.plan.guards);
            self.order(Order::RemoveNode { id });
        }
    }

    /// All nodes at once lose what was not synced.
    fn cut_all_power(&mut self) {
        trace::note(format_args!("power cut of all guard nodes"));
        let at = self.broken_until();
        for index in 0..self.guards.len() {
            let power = Some(self.random.next_u64());
            self.stop_guard(index, power);
            self.mends.push((at, Mend::StartGuard(index)));
        }
    }
}
