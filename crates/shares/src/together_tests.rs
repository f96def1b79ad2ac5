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
    let begin = |me| NewSplit::new(threshold, signers.into(), me)?.of_new_key(&mut OsRng);
    run((1..=signers).map(begin).collect::<Result<_, _>>()?, lie)
}

/// `old` has the old share of each new signer.
fn reshare(old: &[Option<&Share>], threshold: u16, lie: Lie) -> Result<Vec<Share>, DealError> {
    let old_ids: Vec<u16> = old.iter().flatten().map(|share| share.signer()).collect();
    let public_key = *old.iter().flatten().next().unwrap().public_key();
    let begin = |(me, share): (u16, &Option<&Share>)| {
        NewSplit::new(threshold, old.len(), me)?.of_same_key(public_key, *share, &old_ids, &mut OsRng)
    };
    run((1..).zip(old).map(begin).collect::<Result<_, _>>()?, lie)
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
fn too_few_or_foreign_old_shares_give_no_new_ones() {
    let key = key();
    let (old, again) = (shares_of(&key, 2, 3), shares_of(&key, 2, 3));
    let error = |old: &[Option<&Share>]| reshare(old, 2, Lie::None).unwrap_err();
    assert_eq!(error(&[Some(&old[0]), None, None]), DealError::DoNotFit);
    assert_eq!(error(&[Some(&old[0]), Some(&again[1]), None]), DealError::DoNotFit);
    assert_eq!(error(&[Some(&old[0]), Some(&old[1]), Some(&again[2])]), DealError::DoNotFit);
    assert_eq!(error(&[Some(&old[0]), Some(&old[1]), Some(&old[1])]), DealError::Twice { id: 2 });
}

#[test]
fn a_dealer_that_lies_is_named() {
    let old = shares_of(&key(), 2, 3);
    let old: Vec<Option<&Share>> = old.iter().map(Some).collect();
    let other_coefficient = Lie::Public(|public| public.copy_within(..POINT_BYTES, POINT_BYTES));
    let lies = [
        Lie::Piece(|piece| piece[0] ^= 1),
        Lie::Piece(|piece| piece.truncate(5)),
        Lie::Public(|public| public.truncate(POINT_BYTES)),
        other_coefficient,
    ];
    for lie in lies {
        assert_eq!(create(2, 3, lie).unwrap_err(), DealError::Dealer { id: 2 });
        assert_eq!(reshare(&old, 2, lie).unwrap_err(), DealError::Dealer { id: 2 });
    }
    // Without its proof, a dealer could choose its secret so that it knows the whole key.
    let other_secret = Lie::Public(|public| public.copy_within(POINT_BYTES..2 * POINT_BYTES, 0));
    assert_eq!(create(2, 3, other_secret).unwrap_err(), DealError::Dealer { id: 2 });
    assert_eq!(reshare(&old, 2, other_secret).unwrap_err(), DealError::DoNotFit);
}

#[test]
fn a_dealer_cannot_raise_the_threshold() {
    let old = shares_of(&key(), 2, 3);
    let begin = |(share, threshold): (&Share, u16)| {
        let split = NewSplit::new(threshold, 3, share.signer()).unwrap();
        split.of_same_key(*share.public_key(), Some(share), &[1, 2, 3], &mut OsRng).unwrap()
    };
    let mut begun: Vec<_> = old.iter().zip([2, 3, 2]).map(begin).collect();
    let shown = (1..).zip(begun.iter().map(|(_, public)| public.clone())).collect();
    assert_eq!(begun.remove(0).0.deal(&shown).err(), Some(DealError::Dealer { id: 2 }));
}

#[test]
fn a_split_has_a_majority_and_this_signer() {
    assert_eq!(NewSplit::new(2, 4, 1).err(), Some(DealError::Threshold { threshold: 2, signers: 4 }));
    let fits = |me| NewSplit::new(2, 3, me).is_ok();
    assert_eq!([0, 1, 3, 4].map(fits), [false, true, true, false]);
}

#[test]
fn the_piece_of_each_dealer_is_needed_and_checked() {
    let old = shares_of(&key(), 2, 3);
    let finish = |is_new: bool, change: &dyn Fn(&mut BTreeMap<u16, Piece>)| {
        let begin = |share: &Share| {
            let split = NewSplit::new(2, 3, share.signer()).unwrap();
            if is_new {
                split.of_new_key(&mut OsRng).unwrap()
            } else {
                split.of_same_key(*share.public_key(), Some(share), &[1, 2, 3], &mut OsRng).unwrap()
            }
        };
        let (dealers, shown): (Vec<_>, Vec<_>) = old.iter().map(begin).unzip();
        let shown = (1..).zip(shown).collect();
        let mut dealt: Vec<_> = dealers.into_iter().map(|dealer| dealer.deal(&shown).unwrap()).collect();
        let mut pieces = BTreeMap::from([(1, dealt[0].1[&2].clone()), (3, dealt[2].1[&2].clone())]);
        change(&mut pieces);
        let (collector, for_others) = dealt.remove(1);
        assert_eq!(for_others.into_keys().collect::<Vec<_>>(), [1, 3], "its own piece stays here");
        collector.finish(pieces).unwrap_err()
    };
    for id in [1, 3] {
        for is_new in [false, true] {
            assert_eq!(
                finish(is_new, &|pieces| pieces.get_mut(&id).unwrap()[0] ^= 1),
                DealError::Dealer { id }
            );
        }
        assert_eq!(finish(false, &|pieces| drop(pieces.remove(&id))), DealError::Dealer { id });
        assert_eq!(finish(true, &|pieces| drop(pieces.remove(&id))), DealError::Refused);
    }
}
