//! Keys in AWS Secrets Manager.

mod credentials;

use super::service::{Failure, Service, ServiceSettings};
use super::{Store, Variables, pages};
use crate::aws::is_throttling;
use crate::aws::signature::Post;
use crate::web3signer::Hidden;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use credentials::Credentials;
use interlock_http::header::{CONTENT_TYPE, HeaderName, HeaderValue};
use interlock_http::{Request, StatusCode};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use time::OffsetDateTime;
use zeroize::Zeroizing;

pub use credentials::AwsLogin;

const TARGET: HeaderName = HeaderName::from_static("x-amz-target");
/// Longest page of a list.
const PAGE: u32 = 100;

/// Secrets of one account in one region.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AwsSecrets {
    /// Absent: the environment names it.
    pub region: Option<String>,
    /// Absent: the public endpoint of the region.
    pub endpoint: Option<String>,
    pub login: AwsLogin,
    /// These lists filter secrets by the beginning of their names, tag names and tag values. A secret must match one
    /// entry of each list that is not empty.
    pub prefixes: Vec<String>,
    pub tag_names: Vec<String>,
    pub tag_values: Vec<String>,
}

impl AwsSecrets {
    pub(super) fn open<'a>(&'a self, variables: Variables<'a>) -> Manager<'a> {
        let region = self.region.clone().or_else(|| variables("AWS_REGION"));
        let region = region.or_else(|| variables("AWS_DEFAULT_REGION")).unwrap_or_default();
        let credentials = Credentials::new(&self.login, region.clone(), variables);
        Manager { secrets: self, region, credentials }
    }
}

/// The service. Many threads share it.
pub(super) struct Manager<'a> {
    secrets: &'a AwsSecrets,
    region: String,
    credentials: Credentials<'a>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Page {
    secret_list: Vec<Listed>,
    next_token: Option<String>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Listed {
    name: String,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Secret {
    secret_string: Option<Hidden>,
    secret_binary: Option<Hidden>,
}

impl Store for Manager<'_> {
    fn connect(&self) -> Result<Service, Failure> {
        let usual = || endpoint("secretsmanager", &self.region);
        let address = self.secrets.endpoint.clone().map_or_else(usual, Ok)?;
        Service::open(&address, ServiceSettings::default())
    }

    fn list(&self, service: &Service) -> Result<Vec<String>, Failure> {
        let AwsSecrets { prefixes, tag_names, tag_values, .. } = self.secrets;
        let filters = [("name", prefixes), ("tag-key", tag_names), ("tag-value", tag_values)];
        let filters = filters.into_iter().filter(|(_, values)| !values.is_empty());
        let filters: Vec<Value> =
            filters.map(|(key, values)| json!({ "Key": key, "Values": values })).collect();
        pages(|cursor| {
            let mut question = json!({ "MaxResults": PAGE, "Filters": filters });
            if let Some(cursor) = cursor {
                question["NextToken"] = cursor.into();
            }
            let page: Page = self.ask(service, "ListSecrets", &question)?;
            Ok((page.secret_list.into_iter().map(|secret| secret.name).collect(), page.next_token))
        })
    }

    fn read(&self, service: &Service, name: &str) -> Result<Zeroizing<String>, Failure> {
        let secret: Secret = self.ask(service, "GetSecretValue", &json!({ "SecretId": name }))?;
        if let Some(text) = secret.secret_string {
            return Ok(Zeroizing::new(text.as_str().to_owned()));
        }
        let bytes =
            secret.secret_binary.and_then(|text| BASE64.decode(text.as_str()).ok()).map(Zeroizing::new);
        let text = bytes.and_then(|bytes| Some(Zeroizing::new(std::str::from_utf8(&bytes).ok()?.to_owned())));
        text.ok_or_else(|| Failure::lasting("this secret is not a text"))
    }
}

impl Manager<'_> {
    fn ask<T: DeserializeOwned>(
        &self,
        service: &Service,
        operation: &str,
        question: &Value,
    ) -> Result<T, Failure> {
        let body = question.to_string();
        let target = HeaderValue::try_from(format!("secretsmanager.{operation}"));
        let headers = [
            (CONTENT_TYPE, HeaderValue::from_static("application/x-amz-json-1.1")),
            (TARGET, target.map_err(|_| Failure::lasting("the operation is no header"))?),
        ];
        let request = || {
            let host = service.authority();
            let region = self.region.as_str();
            let post = Post { service: "secretsmanager", host, region, headers: &headers, body: &body };
            let signed = post.sign(&*self.credentials.current()?, OffsetDateTime::now_utc());
            let signed = signed.map_err(|_| {
                Failure::lasting("the AWS credentials have characters that HTTP headers cannot have")
            })?;
            let added = headers.iter().cloned().chain(signed);
            let request = Request::post("", body.clone());
            Ok(added.fold(request, |request, (name, value)| request.header(name, value)))
        };
        service.ask(request, |status, answer| {
            if status == StatusCode::OK {
                return serde_json::from_slice(answer)
                    .map_err(|_| Failure::lasting("this is not an answer of AWS Secrets Manager"));
            }
            Err(self.problem(status, answer))
        })
    }

    /// Names only the type of the error: its text may repeat the request, with the session token.
    fn problem(&self, status: StatusCode, answer: &[u8]) -> Failure {
        let answer: Value = serde_json::from_slice(answer).unwrap_or_default();
        let kind = answer.get("__type").and_then(Value::as_str).unwrap_or_default();
        let kind = kind.rsplit('#').next().unwrap_or_default();
        let remedy = match kind {
            "" => return Failure::lasting(format!("HTTP status {}", status.as_u16())),
            "ExpiredTokenException" | "ExpiredToken" if self.credentials.renew() => {
                return Failure::busy("the AWS credentials expired");
            }
            "ExpiredTokenException" | "ExpiredToken" => "renew the credentials: they expired",
            _ if is_throttling(kind) => {
                return Failure::busy(format!("{kind}: this account has too many requests"));
            }
            "ResourceNotFoundException" => "this account and region have no such secret, or it has no value",
            "AccessDeniedException" => {
                "allow secretsmanager:GetSecretValue for the secrets, secretsmanager:ListSecrets to load all of them, \
                 and kms:Decrypt for their own key"
            }
            "DecryptionFailure" => "allow kms:Decrypt for the key of this secret",
            "UnrecognizedClientException" | "InvalidClientTokenId" => {
                "check the credentials: AWS does not know them"
            }
            "InvalidSignatureException" | "SignatureDoesNotMatch" => {
                "check the secret access key, and the clock of this machine"
            }
            "InvalidRequestException" => "check the secret: it may be scheduled for deletion",
            _ => return Failure::lasting(format!("it answered {kind}")),
        };
        Failure::lasting(format!("{kind}: {remedy}"))
    }
}

/// The public endpoint of a service in a region.
fn endpoint(service: &str, region: &str) -> Result<String, Failure> {
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || byte == b'-';
    if region.is_empty() {
        return Err(Failure::lasting("the AWS region is missing: configure it, or set AWS_REGION"));
    }
    if !region.bytes().all(is_plain) {
        return Err(Failure::lasting(format!("{region} is not an AWS region such as eu-central-1")));
    }
    let domain = if region.starts_with("cn-") { "amazonaws.com.cn" } else { "amazonaws.com" };
    Ok(format!("https://{service}.{region}.{domain}"))
}

#[cfg(test)]
pub(super) mod tests;
