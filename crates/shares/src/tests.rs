//! Each set of signers signs as the whole key, and anything less signs nothing. ed25519-dalek judges the signatures.

use super::*;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use ed25519_dalek::{Signature, SigningKey, VerifyingKey};
use rand_core::{OsRng, RngCore as _};

fn random() -> [u8; 32] {
    let mut bytes = [0; 32];
    OsRng.fill_bytes(&mut bytes);
    bytes
}

pub(crate) fn key() -> SigningKey {
    SigningKey::from_bytes(&random())
}

pub(crate) fn shares_of(key: &SigningKey, threshold: u16, signers: usize) -> Vec<Share> {
    split(&key.to_scalar().to_bytes(), threshold, signers, &mut OsRng).unwrap()
}

impl Share {
    /// The last signer's commitment and part.
    fn answer(
        &self,
        message: &[u8],
        before: &[Commitment],
        random: &[u8; 32],
    ) -> Result<(Commitment, Part), SignError> {
        let (nonces, ours) = self.begin(message, before, random);
        Ok((ours, self.add(nonces, message, &[before, &[ours]].concat())?))
    }
}

/// All signers of a set sign: the first asks, the last answers, and the others add their part on the way back.
pub(crate) fn sign(set: &[&Share], message: &[u8]) -> Result<[u8; 64], SignError> {
    let (last, others) = set.split_last().unwrap();
    let (mut begun, mut commitments) = (Vec::new(), Vec::new());
    for share in others {
        let (nonces, commitment) = share.begin(message, &commitments, &random());
        commitments.push(commitment);
        begun.push((share, nonces, commitment));
    }
    let (commitment, part) = last.answer(message, &commitments, &random())?;
    commitments.push(commitment);
    let mut parts = vec![(commitment, part)];
    for (share, nonces, commitment) in begun {
        parts.push((commitment, share.add(nonces, message, &commitments)?));
    }
    set[0].join_parts(message, &parts)
}

pub(crate) fn is_valid(key: &VerifyingKey, message: &[u8], signature: &[u8; 64]) -> bool {
    key.verify_strict(message, &Signature::from_bytes(signature)).is_ok()
}

#[test]
fn every_set_signs_as_the_whole_key() {
    for (threshold, signers, sets) in [(2, 2, 1), (2, 3, 3), (3, 4, 4), (3, 5, 10), (4, 5, 5), (4, 7, 35)] {
        let key = key();
        let shares = shares_of(&key, threshold, signers);
        assert_eq!(sets_of(&shares, threshold.into()).count(), sets);
        for set in sets_of(&shares, threshold.into()) {
            let signature = sign(&set, b"message").unwrap();
            assert!(is_valid(&key.verifying_key(), b"message", &signature), "{set:?} of {signers}");
        }
    }
}

#[test]
fn too_few_or_foreign_shares_sign_nothing() {
    let (key, other) = (key(), key());
    let three = shares_of(&key, 3, 5);
    assert_eq!(sign(&[&three[0], &three[1]], b"message"), Err(SignError::Invalid));
    assert_eq!(sign(&[&three[0]], b"message"), Err(SignError::OtherSet), "alone");
    let (ours, again, theirs) = (shares_of(&key, 2, 3), shares_of(&key, 2, 3), shares_of(&other, 2, 3));
    assert_eq!(sign(&[&ours[0], &theirs[1]], b"message"), Err(SignError::Invalid));
    assert_eq!(sign(&[&ours[0], &again[1]], b"message"), Err(SignError::Invalid), "of another split");
    // One share more than necessary is no problem.
    assert!(sign(&ours.iter().collect::<Vec<_>>(), b"message").is_ok());
}

#[test]
fn a_changed_answer_gives_no_signature() {
    let shares = shares_of(&key(), 2, 3);
    let (first, last) = (&shares[0], &shares[1]);
    let finish = |change: fn(&mut Commitment, &mut Part)| {
        let (nonces, ours) = first.begin(b"message", &[], &random());
        let (mut theirs, mut part) = last.answer(b"message", &[ours], &random()).unwrap();
        change(&mut theirs, &mut part);
        let own = first.add(nonces, b"message", &[ours, theirs])?;
        first.join_parts(b"message", &[(ours, own), (theirs, part)])
    };
    assert!(finish(|_, _| {}).is_ok());
    assert_eq!(finish(|_, part| part.0[0] ^= 1), Err(SignError::Invalid));
    assert_eq!(finish(|_, part| part.0 = [0xff; 32]), Err(SignError::Malformed { signer: 2 }));
    assert_eq!(
        finish(|theirs, _| *theirs = Commitment::parse(3, theirs.points()).unwrap()),
        Err(SignError::Invalid)
    );
    assert_eq!(
        finish(|theirs, _| *theirs = Commitment::parse(0, theirs.points()).unwrap()),
        Err(SignError::Malformed { signer: 0 })
    );
    assert_eq!(
        finish(|theirs, _| *theirs = Commitment::parse(1, theirs.points()).unwrap()),
        Err(SignError::Twice { signer: 1 })
    );
    // The neutral element would cancel the nonces of a signer.
    let mut neutral = [0; 64];
    (neutral[0], neutral[32]) = (1, 1);
    assert_eq!(Commitment::parse(2, &neutral), None);
}

