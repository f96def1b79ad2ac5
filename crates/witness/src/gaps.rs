//! Which old block a node is asked for next. Pure.
//!
//! The guard cluster knows which heights its event trail lacks. So nothing here must survive: a block that is lost on
//! its way stays a gap, and the next pass reads it again.

use interlock_proto::v1::Heights;
use std::ops::Range;

/// After this many errors in a row, heights are skipped.
const ATTEMPTS: u32 = 3;
/// The pause between two passes, in rounds of a second. The blocks of the last pass reach the log meanwhile.
const IDLE_ROUNDS: u32 = 20;

/// The way of one node through the gaps. It begins with the oldest heights, because the node prunes these first.
#[derive(Debug, Clone, Default)]
pub(crate) struct GapCursor {
    height: u64,
    errors: u32,
    idle_rounds: u32,
    /// The node lacks blocks that its status promises.
    pub(crate) has_skipped: bool,
}

impl GapCursor {
    /// The heights to read next. `None`: this round is over.
    pub(crate) fn next(&mut self, gaps: &[Heights], readable: Range<u64>) -> Option<Range<u64>> {
        let lowest = self.height.max(readable.start);
        let mut parts = gaps.iter().map(|gap| gap.start.max(lowest)..gap.end.min(readable.end));
        if let Some(part) = parts.find(|part| !part.is_empty()) {
            self.idle_rounds = 0;
            return Some(part);
        }

        self.idle_rounds += 1;
        if self.idle_rounds >= IDLE_ROUNDS {
            *self = Self { has_skipped: self.has_skipped && !gaps.is_empty(), ..Self::default() };
        }
        None
    }

    pub(crate) fn advance(&mut self, height: u64) {
        self.height = height + 1;
        self.errors = 0;
    }

    /// The first of these heights gave an error. Each further error skips twice as many, so few requests are in vain.
    pub(crate) fn fail(&mut self, heights: Range<u64>) {
        self.errors = self.errors.saturating_add(1);
        let Some(doublings) = self.errors.checked_sub(ATTEMPTS) else { return };

        // Only half of the rest is skipped, because the node is most likely to have the last heights.
        let half = (heights.end - heights.start).div_ceil(2);
        self.height = heights.start + 2_u64.saturating_pow(doublings).min(half);
        self.has_skipped = true;
    }
}
