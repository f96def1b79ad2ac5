//! Converts audit records between the store and the API. No approval rule reads these.

use interlock_core::announcement::Step;
use interlock_core::events::{Event, Fact};
use interlock_core::witness::{Run, Standing, Witnessed};
use interlock_core::{Action, Command, Grounds, LogPosition, Verdict};
use interlock_proto::v1;
use interlock_store::{AppliedEntry, AuditRecord, AuditSummary, StoredRecord, codec};

/// One item of a log entry: its command, and the result.
pub(crate) struct Item<'a> {
    pub(crate) at: LogPosition,
    pub(crate) command: &'a Command,
    pub(crate) verdict: &'a Verdict,
    /// See [`AuditRecord::applied_at_ms`].
    pub(crate) at_ms: Option<u64>,
}

impl<'a> Item<'a> {
    pub(crate) fn of_record(record: &'a AuditRecord) -> Self {
        Self {
            at: record.at,
            command: &record.command,
            verdict: &record.verdict,
            at_ms: record.applied_at_ms,
        }
    }

    pub(crate) fn of_event(event: &'a Event) -> Option<Self> {
        let Fact::Command(command, verdict) = &event.fact else { return None };
        Some(Self { at: event.at, command, verdict, at_ms: Some(event.unix_ms) })
    }

    pub(crate) fn of_entry(entry: &'a AppliedEntry, at_ms: Option<u64>) -> impl Iterator<Item = Self> {
        let log_index = entry.log_id.index;
        let items = (0_u32..).zip(entry.batch.commands().iter().zip(&entry.verdicts.0));
        items.map(move |(item, (command, verdict))| Self {
            at: LogPosition { log_index, item },
            command,
            verdict,
            at_ms,
        })
    }
}

pub fn audit_record_to_wire(record: &AuditRecord) -> v1::AuditRecord {
    v1::AuditRecord {
        log_index: record.at.log_index,
        item: record.at.item,
        key_id: record.key().0.to_vec(),
        rule: record.rule().number(),
        rule_name: record.rule().name().to_owned(),
        summary: summary(&record.command, &record.verdict),
        chain: record.chain.as_bytes().to_vec(),
        holder: record.holder().map(ToString::to_string).unwrap_or_default(),
        applied_at_ms: record.applied_at_ms,
        encoded: Vec::new(),
        chain_before: None,
    }
}

/// Converts a record to the form that is needed to check the chain.
pub fn stored_record_to_wire(stored: &StoredRecord) -> v1::AuditRecord {
    let chain_before = stored.before.map(|chain| chain.as_bytes().to_vec());
    v1::AuditRecord { chain_before, ..encoded_record_to_wire(&stored.record) }
}

pub(crate) fn encoded_record_to_wire(record: &AuditRecord) -> v1::AuditRecord {
    v1::AuditRecord { encoded: record.to_bytes(), ..audit_record_to_wire(record) }
}

/// Parses a record of a page, to check the chain.
pub fn stored_record_from_wire(wire: &v1::AuditRecord) -> Result<StoredRecord, String> {
    let record = AuditRecord::from_bytes(&wire.encoded).map_err(|error| format!("field encoded: {error}"))?;
    let before = wire.chain_before.as_deref().map(codec::decode_chain).transpose();
    let before = before.map_err(|error| format!("field chain_before: {error}"))?;
    Ok(StoredRecord { record, before })
}

pub(crate) fn status_to_wire(summary: &AuditSummary) -> v1::AuditStatus {
    v1::AuditStatus {
        index: summary.index.to_string(),
        first_log_index: summary.first_log_index,
        last_log_index: summary.last.map(|last| last.log_index),
        bytes: summary.bytes,
        ..v1::AuditStatus::default()
    }
}

