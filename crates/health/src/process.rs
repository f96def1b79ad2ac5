//! Judges one guard node or signer process by what it knows about itself.

use crate::expiry::{DAY_SECONDS, mild_urgency, urgency};
use crate::kind::Kind;
use crate::problem::{Problem, Severity, Subject};
use crate::report::{ForkReport, Unreadable};
use interlock_core::SignerId;

/// If a node lacks more committed entries than this, it is still catching up.
pub const BEHIND_ENTRIES_MAX: u64 = 1_000;
/// Room for some segments of the log and a snapshot. With less space, the next write could fail.
const FREE_BYTES_MIN: u64 = 128 * MIB;
pub(crate) const MIB: u64 = 1024 * 1024;
/// Before this many days, the end of a token is only advice. Vault gives 32 days by default.
const TOKEN_DAYS: i64 = 14;

/// A certificate that must be renewed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Certificate {
    pub warning: String,
    pub severity: Severity,
    pub has_expired: bool,
}

impl Certificate {
    pub(crate) fn problem(&self, owner: &Subject) -> Problem {
        Problem::new(self.severity, Kind::CertificateExpires, owner, &self.warning)
    }
}

#[derive(Debug, Clone, Default)]
pub struct NodeFacts {
    pub id: u64,
    pub consensus_error: Option<String>,
    /// Why its peers have not accepted its data.
    pub admission_error: Option<String>,
    pub leader: Option<u64>,
    /// Committed entries that it has not applied.
    pub entries_behind: u64,
    pub is_state_confirmed: bool,
    /// `None`: the system does not report it.
    pub free_bytes: Option<u64>,
    /// Why its disk probe fails.
    pub disk_error: Option<String>,
    pub certificates: Vec<Certificate>,
    /// Why it does not use its certificate files.
    pub certificate_error: Option<String>,
    /// Why it would not start again.
    pub start_error: Option<String>,
    /// Revoked certificates that its list lacks.
    pub missing_serials: Vec<String>,
    /// Why alarms did not reach the webhook.
    pub webhook_error: Option<String>,
    /// Why this node cannot post to a receiver now.
    pub receiver_error: Option<String>,
}

impl NodeFacts {
    pub fn has_caught_up(&self) -> bool {
        self.entries_behind <= BEHIND_ENTRIES_MAX
    }
}

/// The problems of a guard node that only it knows. The others are in [`crate::assess_cluster`].
pub fn assess_node(facts: &NodeFacts) -> Vec<Problem> {
    let node = &Subject::Node(facts.id);
    let critical =
        |kind, text: Option<String>| text.map(|text| Problem::new(Severity::Critical, kind, node, text));
    let warning =
        |kind, text: Option<String>| text.map(|text| Problem::new(Severity::Warning, kind, node, text));
    let with = |start: &str, error: &Option<String>| error.as_ref().map(|error| format!("{start}: {error}"));
    let space = match facts.free_bytes {
        Some(bytes) => {
            (bytes < FREE_BYTES_MIN).then(|| format!("its disk has only {} MiB free", bytes / MIB))
        }
        None => Some("cannot read the free space".to_owned()),
    };
    let unconfirmed = "its state is unconfirmed: no majority has confirmed it yet";
    let behind = format!("{} entries behind", facts.entries_behind);
    let found = [
        critical(Kind::NodeDown, with("consensus stopped", &facts.consensus_error)),
        critical(Kind::NodeNotAdmitted, facts.admission_error.clone()),
        critical(Kind::NodeUnconfirmed, (!facts.is_state_confirmed).then(|| unconfirmed.to_owned())),
        warning(Kind::NodeBehind, (!facts.has_caught_up()).then_some(behind)),
        critical(Kind::DiskAlmostFull, space),
        crate::assess_start(node, facts.certificate_error.as_deref(), facts.start_error.as_deref()),
        critical(Kind::AlarmsUndelivered, with("alarms did not reach the webhook", &facts.webhook_error)).or(
            warning(Kind::AlarmsUndelivered, with("it cannot post to the webhook", &facts.receiver_error)),
        ),
        assess_revocations(node, &facts.missing_serials),
    ];
    let certificates = facts.certificates.iter().map(|certificate| certificate.problem(node));
    found.into_iter().flatten().chain(certificates).collect()
}

