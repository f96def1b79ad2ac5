//! Checks what the product says about its own health against the faults that really happened.

mod expected;
mod judge;
mod messages;
mod pages;
mod receiver;
#[cfg(test)]
mod tests;
mod watch;

pub(crate) use expected::{JudgedKey, KeyKind, KeySigner};
pub(crate) use judge::{Facts, Grant, judge, promised};
pub(crate) use messages::Message;
pub(crate) use receiver::Receiver;
pub(crate) use watch::{wait_for_ends, wait_for_incidents, wait_until_well, watch};

/// Stands for the subjects that the status page only counts.
const COUNTED: &str = "more";

/// One problem, as the product shows it.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Shown {
    kind: String,
    about: String,
    text: String,
}

/// What `interlock status`, the status page and the metrics showed at one time.
#[derive(Debug, Clone)]
pub(crate) struct Look {
    at_ms: u64,
    /// In the order of [`PLACES`]. `None`: it did not answer.
    shown: [Option<Vec<Shown>>; 3],
}

const PLACES: [&str; 3] = ["interlock status", "the status page", "the metrics"];

impl Look {
    fn is_well(&self) -> bool {
        self.shown.iter().all(|problems| problems.as_ref().is_some_and(Vec::is_empty))
    }

    fn problems(&self) -> impl Iterator<Item = &Shown> {
        self.shown.iter().flatten().flatten()
    }
}
