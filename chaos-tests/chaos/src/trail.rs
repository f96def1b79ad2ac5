//! Translates the audit trail for the checker: commands and verdicts become the items of a history.
//!
//! Judging does not belong here. The checker must not know the approval rules, and the rules must not know the checker.
//! So programs that record a history use this translation. If something cannot be translated, that is an error, never
//! an item that says less.

use interlock_checker::{Applied, Digest, Item, Mark, Position, Step, Trail};
use interlock_core::ethereum::{ClaimedEpochs, EthereumClaim};
use interlock_core::{
    Action, Approval, AuditChain, Claim, Command, Holder, KeyId, LogPosition, Verdict, Watermark, cometbft,
};
use interlock_node::ChainReport;

/// A key of a protocol whose messages the checker cannot read.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("the checker knows no messages of this protocol: {what}")]
pub struct UnsupportedProtocol {
    /// What could not be translated.
    pub what: String,
}

/// Which log entries the trail of a node has in full. `None`: it is empty.
///
/// A gap begins with the last entry before it. A power cut can remove the last items of that entry, and a snapshot then
/// replaces the replay that would write them again.
pub fn extent(node: u64, report: &ChainReport) -> Option<Trail> {
    Some(Trail {
        node,
        first_log_index: report.first?.log_index,
        last_log_index: report.last?.log_index,
        gaps: report.gaps.iter().map(|gap| [gap.after.log_index, gap.before.log_index - 1]).collect(),
    })
}

/// Translates one applied item of a node to an item of a history.
///
/// # Errors
/// If it is about a Tezos key.
pub fn applied(
    node: u64,
    at: LogPosition,
    chain: &AuditChain,
    command: &Command,
    verdict: &Verdict,
) -> Result<Applied, UnsupportedProtocol> {
    let about_all = matches!(command.action, Action::RaiseRules { .. } | Action::SetAutomation { .. })
        || command.key == KeyId::of_cluster(command.cluster)
        || is_report_without_record(command, verdict);
    Ok(Applied {
        node,
        log_index: at.log_index,
        item: at.item,
        chain: Digest(*chain.as_bytes()),
        key: (!about_all).then(|| key(command.key)),
        what: item(command, verdict)?,
    })
}

/// A report about an unknown key, or the end of a signer's reports.
fn is_report_without_record(command: &Command, verdict: &Verdict) -> bool {
    matches!(command.action, Action::Report { .. })
        && matches!(verdict, Verdict::Changed { version: 0 } | Verdict::AlreadyDone { version: 0, .. })
}

/// The name of a key in a history.
#[must_use]
pub fn key(id: KeyId) -> String {
    id.to_string()
}

/// The name of a signer process in a history. It has the whole incarnation. Output for people has only its beginning.
#[must_use]
pub fn holder(holder: &Holder) -> String {
    format!("{}/{}", holder.signer, holder.incarnation)
}

/// The position of a message.
///
/// # Errors
/// If the checker does not know the protocol.
pub fn position(position: interlock_core::Position) -> Result<Position, UnsupportedProtocol> {
    match position {
        interlock_core::Position::Cometbft(at) => {
            Ok(Position::Cometbft { height: at.height, round: at.round, step: step(at.step) })
        }
        interlock_core::Position::EthereumBlock { slot } => Ok(Position::Block { slot }),
        interlock_core::Position::EthereumAttestation { source_epoch, target_epoch } => {
            Ok(Position::Attestation { target_epoch, source_epoch })
        }
        interlock_core::Position::Generic([first, second, third]) => {
            Ok(Position::Generic { first, second, third })
        }
        other @ interlock_core::Position::Tezos(_) => Err(UnsupportedProtocol { what: other.to_string() }),
    }
}

fn step(step: cometbft::Step) -> Step {
    match step {
        cometbft::Step::Proposal => Step::Proposal,
        cometbft::Step::Prevote => Step::Prevote,
        cometbft::Step::Precommit => Step::Precommit,
    }
}

/// What an item changed for its key.
///
/// # Errors
/// If it is about a Tezos key.
pub fn item(command: &Command, verdict: &Verdict) -> Result<Item, UnsupportedProtocol> {
    match verdict {
        Verdict::Denied(denial) => {
            Ok(Item::Denied { rule: verdict.rule().number(), what: denial.to_string() })
        }
        Verdict::AlreadyDone { rule, .. } => Ok(Item::Other { what: format!("done already: {rule}") }),
        Verdict::RulesRaised { .. } => Ok(Item::Other { what: "rules raised".to_owned() }),
        Verdict::Granted(grant) => Ok(Item::Granted { holder: holder(&grant.holder), epoch: grant.epoch.0 }),
        Verdict::Reserved(reserved) => Ok(Item::Reserved {
            holder: holder(&reserved.holder),
            epoch: reserved.epoch.0,
            up_to_height: reserved.up_to_height,
        }),
        Verdict::Approved(approved) => {
            let by = command.action.holder();
            Ok(Item::Approved {
                holder: by
                    .map(holder)
                    .ok_or_else(|| UnsupportedProtocol { what: "an approval without a holder".to_owned() })?,
                epoch: approved.epoch.0,
                position: position(approved.position)?,
                payload: Digest(approved.payload.0),
                repeat: approved.approval == Approval::Repeat,
            })
        }
        Verdict::Released { epoch } => released(command, epoch.0),
        _ if is_report_without_record(command, verdict) => Ok(Item::Other { what: "reported".to_owned() }),
        Verdict::Changed { .. } => changed(command),
    }
}

