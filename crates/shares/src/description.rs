//! The public description of a split. It shows whether shares belong together, and reveals nothing about them.
//!
//! Share files do not contain it. It is derived from the public halves of the shares, so it also exists for shares of
//! Horcrux. The public key and one half less than the threshold fix all other halves. So one signer that lies about its
//! half cannot make a description in which shares that were made together do not fit.

use crate::SIGNERS_MAX;
use crate::deal::sets_of;
use crate::share::Share;
use curve25519_dalek::edwards::CompressedEdwardsY;
use curve25519_dalek::{EdwardsPoint, Scalar};
use sha2::{Digest as _, Sha256};
use std::fmt;

/// The public half of a share: its secret, multiplied with the base point.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PublicShare {
    id: u16,
    point: EdwardsPoint,
}

/// The public halves of all shares that were made together.
#[derive(Debug, Clone)]
pub struct Description {
    /// As many as the threshold, with different ids.
    basis: Vec<PublicShare>,
}

/// The name of a split. New shares of the same key have another one.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Fingerprint([u8; 16]);

impl fmt::Display for Fingerprint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.iter().try_for_each(|byte| write!(f, "{byte:02x}"))
    }
}

impl PublicShare {
    /// `None`: no share has this half.
    #[must_use]
    pub fn parse(id: u16, bytes: &[u8]) -> Option<Self> {
        let point = CompressedEdwardsY::from_slice(bytes).ok()?.decompress()?;
        (id > 0 && point.is_torsion_free()).then_some(Self { id, point })
    }

    pub fn id(&self) -> u16 {
        self.id
    }

    pub fn to_bytes(&self) -> [u8; 32] {
        self.point.compress().to_bytes()
    }
}

impl Share {
    pub fn public(&self) -> PublicShare {
        let bytes = self.package.verifying_share().serialize().ok();
        bytes.and_then(|bytes| PublicShare::parse(self.signer(), &bytes)).expect("`Share::new` checks it")
    }
}

impl Description {
    /// The split of this key that has the most of these halves, and at least `threshold`. Halves after the first
    /// [`SIGNERS_MAX`] are ignored.
    pub fn derive(public_key: &[u8; 32], threshold: u16, halves: &[PublicShare]) -> Option<Self> {
        let halves = &halves[..halves.len().min(SIGNERS_MAX.into())];
        let has_different_ids = |set: &Vec<&PublicShare>| {
            set.iter().all(|it| set.iter().filter(|to| to.id == it.id).count() == 1)
        };
        sets_of(halves, threshold.into())
            .filter(has_different_ids)
            .map(|set| Self { basis: set.into_iter().copied().collect() })
            .filter(|split| split.public_share(0).to_bytes() == *public_key)
            .max_by_key(|split| halves.iter().filter(|half| split.contains(half)).count())
    }

    #[must_use]
    pub fn contains(&self, half: &PublicShare) -> bool {
        self.public_share(half.id) == *half
    }

    /// It is the same, whichever halves the description was derived from.
    pub fn fingerprint(&self) -> Fingerprint {
        let mut hash = Sha256::new_with_prefix(b"interlock split v1");
        for (id, _) in (0..).zip(&self.basis) {
            hash.update(self.public_share(id).to_bytes());
        }
        let hash = hash.finalize();
        Fingerprint(std::array::from_fn(|at| hash[at]))
    }

    /// Lagrange interpolation. Id 0 gives the public key.
    pub(crate) fn public_share(&self, id: u16) -> PublicShare {
        let term = |known: &PublicShare| {
            let (mut above, mut below) = (Scalar::ONE, Scalar::ONE);
            for other in self.basis.iter().filter(|other| other.id != known.id) {
                above *= Scalar::from(id) - Scalar::from(other.id);
                below *= Scalar::from(known.id) - Scalar::from(other.id);
            }
            known.point * (above * below.invert())
        };
        PublicShare { id, point: self.basis.iter().map(term).sum() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::split;
    use rand_core::OsRng;

    #[test]
    fn each_set_of_a_split_gives_the_same_description_and_no_other_share_fits() {
        for (threshold, signers) in [(2, 2), (2, 3), (3, 4), (3, 5)] {
            let [new, old] = [(); 2].map(|()| split(&[7; 32], threshold, signers, &mut OsRng).unwrap());
            let public_key = new[0].public_key();
            let [new, old] = [&new, &old].map(|shares| shares.iter().map(Share::public).collect::<Vec<_>>());
            let derive = |halves: &[PublicShare]| Description::derive(public_key, threshold, halves);
            let fingerprint = derive(&new).unwrap().fingerprint();
            assert_ne!(derive(&old).unwrap().fingerprint(), fingerprint);
            for set in sets_of(&new, threshold.into()) {
                let mut set: Vec<_> = set.into_iter().copied().collect();
                let found = derive(&[&old[..1], &set].concat()).unwrap();
                assert_eq!(found.fingerprint(), fingerprint);
                assert!(new.iter().all(|half| found.contains(half)));
                assert!(!old.iter().any(|half| found.contains(half)));
                set[0] = set[1];
                assert!(derive(&set).is_none(), "a copy of a share counts once");
            }
            assert_eq!(PublicShare::parse(1, &new[0].to_bytes()), Some(new[0]));
        }
    }
}