/// One line for people: the request and its result.
pub(crate) fn summary(command: &Command, verdict: &Verdict) -> String {
    let asked = match &command.action {
        Action::AddKey(add) => format!("add key {}", add.name),
        Action::Acquire { holder, .. } => format!("acquire by {holder}"),
        Action::Release { holder, epoch, .. } => format!("release of lease epoch {epoch} by {holder}"),
        Action::Handover { to, reason, grounds: Some(Grounds::Fenced(attestation)), .. } => {
            format!("failover to {to} ({reason}), holder fenced ({attestation})")
        }
        Action::Handover { to, reason, .. } => format!("failover to {to} ({reason})"),
        Action::Approve { epoch, intent, .. } => format!("approve {intent} under epoch {epoch}"),
        Action::Freeze { reason, note, .. } => {
            format!("freeze ({})", interlock_core::Freeze::of(reason, note).to_text())
        }
        Action::Unfreeze { reason, .. } => format!("unfreeze ({reason})"),
        Action::Reserve { holder, height, up_to_height, .. } => {
            format!("reserve heights {height} to {up_to_height} by {holder}")
        }
        Action::Import { reason, .. } => format!("import ({reason})"),
        Action::SetPolicy { reason, .. } => format!("set policy ({reason})"),
        Action::SetSigners { signers, reason, .. } => {
            let signers: Vec<_> = signers.iter().map(ToString::to_string).collect();
            format!("set signers to {} ({reason})", signers.join(", "))
        }
        Action::SetPrimary { signer: Some(signer), reason, .. } => {
            format!("set primary to {signer} ({reason})")
        }
        Action::SetPrimary { signer: None, reason, .. } => format!("remove the primary ({reason})"),
        Action::Retire { reason, .. } => format!("retire ({reason})"),
        Action::DiscardJump { reason, .. } => format!("discard the unconfirmed jump ({reason})"),
        Action::Remove { reason, .. } => format!("remove ({reason})"),
        Action::LiftQuarantine { attestation, never_in_old_cluster, lost_signers, .. } => {
            let never = if *never_in_old_cluster { ", never in the old cluster" } else { "" };
            let lost: Vec<_> =
                lost_signers.iter().map(|signer| format!(", signer {signer} is lost")).collect();
            format!("lift quarantine{never}{} ({attestation})", lost.concat())
        }
        Action::Report { signer, claim: Some(claim), .. } => {
            format!("report of {signer}: signed up to height {}", claim.reach_height())
        }
        Action::CheckHistory => "check the history against the reports about other keys".to_owned(),
        Action::Report { signer, claim: None, .. } => {
            format!("report of {signer}: no further local watermark")
        }
        Action::ExplainHeight { height } => format!("an outage explains height {height}"),
        Action::SetShare { signer, share: Some(share) } => format!("signer {signer} has share {}", share.id),
        Action::SetShare { signer, share: None } => format!("signer {signer} has the whole key"),
        Action::Witness { signer, seen } => format!("witness {signer} saw {}", witnessed(seen)),
        Action::SetAutomation { paused: Some(_), reason, .. } => {
            format!("pause automatic failover ({reason})")
        }
        Action::SetMaintenance { signer, begins, reason, .. } => {
            format!("{} the maintenance of {signer} ({reason})", if *begins { "begin" } else { "end" })
        }
        Action::SetAutomation { paused: None, reason, .. } => format!("resume automatic failover ({reason})"),
        Action::Announce { announcement, step, reason } => match step {
            Step::Add => format!("announce {announcement} ({reason})"),
            Step::Begin(_) => format!("begin the announced {announcement} ({reason})"),
            Step::End => format!("end the announced {announcement} ({reason})"),
        },
        Action::Fleet(change) => change.to_string(),
        Action::SkipWait { reason, .. } => format!("skip the wait for a copy ({reason})"),
        Action::SetTeam { team_name, reason, .. } => format!("pass to the team of {team_name} ({reason})"),
        Action::RaiseRules { rules, .. } => format!("raise rule version to {rules}"),
    };
    match verdict {
        Verdict::Denied(denial) => format!("{asked}: refused, {denial}"),
        verdict => format!("{asked}: {}", verdict.rule()),
    }
}

/// One line for people.
pub fn describe_event(event: &Event) -> String {
    let text = match &event.fact {
        Fact::Command(command, verdict) => summary(command, verdict),
        Fact::Repeats { rule, count, .. } => format!("{count} more in this hour: {rule}"),
        Fact::Act(act, detail) => format!("{}: {detail}", act.label().replace('-', " ")),
        Fact::Blocks(runs) if runs.is_empty() => "signed, but no witness saw it".to_owned(),
        Fact::Blocks(runs) => witnessed(&Witnessed::Blocks(runs.clone())),
        Fact::Standing(Standing::InSet) => "in the validator set".to_owned(),
        Fact::Standing(Standing::NotInSet) => "not in the validator set".to_owned(),
        Fact::Standing(Standing::Jailed) => "jailed".to_owned(),
        Fact::Standing(Standing::Tombstoned) => "slashed for a double sign".to_owned(),
        Fact::Standing(standing) => format!("validator {}", standing.label()),
        Fact::Epochs(_, sheets) => format!("duties of {} validators", sheets.len()),
        Fact::Alarm(alarm) if alarm.is_open => {
            format!("{}: {}: {}", alarm.severity, alarm.subject_text, alarm.text)
        }
        Fact::Alarm(alarm) => format!("over: {}: {}", alarm.subject_text, alarm.text),
        Fact::Restored { reason, .. } => format!("restored ({reason})"),
    };
    match &event.author {
        Some(author) => format!("{text}, by {author}"),
        None => text,
    }
}

fn witnessed(seen: &Witnessed) -> String {
    match seen {
        Witnessed::Blocks(runs) => {
            let run =
                |run: &Run| format!("{} {} from height {}", run.count, run.outcome.label(), run.first_height);
            runs.iter().map(run).collect::<Vec<_>>().join(", ")
        }
        Witnessed::ForeignVote { position, sign_bytes, signature } => {
            format!("a foreign signature at {position}: {} over {}", hex(signature), hex(sign_bytes))
        }
        Witnessed::Live { epoch } => format!("the validator live in epoch {epoch} without an approval"),
    }
}

pub(crate) fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use interlock_core::{ClusterId, Epoch, Holder, Incarnation, KeyId, LogPosition, SignerId, State};

    #[test]
    fn a_record_and_the_chain_before_it_come_back_whole() {
        let mut state = State::genesis(ClusterId([1; 16]));
        let before = state.audit_chain();
        let holder = Holder { signer: SignerId::parse("alpha").unwrap(), incarnation: Incarnation([1; 16]) };
        let action = Action::Release { holder, epoch: Epoch(4), give_back: None };
        let command = Command { cluster: ClusterId([1; 16]), key: KeyId([3; 32]), action };
        let at = LogPosition { log_index: 7, item: 2 };
        let verdict = state.apply(at, &command);
        let record = AuditRecord { at, command, verdict, chain: state.audit_chain(), applied_at_ms: Some(5) };
        for before in [None, Some(before)] {
            let stored = StoredRecord { record: record.clone(), before };
            assert_eq!(stored_record_from_wire(&stored_record_to_wire(&stored)), Ok(stored));
        }
        let mut wire = stored_record_to_wire(&StoredRecord { record, before: Some(before) });
        wire.chain_before = Some(vec![1; 31]);
        assert!(stored_record_from_wire(&wire).unwrap_err().contains("chain_before"));
        wire.encoded.pop();
        assert!(stored_record_from_wire(&wire).unwrap_err().contains("encoded"));
    }
}
