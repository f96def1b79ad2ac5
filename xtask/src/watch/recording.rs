//! Records the output of a program as an SVG picture, in which each line appears at its time.

use std::io::{BufRead as _, BufReader};
use std::process::Command;
use std::time::{Duration, Instant};

use crate::Outcome;
use crate::guard::require;

const LINE_PIXELS: usize = 19;
const MARGIN_PIXELS: usize = 16;
/// Enough for 90 characters.
const WIDTH_PIXELS: usize = 740;
/// The last picture stays this long, before the recording repeats.
const PAUSE: Duration = Duration::from_secs(15);

/// `shown` is the command, as a user would type it.
pub(super) fn record(mut command: Command, shown: &str) -> Outcome<String> {
    let began = Instant::now();
    let (output, input) = std::io::pipe()?;
    let mut child = command.stdout(input.try_clone()?).stderr(input).spawn()?;
    // It holds the pipe open.
    drop(command);

    let mut lines = vec![(Duration::ZERO, format!("$ {shown}"))];
    for line in BufReader::new(output).lines() {
        lines.push((began.elapsed(), line?));
    }
    require(child.wait()?.success(), format!("`{shown}` failed"))?;
    Ok(draw(&lines, began.elapsed() + PAUSE))
}

/// A viewer without animations shows all lines.
fn draw(lines: &[(Duration, String)], length: Duration) -> String {
    let height = lines.len() * LINE_PIXELS + 2 * MARGIN_PIXELS;
    let mut svg = format!(
        "<svg xmlns='http://www.w3.org/2000/svg' viewBox='0 0 {WIDTH_PIXELS} {height}' width='{WIDTH_PIXELS}' \
         font-family='monospace' font-size='13' fill='#e6e6e6'>\n\
         <rect width='100%' height='100%' rx='8' fill='#16181d'/>\n"
    );
    for (row, (at, line)) in (1..).zip(lines) {
        let text = line.replace('&', "&amp;").replace('<', "&lt;").replace(' ', "\u{a0}");
        svg += &format!(
            "<text x='{MARGIN_PIXELS}' y='{}'>{text}<animate attributeName='opacity' values='0;1' keyTimes='0;{:.3}' \
             calcMode='discrete' dur='{}s' repeatCount='indefinite'/></text>\n",
            MARGIN_PIXELS / 2 + row * LINE_PIXELS,
            at.div_duration_f64(length),
            length.as_secs(),
        );
    }
    svg + "</svg>\n"
}
