//! The key manager API: it lists, adds and removes keystores while the signer runs.
//!
//! Each answer has one status for each key, in the order of the request. So one bad keystore does not stop the others.

use super::answer::{error, json, prefixed};
use crate::http_server::Reply;
use axum::http::StatusCode;
use interlock_core::PublicKey;
use interlock_keystores::Hidden;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

#[derive(Debug, PartialEq, Eq)]
pub(crate) struct ImportRequest {
    /// Each keystore as JSON text, with its password.
    pub(crate) keystores: Vec<(String, Hidden)>,
    /// An EIP-3076 file, as text: the signing history of these keys.
    pub(crate) slashing_protection: Option<String>,
}

#[derive(Debug, PartialEq, Eq, Deserialize)]
pub(crate) struct DeleteRequest {
    pub(crate) pubkeys: Vec<String>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(tag = "status", content = "message", rename_all = "snake_case")]
pub(crate) enum ImportResult {
    Imported,
    Duplicate,
    Error(String),
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(tag = "status", content = "message", rename_all = "snake_case")]
pub(crate) enum DeleteResult {
    Deleted,
    /// The key was removed before. The answer has its history again.
    NotActive,
    NotFound,
    Error(String),
}

#[derive(Deserialize)]
struct ImportBody {
    keystores: Vec<String>,
    passwords: Vec<Hidden>,
    slashing_protection: Option<String>,
}

impl ImportRequest {
    /// Parses a body. If this fails, the error is the answer, and nothing may be added.
    pub(crate) fn parse(body: &[u8]) -> Result<Self, Reply> {
        let ImportBody { keystores, passwords, slashing_protection } = parse(body)?;
        if keystores.len() != passwords.len() {
            let cause =
                format!("{} keystores need as many passwords, not {}", keystores.len(), passwords.len());
            return Err(error(StatusCode::BAD_REQUEST, &cause));
        }
        // Scripts and forms send all fields, even if they are empty.
        let is_given = |text: &String| !keystores.is_empty() && !text.trim().is_empty();
        let slashing_protection = slashing_protection.filter(is_given);
        Ok(Self { keystores: keystores.into_iter().zip(passwords).collect(), slashing_protection })
    }
}

/// Parses a body. The error is the answer. It does not show the parser's error, which could quote a password.
pub(crate) fn parse<'de, T: Deserialize<'de>>(body: &'de [u8]) -> Result<T, Reply> {
    serde_json::from_slice(body).map_err(|wrong| {
        let cause = format!("wrong JSON at line {} column {}", wrong.line(), wrong.column());
        error(StatusCode::BAD_REQUEST, &cause)
    })
}

/// Each key comes with whether this API manages it. It cannot remove the others.
pub(crate) fn listed<'k>(keys: impl IntoIterator<Item = (&'k PublicKey, bool)>) -> Reply {
    let key = |(key, is_managed): (&PublicKey, bool)| {
        json!({
            "validating_pubkey": prefixed(key.as_bytes()),
            "derivation_path": "",
            "readonly": !is_managed,
        })
    };
    json(StatusCode::OK, &json!({ "data": keys.into_iter().map(key).collect::<Vec<Value>>() }))
}

pub(crate) fn imported(keystores: &[ImportResult]) -> Reply {
    json(StatusCode::OK, &json!({ "data": keystores }))
}

/// `slashing_protection` is an EIP-3076 file with the history of the removed keys.
pub(crate) fn deleted(keys: &[DeleteResult], slashing_protection: &str) -> Reply {
    let body = json!({ "data": keys, "slashing_protection": slashing_protection });
    json(StatusCode::OK, &body)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_import_has_a_password_for_each_keystore() {
        let body = json!({"keystores": ["{}", "[]"], "passwords": ["a", "b"], "slashing_protection": "{}"});
        let request = ImportRequest::parse(body.to_string().as_bytes()).unwrap();
        let pairs =
            request.keystores.iter().map(|(keystore, password)| (keystore.as_str(), password.as_str()));
        assert_eq!(pairs.collect::<Vec<_>>(), [("{}", "a"), ("[]", "b")]);
        assert_eq!(request.slashing_protection.as_deref(), Some("{}"));
        for body in [
            json!({"keystores": ["{}"], "passwords": ["a"], "slashing_protection": ""}),
            json!({"keystores": [], "passwords": [], "slashing_protection": "-"}),
        ] {
            let request = ImportRequest::parse(body.to_string().as_bytes()).unwrap();
            assert_eq!(request.slashing_protection, None, "{body}");
        }
        for (body, part) in [
            (json!({"keystores": ["{}"], "passwords": []}), "1 keystores need as many passwords, not 0"),
            (json!({"keystores": ["{}"], "passwords": {"sEcReT": 1}}), "wrong JSON at line 1"),
            (json!({"keystores": ["{}"]}), "wrong JSON at line 1"),
        ] {
            let answer = ImportRequest::parse(body.to_string().as_bytes()).unwrap_err();
            assert_eq!(answer.status, StatusCode::BAD_REQUEST);
            assert!(answer.body.contains(part) && !answer.body.contains("sEcReT"), "{}", answer.body);
        }
    }

    #[test]
    fn each_key_has_its_own_status() {
        let read = |answer: Reply| serde_json::from_str::<Value>(&answer.body).unwrap();
        let imported = [
            ImportResult::Imported,
            ImportResult::Duplicate,
            ImportResult::Error("wrong password".to_owned()),
        ];
        let expected = json!({"data": [
            {"status": "imported"}, {"status": "duplicate"}, {"status": "error", "message": "wrong password"},
        ]});
        assert_eq!(read(super::imported(&imported)), expected);
        let deleted = [DeleteResult::Deleted, DeleteResult::NotActive, DeleteResult::NotFound];
        let expected = json!({"slashing_protection": "{}", "data": [
            {"status": "deleted"}, {"status": "not_active"}, {"status": "not_found"},
        ]});
        assert_eq!(read(super::deleted(&deleted, "{}")), expected);
        let key = PublicKey::new(&[0xab; 2]).unwrap();
        let expected =
            json!({"data": [{"validating_pubkey": "0xabab", "derivation_path": "", "readonly": true}]});
        assert_eq!(read(super::listed([(&key, false)])), expected);
    }
}