fn released(command: &Command, epoch: u64) -> Result<Item, UnsupportedProtocol> {
    let given_back = match &command.action {
        Action::Release { give_back: Some(watermark), .. } => Some(marks(watermark)?),
        _ => None,
    };
    Ok(Item::Released { epoch, given_back })
}

fn marks(watermark: &Watermark) -> Result<Vec<Mark>, UnsupportedProtocol> {
    let mark = |(at, payload): (_, Option<interlock_core::Digest>)| {
        Ok(Mark { position: position(at)?, payload: payload.map(|payload| Digest(payload.0)) })
    };
    watermark.marks().map(mark).collect()
}

fn changed(command: &Command) -> Result<Item, UnsupportedProtocol> {
    let change = |what: &str| Item::Changed { what: what.to_owned(), signers: None, ends_lease: false };
    Ok(match &command.action {
        Action::AddKey(add) => {
            let (floor_height, marks) = claimed(&add.claim)?;
            Item::Added { floor_height, marks }
        }
        Action::Import { claim, .. } | Action::Report { claim: Some(claim), .. } => {
            let (floor_height, marks) = claimed(claim)?;
            Item::Raised { floor_height, marks }
        }
        Action::SetSigners { signers, .. } => Item::Changed {
            what: "signers set".to_owned(),
            signers: Some(signers.iter().map(ToString::to_string).collect()),
            ends_lease: false,
        },
        Action::Retire { .. } => {
            Item::Changed { what: "retired".to_owned(), signers: None, ends_lease: true }
        }
        // No run removes keys, and the checker does not support a record that is created twice.
        Action::Remove { .. } => return Err(UnsupportedProtocol { what: "the removal of a key".to_owned() }),
        Action::Freeze { .. } => change("frozen"),
        Action::Unfreeze { .. } => change("unfrozen"),
        // A shared key has no lease.
        Action::SetPolicy { policy, .. } => {
            Item::Changed { what: "policy set".to_owned(), signers: None, ends_lease: policy.shared }
        }
        Action::LiftQuarantine { .. } => change("quarantine lifted"),
        Action::DiscardJump { .. } => change("jump discarded"),
        Action::CheckHistory => change("history checked"),
        Action::Report { claim: None, .. } => change("reported"),
        Action::ExplainHeight { .. } => Item::Other { what: "height explained".to_owned() },
        Action::SetShare { .. } => Item::Other { what: "share set".to_owned() },
        Action::Announce { .. } => Item::Other { what: "work announced".to_owned() },
        Action::Fleet(_) => Item::Other { what: "fleet changed".to_owned() },
        Action::SkipWait { .. } => Item::Other { what: "wait skipped".to_owned() },
        Action::SetTeam { .. } => Item::Other { what: "team set".to_owned() },
        Action::Witness { .. } => Item::Other { what: "witnessed".to_owned() },
        Action::SetAutomation { .. } | Action::SetMaintenance { .. } | Action::SetPrimary { .. } => {
            Item::Other { what: "automation set".to_owned() }
        }
        Action::RaiseRules { .. }
        | Action::Acquire { .. }
        | Action::Release { .. }
        | Action::Handover { .. }
        | Action::Approve { .. }
        | Action::Reserve { .. } => {
            return Err(UnsupportedProtocol {
                what: "a change that no operator's command asks for".to_owned(),
            });
        }
    })
}

/// What a claim excludes: a floor, and positions at which the key may have signed.
fn claimed(claim: &Claim) -> Result<(Option<u64>, Vec<Mark>), UnsupportedProtocol> {
    match claim {
        Claim::Cometbft(claim) => {
            let mark = claim.signed.map(|message| Mark {
                position: Position::Cometbft {
                    height: message.position.height,
                    round: message.position.round,
                    step: step(message.position.step),
                },
                payload: message
                    .content
                    .map(|content| content.payload)
                    .or(message.pending)
                    .map(|payload| Digest(payload.0)),
            });
            Ok((Some(claim.floor_height), mark.into_iter().collect()))
        }
        Claim::Ethereum(EthereumClaim { slot, epochs }) => {
            let block = slot.map(|slot| Position::Block { slot });
            let attestation = epochs.map(|ClaimedEpochs { source_epoch, target_epoch }| {
                Position::Attestation { target_epoch, source_epoch }
            });
            let positions = block.into_iter().chain(attestation);
            Ok((None, positions.map(|position| Mark { position, payload: None }).collect()))
        }
        Claim::Generic(claim) => {
            let mark = |[first, second, third]: [u64; 3]| Mark {
                position: Position::Generic { first, second, third },
                payload: None,
            };
            Ok((claim.floor_height, claim.newest.map(mark).into_iter().collect()))
        }
        Claim::Tezos(_) => Err(UnsupportedProtocol { what: "a claim".to_owned() }),
    }
}
