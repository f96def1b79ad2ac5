//! Judges the signers of one key: its holder, its standbys, or the signers of a shared key.

use crate::key::{KeyFacts, Viewpoint};
use crate::kind::Kind;
use crate::problem::{Problem, Severity, Subject};
use crate::report::{Fault, KeyReport};
use interlock_core::SignerId;
use std::time::Duration;

/// One signer of a key, as a guard node sees it.
#[derive(Debug, Clone, Copy)]
pub struct SignerFacts<'a> {
    pub name: &'a SignerId,
    pub link: Link,
    /// The answer of the failure detector: this signer would get the lease now.
    pub is_ready: bool,
    pub is_in_maintenance: bool,
    /// An operator has announced work on it.
    pub is_announced: bool,
    pub disk_failed: bool,
    /// See [`crate::SignerReport::client_asks`].
    pub client_asks: Option<bool>,
    pub report: Option<&'a KeyReport>,
}

/// The session of a signer with this guard node. Each duration says for how long the state has lasted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Link {
    /// This node knows no session.
    None,
    Closed(Duration),
    /// An agent has returned the lease, which ends its session. The renewal that opens the next one is not late yet.
    Returning,
    Silent(Duration),
    /// The signer is connected, but reports nothing about this key.
    WithoutKey,
    Open {
        is_fit: bool,
        node_gone: Option<Duration>,
        catching_up: Option<Duration>,
    },
}

impl SignerFacts<'_> {
    pub(crate) fn has_lost_disk(&self) -> bool {
        self.disk_failed || self.report.is_some_and(|it| it.fault == Some(Fault::Watermark))
    }

    pub(crate) fn is_connected(&self) -> bool {
        matches!(self.link, Link::WithoutKey | Link::Open { .. })
    }

    /// It helps others to sign with a split key, and has no validator node.
    pub fn is_cosigner_only(&self) -> bool {
        self.report.is_some_and(|report| report.is_cosigner_only)
    }

    /// The end of a text about its validator node.
    fn node_error(&self) -> String {
        let error = self.report.and_then(|report| report.node_error.as_ref());
        error.map(|error| format!(": {error}")).unwrap_or_default()
    }

    /// Why it cannot use the key. `None`: it can, or it is not connected.
    fn fault(&self, facts: &KeyFacts<'_>) -> Option<&'static str> {
        let is_split = self.report.is_some_and(|report| report.shares.is_some());
        Some(match (self.link, self.report.and_then(|report| report.fault)) {
            (Link::WithoutKey, _) => "none of its connected processes has this key",
            (Link::None | Link::Closed(_) | Link::Returning | Link::Silent(_), _)
            | (Link::Open { is_fit: true, .. }, _) => return None,
            (_, Some(Fault::Watermark)) => "it cannot write its local watermark",
            _ if self.disk_failed => "its disk fails or hangs",
            (_, Some(Fault::KeyStore)) if is_split => "too few cosigners answer it",
            (_, Some(Fault::KeyStore)) => "its key store does not sign",
            (_, Some(Fault::NoPrivateKey)) => "it has no private key",
            _ if facts.has_identity_lease() => {
                "its validator is not ready, or it has just returned the lease: see the log of its agent"
            }
            (_, None) => "it reports that it cannot sign, see its log",
        })
    }
}

