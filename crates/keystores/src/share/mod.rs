//! Split keys: this machine has only a share of the key, and signs together with other signers.
//!
//! Only the gate signs with the share, and checks each request first. [`give`] calls it. [`ask`] gets the parts of
//! other signers and joins them. [`mod@serve`] answers other signers, and [`survey`] finds out which of them work.
//! [`mod@deal`] makes new shares with them. The calculations are in [`interlock_shares`].

pub(crate) mod ask;
pub(crate) mod cosigner;
#[cfg(test)]
mod cosigning_tests;
pub(crate) mod deal;
pub(crate) mod deal_files;
mod deal_plan;
pub(crate) mod describe;
pub(crate) mod give;
mod listen;
pub(crate) mod offline;
pub(crate) mod place;
mod requests;
mod rounds;
mod sealed;
pub(crate) mod serve;
mod survey;
