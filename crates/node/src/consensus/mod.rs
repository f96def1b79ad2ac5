//! Keeps one log and one state on all guard nodes. It knows no request of a signer or an operator.
//!
//! `raft` talks to the peers, and `proposer` appends commands. `cluster` and `leadership` say what this node knows.
//! `membership` changes the members, `divergence` compares their states, and `trail` keeps the event trail.

pub(crate) mod cluster;
pub(crate) mod divergence;
pub(crate) mod leadership;
pub(crate) mod membership;
pub(crate) mod proposer;
pub(crate) mod raft;
pub(crate) mod trail;
