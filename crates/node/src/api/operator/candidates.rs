//! Chooses the new holder for a failover by an operator, and explains why the other signers are not chosen.

use crate::api::Shared;
use crate::api::request::invalid;
use crate::placement::View;
use crate::sessions::{KeyHealth, Session};
use interlock_core::{Holder, KeyId, KeyRecord, SignerId};
use interlock_planner::lease::{Facts, Flaw, Memory, Standby, needs_force, plan, rank};
use interlock_proto::v1;
use tonic::Status;

/// The new holder: the requested signer, or else the best standby. With `force`, any connected signer of the
/// key qualifies, unless the holder of an identity lease would be stopped for it.
pub(super) fn choose(
    shared: &Shared,
    request: &v1::FailoverRequest,
    key: KeyId,
    record: &KeyRecord,
    needs_stop: bool,
) -> Result<Holder, Status> {
    let named = request.to.as_deref().map(SignerId::parse).transpose().map_err(invalid)?;
    with_choice(shared, (key, record), request.force, |choice| {
        named.map_or_else(|| choice.best(needs_stop), |signer| choice.named(&signer, needs_stop))
    })
}

/// Why the holder of an identity lease cannot be asked to stop, with the remedy. `None`: it can.
pub(super) fn why_not_stoppable(shared: &Shared, key: KeyId, record: &KeyRecord) -> Option<String> {
    let signer = &record.holder.as_ref()?.signer;
    with_choice(shared, (key, record), false, |Choice { facts, .. }| match facts.holder() {
        _ if facts.can_stop_holder() => None,
        Some(holder) if facts.is_live(holder) => Some(format!(
            "the program of {signer} takes no order to stop: stop its validator, and let it return the lease"
        )),
        _ => Some(format!("{signer} is unreachable, so it cannot confirm a stop")),
    })
}

/// Returns the holder, if it is a connected and reachable process of the requested signer. Then no failover is
/// necessary. With `force`, the lease moves to another process of that signer, if there is one.
pub(super) fn holds_already(
    shared: &Shared,
    request: &v1::FailoverRequest,
    key: KeyId,
    record: &KeyRecord,
) -> Option<Holder> {
    let holder =
        record.holder.as_ref().filter(|holder| Some(holder.signer.as_str()) == request.to.as_deref())?;
    with_choice(shared, (key, record), request.force, |choice| {
        let is_reachable = choice.view.processes(&holder.signer).any(|(process, _)| process == holder);
        let is_forced_on = request.force && choice.connected(&holder.signer).is_some();
        (is_reachable && !is_forced_on).then(|| holder.clone())
    })
}

/// Fails if the chosen process no longer has an open session. An agent must still be ready: if it is dead, a grant
/// would stop the key until that lease expires.
pub(super) fn check_still_there(
    shared: &Shared,
    key: KeyId,
    record: &KeyRecord,
    to: &Holder,
) -> Result<(), Status> {
    with_choice(shared, (key, record), false, |choice| {
        let is_open = choice.view.sessions.get(to).is_some_and(|session| session.closed_at.is_none());
        let (is_there, result) = if choice.facts.has_identity_lease() {
            (
                choice.facts.is_ready(to),
                "the validator of the old holder may have stopped, and then any ready host takes the lease",
            )
        } else {
            (is_open, "the lease did not move")
        };
        if is_there {
            return Ok(());
        }
        let state = choice.signer_state(&to.signer);
        Err(Status::failed_precondition(format!(
            "the new holder became unavailable during the drain: {state}; {result}"
        )))
    })
}

/// What an operator should know about the signer that gets the lease.
pub(super) fn warning(shared: &Shared, key: KeyId, record: &KeyRecord, to: &Holder) -> Option<String> {
    with_choice(shared, (key, record), false, |choice| {
        match choice.ranking().into_iter().find(|standby| standby.process == to)?.flaw? {
            // It is ready, so that failure is over.
            Flaw::Failed(_) => None,
            flaw => Some(format!("{} {flaw}", to.signer)),
        }
    })
}

/// The ranking, and what the planner decides now. `None`: the key has no lease.
pub(super) fn placement(shared: &Shared, key: KeyId, record: &KeyRecord) -> Option<v1::Placement> {
    if record.policy.shared {
        return None;
    }

    with_choice(shared, (key, record), false, |choice| {
        let mut ranking = Vec::new();
        for Standby { process, flaw } in choice.ranking() {
            let signer = process.signer.to_string();
            let text = match flaw {
                Some(flaw) => format!("{signer} {flaw}"),
                None => format!("{signer} is ready"),
            };
            ranking.push(v1::RankedStandby { signer, ready: true, text });
        }

        for signer in record.signers.iter() {
            let holds = matches!(&record.holder, Some(holder) if holder.signer == *signer);
            if !holds && choice.facts.ready_process(signer).is_none() {
                ranking.push(v1::RankedStandby {
                    signer: signer.to_string(),
                    ready: false,
                    text: choice.signer_state(signer),
                });
            }
        }

        let session = record.holder.as_ref().and_then(|holder| choice.view.sessions.get(holder));
        let reporting = session.filter(|_| choice.facts.can_stop_holder());
        let validator_active = reporting.map(|session| session.active_epoch == Some(record.epoch));
        let decision = plan(&choice.facts, &choice.memory).decision.explain(&choice.facts);
        Some(v1::Placement { decision: format!("the lease {decision}"), ranking, validator_active })
    })
}

