//! What a report says about one record: who changed what, which signer got a lease, and which double sign was refused.
//! Pure.

use interlock_core::events::{Event, Fact, is_race};
use interlock_core::text_forms::DRILL_MARK;
use interlock_core::witness::{REASON_PREFIX, Standing, Witnessed};
use interlock_core::{Action, Command, Freeze, Grounds, Position, Reason, Rule, SignerId, Verdict};
use interlock_health::{Kind, Severity};
use interlock_proto::{Identity, Role};
use serde::Serialize;

/// The reasons of guard nodes begin with this. The log of the cluster contains them, so this must never change.
const AUTOMATIC: &str = "automatic";

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Entry {
    Change(Change),
    Move(Move),
    DoubleSign {
        position: Position,
        signer: SignerId,
    },
    Refusal(Rule),
    Repeats(Rule, u64),
    /// See [`is_race`].
    Races(u64),
    /// The start of a critical problem that can be why blocks were missed.
    Alarm(String),
    /// Approvals, and commands that changed nothing.
    Routine,
}

/// A change of a key, or of the cluster.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub(super) struct Change {
    pub(super) kind: &'static str,
    /// The certificate that requested it, `automatic` or `witness`; null: the audit trail does not show it.
    pub(super) by: Option<String>,
    /// Null: the command has no reason.
    pub(super) reason: Option<String>,
    pub(super) detail: Option<String>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, derive_more::Display)]
#[serde(rename_all = "snake_case")]
pub(super) enum MoveCause {
    #[display("automatic")]
    Automatic,
    #[display("operator")]
    Operator,
    #[display("drill")]
    Drill,
    /// The signer took a lease that no signer held.
    #[display("free")]
    Free,
}

/// A lease that went to a signer.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub(super) struct Move {
    pub(super) cause: MoveCause,
    pub(super) from: Option<String>,
    pub(super) to: String,
    pub(super) epoch: u64,
    pub(super) by: Option<String>,
    pub(super) reason: Option<String>,
    /// What the operator stated about the old holder.
    pub(super) fenced: Option<String>,
    /// Why the lease moved automatically, in the words of a customer.
    #[serde(skip)]
    pub(super) fault: Option<&'static str>,
}

impl Entry {
    pub(super) fn of_event(event: &Event) -> Self {
        let by = event.author.as_ref().map(ToString::to_string);
        let (kind, detail) = match &event.fact {
            Fact::Command(command, verdict) => {
                return match Self::read(command, verdict) {
                    Self::Change(change) => Self::Change(Change { by: by.or(change.by), ..change }),
                    entry => entry,
                };
            }
            Fact::Repeats { count, are_races: true, .. } => return Self::Races(*count),
            Fact::Repeats { rule, count, .. } => return Self::Repeats(*rule, *count),
            Fact::Alarm(alarm) => {
                let is_effect = Kind::from_label(&alarm.id.1)
                    .is_none_or(|kind| kind >= Kind::NotVoting || kind == Kind::Jailed);
                let is_cause = alarm.is_open && alarm.severity == Severity::Critical.name() && !is_effect;
                return if is_cause { Self::Alarm(alarm.text.clone()) } else { Self::Routine };
            }
            Fact::Blocks(_) | Fact::Epochs(..) => return Self::Routine,
            Fact::Act(act, detail) => (act.label(), Some(detail)),
            Fact::Restored { reason, .. } => ("restored", Some(reason)),
            Fact::Standing(Standing::InSet) => ("entered-validator-set", None),
            Fact::Standing(Standing::NotInSet) => ("outside-validator-set", None),
            Fact::Standing(Standing::Jailed) => ("jailed", None),
            Fact::Standing(Standing::Tombstoned) => ("slashed", None),
            Fact::Standing(Standing::Slashed) => ("validator-slashed", None),
            Fact::Standing(Standing::Pending) => ("validator-pending", None),
            Fact::Standing(Standing::Active) => ("validator-active", None),
            Fact::Standing(Standing::Exiting) => ("validator-exiting", None),
            Fact::Standing(Standing::Exited) => ("validator-exited", None),
        };
        Self::Change(Change { kind, by, reason: None, detail: detail.map(ToString::to_string) })
    }

