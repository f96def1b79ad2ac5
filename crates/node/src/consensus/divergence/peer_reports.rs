//! Values that peers reported when they asked this node. They remain after the peer has stopped.

use interlock_core::AuditChain;
use interlock_host::Mutex;
use std::collections::BTreeMap;
use std::sync::Arc;

/// Number of log indexes that are kept. The oldest are removed first.
const INDEXES_MAX: usize = 64;

/// Audit chain values by log index and node.
pub(super) type Reports = BTreeMap<u64, BTreeMap<u64, AuditChain>>;

/// The gRPC service writes here, and the comparison reads.
#[derive(Debug, Clone, Default)]
pub(crate) struct PeerReports {
    inner: Arc<Mutex<Inner>>,
}

#[derive(Debug, Default)]
struct Inner {
    reports: Reports,
    settled_up_to: Option<u64>,
}

impl PeerReports {
    /// Stores the value of a peer whose certificate and data were checked.
    pub(crate) fn note(&self, log_index: u64, node_id: u64, chain: AuditChain) {
        let mut inner = self.inner.lock();
        if Some(log_index) <= inner.settled_up_to {
            return;
        }
        inner.reports.entry(log_index).or_default().insert(node_id, chain);
        if inner.reports.len() > INDEXES_MAX {
            inner.reports.pop_first();
        }
    }

    /// Removes the reports up to `log_index`, because a majority has the same value there as this node. A chain value
    /// covers everything before it, so earlier reports cannot change the result any more.
    pub(super) fn settle(&self, log_index: u64) {
        let mut inner = self.inner.lock();
        inner.settled_up_to = inner.settled_up_to.max(Some(log_index));
        inner.reports.retain(|index, _| *index > log_index);
    }

    pub(crate) fn all(&self) -> Reports {
        self.inner.lock().reports.clone()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn indexes(heard: &PeerReports) -> Vec<u64> {
        heard.all().into_keys().collect()
    }

    #[test]
    fn the_newest_indexes_are_remembered() {
        let heard = PeerReports::default();
        for log_index in 0..INDEXES_MAX as u64 + 3 {
            heard.note(log_index, 2, AuditChain::start());
            heard.note(log_index, 3, AuditChain::start());
        }
        assert_eq!((indexes(&heard).len(), indexes(&heard)[0]), (INDEXES_MAX, 3));
        assert_eq!(heard.all()[&5].keys().copied().collect::<Vec<_>>(), [2, 3]);
    }

    /// Otherwise the old report of a stopped peer could later make other nodes unconfirmed, when they are alone.
    #[test]
    fn what_a_majority_has_confirmed_is_not_doubted_again() {
        let heard = PeerReports::default();
        heard.note(5, 2, AuditChain::start());
        heard.note(7, 2, AuditChain::start());
        heard.settle(6);
        assert_eq!(indexes(&heard), [7]);
        heard.settle(4);
        heard.note(6, 2, AuditChain::start());
        assert_eq!(indexes(&heard), [7]);
        heard.note(8, 2, AuditChain::start());
        assert_eq!(indexes(&heard), [7, 8]);
    }
}
