//! What a signer knows about its own work, and reports to the guard nodes.

use interlock_core::text::is_hidden;
use interlock_core::{KeyId, Position, Rule, SignerId};
use std::collections::BTreeMap;

/// Most keys in one report. Further keys are judged without these details.
pub const REPORT_KEYS_MAX: usize = 1_000;
/// Most other signers of a split key.
pub const COSIGNERS_MAX: usize = 6;
/// Longest text in a report, in characters.
const TEXT_MAX: usize = 300;

/// Everything that is not in the health of each key. A signer without problems and split keys has an empty report.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct SignerReport {
    /// The disk probe fails or hangs.
    pub disk_failed: bool,
    /// Why keys were not loaded at the last start or reload.
    pub load_error: Option<String>,
    pub keys: BTreeMap<KeyId, KeyReport>,
    /// The release of the signer. Its session fills this in.
    pub version: Option<String>,
    pub fork: ForkReport,
    /// It measures its parts when the leader asks.
    pub takes_trials: bool,
    /// It signs only with shared keys.
    pub takes_no_lease: bool,
    /// Why the witness of its Ethereum keys cannot do what its settings ask.
    pub witness_error: Option<String>,
    /// An Ethereum client asks for a fee recipient that is not allowed. The text has both addresses.
    pub refused_recipient: Option<String>,
    /// The settings of an Ethereum signer have changed, and have an error.
    pub has_wrong_settings: bool,
    /// Whether an Ethereum client asks for attestations at its usual pace. `None`: no pace is known.
    pub client_asks: Option<bool>,
    pub unreadable: Option<Unreadable>,
}

/// Requests of an Ethereum client that a signer cannot read, or that are of another fork.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Unreadable {
    pub example: String,
    /// Blocks or attestations are among them.
    pub costs_duties: bool,
}

/// What an Ethereum signer has found out about the next fork of its network.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ForkReport {
    /// What an operator should do before the fork.
    pub advice: Option<String>,
    /// When that fork begins, in seconds since 1970.
    pub at_unix_seconds: Option<i64>,
    /// Two sources name different epochs. With the wrong one, good votes are refused.
    pub conflict: Option<String>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct KeyReport {
    pub fault: Option<Fault>,
    pub refusals: Option<Refusals>,
    pub shares: Option<Shares>,
    /// The signer has no validator node on purpose. It only gives its share.
    pub is_cosigner_only: bool,
    /// For several blocks, its validator node has waited longer than [`crate::allowed_wait`].
    pub is_late: bool,
    /// Why its key store has refused raw bytes for their length. Signed votes do not end this, and only a restart does.
    pub too_long: Option<String>,
    /// Shares of an earlier split are beside its share file.
    pub has_old_shares: bool,
    /// Why it has no connection to a validator node.
    pub node_error: Option<String>,
    /// Only while the key starts.
    pub copy: Option<SeenCopy>,
}

/// A vote of a key that no signing history explains. The signer has verified it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SeenCopy {
    /// Of the newest such vote.
    pub height: u64,
    /// The signer would not begin the key now.
    pub may_still_sign: bool,
}

impl SignerReport {
    /// Changes the report of one key. Returns whether it differs now.
    pub fn change(&mut self, key: KeyId, change: impl FnOnce(&mut KeyReport)) -> bool {
        let before = self.keys.remove(&key).unwrap_or_default();
        let mut after = before.clone();
        change(&mut after);
        if self.keys.len() >= REPORT_KEYS_MAX {
            return false;
        }
        let differs = after != before;
        if after != KeyReport::default() {
            self.keys.insert(key, after);
        }
        differs
    }
}

/// Why a signer cannot use a key, although its disk probe succeeds.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Fault {
    /// A write of the local watermark failed.
    Watermark,
    /// The key store does not sign. For a split key: too few cosigners do.
    KeyStore,
    NoPrivateKey,
}

/// The requests that were refused since the key last signed a new height.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Refusals {
    /// Repeats of one request count once.
    pub count: u32,
    /// Of these, the requests that were not late: the key had not reached their position.
    pub lost: u32,
    /// Of the newest request. `None`: it was malformed.
    pub position: Option<Position>,
    /// The first refusal with the newest cause. It begins with its rule, if it has one.
    pub text: String,
    /// The cause of `text`. Other processes learn only a rule.
    pub cause: Option<RefusalCause>,
}

