//! Answers in the form of Web3Signer 26.10.

use crate::http_server::Reply;
use crate::sign::Refused;
use axum::http::StatusCode;
use interlock_core::PublicKey;
use interlock_messages::ethereum::RequestError;
use serde::Serialize;
use serde_json::{Value, json};

const JSON: &str = "application/json; charset=utf-8";
const TEXT: &str = "text/plain; charset=utf-8";

/// One check in a health answer.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Check {
    pub(crate) id: &'static str,
    pub(crate) is_up: bool,
    /// What it counted.
    pub(crate) data: Option<Value>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) struct LoadedCount {
    pub(crate) keys_loaded: usize,
    pub(crate) error_count: usize,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum ReloadStatus {
    Idle,
    Running,
    Completed,
    CompletedWithErrors,
    Failed,
}

pub(super) fn json(status: StatusCode, body: &Value) -> Reply {
    Reply { status, content_type: JSON, body: body.to_string() }
}

fn text(body: String) -> Reply {
    Reply { status: StatusCode::OK, content_type: TEXT, body }
}

/// A signature. Clients that read only JSON say so in `Accept`. Other clients get the signature as plain text.
pub(crate) fn signature(signature: &[u8], accept: Option<&str>) -> Reply {
    let signature = prefixed(signature);
    if wants_json(accept.unwrap_or_default()) {
        json(StatusCode::OK, &json!({ "signature": signature }))
    } else {
        text(signature)
    }
}

/// An error. Clients read `code` and `message`; Nimbus shows `error`.
pub(crate) fn error(status: StatusCode, cause: &str) -> Reply {
    let message = status.canonical_reason().unwrap_or_default();
    json(status, &json!({ "code": status.as_u16(), "message": message, "error": cause }))
}

pub(crate) fn other_host() -> Reply {
    json(StatusCode::FORBIDDEN, &json!({ "message": "Host not authorized." }))
}

pub(crate) fn other_origin() -> Reply {
    let cause = "this Origin has no access: add it to allowed_origins, or to --http-cors-origins";
    error(StatusCode::FORBIDDEN, cause)
}

/// Every public key that this signer signs for.
pub(crate) fn public_keys<'k>(keys: impl IntoIterator<Item = &'k PublicKey>) -> Reply {
    let keys: Vec<String> = keys.into_iter().map(|key| prefixed(key.as_bytes())).collect();
    json(StatusCode::OK, &json!(keys))
}

pub(crate) fn upcheck() -> Reply {
    text("OK".to_owned())
}

/// Healthy if every check is. Clients look at `status` and `outcome`.
pub(crate) fn health(checks: &[Check]) -> Reply {
    let word = |is_up| if is_up { "UP" } else { "DOWN" };
    let is_up = checks.iter().all(|check| check.is_up);
    let line = |check: &Check| {
        let mut line = json!({ "id": check.id, "status": word(check.is_up) });
        if let Some(data) = &check.data {
            line["data"] = data.clone();
        }
        line
    };
    let checks: Vec<Value> = checks.iter().map(line).collect();
    let status = if is_up { StatusCode::OK } else { StatusCode::SERVICE_UNAVAILABLE };
    json(status, &json!({ "status": word(is_up), "checks": checks, "outcome": word(is_up) }))
}

/// The answer to a reload request. If `is_started` is false, a reload was already running.
pub(crate) fn reload(is_started: bool) -> Reply {
    if is_started {
        let message = "The keys are loaded again in the background";
        json(StatusCode::ACCEPTED, &json!({ "code": 202, "message": message }))
    } else {
        error(StatusCode::CONFLICT, "a reload is already running")
    }
}

pub(crate) fn reload_status(status: ReloadStatus, ended: Option<&str>, error: Option<&str>) -> Reply {
    let body = json!({ "status": status, "lastOperationTime": ended, "lastError": error });
    json(StatusCode::OK, &body)
}

/// Slots and epochs have no upper limit.
pub(crate) fn high_watermark() -> Reply {
    json(StatusCode::OK, &json!({}))
}

pub(crate) fn malformed(problem: &RequestError) -> Reply {
    error(StatusCode::from_u16(problem.status()).unwrap_or(StatusCode::BAD_REQUEST), &problem.to_string())
}