impl KeyFacts<'_> {
    /// A baker connects only for its duties. The key is idle if no signer that may sign now has requests.
    fn has_no_duties(&self) -> bool {
        let signers = if self.record.policy.shared { self.others } else { self.holder.as_slice() };
        let mut open = signers.iter().filter(|signer| matches!(signer.link, Link::Open { .. })).peekable();
        self.record.chain.protocol().defaults().connects_per_request
            && open.peek().is_some()
            && open.all(|signer| matches!(signer.link, Link::Open { node_gone: Some(_), .. }))
    }

    fn asker(&self) -> &'static str {
        self.record.chain.protocol().asker()
    }

    /// Whether a validator node must be connected. An agent has none.
    fn needs_node(&self) -> bool {
        !self.has_identity_lease() && !self.has_no_duties()
    }

    /// Whether the client of this signer has stopped asking, although the key has duties.
    fn is_unasked(&self, signer: &SignerFacts<'_>) -> bool {
        let has_duties = self.is_active() && !self.record.is_starting && !self.owes_nothing();
        has_duties && signer.client_asks == Some(false) && matches!(signer.link, Link::Open { .. })
    }

    /// The severity of a missing signer. Other nodes cannot know whether it reaches the leader.
    fn if_leader(&self, severity: Severity) -> Severity {
        if self.viewpoint == Viewpoint::Leader { severity } else { Severity::Unknown }
    }
}

pub(crate) fn assess_holder(facts: &KeyFacts<'_>, key: &Subject, found: &mut Vec<Problem>) {
    let Some(holder) = &facts.holder else {
        return found.push(Problem::of(Kind::NoHolder, key, "no signer holds the lease"));
    };
    let mut add = |severity, kind, what: &str, lasted| {
        let text = format!("the holder {} {what}", holder.name);
        found.push(Problem::new(severity, kind, key, text).lasting(lasted));
    };
    if !holder.is_connected() && facts.viewpoint != Viewpoint::Leader {
        return add(Severity::Unknown, Kind::HolderNotHeard, "is not connected to this node", None);
    }
    let mut add = |kind, what: &str, lasted| add(Severity::Critical, kind, what, lasted);
    if let Some(fault) = holder.fault(facts) {
        add(Kind::HolderUnfit, &format!("is not healthy: {fault}"), None);
    }
    match holder.link {
        Link::None => add(Kind::HolderNotHeard, "is not connected", None),
        Link::Closed(lasted) => add(Kind::HolderGone, "has disconnected", Some(lasted)),
        Link::Silent(lasted) => add(Kind::HolderSilent, "is unreachable", Some(lasted)),
        Link::Open { node_gone: lasted @ Some(_), .. } if facts.needs_node() => {
            add(
                Kind::HolderWithoutNode,
                &format!("lost its {}{}", facts.asker(), holder.node_error()),
                lasted,
            );
        }
        Link::Open { catching_up: lasted @ Some(_), .. } => {
            add(Kind::HolderCatchingUp, "has a validator node that is catching up", lasted);
        }
        Link::Open { .. } | Link::WithoutKey | Link::Returning => {}
    }
}

/// Whether a signer could take over. A key with a single signer is not supposed to have a standby. All signers of a
/// shared key sign, so the last one of several is like a holder without a standby.
pub(crate) fn assess_reserve(facts: &KeyFacts<'_>, key: &Subject) -> Option<Problem> {
    let standbys = facts.others.iter().filter(|signer| !signer.is_cosigner_only());
    if standbys.clone().any(|signer| signer.link == Link::Returning) {
        return None;
    }

    let ready = standbys.clone().filter(|signer| signer.is_ready).count();
    let is_shared = facts.record.policy.shared;
    let is_expected = standbys.count() > usize::from(facts.holder.is_none()) && !facts.has_no_duties();
    let (severity, kind, who) = match ready {
        0 if is_shared => (Severity::Critical, Kind::NoSigner, "signer"),
        _ if is_expected && ready == usize::from(is_shared) => {
            (Severity::Warning, Kind::NoStandby, "standby")
        }
        _ => return None,
    };
    let text = match facts.viewpoint {
        Viewpoint::Leader => format!("no {who} is ready"),
        _ => format!("this node knows no {who} that is ready"),
    };
    Some(Problem::new(facts.if_leader(severity), kind, key, text))
}

/// An agent has its session only with the leader. So a node can have missed it only for the time that it has `led`.
pub(crate) fn limit_absence(problem: &mut Problem, led: Duration) {
    let is_absence = matches!(
        problem.kind,
        Kind::HolderNotHeard
            | Kind::HolderGone
            | Kind::HolderSilent
            | Kind::NoStandby
            | Kind::SignerDisconnected
    );
    if is_absence {
        problem.lasted = problem.lasted.map(|lasted| lasted.min(led));
    }
}

