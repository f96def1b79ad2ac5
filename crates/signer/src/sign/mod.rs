//! How an intent becomes a signature. [`interlock_lease::sign`] has the steps, and [`shared`] uses them for the keys of
//! Ethereum.

mod shared;

pub use interlock_lease::sign::SignatureLogError;
pub(crate) use interlock_lease::sign::{LeasedSigner, Refused, SignMetrics, SignatureLog, SignedReport};
pub(crate) use shared::{Bulk, SharedKey, SharedSigner, Times};
