//! The copies of starting keys that signers have seen on the chain.
//!
//! The holder may read no chain node, so the leader refuses it for the other signers. Each guard node gets their
//! reports, so a new leader knows them too. Invariant: no report holds a key for more than [`REPORT_LASTS`].

use interlock_core::{Holder, Incarnation, KeyId, KeyRecord, KeyState, SignerId};
use interlock_health::SeenCopy;
use interlock_host::Mutex;
use std::collections::BTreeMap;
use std::time::{Duration, Instant};

/// The signer can die, and its chain node can be stuck.
const REPORT_LASTS: Duration = Duration::from_mins(10);

/// What one signer has said about one key.
#[derive(Debug, Clone)]
pub(crate) struct Report {
    signer: SignerId,
    process: Incarnation,
    copy: SeenCopy,
    /// When it first named this height.
    since: Instant,
}

#[derive(Debug, Default)]
pub(crate) struct Copies(Mutex<BTreeMap<(KeyId, SignerId), Report>>);

impl Copies {
    /// Takes all copies that a process sees now. What an earlier process saw stays, because the new one may not have
    /// read the chain yet.
    pub(crate) fn record(&self, from: &Holder, seen: &BTreeMap<KeyId, SeenCopy>, now: Instant) {
        let mut reports = self.0.lock();
        reports.retain(|(key, signer), report| {
            *signer != from.signer || report.process != from.incarnation || seen.contains_key(key)
        });

        for (key, copy) in seen {
            let id = (*key, from.signer.clone());
            let earlier = reports.get(&id).filter(|earlier| earlier.copy.height == copy.height);
            let since = earlier.map_or(now, |earlier| earlier.since);
            let report =
                Report { signer: from.signer.clone(), process: from.incarnation, copy: *copy, since };
            reports.insert(id, report);
        }
    }

    /// The reports about a key that still count. The witness of `asker` decides for itself, and knows more.
    pub(crate) fn of_others(&self, key: KeyId, asker: &SignerId, now: Instant) -> Vec<Report> {
        let reports = self.0.lock();
        let of_key = reports.iter().filter(|((of, signer), _)| *of == key && signer != asker);
        of_key.map(|(_, report)| report).filter(|report| now < report.since + REPORT_LASTS).cloned().collect()
    }
}

impl Report {
    /// Why the key gets no approval at this height.
    pub(crate) fn refusal(&self, record: &KeyRecord, height: u64) -> Option<String> {
        let Self { signer, copy, .. } = self;
        let is_starting = record.is_starting && record.state == KeyState::Active;
        let last = record.watermark.cometbft()?.last;
        let is_imported = last.is_some_and(|last| copy.height <= last.position.height);
        if !is_starting || is_imported || !record.is_registered(signer) {
            return None;
        }

        if copy.may_still_sign && !record.skips_wait() {
            return Some(format!(
                "signer {signer} has seen a copy of the key, and waits until it has stopped"
            ));
        }
        (height <= copy.height).then(|| {
            format!("signer {signer} has seen a vote of a copy of the key at height {}", copy.height)
        })
    }
}

#[cfg(test)]
#[path = "copies_tests.rs"]
mod tests;
