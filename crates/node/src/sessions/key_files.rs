//! The validator nodes that run with their own key file, as witnesses report them to the leader.
//!
//! While a signer confirms such a node on its own host, the key is held: it gets no approval and no reserved window.
//! No signature proves such a report. So a hold is only in memory, and expires unless the signer repeats its report.

use super::copies::Copies;
use interlock_core::{KeyId, SignerId};
use interlock_health::{OwnKeyFile, one_line};
use interlock_host::Mutex;
use interlock_proto::{millis, v1};
use std::collections::BTreeMap;
use std::time::{Duration, Instant};

/// A finding lasts this long after its signer has reported without it. A signer that has restarted needs a few seconds
/// to find the node again. And the chain can finish the height at which the node has voted last.
const AFTER_END: Duration = Duration::from_secs(10);
/// If the signer reports nothing, the node may still run. The hold then lasts this long, and the problem longer.
const HOLD_LASTS: Duration = Duration::from_secs(60);
const PROBLEM_LASTS: Duration = Duration::from_secs(600);

#[derive(Debug)]
struct Finding {
    node: String,
    /// `None`: the signer has never confirmed it on its own host.
    held_until: Option<Instant>,
    shown_until: Instant,
}

/// Each registered signer has at most one finding for a key. Its lock is the last one that a thread takes.
#[derive(Debug, Default)]
pub(crate) struct KeyFiles {
    findings: Mutex<BTreeMap<KeyId, BTreeMap<SignerId, Finding>>>,
    /// The key files that have signed already.
    pub(crate) copies: Copies,
}

impl KeyFiles {
    /// Call this with each report of a registered signer. It changes only the finding of that signer.
    pub(crate) fn record(&self, key: KeyId, signer: &SignerId, report: &v1::ChainReport, now: Instant) {
        let mut keys = self.findings.lock();
        keys.retain(|_, findings| {
            findings.retain(|_, finding| now < finding.shown_until + PROBLEM_LASTS);
            !findings.is_empty()
        });

        let mut held_until = None;
        if let Some(earlier) = keys.get_mut(&key).and_then(|findings| findings.get_mut(signer)) {
            earlier.held_until = earlier.held_until.min(Some(now + AFTER_END));
            earlier.shown_until = earlier.shown_until.min(now + AFTER_END);
            held_until = earlier.held_until;
        }
        if report.confirmed_key_file.is_some() {
            held_until = Some(now + HOLD_LASTS);
        }

        let suspected = report.nodes.iter().find(|node| node.has_key_file).map(|node| &node.name);
        if let Some(node) = report.confirmed_key_file.as_ref().or(suspected) {
            let finding = Finding { node: one_line(node), held_until, shown_until: now + PROBLEM_LASTS };
            keys.entry(key).or_default().insert(signer.clone(), finding);
        }
    }

    /// The finding to show. One that holds the key comes first.
    pub(crate) fn finding(&self, key: KeyId, now: Instant) -> Option<OwnKeyFile> {
        let keys = self.findings.lock();
        let shown = keys.get(&key)?.iter().filter(|(_, finding)| now < finding.shown_until);
        let found = shown.map(|(signer, finding)| OwnKeyFile {
            signer: signer.to_string(),
            node: finding.node.clone(),
            holds_key: Some(now) < finding.held_until,
        });
        found.max_by_key(|found| found.holds_key)
    }

    /// `None`: the key is not held.
    pub(crate) fn hold(&self, key: KeyId, now: Instant) -> Option<v1::KeyHold> {
        let found = self.finding(key, now).filter(|found| found.holds_key)?;
        let until = self.findings.lock().get(&key).and_then(hold_end)?;
        // The next report can shorten the hold, but a signer keeps all the time that it was told.
        let left = until.saturating_duration_since(now).min(AFTER_END);
        Some(v1::KeyHold { reason: found.hold_reason(), left_ms: millis(left) })
    }

    /// For each key that is held or was held lately, the last moment of that hold up to now.
    pub(crate) fn held_at(&self, now: Instant) -> BTreeMap<KeyId, Instant> {
        let keys = self.findings.lock();
        keys.iter().filter_map(|(key, findings)| Some((*key, hold_end(findings)?.min(now)))).collect()
    }

    /// Call this while another node leads, because that one gets the reports that end a finding.
    pub(crate) fn forget(&self) {
        self.findings.lock().clear();
    }
}

fn hold_end(findings: &BTreeMap<SignerId, Finding>) -> Option<Instant> {
    findings.values().filter_map(|finding| finding.held_until).max()
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    const KEY: KeyId = KeyId([1; 32]);

    #[derive(Debug, Clone, Copy, PartialEq)]
    enum Report {
        Nothing,
        Remote,
        Confirmed,
    }

    fn on_wire(report: Report) -> v1::ChainReport {
        let has_key_file = report != Report::Nothing;
        v1::ChainReport {
            nodes: vec![v1::WatchedNode { name: "node".to_owned(), has_key_file, ..Default::default() }],
            confirmed_key_file: (report == Report::Confirmed).then(|| "node".to_owned()),
            ..Default::default()
        }
    }

    /// Whether a signer's newest report that `counts` still has its effect at this second.
    fn lasts(reports: &[(u64, Report)], counts: fn(Report) -> bool, limit: u64, second: u64) -> bool {
        let Some(newest) = reports.iter().rposition(|(_, report)| counts(*report)) else { return false };
        second < reports[newest].0 + limit && reports.get(newest + 1).is_none_or(|(at, _)| second < at + 10)
    }

    proptest! {
        #[test]
        fn only_a_confirmation_holds_and_only_its_own_signer_or_time_ends_it(
            steps in prop::collection::vec(
                (0..2_usize, 0..3_usize, prop_oneof![6 => 0..13_u64, 2 => 50..70_u64, 1 => 590..1300_u64]),
                1..30,
            ),
        ) {
            let key_files = KeyFiles::default();
            let began = Instant::now();
            let mut history = [Vec::new(), Vec::new()];
            let mut second = 0;
            let mut promised_until = began;

            for (signer, report, pause) in steps {
                let report = [Report::Nothing, Report::Remote, Report::Confirmed][report];
                let name = SignerId::parse(["alpha", "beta"][signer]).unwrap();
                let now = began + Duration::from_secs(second);
                key_files.record(KEY, &name, &on_wire(report), now);
                history[signer].push((second, report));
                if let Some(hold) = key_files.hold(KEY, now) {
                    promised_until = promised_until.max(now + Duration::from_millis(hold.left_ms));
                }

                second += pause;
                let now = began + Duration::from_secs(second);
                let is_held = history.iter().any(|it| lasts(it, |it| it == Report::Confirmed, 60, second));
                let is_shown = history.iter().any(|it| lasts(it, |it| it != Report::Nothing, 600, second));
                prop_assert_eq!(key_files.hold(KEY, now).is_some(), is_held);
                prop_assert_eq!(key_files.finding(KEY, now).is_some(), is_shown);
                prop_assert!(is_held || promised_until <= now, "a signer holds longer than the leader");
                prop_assert!(!is_held || key_files.held_at(now)[&KEY] == now);
                prop_assert!(key_files.finding(KeyId([2; 32]), now).is_none());
            }
        }
    }
}
