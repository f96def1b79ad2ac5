//! Random numbers that a seed repeats: splitmix64.

/// A stream of numbers.
#[derive(Debug)]
pub(crate) struct Random(u64);

impl Random {
    pub(crate) fn new(seed: u64) -> Self {
        Self(seed)
    }

    pub(crate) fn next(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut mixed = self.0;
        mixed = (mixed ^ (mixed >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        mixed ^ (mixed >> 31)
    }

    pub(crate) fn chance(&mut self, probability: f64) -> bool {
        // 53 bits, because a float between 0 and 1 has no higher precision.
        #[allow(clippy::cast_precision_loss, reason = "the number is below 2^53")]
        let drawn = (self.next() >> 11) as f64 / (1_u64 << 53) as f64;
        drawn < probability
    }

    /// A number below `end`, or 0 if `end` is 0.
    pub(crate) fn below(&mut self, end: u64) -> u64 {
        if end == 0 { 0 } else { self.next() % end }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_seed_repeats_and_chances_are_as_asked() {
        let draw = |seed| {
            let mut random = Random::new(seed);
            (0..10_000).filter(|_| random.chance(0.1)).count()
        };
        assert_eq!(draw(7), draw(7));
        assert!((800..1_200).contains(&draw(7)), "{}", draw(7));
        let mut random = Random::new(1);
        assert!(!random.chance(0.0) && random.chance(1.0));
        assert!((0..1_000).all(|_| random.below(3) < 3) && random.below(0) == 0);
    }
}
