//! The rounds of one signature.
//!
//! Nonces are a hash of random bytes, the share, the message and the commitments received so far. If a cloned machine
//! repeats its random bytes, the last signer gives the same answer to the same request, and uses other nonces for any
//! other one. So its share stays secret. The other signers of a set need bytes that their clones do not repeat.

use crate::description::Description;
use crate::share::Share;
use frost_ed25519::keys::{PublicKeyPackage, VerifyingShare};
use frost_ed25519::rand_core::{CryptoRng, Error as RandomError, RngCore, impls};
use frost_ed25519::round1::{self, NonceCommitment, SigningCommitments, SigningNonces};
use frost_ed25519::round2::{self, SignatureShare};
use frost_ed25519::{CheaterDetection, Identifier, SigningPackage, VerifyingKey, aggregate_custom};
use sha2::{Digest as _, Sha512};
use std::collections::BTreeMap;
use zeroize::Zeroizing;

/// Why there is no part, or no signature.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum SignError {
    #[error("the commitment or part of signer {signer} is malformed")]
    Malformed { signer: u16 },
    #[error("signer {signer} is in the set twice")]
    Twice { signer: u16 },
    /// The set lacks other signers, or the commitment that this signer made.
    #[error("the set of signers is not the one that this signer began with")]
    OtherSet,
    /// A part is wrong, the shares were not made together, or there are fewer than the threshold.
    #[error("the parts do not give a valid signature")]
    Invalid,
    /// The first part of the set that does not fit to the description of the split. Places start at 0.
    #[error("the part at place {place} of the set does not belong to the split of this key")]
    Wrong { place: usize },
}

/// The public half of one signer's nonces for one message. Reading it takes as long as making it, because each point is
/// checked. So it is read only once.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Commitment {
    signer: u16,
    points: [u8; 64],
    checked: SigningCommitments,
}

impl Commitment {
    /// `None`: these are not two points that nonces can have.
    #[must_use]
    pub fn parse(signer: u16, points: &[u8]) -> Option<Self> {
        let points: [u8; 64] = points.try_into().ok()?;
        let point = |bytes| NonceCommitment::deserialize(bytes).ok();
        let checked = SigningCommitments::new(point(&points[..32])?, point(&points[32..])?);
        Some(Self { signer, points, checked })
    }

    pub fn signer(&self) -> u16 {
        self.signer
    }

    pub fn points(&self) -> &[u8; 64] {
        &self.points
    }
}

/// The secret half of a [`Commitment`]. It works once, and is wiped from memory.
#[derive(derive_more::Debug)]
#[debug("Nonces")]
pub struct Nonces(SigningNonces);

/// One signer's part of a signature. It is not secret, but useless without the others.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Part(pub [u8; 32]);

impl Share {
    /// Makes nonces for this message. `before` has the commitments of the signers before this one; none for the first.
    /// `random` must be fresh for each call.
    pub fn begin(&self, message: &[u8], before: &[Commitment], random: &[u8; 32]) -> (Nonces, Commitment) {
        let mut source = NonceSource::new(&self.secret(), message, before, random);
        let (nonces, commitments) = round1::commit(self.package.signing_share(), &mut source);
        let point = |point: &NonceCommitment| point.serialize().expect("a hash is not zero");
        let points = [point(commitments.hiding()), point(commitments.binding())].concat();
        let points = points.try_into().expect("a point has 32 bytes");
        (Nonces(nonces), Commitment { signer: self.signer(), points, checked: commitments })
    }

    /// This signer's part of the signature. `set` has the commitments of all signers of the set.
    pub fn add(&self, nonces: Nonces, message: &[u8], set: &[Commitment]) -> Result<Part, SignError> {
        let package = package(message, set)?;
        let part = round2::sign(&package, &nonces.0, &self.package).map_err(|_| SignError::OtherSet)?;
        let part = part.serialize().try_into();
        Ok(Part(part.map_err(|_| SignError::Malformed { signer: self.signer() })?))
    }

    /// Joins the parts of a whole set to a signature, and verifies it.
    pub fn join_parts(&self, message: &[u8], parts: &[(Commitment, Part)]) -> Result<[u8; 64], SignError> {
        let (package, parts) = read_parts(message, parts)?;
        let public = PublicKeyPackage::new(BTreeMap::new(), *self.package.verifying_key(), None);
        let signature = aggregate_custom(&package, &parts, &public, CheaterDetection::Disabled);
        let bytes = signature.and_then(|signature| signature.serialize()).map_err(|_| SignError::Invalid)?;
        bytes.try_into().map_err(|_| SignError::Invalid)
    }
}

