//! Keys in AWS KMS.
//!
//! Invariant: this signer asks only the endpoint that the configuration or the ARN of the key names. Credentials come
//! only from the configured file or variables, never from the metadata address of an instance. If the service refuses a
//! request, the request is tried again, because an operator can correct that at the service.

pub(super) mod signature;

use super::credential::read_private;
use super::place::StoreFields;
use super::server::{Server, failure, log_text};
use super::{KeyError, KeyStore, Opened};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use interlock_gate::{SchemeKey, StoreError};
use interlock_host::credentials;
use interlock_http::header::{CONTENT_TYPE, HeaderName, HeaderValue};
use interlock_http::{Request, StatusCode, Target};
use k256::ecdsa;
use serde::Deserialize;
use serde_json::{Value, json};
use signature::{Credentials, Post};
use std::fmt;
use std::path::{Path, PathBuf};
use time::OffsetDateTime;
use zeroize::Zeroizing;

/// The longest message that the service signs.
const MESSAGE_BYTES_MAX: usize = 4_096;
const TARGET: HeaderName = HeaderName::from_static("x-amz-target");
/// Prefixes of encoded public keys: Ed25519, and secp256k1 with an uncompressed point.
const ED25519: [u8; 12] = [0x30, 0x2a, 0x30, 0x05, 0x06, 0x03, 0x2b, 0x65, 0x70, 0x03, 0x21, 0x00];
const SECP256K1: [u8; 23] = [
    0x30, 0x56, 0x30, 0x10, 0x06, 0x07, 0x2a, 0x86, 0x48, 0xce, 0x3d, 0x02, 0x01, 0x06, 0x05, 0x2b, 0x81,
    0x04, 0x00, 0x0a, 0x03, 0x42, 0x00,
];

/// `kind = "aws_kms"`.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(try_from = "Fields")]
pub struct AwsKey {
    arn: String,
    region: String,
    endpoint: Target,
    source: Source,
}

/// Where the credentials are.
#[derive(Debug, Clone, PartialEq, Eq)]
enum Source {
    /// In the format of `~/.aws/credentials`.
    File { path: PathBuf, profile: String },
    /// In variables of these names.
    Variables { access_key_id: String, secret_access_key: String, session_token: Option<String> },
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Fields {
    key_arn: String,
    endpoint: Option<String>,
    credentials_file: Option<PathBuf>,
    profile: Option<String>,
    access_key_id_env: Option<String>,
    secret_access_key_env: Option<String>,
    session_token_env: Option<String>,
}

impl TryFrom<Fields> for AwsKey {
    type Error = String;

    fn try_from(fields: Fields) -> Result<Self, String> {
        let (region, of_region) = region_and_endpoint(&fields.key_arn)?;
        let endpoint = match (fields.endpoint, of_region) {
            (Some(endpoint), _) => endpoint,
            (None, Some(of_region)) => of_region,
            (None, None) => return Err("endpoint: use an endpoint of the same AWS partition".to_owned()),
        };
        let endpoint = Target::private(&endpoint, false).map_err(|error| format!("endpoint: {error}"))?;
        if endpoint.has_path() {
            return Err("endpoint: give it without a path".to_owned());
        }
        let source = match (fields.credentials_file, fields.access_key_id_env, fields.secret_access_key_env) {
            (Some(path), None, None) if fields.session_token_env.is_none() => {
                Source::File { path, profile: fields.profile.unwrap_or_else(|| "default".to_owned()) }
            }
            (None, Some(access_key_id), Some(secret_access_key)) if fields.profile.is_none() => {
                Source::Variables {
                    access_key_id,
                    secret_access_key,
                    session_token: fields.session_token_env,
                }
            }
            _ => {
                return Err(
                    "use either credentials_file (and profile), or access_key_id_env and secret_access_key_env (and session_token_env)"
                        .to_owned(),
                );
            }
        };
        Ok(Self { arn: fields.key_arn, region, endpoint, source })
    }
}

/// Returns the region of a key, and the endpoint there.
fn region_and_endpoint(arn: &str) -> Result<(String, Option<String>), String> {
    let parts: Vec<&str> = arn.split(':').collect();
    let is_plain = |text: &str| {
        let allowed = |byte: u8| byte.is_ascii_alphanumeric() || byte == b'-';
        !text.is_empty() && text.bytes().all(allowed)
    };
    let (partition, region) = match parts[..] {
        ["arn", partition, "kms", region, account, key]
            if is_plain(region) && is_plain(account) && key.strip_prefix("key/").is_some_and(is_plain) =>
        {
            (partition, region)
        }
        [.., alias] if alias.starts_with("alias/") => {
            return Err(
                "key_arn: use the ARN of the key, not of an alias: an alias can change to another key"
                    .to_owned(),
            );
        }
        _ => return Err("key_arn: use arn:aws:kms:REGION:ACCOUNT:key/ID".to_owned()),
    };
    let domain = match partition {
        "aws" | "aws-us-gov" => Some("amazonaws.com"),
        "aws-cn" => Some("amazonaws.com.cn"),
        _ => None,
    };
    Ok((region.to_owned(), domain.map(|domain| format!("https://kms.{region}.{domain}"))))
}

impl fmt::Display for AwsKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "the key store aws_kms at {}, key {}", self.endpoint, self.arn)
    }
}

