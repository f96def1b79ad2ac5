//! The program `interlock`: reads arguments and configuration, calls the crates that do the work, and reports the
//! result.
//!
//! This crate must not contain rules, protocols or durable state.

mod base;
mod commands;
#[cfg(test)]
mod docs_tests;
mod fleet;
#[cfg(test)]
mod input_file_tests;
mod operator;
mod program;
#[cfg(test)]
mod settings_tests;

pub use program::{main, tools};
