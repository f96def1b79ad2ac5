//! New shares sign as the key, old shares do not fit to them, and a dealer that lies is named.

use super::*;
use crate::tests::{is_valid, key, shares_of, sign};
use crate::{SignError, check_sets};
use ed25519_dalek::VerifyingKey;
use rand_core::OsRng;

/// What signer 2 changes in what it shows to all, or in its piece for signer 1.
#[derive(Clone, Copy)]
enum Lie {
    None,
    Public(fn(&mut Public)),
    Piece(fn(&mut Vec<u8>)),
}

/// All signers deal and collect. The first error counts.
fn run(begun: Vec<(Dealer, Public)>, lie: Lie) -> Result<Vec<Share>, DealError> {
    let mut shown: BTreeMap<u16, Public> =
        (1..).zip(begun.iter().map(|(_, public)| public.clone())).collect();
    if let Lie::Public(change) = lie {
        change(shown.get_mut(&2).unwrap());
    }
    let dealt: Result<Vec<_>, _> = begun.into_iter().map(|(dealer, _)| dealer.deal(&shown)).collect();
    let (collectors, mut pieces): (Vec<_>, Vec<_>) = dealt?.into_iter().unzip();
    if let Lie::Piece(change) = lie {
        change(pieces[1].get_mut(&1).unwrap());
    }
    let finish = |(id, collector): (u16, Collector)| {
        let got = (1..).zip(&pieces).filter_map(|(from, pieces)| Some((from, pieces.get(&id)?.clone())));
        collector.finish(got.collect())
    };
    (1..).zip(collectors).map(finish).collect()
}

fn create(threshold: u16, signers: u16, lie: Lie) -> Result<Vec<Share>, DealError> {
    let random: Vec<_> = (1..=signers).map(|id| Share::random(id, &mut OsRng).unwrap()).collect();
    reshare(&random.iter().map(Some).collect::<Vec<_>>(), threshold, lie)
}

/// `old` has the old share of each new signer.
fn split_of(old: &[Option<&Share>], threshold: u16, me: u16) -> NewSplit {
    let dealers = (1..).zip(old).filter_map(|(id, share)| Some((id, (*share)?.public()))).collect();
    NewSplit { threshold, signers: old.len(), me, dealers, run: [1; 32] }
}

fn begin(old: &[Option<&Share>], threshold: u16) -> Vec<(Dealer, Public)> {
    (1..)
        .zip(old)
        .map(|(me, share)| split_of(old, threshold, me).begin(*share, &mut OsRng).unwrap())
        .collect()
}

fn reshare(old: &[Option<&Share>], threshold: u16, lie: Lie) -> Result<Vec<Share>, DealError> {
    run(begin(old, threshold), lie)
}

#[track_caller]
fn assert_split(shares: &[Share], threshold: u16, key: &VerifyingKey) {
    check_sets(shares, threshold).unwrap();
    let set: Vec<&Share> = shares.iter().rev().take(threshold.into()).collect();
    assert!(is_valid(key, b"message", &sign(&set, b"message").unwrap()));
    assert!(sign(&set[1..], b"message").is_err(), "fewer than the threshold sign");
}

#[test]
fn a_new_key_signs_with_its_threshold() {
    let mut keys = Vec::new();
    for (threshold, signers) in [(2, 2), (2, 3), (2, 3), (3, 5), (4, 7)] {
        let shares = create(threshold, signers, Lie::None).unwrap();
        let key = VerifyingKey::from_bytes(shares[0].public_key()).unwrap();
        assert_split(&shares, threshold, &key);
        assert!(!keys.contains(&key));
        keys.push(key);
    }
}

#[test]
fn new_shares_are_the_same_key_and_a_stolen_share_does_not_fit_to_them() {
    let key = key();
    let old = shares_of(&key, 2, 3);
    // The machine with share 2 is lost.
    let new = reshare(&[Some(&old[0]), None, Some(&old[2])], 2, Lie::None).unwrap();
    assert_split(&new, 2, &key.verifying_key());
    assert_eq!(sign(&[&new[0], &old[1]], b"message"), Err(SignError::Invalid));
    assert_eq!(sign(&[&old[1], &new[2]], b"message"), Err(SignError::Invalid));

    let five = reshare(&[None, Some(&new[2]), None, Some(&new[0]), Some(&new[1])], 3, Lie::None).unwrap();
    assert_split(&five, 3, &key.verifying_key());
    let three = reshare(&[Some(&five[4]), Some(&five[1]), Some(&five[3])], 2, Lie::None).unwrap();
    assert_split(&three, 2, &key.verifying_key());
}

