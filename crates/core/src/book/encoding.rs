//! How a book is encoded: the records are sorted by key ID, the names by name.

use super::Book;
use super::cluster::{Automation, Settings};
use super::evidence::Evidence;
use super::removal::Removed;
use super::restored::Continued;
use crate::ids::{ClusterId, KeyId};
use crate::names::Records;
use crate::text::KeyName;
use alloc::collections::BTreeMap;
use minicbor::decode::Error as DecodeError;
use minicbor::encode::{Error as EncodeError, Write};
use minicbor::{Decode, Decoder, Encode, Encoder};

/// A book as it is encoded.
#[derive(Encode)]
struct EncodedBook<'a> {
    #[n(0)]
    cluster: ClusterId,
    #[n(1)]
    rules: u32,
    #[n(2)]
    keys: &'a Records,
    #[n(3)]
    names: BTreeMap<&'a KeyName, &'a KeyId>,
    #[n(4)]
    automation: Option<&'a Automation>,
    #[n(5)]
    removed: Option<&'a Removed>,
    #[n(6)]
    continued: Option<Continued>,
    #[n(7)]
    evidence: Option<&'a Evidence>,
}

/// The same, as it is decoded.
#[derive(Decode)]
struct Read {
    #[n(0)]
    cluster: ClusterId,
    #[n(1)]
    rules: u32,
    #[n(2)]
    keys: Records,
    #[n(3)]
    names: BTreeMap<KeyName, KeyId>,
    #[n(4)]
    automation: Option<Automation>,
    /// Absent while there are none.
    #[n(5)]
    removed: Option<Removed>,
    /// Absent in a cluster that was not restored.
    #[n(6)]
    continued: Option<Continued>,
    #[n(7)]
    evidence: Option<Evidence>,
}

impl<C> Encode<C> for Book {
    fn encode<W: Write>(&self, e: &mut Encoder<W>, context: &mut C) -> Result<(), EncodeError<W::Error>> {
        let names = self.keys.iter().map(|(key, record)| (&record.name, key)).collect();
        let (rules, automation) = (self.settings.rules(), self.settings.automation());
        let removed = Some(&self.removed).filter(|removed| !removed.is_empty());
        let (cluster, keys, continued) = (self.cluster, &self.keys, self.continued);
        let evidence = self.evidence.as_ref();
        EncodedBook { cluster, rules, keys, names, automation, removed, continued, evidence }
            .encode(e, context)
    }
}

impl<'b, C> Decode<'b, C> for Book {
    fn decode(d: &mut Decoder<'b>, context: &mut C) -> Result<Self, DecodeError> {
        let Read { cluster, rules, keys, names, automation, removed, continued, evidence } =
            Read::decode(d, context)?;
        if names.len() != keys.len() || keys.iter().any(|(key, record)| names.get(&record.name) != Some(key))
        {
            return Err(DecodeError::message("names and keys differ"));
        }
        let (settings, removed) = (Settings::decoded(rules, automation), removed.unwrap_or_default());
        let mut book = Self { settings, removed, continued, evidence, ..Self::new(cluster) };
        keys.into_iter().for_each(|(key, record)| book.insert(key, *record));
        Ok(book)
    }
}
