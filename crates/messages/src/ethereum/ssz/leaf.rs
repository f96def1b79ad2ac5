//! Simple values: numbers and bytes, in their JSON forms.

use super::tree::Chunk;
use serde::de::{Deserialize, Deserializer, Error, Visitor};
use std::borrow::Cow;
use std::fmt;

/// A number below 2^256 in plain digits, as a little-endian leaf.
pub(super) fn uint256(text: &str) -> Option<Chunk> {
    if text.is_empty() {
        return None;
    }
    let mut number = [0_u8; 32];
    for digit in text.bytes() {
        let mut carry = u32::from(digit.checked_sub(b'0').filter(|digit| *digit < 10)?);
        for byte in &mut number {
            carry += u32::from(*byte) * 10;
            *byte = carry as u8;
            carry >>= 8;
        }
        if carry > 0 {
            return None;
        }
    }
    Some(number)
}

/// A number below 2^64 in plain digits.
pub(super) fn uint64(text: &str) -> Option<u64> {
    text.bytes().all(|byte| byte.is_ascii_digit()).then(|| text.parse().ok()).flatten()
}

/// Returns the hexadecimal digits of bytes: an even number, with or without `0x`. The form of no bytes is `0x`, so an
/// empty text is invalid.
pub(super) fn digits(text: &str) -> Option<&str> {
    let digits = text.strip_prefix("0x").or((!text.is_empty()).then_some(text));
    digits.filter(|digits| digits.len().is_multiple_of(2))
}

/// Exactly this many bytes in hexadecimal.
pub(in crate::ethereum) fn bytes_exactly<const LENGTH: usize>(text: &str) -> Option<[u8; LENGTH]> {
    let mut bytes = [0; LENGTH];
    hex::decode_to_slice(digits(text)?, &mut bytes).ok()?;
    Some(bytes)
}

/// Exactly this many bytes, as a field of a struct.
pub(in crate::ethereum) struct Hex<const LENGTH: usize>(pub(in crate::ethereum) [u8; LENGTH]);

impl<'de, const LENGTH: usize> Deserialize<'de> for Hex<LENGTH> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let text = Cow::<str>::deserialize(deserializer)?;
        let expected = || D::Error::custom(format!("expected 0x and {LENGTH} bytes in hexadecimal"));
        bytes_exactly(&text).map(Self).ok_or_else(expected)
    }
}

/// A number below 2^64, in quotes or not, as a field of a struct.
pub(in crate::ethereum) struct Number(pub(in crate::ethereum) u64);

impl<'de> Deserialize<'de> for Number {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct Digits;
        impl Visitor<'_> for Digits {
            type Value = Number;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("a number below 2^64 in plain digits")
            }

            fn visit_u64<E: Error>(self, number: u64) -> Result<Number, E> {
                Ok(Number(number))
            }

            fn visit_str<E: Error>(self, text: &str) -> Result<Number, E> {
                let expected = || E::custom("expected a number below 2^64 in plain digits");
                uint64(text).map(Number).ok_or_else(expected)
            }
        }
        deserializer.deserialize_any(Digits)
    }
}

#[cfg(test)]
mod tests {
    use super::super::tree::number;
    use super::*;

    #[test]
    fn numbers_are_plain_digits_within_their_width() {
        assert_eq!(uint64("18446744073709551615"), Some(u64::MAX));
        assert_eq!(uint64("007"), Some(7));
        for text in ["", "+7", "-7", "7 ", "0x7", "1e3", "18446744073709551616"] {
            assert_eq!(uint64(text), None, "{text}");
        }
        assert_eq!(uint256("18446744073709551615"), Some(number(u64::MAX)));
        let max = "115792089237316195423570985008687907853269984665640564039457584007913129639935";
        assert_eq!(uint256(max), Some([0xff; 32]));
        for text in ["", "-1", "x", "1:", &max.replace("935", "936"), &format!("{max}0")] {
            assert_eq!(uint256(text), None, "{text}");
        }
    }

    #[test]
    fn bytes_are_hexadecimal_of_the_exact_length() {
        for text in ["0x01aB", "01aB"] {
            assert_eq!(bytes_exactly(text), Some([1, 0xab]), "{text}");
        }
        for text in ["", "0x", "0X01ab", "0x01a", "0x01abcd", "0x01ag"] {
            assert_eq!(bytes_exactly::<2>(text), None, "{text}");
        }
    }
}
