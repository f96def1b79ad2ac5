//! Measures the age of pages by the trail itself. A leader has no second clock: it also stamps the trail.

use interlock_core::events::{DAY_MS, PageLabel};

/// How many of the oldest pages are older than `retain_ms`, even if a clock has jumped ahead.
///
/// The age of a page is the sum of the times that the later pages took. A time counts as one day if it is longer than
/// that, and more than twice the median. After a real pause, pages only stay longer.
pub(super) fn expired_pages(full: &[PageLabel], now_ms: u64, retain_ms: u64) -> usize {
    let Some(oldest) = full.first() else { return 0 };
    let mut steps_ms = Vec::new();
    let mut later_ms = now_ms;
    for at_ms in full.iter().rev().map(|label| label.to_ms).chain([oldest.from_ms]) {
        steps_ms.push(later_ms.saturating_sub(at_ms));
        later_ms = later_ms.min(at_ms);
    }

    let mut sorted = steps_ms.clone();
    sorted.sort_unstable();
    let usual_max_ms = sorted[full.len() / 2].saturating_mul(2).max(DAY_MS);

    let mut age_ms = 0;
    for (later_pages, step_ms) in steps_ms.into_iter().enumerate() {
        age_ms += if step_ms > usual_max_ms { DAY_MS } else { step_ms };
        if age_ms > retain_ms {
            return full.len() - later_pages;
        }
    }
    0
}
