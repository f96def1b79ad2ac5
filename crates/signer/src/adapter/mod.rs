//! Chain adapters, one for each signing protocol of validator nodes. The adapter for Ethereum is in
//! `ethereum/web3signer`.
//!
//! An adapter parses a request with [`interlock_messages`], calls [`crate::sign`], and renders the answer. Rules, keys
//! and the record of earlier signatures belong elsewhere.

pub(crate) mod cometbft;
pub(crate) mod generic;
mod served;
pub(crate) mod tezos;
