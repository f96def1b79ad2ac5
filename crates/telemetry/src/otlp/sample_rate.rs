//! Which requests are exported.

use std::str::FromStr;

/// Number of leading bits of an ID that are compared. A floating-point number can hold this many exactly.
const BITS: u32 = 53;

/// The share of requests that is exported, 0 to 1. Only the ID of a request decides, and IDs are evenly distributed. So
/// all processes with the same rate export the same requests, each one completely.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct SampleRate(f64);

#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("give a number from 0 (nothing) to 1 (every approval)")]
pub struct SampleRateError;

impl FromStr for SampleRate {
    type Err = SampleRateError;

    fn from_str(text: &str) -> Result<Self, SampleRateError> {
        let rate: f64 = text.parse().map_err(|_| SampleRateError)?;
        if (0.0..=1.0).contains(&rate) { Ok(Self(rate)) } else { Err(SampleRateError) }
    }
}

impl SampleRate {
    pub fn is_off(self) -> bool {
        self.0 <= 0.0
    }

    pub(super) fn takes(self, request_id: u64) -> bool {
        let all = (1_u64 << BITS) as f64;
        ((request_id >> (u64::BITS - BITS)) as f64) < self.0 * all
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn rate(text: &str) -> SampleRate {
        text.parse().unwrap()
    }

    #[test]
    fn a_rate_takes_its_share_of_ids_and_the_ends_are_exact() {
        for id in [0, 1, u64::MAX / 2, u64::MAX] {
            assert!(rate("1").takes(id) && !rate("0").takes(id), "{id}");
        }
        let taken = (0..1000_u64).filter(|part| rate("0.1").takes(part * (u64::MAX / 1000))).count();
        assert!((99..=101).contains(&taken), "{taken}");
        assert!(rate("0").is_off() && !rate("0.000001").is_off());
    }

    #[test]
    fn what_is_no_share_is_refused() {
        for text in ["", "-0.1", "1.1", "NaN", "inf", "10%"] {
            assert_eq!(text.parse::<SampleRate>(), Err(SampleRateError), "{text:?}");
        }
    }
}
