//! Checks a run of guard nodes, signers and validators from its recorded history: requests, answers, signatures, and
//! the applied items of every node.
//!
//! All kinds of tests use this checker: simulations, real processes under faults, and real chains. It can also check a
//! recorded history again.
//!
//! It must not use `core` or any other crate of the product, so that a bug there cannot hide here. It has its own
//! parsers for the signed bytes, and its own small model of a key.
//!
//! Invariant: whatever cannot be checked is a violation. This includes an unreadable line, an incomplete history, a
//! signature of an unknown key, and an abandoned search. They count like a double sign.

mod bytes;
mod checker;
mod checks;
mod history;
mod item;
mod jsonl;
mod model;
mod position;
mod report;
pub mod signbytes;
mod wgl;

pub use bytes::{Bytes, Digest};
pub use checker::{Checker, check_file};
pub use history::{
    Answer, Answered, Applied, Ask, Asked, Begin, Clock, Event, FORMAT, Fault, Floors, History, Key,
    LeaseSeen, Line, Phase, Scheme, Signed, Trail,
};
pub use item::{Item, Mark};
pub use jsonl::{ReadError, Reader, write_line};
pub use position::{Position, Step};
pub use report::{Check, Class, Counts, Evidence, Report, Violation};
pub use signbytes::{Message, SignBytesError, stamp};
