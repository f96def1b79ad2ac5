//! How an intent becomes a signature. [`interlock_lease_engine::sign`] has the steps, and [`shared`] uses them for the
//! keys of Ethereum.

mod shared;

pub use interlock_lease_engine::sign::SignatureLogError;
pub(crate) use interlock_lease_engine::sign::{
    LeasedSigner, Refused, SignMetrics, SignatureLog, SignedReport,
};
pub(crate) use shared::{Bulk, SharedKey, SharedSigner, Times};