impl Description {
    /// Verifies each part of a set that gave no valid signature.
    #[must_use]
    pub fn wrong_part(&self, message: &[u8], set: &[(Commitment, Part)]) -> Option<SignError> {
        let (package, parts) = read_parts(message, set).ok()?;
        let half = |id: u16| {
            Some((identifier(id).ok()?, VerifyingShare::deserialize(&self.public_share(id).to_bytes()).ok()?))
        };
        let halves = set.iter().map(|(commitment, _)| half(commitment.signer)).collect::<Option<_>>()?;
        let whole = VerifyingKey::deserialize(&self.public_share(0).to_bytes()).ok()?;
        let public = PublicKeyPackage::new(halves, whole, None);
        let wrong =
            aggregate_custom(&package, &parts, &public, CheaterDetection::AllCheaters).err()?.culprits();
        let is_wrong = |(commitment, _): &(Commitment, Part)| {
            identifier(commitment.signer).is_ok_and(|id| wrong.contains(&id))
        };
        set.iter().position(is_wrong).map(|place| SignError::Wrong { place })
    }
}

fn read_parts(
    message: &[u8],
    parts: &[(Commitment, Part)],
) -> Result<(SigningPackage, BTreeMap<Identifier, SignatureShare>), SignError> {
    let set: Vec<Commitment> = parts.iter().map(|(commitment, _)| *commitment).collect();
    let part = |(commitment, part): &(Commitment, Part)| {
        let signer = commitment.signer;
        let part = SignatureShare::deserialize(&part.0).map_err(|_| SignError::Malformed { signer })?;
        Ok((identifier(signer)?, part))
    };
    Ok((package(message, &set)?, parts.iter().map(part).collect::<Result<_, _>>()?))
}

fn identifier(signer: u16) -> Result<Identifier, SignError> {
    Identifier::try_from(signer).map_err(|_| SignError::Malformed { signer })
}

fn package(message: &[u8], set: &[Commitment]) -> Result<SigningPackage, SignError> {
    let mut commitments = BTreeMap::new();
    for Commitment { signer, checked, .. } in set {
        if commitments.insert(identifier(*signer)?, *checked).is_some() {
            return Err(SignError::Twice { signer: *signer });
        }
    }
    Ok(SigningPackage::new(commitments, message))
}

/// The random bytes that nonces are made from.
pub(crate) struct NonceSource {
    seed: Zeroizing<[u8; 64]>,
    blocks: u64,
}

impl NonceSource {
    pub(crate) fn new(secret: &[u8], message: &[u8], before: &[Commitment], random: &[u8; 32]) -> Self {
        let mut hash = Sha512::new();
        // Each part has a fixed length, except for the last one.
        hash.update(b"interlock nonces v1");
        hash.update(random);
        hash.update(secret);
        hash.update((before.len() as u64).to_le_bytes());
        for Commitment { signer, points, .. } in before {
            hash.update(signer.to_le_bytes());
            hash.update(points);
        }
        hash.update(message);
        Self { seed: Zeroizing::new(hash.finalize().into()), blocks: 0 }
    }
}

impl RngCore for NonceSource {
    fn next_u32(&mut self) -> u32 {
        impls::next_u32_via_fill(self)
    }

    fn next_u64(&mut self) -> u64 {
        impls::next_u64_via_fill(self)
    }

    fn fill_bytes(&mut self, bytes: &mut [u8]) {
        for chunk in bytes.chunks_mut(64) {
            self.blocks += 1;
            let block =
                Sha512::new().chain_update(self.seed.as_slice()).chain_update(self.blocks.to_le_bytes());
            let block = Zeroizing::new(<[u8; 64]>::from(block.finalize()));
            chunk.copy_from_slice(&block[..chunk.len()]);
        }
    }

    fn try_fill_bytes(&mut self, bytes: &mut [u8]) -> Result<(), RandomError> {
        self.fill_bytes(bytes);
        Ok(())
    }
}

impl CryptoRng for NonceSource {}