/// Invariant: no nonce serves two messages or two sets of commitments, even if a clone repeats its random bytes.
#[test]
fn repeated_random_bytes_repeat_no_nonce() {
    let shares = shares_of(&key(), 2, 3);
    let (last, clone) = (&shares[1], Share::parse(&shares[1].to_text()).unwrap());
    let random = random();
    let asked = |by: usize, message: &[u8]| shares[by].begin(message, &[], &self::random()).1;
    let (ours, again, gamma) = (asked(0, b"a"), asked(0, b"a"), asked(2, b"a"));
    let known = last.answer(b"a", &[ours], &random).unwrap();
    assert_eq!(clone.answer(b"a", &[ours], &random).unwrap(), known, "the same request, the same answer");
    let others = [(b"b", ours), (b"a", again), (b"a", gamma)];
    for (message, before) in others {
        assert_ne!(clone.answer(message, &[before], &random).unwrap().0.points(), known.0.points());
    }
    assert_ne!(last.answer(b"a", &[ours], &self::random()).unwrap().0.points(), known.0.points());
    // A first signer has only the message.
    assert_ne!(last.begin(b"a", &[], &random).1, last.begin(b"b", &[], &random).1);
}

#[test]
fn share_files_have_the_format_of_horcrux() {
    let key = key();
    let shares = shares_of(&key, 2, 3);
    for (id, share) in (1..).zip(&shares) {
        let text = share.to_text();
        let json: serde_json::Value = serde_json::from_str(&text).unwrap();
        assert_eq!((json.as_object().unwrap().len(), json["id"].as_u64()), (3, Some(id)));
        let public_key = BASE64.decode(json["pubKey"].as_str().unwrap()).unwrap();
        assert_eq!(public_key, [&[0x0a, 32], &key.verifying_key().to_bytes()[..]].concat());
        assert_eq!(BASE64.decode(json["privateShard"].as_str().unwrap()).unwrap().len(), 32);
        let read = Share::parse(&text).unwrap();
        assert_eq!((read.to_text(), read.public_key()), (text, share.public_key()));
    }
    // Old files have the public key in Amino.
    let json: serde_json::Value = serde_json::from_str(&shares[0].to_text()).unwrap();
    let amino = [&[0x16, 0x24, 0xde, 0x64, 32], &key.verifying_key().to_bytes()[..]].concat();
    let old = shares[0].to_text().replace(json["pubKey"].as_str().unwrap(), &BASE64.encode(amino));
    assert!(sign(&[&Share::parse(&old).unwrap(), &shares[2]], b"message").is_ok());
    // Horcrux 2 has other names, and its RSA keys.
    let version_2 = serde_json::json!({
        "pub_key": json["pubKey"], "secret_share": json["privateShard"], "id": 1,
        "rsa_key": "AAAA", "rsa_pubs": ["AAAA", "AAAA", "AAAA"],
    });
    assert_eq!(Share::parse(&version_2.to_string()).unwrap().to_text(), shares[0].to_text());
}

