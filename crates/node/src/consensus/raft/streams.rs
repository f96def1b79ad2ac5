//! Counts the open streams of appends from each peer. A leader always keeps one open, for its heartbeats.

use std::collections::BTreeMap;
use tokio::sync::watch;

/// The number of open streams of each peer. Clones share it.
#[derive(Clone, Default)]
pub(crate) struct Streams(watch::Sender<BTreeMap<u64, usize>>);

/// Counts as one stream until it is dropped.
pub(super) struct OpenStream {
    streams: Streams,
    owner: u64,
}

impl Streams {
    pub(super) fn open(&self, owner: u64) -> OpenStream {
        self.0.send_modify(|counts| *counts.entry(owner).or_default() += 1);
        OpenStream { streams: self.clone(), owner }
    }

    pub(crate) fn has_any(&self, owner: u64) -> bool {
        self.0.borrow().contains_key(&owner)
    }

    pub(crate) async fn wait_for_none(&self, owner: u64) {
        // `self` has the sender, so the wait does not fail.
        let _ = self.0.subscribe().wait_for(|counts| !counts.contains_key(&owner)).await;
    }

    /// Reports each stream that opens or ends.
    pub(crate) fn changes(&self) -> watch::Receiver<BTreeMap<u64, usize>> {
        self.0.subscribe()
    }
}

impl Drop for OpenStream {
    fn drop(&mut self) {
        self.streams.0.send_modify(|counts| {
            counts.entry(self.owner).and_modify(|count| *count -= 1);
            counts.retain(|_, count| *count > 0);
        });
    }
}
