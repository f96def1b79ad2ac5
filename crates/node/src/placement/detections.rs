//! What the failure detector knows about keys now. These are facts for the next look at the health of the cluster.

use interlock_core::KeyId;
use interlock_health::{Kind, Problem, Subject};
use interlock_host::Mutex;
use std::collections::BTreeMap;
use std::time::Instant;

pub(crate) const DETECTED_KINDS: [Kind; 4] =
    [Kind::SignedUnapproved, Kind::NoCandidate, Kind::AutomationPaused, Kind::SignerTwice];
/// With more detections, a new one gets no log line.
const LOGGED_MAX: usize = 1_000;

/// Each has its text, and its start. Lock nothing else while this is locked.
#[derive(Debug, Default)]
pub(crate) struct Detections(Mutex<BTreeMap<(KeyId, Kind), (String, Instant)>>);

impl Detections {
    /// Returns whether it is news for the log.
    pub(crate) fn set(&self, key: KeyId, kind: Kind, text: String, now: Instant) -> bool {
        let mut all = self.0.lock();
        let (known, _) = all.entry((key, kind)).or_insert((String::new(), now));
        let is_news = *known != text;
        *known = text;
        is_news && all.len() <= LOGGED_MAX
    }

    pub(crate) fn clear(&self, key: KeyId, kind: Kind) {
        self.0.lock().remove(&(key, kind));
    }

    pub(crate) fn clear_all(&self) {
        self.0.lock().clear();
    }

    pub(crate) fn text(&self, key: KeyId, kind: Kind) -> Option<String> {
        Some(self.0.lock().get(&(key, kind))?.0.clone())
    }

    pub(crate) fn problems(&self, key: &Subject, now: Instant) -> Vec<Problem> {
        let all = self.0.lock();
        let problem = |kind| {
            let (text, since) = all.get(&(key.id(), kind))?;
            Some(Problem {
                lasted: Some(now.saturating_duration_since(*since)),
                ..Problem::of(kind, key, text)
            })
        };
        DETECTED_KINDS.into_iter().filter_map(problem).collect()
    }

    #[cfg(test)]
    pub(crate) fn list(&self) -> Vec<(KeyId, Kind)> {
        self.0.lock().keys().copied().collect()
    }
}
