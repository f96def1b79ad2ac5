//! Splits a key into shares, and joins shares to the key again. Both need the whole key in memory, so they belong on an
//! offline machine.

use crate::SIGNERS_MAX;
use crate::share::{Share, ShareError};
use frost_ed25519::keys::{self, IdentifierList, KeyPackage};
use frost_ed25519::rand_core::{CryptoRng, RngCore};
use frost_ed25519::{SigningKey, VerifyingKey};
use zeroize::Zeroizing;

/// Order of the group of Ed25519, lowest byte first.
const ORDER: [u8; 32] = [
    0xed, 0xd3, 0xf5, 0x5c, 0x1a, 0x63, 0x12, 0x58, 0xd6, 0x9c, 0xf7, 0xa2, 0xde, 0xf9, 0xde, 0x14, 0, 0, 0,
    0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0x10,
];

/// Why a key was not split, or shares were not joined.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum DealError {
    #[error("a split key has 2 to {SIGNERS_MAX} signers, not {signers}")]
    Signers { signers: usize },
    #[error("the threshold for {signers} signers is {} to {signers}, not {threshold}", signers / 2 + 1)]
    Threshold { threshold: u16, signers: u16 },
    #[error(transparent)]
    Share(#[from] ShareError),
    #[error("the shares have different public keys: they are of different keys")]
    OtherKey,
    #[error("two of the shares have id {id}: give each share once")]
    Twice { id: u16 },
    #[error(
        "the shares do not give the private key of their public key: there are too few, or they were not made together"
    )]
    DoNotFit,
    #[error("the signer with new share {id} dealt a wrong piece")]
    Dealer { id: u16 },
    #[error("the key cannot be split")]
    Refused,
}

/// The library refuses only values that this crate checks before, or that random numbers never give.
impl From<frost_ed25519::Error> for DealError {
    fn from(_: frost_ed25519::Error) -> Self {
        Self::Refused
    }
}

/// Each way to choose `size` of at most [`SIGNERS_MAX`] members. They keep their order.
pub fn sets_of<T>(members: &[T], size: usize) -> impl Iterator<Item = Vec<&T>> {
    let sets = (0_u32..1 << members.len()).filter(move |set| set.count_ones() as usize == size);
    sets.map(|set| (0..members.len()).filter(|at| set & (1 << at) != 0).map(|at| &members[at]).collect())
}

/// Checks that the threshold is a majority of the signers, so that two sets of signers always overlap. Returns the
/// number of signers.
pub fn check_threshold(threshold: u16, signers: usize) -> Result<u16, DealError> {
    let count = u16::try_from(signers).ok().filter(|count| (2..=SIGNERS_MAX).contains(count));
    let count = count.ok_or(DealError::Signers { signers })?;
    if 2 * u32::from(threshold) > u32::from(count) && threshold <= count {
        Ok(count)
    } else {
        Err(DealError::Threshold { threshold, signers: count })
    }
}

/// Splits a private key into shares with the ids 1 to `signers`. `scalar` is the secret scalar of the key, reduced.
pub fn split(
    scalar: &[u8; 32],
    threshold: u16,
    signers: usize,
    random: &mut (impl RngCore + CryptoRng),
) -> Result<Vec<Share>, DealError> {
    let count = check_threshold(threshold, signers)?;
    let key = SigningKey::deserialize(scalar)?;
    let public_key = VerifyingKey::from(&key).serialize()?;
    let (dealt, _) = keys::split(&key, count, threshold, IdentifierList::Default, random)?;
    // The map is in the order of the ids.
    let share = |(id, share): (u16, &keys::SecretShare)| {
        let secret = Zeroizing::new(share.signing_share().serialize());
        Ok(Share::new(id, &secret, &public_key)?)
    };
    let shares = (1..).zip(dealt.values()).map(share).collect::<Result<Vec<_>, DealError>>()?;
    check_sets(&shares, threshold)?;
    Ok(shares)
}

/// Checks that each set with as many shares as the threshold gives the same key.
pub fn check_sets(shares: &[Share], threshold: u16) -> Result<(), DealError> {
    check_threshold(threshold, shares.len())?;
    sets_of(shares, threshold.into()).try_for_each(|set| reconstruct_key(&set).map(drop))
}

fn reconstruct_key(shares: &[&Share]) -> Result<SigningKey, DealError> {
    let [first, ..] = shares else { return Err(DealError::Signers { signers: 0 }) };
    if shares.iter().any(|share| share.public_key() != first.public_key()) {
        return Err(DealError::OtherKey);
    }
    let mut ids = std::collections::BTreeSet::new();
    if let Some(again) = shares.iter().find(|share| !ids.insert(share.signer())) {
        return Err(DealError::Twice { id: again.signer() });
    }
    let packages: Vec<KeyPackage> = shares.iter().map(|share| share.package.clone()).collect();
    let key = keys::reconstruct(&packages).map_err(|_| DealError::DoNotFit)?;
    let public_key = VerifyingKey::from(&key).serialize().map_err(|_| DealError::DoNotFit)?;
    if public_key == first.public_key() { Ok(key) } else { Err(DealError::DoNotFit) }
}

/// Whether the scalar of an expanded key has the bits that RFC 8032 fixes.
pub(crate) fn has_fixed_bits(scalar: &[u8]) -> bool {
    scalar[0] & 7 == 0 && scalar[31] & 0xc0 == 0x40
}

/// Joins shares to the whole key. Returns the expanded form of RFC 8032: the secret scalar, and 32 bytes that make the
/// nonces of its signatures. The original of these bytes is not in the shares, so give random ones.
///
/// Half of the keys that never had a seed have no scalar with the bits of RFC 8032. Their scalar is returned reduced.
pub fn join(shares: &[Share], random: &[u8; 32]) -> Result<Zeroizing<[u8; 64]>, DealError> {
    let key = reconstruct_key(&shares.iter().collect::<Vec<_>>())?;
    let scalar = Zeroizing::new(key.serialize());
    let mut expanded = Zeroizing::new([0; 64]);
    expanded[..32].copy_from_slice(&scalar);
    expanded[32..].copy_from_slice(random);
    // Programs set and clear some bits of the scalar before they use it. So add the group order, which keeps the key,
    // until the number has these bits already. At most one of these numbers has them.
    for _ in 0..8 {
        if has_fixed_bits(&expanded[..32]) {
            return Ok(expanded);
        }
        let mut carry = 0;
        for (byte, order) in expanded.iter_mut().zip(ORDER) {
            let sum = u16::from(*byte) + u16::from(order) + carry;
            (*byte, carry) = (sum.to_le_bytes()[0], sum >> 8);
        }
    }
    expanded[..32].copy_from_slice(&scalar);
    Ok(expanded)
}
