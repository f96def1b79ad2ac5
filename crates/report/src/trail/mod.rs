//! Reads, verifies and exports the two trails: the audit trail of one node, and the event trail of the cluster.

pub(crate) mod events;
pub(crate) mod export;
pub(crate) mod export_file;
pub(crate) mod source;
pub(crate) mod verify;
