//! Checks whether bytes are what this release would write for a value. It compares during the encoding, without a
//! second copy, because the state of many keys is large.

use std::convert::Infallible;

use minicbor::Encode;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Compared {
    Same,
    /// The encoding differs, and has this size.
    Other {
        written: usize,
    },
}

/// Encodes `value`, and only compares the result with `bytes`.
pub(crate) fn compare<T: Encode<()> + ?Sized>(
    value: &T,
    bytes: &[u8],
) -> Result<Compared, minicbor::encode::Error<Infallible>> {
    let mut comparison = Comparison { rest: bytes, differs: false, written: 0 };
    minicbor::encode(value, &mut comparison)?;
    let same = !comparison.differs && comparison.rest.is_empty();
    Ok(if same { Compared::Same } else { Compared::Other { written: comparison.written } })
}

/// Compares written bytes with the expected ones.
struct Comparison<'a> {
    rest: &'a [u8],
    differs: bool,
    written: usize,
}

impl minicbor::encode::Write for Comparison<'_> {
    type Error = Infallible;

    fn write_all(&mut self, bytes: &[u8]) -> Result<(), Self::Error> {
        self.written += bytes.len();
        match self.rest.strip_prefix(bytes) {
            Some(rest) => self.rest = rest,
            None => self.differs = true,
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_very_bytes_are_the_same() {
        let value = [1_u32, 70_000, 3];
        let bytes = minicbor::to_vec(value).unwrap();
        let written = bytes.len();
        assert_eq!(compare(&value, &bytes).unwrap(), Compared::Same);
        for at in 0..bytes.len() {
            let mut damaged = bytes.clone();
            damaged[at] ^= 1;
            assert_eq!(compare(&value, &damaged).unwrap(), Compared::Other { written }, "byte {at}");
            assert_eq!(compare(&value, &bytes[..at]).unwrap(), Compared::Other { written }, "cut at {at}");
        }
        let longer = [&bytes[..], &[0]].concat();
        assert_eq!(compare(&value, &longer).unwrap(), Compared::Other { written });
    }
}
