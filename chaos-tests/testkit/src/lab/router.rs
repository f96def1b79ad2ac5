//! The thread that forwards packets. It reads every device, keeps each packet until its arrival time, and writes it to
//! its destination.
//!
//! There is one thread without a timer wheel. It sleeps in `ppoll` until a new packet arrives or a packet is due. The
//! kernel's high-resolution timers make this accurate to about ten microseconds.

use std::io;
use std::num::NonZeroU64;
use std::os::fd::{AsFd, OwnedFd};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread::JoinHandle;
use std::time::Instant;

use rustix::event::{EventfdFlags, PollFd, PollFlags, Timespec, eventfd, poll};
use tun_rs::SyncDevice;

use crate::lab::parcels::Parcels;
use crate::lab::table::Table;

/// Larger than any packet from a device with our MTU.
const BUFFER_BYTES: usize = 4_096;
/// Most packets that are read from one device before the others.
const BATCH: usize = 64;
/// The highest priority, if this user may set it, because a late router adds delay.
const NICE: i32 = -20;

/// The running router. Dropping it ends the thread. Packets on the links are lost.
#[derive(Debug)]
pub(crate) struct Router {
    stop: OwnedFd,
    thread: Option<JoinHandle<()>>,
}

impl Router {
    /// Starts it on the devices of all hosts, in the order of the table.
    pub(crate) fn start(devices: Vec<SyncDevice>, table: Arc<Mutex<Table>>) -> io::Result<Self> {
        let stop = eventfd(0, EventfdFlags::CLOEXEC)?;
        let stopped = stop.try_clone()?;
        let carrier = Carrier { devices, table, parcels: Parcels::default(), stopped };
        let thread =
            std::thread::Builder::new().name("lab-router".to_owned()).spawn(move || carrier.run())?;
        Ok(Self { stop, thread: Some(thread) })
    }
}

impl Drop for Router {
    fn drop(&mut self) {
        // An event counter at zero always accepts a one.
        let _written = rustix::io::write(&self.stop, &1_u64.to_ne_bytes());
        if let Some(thread) = self.thread.take() {
            // If the thread panicked, it has already printed the panic.
            let _ended = thread.join();
        }
    }
}

struct Carrier {
    devices: Vec<SyncDevice>,
    table: Arc<Mutex<Table>>,
    parcels: Parcels,
    stopped: OwnedFd,
}

impl Carrier {
    fn run(mut self) {
        // Both calls only make the delays more accurate. If the system refuses them, the measured round trips show it.
        let _slack = rustix::thread::set_current_timer_slack(NonZeroU64::new(1));
        let _urgency = rustix::process::setpriority_process(None, NICE);
        let mut buffer = vec![0; BUFFER_BYTES];
        loop {
            let Some(readable) = self.wait() else { return };
            for from in readable {
                self.take(from, &mut buffer);
            }
            self.deliver();
        }
    }

    /// Waits for new packets or until the next one is due. Returns the hosts with new packets; `None` when the router
    /// must end.
    fn wait(&self) -> Option<Vec<usize>> {
        let left = self.parcels.next_at().map(|at| at.saturating_duration_since(Instant::now()));
        // If the time does not fit into the type, the next check is simply earlier.
        let timeout =
            left.map(|left| Timespec::try_from(left).unwrap_or(Timespec { tv_sec: 60, tv_nsec: 0 }));
        let mut polled: Vec<PollFd<'_>> = self
            .devices
            .iter()
            .map(|device| PollFd::from_borrowed_fd(device.as_fd(), PollFlags::IN))
            .collect();
        polled.push(PollFd::new(&self.stopped, PollFlags::IN));
        match poll(&mut polled, timeout.as_ref()) {
            Ok(_) | Err(rustix::io::Errno::INTR) => {}
            // This cannot happen with our own descriptors. Continuing would cause a loop without pauses.
            Err(_) => return None,
        }
        if !polled.pop()?.revents().is_empty() {
            return None;
        }
        let has_packets = |polled: &PollFd<'_>| polled.revents().contains(PollFlags::IN);
        Some(
            polled
                .iter()
                .enumerate()
                .filter(|(_, polled)| has_packets(polled))
                .map(|(host, _)| host)
                .collect(),
        )
    }

    fn table(&self) -> std::sync::MutexGuard<'_, Table> {
        self.table.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Reads packets from one host.
    fn take(&mut self, from: usize, buffer: &mut [u8]) {
        for _ in 0..BATCH {
            // There are no more packets, or the device is gone with its namespace.
            let Ok(length) = self.devices[from].recv(buffer) else { return };
            let packet = &buffer[..length];
            let admitted = self.table().admit(from, packet, Instant::now());
            if let Some((to, at, again)) = admitted {
                for _ in 0..=usize::from(again) {
                    self.parcels.push(at, from, to, packet.to_vec());
                }
            }
        }
    }

    /// Delivers the packets that are due.
    fn deliver(&mut self) {
        while let Some(parcel) = self.parcels.pop_due(Instant::now()) {
            let passes = self.table().arrives(parcel.from, parcel.to, parcel.packet.len());
            if !passes {
                continue;
            }
            let sent = self.devices[parcel.to].send(&parcel.packet);
            let counts = &mut self.table().counts;
            match sent {
                Ok(_) => {
                    counts.delivered += 1;
                    counts.bytes += parcel.packet.len() as u64;
                }
                Err(_) => counts.overflow += 1,
            }
        }
    }
}
