//! Split keys: this machine has only a share of the key, and signs together with other signers.
//!
//! [`give`] is the only code that signs with the share, and checks each request first, also the requests of this signer
//! itself. [`ask`] gets the parts of other signers and joins them. [`mod@serve`] answers other signers, and [`survey`]
//! finds out which of them work. [`mod@deal`] makes new shares with them. The calculations are in [`interlock_shares`].

mod ask;
mod cosigner;
#[cfg(test)]
mod cosigning_tests;
mod deal;
mod give;
mod letters;
mod listen;
mod offline;
mod place;
mod serve;
mod survey;

pub(crate) use ask::try_with;
pub(crate) use cosigner::Cosigner;
pub(crate) use deal::{Dealing, deal};
pub(crate) use give::{Link, SplitKey};
pub(crate) use place::ShareFile;
pub(crate) use serve::{Given, Service, serve};

pub use ask::TrialError;
pub use deal::{DealingError, NewShare, Wanted};
pub use offline::{NewKeyFiles, SharesError, check_share_files, join_share_files, split_key_file};
