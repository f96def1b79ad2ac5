//! The Tezos adapter: serves bakers with the HTTP protocol of `octez-signer`.
//!
//! Bakers connect for each request. So one server answers for all Tezos keys of the process, and a key counts as
//! connected while a baker keeps sending requests for it.
//!
//! Protocol: the sources of Octez, <https://gitlab.com/tezos/tezos>, `src/lib_signer_services` and `src/bin_signer`.

mod answer;
mod api;

pub(crate) use api::BakerApi;
