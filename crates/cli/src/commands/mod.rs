//! The arguments and the output of each command that changes no other machine.

pub(crate) mod agent;
pub(crate) mod announce;
pub(crate) mod audit;
pub(crate) mod automation;
pub(crate) mod backup;
pub mod bench_args;
pub mod chaos_args;
pub(crate) mod cluster;
pub(crate) mod config_check;
pub(crate) mod demo;
pub(crate) mod doctor;
pub(crate) mod drill;
pub(crate) mod events;
pub(crate) mod explain;
pub(crate) mod failover;
pub(crate) mod key;
pub(crate) mod key_file;
pub(crate) mod node;
pub(crate) mod pki;
pub(crate) mod plan;
pub(crate) mod restore;
pub(crate) mod status;
