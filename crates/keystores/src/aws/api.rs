//! What all services of AWS have in common: addresses, requests, errors and files with credentials.

use super::signature::{Credentials, Endpoint};
use crate::Hidden;
use crate::server::log_text;
use interlock_http::Request;
use interlock_http::header::{CONTENT_TYPE, HeaderName, HeaderValue};
use serde_json::Value;
use std::path::Path;
use time::OffsetDateTime;

const TARGET: HeaderName = HeaderName::from_static("x-amz-target");
/// Each partition, how its regions begin, and its domain. The first row that fits counts. Source: `partitions.json` of
/// botocore 1.45.8.
const PARTITIONS: [(&str, &str, &str); 8] = [
    ("aws-cn", "cn-", "amazonaws.com.cn"),
    ("aws-eusc", "eusc-", "amazonaws.eu"),
    ("aws-iso", "us-iso-", "c2s.ic.gov"),
    ("aws-iso-b", "us-isob-", "sc2s.sgov.gov"),
    ("aws-iso-e", "eu-isoe-", "cloud.adc-e.uk"),
    ("aws-iso-f", "us-isof-", "csp.hci.ic.gov"),
    ("aws-us-gov", "us-gov-", "amazonaws.com"),
    ("aws", "", "amazonaws.com"),
];

/// Whether a text can be one part of a host name.
pub(crate) fn is_label(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-')
}

/// The partition of a region, and the public endpoint of a service there. `None`: this is not the name of a region.
pub(crate) fn endpoint(service: &str, region: &str) -> Option<(&'static str, String)> {
    let (partition, _, domain) = PARTITIONS.iter().find(|(_, prefix, _)| region.starts_with(prefix))?;
    is_label(region).then(|| (*partition, format!("https://{service}.{region}.{domain}")))
}

impl Endpoint<'_> {
    /// A signed request for an operation such as `TrentService.Sign`.
    pub(crate) fn request(
        &self,
        operation: &'static str,
        question: &Value,
        credentials: &Credentials,
    ) -> Result<Request, String> {
        let body = question.to_string();
        let headers = [
            (CONTENT_TYPE, HeaderValue::from_static("application/x-amz-json-1.1")),
            (TARGET, HeaderValue::from_static(operation)),
        ];
        let signed = self.sign(&headers, &body, credentials, OffsetDateTime::now_utc());
        let signed = signed.map_err(|_| "the credentials have characters that HTTP headers cannot have")?;
        let headers = headers.into_iter().chain(signed);
        Ok(headers.fold(Request::post("", body), |request, (name, value)| request.header(name, value)))
    }
}

/// The type of an error. Show only this: the text of the error may repeat the request, with the session token.
pub(crate) fn error_type(answer: &Value) -> String {
    let kind = answer.get("__type").and_then(Value::as_str).unwrap_or_default();
    log_text(kind.rsplit('#').next().unwrap_or_default())
}

/// AWS services have several names for "too many requests".
pub(crate) fn is_throttling(kind: &str) -> bool {
    kind.contains("Throttl")
        || kind.contains("TooManyRequests")
        || matches!(kind, "RequestLimitExceeded" | "LimitExceededException" | "SlowDown")
}

/// Explains an error. `remedy` is given if the error is specific to the service.
pub(crate) fn explain(status: u16, kind: &str, remedy: Option<&str>) -> String {
    let remedy = match (kind, remedy) {
        ("", _) => return format!("HTTP status {status}"),
        (_, Some(remedy)) => remedy,
        ("ExpiredTokenException" | "ExpiredToken", _) => "renew the credentials: their session expired",
        ("UnrecognizedClientException" | "InvalidClientTokenId", _) => {
            "check the credentials: AWS does not know them"
        }
        ("InvalidSignatureException" | "SignatureDoesNotMatch", _) => {
            "check the secret access key, and the clock of this machine"
        }
        _ if is_throttling(kind) => "increase the request quota of this account and region",
        _ => return format!("it answered {kind}"),
    };
    format!("{kind}: {remedy}")
}

pub(crate) fn of_profile(text: &str, path: &Path, profile: &str) -> Result<Credentials, String> {
    in_profile(text, profile)
        .ok_or_else(|| format!("{} has no profile {profile} with credentials", path.display()))
}

/// The credentials in the section of this name. As for AWS tools, a comment may follow the name of a section, and the
/// names of fields may have capitals.
pub(super) fn in_profile(text: &str, profile: &str) -> Option<Credentials> {
    let is_header = |line: &&str| {
        let name = line.strip_prefix('[').and_then(|rest| rest.split_once(']')).map(|(name, _)| name.trim());
        name == Some(profile)
    };
    let lines = text.lines().map(str::trim).skip_while(|line| !is_header(line)).skip(1);
    let lines: Vec<&str> = lines.take_while(|line| !line.starts_with('[')).collect();
    let value = |name: &str| {
        let mut fields = lines.iter().filter_map(|line| line.split_once('='));
        let field = fields.find(|(found, _)| found.trim().eq_ignore_ascii_case(name));
        field.map(|(_, value)| value.trim())
    };
    Some(Credentials {
        access_key_id: value("aws_access_key_id")?.to_owned(),
        secret_access_key: value("aws_secret_access_key")?.into(),
        session_token: value("aws_session_token").map(Hidden::from),
    })
}