pub(crate) fn assess_revocations(node: &Subject, missing: &[String]) -> Option<Problem> {
    let (count, first) = (missing.len(), missing.first()?);
    let text = format!(
        "its revocation list lacks {count} revoked certificate(s), such as serial {first}: copy the newest ca.pem to it"
    );
    Some(Problem::of(Kind::RevocationsMissing, node, text))
}

/// A connected signer process, apart from its keys.
#[derive(Debug, Clone)]
pub struct ProcessFacts {
    pub signer: SignerId,
    /// Keys that it can never use, or a second process with its name.
    pub mistakes: Vec<String>,
    pub load_error: Option<String>,
    pub certificate: Option<Certificate>,
    /// Seconds until the token for its key store ends.
    pub token_seconds: Option<i64>,
    /// `None`: no renewal of the token was seen.
    pub token_lifetime_seconds: Option<i64>,
    pub fork: ForkReport,
    /// Seconds until a fork for which it is not prepared. Negative after the fork.
    pub fork_seconds: Option<i64>,
    pub witness_error: Option<String>,
    pub refused_recipient: Option<String>,
    pub has_wrong_settings: bool,
    pub unreadable: Option<Unreadable>,
}

pub fn assess_signer(facts: &ProcessFacts) -> Vec<Problem> {
    let signer = &Subject::Signer(facts.signer.clone());
    let mistakes = facts.mistakes.iter().map(|text| Problem::of(Kind::SignerMisconfigured, signer, text));
    let load = facts.load_error.iter().map(|text| Problem::of(Kind::KeysNotLoaded, signer, text));
    let certificate = facts.certificate.iter().map(|certificate| certificate.problem(signer));
    let token = facts.token_seconds.and_then(|left| {
        let severity = urgency(left, facts.token_lifetime_seconds)?;
        let severity = if left < TOKEN_DAYS * DAY_SECONDS { severity } else { Severity::Advice };
        let text = match left {
            ..=0 => "the token for its key store has expired".to_owned(),
            _ => format!("the token for its key store expires in {} day(s)", left / DAY_SECONDS),
        };
        Some(Problem::new(severity, Kind::TokenExpires, signer, text))
    });
    let conflict = facts.fork.conflict.iter().map(|text| Problem::of(Kind::ForkEpochDiffers, signer, text));
    let advice = facts.fork.advice.iter().map(|text| Problem::of(Kind::ForkUnprepared, signer, text));
    let fork = facts.fork_seconds.and_then(|left| {
        let text = match left {
            ..=0 => "it is not prepared for the fork, whose date has passed".to_owned(),
            _ => format!("it is not prepared for the fork in {} day(s)", left / DAY_SECONDS),
        };
        let text = text + ": follow the advice `fork_unprepared` of `interlock status`";
        Some(Problem::new(mild_urgency(left, None)?, Kind::ForkNear, signer, text))
    });
    let blind = facts.witness_error.iter().map(|text| Problem::of(Kind::BeaconsBlind, signer, text));
    let recipient =
        facts.refused_recipient.iter().map(|text| Problem::of(Kind::FeeRecipientRefused, signer, text));
    let settings = facts.has_wrong_settings.then(|| {
        let text = "its changed settings have an error, so it keeps its old fee recipients, signs no exit, and would not start again: see its log";
        Problem::of(Kind::SignerMisconfigured, signer, text)
    });
    let unreadable = facts.unreadable.iter().map(|Unreadable { example, costs_duties }| {
        let severity = if *costs_duties { Severity::Critical } else { Severity::Warning };
        let text = format!("it refuses requests of its validator client, such as {example}");
        Problem::new(severity, Kind::SignerCannotRead, signer, text)
    });
    mistakes
        .chain(settings)
        .chain(unreadable)
        .chain(recipient)
        .chain(load)
        .chain(certificate)
        .chain(token)
        .chain(conflict)
        .chain(advice)
        .chain(fork)
        .chain(blind)
        .collect()
}