impl StoreFields for AwsKey {
    fn resolve_paths(&mut self, directory: &Path) {
        if let Source::File { path, .. } = &mut self.source {
            *path = credentials::resolve(directory, path);
        }
    }

    fn open(&self) -> Result<Opened, KeyError> {
        Ok(Opened::Outside(Box::new(Kms { fields: self.clone(), server: None, public_key: None })))
    }

    fn warning(&self) -> Option<String> {
        match &self.source {
            Source::Variables { session_token: Some(name), .. } => Some(format!(
                "the credentials with the session token in {name} expire after 36 hours at most, and a running signer \
                 cannot get new ones from its environment: use credentials_file"
            )),
            _ => None,
        }
    }
}

struct Kms {
    fields: AwsKey,
    server: Option<Server>,
    public_key: Option<SchemeKey>,
}

impl KeyStore for Kms {
    fn public_key(&mut self) -> Result<SchemeKey, StoreError> {
        let answer = self.ask("GetPublicKey", json!({}))?;
        let key = bytes_in(&answer, "PublicKey")?;
        let public_key = if let Some(key) = key.strip_prefix(&ED25519) {
            key.try_into().ok().map(SchemeKey::Ed25519)
        } else {
            key.strip_prefix(&SECP256K1).and_then(SchemeKey::secp256k1)
        };
        let other = "the key is neither ECC_NIST_EDWARDS25519 nor ECC_SECG_P256K1";
        let public_key = public_key.ok_or_else(|| StoreError::Refused(other.to_owned()))?;
        Ok(*self.public_key.insert(public_key))
    }

    fn sign(&mut self, message: &[u8]) -> Result<Vec<u8>, StoreError> {
        let public_key = match self.public_key {
            Some(public_key) => public_key,
            None => self.public_key()?,
        };
        // `ED25519_PH_SHA_512` or a digest would give a signature that no chain accepts.
        let (kind, algorithm, signed) = match public_key.digest(message) {
            None => ("RAW", "ED25519_SHA_512", BASE64.encode(message)),
            Some(digest) => ("DIGEST", "ECDSA_SHA_256", BASE64.encode(digest)),
        };
        let question = json!({"Message": signed, "MessageType": kind, "SigningAlgorithm": algorithm});
        let signature = bytes_in(&self.ask("Sign", question)?, "Signature")?;
        if kind == "RAW" {
            return Ok(signature);
        }
        let signature = ecdsa::Signature::from_der(&signature).ok();
        let signature = signature.and_then(|found| public_key.ecdsa_signature(message, &found.to_bytes()));
        signature.ok_or_else(|| StoreError::Unavailable("it signed with another key".to_owned()))
    }

    fn message_max_bytes(&self) -> usize {
        match self.public_key {
            Some(SchemeKey::Ed25519(_)) | None => MESSAGE_BYTES_MAX,
            // The service gets only the digest, so the message can have any length.
            Some(_) => usize::MAX,
        }
    }
}

fn bytes_in(answer: &Value, field: &str) -> Result<Vec<u8>, StoreError> {
    let bytes = answer.get(field).and_then(|value| BASE64.decode(value.as_str()?).ok());
    bytes.ok_or_else(|| StoreError::Unavailable(format!("its answer has no {field}")))
}

