//! Split keys: this machine has only a share of the key, and signs together with other signers.
//!
//! Only the gate signs with the share, and checks each request first. [`give`] calls it. [`ask`] gets the parts of
//! other signers and joins them. [`mod@serve`] answers other signers, and [`survey`] finds out which of them work.
//! [`mod@deal`] makes new shares with them. The calculations are in [`interlock_shares`].

mod ask;
mod cosigner;
#[cfg(test)]
mod cosigning_tests;
mod deal;
mod deal_files;
mod deal_plan;
mod describe;
mod give;
mod listen;
mod offline;
mod place;
mod rounds;
mod sealed;
mod serve;
mod survey;

pub use ask::try_with;
pub use cosigner::Cosigner;
pub use deal::{Dealing, deal};
pub use describe::{KnownSplit, keep_describing};
pub use give::{Link, SplitKey};
pub use place::ShareFile;
pub use serve::{Given, Service, serve};

pub use ask::TrialError;
pub use deal::{DealingError, NewShare, Wanted};
pub use offline::{NewKeyFiles, SharesError, check_share_files, join_share_files, split_key_file};