    pub(super) fn read(command: &Command, verdict: &Verdict) -> Self {
        match (verdict, &command.action) {
            _ if is_race(command, verdict) => Self::Races(1),
            (Verdict::Denied(_), Action::Approve { holder, intent, .. })
                if verdict.rule() == Rule::NoConflict =>
            {
                Self::DoubleSign { position: intent.position(), signer: holder.signer.clone() }
            }
            (Verdict::Denied(_), _) => Self::Refusal(verdict.rule()),
            (Verdict::Granted(grant), action) => {
                let from = grant.previous.as_ref().map(|previous| previous.signer.to_string());
                Self::Move(lease_move(action, from, grant.holder.signer.to_string(), grant.epoch.0))
            }
            (Verdict::Changed { .. } | Verdict::RulesRaised { .. }, action)
            | (_, action @ Action::Witness { .. }) => change(action).map_or(Self::Routine, Self::Change),
            (
                Verdict::Approved(_)
                | Verdict::Reserved(_)
                | Verdict::Released { .. }
                | Verdict::AlreadyDone { .. },
                _,
            ) => Self::Routine,
        }
    }
}

fn lease_move(action: &Action, from: Option<String>, to: String, epoch: u64) -> Move {
    let Action::Handover { reason, grounds, .. } = action else {
        return Move {
            cause: MoveCause::Free,
            from,
            to,
            epoch,
            by: None,
            reason: None,
            fenced: None,
            fault: None,
        };
    };
    let (by, text) = split_author(reason);
    let text = text.strip_suffix(DRILL_MARK).unwrap_or(&text).to_owned();
    let cause = match action.move_cause() {
        Some(interlock_core::MoveCause::Automatic(_)) => MoveCause::Automatic,
        Some(interlock_core::MoveCause::Drill) => MoveCause::Drill,
        Some(interlock_core::MoveCause::Operator) | None => MoveCause::Operator,
    };
    let fenced = match grounds {
        Some(Grounds::Fenced(attestation)) => Some(split_author(attestation).1),
        Some(Grounds::Automatic) | None => None,
    };
    let fault = match action.move_cause() {
        Some(interlock_core::MoveCause::Automatic(cause)) => Some(fault_text(cause)),
        _ => None,
    };
    Move { cause, from, to, epoch, by, reason: Some(text), fenced, fault }
}

fn fault_text(cause: interlock_core::Cause) -> &'static str {
    use interlock_core::Cause;
    match cause {
        Cause::NoHolder | Cause::NoSigner => "no signer was active",
        Cause::SessionClosed => "the signer had stopped",
        Cause::HeartbeatsMissed => "the signer was unreachable",
        Cause::Unfit => "the signer's disk, key or validator had failed",
        Cause::NodeGone => "the validator node had disconnected",
        Cause::CatchingUp => "the validator node was behind its chain",
        Cause::Stalled => "the signer had stopped signing",
        Cause::Slow => "the signer was too slow",
        Cause::NotIncluded => "its votes did not reach the blocks",
        Cause::Primary => "return to the preferred signer",
    }
}

fn names(signers: &[SignerId]) -> Option<String> {
    let names: Vec<&str> = signers.iter().map(SignerId::as_str).collect();
    Some(format!("signers: {}", names.join(", ")))
}