impl Kms {
    fn ask(&mut self, operation: &str, mut question: Value) -> Result<Value, StoreError> {
        let AwsKey { arn, region, endpoint, source } = &self.fields;
        question["KeyId"] = arn.as_str().into();
        let body = question.to_string();
        let operation = HeaderValue::try_from(format!("TrentService.{operation}"));
        let headers = [
            (CONTENT_TYPE, HeaderValue::from_static("application/x-amz-json-1.1")),
            (TARGET, operation.expect("operations have letters only")),
        ];
        let host = endpoint.authority();
        let post = Post { service: "kms", host: &host, region, headers: &headers, body: &body };
        // Read the credentials for each request: those of a role expire, and another program renews them.
        let signed = post.sign(&source.read()?, OffsetDateTime::now_utc());
        let signed = signed
            .map_err(|_| unavailable("the credentials have characters that HTTP headers cannot have"))?;
        let request = headers.into_iter().chain(signed);
        let request =
            request.fold(Request::post("", body), |request, (name, value)| request.header(name, value));
        let server = match &mut self.server {
            Some(server) => server,
            closed => closed.insert(Server::open(endpoint.clone(), None, None)?),
        };
        let (status, answer) = server.ask(request)?;
        let answer = serde_json::from_slice(&answer).unwrap_or_default();
        if status == StatusCode::OK { Ok(answer) } else { Err(problem(status, &answer)) }
    }
}

fn unavailable(problem: &str) -> StoreError {
    StoreError::Unavailable(problem.to_owned())
}

/// AWS services have several names for "too many requests".
pub(super) fn is_throttling(kind: &str) -> bool {
    kind.contains("Throttl")
        || kind.contains("TooManyRequests")
        || matches!(kind, "RequestLimitExceeded" | "LimitExceededException" | "SlowDown")
}

/// Names only the type of the error: its text may repeat the request, with the session token.
fn problem(status: StatusCode, answer: &Value) -> StoreError {
    let kind = answer.get("__type").and_then(Value::as_str).unwrap_or_default();
    let kind = log_text(kind.rsplit('#').next().unwrap_or_default());
    let remedy = match kind.as_str() {
        "" => return failure(status, format!("HTTP status {}", status.as_u16())),
        "AccessDeniedException" => "allow kms:Sign and kms:GetPublicKey for this key and these credentials",
        "ExpiredTokenException" => "renew the credentials: their session expired",
        "UnrecognizedClientException" | "InvalidClientTokenId" => {
            "check the credentials: AWS does not know them"
        }
        "InvalidSignatureException" | "SignatureDoesNotMatch" => {
            "check the secret access key, and the clock of this machine"
        }
        "NotFoundException" => "check key_arn: this account and region have no such key",
        "DisabledException" => "enable the key",
        "KMSInvalidStateException" => "check the state of the key: it may be scheduled for deletion",
        _ if is_throttling(&kind) => {
            let remedy = "increase the request quota of this account and region";
            return StoreError::Interrupted(format!("{kind}: {remedy}"));
        }
        _ => return failure(status, format!("it answered {kind}")),
    };
    failure(status, format!("{kind}: {remedy}"))
}

impl Source {
    fn read(&self) -> Result<Credentials, StoreError> {
        match self {
            Self::File { path, profile } => {
                // Any problem with the file may pass, because another program renews it. Some empty the file first.
                let text = read_private(path).map_err(StoreError::into_interrupted)?;
                let missing = || format!("{} has no profile {profile} with credentials", path.display());
                in_profile(&text, profile).ok_or_else(|| StoreError::Interrupted(missing()))
            }
            Self::Variables { access_key_id, secret_access_key, session_token } => {
                let read = |name: &String| {
                    let value =
                        std::env::var(name).ok().filter(|value| !value.is_empty()).map(Zeroizing::new);
                    value.ok_or_else(|| {
                        StoreError::Refused(format!("the environment variable {name} is missing"))
                    })
                };
                Ok(Credentials {
                    access_key_id: read(access_key_id)?.to_string(),
                    secret_access_key: read(secret_access_key)?,
                    session_token: session_token.as_ref().map(read).transpose()?,
                })
            }
        }
    }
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
        field.map(|(_, value)| value.trim().to_owned())
    };
    Some(Credentials {
        access_key_id: value("aws_access_key_id")?,
        secret_access_key: Zeroizing::new(value("aws_secret_access_key")?),
        session_token: value("aws_session_token").map(Zeroizing::new),
    })
}

#[cfg(test)]
mod tests;
