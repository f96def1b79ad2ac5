//! Which duties of a key have a recorded outcome. A duty is a number: a height, or an epoch.

use alloc::vec::Vec;
use core::ops::Range;
use minicbor::{Decode, Encode};

/// With more gaps, no witness is asked for the smallest one. Reports still count it as unknown.
const GAPS_MAX: usize = 64;

/// It begins with the first duty that is recorded.
#[derive(Clone, PartialEq, Eq, Debug, Default, Encode, Decode)]
pub struct Account {
    /// The duty after the highest recorded one.
    #[n(0)]
    next: Option<u64>,
    #[n(1)]
    gaps: Vec<Range<u64>>,
}

impl Account {
    /// The duties within `range` that were left out, in rising order.
    pub fn gaps(&self, range: Range<u64>) -> impl Iterator<Item = Range<u64>> {
        let parts = self.gaps.iter().map(move |gap| gap.start.max(range.start)..gap.end.min(range.end));
        parts.filter(|part| !part.is_empty())
    }

    pub(super) fn record(&mut self, duty: u64) {
        let next = self.next.unwrap_or(duty);
        if duty < next {
            self.fill(duty);
            return;
        }

        self.gaps.push(next..duty);
        self.next = Some(duty.saturating_add(1));
        self.trim();
    }

    /// Returns whether the duty was in a gap.
    pub(super) fn fill(&mut self, duty: u64) -> bool {
        let Some((index, gap)) = self.gaps.iter_mut().enumerate().find(|(_, gap)| gap.contains(&duty)) else {
            return false;
        };
        let before = gap.start..duty;
        gap.start = duty.saturating_add(1);
        self.gaps.insert(index, before);
        self.trim();
        true
    }

    fn trim(&mut self) {
        self.gaps.retain(|gap| !gap.is_empty());
        if self.gaps.len() > GAPS_MAX {
            let smallest = self.gaps.iter().min_by_key(|gap| gap.end.abs_diff(gap.start)).cloned();
            self.gaps.retain(|gap| Some(gap) != smallest.as_ref());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn many_small_gaps_push_out_no_large_one() {
        let mut account = Account::default();
        account.record(7);
        (1_000..2_000).step_by(2).for_each(|duty| account.record(duty));

        assert_eq!(account.gaps(0..u64::MAX).count(), GAPS_MAX);
        assert_eq!([7, 500, 500].map(|duty| account.fill(duty)), [false, true, false]);
        assert_eq!(account.gaps(0..900).collect::<Vec<_>>(), [8..500, 501..900]);
    }
}
