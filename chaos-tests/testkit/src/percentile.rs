//! Percentiles of measurements. Each is one of the measured values, or zero if there is none.

/// The smallest of the values that is not exceeded by `percent` of them.
#[must_use]
pub fn percentile<T: Copy + Default + Ord>(values: &[T], percent: usize) -> T {
    let mut sorted = values.to_vec();
    sorted.sort_unstable();
    let rank = (sorted.len() * percent).div_ceil(100).max(1);
    sorted.get(rank - 1).copied().unwrap_or_default()
}

#[must_use]
pub fn median<T: Copy + Default + Ord>(values: &[T]) -> T {
    percentile(values, 50)
}
