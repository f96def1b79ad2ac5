//! The rules as tables and as random tests. Each is compared with a second implementation, written from the
//! specification.

#![allow(clippy::unwrap_used, reason = "a test stops at the first surprise")]

mod announcements;
mod build;
mod claims;
mod cluster;
mod conflict;
mod encoding;
mod epochs;
mod ethereum;
mod events;
mod filepv;
mod golden;
mod lock;
mod oracle;
mod outages;
mod primary;
mod properties;
mod regressions;
mod replay;
mod split;
mod steps;
mod testnet;
mod text_forms;
mod tezos;
mod witness;
mod world;