#[test]
fn too_few_or_foreign_old_shares_have_no_fingerprint() {
    let key = key();
    let (old, again) = (shares_of(&key, 2, 3), shares_of(&key, 2, 3));
    let fit = |old: &[&Share]| {
        fingerprint_of(&key.verifying_key().to_bytes(), old.iter().map(|it| it.public())).is_ok()
    };
    assert!(fit(&[&old[0], &old[2]]) && fit(&[&old[0], &old[1], &old[2]]));
    assert!(!fit(&[]) && !fit(&[&old[0]]) && !fit(&[&old[0], &again[1]]));
    assert!(!fit(&[&old[0], &old[1], &again[2]]) && !fit(&[&old[0], &old[1], &old[1]]));

    // Two invented halves that cancel each other give the key too.
    let mut halves = vec![old[0].public(), old[1].public(), again[2].public()];
    let mut with = |point: EdwardsPoint| {
        halves.truncate(3);
        halves.push(PublicShare::parse(4, &point.compress().0).unwrap());
        halves.clone()
    };
    let (public_key, first) = (key.verifying_key().to_bytes(), with(point(&old[0].public())));
    let as_point = |bytes| CompressedEdwardsY(bytes).decompress().unwrap();
    let missing = (as_point(public_key) - as_point(key_of(&first))) * weight(4, first.iter()).invert();
    let invented = with(point(&first[3]) + missing);
    assert!(key_of(&invented) == public_key && fingerprint_of(&public_key, invented).is_err());
}

#[test]
fn a_dealer_that_lies_is_named() {
    let old = shares_of(&key(), 2, 3);
    let old: Vec<Option<&Share>> = old.iter().map(Some).collect();
    let lies = [
        Lie::Piece(|piece| piece[0] ^= 1),
        Lie::Piece(|piece| piece.truncate(5)),
        Lie::Public(|public| public.truncate(POINT_BYTES)),
        Lie::Public(Public::clear),
        Lie::Public(|public| public.copy_within(..POINT_BYTES, POINT_BYTES)),
        Lie::Public(|public| public.copy_within(POINT_BYTES..2 * POINT_BYTES, 0)),
    ];
    for lie in lies {
        assert_eq!(create(2, 3, lie).unwrap_err(), DealError::Dealer { id: 2 });
        assert_eq!(reshare(&old, 2, lie).unwrap_err(), DealError::Dealer { id: 2 });
    }
}

/// Without its proof, a dealer of a new key could choose its half so that it knows the whole key.
#[test]
fn a_dealer_must_prove_its_own_share_for_this_run_and_threshold() {
    let (old, other) = (shares_of(&key(), 2, 3), Share::random(2, &mut OsRng).unwrap());
    let all: Vec<Option<&Share>> = old.iter().map(Some).collect();
    let show = |split: NewSplit, share| split.begin(Some(share), &mut OsRng).unwrap().1;
    let split = || split_of(&all, 2, 2);
    let mut signed_with_own = show(split(), &other)[..2 * POINT_BYTES].to_vec();
    let own = scalar(&old[1].secret()).unwrap() * weight(2, split().dealers.values());
    let proof = SigningKey::from_scalar(own).unwrap().sign(OsRng, &split().statement(2, &signed_with_own));
    signed_with_own.extend(proof.serialize().unwrap());
    for public in [
        show(NewSplit { threshold: 3, ..split() }, &old[1]),
        show(NewSplit { run: [2; 32], ..split() }, &old[1]),
        show(NewSplit { me: 3, ..split() }, &old[1]),
        show(split(), &other),
        signed_with_own,
    ] {
        let mut begun = begin(&all, 2);
        begun[1].1 = public;
        let shown = (1..).zip(begun.iter().map(|(_, public)| public.clone())).collect();
        assert_eq!(begun.remove(0).0.deal(&shown).err(), Some(DealError::Dealer { id: 2 }));
    }
}

#[test]
fn a_split_has_a_majority_and_this_signer() {
    let error = |signers, me| split_of(&vec![None; signers], 2, me).begin(None, &mut OsRng).err();
    assert_eq!(error(4, 1), Some(DealError::Threshold { threshold: 2, signers: 4 }));
    assert_eq!([0, 1, 3, 4].map(|me| error(3, me).is_none()), [false, true, true, false]);
}

#[test]
fn the_piece_of_each_dealer_is_needed_and_checked() {
    let old = shares_of(&key(), 2, 3);
    let finish = |change: &dyn Fn(&mut BTreeMap<u16, Piece>)| {
        let (dealers, shown): (Vec<_>, Vec<_>) =
            begin(&old.iter().map(Some).collect::<Vec<_>>(), 2).into_iter().unzip();
        let shown = (1..).zip(shown).collect();
        let mut dealt: Vec<_> = dealers.into_iter().map(|dealer| dealer.deal(&shown).unwrap()).collect();
        let mut pieces = BTreeMap::from([(1, dealt[0].1[&2].clone()), (3, dealt[2].1[&2].clone())]);
        change(&mut pieces);
        let (collector, for_others) = dealt.remove(1);
        assert_eq!(for_others.into_keys().collect::<Vec<_>>(), [1, 3], "its own piece stays here");
        collector.finish(pieces).unwrap_err()
    };
    for id in [1, 3] {
        assert_eq!(finish(&|pieces| pieces.get_mut(&id).unwrap()[0] ^= 1), DealError::Dealer { id });
        assert_eq!(finish(&|pieces| drop(pieces.remove(&id))), DealError::Dealer { id });
    }
}