/// The problem of a signer that is not the holder, or that has disconnected.
pub(crate) fn assess_signer_of_key(facts: &KeyFacts<'_>, signer: &SignerFacts<'_>) -> Option<Problem> {
    let problem = |kind, text: &str, lasted| {
        let mut problem = Problem::of(kind, &Subject::Signer(signer.name.clone()), text).lasting(lasted);
        if facts.is_announced || signer.is_announced {
            problem.announce();
        }
        Some(problem)
    };
    if let Some(fault) = signer.fault(facts) {
        return problem(Kind::SignerUnfit, fault, None);
    }
    let lasted = match signer.link {
        Link::None | Link::WithoutKey => None,
        Link::Closed(lasted) | Link::Silent(lasted) => Some(lasted),
        Link::Returning => return None,
        Link::Open { .. } if signer.is_cosigner_only() || !facts.needs_node() => return None,
        Link::Open { .. } if facts.is_unasked(signer) => return Some(assess_unasked(facts, signer)),
        Link::Open { node_gone: lasted @ Some(_), .. } => {
            return problem(
                Kind::SignerWithoutNode,
                &format!("it has no connection to a {}{}", facts.asker(), signer.node_error()),
                lasted,
            );
        }
        Link::Open { catching_up: lasted @ Some(_), .. } => {
            return problem(Kind::SignerBehind, "its validator node is catching up", lasted);
        }
        Link::Open { .. } if signer.is_ready || !facts.is_active() => return None,
        Link::Open { .. } if signer.is_in_maintenance => {
            return problem(Kind::SignerBehind, "it is in maintenance", None);
        }
        Link::Open { .. } => {
            return problem(Kind::SignerBehind, &format!("its {} is behind", facts.asker()), None);
        }
    };
    let text = match facts.viewpoint {
        Viewpoint::Leader if signer.has_lost_disk() => {
            "not connected to the guard cluster, after its disk failed"
        }
        Viewpoint::Leader => "not connected to the guard cluster",
        // Agents call only the leader.
        _ if facts.has_identity_lease() => return None,
        _ => "not connected to this node",
    };
    let severity = facts.if_leader(Severity::Warning);
    problem(Kind::SignerDisconnected, text, lasted).map(|problem| Problem { severity, ..problem })
}

/// A signer can have thousands of keys, so their silence is its problem. If no signer of a key is asked, the first
/// silent one stands for all.
fn assess_unasked(facts: &KeyFacts<'_>, signer: &SignerFacts<'_>) -> Problem {
    let subject = Subject::Signer(signer.name.clone());
    let mut problem =
        Problem::of(Kind::SignerWithoutNode, &subject, "its validator client has stopped asking");
    let is_covered = facts.others.iter().any(|other| other.is_ready && other.client_asks == Some(true));

    if !is_covered {
        match facts.others.iter().find(|other| facts.is_unasked(other)) {
            Some(first) if first.name != signer.name => {
                problem.cause = Some((problem.kind, Subject::Signer(first.name.clone())));
            }
            _ => {
                problem.severity = facts.if_leader(Severity::Critical);
                problem.text += ", and no other signer is asked";
            }
        }
    }
    if facts.is_announced || is_covered && signer.is_announced {
        problem.announce();
    }
    problem
}

/// Marks the problems of a key that announced work explains. Work on some of its signers explains no lost vote.
pub(crate) fn explain_announced(facts: &KeyFacts<'_>, problems: &mut [Problem], of_signers: &[Problem]) {
    let are_signers_announced = !of_signers.is_empty() && of_signers.iter().all(|it| it.is_announced);
    for problem in problems {
        let lacks_reserve = matches!(problem.kind, Kind::NoStandby | Kind::SharesMissing);
        if facts.is_announced || lacks_reserve && are_signers_announced {
            problem.announce();
        }
    }
}