#[test]
fn other_files_are_refused_without_being_quoted() {
    let good = shares_of(&key(), 2, 3)[0].to_text().to_string();
    let json: serde_json::Value = serde_json::from_str(&good).unwrap();
    let secret = json["privateShard"].as_str().unwrap();
    let with = |secret_or: &str, other: &str| good.replace(secret_or, other);
    let order = BASE64.encode({
        let mut order = [0; 32];
        order[31] = 0x20;
        order
    });
    for (text, expected) in [
        (String::new(), "empty"),
        (good[..good.len() - 5].to_owned(), "copy it again"),
        ("share".to_owned(), "wrong JSON"),
        (with("\"id\"", "\"number\""), "pubKey, privateShard and id"),
        (with(":1}", ":\"1\"}"), "pubKey, privateShard and id"),
        (with(":1}", ":1,\"threshold\":2}"), "pubKey, privateShard and id"),
        (with(":1}", ":65537}"), "pubKey, privateShard and id"),
        (" \n".to_owned(), "empty"),
        (with(":1}", ":0}"), "start at 1"),
        (with(secret, "sEcReT!"), "privateShard is not base64"),
        (with(secret, &BASE64.encode([1; 31])), "not a share"),
        (with(secret, &BASE64.encode([0; 32])), "not a share"),
        (with(secret, &order), "not a share"),
        (with(json["pubKey"].as_str().unwrap(), &BASE64.encode([1; 34])), "not an Ed25519 key"),
    ] {
        let error = Share::parse(&text).unwrap_err();
        assert!(error.to_string().contains(expected), "{error}");
        let printed = format!("{error} {error:?}");
        assert!(!printed.contains(secret) && !printed.contains("sEcReT"), "{printed}");
    }
    assert!(!format!("{:?}", Share::parse(&good).unwrap()).contains(secret));
}

#[test]
fn joined_shares_are_the_old_key() {
    for _ in 0..20 {
        let key = key();
        let mut shares = shares_of(&key, 3, 5);
        shares.remove(1);
        shares.pop();
        let expanded = join(&shares, &[7; 32]).unwrap();
        let mut scalar = key.to_scalar_bytes();
        // As RFC 8032 says, section 5.1.5.
        (scalar[0], scalar[31]) = (scalar[0] & 0xf8, scalar[31] & 0x7f | 0x40);
        assert_eq!((&expanded[..32], &expanded[32..]), (&scalar[..], &[7; 32][..]));
        let whole = WholeKey::from_expanded(&expanded).unwrap();
        assert_eq!(whole.public_key(), &key.verifying_key().to_bytes());
        assert!(is_valid(&key.verifying_key(), b"message", &whole.sign(b"message")));
        assert_ne!(whole.sign(b"message")[..32], whole.sign(b"another")[..32], "a nonce is used twice");
        shares.pop();
        assert_eq!(join(&shares, &[7; 32]), Err(DealError::DoNotFit), "too few");
        assert_eq!(join(&shares[..1], &[7; 32]), Err(DealError::DoNotFit), "one");
    }
}

#[test]
fn a_set_that_does_not_fit_is_named() {
    let key = key();
    let (mut ours, mut again, mut theirs) =
        (shares_of(&key, 2, 3), shares_of(&key, 2, 3), shares_of(&self::key(), 2, 3));
    check_sets(&ours, 2).unwrap();
    check_sets(&ours, 3).unwrap();
    let old = std::mem::replace(&mut ours[2], again.remove(2));
    assert_eq!(check_sets(&ours, 2), Err(DealError::DoNotFit));
    ours[2] = theirs.remove(2);
    assert_eq!(check_sets(&ours, 2), Err(DealError::OtherKey));
    ours[2] = Share::parse(&ours[0].to_text()).unwrap();
    assert_eq!(check_sets(&ours, 2), Err(DealError::Twice { id: 1 }));
    ours[2] = old;
    check_sets(&ours, 2).unwrap();
    let three = shares_of(&key, 3, 4);
    assert_eq!(check_sets(&three[..3], 2), Err(DealError::DoNotFit), "the threshold is too low");
}

#[test]
fn two_sets_of_signers_always_overlap() {
    let scalar = key().to_scalar().to_bytes();
    for (threshold, signers) in [(1, 2), (2, 4), (2, 5), (3, 6), (3, 7), (4, 3), (0, 3)] {
        let result = split(&scalar, threshold, signers, &mut OsRng).map(|_| ());
        let signers = u16::try_from(signers).unwrap();
        assert_eq!(result, Err(DealError::Threshold { threshold, signers }));
    }
    for signers in [0, 1, 8, 70_000] {
        assert_eq!(split(&scalar, 2, signers, &mut OsRng).map(|_| ()), Err(DealError::Signers { signers }));
    }
}

#[test]
fn each_threshold_is_a_majority_of_two_to_seven_signers() {
    let allowed = |signers| (0..10).filter(|it| check_threshold(*it, signers).is_ok()).collect::<Vec<u16>>();
    let expected: [&[u16]; 9] =
        [&[], &[], &[2], &[2, 3], &[3, 4], &[3, 4, 5], &[4, 5, 6], &[4, 5, 6, 7], &[]];
    assert_eq!((0..9).map(allowed).collect::<Vec<_>>(), expected);
    // With a threshold above the number of shares, there would be no set to check.
    let shares = shares_of(&key(), 2, 3);
    assert_eq!(check_sets(&shares, 4), Err(DealError::Threshold { threshold: 4, signers: 3 }));
    assert_eq!(check_sets(&shares[..1], 2), Err(DealError::Signers { signers: 1 }));
}

