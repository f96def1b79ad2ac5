//! Handles pauses of automatic failover, and confirmations by operators that a holder is fenced.

use crate::api::Shared;
use crate::api::operator::keys::KeyChange;
use crate::api::request::{invalid, reason};
use interlock_core::{Action, ClusterId, Command, Grounds, KeyId, KeyRecord};
use interlock_proto::{ConversionError, Identity, holder_to_wire, key_id, millis, v1};
use tonic::Status;

impl KeyChange for v1::SetAutomationRequest {
    fn parse(&self, who: &Identity, cluster: ClusterId) -> Result<Command, Status> {
        use v1::set_automation_request::{Change, Subject};
        let subject = self.subject.as_ref().ok_or(ConversionError::Missing { field: "subject" })?;
        let key = match subject {
            Subject::All(v1::Nothing {}) | Subject::Signer(_) => KeyId::of_cluster(cluster),
            Subject::KeyId(bytes) => key_id(bytes)?,
        };
        let reason = reason(who, &self.reason)?;
        let paused = match self.change.ok_or(ConversionError::Missing { field: "change" })? {
            Change::Pause(v1::Nothing {}) => Some(reason.clone()),
            Change::Resume(v1::Nothing {}) => None,
        };
        let expected_version = self.expected_version;
        let action = match subject {
            Subject::Signer(name) => {
                let signer = name.parse().map_err(invalid)?;
                Action::SetMaintenance { expected_version, signer, begins: paused.is_some(), reason }
            }
            _ => Action::SetAutomation { expected_version, paused, reason },
        };
        Ok(Command { cluster, key, action })
    }
}

/// The operator's confirmation that the holder of an identity lease is fenced, if the request contains one.
pub(super) fn attested(
    who: &Identity,
    request: &v1::FailoverRequest,
    record: &KeyRecord,
) -> Result<Option<Grounds>, Status> {
    let Some(text) = &request.fencing_attestation else { return Ok(None) };
    if record.policy.lease_ttl_ms.is_none() {
        return Err(Status::failed_precondition(format!(
            "key {} has no identity lease, so --fenced is not necessary",
            record.name
        )));
    }
    if request.expected_epoch.is_none() {
        return Err(Status::invalid_argument(
            "a fencing attestation needs the lease epoch of the fenced holder",
        ));
    }
    if text.trim().is_empty() {
        return Err(Status::invalid_argument("fencing attestation missing: say how you fenced the holder"));
    }
    reason(who, text).map(|attestation| Some(Grounds::Fenced(attestation)))
}

/// Refuses a failover while the holder of an identity lease may still run. The proposer enforces this. This check only
/// gives an earlier answer that programs can read.
pub(super) fn refuse_if_unexpired(
    shared: &Shared,
    key: KeyId,
    record: &KeyRecord,
) -> Option<v1::failover_response::Outcome> {
    let (holder, left) = shared.proposer.identity().may_run(key, record, None)?;
    let left_ms = millis(left).saturating_add(1);
    let refused = v1::NotRunOut { holder: Some(holder_to_wire(&holder)), left_ms };
    Some(v1::failover_response::Outcome::NotRunOut(refused))
}

#[cfg(test)]
mod tests {
    use super::*;
    use interlock_proto::Role;
    use v1::set_automation_request::{Change, Subject};

    #[test]
    fn what_is_not_said_is_refused_by_name() {
        let who = Identity::new("olga", Role::Operator).unwrap();
        let cluster = ClusterId([1; 16]);
        let whole = v1::SetAutomationRequest {
            subject: Some(Subject::All(v1::Nothing {})),
            change: Some(Change::Pause(v1::Nothing {})),
            expected_version: 4,
            reason: "works".into(),
        };
        let command = whole.parse(&who, cluster).unwrap();
        assert_eq!(command.key, KeyId::of_cluster(cluster));
        let Action::SetAutomation { expected_version: 4, paused: Some(paused), .. } = command.action else {
            panic!("{command:?}")
        };
        assert!(paused.as_str().contains("olga") && paused.as_str().contains("works"), "{paused}");
        let message = |request: v1::SetAutomationRequest| {
            request.parse(&who, cluster).unwrap_err().message().to_owned()
        };
        let nobody = v1::SetAutomationRequest { subject: None, ..whole.clone() };
        assert_eq!(message(nobody), "field subject is missing");
        let nothing = v1::SetAutomationRequest { change: None, ..whole.clone() };
        assert_eq!(message(nothing), "field change is missing");
        let no_reason = v1::SetAutomationRequest { reason: " ".into(), ..whole };
        assert!(message(no_reason).contains("reason"));
    }
}
