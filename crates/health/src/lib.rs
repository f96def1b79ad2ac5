//! The only code that decides what is healthy. It is pure, with time as data.
//!
//! Guard nodes, signers and commands gather facts and get [`Problem`]s back. `status`, `doctor`, the status page,
//! metrics, the webhook and the probes only select and print them. [`incident`] decides what a person is told.
//!
//! A part is healthy if work went through it recently. If there was no work, it is idle. No result of this crate
//! decides what may be signed. Only [`allowed_wait`] and [`times`] have an effect on leases.
//!
//! | Facts about | Gathered by | Judged by |
//! |---|---|---|
//! | a key and its signers | each guard node | [`KeyHistory::assess`] |
//! | the guard nodes | each guard node | [`assess_cluster`] |
//! | one process | that process | [`assess_node`], [`assess_signer`], [`node_probe`], [`signer_probe`] |
//! | the answers to a command | the command | [`assess_answers`] |

mod answers;
mod assessment;
mod causes;
mod chain;
mod check_ins;
mod cluster;
mod expiry;
pub mod incident;
mod key;
mod kind;
mod new_key;
mod order;
mod probe;
mod problem;
mod process;
mod report;
mod rhythm;
mod shares;
mod signers;
mod slow;
pub mod stop;
pub mod times;
pub mod uptime;
mod visibility;

pub use answers::{AnswerFacts, Confirmation, NodeAnswer, assess_answers};
pub use assessment::{Assessment, FirstSeen, LISTED_MAX};
pub use causes::link_causes;
pub use chain::{ChainFacts, CopyResponse, Downtime, OwnKeyFile, WatchedNode};
pub use check_ins::{Receivers, assess_receivers, assess_start, sender_of};
pub use cluster::{ClusterFacts, ClusterHealth, MemberFacts, assess_cluster, assess_rules};
pub use expiry::{SpaceTrend, assess_upkeep, rough_time, urgency};
pub use interlock_core::witness::Standing;
pub use key::{Activity, Heights, KeyFacts, KeyHealth, KeyHistory, Signature, Viewpoint};
pub use kind::{Kind, Source};
pub use new_key::{INSTALLATION_TIME, is_new_key};
pub use order::sort_name;
pub use probe::{
    Check, Found, KeyCounts, SignerProbeFacts, node_probe, render, signer_probe, web3signer_probe,
};
pub use problem::{Problem, Severity, Subject};
pub use process::{BEHIND_ENTRIES_MAX, Certificate, NodeFacts, ProcessFacts, assess_node, assess_signer};
pub use report::{
    COSIGNERS_MAX, Fault, ForkReport, KeyReport, REPORT_KEYS_MAX, RefusalCause, Refusals, SeenCopy,
    ShareAnswer, Shares, SignerReport, Unreadable, one_line,
};
pub use rhythm::LOOK_EVERY;
pub use signers::{Link, SignerFacts};
pub use slow::{Part, STALLS_KEPT, STALLS_MIN, SlowPart, allowed_wait, stall_after};
pub use visibility::KeyVisibility;
