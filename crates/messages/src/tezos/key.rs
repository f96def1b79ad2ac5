//! Public keys, addresses and signatures of bakers.

use super::base58::{decode, encode};
use blake2::digest::consts::U20;
use blake2::{Blake2b, Digest as _};
use std::str::FromStr;

/// The type of a key. Its number is the first byte of keys and addresses in binary form.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Curve {
    /// tz1.
    Ed25519,
    /// tz2.
    Secp256k1,
    /// tz3.
    P256,
    /// tz4.
    Bls12381,
}

/// The longest public key in binary form.
const PUBLIC_KEY_BYTES_MAX: usize = 49;
const ADDRESS_BYTES: usize = 20;
/// `sig`: a signature of 64 bytes that does not name its curve.
const ANY_SIGNATURE: &[u8] = &[4, 130, 43];

// Each table has one entry for each curve, from tz1 to tz4.
const POINT_BYTES: [usize; 4] = [32, 33, 33, 48];
const SIGNATURE_BYTES: [usize; 4] = [64, 64, 64, 96];
/// `edpk`, `sppk`, `p2pk`, `BLpk`.
const PUBLIC_KEY_PREFIX: [&[u8]; 4] =
    [&[13, 15, 37, 217], &[3, 254, 226, 86], &[3, 178, 139, 127], &[6, 149, 135, 204]];
/// `tz1` to `tz4`.
const ADDRESS_PREFIX: [&[u8]; 4] = [&[6, 161, 159], &[6, 161, 161], &[6, 161, 164], &[6, 161, 166]];
/// `edsig`, `spsig1`, `p2sig`, `BLsig`.
const SIGNATURE_PREFIX: [&[u8]; 4] =
    [&[9, 245, 205, 134, 18], &[13, 115, 101, 19, 63], &[54, 240, 44, 52], &[40, 171, 64, 207]];

impl Curve {
    pub(super) const ALL: [Self; 4] = [Self::Ed25519, Self::Secp256k1, Self::P256, Self::Bls12381];

    fn point_bytes(self) -> usize {
        POINT_BYTES[self as usize]
    }
}

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum KeyTextError {
    /// The text never appears in an error.
    #[error(
        "this is a private key. Interlock did not send or store it, but your shell history may contain it: clear the history. Then use the public \
            key"
    )]
    Private,
    #[error(
        "it is not a public key: use the text after \"Public Key:\" in the output of `octez-client show address`"
    )]
    Form,
}

/// A public key. Equal to its binary form: the number of its type, then the point.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, derive_more::Display, derive_more::Debug)]
#[display("{}", encode(PUBLIC_KEY_PREFIX[self.curve as usize], self.point()))]
#[debug("{self}")]
pub struct PublicKey {
    curve: Curve,
    bytes: [u8; PUBLIC_KEY_BYTES_MAX],
}

impl PublicKey {
    /// `None`: a point of this curve has another length. The point itself is not checked.
    pub fn new(curve: Curve, point: &[u8]) -> Option<Self> {
        let mut bytes = [0; PUBLIC_KEY_BYTES_MAX];
        bytes[0] = curve as u8;
        bytes
            .get_mut(1..=curve.point_bytes())
            .filter(|room| room.len() == point.len())?
            .copy_from_slice(point);
        Some(Self { curve, bytes })
    }

    /// Parses the result of [`Self::as_bytes`].
    pub fn from_bytes(bytes: &[u8]) -> Option<Self> {
        let (number, point) = bytes.split_first()?;
        Self::new(*Curve::ALL.get(usize::from(*number))?, point)
    }

    pub fn as_bytes(&self) -> &[u8] {
        &self.bytes[..=self.curve.point_bytes()]
    }

    /// The key as its curve encodes it.
    pub fn point(&self) -> &[u8] {
        &self.as_bytes()[1..]
    }

    pub fn curve(&self) -> Curve {
        self.curve
    }

    pub fn address(&self) -> Address {
        Address { curve: self.curve, hash: Blake2b::<U20>::digest(self.point()).into() }
    }

    /// The text form of a signature of this key.
    pub fn signature_text(&self, signature: &[u8]) -> String {
        encode(SIGNATURE_PREFIX[self.curve as usize], signature)
    }
}

impl FromStr for PublicKey {
    type Err = KeyTextError;

