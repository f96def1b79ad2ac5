//! The load for the signers: chains that advance with the clock, and validators that request all signatures that are
//! due.
//!
//! This module does not know the guard cluster, and does not check the answers.

mod answers;
mod chain;
mod client;
mod clock;
mod cometbft;
mod duties;
mod more_kinds;
mod permits;
mod program;
mod validator;
pub(crate) mod witness;

pub(crate) use answers::{Answer, Answers, Reply};
pub(crate) use chain::{Chain, ChainPlan};
pub(crate) use client::{ClientKey, ValidatorClient};
pub(crate) use clock::{ChainClock, Requests};
pub(crate) use cometbft::CometbftNode;
pub(crate) use duties::{FIRST_EPOCH, GENESIS_VALIDATORS_ROOT, Network, NetworkPlan};
pub(crate) use more_kinds::{BAKER_ADDRESS, Baker, SelfSigningNode};
pub(crate) use permits::{PermitAsker, Permits};
pub(crate) use program::{Pipes, ProgramDriver};
pub(crate) use validator::Validator;
