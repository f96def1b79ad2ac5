//! The numbers at the top of the page, and the histogram of latencies.

use crate::Outcome;
use crate::report::bins::{Bar, histogram, quantile};
use crate::report::escape::{latency, number, span};
use std::fmt::Write as _;

fn sorted_latencies(outcome: &Outcome) -> Vec<u64> {
    let mut all: Vec<u64> = outcome.keys.iter().flat_map(|key| key.latencies_us.iter().copied()).collect();
    all.sort_unstable();
    all
}

/// The most important numbers.
pub(crate) fn figures(outcome: &Outcome) -> String {
    let latencies = sorted_latencies(outcome);
    let struck = outcome.faults.iter().filter(|fault| fault.from_ms.is_some()).count() as u64;
    let gaps = outcome.keys.iter().flat_map(|key| &key.gaps);
    let longest_gap = gaps.map(|gap| gap.to_ms.saturating_sub(gap.from_ms)).max();
    // The time of the slowest key. Unknown if any key did not recover.
    let recovered: Option<Vec<u64>> = outcome.keys.iter().map(|key| key.recovered_after_ms).collect();
    let recovered = recovered.and_then(|all| all.into_iter().max());
    let quantile = |per_mille| quantile(&latencies, per_mille).map_or_else(|| "none".to_owned(), latency);
    let entries = [
        (number(outcome.totals.signatures), "signatures", false),
        (number(struck), "faults", false),
        (number(outcome.totals.failovers), "failovers", false),
        (number(outcome.totals.refusals), "refusals", false),
        (longest_gap.map_or_else(|| "none".to_owned(), span), "longest gap", false),
        (quantile(500), "median latency", false),
        (quantile(990), "99 % within", false),
        (
            recovered.map_or_else(|| "never".to_owned(), span),
            "until all keys signed again",
            recovered.is_none(),
        ),
    ];
    let mut html = String::from("<div class=\"figures\">");
    for (value, what, bad) in entries {
        let class = if bad { " bad" } else { "" };
        let _infallible =
            write!(html, "<div class=\"figure{class}\"><b>{value}</b><span>{what}</span></div>");
    }
    html.push_str("</div>\n");
    html
}

/// Time from request to signature.
pub(crate) fn latencies(outcome: &Outcome) -> String {
    let sorted = sorted_latencies(outcome);
    let bars = histogram(&sorted);
    let Some(last) = sorted.last() else { return String::new() };
    let mut html = String::from("<section><h2>Time from request to signature</h2>");
    draw(&bars, &mut html);
    html.push_str("<p class=\"soft\">");
    for (name, per_mille) in [("Half", 500), ("90 %", 900), ("99 %", 990), ("99.9 %", 999)] {
        if let Some(value) = quantile(&sorted, per_mille) {
            let _infallible = write!(html, "{name} within {}, ", latency(value));
        }
    }
    let _infallible = writeln!(
        html,
        "the slowest took {}. Each bar is half a doubling wide.</p></section>",
        latency(*last)
    );
    html
}

fn draw(bars: &[Bar], html: &mut String) {
    let most = bars.iter().map(|bar| bar.count).max().unwrap_or(0).max(1);
    let _infallible = write!(
        html,
        "<div class=\"histogram\"><svg viewBox=\"0 0 {} 1000\" preserveAspectRatio=\"none\" role=\"img\" \
         aria-label=\"histogram of latencies\">",
        bars.len() * 10
    );
    for (index, bar) in bars.iter().enumerate() {
        // A value that occurred once must be visible next to one that occurred a thousand times.
        let height = if bar.count == 0 { 0 } else { (bar.count * 1_000 / most).max(8) };
        let _infallible = write!(
            html,
            "<rect x=\"{}\" y=\"{}\" width=\"9\" height=\"{height}\"><title>{} to {}: {}</title></rect>",
            index * 10,
            1_000 - height,
            latency(bar.from_us),
            latency(bar.to_us),
            number(bar.count)
        );
    }
    html.push_str("</svg>");
    let every = bars.len().div_ceil(10).max(1);
    for (index, bar) in bars.iter().enumerate().step_by(every) {
        let left = index * 10_000 / bars.len().max(1);
        let (whole, part) = (left / 100, left % 100);
        let _infallible = write!(
            html,
            "<span class=\"tick\" style=\"left:max(24px,{whole}.{part:02}%)\">{}</span>",
            latency(bar.from_us)
        );
    }
    html.push_str("</div>");
}
