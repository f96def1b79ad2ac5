//! One key as holder or standby: lease, drain, approval, local watermark and health. The signer and the library
//! `interlock-lease` both run this code. It is no public API, and can change in any release.
//!
//! Programs of users link this crate, so it must not depend on key stores.

mod generic_key;
pub mod health;
pub mod memory;
pub mod sign;
pub mod start;
pub mod timing;

pub use generic_key::GenericKey;
