//! What a process counts, in the format of Prometheus.

mod instrument;
mod process;
mod text;

pub use instrument::{Counter, Histogram, Level, Reading};
pub use process::show as show_process;
pub use text::{Kind, Label, Page};

pub const CONTENT_TYPE: &str = "text/plain; version=0.0.4; charset=utf-8";
