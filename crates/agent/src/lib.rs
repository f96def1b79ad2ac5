//! The agent for identity leases. It is for chains that sign inside their own node, so that no signer can ask before
//! each signature.
//!
//! There is one agent for each host and key. It holds the key's lease or waits for it, and keeps the validator on this
//! host active only while it holds the lease. An identity lease has a time limit, so this crate measures time, unlike
//! the rest of the system. [`machine`] decides, and `control` carries out the decisions on its own thread.
//! [`run_watchdog`] is a second process. It enforces the deadline, and is the parent of everything that could make the
//! validator active. The agent starts its own program again as `agent watchdog` and `agent guard-child`, so a program
//! with this crate must support both commands. This crate has no keys and no approval rules.
//!
//! One process with a timer is not enough: while it is paused, the validator would run longer than the lease.

mod agent;
mod calls;
mod config;
mod control;
mod fence;
mod guard_child;
mod link;
mod lock;
pub mod machine;
mod memory;
mod message;
mod moment;
mod processes;
mod timeline;
mod verify;
mod watchdog;

pub use agent::{Agent, AgentError, check_restart, check_start};
pub use config::{AgentConfig, ConfigError, HookConfig, HooksConfig, ProcessConfig, UnitConfig};
pub use control::ControlError;
pub use fence::{FenceConfig, FencedUnit, fence, fence_recorded};
pub use guard_child::{GuardChildError, guard_child};
pub use lock::LockError;
pub use moment::Moment;
pub use timeline::{LeaseConfig, Timeline, TimelineError};
pub use verify::verify_hooks;
pub use watchdog::{UnitError, WatchdogError, run_watchdog};
