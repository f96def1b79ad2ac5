//! Carries out moves of leases: the drain, and then the command. The planner and operators both use
//! [`Executor::prepare_grant`].

use crate::config::Failover;
use crate::consensus::cluster::Cluster;
use crate::consensus::proposer::{Proposer, not_proposed};
use crate::placement::drain::{AlreadyMoving, Drains, Moving, given_back};
use crate::placement::lease_checker::LeaseMove;
use crate::placement::outcome::Event;
use crate::placement::{Findings, View};
use crate::sessions::{KEYS_AT_ONCE, Sessions};
use interlock_core::{Command, Holder, KeyId, KeyRecord};
use interlock_planner::lease::Drain;
use interlock_planner::times::TICK;
use interlock_proto::millis;
use interlock_proto::v1::DrainOutcome;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tracing::{info, warn};

/// How a drain ended, and how long it took. `None`: there is no holder, or it cannot be asked.
pub(crate) type Drained = Option<(DrainOutcome, Duration)>;

/// An automatic move does not take place after all.
struct NotMoved;

impl From<AlreadyMoving> for NotMoved {
    fn from(_: AlreadyMoving) -> Self {
        Self
    }
}

pub(crate) struct Executor {
    pub(crate) cluster: Arc<Cluster>,
    pub(crate) sessions: Arc<Sessions>,
    pub(crate) settings: Failover,
    pub(crate) proposer: Proposer,
    pub(crate) findings: Arc<Findings>,
    pub(crate) drains: Arc<Drains>,
}

impl Executor {
    /// Calls `read` with the present facts. Heartbeats wait for it.
    pub(crate) fn view<T>(&self, read: impl FnOnce(View<'_>) -> T) -> T {
        let slow_parts = self.findings.slow_parts.lock().clone();
        self.sessions.read(|sessions| {
            let now = Instant::now();
            let view =
                self.cluster.state.read(|applied| View::new(sessions, &self.settings, &applied.state, now));
            read(View { slow_parts, ..view })
        })
    }

    /// Reserves the key for one planned move, drains its holder, and lets `confirm` check that the move still makes
    /// sense. If it does not, the holder signs on. Keep the reservation until the grant has its result.
    pub(crate) async fn prepare_grant<E: From<AlreadyMoving>>(
        &self,
        (key, record): (KeyId, &KeyRecord),
        by: &str,
        to: &Holder,
        limit: Duration,
        confirm: impl FnOnce(Drained) -> Result<(), E>,
    ) -> Result<(Moving, Drained), E> {
        let moving = self.drains.begin(key, by, to)?;
        let drained = self.drain(&moving, (key, record), limit).await;
        confirm(drained).inspect_err(|_| moving.cancel())?;
        Ok((moving, drained))
    }

    /// Lets the holder finish its height, or stop its validator.
    async fn drain(&self, moving: &Moving, (key, record): (KeyId, &KeyRecord), limit: Duration) -> Drained {
        let holder = record.holder.as_ref()?;
        let started = Instant::now();
        let has_stream = self.view(|view| {
            let session = view.sessions.get(holder).filter(|session| view.is_live(session))?;
            Some(!session.only_renews())
        });

        let gave_back = given_back(&self.cluster.state, key, holder);
        let is_agent = self.view(|view| view.facts(key, record).can_stop_holder());
        let drained = match has_stream {
            _ if is_agent => moving.stop(holder, record.epoch, limit, gave_back).await,
            Some(true) => moving.drain(holder, record.epoch, limit, gave_back).await,
            Some(false) => return None,
            None => DrainOutcome::Gone,
        };
        info!(key = %record.name, %holder, ?drained, ms = millis(started.elapsed()), "holder asked to finish");
        Some((drained, started.elapsed()))
    }

    /// Whether a planned failover waits for this agent to stop its validator.
    pub(crate) fn must_stop(&self, key: KeyId, agent: &Holder) -> bool {
        if !self.drains.is_moving(key) {
            return false;
        }
        let Some(record) = self.record(key) else { return false };
        self.view(|view| self.drains.must_stop(&view.facts(key, &record), agent))
    }

    /// Waits while a planned failover grants a lease that its holder has returned. Otherwise the fastest process
    /// would take the lease, and not the chosen one. This lasts for one commit.
    pub(crate) async fn wait_for_planned_grant(&self, key: KeyId) {
        while self.drains.is_moving(key) && matches!(self.record(key), Some(it) if it.holder.is_none()) {
            tokio::time::sleep(TICK).await;
        }
    }

    fn record(&self, key: KeyId) -> Option<KeyRecord> {
        self.cluster.state.read(|applied| applied.state.key(key).cloned())
    }

    pub(super) async fn drain_and_grant(&self, lease_move: LeaseMove, drain: Drain) -> Event {
        let LeaseMove { key, step, .. } = &lease_move;
        let Some(record) = self.record_if_possible(&lease_move) else { return Event::NotDrained(*key) };
        let confirm = |drained| {
            let has_finished = matches!(drained, Some((DrainOutcome::Finished | DrainOutcome::GaveBack, _)));
            if (drain.must_finish && !has_finished) || self.record_if_possible(&lease_move).is_none() {
                warn!(key = %record.name, to = %step.to, cause = %step.cause, has_finished, "lease not moved");
                return Err(NotMoved);
            }
            Ok(())
        };

        match self.prepare_grant((*key, &record), "automatic failover", &step.to, drain.limit, confirm).await
        {
            Ok(_reservation) => self.grant(vec![lease_move]).await,
            Err(NotMoved) => Event::NotDrained(*key),
        }
    }

    /// `None`: the lease has moved, or the planner no longer wants this move.
    fn record_if_possible(&self, LeaseMove { key, epoch, step, .. }: &LeaseMove) -> Option<KeyRecord> {
        let record = self.record(*key)?;
        let is_possible = self.view(|view| step.is_still_possible(&view.facts(*key, &record)));
        (is_possible && record.epoch == *epoch).then_some(record)
    }

    /// Proposes these moves together.
    pub(super) async fn grant(&self, lease_moves: Vec<LeaseMove>) -> Event {
        let cluster = self.cluster.local.cluster;
        let mut outcomes = Vec::with_capacity(lease_moves.len());
        for some in lease_moves.chunks(KEYS_AT_ONCE) {
            let commands = some.iter().map(|it| Command { cluster, key: it.key, action: it.action() });
            let results = self.proposer.propose_all(commands.collect()).await;
            let all_failed = results.iter().all(Result::is_err);
            outcomes.extend(results);
            if all_failed {
                break;
            }
        }

        outcomes.resize(lease_moves.len(), Err(not_proposed("failover not attempted: earlier ones failed")));
        Event::Moved(lease_moves.into_iter().zip(outcomes).collect())
    }
}
