//! Changes the members of a running cluster, one committed step at a time. Each step depends only on the present state.
//!
//! `plan` chooses the next step, and `links` decides whether the voters could communicate after it. Both are pure.
//! `change` commits the step. `steady` knows which learners may become voters. `finish` completes unfinished changes.
//! openraft defines what a majority is, and the service checks who may request a change. Invariants: the ID of a former
//! member is never used again. Each step leaves a quorum. After a crash at any step, the operator can repeat the
//! request and reach the goal.

mod change;
mod finish;
mod links;
mod plan;
mod steady;

pub(crate) use change::{behind, commit, reachable, silence, view};
pub(crate) use finish::finish_changes;
pub(crate) use links::{Proposal, Report, is_majority};
pub(crate) use plan::{Goal, Refused, Stage, Step, highest_id, listed, next_step};
pub(crate) use steady::Steady;