/// Status 412 means that slashing protection refused the message. A failure that may pass has status 500, because
/// Nimbus repeats the request after a 500, but not after a 503.
pub(crate) fn refused(refused: &Refused) -> Reply {
    let has_decided = matches!(refused, Refused::Denied(_) | Refused::Local(_)) && !refused.is_undecided();
    let status =
        if has_decided { StatusCode::PRECONDITION_FAILED } else { StatusCode::INTERNAL_SERVER_ERROR };
    error(status, &refused.to_string())
}

/// Ignores weights. Without this header, a client gets text.
fn wants_json(accept: &str) -> bool {
    let types = accept.split(',').map(|part| part.split(';').next().unwrap_or_default().trim());
    let mut types = types.map(str::to_ascii_lowercase);
    types.any(|kind| kind == "application/json" || kind == "*/*")
}

pub(crate) fn prefixed(bytes: &[u8]) -> String {
    format!("0x{}", hex::encode(bytes))
}

#[cfg(test)]
mod tests {
    use super::*;
    use interlock_gate::watermark::LocalRefusal;

    #[test]
    fn each_client_gets_a_signature_that_it_reads() {
        let json = json(StatusCode::OK, &json!({"signature": "0xab01"}));
        let text = text("0xab01".to_owned());
        for (accept, expected) in [
            (None, &text),
            (Some("text/plain"), &text),
            (Some("application/jsonp"), &text),
            (Some("application/json"), &json),
            (Some("*/*"), &json),
            (Some("text/plain, Application/JSON;q=0.1"), &json),
        ] {
            assert_eq!(&signature(&[0xab, 1], accept), expected, "{accept:?}");
        }
        assert_eq!((json.content_type, text.content_type), (JSON, TEXT));
    }

    #[test]
    fn a_refusal_says_whether_to_ask_again() {
        let lost = || LocalRefusal::Failed { reason: "disk".to_owned() };
        for refused in [
            Refused::Unavailable("no leader".to_owned()),
            Refused::Unknown("lost".to_owned()),
            Refused::Late,
            Refused::Internal("bug".to_owned()),
            Refused::Local(lost()),
        ] {
            let answer = super::refused(&refused);
            assert_eq!(answer.status, StatusCode::INTERNAL_SERVER_ERROR, "{refused}");
            let body: Value = serde_json::from_str(&answer.body).unwrap();
            assert_eq!(body["code"], 500);
            assert_eq!(body["message"], "Internal Server Error");
            assert_eq!(body["error"], refused.to_string());
        }
        let rule = interlock_core::Rule::NoConflict.number();
        let refusal = interlock_client::Refusal { rule, message: "double vote".to_owned() };
        assert_eq!(super::refused(&Refused::Denied(refusal)).status, StatusCode::PRECONDITION_FAILED);
        assert_eq!(malformed(&RequestError::NoPublicKey).status, StatusCode::NOT_FOUND);
    }

    #[test]
    fn one_check_that_fails_makes_the_signer_unhealthy() {
        let check = |id, is_up, data| Check { id, is_up, data };
        let counts = LoadedCount { keys_loaded: 3, error_count: 1 };
        let checks = [
            check("default-check", true, None),
            check("keys-check/enrolled-keys", true, Some(json!({"keys-missing": 0}))),
            check("keys-check/config-files-loading", false, Some(json!(counts))),
        ];
        let answer = health(&checks);
        assert_eq!(answer.status, StatusCode::SERVICE_UNAVAILABLE);
        let expected = json!({"status": "DOWN", "outcome": "DOWN", "checks": [
            {"id": "default-check", "status": "UP"},
            {"id": "keys-check/enrolled-keys", "status": "UP", "data": {"keys-missing": 0}},
            {"id": "keys-check/config-files-loading", "status": "DOWN", "data": {"keys-loaded": 3, "error-count": 1}},
        ]});
        assert_eq!(serde_json::from_str::<Value>(&answer.body).unwrap(), expected);
        assert_eq!(health(&checks[..1]).status, StatusCode::OK);
    }
}
