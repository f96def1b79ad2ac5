//! The language of the scenarios.

use super::chain::{Fault, Life, Place};
use super::{Agents, Event, NAMES, TTL_MS, World};
use crate::process;
use interlock_core::Reason;
use interlock_planner::SlowParts;
use interlock_planner::lease::{Drain, needs_force, plan, rank};

fn index_of(name: &str) -> usize {
    NAMES
        .iter()
        .position(|known| *known == name)
        .unwrap_or_else(|| panic!("{name} is no command and no signer"))
}

impl World {
    /// Another world with the same commands so far.
    pub(crate) fn replayed(&self, seed: u64) -> Self {
        let mut world = Self::new(seed);
        self.transcript.lines().filter(|line| !line.starts_with(' ')).for_each(|line| world.command(line));
        world
    }

    pub(crate) fn command(&mut self, line: &str) {
        self.transcript += &format!("{line}\n");
        match line.split_whitespace().collect::<Vec<_>>()[..] {
            [] | ["#", ..] => {}
            ["blocks", "take", time, "ms"] => self.block_ms = time.parse().unwrap(),
            ["commits", "take", time, "ms"] => self.commit_ms = time.parse().unwrap(),
            ["precommits", "follow", "after", time, "ms"] => self.precommit_ms = time.parse().unwrap(),
            ["run", count, "blocks"] => {
                let before = self.lost;
                (0..count.parse().unwrap()).for_each(|_| self.run_block());
                self.say(&format!("{} lost", self.lost - before));
            }
            ["election"] => {
                self.elected_ms = self.now_ms;
                self.memory.stop_leading();
                self.slow_parts = SlowParts::default();
                self.moving.take_if(|moving| moving.drain.is_some());
            }
            ["agents", conduct] => {
                self.agents = Some(if conduct == "obey" { Agents::Obey } else { Agents::Ignore });
                self.record.policy.lease_ttl_ms = Some(TTL_MS);
            }
            ["no", "waits"] => self.settings.backoff_ms = 0,
            ["pause"] => self.is_paused = true,
            ["resume"] => self.is_paused = false,
            ["primary", name] => self.primary = Some(process(name).signer),
            ["failover", "to", name] => self.failover(Some(name)),
            ["maintenance", "of", name] => {
                self.in_maintenance.push(process(name).signer);
                if self.holder() == name {
                    self.failover(None);
                }
            }
            ["show"] => self.show(),
            [name, ref event @ ..] => self.strike(index_of(name), &event.join(" ")),
        }
    }

    fn strike(&mut self, index: usize, event: &str) {
        let now = self.now();
        let place = &mut self.places[index];
        match event {
            "dies" => place.life = Life::Dead(now),
            "is cut off" if place.life == Life::Up => {
                place.life = Life::CutOff(now);
                self.after(self.settings.heartbeat_timeout_ms, Event::Wake);
            }
            "is cut off" => {}
            "restarts" => {
                place.id.incarnation.0[0] += 1;
                let fault = place.fault;
                *place = Place::new(place.id.clone(), now);
                place.fault = fault;
            }
            "is reachable again" if matches!(place.life, Life::CutOff(_)) => place.life = Life::Up,
            "is reachable again" => {}
            "is not healthy" => place.report.fit = false,
            "loses its node" => {
                (place.report.node_connected, place.fault) = (false, Some(Fault::HungNode));
            }
            "is repaired" => {
                place.fault = None;
                (place.report.fit, place.report.node_connected) = (true, true);
                self.in_maintenance.retain(|signer| *signer != place.id.signer);
                if place.life != Life::Up {
                    self.strike(index, "restarts");
                }
            }
            "has a slow disk" => place.fault = Some(Fault::SlowDisk),
            "has a stalling disk" => place.fault = Some(Fault::StallingDisk),
            "has bad peers" => place.fault = Some(Fault::BadPeers),
            "has a late node" => place.fault = Some(Fault::LateNode),
            "has a lagging node" => place.fault = Some(Fault::LaggingNode),
            "has a hung key store" => place.fault = Some(Fault::HungKeyStore),
            "has a hung node" => place.fault = Some(Fault::HungNode),
            "precommits early" => place.fault = Some(Fault::EarlyPrecommits),
            _ => panic!("unknown event: {event}"),
        }
    }

    fn failover(&mut self, to: Option<&str>) {
        let facts = self.facts();
        let mut standbys = rank(&facts, &self.memory);
        standbys.retain(|standby| to.is_none() || to == Some(standby.process.signer.as_str()));
        let (Some(standby), None) = (standbys.first(), &self.moving) else { return self.say("refused") };
        if needs_force(&facts, &self.memory, standby) {
            return self.say(&format!(
                "refused: {} {}",
                standby.process.signer,
                standby.flaw.as_ref().unwrap()
            ));
        }

        if facts.has_identity_lease() && !facts.can_stop_holder() {
            return self.say("refused: the holder may still run");
        }

        let drain = Drain { limit: facts.drain_limit(), must_finish: facts.has_identity_lease() };
        self.begin_move(standby.process.clone(), Reason::lossy("operator"), Some(drain));
    }

    fn show(&mut self) {
        let facts = self.facts();
        let mut lines = vec![format!("the lease {}", plan(&facts, &self.memory).decision.explain(&facts))];
        for (place, standby) in (1..).zip(rank(&facts, &self.memory)) {
            let state = standby.flaw.map_or("is ready".to_owned(), |flaw| flaw.to_string());
            lines.push(format!("{place}. {} {state}", standby.process.signer));
        }
        lines.iter().for_each(|line| self.say(line));
    }

    pub(crate) fn holder(&self) -> &str {
        self.record.holder.as_ref().unwrap().signer.as_str()
    }

    pub(crate) fn is_moving(&self) -> bool {
        self.moving.is_some()
    }

    pub(crate) fn is_well(&self, name: &str) -> bool {
        let place = &self.places[index_of(name)];
        place.life == Life::Up && place.fault.is_none()
    }

    pub(crate) fn is_good_place(&self, name: &str) -> bool {
        self.is_well(name) && !self.in_maintenance.contains(&process(name).signer)
    }
}
