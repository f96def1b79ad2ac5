//! Two hosts with one identity. Guard nodes, agents and watchdogs are real. The validators "sign" by adding lines to
//! one file. No fault may mix the lines of two leases.

#![allow(clippy::unwrap_used, reason = "a test ends where its set-up fails")]

mod chains;
mod checks;
mod examples;
mod faults;
mod guard_child;
mod host;
mod killed;
mod planned;
mod settings;
mod signed;
mod solana;
mod systemd;
mod takeover;
mod units;
mod watchdog;
mod world;
