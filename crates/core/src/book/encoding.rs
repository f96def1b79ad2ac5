//! How a book is encoded: the records are sorted by key ID, the names by name.

use super::Book;
use super::cluster::{Automation, Settings};
use super::quarantine::Facts;
use super::removal::Removed;
use super::restored::Continued;
use crate::announcement::Announcements;
use crate::fleet::Fleet;
use crate::ids::{ClusterId, KeyId};
use crate::names::Records;
use crate::old::quarantine::Evidence;
use crate::text::KeyName;
use alloc::borrow::Cow;
use alloc::collections::BTreeMap;
use minicbor::decode::Error as DecodeError;
use minicbor::encode::{Error as EncodeError, Write};
use minicbor::{Decode, Decoder, Encode, Encoder};

/// A book as it is encoded.
#[derive(Encode, Decode)]
struct EncodedBook<'a> {
    #[n(0)]
    cluster: ClusterId,
    #[n(1)]
    rules: u32,
    #[n(2)]
    keys: Cow<'a, Records>,
    #[n(3)]
    names: BTreeMap<Cow<'a, KeyName>, KeyId>,
    #[n(4)]
    automation: Option<Automation>,
    /// Absent while there are none.
    #[n(5)]
    removed: Option<Cow<'a, Removed>>,
    /// Absent in a cluster that was not restored.
    #[n(6)]
    continued: Option<Continued>,
    #[n(7)]
    evidence: Option<Cow<'a, Evidence>>,
    #[n(8)]
    facts: Option<Cow<'a, Facts>>,
    /// Absent while there are none.
    #[n(9)]
    announcements: Option<Cow<'a, Announcements>>,
    /// Absent while it is empty.
    #[n(10)]
    fleet: Option<Cow<'a, Fleet>>,
}

impl<C> Encode<C> for Book {
    fn encode<W: Write>(&self, e: &mut Encoder<W>, context: &mut C) -> Result<(), EncodeError<W::Error>> {
        let encoded = EncodedBook {
            cluster: self.cluster,
            rules: self.settings.rules(),
            keys: Cow::Borrowed(&self.keys),
            names: self.keys.iter().map(|(key, record)| (Cow::Borrowed(&record.name), *key)).collect(),
            automation: self.settings.automation().cloned(),
            removed: (!self.removed.is_empty()).then_some(Cow::Borrowed(&self.removed)),
            continued: self.continued,
            evidence: self.evidence.as_ref().map(Cow::Borrowed),
            facts: self.facts.as_ref().map(Cow::Borrowed),
            announcements: (!self.announcements.is_empty()).then_some(Cow::Borrowed(&self.announcements)),
            fleet: (self.fleet != Fleet::default()).then_some(Cow::Borrowed(&self.fleet)),
        };
        encoded.encode(e, context)
    }
}

impl<'b, C> Decode<'b, C> for Book {
    fn decode(d: &mut Decoder<'b>, context: &mut C) -> Result<Self, DecodeError> {
        let EncodedBook {
            cluster,
            rules,
            keys,
            names,
            automation,
            removed,
            continued,
            evidence,
            facts,
            announcements,
            fleet,
        } = EncodedBook::decode(d, context)?;
        if names.len() != keys.len() || keys.iter().any(|(key, record)| names.get(&record.name) != Some(key))
        {
            return Err(DecodeError::message("names and keys differ"));
        }
        let settings = Settings::decoded(rules, automation);
        let removed = removed.unwrap_or_default().into_owned();
        let evidence = evidence.map(Cow::into_owned);
        let facts = facts.map(Cow::into_owned);
        let announcements = announcements.unwrap_or_default().into_owned();
        let fleet = fleet.unwrap_or_default().into_owned();
        let mut book = Self {
            settings,
            removed,
            continued,
            evidence,
            facts,
            announcements,
            fleet,
            ..Self::new(cluster)
        };
        keys.into_owned().into_iter().for_each(|(key, record)| book.insert(key, *record));
        Ok(book)
    }
}
