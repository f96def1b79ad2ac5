//! The gate: the only code that signs with a validator's key. It has no network, configuration or metrics.
//!
//! A message that can cause slashing is signed in three steps. S1 to S8 are the guarantees of `SAFETY.md`.
//!
//! ```text
//! // 1. The guard cluster approves one payload for each position, whichever signer asks (S1).
//! let permit = guard.approve(vote.intent()).await?;
//! // 2. The local watermark refuses a conflict with what this signer signed, and syncs the new mark (S7).
//! let pending = watermark.begin(vote)?;
//! // 3. The key takes the bytes from `pending`, and compares them with the permit (S2).
//! let signed = key.sign(pending, permit).await?;
//! ```
//!
//! The signer asks the watermark first, without a write, and then runs the first two steps at the same time. The
//! compiler refuses the ways around them: see `misuse.txt`.
//!
//! The other ways to a signature are [`Key::sign_unslashable`], [`Key::prove_possession`], and the parts that a
//! cosigner gives after the checks of [`cosign`].
//!
//! The gate trusts its caller for three things. It opens each watermark once, on the real disk, under the lock of the
//! state directory. It calls the functions for enrollment only when an operator asks. And a cosigner's
//! [`cosign::KeyReport`] is what the guard nodes reported.

pub mod cosign;
mod key;
mod outside;
mod pending;
mod scheme;
#[cfg(test)]
mod tests;
pub mod watermark;

pub use key::{Key, SignError, Signed};
pub use outside::{Authorized, OutsideKey, Prepared, Signatures, StoreError, TRIAL};
pub use pending::Pending;
pub use scheme::{BakingKey, GENERIC_KEY_BYTES_MAX, MlDsaKey, SchemeKey, SecretKey};
