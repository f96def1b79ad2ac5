//! Client of the guard cluster: it finds the leader, has the sessions, and converts approvals into permits.
//!
//! Signers and operators send all their requests through this crate. It separates the three outcomes without an
//! approval (refused, certainly not committed, unknown), and no later code mixes them. Keys and rules do not belong
//! here. Its files say where the guard nodes are, and which keys they have stopped.
//!
//! # Compatibility
//!
//! Each item that this documentation shows with the default features keeps its name and signature in later releases.
//! Hidden items, the feature `fake-guard` and the texts of errors can change.
//!
//! Types of other Interlock crates, such as the gRPC messages, can gain fields and variants. Build them with a
//! constructor or `..Default::default()`, and match them with `..` and `_`.

mod approve;
mod channels;
mod clock;
mod config;
#[cfg(feature = "fake-guard")]
pub mod fake_guard;
mod fleet;
mod follower;
mod guard;
mod guard_sessions;
mod heartbeats;
mod key_health;
mod key_state;
mod leader;
mod lease;
mod member_file;
mod members;
#[doc(hidden)]
pub mod memory;
mod old_cluster;
mod operator;
mod operator_audit;
mod operator_backup;
mod operator_failover;
mod operator_keys;
mod operator_many;
mod operator_webhook;
mod report;
mod reserve;
mod session;
mod shared_keys;
mod together;
mod view;
mod watch_members;
mod witness;

pub use approve::{ApproveOutcome, BatchItem};
pub use channels::{Channels, ChannelsError, GUARD_NODES_MAX};
pub use config::{
    Expiry, GuardEndpoint, LOOK_EVERY, Of, TlsError, TlsFiles, TlsMaterial, Urgency, host_and_port,
    unix_seconds,
};
pub use guard::{GetKeyError, Guard, GuardClient, UnknownCause, get_key};
pub use guard_sessions::GuardSessions;
pub use interlock_core::Refusal;
pub use interlock_permit::{Closed, NoPermit, Reservation, Window};
pub use interlock_permit::{EchoMismatch, Permit};
#[doc(hidden)]
pub use interlock_tls::{CheckIn, KeptFile};
pub use key_health::KeyHealth;
pub use key_state::{KeyState, frozen_reason};
pub use leader::{CallLimits, CallOutcome, LeaderClient, Repeat};
pub use lease::{AcquireOutcome, RenewOutcome, Renewed};
pub use member_file::MemberFile;
pub use old_cluster::RunningNodes;
pub use operator::{Change, KeySelector, NodeReport, OperatorClient, OperatorError};
pub use operator_backup::BackupDownload;
pub use operator_failover::{Events, Moved};
pub use operator_keys::Rules;
pub use operator_many::Changes;
pub use report::{report, report_histories, report_stops, takes_reports};
pub use reserve::{ReleaseOutcome, ReserveOutcome};
pub use session::{SessionIdentity, SessionSettings, Sessions, Trial};
#[doc(hidden)]
pub use shared_keys::{KeyPresence, SharedKeyView, SharedKeys};
pub use view::{DrainOrder, KeyView};
