//! Summaries of many values: counts for each slice of time, histograms of latencies, and quantiles.

/// Counts in slices of equal length over a span of time.
pub(crate) fn over_time(at_ms: impl Iterator<Item = u64>, end_ms: u64, slices: usize) -> Vec<u64> {
    let mut counts = vec![0; slices];
    let last = slices.saturating_sub(1);
    for at_ms in at_ms {
        let slice = usize::try_from(u128::from(at_ms) * slices as u128 / u128::from(end_ms.max(1)));
        if let Some(count) = counts.get_mut(slice.unwrap_or(last).min(last)) {
            *count += 1;
        }
    }
    counts
}

/// A bar of a histogram: values from `from_us` up to but not including `to_us`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Bar {
    pub(crate) from_us: u64,
    pub(crate) to_us: u64,
    pub(crate) count: u64,
}

/// Bars at each power of two and half-way to the next, from the least value to the greatest, empty ones included.
pub(crate) fn histogram(values_us: &[u64]) -> Vec<Bar> {
    let (Some(least), Some(greatest)) = (values_us.iter().min(), values_us.iter().max()) else {
        return Vec::new();
    };
    let mut bars = Vec::new();
    let mut from_us = 1_u64 << least.max(&1).ilog2();
    while from_us <= *greatest {
        let power = 1_u64 << from_us.ilog2();
        let to_us = if from_us == power && power > 1 {
            power.saturating_add(power / 2)
        } else {
            power.saturating_mul(2)
        };
        if to_us == from_us {
            break;
        }
        bars.push(Bar { from_us, to_us, count: 0 });
        from_us = to_us;
    }
    for value in values_us {
        let at = bars.partition_point(|bar| bar.to_us <= *value.max(&1));
        if let Some(bar) = bars.get_mut(at) {
            bar.count += 1;
        }
    }
    bars
}

/// The value below or at which this share (per thousand) of the sorted values lies; `None` without values.
pub(crate) fn quantile(sorted_us: &[u64], per_mille: usize) -> Option<u64> {
    let rank = (sorted_us.len() * per_mille).div_ceil(1_000).max(1);
    sorted_us.get(rank - 1).copied()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_value_is_in_one_slice_and_in_one_bar() {
        let at = [0, 5, 99, 100, 150];
        assert_eq!(over_time(at.into_iter(), 100, 10), [2, 0, 0, 0, 0, 0, 0, 0, 0, 3]);
        assert_eq!(over_time([7].into_iter(), 0, 3), [0, 0, 1]);
        let values = [0, 1, 2, 3, 700, 1_100, 1_600, 5_000];
        let bars = histogram(&values);
        assert_eq!(bars.iter().map(|bar| bar.count).sum::<u64>(), 8);
        assert!(bars.windows(2).all(|pair| pair[0].to_us == pair[1].from_us), "{bars:?}");
        assert!(bars.iter().any(|bar| bar.from_us == 1_024 && bar.to_us == 1_536 && bar.count == 1));
        assert_eq!(histogram(&[]), []);
    }

    #[test]
    fn quantiles_are_values_that_were_there() {
        let sorted = [1, 2, 3, 4, 100];
        assert_eq!([quantile(&sorted, 500), quantile(&sorted, 990)], [Some(3), Some(100)]);
        assert_eq!(quantile(&[], 500), None);
        assert_eq!(quantile(&[7], 1), Some(7));
    }
}