fn change(action: &Action) -> Option<Change> {
    let unsigned = |kind, detail| Change { kind, by: None, reason: None, detail };
    let signed = |kind, reason: &Reason, detail| {
        let (by, reason) = split_author(reason);
        Change { kind, by, reason: Some(reason), detail }
    };
    Some(match action {
        Action::AddKey(add) => unsigned("added", names(&add.signers)),
        Action::DiscardJump { reason, .. } => signed("jump-discarded", reason, None),
        Action::Remove { reason, .. } => signed("removed", reason, None),
        Action::Freeze { reason, note, .. } => {
            let Freeze { reason, note } = Freeze::of(reason, note);
            signed("frozen", &reason, note.map(|_| "not exported".to_owned()))
        }
        Action::Unfreeze { reason, .. } => signed("unfrozen", reason, None),
        Action::Retire { reason, .. } => signed("retired", reason, None),
        Action::Import { reason, jump_confirmed, .. } => signed(
            "history-imported",
            reason,
            jump_confirmed.then(|| "a large jump was confirmed".to_owned()),
        ),
        Action::LiftQuarantine { attestation, never_in_old_cluster, lost_signers, .. } => {
            let never = never_in_old_cluster.then(|| "never in the old cluster".to_owned());
            let lost = lost_signers.iter().map(|signer| format!("signer {signer} is lost"));
            let details: Vec<String> = never.into_iter().chain(lost).collect();
            signed("quarantine-lifted", attestation, (!details.is_empty()).then(|| details.join(", ")))
        }
        Action::Report { signer, claim: Some(claim), .. } => unsigned(
            "history-reported",
            Some(format!("signer {signer}: up to height {}", claim.reach_height())),
        ),
        Action::CheckHistory => unsigned("history-checked", None),
        Action::ExplainHeight { height } => unsigned("height-explained", Some(format!("height {height}"))),
        Action::SetShare { signer, share } => {
            let what = share.map_or("the whole key".to_owned(), |share| format!("share {}", share.id));
            unsigned("share-reported", Some(format!("signer {signer}: {what}")))
        }
        Action::SetPolicy { reason, .. } => signed("policy-set", reason, None),
        Action::SetPrimary { reason, signer, .. } => signed("primary-set", reason, names(signer.as_slice())),
        Action::SetSigners { reason, signers, .. } => signed("signers-set", reason, names(signers)),
        Action::SetAutomation { paused: Some(_), reason, .. } => signed("automation-paused", reason, None),
        Action::SetAutomation { paused: None, reason, .. } => signed("automation-resumed", reason, None),
        Action::SetMaintenance { signer, begins, reason, .. } => signed(
            if *begins { "maintenance-began" } else { "maintenance-ended" },
            reason,
            Some(signer.to_string()),
        ),
        Action::Announce { announcement, step, reason } => {
            signed(step.label(), reason, Some(announcement.to_string()))
        }
        Action::Fleet(change) => unsigned(change.label()?, Some(change.to_string())),
        Action::SkipWait { reason, .. } => signed("wait-skipped", reason, None),
        Action::SetTeam { team_name, reason, .. } => signed("team-set", reason, Some(team_name.to_string())),
        Action::RaiseRules { rules, .. } => unsigned("rules-raised", Some(format!("rule version {rules}"))),
        Action::Witness { seen: Witnessed::ForeignVote { position, .. }, .. } => {
            unsigned("copy-seen", Some(position.to_string()))
        }
        Action::Witness { seen: Witnessed::Live { epoch }, .. } => {
            unsigned("copy-seen", Some(format!("epoch {epoch}")))
        }
        Action::Acquire { .. }
        | Action::Release { .. }
        | Action::Handover { .. }
        | Action::Approve { .. }
        | Action::Reserve { .. }
        | Action::Witness { seen: Witnessed::Blocks(_), .. }
        | Action::Report { claim: None, .. } => return None,
    })
}

/// Splits a reason. Guard nodes put the owner of the certificate before the text, or `automatic` or `witness` if the
/// reason is their own.
fn split_author(reason: &Reason) -> (Option<String>, String) {
    let is_identity = |by: &str| {
        let Some((role, name)) = by.split_once(' ') else { return false };
        role.parse::<Role>().is_ok_and(|role| Identity::new(name, role).is_ok())
    };
    match reason.as_str().split_once(": ") {
        Some((by, text))
            if by == AUTOMATIC || reason.as_str().starts_with(REASON_PREFIX) || is_identity(by) =>
        {
            (Some(by.to_owned()), text.to_owned())
        }
        _ => (None, reason.as_str().to_owned()),
    }
}

#[cfg(test)]
#[path = "entry_tests.rs"]
mod tests;
