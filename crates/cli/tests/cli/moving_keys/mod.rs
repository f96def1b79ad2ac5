//! Keys move in and out with their signing history.
