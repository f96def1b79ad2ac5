//! An index from key names to records. It is built from the records and not encoded with them.
//!
//! It needs only sixteen bytes per key: a hash of the name, and the first bytes of the key ID. A hash can match the
//! wrong record, so each lookup compares the name in the record.

use crate::ids::KeyId;
use crate::key::KeyRecord;
use crate::text::KeyName;
use alloc::boxed::Box;
use alloc::collections::{BTreeMap, BTreeSet};

pub(crate) type Records = BTreeMap<KeyId, Box<KeyRecord>>;

/// The hash of each name, with the first bytes of the key ID.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default)]
pub(crate) struct Names(BTreeSet<(u64, u64)>);

impl Names {
    pub(crate) fn insert(&mut self, name: &KeyName, key: KeyId) {
        self.0.insert((hash(name), key.prefix()));
    }

    pub(crate) fn remove(&mut self, name: &KeyName, key: KeyId) {
        self.0.remove(&(hash(name), key.prefix()));
    }

    pub(crate) fn find<'a>(&self, name: &KeyName, records: &'a Records) -> Option<(KeyId, &'a KeyRecord)> {
        let hash = hash(name);
        let prefixes = self.0.range((hash, 0)..=(hash, u64::MAX)).map(|(_, prefix)| *prefix);
        let candidates = prefixes.flat_map(|prefix| records.range(KeyId::starting_with(prefix)));
        candidates.map(|(key, record)| (*key, &**record)).find(|(_, record)| record.name == *name)
    }
}

/// FNV-1a: short, and equal in every process.
fn hash(name: &KeyName) -> u64 {
    let bytes = name.as_str().bytes();
    bytes.fold(0xcbf2_9ce4_8422_2325, |hash, byte| (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::command::AddKey;
    use crate::generic::GenericClaim;
    use crate::key::{ChainIdentity, PublicKey};
    use crate::{Book, ChainId, Claim, ClusterId, LogPosition, Policy, SignerId};
    use std::vec;

    /// A book with the keys `a` and `b`.
    fn book() -> Book {
        let mut book = Book::new(ClusterId([1; 16]));
        for (number, name) in [(1_u8, "a"), (2, "b")] {
            let add = AddKey {
                name: KeyName::parse(name).unwrap(),
                chain: ChainIdentity::Generic(ChainId::parse("c").unwrap()),
                public_key: PublicKey::new(&[number; 32]).unwrap(),
                signers: vec![SignerId::parse("alpha").unwrap()],
                claim: Claim::Generic(GenericClaim::default()),
                policy: Policy::default(),
                removed_version: None,
                old_cluster: None,
            };
            let at = LogPosition { log_index: u64::from(number), item: 0 };
            let verdict = book.apply(at, &add.into_command(ClusterId([1; 16])));
            assert!(!verdict.is_denied(), "{verdict:?}");
        }
        book
    }

    /// If two names have the same hash, or two key IDs start alike, the index returns several candidates. The record
    /// decides.
    #[test]
    fn a_name_is_found_only_at_the_key_that_has_it() {
        let book = book();
        let records: Records = book.keys().map(|(key, record)| (key, Box::new(record.clone()))).collect();
        let [a, b] = ["a", "b"].map(|name| KeyName::parse(name).unwrap());
        let key = |name| book.key_named(name).unwrap().0;
        let mut names = Names::default();
        names.0.insert((hash(&a), key(&b).prefix()));
        assert_eq!(names.find(&a, &records), None, "the candidate is called b");
        names.insert(&a, key(&a));
        assert_eq!(names.find(&a, &records).unwrap().0, key(&a), "after or before the candidate called b");
        assert_eq!(names.find(&b, &records), None);
    }

    #[test]
    fn keys_that_begin_alike_are_all_candidates() {
        let [mut low, mut high] = [KeyId([7; 32]), KeyId([7; 32])];
        (low.0[31], high.0[31]) = (0, u8::MAX);
        let candidates = KeyId::starting_with(low.prefix());
        assert!(candidates.contains(&low) && candidates.contains(&high));
        let mut next = low;
        next.0[7] += 1;
        assert!(!candidates.contains(&next));
    }

    #[test]
    fn the_order_of_identities_is_that_of_their_bytes() {
        let ids: vec::Vec<_> = (0..=u8::MAX).flat_map(|byte| [0, 3, 7, 8, 31].map(|at| (byte, at))).collect();
        let id = |(byte, at): (u8, usize)| {
            let mut id = KeyId([128; 32]);
            id.0[at] = byte;
            id
        };
        for one in &ids {
            for two in ids.iter().step_by(7) {
                let (one, two) = (id(*one), id(*two));
                assert_eq!(one.cmp(&two), one.0.cmp(&two.0), "{one} {two}");
            }
        }
    }
}