/// Who refused a request, or what failed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RefusalCause {
    Rule(u32),
    LocalWatermark,
    GuardCluster,
    KeyStore,
    Timeout,
    Malformed,
    Internal,
}

impl Refusals {
    /// Whether a refusal by this rule counts, and whether its request was late. `None`: the state or the lease of the
    /// key explains it.
    pub fn is_late(rule: u32) -> Option<bool> {
        let is_one_of = |rules: &[Rule]| rules.iter().any(|known| known.number() == rule);
        let is_explained =
            is_one_of(&[Rule::KeyKnown, Rule::KeyActive, Rule::HolderMatches, Rule::EpochCurrent]);
        (!is_explained).then(|| is_one_of(&[Rule::NoRegression, Rule::NoConflict]))
    }

    /// Adds a refusal. A request is late if the key has already reached its position. That is normal for the second
    /// validator node of a key.
    pub fn add(&mut self, position: Option<Position>, is_late: bool, cause: RefusalCause, text: &str) {
        if position.is_some() && position == self.position {
            return;
        }
        let is_new_cause = self.cause != Some(cause);
        // A single lost request, such as a timeout, must not hide the cause of many late ones.
        let is_mostly_late = self.lost == 0 || self.count / 4 >= self.lost;
        let replaces = if is_late { is_mostly_late && is_new_cause } else { self.lost == 0 || is_new_cause };
        if replaces {
            self.text = one_line(text);
            self.cause = Some(cause);
        }
        self.count = self.count.saturating_add(1);
        self.lost = self.lost.saturating_add(u32::from(!is_late));
        self.position = position;
    }
}

/// How the other signers of a split key answer this one.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Shares {
    /// How many signers sign together, with this one.
    pub threshold: u16,
    /// Each other signer. `None`: it was not asked yet.
    pub cosigners: BTreeMap<SignerId, Option<ShareAnswer>>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ShareAnswer {
    /// Its part gave a valid signature.
    Valid,
    Missing,
    Refused,
    /// Its part is wrong: other signers gave a valid signature without it.
    Invalid,
    /// No valid signature came about, so the wrong share may be the own one.
    Mismatch,
}

/// Makes a text of another process safe to print: one short line, without characters that control a terminal or reverse
/// the text.
pub fn one_line(text: &str) -> String {
    text.chars().take(TEXT_MAX).map(|c| if is_hidden(c) { ' ' } else { c }).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn refusals_count_each_request_once_and_keep_the_text_of_the_newest_cause() {
        let mut refusals = Refusals::default();
        let mut add = |height, is_late, text: &str| {
            let cause = RefusalCause::Rule(text[1..3].trim().parse().unwrap());
            refusals.add(Some(Position::Generic([height, 0, 0])), is_late, cause, text);
            (refusals.count, refusals.lost, refusals.text.clone())
        };
        assert_eq!(add(1, true, "S7 below 1"), (1, 0, "S7 below 1".into()));
        assert_eq!(add(2, true, "S7 below 2"), (2, 0, "S7 below 1".into()));
        assert_eq!(add(3, false, "S7 floor"), (3, 1, "S7 floor".into()));
        assert_eq!(add(3, false, "R9 a repeat"), (3, 1, "S7 floor".into()));
        assert_eq!(add(4, true, "R10 late"), (4, 1, "S7 floor".into()));
        assert_eq!(add(5, false, "R12 locked\n\u{202e}"), (5, 2, "R12 locked  ".into()));
        assert_eq!((6..10).map(|height| add(height, true, "S7 late")).last(), Some((9, 2, "S7 late".into())));
    }

    #[test]
    fn a_report_keeps_only_keys_with_news_and_is_limited() {
        let key = |number: usize| KeyId(std::array::from_fn(|at| number.to_le_bytes()[at % 8]));
        let mut report = SignerReport::default();
        let mut set = |number, fault| report.change(key(number), |key| key.fault = fault);
        assert!(!set(0, None));
        assert!((0..REPORT_KEYS_MAX).all(|number| set(number, Some(Fault::KeyStore))));
        assert!(!set(REPORT_KEYS_MAX, Some(Fault::KeyStore)) && !set(0, Some(Fault::KeyStore)));
        assert!(set(0, Some(Fault::Watermark)) && set(1, None));
        assert_eq!(report.keys.len(), REPORT_KEYS_MAX - 1);
    }
}
