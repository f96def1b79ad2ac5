//! Writes pages of made-up runs, to look at: `cargo run -p interlock-chaos --example report_samples DIR`.

#[path = "../tests/report/support.rs"]
mod support;

use std::path::PathBuf;

fn main() -> std::io::Result<()> {
    let directory = PathBuf::from(std::env::args_os().nth(1).unwrap_or_else(|| ".".into()));
    for (name, outcome) in [("good", support::good()), ("bad", support::bad()), ("empty", support::empty())] {
        std::fs::write(directory.join(format!("{name}.html")), interlock_chaos::report::page(&outcome))?;
    }
    Ok(())
}
