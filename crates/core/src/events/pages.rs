//! The trail is a hash chain of events, cut into pages. A full page never changes, and leaves the state. Its label
//! stays there. So a page can come from any disk, peer or backup: the label proves it.

use super::{Event, to_bytes};
use crate::AuditChain;
use alloc::vec::Vec;
use core::ops::Range;
use minicbor::bytes::ByteVec;
use minicbor::{Decode, Encode};

/// A page is full with this many bytes. Each snapshot has the open page.
const PAGE_BYTES: usize = 128 * 1024;

#[derive(Clone, PartialEq, Eq, Debug, Encode, Decode)]
pub struct Page {
    #[n(0)]
    pub index: usize,
    /// Its events, one after the other.
    #[cbor(n(1), with = "minicbor::bytes")]
    pub bytes: Vec<u8>,
}

/// The place after an event.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Encode, Decode)]
pub struct Link {
    /// The first event has the number 1.
    #[n(0)]
    pub number: u64,
    #[n(1)]
    pub chain: AuditChain,
}

impl Link {
    pub fn start() -> Self {
        Self { number: 0, chain: AuditChain::start() }
    }

    #[must_use]
    pub fn next(self, event: &[u8]) -> Self {
        Self { number: self.number.saturating_add(1), chain: self.chain.extend_with_event(event) }
    }
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Encode, Decode)]
pub struct PageLabel {
    #[n(0)]
    pub end: Link,
    /// The first and the last time about which its events say something.
    #[n(1)]
    pub from_ms: u64,
    #[n(2)]
    pub to_ms: u64,
}

impl PageLabel {
    fn empty(end: Link) -> Self {
        Self { end, from_ms: u64::MAX, to_ms: 0 }
    }

    pub fn touches(&self, period_ms: &Range<u64>) -> bool {
        self.from_ms < period_ms.end && period_ms.start <= self.to_ms
    }
}

/// The labels of all pages, and the page that is still open.
#[derive(Clone, PartialEq, Eq, Debug, Encode, Decode)]
pub struct Outline {
    #[n(0)]
    pub full: Vec<PageLabel>,
    #[n(1)]
    pub open: PageLabel,
    #[n(2)]
    open_bytes: ByteVec,
    /// When the trail began. `None`: it has had no entry.
    #[n(3)]
    pub began_ms: Option<u64>,
    /// The cluster had keys before that.
    #[n(4)]
    pub has_earlier_keys: bool,
    /// Events up to this number are from before the last restore.
    #[n(5)]
    pub inherited: u64,
    /// The entries of this cluster's log that the trail covers.
    #[n(6)]
    pub log_indexes: Range<u64>,
    /// The time of the last of them.
    #[n(7)]
    pub unix_ms: u64,
}

impl Default for Outline {
    fn default() -> Self {
        Self {
            full: Vec::new(),
            open: PageLabel::empty(Link::start()),
            open_bytes: Vec::new().into(),
            began_ms: None,
            has_earlier_keys: false,
            inherited: 0,
            log_indexes: 0..0,
            unix_ms: 0,
        }
    }
}

impl Outline {
    /// Returns the page, if the event has filled it.
    pub(super) fn append(&mut self, event: &Event) -> Option<Page> {
        let (bytes, span) = (to_bytes(event), event.span_ms());
        self.open = PageLabel {
            end: self.open.end.next(&bytes),
            from_ms: self.open.from_ms.min(*span.start()),
            to_ms: self.open.to_ms.max(*span.end()),
        };
        self.open_bytes.extend(bytes);
        if self.open_bytes.len() < PAGE_BYTES {
            return None;
        }

        let page = Page { index: self.full.len(), bytes: core::mem::take(&mut *self.open_bytes) };
        self.full.push(self.open);
        self.open = PageLabel::empty(self.open.end);
        Some(page)
    }

    /// The labels with their indexes. The last one is that of the open page.
    pub fn labels(&self) -> impl DoubleEndedIterator<Item = (usize, &PageLabel)> {
        self.full.iter().enumerate().chain([(self.full.len(), &self.open)])
    }

    /// The open page, if it has this index.
    pub fn open_page(&self, index: usize) -> Option<Page> {
        (index == self.full.len()).then(|| Page { index, bytes: self.open_bytes.to_vec() })
    }

    /// Leaves only the labels, for a reader who may not see all events.
    pub fn clear_open_page(&mut self) {
        self.open_bytes.clear();
    }

    pub fn start_of(&self, index: usize) -> Link {
        let before = index.checked_sub(1).and_then(|before| self.full.get(before));
        before.map_or_else(Link::start, |label| label.end)
    }

    /// The events of a page. `None`: it is not the page that its label describes.
    pub fn read(&self, page: &Page) -> Option<Vec<(Link, Event)>> {
        let (_, label) = self.labels().nth(page.index)?;
        let mut link = self.start_of(page.index);
        let mut decoder = minicbor::Decoder::new(&page.bytes);
        let mut events = Vec::new();

        while decoder.position() < page.bytes.len() {
            let start = decoder.position();
            let event = decoder.decode().ok()?;
            link = link.next(page.bytes.get(start..decoder.position())?);
            events.push((link, event));
        }
        (link == label.end).then_some(events)
    }
}
