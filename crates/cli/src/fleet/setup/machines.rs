//! Machines with a guard node and a signer each: one directory for all files of a machine.

use crate::fleet::setup::args::{GuardArg, SignerArg};

/// The guard node of a machine. The IDs follow the order of the machines.
pub(super) fn guards(machines: &[SignerArg]) -> Vec<GuardArg> {
    let guard =
        |(id, on): (u64, &SignerArg)| GuardArg { id, host: on.host().into(), region: on.region.clone() };
    (1..).zip(machines).map(guard).collect()
}

/// Name of the directory with all files of a machine.
pub(super) fn directory(machine: &SignerArg) -> String {
    format!("machine-{}", machine.name)
}