    fn from_str(text: &str) -> Result<Self, KeyTextError> {
        let text = text.trim();
        if super::secret_key::is_secret(text) {
            return Err(KeyTextError::Private);
        }
        let read = |curve: Curve| {
            Self::new(curve, &decode(PUBLIC_KEY_PREFIX[curve as usize], text, curve.point_bytes())?)
        };
        Curve::ALL.into_iter().find_map(read).ok_or(KeyTextError::Form)
    }
}

/// The hash of a public key, by which bakers name it: `tz1…` to `tz4…`.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, derive_more::Display, derive_more::Debug)]
#[display("{}", encode(ADDRESS_PREFIX[self.curve as usize], &self.hash))]
#[debug("{self}")]
pub struct Address {
    curve: Curve,
    hash: [u8; ADDRESS_BYTES],
}

impl Address {
    pub fn to_bytes(&self) -> Vec<u8> {
        [&[self.curve as u8][..], &self.hash].concat()
    }
}

impl FromStr for Address {
    type Err = ();

    fn from_str(text: &str) -> Result<Self, ()> {
        let read = |curve: Curve| {
            let hash =
                decode(ADDRESS_PREFIX[curve as usize], text, ADDRESS_BYTES)?.as_slice().try_into().ok()?;
            Some(Self { curve, hash })
        };
        Curve::ALL.into_iter().find_map(read).ok_or(())
    }
}

/// Parses a signature of any curve. `None`: it is not a signature.
pub fn parse_signature(text: &str) -> Option<Vec<u8>> {
    let of_curves = SIGNATURE_PREFIX.into_iter().zip(SIGNATURE_BYTES);
    let mut forms = of_curves.chain([(ANY_SIGNATURE, 64)]);
    forms.find_map(|(prefix, length)| decode(prefix, text, length)).map(|bytes| bytes.to_vec())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Keys and addresses of the tests of tzgo, <https://github.com/trilitech/tzgo>, `tezos/key_test.go`.
    const KEYS: [(&str, &str); 4] = [
        ("edpkv45regue1bWtuHnCgLU8xWKLwa9qRqv4gimgJKro4LSc3C5VjV", "tz1LggX2HUdvJ1tF4Fvv8fjsrzLeW4Jr9t2Q"),
        ("sppk7auhfZa5wAcR8hk3WCw47kHgG3Pp8zaP3ctdAqdDd2dBAeZBof1", "tz2VN9n2C56xGLykHCjhNvZQqUeTVisrHjxA"),
        ("p2pk64zMPtYav6yiaHV2DhSQ65gbKMr3gkLQtK7TTQCpJEVUhxxEnxo", "tz3VCJEo1rRyyVejmpaRjbgGT9uE66sZmUtQ"),
        (
            "BLpk1ur5XXicWYMMzCVZZWyLZhybtyX8Zot2uCzDCZW8KcC5BdZiLVXRZvZzi4GuZYL9SarUvKpE",
            "tz4TFJdv9Jd44FtBMAxi3KQT7AtazhVyaPa6",
        ),
    ];

    #[test]
    fn keys_and_addresses_are_those_of_other_programs() {
        for ((text, address), curve) in KEYS.into_iter().zip(Curve::ALL) {
            let key: PublicKey = text.parse().unwrap();
            assert_eq!((key.to_string().as_str(), key.curve()), (text, curve));
            assert_eq!(PublicKey::from_bytes(key.as_bytes()), Some(key));
            assert_eq!(key.address().to_string(), address);
            assert_eq!(address.parse(), Ok(key.address()));
            let signature = vec![7; SIGNATURE_BYTES[curve as usize]];
            assert_eq!(parse_signature(&key.signature_text(&signature)), Some(signature));
        }
    }

    #[test]
    fn what_is_no_public_key_is_refused_without_being_quoted() {
        let secret = "edsk4FTF78Qf1m2rykGpHqostAiq5gYW4YZEoGUSWBTJr2njsDHSnd";
        assert_eq!(secret.parse::<PublicKey>(), Err(KeyTextError::Private));
        assert_eq!(format!("unencrypted:{secret}").parse::<PublicKey>(), Err(KeyTextError::Private));
        let (good, address) = KEYS[0];
        for wrong in ["", address, &good[1..], &good.replace("v45", "v46"), "0102"] {
            assert_eq!(wrong.parse::<PublicKey>(), Err(KeyTextError::Form), "{wrong}");
        }
        assert!(good.parse::<Address>().is_err() && parse_signature(address).is_none());
        assert_eq!(PublicKey::from_bytes(&[4; 33]), None);
        assert_eq!(PublicKey::from_bytes(&[0; 34]), None);
        assert_eq!(PublicKey::from_bytes(&[]), None);
    }
}
