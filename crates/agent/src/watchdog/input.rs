//! Reads the agent's orders from stdin, and never waits longer than one turn.

use super::WatchdogError;
use crate::message::{Lines, Order};
use rustix::event::{PollFd, PollFlags, poll};
use rustix::io::Errno;
use rustix::time::Timespec;
use std::io;
use std::os::fd::AsFd as _;
use std::time::Duration;

#[derive(Default)]
pub(super) struct Input {
    lines: Lines,
    pub(super) orders: Vec<Order>,
    pub(super) closed: bool,
}

impl Input {
    pub(super) fn wait(&mut self, turn: Duration) -> Result<(), WatchdogError> {
        if self.closed {
            std::thread::sleep(turn);
            return Ok(());
        }
        let stdin = io::stdin();
        let mut waits = [PollFd::new(&stdin, PollFlags::IN)];
        let limit = Timespec { tv_sec: 0, tv_nsec: i64::from(turn.subsec_nanos()) };
        match poll(&mut waits, Some(&limit)) {
            Ok(0) | Err(Errno::INTR) => return Ok(()),
            Ok(_) => {}
            Err(error) => return Err(WatchdogError::System { action: "wait", source: error.into() }),
        }
        let mut bytes = [0; 4096];
        match rustix::io::read(stdin.as_fd(), &mut bytes) {
            // An error also closes the input.
            Ok(0) | Err(_) => self.closed = true,
            Ok(count) => self.orders.extend(self.lines.take(&bytes[..count])?),
        }
        Ok(())
    }
}
