//! The inputs, effects and states of the machine.
//!
//! Only types: no decisions here.

use crate::moment::Moment;
use crate::timeline::Timeline;
use interlock_core::Epoch;
use serde::{Deserialize, Serialize};
use std::fmt;
use std::time::Duration;

/// What active means.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Mode {
    /// The validator runs only while the lease is held.
    Run,
    /// The validator always runs, with an identity that does not vote. Hooks switch its identity.
    Identity,
}

/// Which process owns the validator's processes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Owner {
    /// The watchdog: the processes are its descendants, and die with it.
    Child,
    /// The service manager.
    Unit,
}

/// Time limits; `None` if there is no such hook.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Limits {
    pub on_gain: Option<Duration>,
    pub on_lose: Option<Duration>,
    pub on_standby: Option<Duration>,
    pub check: Option<Duration>,
    /// Time between SIGTERM and SIGKILL in a normal stop.
    pub stop: Duration,
    /// Limit of the call that gives the lease back.
    pub release: Duration,
    /// Without these limits, a failed check of the holder does not move the lease.
    pub health: Option<HealthLimits>,
}

/// How long the holder keeps the lease without a successful check.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct HealthLimits {
    /// Until the first success under a lease.
    pub start: Duration,
    /// After each success.
    pub unhealthy_after: Duration,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Settings {
    pub mode: Mode,
    pub owner: Owner,
    pub timeline: Timeline,
    pub limits: Limits,
    pub check_every: Duration,
    /// First pause after a failure, and shortest pause after every loss.
    pub pause_min: Duration,
    pub pause_max: Duration,
}

/// A hook: a command from the operator's configuration.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Hook {
    /// Makes the validator active.
    OnGain,
    /// Makes it passive.
    OnLose,
    /// Runs when this host becomes a standby.
    OnStandby,
    /// Checks whether a standby is ready to take the lease, and whether the holder's validator works.
    Check,
}

/// As in the configuration.
impl fmt::Display for Hook {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.serialize(f)
    }
}

/// Why the validator becomes passive, or this host becomes a standby.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Why {
    Started,
    /// No renewal was acknowledged for too long.
    Silence,
    /// The lease is about to expire.
    Deadline,
    /// The guard cluster reports another holder.
    Lost,
    /// The key is frozen, quarantined or retired.
    Inactive,
    GainFailed,
    /// The validator ended without an order, or could not be started.
    Ended,
    /// The watchdog process died or does not answer.
    WatchdogLost,
    /// An operator or the guard cluster asked this host to step down.
    StepDown,
    Stop,
    /// The lease was given back.
    Released,
    /// The validator is active, but the agent did not activate it.
    Unleased,
    /// The holder's check has not succeeded for too long.
    Unhealthy,
}

/// The name of the variant in snake case. Hooks rely on these names.
impl fmt::Display for Why {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.serialize(f)
    }
}

/// The holder, according to a confirmed renewal.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SeenHolder {
    Us,
    Another,
    /// The lease is free.
    Nobody,
}

/// The lease, according to a confirmed renewal.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Seen {
    /// The lease epoch of the newest grant.
    pub epoch: Epoch,
    pub holder: SeenHolder,
    /// The key may sign.
    pub active: bool,
    /// The guard cluster allows the holder to run for the full time to live, counted from when the renewal was sent.
    pub lets_run: bool,
    /// A planned failover waits until the holder has made its validator passive, and has given the lease back.
    pub must_stop: bool,
    /// After this time without a renewal, a signer counts as unreachable and cannot get the lease.
    pub silent_after: Duration,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Input {
    /// Only time has passed.
    Tick,
    /// A renewal was acknowledged. `sent` is the time before its request was sent.
    Renewed {
        call: u64,
        sent: Moment,
        seen: Seen,
    },
    /// A renewal was not acknowledged, for any reason. It does not extend the lease.
    NotRenewed {
        call: u64,
    },
    Acquired {
        call: u64,
        epoch: Epoch,
    },
    /// The lease was not granted, or the outcome is unknown.
    NotAcquired {
        call: u64,
    },
    /// The call that gives the lease back has ended, with any outcome.
    ReleaseEnded {
        call: u64,
    },
    /// A hook has `worked` if it ended with exit code 0 within its limit.
    HookEnded {
        hook: Hook,
        worked: bool,
    },
    Started,
    /// The validator was seen active, but the agent did not activate it.
    Unleased,
    /// No process of the validator is alive any more, without an order.
    Ended,
    /// No process of the validator or the hooks is alive any more, as ordered.
    Gone {
        order: u64,
    },
    /// The watchdog process died or does not answer.
    WatchdogLost,
    /// Give the lease back so that another host can take it, and become a standby.
    StepDown,
    /// Give the lease back, and end the agent.
    Stop,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Effect {
    /// Renew the lease, and report whether this host could take it.
    Renew {
        call: u64,
        fit: bool,
    },
    /// Take the lease, if it still has the epoch that the machine saw.
    Acquire {
        call: u64,
        expected: Epoch,
    },
    /// Give the lease back.
    Release {
        call: u64,
        epoch: Epoch,
        limit: Duration,
    },
    /// The watchdog must kill everything at this time, without a further order.
    RunUntil(Moment),
    /// Start the validator under the lease of this epoch; zero without a lease.
    Start {
        epoch: Epoch,
    },
    /// Run a hook. If another one is running, it is killed first, with all its descendants. `epoch` is zero without a
    /// lease. The hook gets `why` as `INTERLOCK_REASON`.
    RunHook {
        hook: Hook,
        limit: Duration,
        epoch: Epoch,
        why: Why,
    },
    /// Stop everything: kill hooks immediately, and send the validator SIGTERM, then SIGKILL after the limit.
    Terminate {
        order: u64,
        limit: Duration,
    },
    /// Kill everything immediately, and confirm that it is gone.
    Kill {
        order: u64,
    },
    Finish,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Step {
    /// `on_lose` runs.
    Hook,
    /// The validator received the order to end.
    Terminate,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum State {
    /// The validator is passive, and the agent watches the lease.
    Standby,
    /// The agent has asked for the free lease.
    Acquiring,
    /// The agent has the lease, and `on_gain` is running.
    Gaining,
    /// The validator may vote.
    Active,
    /// The validator is being made passive in the normal way. At `until`, it is killed.
    Demoting { step: Step, until: Moment, why: Why },
    /// An order to kill everything was sent. The machine waits for the confirmation.
    Fencing { why: Why },
    /// The lease is being given back. After `until`, it is left to expire.
    Releasing { until: Moment },
    /// The passive validator is being stopped, because the agent ends. At `until`, it is killed.
    Closing { until: Moment, killed: bool },
    /// The agent may exit.
    Finished,
}

impl State {
    pub fn word(self) -> &'static str {
        match self {
            Self::Standby => "stand-by",
            Self::Acquiring => "acquiring",
            Self::Gaining => "gaining",
            Self::Active => "active",
            Self::Demoting { .. } => "demoting",
            Self::Fencing { .. } => "fencing",
            Self::Releasing { .. } => "releasing",
            Self::Closing { .. } => "closing",
            Self::Finished => "finished",
        }
    }
}
