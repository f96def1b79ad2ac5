//! Runs many cases, each in a process of its own, and draws their results.

use super::SlowOutcome;
use super::case::{Case, DELAYS_MS, Part, Place, word};
use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicUsize, Ordering};

/// Prints one line for each case. `program` is that of this package.
///
/// # Panics
/// If standard error is closed.
pub fn sweep(program: &Path, cases: &[Case], jobs: usize) -> Vec<(Case, SlowOutcome)> {
    let next = AtomicUsize::new(0);
    let work = || {
        let cases = std::iter::from_fn(|| cases.get(next.fetch_add(1, Ordering::Relaxed)));
        cases.map(|case| (*case, run_process(program, *case))).collect::<Vec<_>>()
    };
    std::thread::scope(|scope| {
        let workers: Vec<_> = (0..jobs).map(|_| scope.spawn(work)).collect();
        workers.into_iter().flat_map(|worker| worker.join().expect("a worker only prints")).collect()
    })
}

fn run_process(program: &Path, case: Case) -> SlowOutcome {
    let ran =
        Command::new(program).args(["slow", "--case", &case.to_string()]).stderr(Stdio::inherit()).output();
    let read = ran.and_then(|ran| Ok(serde_json::from_slice(&ran.stdout)?));
    let outcome = read.unwrap_or_else(|error| SlowOutcome {
        violations: vec![format!("no outcome: {error}")],
        ..SlowOutcome::default()
    });

    let SlowOutcome { missed, lease_moves, elections, violations, .. } = &outcome;
    let verdict =
        if violations.is_empty() { "ok".to_owned() } else { format!("FAILED: {}", violations.join("; ")) };
    eprintln!(
        "{case}: missed {:?}, {} moves, {elections} terms: {verdict}",
        missed.values(),
        lease_moves.len()
    );
    outcome
}

/// An SVG with one row for each part: the most blocks that any key missed at each delay, in any role.
pub fn plot(outcomes: &[(Case, SlowOutcome)]) -> String {
    const ROW: usize = 70;
    const BLOCK: usize = 10;
    let x_of = |column: usize| 170 + column * 56;
    let bottom = 30 + ROW * Part::SWEPT.len();
    let mut shapes = vec![
        r#"<rect width="100%" height="100%" fill="white"/>"#.to_owned(),
        r#"<text x="360" y="20">Most blocks that one key missed (dashed: the limit of 5)</text>"#.to_owned(),
        format!(r#"<text x="75" y="{}">delay in ms</text>"#, bottom + 20),
    ];
    let label =
        |(column, delay_ms)| format!(r#"<text x="{}" y="{}">{delay_ms}</text>"#, x_of(column), bottom + 20);
    shapes.extend(DELAYS_MS.into_iter().enumerate().map(label));

    for (row, part) in Part::SWEPT.into_iter().enumerate() {
        let y = 30 + ROW * (row + 1);
        shapes.push(format!(r#"<text x="75" y="{}">{}</text>"#, y - 20, word(part).replace('-', " ")));
        shapes.push(format!(r#"<path d="M140 {y}h565" stroke="gray"/>"#));
        shapes
            .push(format!(r#"<path d="M140 {}h565" stroke="silver" stroke-dasharray="4"/>"#, y - 5 * BLOCK));
        for (column, delay_ms) in DELAYS_MS.into_iter().enumerate() {
            let is_here = |case: &Case| {
                (case.part, case.delay_ms) == (part, delay_ms)
                    && !matches!(case.place, Place::LastFollower | Place::Everywhere)
            };
            let here = outcomes.iter().filter(|(case, _)| is_here(case));
            let Some(most) = here.flat_map(|(_, outcome)| outcome.missed.values()).max() else { continue };
            let (x, height) = (x_of(column), (most * BLOCK).min(ROW));
            shapes.push(format!(r#"<path d="M{x} {y}v-{height}" stroke="steelblue" stroke-width="20"/>"#));
            shapes.push(format!(
                r#"<text x="{}" y="{}">{most}</text>"#,
                x + if *most == 0 { 0 } else { 19 },
                y - 4
            ));
        }
    }
    let style = r#"font-family="sans-serif" font-size="13" text-anchor="middle""#;
    let size = format!(r#"width="720" height="{}""#, bottom + 32);
    format!("<svg xmlns=\"http://www.w3.org/2000/svg\" {size} {style}>\n{}\n</svg>\n", shapes.join("\n"))
}
