//! Signers make new shares together. The whole key is never in one place.
//!
//! Each signer with an old share is a dealer. It weights its share so that the secrets of all dealers add up to the
//! key, and splits this secret. It shows all signers its [`Public`] coefficients, with a proof that it knows the
//! secret. Then it gives each of them one [`Piece`]. A new share is the sum of the pieces of all dealers.
//!
//! For a new key, each signer takes a [random share](Share::random) as its old one. These are the equations of the key
//! generation of FROST. The caller must keep each piece secret from all other signers, and must check that all signers
//! got the same coefficients.

use crate::sign::NonceSource;
use crate::{DealError, Description, Fingerprint, PublicShare, SIGNERS_MAX, Share, check_threshold};
use curve25519_dalek::edwards::CompressedEdwardsY;
use curve25519_dalek::{EdwardsPoint, Scalar};
use frost_ed25519::keys::{
    self, IdentifierList, SecretShare, SigningShare, VerifiableSecretSharingCommitment as Coefficients,
};
use frost_ed25519::rand_core::{CryptoRng, RngCore};
use frost_ed25519::{Identifier, Signature, SigningKey, VerifyingKey};
use std::collections::BTreeMap;
use zeroize::Zeroizing;

const POINT_BYTES: usize = 32;

/// What a dealer shows to all signers: its coefficients, and its proof.
pub type Public = Vec<u8>;
/// What a dealer gives to one signer.
pub type Piece = Zeroizing<Vec<u8>>;

/// The split that the signers make. Ids of the new shares are 1 to `signers`.
#[derive(Debug, Clone)]
pub struct NewSplit {
    pub threshold: u16,
    pub signers: usize,
    /// The id of the new share of this signer.
    pub me: u16,
    /// The public halves of the old shares, by the ids of the new shares of their signers.
    pub dealers: BTreeMap<u16, PublicShare>,
    /// A proof is valid only for this value. It must cover the keys that encrypt the pieces.
    pub run: [u8; 32],
}

/// The state of one signer before it has the coefficients of the others.
pub struct Dealer {
    split: NewSplit,
    /// Empty if this signer has no old share.
    pieces: BTreeMap<u16, Piece>,
}

/// The state of one signer while it waits for the pieces of the others.
pub struct Collector {
    split: NewSplit,
    coefficients: BTreeMap<u16, Coefficients>,
    own: Option<Piece>,
}

impl Share {
    /// The contribution of one signer to a new key. The key is not known yet, so this share names its own half.
    pub fn random(id: u16, random: &mut (impl RngCore + CryptoRng)) -> Result<Self, DealError> {
        let secret = SigningKey::new(random);
        Ok(Self::new(id, &Zeroizing::new(secret.serialize()), &VerifyingKey::from(&secret).serialize()?)?)
    }
}

impl NewSplit {
    /// A signer without an old share deals nothing, so its [`Public`] is empty.
    pub fn begin(
        self,
        old: Option<&Share>,
        random: &mut (impl RngCore + CryptoRng),
    ) -> Result<(Dealer, Public), DealError> {
        let signers = check_threshold(self.threshold, self.signers)?;
        if !(1..=signers).contains(&self.me) {
            return Err(DealError::Refused);
        }
        let (mut public, mut pieces) = (Public::new(), BTreeMap::new());
        if let Some(old) = old {
            let weight = weight(old.signer(), self.dealers.values());
            let secret = SigningKey::from_scalar(scalar(&old.secret()).ok_or(DealError::Refused)? * weight)?;
            let (dealt, _) = keys::split(&secret, signers, self.threshold, IdentifierList::Default, random)?;
            // The map is in the order of the ids.
            for (id, piece) in (1..).zip(dealt.values()) {
                public = piece.commitment().serialize_whole()?;
                pieces.insert(id, Zeroizing::new(piece.signing_share().serialize()));
            }
            let mut seed = Zeroizing::new([0; 32]);
            random.fill_bytes(&mut *seed);
            let statement = self.statement(self.me, &public);
            let nonces = NonceSource::new(&old.secret(), &statement, &[], &seed);
            public.extend(secret.sign(nonces, &statement).serialize()?);
        }
        Ok((Dealer { split: self, pieces }, public))
    }

    /// What a dealer signs with its secret.
    fn statement(&self, dealer: u16, coefficients: &[u8]) -> Vec<u8> {
        [b"interlock dealer v1", &self.run[..], &dealer.to_le_bytes(), coefficients].concat()
    }

