//! The plain HTTP port of a process: limited connections, named health checks, and access control for metrics.

mod bounded;
mod readers;
mod token;

pub use bounded::{Answering, Bounded};
pub use readers::{is_here, may_read};
pub use token::{Token, TokenError};

use axum::http::StatusCode;

/// Whether a query also requests the successful checks: `?verbose`.
pub fn is_verbose(query: Option<&str>) -> bool {
    let asks = |part: &str| part == "verbose" || part.starts_with("verbose=");
    query.is_some_and(|query| query.split('&').any(asks))
}

/// The answer: 200 if the process is ready, otherwise 503.
pub fn ready((is_ready, text): (bool, String)) -> (StatusCode, String) {
    (if is_ready { StatusCode::OK } else { StatusCode::SERVICE_UNAVAILABLE }, text)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_whole_word_asks_for_all_checks() {
        let queries = [Some("verbose"), Some("a=1&verbose=1"), Some("verbosely"), None];
        assert_eq!(queries.map(is_verbose), [true, true, false, false]);
    }
}
