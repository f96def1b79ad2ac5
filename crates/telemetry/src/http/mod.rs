//! The plain HTTP port of a process: limited connections, named health checks, and access control for metrics.

mod bounded;
mod checks;
mod readers;
mod token;

pub use bounded::{Answering, Bounded};
pub use checks::{is_verbose, ready};
pub use readers::{is_here, may_read};
pub use token::{Token, TokenError};
