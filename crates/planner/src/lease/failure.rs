//! Finds out whether a holder has failed. Each signal has its own setting and its own cause.

use super::{Cause, Facts, Memory, Process};
use std::time::{Duration, Instant};

#[derive(Debug, Clone, Copy)]
pub(super) struct Failure {
    pub(super) cause: Cause,
    pub(super) since: Instant,
}

pub(super) struct Signals {
    now: Instant,
    /// The first signal that has lasted long enough.
    pub(super) failure: Option<Failure>,
    /// When the next one will have.
    pub(super) again_at: Option<Instant>,
}

impl Signals {
    pub(super) fn of(facts: &Facts<'_>, memory: &Memory) -> Self {
        let mut signals = Self { now: facts.now, failure: None, again_at: None };
        if facts.record.policy.shared {
            signals.check_shared(facts);
        } else if let Some(holder) = facts.holder() {
            signals.check_holder(facts, memory, holder);
        } else if facts.record.holder.is_some() {
            // The holder may still be connecting to this node, so it gets the time of an unreachable one.
            signals.add(Cause::SessionClosed, facts.watching_since, facts.settings.heartbeat_timeout());
        } else {
            signals.add(Cause::NoHolder, facts.watching_since, Duration::ZERO);
        }
        signals
    }

    fn check_holder(&mut self, facts: &Facts<'_>, memory: &Memory, holder: &Process<'_>) {
        let settings = facts.settings;
        if let Some(closed_at) = holder.closed_at {
            self.add(Cause::SessionClosed, closed_at, Duration::from_millis(settings.session_grace_ms));
            return;
        }
        if !facts.is_live(holder) {
            let heard = holder.heard_at.max(facts.watching_since);
            self.add(Cause::HeartbeatsMissed, heard, settings.heartbeat_timeout());
        }

        // The process is alive, but maybe only for other keys.
        let Some(health) = holder.health else {
            if let Some(since) = memory.unreported_since {
                self.add(Cause::Unfit, since.max(facts.watching_since), settings.heartbeat_timeout());
            }
            return;
        };

        if !health.fit && settings.unfit {
            self.add(Cause::Unfit, holder.heard_at, Duration::ZERO);
        }
        self.add_unless_off(Cause::NodeGone, health.node_gone_since, settings.node_grace_ms);
        self.add_unless_off(Cause::CatchingUp, health.catching_up_since, settings.catching_up_grace_ms);

        // A drained holder has a reason to sign nothing.
        if let Some(unsigned) = &memory.unsigned
            && settings.stalled_ms > 0
            && health.drained_epoch != Some(facts.record.epoch)
        {
            let since = unsigned.stalled_since(facts, holder, health);
            self.add(Cause::Stalled, since, unsigned.patience(facts, health, since));
        }
    }

    /// A shared key fails only if none of its signers can sign.
    fn check_shared(&mut self, facts: &Facts<'_>) {
        // Before the first approval, its signers may not have been started yet.
        if facts.record.unused.is_some() || facts.any_can_sign() {
            return;
        }

        let mut since = facts.watching_since;
        for process in facts.processes.iter().filter(|process| process.health.is_some()) {
            if facts.is_live(process) {
                since = facts.watching_since;
                break;
            }
            since = since.max(process.closed_at.unwrap_or(process.heard_at));
        }
        self.add(Cause::NoSigner, since, facts.settings.heartbeat_timeout());
    }

    fn add_unless_off(&mut self, cause: Cause, since: Option<Instant>, patience_ms: u64) {
        if let Some(since) = since
            && patience_ms > 0
        {
            self.add(cause, since, Duration::from_millis(patience_ms));
        }
    }

    fn add(&mut self, cause: Cause, since: Instant, patience: Duration) {
        if self.failure.is_some() {
            return;
        }

        let due = since + patience;
        if due <= self.now {
            self.failure = Some(Failure { cause, since });
        } else {
            self.again_at = Some(self.again_at.unwrap_or(due).min(due));
        }
    }
}