#[test]
fn a_wrong_share_is_found_at_each_place() {
    let (key, other) = (SigningKey::from_bytes(&[1; 32]), SigningKey::from_bytes(&[2; 32]));
    for at in 0..4 {
        for (of, expected) in [(&key, DealError::DoNotFit), (&other, DealError::OtherKey)] {
            let mut shares = shares_of(&key, 3, 4);
            shares[at] = shares_of(of, 3, 4).remove(at);
            assert_eq!(check_sets(&shares, 3), Err(expected), "share {at}");
            assert_eq!(join(&shares, &[7; 32]), Err(expected), "share {at}");
        }
    }
}

/// Only the scalar plus 4 to 7 times the order has the high bits of RFC 8032. The order is 5 modulo 8.
#[test]
fn shares_are_joined_to_the_form_of_other_programs_if_the_key_has_it() {
    for number in 1..=8 {
        let mut scalar = [0; 32];
        scalar[0] = number;
        let joined = join(&split(&scalar, 2, 2, &mut OsRng).unwrap(), &[7; 32]);
        if [2, 4, 5, 7].contains(&number) {
            let joined = joined.unwrap();
            assert_eq!((joined[0] % 8, joined[31] >> 6), (0, 1), "{number}");
            assert_eq!(WholeKey::from_expanded(&joined).unwrap().to_scalar(), scalar);
        } else {
            let joined = joined.unwrap();
            assert!(WholeKey::from_expanded(&joined).is_none(), "{number}");
            assert_eq!(WholeKey::from_any_scalar(&joined).unwrap().to_scalar(), scalar);
        }
    }
}

#[test]
fn a_whole_key_has_the_fixed_bits_and_nonces_of_its_own() {
    let whole = |at: usize, bit: u8| {
        let mut bytes = [0x48; 64];
        bytes[at] ^= bit;
        WholeKey::from_expanded(&bytes)
    };
    for (at, bit) in [(0, 1), (0, 2), (0, 4), (31, 0x40), (31, 0x80)] {
        assert!(whole(at, bit).is_none(), "byte {at}, bit {bit}");
    }
    let nonce = |at, bit| whole(at, bit).unwrap().sign(b"message")[..32].to_vec();
    assert_eq!(nonce(0, 0), nonce(0, 0));
    assert_ne!(nonce(0, 0), nonce(1, 1), "another scalar");
    assert_ne!(nonce(0, 0), nonce(63, 1), "other bytes for nonces");
}

/// Two parts with the same nonces, but for different sets, would reveal the share.
#[test]
fn nonces_depend_on_every_commitment_before_them() {
    let shares = shares_of(&SigningKey::from_bytes(&[1; 32]), 3, 5);
    let made = |by: usize, random: u8| shares[by].begin(b"a", &[], &[random; 32]).1;
    let (first, second, other) = (made(0, 1), made(1, 1), made(1, 2));
    let mixed = |hiding: Commitment, binding: Commitment| {
        Commitment::parse(2, &[&hiding.points()[..32], &binding.points()[32..]].concat()).unwrap()
    };
    let mut seen = std::collections::BTreeSet::new();
    for before in [
        [first, second],
        [made(0, 2), second],
        [first, other],
        [first, mixed(second, other)],
        [first, mixed(other, second)],
        [first, Commitment::parse(4, second.points()).unwrap()],
    ] {
        let (_, ours) = shares[2].begin(b"a", &before, &[9; 32]);
        for point in ours.points().chunks(32) {
            assert!(seen.insert(point.to_vec()), "{before:?}");
        }
    }
}

#[test]
fn a_share_adds_no_part_to_a_set_without_its_own_commitment() {
    let shares = shares_of(&SigningKey::from_bytes(&[1; 32]), 2, 3);
    let begin = |by: usize, random: u8| shares[by].begin(b"a", &[], &[random; 32]);
    for set in [[begin(1, 1).1, begin(2, 1).1], [begin(0, 2).1, begin(1, 1).1]] {
        assert_eq!(shares[0].add(begin(0, 1).0, b"a", &set), Err(SignError::OtherSet));
    }
}