    /// The coefficients of a dealer, if it proves that it deals its old share in this run.
    fn verify(&self, dealer: u16, half: &PublicShare, public: &[u8]) -> Option<Coefficients> {
        // With more coefficients, a dealer would raise the threshold.
        let (coefficients, proof) = public.split_at_checked(usize::from(self.threshold) * POINT_BYTES)?;
        // The first coefficient is the public half of the dealt secret.
        let secret = (point(half) * weight(half.id(), self.dealers.values())).compress().0;
        let (key, proof) = (VerifyingKey::deserialize(&secret).ok()?, Signature::deserialize(proof).ok()?);
        let is_proven = key.verify(&self.statement(dealer, coefficients), &proof).is_ok();
        let is_its_share = coefficients.starts_with(&secret);
        Coefficients::deserialize_whole(coefficients).ok().filter(|_| is_proven && is_its_share)
    }
}

impl Dealer {
    /// Checks what all signers showed, and only then returns the pieces for the others. Both are by the new ids.
    pub fn deal(self, shown: &BTreeMap<u16, Public>) -> Result<(Collector, BTreeMap<u16, Piece>), DealError> {
        let Self { split, mut pieces } = self;
        let verify = |(id, half): (&u16, &PublicShare)| {
            let verified = shown.get(id).and_then(|public| split.verify(*id, half, public));
            Ok((*id, verified.ok_or(DealError::Dealer { id: *id })?))
        };
        let coefficients = split.dealers.iter().map(verify).collect::<Result<_, DealError>>()?;
        let own = pieces.remove(&split.me);
        Ok((Collector { split, coefficients, own }, pieces))
    }
}

impl Collector {
    /// Checks the pieces from the other dealers, and adds them to the new share.
    pub fn finish(self, mut pieces: BTreeMap<u16, Piece>) -> Result<Share, DealError> {
        let Self { split, coefficients, own } = self;
        pieces.extend(own.map(|own| (split.me, own)));
        let mut sum = Zeroizing::new(Scalar::ZERO);
        for (id, coefficients) in coefficients {
            let wrong = DealError::Dealer { id };
            let piece = pieces.get(&id).ok_or(wrong)?;
            let value = SigningShare::deserialize(piece).map_err(|_| wrong)?;
            let dealt = SecretShare::new(Identifier::try_from(split.me)?, value, coefficients);
            dealt.verify().map_err(|_| wrong)?;
            *sum += scalar(piece).ok_or(wrong)?;
        }
        let halves: Vec<_> = split.dealers.into_values().collect();
        Ok(Share::new(split.me, sum.as_bytes(), &key_of(&halves))?)
    }
}

/// The fingerprint of the split of this key that has all these halves.
///
/// # Errors
/// If there is none, or they are fewer than its threshold.
pub fn fingerprint_of(
    public_key: &[u8; 32],
    halves: impl IntoIterator<Item = PublicShare>,
) -> Result<Fingerprint, DealError> {
    let halves = &halves.into_iter().collect::<Vec<_>>();
    let has_id_twice = |half: &PublicShare| halves.iter().filter(|it| it.id() == half.id()).count() > 1;
    if halves.iter().any(has_id_twice) || key_of(halves) != *public_key {
        return Err(DealError::DoNotFit);
    }
    // The lowest threshold counts: with a higher one, invented halves could fit.
    let lowest = (2..=SIGNERS_MAX).find_map(|threshold| Description::derive(public_key, threshold, halves));
    let split = lowest.filter(|split| halves.iter().all(|half| split.contains(half)));
    Ok(split.ok_or(DealError::DoNotFit)?.fingerprint())
}

/// The public key that all these halves give together. Their ids must differ.
fn key_of(halves: &[PublicShare]) -> [u8; 32] {
    let terms = halves.iter().map(|half| point(half) * weight(half.id(), halves.iter()));
    terms.sum::<EdwardsPoint>().compress().0
}

/// The Lagrange coefficient at 0 of one share among these.
fn weight<'a>(id: u16, halves: impl Iterator<Item = &'a PublicShare>) -> Scalar {
    let others = halves.map(PublicShare::id).filter(|other| *other != id).map(Scalar::from);
    others.map(|other| other * (other - Scalar::from(id)).invert()).product()
}

fn scalar(bytes: &[u8]) -> Option<Scalar> {
    Scalar::from_canonical_bytes(bytes.try_into().ok()?).into()
}

fn point(half: &PublicShare) -> EdwardsPoint {
    CompressedEdwardsY(half.to_bytes()).decompress().expect("it was a point before")
}

#[cfg(test)]
#[path = "together_tests.rs"]
mod tests;
