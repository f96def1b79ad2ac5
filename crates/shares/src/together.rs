//! Signers make new shares together. The whole key is never in one place.
//!
//! A dealer splits a secret of its own. It shows its [`Public`] coefficients to all signers, and gives each of them one
//! [`Piece`]. A new share is the sum of the pieces of all dealers. The caller must keep each piece secret from all
//! other signers, and must check that all signers got the same coefficients.
//!
//! - A new key: each signer deals a random secret, and proves that it knows it. This is the key generation of FROST.
//! - The same key: each signer with an old share deals this share, weighted so that the secrets add up to the key.

use crate::deal::{DealError, check_threshold};
use crate::share::Share;
use curve25519_dalek::edwards::CompressedEdwardsY;
use curve25519_dalek::{EdwardsPoint, Scalar};
use frost_ed25519::keys::dkg::{self, round1, round2};
use frost_ed25519::keys::{
    self, IdentifierList, SecretShare, SigningShare, VerifiableSecretSharingCommitment,
};
use frost_ed25519::rand_core::{CryptoRng, RngCore};
use frost_ed25519::{Error as FrostError, Identifier, Signature, SigningKey};
use std::collections::BTreeMap;
use zeroize::Zeroizing;

const POINT_BYTES: usize = 32;

/// What a dealer shows to all signers.
pub type Public = Vec<u8>;
/// What a dealer gives to one signer.
pub type Piece = Zeroizing<Vec<u8>>;

/// The split that the signers make. Ids of the new shares are 1 to `signers`.
#[derive(Debug, Clone, Copy)]
pub struct NewSplit {
    threshold: u16,
    signers: u16,
    /// The id of the new share of this signer.
    me: u16,
}

/// The state of one signer before it has the coefficients of the others.
pub struct Dealer {
    split: NewSplit,
    secret: Secret,
}

enum Secret {
    NewKey(round1::SecretPackage),
    /// No pieces if this signer has no old share.
    SameKey {
        public_key: [u8; 32],
        pieces: BTreeMap<u16, Piece>,
    },
}

/// The state of one signer while it waits for the pieces of the others.
pub struct Collector {
    split: NewSplit,
    expected: Expected,
}

enum Expected {
    NewKey { secret: round2::SecretPackage, packages: BTreeMap<Identifier, round1::Package> },
    SameKey { public_key: [u8; 32], coefficients: BTreeMap<u16, Coefficients>, own: Option<Piece> },
}

type Coefficients = VerifiableSecretSharingCommitment;

impl NewSplit {
    /// # Errors
    /// If the threshold is not above half of the signers, or `me` is none of them.
    pub fn new(threshold: u16, signers: usize, me: u16) -> Result<Self, DealError> {
        let signers = check_threshold(threshold, signers)?;
        if (1..=signers).contains(&me) {
            Ok(Self { threshold, signers, me })
        } else {
            Err(DealError::Refused)
        }
    }

    /// Begins a key that does not exist yet.
    ///
    /// # Errors
    /// See [`DealError`].
    pub fn of_new_key(self, random: &mut (impl RngCore + CryptoRng)) -> Result<(Dealer, Public), DealError> {
        let (secret, package) = dkg::part1(identifier(self.me)?, self.signers, self.threshold, random)?;
        let public = [package.commitment().serialize_whole()?, package.proof_of_knowledge().serialize()?];
        Ok((Dealer { split: self, secret: Secret::NewKey(secret) }, public.concat()))
    }

    /// Begins new shares of an existing key. `old_ids` has the ids of all old shares that take part. A signer without
    /// an old share deals nothing, so its [`Public`] is empty.
    ///
    /// # Errors
    /// See [`DealError`].
    pub fn of_same_key(
        self,
        public_key: [u8; 32],
        old: Option<&Share>,
        old_ids: &[u16],
        random: &mut (impl RngCore + CryptoRng),
    ) -> Result<(Dealer, Public), DealError> {
        let (mut public, mut pieces) = (Public::new(), BTreeMap::new());
        if let Some(old) = old {
            let weighted = scalar(&old.secret()).ok_or(DealError::Refused)? * weight(old.signer(), old_ids)?;
            let secret = SigningKey::from_scalar(weighted)?;
            let (dealt, _) =
                keys::split(&secret, self.signers, self.threshold, IdentifierList::Default, random)?;
            // The map is in the order of the ids.
            for (id, piece) in (1..).zip(dealt.values()) {
                public = piece.commitment().serialize_whole()?;
                pieces.insert(id, Zeroizing::new(piece.signing_share().serialize()));
            }
        }
        Ok((Dealer { split: self, secret: Secret::SameKey { public_key, pieces } }, public))
    }

    fn coefficients(self, dealer: u16, bytes: &[u8]) -> Result<Coefficients, DealError> {
        // With more coefficients, a dealer would raise the threshold.
        let has_threshold = bytes.len() == usize::from(self.threshold) * POINT_BYTES;
        let read = Coefficients::deserialize_whole(bytes).ok().filter(|_| has_threshold);
        read.ok_or(DealError::Dealer { id: dealer })
    }

