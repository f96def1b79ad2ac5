//! A short list of the present problems, with the most serious ones first.

use super::keys::Scan;
use super::members::Member;
use crate::failover::trouble::Severity;
use interlock_core::SignerId;
use serde::Serialize;

/// Largest number of lines. Further problems are only counted.
const CONCERNS_MAX: usize = 30;
/// Certificates that expire within this many days are in the list.
const CERTIFICATE_DAYS: i64 = 14;
const SECONDS_A_DAY: i64 = 86_400;

/// A line of the list.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub(crate) struct Concern {
    pub(super) severity: Severity,
    pub(super) text: String,
}

/// The data that is checked for problems.
pub(super) struct CheckedCluster<'a> {
    pub(super) leader: Option<u64>,
    /// Failed checks of `/readyz`, with the name and the problem.
    pub(super) failing: Vec<(&'static str, String)>,
    pub(super) members: &'a [Member],
    pub(super) scan: &'a Scan,
    /// Alarms of the leader, each with its key and text.
    pub(super) alarms: Vec<(String, String)>,
    pub(super) paused_for_all: Option<String>,
    /// Owners of certificates, and seconds until they expire.
    pub(super) certificates: Vec<(String, i64)>,
    /// Signers whose token for a key store must be replaced, and seconds until it ends.
    pub(super) tokens: Vec<(SignerId, i64)>,
    /// Posts with alarms that did not reach the webhook, and the reason.
    pub(super) undelivered: (usize, String),
}

/// Returns the list, and the number of problems that were left out.
pub(super) fn concerns(checked: &CheckedCluster<'_>) -> (Vec<Concern>, usize) {
    let mut all = Vec::new();
    let mut say = |severity, text: String| all.push(Concern { severity, text });
    if checked.leader.is_none() {
        say(Severity::Critical, "No leader: the guard cluster approves nothing.".to_owned());
    }
    for (name, what) in checked.failing.iter().filter(|(name, _)| *name != "has_leader") {
        let severity = if *name == "caught_up" { Severity::Warning } else { Severity::Critical };
        say(severity, format!("This node, {name}: {what}."));
    }
    for member in checked.members.iter().filter(|member| !member.answers) {
        say(Severity::Warning, format!("Node {} does not answer this node.", member.id));
    }
    if let (1.., why) = &checked.undelivered {
        say(Severity::Critical, format!("Alarms did not reach the webhook: {why}. See `interlock events`."));
    }
    for (key, text) in &checked.alarms {
        say(Severity::Critical, format!("Alarm, {key}: {text}."));
    }
    for (trouble, (count, names)) in &checked.scan.troubles {
        let more = if *count > names.len() { ", …" } else { "" };
        let keys = if *count == 1 { "1 key".to_owned() } else { format!("{count} keys") };
        say(trouble.severity(), format!("{keys}, {trouble}: {}{more}", names.join(", ")));
    }
    if let Some(why) = &checked.paused_for_all {
        say(Severity::Warning, format!("Automatic failover is paused for all keys: {why}."));
    }
    let when = |seconds: i64, expired: &str| match seconds / SECONDS_A_DAY {
        _ if seconds <= 0 => expired.to_owned(),
        1 => "expires in 1 day".to_owned(),
        days => format!("expires in {days} days"),
    };
    let is_soon = |seconds: i64| seconds < CERTIFICATE_DAYS * SECONDS_A_DAY;
    for (of, seconds) in checked.certificates.iter().filter(|(_, left)| is_soon(*left)) {
        let when = when(*seconds, "has expired: it opens no new connections");
        say(Severity::Warning, format!("The certificate of {of} {when}."));
    }
    for (signer, seconds) in checked.tokens.iter().filter(|(_, left)| is_soon(*left)) {
        let when = when(*seconds, "has expired: its keys cannot sign");
        say(Severity::Warning, format!("The key store token of signer {signer} {when}."));
    }
    // The sort is stable, so equally serious problems stay in this order.
    all.sort_by_key(|concern| concern.severity);
    let more = all.len().saturating_sub(CONCERNS_MAX);
    all.truncate(CONCERNS_MAX);
    (all, more)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn well(scan: &Scan) -> CheckedCluster<'_> {
        CheckedCluster {
            leader: Some(1),
            failing: Vec::new(),
            members: &[],
            scan,
            alarms: Vec::new(),
            paused_for_all: None,
            certificates: Vec::new(),
            tokens: Vec::new(),
            undelivered: (0, "an old failure".to_owned()),
        }
    }

    #[test]
    fn one_lost_alarm_and_each_token_that_ends_soon_are_listed_with_the_worst_first() {
        let scan = Scan::default();
        assert_eq!(concerns(&well(&scan)), (vec![], 0));
        let token = |signer: &str, days: i64| (signer.parse().unwrap(), days * SECONDS_A_DAY);
        let checked = CheckedCluster {
            failing: vec![("caught_up", "2000 entries behind".to_owned())],
            tokens: vec![token("alpha", 0), token("beta", 13), token("gamma", 14)],
            undelivered: (1, "it answered 404".to_owned()),
            ..well(&scan)
        };
        let (found, _) = concerns(&checked);
        let expected = [
            (Severity::Critical, "it answered 404"),
            (Severity::Warning, "caught_up"),
            (Severity::Warning, "alpha has expired"),
            (Severity::Warning, "beta expires in 13 days"),
        ];
        assert_eq!(found.len(), expected.len(), "{found:?}");
        for (concern, (severity, text)) in found.iter().zip(expected) {
            assert!(concern.severity == severity && concern.text.contains(text), "{concern:?}");
        }
    }

    #[test]
    fn a_critical_problem_that_is_found_after_many_warnings_is_listed() {
        let scan = Scan::default();
        let checked = CheckedCluster {
            failing: vec![("caught_up", String::new()); CONCERNS_MAX],
            alarms: vec![("val".to_owned(), "no signer".to_owned())],
            ..well(&scan)
        };
        assert_eq!(concerns(&checked).0[0].severity, Severity::Critical);
    }

    #[test]
    fn a_long_list_keeps_the_critical_problems_and_counts_the_rest() {
        let scan = Scan::default();
        let checked = CheckedCluster {
            leader: None,
            failing: vec![
                ("has_leader", String::new()),
                ("caught_up", String::new()),
                ("admitted", String::new()),
            ],
            alarms: vec![("val".to_owned(), "no signer".to_owned())],
            paused_for_all: Some("works".to_owned()),
            certificates: vec![("node 1".to_owned(), SECONDS_A_DAY); CONCERNS_MAX],
            ..well(&scan)
        };
        let (found, more) = concerns(&checked);
        assert_eq!((found.len(), more), (CONCERNS_MAX, 5));
        let expected = [
            (Severity::Critical, "No leader"),
            (Severity::Critical, "admitted"),
            (Severity::Critical, "val: no signer"),
            (Severity::Warning, "caught_up"),
            (Severity::Warning, "paused for all keys"),
            (Severity::Warning, "node 1 expires in 1 day."),
        ];
        for (concern, (severity, text)) in found.iter().zip(expected) {
            assert!(concern.severity == severity && concern.text.contains(text), "{concern:?}");
        }
    }
}
