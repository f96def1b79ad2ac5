//! Signatures of Ethereum validators. Verifying one takes a millisecond, and a history has thousands. So they are
//! verified together, and in smaller groups only if that fails.

use crate::bytes::Digest;
use blst::BLST_ERROR;
use blst::blst_scalar;
use blst::min_pk::{PublicKey, Signature};
use sha2::{Digest as _, Sha256};
use std::collections::BTreeSet;

/// The suite of the consensus specification.
const SUITE: &[u8] = b"BLS_SIG_BLS12381G2_XMD:SHA-256_SSWU_RO_POP_";
/// Size of the random factors that prevent invalid signatures from canceling each other out.
const FACTOR_BITS: usize = 64;

/// The claim that a key signed this root.
#[derive(Debug, Clone)]
pub(crate) struct Claim {
    /// `None` if the key or the signature is not a point on the curve.
    points: Option<(PublicKey, Signature)>,
    root: Digest,
    factor: blst_scalar,
}

impl Claim {
    pub(crate) fn new(public_key: &[u8], root: Digest, signature: &[u8]) -> Self {
        let points = PublicKey::from_bytes(public_key).ok().zip(Signature::from_bytes(signature).ok());
        // The factor depends on the signature, so an attacker who chooses a signature also changes its factor.
        let digest = Sha256::new().chain_update(public_key).chain_update(root.0).chain_update(signature);
        let mut factor = blst_scalar { b: [0; 32] };
        factor.b[..FACTOR_BITS / 8].copy_from_slice(&digest.finalize()[..FACTOR_BITS / 8]);
        factor.b[0] |= 1;
        Self { points, root, factor }
    }
}

/// The indexes of the invalid signatures.
pub(crate) fn false_ones(claims: &[&Claim]) -> BTreeSet<usize> {
    let mut wrong = BTreeSet::new();
    add_false_ones(claims, 0, &mut wrong);
    wrong
}

fn add_false_ones(claims: &[&Claim], first: usize, wrong: &mut BTreeSet<usize>) {
    if claims.is_empty() || hold(claims) {
        return;
    }
    if claims.len() == 1 {
        wrong.insert(first);
        return;
    }
    let (left, right) = claims.split_at(claims.len() / 2);
    add_false_ones(left, first, wrong);
    add_false_ones(right, first + left.len(), wrong);
}

fn hold(claims: &[&Claim]) -> bool {
    let Some(points) = claims.iter().map(|claim| claim.points.as_ref()).collect::<Option<Vec<_>>>() else {
        return false;
    };
    let (keys, signatures): (Vec<_>, Vec<_>) = points.into_iter().map(|(key, signed)| (key, signed)).unzip();
    let roots: Vec<&[u8]> = claims.iter().map(|claim| claim.root.0.as_slice()).collect();
    let factors: Vec<blst_scalar> = claims.iter().map(|claim| claim.factor.clone()).collect();
    let verified = Signature::verify_multiple_aggregate_signatures(
        &roots,
        SUITE,
        &keys,
        true,
        &signatures,
        true,
        &factors,
        FACTOR_BITS,
    );
    verified == BLST_ERROR::BLST_SUCCESS
}

#[cfg(test)]
mod tests {
    use super::*;
    use blst::min_pk::SecretKey;

    fn claims(count: u8) -> Vec<Claim> {
        let claim = |number: u8| {
            let secret = SecretKey::key_gen(&[number % 5; 32], &[]).unwrap();
            let root = Digest([number; 32]);
            let signature = secret.sign(&root.0, SUITE, &[]).to_bytes();
            Claim::new(&secret.sk_to_pk().to_bytes(), root, &signature)
        };
        (0..count).map(claim).collect()
    }

    fn wrong(claims: &[Claim]) -> Vec<usize> {
        false_ones(&claims.iter().collect::<Vec<_>>()).into_iter().collect()
    }

    #[test]
    fn each_false_one_among_many_is_named() {
        let mut all = claims(40);
        assert_eq!(wrong(&all), [0; 0]);
        assert_eq!(wrong(&[]), [0; 0]);
        all[3].root.0[0] ^= 1;
        all[39].points = None;
        assert_eq!(wrong(&all), [3, 39]);
    }

    /// Without the factors, these two would be accepted, because the sum of the signatures is correct.
    #[test]
    fn two_false_ones_do_not_make_up_for_each_other() {
        let mut all = claims(6);
        let (first, second) = (all[1].points.unwrap().1, all[2].points.unwrap().1);
        all[1].points.as_mut().unwrap().1 = second;
        all[2].points.as_mut().unwrap().1 = first;
        assert_eq!(wrong(&all), [1, 2]);
    }

    #[test]
    fn what_is_no_point_is_false() {
        let root = Digest([1; 32]);
        assert_eq!(wrong(&[Claim::new(&[7; 48], root, &[7; 96]), Claim::new(&[], root, &[])]), [0, 1]);
        // The neutral element is a "signature" of everything with the neutral key.
        let (mut key, mut signature) = ([0; 48], [0; 96]);
        (key[0], signature[0]) = (0xc0, 0xc0);
        assert_eq!(wrong(&[Claim::new(&key, root, &signature)]), [0]);
    }
}