    /// Converts an error of FROST. The result names the faulty dealer, if FROST identified one.
    fn blame(self, error: &FrostError) -> DealError {
        let (FrostError::InvalidProofOfKnowledge { culprit }
        | FrostError::InvalidSecretShare { culprit: Some(culprit) }) = error
        else {
            return DealError::Refused;
        };
        let id = (1..=self.signers).find(|id| identifier(*id).is_ok_and(|id| id == *culprit));
        id.map_or(DealError::Refused, |id| DealError::Dealer { id })
    }
}

impl Dealer {
    /// Checks what all signers showed, this one too. Returns the pieces for the others. Both are by the ids of the new
    /// shares.
    ///
    /// # Errors
    /// See [`DealError`].
    pub fn deal(self, shown: &BTreeMap<u16, Public>) -> Result<(Collector, BTreeMap<u16, Piece>), DealError> {
        let Self { split, secret } = self;
        let (expected, pieces) = match secret {
            Secret::NewKey(secret) => {
                let package = |(id, public): (&u16, &Public)| {
                    let (coefficients, proof) = public.split_at(public.len().saturating_sub(2 * POINT_BYTES));
                    let proof = Signature::deserialize(proof).map_err(|_| DealError::Dealer { id: *id })?;
                    Ok((
                        identifier(*id)?,
                        round1::Package::new(split.coefficients(*id, coefficients)?, proof),
                    ))
                };
                let others = shown.iter().filter(|(id, _)| **id != split.me);
                let packages = others.map(package).collect::<Result<_, DealError>>()?;
                let (secret, dealt) = dkg::part2(secret, &packages).map_err(|error| split.blame(&error))?;
                let piece = |piece: &round2::Package| Zeroizing::new(piece.signing_share().serialize());
                let pieces = (1..).filter(|id| *id != split.me).zip(dealt.values().map(piece)).collect();
                (Expected::NewKey { secret, packages }, pieces)
            }
            Secret::SameKey { public_key, mut pieces } => {
                let dealers = shown.iter().filter(|(_, public)| !public.is_empty());
                let read = |(id, public): (&u16, &Public)| Ok((*id, split.coefficients(*id, public)?));
                let coefficients = dealers.clone().map(read).collect::<Result<_, DealError>>()?;
                // The first coefficient is the public half of the dealt secret.
                let secrets = dealers.filter_map(|(_, public)| point(&public[..POINT_BYTES]));
                if secrets.sum::<EdwardsPoint>().compress().0 != public_key {
                    return Err(DealError::DoNotFit);
                }
                let own = pieces.remove(&split.me);
                (Expected::SameKey { public_key, coefficients, own }, pieces)
            }
        };
        Ok((Collector { split, expected }, pieces))
    }
}

impl Collector {
    /// Checks the pieces from the other dealers, and adds them to the new share.
    ///
    /// # Errors
    /// See [`DealError`].
    pub fn finish(self, mut pieces: BTreeMap<u16, Piece>) -> Result<Share, DealError> {
        let Self { split, expected } = self;
        let read =
            |id: u16, piece: &Piece| SigningShare::deserialize(piece).map_err(|_| DealError::Dealer { id });
        match expected {
            Expected::NewKey { secret, packages } => {
                let piece = |(id, piece): (&u16, &Piece)| {
                    Ok((identifier(*id)?, round2::Package::new(read(*id, piece)?)))
                };
                let pieces = pieces.iter().map(piece).collect::<Result<_, DealError>>()?;
                let (key, _) =
                    dkg::part3(&secret, &packages, &pieces).map_err(|error| split.blame(&error))?;
                let secret = Zeroizing::new(key.signing_share().serialize());
                Ok(Share::new(split.me, &secret, &key.verifying_key().serialize()?)?)
            }
            Expected::SameKey { public_key, coefficients, own } => {
                pieces.extend(own.map(|own| (split.me, own)));
                let mut sum = Zeroizing::new(Scalar::ZERO);
                for (id, coefficients) in coefficients {
                    let wrong = DealError::Dealer { id };
                    let piece = pieces.get(&id).ok_or(wrong)?;
                    let dealt = SecretShare::new(identifier(split.me)?, read(id, piece)?, coefficients);
                    dealt.verify().map_err(|_| wrong)?;
                    *sum += scalar(piece).ok_or(wrong)?;
                }
                Ok(Share::new(split.me, sum.as_bytes(), &public_key)?)
            }
        }
    }
}

/// The Lagrange coefficient at 0 of one share among these.
fn weight(id: u16, ids: &[u16]) -> Result<Scalar, DealError> {
    if let Some((_, id)) = ids.iter().enumerate().find(|(at, id)| ids[..*at].contains(id)) {
        return Err(DealError::Twice { id: *id });
    }
    let others = ids.iter().filter(|other| **other != id).map(|other| Scalar::from(*other));
    Ok(others.map(|other| other * (other - Scalar::from(id)).invert()).product())
}

fn identifier(id: u16) -> Result<Identifier, DealError> {
    Ok(Identifier::try_from(id)?)
}

fn scalar(bytes: &[u8]) -> Option<Scalar> {
    Scalar::from_canonical_bytes(bytes.try_into().ok()?).into()
}

fn point(bytes: &[u8]) -> Option<EdwardsPoint> {
    CompressedEdwardsY::from_slice(bytes).ok()?.decompress()
}

#[cfg(test)]
#[path = "together_tests.rs"]
mod tests;