fn with_choice<T>(
    shared: &Shared,
    (key, record): (KeyId, &KeyRecord),
    force: bool,
    read: impl FnOnce(&Choice<'_>) -> T,
) -> T {
    let memory = shared.findings.memories.lock().get(&key).cloned().unwrap_or_default();
    shared.executor.view(|view| {
        let view = View { watching_since: shared.started_at, ..view };
        read(&Choice { view: &view, facts: view.facts(key, record), memory, key, record, force })
    })
}

struct Choice<'a> {
    view: &'a View<'a>,
    facts: Facts<'a>,
    memory: Memory,
    key: KeyId,
    record: &'a KeyRecord,
    force: bool,
}

impl Choice<'_> {
    fn ranking(&self) -> Vec<Standby<'_>> {
        rank(&self.facts, &self.memory)
    }

    fn accept(&self, standby: &Standby<'_>) -> Result<Holder, Status> {
        if let Some(flaw) = &standby.flaw
            && !self.force
            && needs_force(&self.facts, &self.memory, standby)
        {
            let signer = &standby.process.signer;
            return Err(Status::failed_precondition(format!(
                "{signer} {flaw}; --force moves the lease anyway"
            )));
        }
        Ok(standby.process.clone())
    }

    fn best(&self, needs_stop: bool) -> Result<Holder, Status> {
        if let Some(best) = self.ranking().first() {
            return self.accept(best);
        }

        let connected = || self.record.signers.iter().find_map(|signer| self.connected(signer));
        (self.force && !needs_stop).then(connected).flatten().ok_or_else(|| {
            let states: Vec<_> = self.record.signers.iter().map(|signer| self.signer_state(signer)).collect();
            let (name, states) = (&self.record.name, states.join("; "));
            Status::failed_precondition(format!("no standby is ready for key {name}: {states}"))
        })
    }

    fn named(&self, signer: &SignerId, needs_stop: bool) -> Result<Holder, Status> {
        let refused = |message: String| Err(Status::failed_precondition(message));
        let name = &self.record.name;
        if !self.record.is_registered(signer) {
            let registered = self.record.signers.iter().map(SignerId::as_str).collect::<Vec<_>>().join(", ");
            return refused(format!("signer {signer} is not registered for key {name}, only {registered}"));
        }
        if let Some(standby) = self.ranking().iter().find(|standby| standby.process.signer == *signer) {
            return self.accept(standby);
        }
        match self.connected(signer) {
            Some(_) if needs_stop => refused(self.signer_state(signer)),
            Some(holder) if self.force => Ok(holder),
            None if self.record.holder.as_ref().is_some_and(|holder| holder.signer == *signer) => {
                refused(format!("{signer} holds the lease, but is unreachable (start it)"))
            }
            None => refused(self.signer_state(signer)),
            Some(_) => refused(format!("{}; --force moves the lease anyway", self.signer_state(signer))),
        }
    }

    /// A process of this signer that is connected, serves the key and is not the holder.
    fn connected(&self, signer: &SignerId) -> Option<Holder> {
        let process = self.view.live_process(self.key, signer);
        process.filter(|process| self.record.holder.as_ref() != Some(process))
    }

    /// The state of a signer for this key, for display.
    fn signer_state(&self, signer: &SignerId) -> String {
        let key = &self.record.name;
        let of_signer = || self.view.sessions.iter().filter(|(holder, _)| holder.signer == *signer);
        let open = || of_signer().filter(|(_, session)| session.closed_at.is_none());
        if self.record.holder.as_ref().is_some_and(|holder| open().any(|(process, _)| process == holder)) {
            return format!("{signer} holds the lease");
        }
        if self.view.in_maintenance.contains(signer) {
            return format!("{signer} is in maintenance (end it with --allow)");
        }
        if open().next().is_none() {
            return format!("{signer} is not connected (start it)");
        }
        let serving =
            open().filter_map(|(_, session)| session.keys.get(&self.key).map(|health| (session, health)));
        match serving.max_by_key(|(session, _)| session.heard_at) {
            None => format!("{signer} is connected, but not with this key: check its key file"),
            Some((session, health)) => {
                format!("{signer} is connected with {key}, {}", self.trouble(session, health))
            }
        }
    }

    fn trouble(&self, session: &Session, health: &KeyHealth) -> String {
        if self.view.is_silent(session) {
            let silent = self.view.now.saturating_duration_since(session.heard_at);
            return format!("but was unreachable for {} ms", silent.as_millis());
        }
        if !health.fit && self.facts.has_identity_lease() {
            return "but is not ready: see the log of its agent".to_owned();
        }
        if !health.fit {
            return "but is not healthy: see `interlock status`".to_owned();
        }
        if health.node_gone_since.is_some() {
            return format!("but without its {}", self.record.chain.protocol().asker());
        }
        if health.catching_up_since.is_some() {
            return "but its validator node is catching up with the chain".to_owned();
        }
        let asked = health.asked.map_or_else(|| "nothing yet".to_owned(), |asked| asked.to_string());
        let last = self.record.watermark.cometbft().and_then(|watermark| watermark.last);
        match last {
            Some(last) => format!(
                "but its validator node is behind: it requested {asked}, and {} is approved",
                last.position
            ),
            None => "and healthy".to_owned(),
        }
    }
}
