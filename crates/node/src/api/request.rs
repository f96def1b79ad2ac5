//! Reads the parts that many requests have: a reason, and a key.

use crate::api::Shared;
use interlock_core::{KeyId, KeyName, KeyRecord, Reason};
use interlock_proto::{Identity, key_id, v1};
use tonic::Status;

pub(super) fn invalid(error: impl std::fmt::Display) -> Status {
    Status::invalid_argument(error.to_string())
}

pub(super) fn reason(who: &Identity, text: &str) -> Result<Reason, Status> {
    if text.trim().is_empty() {
        return Err(Status::invalid_argument("reason missing: it stays in the audit trail"));
    }
    Reason::parse(&format!("{who}: {text}")).map_err(invalid)
}

/// Reads one key, linearizably.
pub(super) async fn find_key(
    shared: &Shared,
    request: &v1::GetKeyRequest,
) -> Result<(KeyId, KeyRecord), Status> {
    shared.linearizable().await?;
    find_applied(shared, request)
}

/// Reads one key as this node has applied it. It may be outdated.
pub(super) fn find_applied(
    shared: &Shared,
    request: &v1::GetKeyRequest,
) -> Result<(KeyId, KeyRecord), Status> {
    use v1::get_key_request::Selector;
    let unknown = |what: &dyn std::fmt::Display| {
        Status::not_found(format!("R1 KeyKnown: unknown key {what}; `interlock key list` shows all"))
    };
    shared.state.read(|applied| {
        let (key, record) = match &request.selector {
            Some(Selector::KeyId(bytes)) => {
                let key = key_id(bytes)?;
                (key, applied.state.key(key).ok_or_else(|| unknown(&key))?)
            }
            Some(Selector::Name(name)) => {
                let name = KeyName::parse(name).map_err(invalid)?;
                applied.state.key_named(&name).ok_or_else(|| unknown(&name))?
            }
            None => return Err(Status::invalid_argument("key name missing")),
        };
        Ok((key, record.clone()))
    })
}
