//! Reads the audit trail and the event trail, verifies and exports them, and reports what happened in a period.
//!
//! It changes nothing in a guard cluster, and prints nothing: the caller gives a function for notes.

mod error;
mod report;
mod times;
mod trail;
mod views;

pub use error::{AuditError, require_undamaged};
pub use report::Report;
pub use report::choice::KeyChoice;
pub use report::period::{Period, PeriodError, TimeError, rfc3339};
pub use report::view::{ReportView, render};
pub use times::time_of;
pub use trail::events::newest_event;
pub use trail::export::{Destination, TrailKind, export};
pub use trail::source::{BEGINNING, Page, Source};
pub use trail::verify::{Verification, VerifyView};
pub use views::{AtView, RecordView};
