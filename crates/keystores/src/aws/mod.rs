//! Keys in AWS KMS.
//!
//! Invariant: this signer asks only the endpoint that the configuration or the ARN of the key names. Credentials come
//! only from the configured file or variables, never from the metadata address of an instance. If the service refuses a
//! request, the request is tried again, because an operator can correct that at the service.

pub(super) mod api;
pub(super) mod signature;

use super::credential::read_private;
use super::place::StoreFields;
use super::server::{SIGNING, Server, failure};
use super::{Hidden, KeyError, KeyStore, Opened};
use api::{endpoint, error_type, explain, is_label, is_throttling, of_profile};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use interlock_gate::{SchemeKey, StoreError};
use interlock_http::{StatusCode, Target};
use k256::ecdsa;
use serde::Deserialize;
use serde_json::{Value, json};
use signature::{Credentials, Endpoint};
use std::path::PathBuf;

/// The longest message that the service signs.
const MESSAGE_BYTES_MAX: usize = 4_096;
/// Prefixes of encoded public keys: Ed25519, and secp256k1 with an uncompressed point.
const ED25519: [u8; 12] = [0x30, 0x2a, 0x30, 0x05, 0x06, 0x03, 0x2b, 0x65, 0x70, 0x03, 0x21, 0x00];
const SECP256K1: [u8; 23] = [
    0x30, 0x56, 0x30, 0x10, 0x06, 0x07, 0x2a, 0x86, 0x48, 0xce, 0x3d, 0x02, 0x01, 0x06, 0x05, 0x2b, 0x81,
    0x04, 0x00, 0x0a, 0x03, 0x42, 0x00,
];
const ONE_SOURCE: &str = "use either credentials_file (and profile), or access_key_id_env and secret_access_key_env \
                          (and session_token_env)";

/// `kind = "aws_kms"`.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize, derive_more::Display)]
#[serde(try_from = "Fields")]
#[display("the key store aws_kms at {}, key {}", self.endpoint, self.arn)]
pub struct AwsKey {
    arn: String,
    region: String,
    endpoint: Target,
    source: Source,
}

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
        let endpoint = fields.endpoint.or(of_region);
        let endpoint = endpoint.ok_or("endpoint: use an endpoint of the same AWS partition")?;
        let endpoint = Target::private(&endpoint, false).map_err(|error| format!("endpoint: {error}"))?;
        if endpoint.has_path() {
            return Err("endpoint: give it without a path".to_owned());
        }
        let session_token = fields.session_token_env;
        let source = match (fields.credentials_file, fields.access_key_id_env, fields.secret_access_key_env) {
            (Some(path), None, None) if session_token.is_none() => {
                Source::File { path, profile: fields.profile.unwrap_or_else(|| "default".to_owned()) }
            }
            (None, Some(access_key_id), Some(secret_access_key)) if fields.profile.is_none() => {
                Source::Variables { access_key_id, secret_access_key, session_token }
            }
            _ => return Err(ONE_SOURCE.to_owned()),
        };
        Ok(Self { arn: fields.key_arn, region, endpoint, source })
    }
}

fn region_and_endpoint(arn: &str) -> Result<(String, Option<String>), String> {
    let parts: Vec<&str> = arn.split(':').collect();
    match parts[..] {
        ["arn", partition, "kms", region, account, key]
            if is_label(region) && is_label(account) && key.strip_prefix("key/").is_some_and(is_label) =>
        {
            let endpoint = endpoint("kms", region).filter(|(of_region, _)| *of_region == partition);
            Ok((region.to_owned(), endpoint.map(|(_, address)| address)))
        }
        [.., alias] if alias.starts_with("alias/") => {
            Err("key_arn: use the ARN of the key, not of an alias: an alias can change to another key"
                .to_owned())
        }
        _ => Err("key_arn: use arn:aws:kms:REGION:ACCOUNT:key/ID".to_owned()),
    }
}

impl StoreFields for AwsKey {
    fn paths(&mut self) -> Vec<&mut PathBuf> {
        match &mut self.source {
            Source::File { path, .. } => vec![path],
            _ => Vec::new(),
        }
    }

    fn open(&self) -> Result<Opened, KeyError> {
        Ok(Opened::Outside(Box::new(Kms { fields: self.clone(), server: None, public_key: None })))
    }

    fn message_max_bytes(&self) -> usize {
        MESSAGE_BYTES_MAX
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
        let answer = self.ask("TrentService.GetPublicKey", json!({}))?;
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
        let public_key = self.public_key.map_or_else(|| self.public_key(), Ok)?;
        // `ED25519_PH_SHA_512` or a digest would give a signature that no chain accepts.
        let (kind, algorithm, signed) = match public_key.digest(message) {
            None => ("RAW", "ED25519_SHA_512", BASE64.encode(message)),
            Some(digest) => ("DIGEST", "ECDSA_SHA_256", BASE64.encode(digest)),
        };
        let question = json!({"Message": signed, "MessageType": kind, "SigningAlgorithm": algorithm});
        let signature = bytes_in(&self.ask("TrentService.Sign", question)?, "Signature")?;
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
    fn ask(&mut self, operation: &'static str, mut question: Value) -> Result<Value, StoreError> {
        let AwsKey { arn, region, endpoint, source } = &self.fields;
        question["KeyId"] = arn.as_str().into();
        let service = Endpoint { service: "kms", region, host: &endpoint.authority() };
        // Read the credentials for each request: those of a role expire, and another program renews them.
        let request =
            service.request(operation, &question, &source.read()?).map_err(StoreError::Unavailable)?;
        let server = match &mut self.server {
            Some(server) => server,
            closed => closed.insert(Server::of_cloud(endpoint.clone(), &SIGNING)?),
        };
        let (status, answer) = server.ask(request)?;
        let answer = serde_json::from_slice(&answer).unwrap_or_default();
        if status == StatusCode::OK { Ok(answer) } else { Err(problem(status, &answer)) }
    }
}

fn problem(status: StatusCode, answer: &Value) -> StoreError {
    let kind = error_type(answer);
    let remedy = match kind.as_str() {
        "AccessDeniedException" => {
            Some("allow kms:Sign and kms:GetPublicKey for this key and these credentials")
        }
        "NotFoundException" => Some("check key_arn: this account and region have no such key"),
        "DisabledException" => Some("enable the key"),
        "KMSInvalidStateException" => Some("check the state of the key: it may be scheduled for deletion"),
        _ => None,
    };
    let problem = explain(status.as_u16(), &kind, remedy);
    if is_throttling(&kind) { StoreError::Interrupted(problem) } else { failure(status, problem) }
}

impl Source {
    fn read(&self) -> Result<Credentials, StoreError> {
        match self {
            Self::File { path, profile } => {
                // Any problem with the file may pass, because another program renews it. Some empty the file first.
                let text = read_private(path).map_err(StoreError::into_interrupted)?;
                of_profile(&text, path, profile).map_err(StoreError::Interrupted)
            }
            Self::Variables { access_key_id, secret_access_key, session_token } => {
                let read = |name: &String| {
                    let missing =
                        || StoreError::Refused(format!("the environment variable {name} is missing"));
                    crate::cloud::variable(name).map(Hidden::from).ok_or_else(missing)
                };
                Ok(Credentials {
                    access_key_id: read(access_key_id)?.as_str().to_owned(),
                    secret_access_key: read(secret_access_key)?,
                    session_token: session_token.as_ref().map(read).transpose()?,
                })
            }
        }
    }
}

#[cfg(test)]
mod tests;
