//! The only network device of a host: a TUN device. The router is at its other end.

use std::net::Ipv4Addr;
use std::process::Command;

use crate::process::run_to_end;
use tun_rs::{DeviceBuilder, SyncDevice};

use crate::lab::error::LabError;

/// All hosts are in one network, so no routes are needed.
const PREFIX: u8 = 8;
/// As on most links.
const MTU: u16 = 1_500;

/// Creates the device of host `host`, and enables the host's interfaces. Call it inside the host's namespace. The queue
/// of the device keeps the kernel's default length, because only root outside any user namespace can change it.
pub(crate) fn create(host: &str, address: Ipv4Addr) -> Result<SyncDevice, LabError> {
    let failed = |source| LabError::Device { host: host.to_owned(), source };
    let device = DeviceBuilder::new()
        .name("lab0")
        .ipv4(address, PREFIX, None)
        .mtu(MTU)
        .build_sync()
        .map_err(failed)?;
    device.set_nonblocking(true).map_err(failed)?;
    run_to_end(Command::new("ip").args(["link", "set", "lo", "up"]))
        .map_err(|error| LabError::Loopback { host: host.to_owned(), reason: error.to_string() })?;
    Ok(device)
}
