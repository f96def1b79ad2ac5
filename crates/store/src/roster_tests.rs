//! Which CA files make a revoked certificate valid again, after any sequence of revocations, reloads and restores.

use super::*;
use interlock_disk::sim::SplitMix;

const AUTHORITIES: [&str; 3] = ["a", "b", "c"];
const SERIALS: u64 = 6;

fn list(number: u64, serials: &[&str]) -> Revocations {
    let serials = serials.iter().map(|serial| (*serial).to_owned()).collect();
    Revocations(BTreeMap::from([("a".to_owned(), RevocationList { number, serials })]))
}

/// A CA file with some of the CAs, and any of the lists that each one has written.
fn any_file(random: &mut SplitMix, written: &[Vec<RevocationList>]) -> Revocations {
    let mut file = Revocations::default();
    for (authority, lists) in AUTHORITIES.iter().zip(written) {
        if !random.one_in(3) {
            let list = lists[random.below(lists.len() as u64) as usize].clone();
            file.0.insert((*authority).to_owned(), list);
        }
    }
    file
}

/// `None`: the file does not trust this CA.
fn is_listed(file: &Revocations, authority: &str, serial: &str) -> Option<bool> {
    Some(file.0.get(authority)?.serials.contains(serial))
}

#[test]
fn a_restore_is_refused_exactly_if_it_accepts_a_certificate_that_was_ever_refused_as_revoked() {
    let (mut refused, mut passed) = (0, 0);
    for seed in 0..500 {
        let mut random = SplitMix::new(seed);
        let mut written = vec![vec![RevocationList::default()]; AUTHORITIES.len()];
        let (mut known, mut ever_revoked) = (Revocations::default(), BTreeSet::new());
        for _ in 0..20 {
            let lists = &mut written[random.below(AUTHORITIES.len() as u64) as usize];
            let mut next = lists.last().unwrap().clone();
            next.number += 1;
            next.serials.insert(random.below(SERIALS).to_string());
            lists.push(next);

            let file = any_file(&mut random, &written);
            let is_accepted =
                |(authority, serial): &&(String, String)| is_listed(&file, authority, serial) == Some(false);
            let expected: Vec<_> =
                ever_revoked.iter().filter(is_accepted).map(|(of, serial)| (of, serial)).collect();
            assert_eq!(known.revived_by(&file).collect::<Vec<_>>(), expected, "seed {seed}");
            let is_refused = !expected.is_empty();
            *(if is_refused { &mut refused } else { &mut passed }) += 1;
            // A refused restore creates nothing. But a node also starts with an older file.
            if !is_refused || random.one_in(2) {
                ever_revoked.extend(file.certificates().map(|(of, serial)| (of.clone(), serial.clone())));
                let stored = minicbor::to_vec(known.after_loading(&file)).unwrap();
                known = minicbor::decode(&stored).unwrap();
            }
        }
    }
    assert!(refused > 1_000 && passed > 1_000, "{refused} refused, {passed} passed");
}

#[test]
fn a_higher_number_does_not_excuse_a_missing_revocation() {
    assert_eq!(list(1, &["01"]).revived_by(&list(2, &["02", "03"])).count(), 1);
    assert_eq!(list(5, &["01"]).revived_by(&list(1, &["01"])).count(), 0);
}

#[test]
fn no_list_removes_an_entry() {
    for number in [1, 2, 3] {
        let known = list(2, &["01"]).after_loading(&list(number, &["02"]));
        assert_eq!(known, list(number.max(2), &["01", "02"]));
    }
}
