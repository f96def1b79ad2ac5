//! Keys in the transit engine of HashiCorp Vault or OpenBao.
//!
//! Invariant: every request names the version of the key. Otherwise the newest version signs. After a rotation, that is
//! not the key of the validator. If the server refuses a request, the request is tried again, because an operator can
//! correct that at the server.

mod token;

use super::credential::{read_private, read_secret};
use super::place::{StoreFields, Token};
use super::server::{SIGNING, Server, failure, log_text};
use super::{KeyError, KeyStore, Opened};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use interlock_gate::{SchemeKey, StoreError};
use interlock_http::header::{HeaderName, HeaderValue};
use interlock_http::{ClientCertificate, Request, Settings, StatusCode, Target, secret_header};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::json;
use std::collections::BTreeMap;
use std::num::NonZeroU32;
use std::path::PathBuf;

pub(super) const TOKEN: HeaderName = HeaderName::from_static("x-vault-token");
/// Largest `client_cert_file`.
const CHAIN_BYTES_MAX: u64 = 1024 * 1024;
const NAMESPACE: HeaderName = HeaderName::from_static("x-vault-namespace");
/// Agents that add their own token may require this header, as proof that a browser was not tricked into the request.
const REQUEST: HeaderName = HeaderName::from_static("x-vault-request");

/// `kind = "vault"`.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize, derive_more::Display)]
#[serde(try_from = "Fields")]
#[display("the key store vault at {target}, key {name} in {mount}, version {version}")]
pub struct VaultKey {
    target: Target,
    mount: String,
    name: String,
    version: NonZeroU32,
    token_file: Option<PathBuf>,
    namespace: Option<HeaderValue>,
    ca_file: Option<PathBuf>,
    /// A client certificate and its key, for servers that require one.
    client: Option<(PathBuf, PathBuf)>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Fields {
    address: String,
    #[serde(default)]
    allow_http: bool,
    mount: Option<String>,
    key_name: String,
    key_version: NonZeroU32,
    token_file: Option<PathBuf>,
    namespace: Option<String>,
    ca_file: Option<PathBuf>,
    client_cert_file: Option<PathBuf>,
    client_key_file: Option<PathBuf>,
}

impl TryFrom<Fields> for VaultKey {
    type Error = String;

    fn try_from(fields: Fields) -> Result<Self, String> {
        let target = Target::private(&fields.address, fields.allow_http);
        let target = target.map_err(|error| format!("address: {error}"))?;
        // Both become part of a path.
        let is_name = |text: &str| {
            let allowed = |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'_' | b'.');
            !text.is_empty() && !matches!(text, "." | "..") && text.bytes().all(allowed)
        };
        let mount = fields.mount.as_deref().unwrap_or("transit").trim_matches('/').to_owned();
        let wrong_name = |field| Err(format!("{field}: use letters, digits, '-', '_' and '.'"));
        if !mount.split('/').all(is_name) {
            return wrong_name("mount");
        }
        if !is_name(&fields.key_name) {
            return wrong_name("key_name");
        }
        let namespace = fields.namespace.as_deref().map(HeaderValue::try_from).transpose();
        let client = match (fields.client_cert_file, fields.client_key_file) {
            (Some(certificate), Some(key)) => Some((certificate, key)),
            (None, None) => None,
            _ => return Err("use client_cert_file and client_key_file together".to_owned()),
        };
        Ok(Self {
            target,
            mount,
            name: fields.key_name,
            version: fields.key_version,
            token_file: fields.token_file,
            namespace: namespace.map_err(|_| "namespace: it has characters that HTTP headers cannot have")?,
            ca_file: fields.ca_file,
            client,
        })
    }
}

impl StoreFields for VaultKey {
    fn paths(&mut self) -> Vec<&mut PathBuf> {
        let client = self.client.iter_mut().flat_map(|(certificate, key)| [certificate, key]);
        self.token_file.iter_mut().chain(&mut self.ca_file).chain(client).collect()
    }

    fn open(&self) -> Result<Opened, KeyError> {
        Ok(Opened::Outside(Box::new(Vault { fields: self.clone(), server: None })))
    }

    fn token(&self, renews: bool) -> Option<Result<Token, StoreError>> {
        // Without this file, an agent adds its own token.
        self.token_file.as_ref().map(|_| self.look_at_token(renews))
    }
}

struct Vault {
    fields: VaultKey,
    server: Option<Server>,
}

#[derive(Deserialize)]
pub(super) struct Answer<T> {
    pub(super) data: T,
}

#[derive(Deserialize)]
struct Errors {
    errors: Vec<String>,
}

/// An answer about a token.
#[derive(Deserialize)]
pub(super) struct AuthAnswer<T> {
    pub(super) auth: T,
}

#[derive(Deserialize)]
struct TransitKey {
    #[serde(rename = "type")]
    kind: String,
    /// By version. Symmetric keys have a time instead of a public key.
    keys: BTreeMap<NonZeroU32, serde_json::Value>,
    /// Older versions are archived: they cannot sign, but come back with a lower value.
    #[serde(default)]
    min_decryption_version: u32,
    /// Older versions were deleted.
    #[serde(default)]
    min_available_version: u32,
}

#[derive(Deserialize)]
struct Signed {
    signature: String,
}

impl KeyStore for Vault {
    fn public_key(&mut self) -> Result<SchemeKey, StoreError> {
        let VaultKey { mount, name, version, .. } = &self.fields;
        let refused = |problem: String| Err(StoreError::Refused(problem));
        let version = *version;
        let path = format!("/v1/{mount}/keys/{name}");
        let TransitKey { kind, keys, min_decryption_version, min_available_version } =
            self.ask(Request::get(path))?;
        if kind != "ed25519" {
            return refused(format!("the key has type {}, but only ed25519 keys can vote", log_text(&kind)));
        }
        let Some(key) = keys.get(&version) else {
            if (min_available_version..min_decryption_version).contains(&version.get()) {
                return Err(StoreError::Unavailable(self.fields.archived()));
            }
            let known: Vec<String> = keys.keys().map(NonZeroU32::to_string).collect();
            return refused(format!("the key has no version {version}; it has {}", known.join(", ")));
        };
        let public_key = key.get("public_key").and_then(|key| BASE64.decode(key.as_str()?).ok());
        match public_key.and_then(|key| key.try_into().ok()) {
            Some(public_key) => Ok(SchemeKey::Ed25519(public_key)),
            None => refused("it shows no public key of 32 bytes; keys with `derived` have none".to_owned()),
        }
    }

    fn sign(&mut self, message: &[u8]) -> Result<Vec<u8>, StoreError> {
        let VaultKey { mount, name, version, .. } = &self.fields;
        let path = format!("/v1/{mount}/sign/{name}");
        let made_by = format!("vault:v{version}:");
        let body = json!({"input": BASE64.encode(message), "key_version": version});
        let Signed { signature } = self.ask(Request::post(path, body.to_string()))?;
        let signature = signature.strip_prefix(&made_by).and_then(|signature| BASE64.decode(signature).ok());
        let other =
            || StoreError::Unavailable(format!("its answer has no signature that starts with {made_by}"));
        signature.ok_or_else(other)
    }
}

impl Vault {
    fn ask<T: DeserializeOwned>(&mut self, request: Request) -> Result<T, StoreError> {
        self.ask_for(request).map(|Answer { data }| data)
    }

    fn ask_for<T: DeserializeOwned>(&mut self, mut request: Request) -> Result<T, StoreError> {
        request = request.header(REQUEST, HeaderValue::from_static("true"));
        // Read the token for each request, because an agent renews it.
        if let Some(token) = self.fields.token()? {
            request = request.header(TOKEN, token);
        }
        if let Some(namespace) = &self.fields.namespace {
            request = request.header(NAMESPACE, namespace.clone());
        }
        let server = match &mut self.server {
            Some(server) => server,
            closed => closed.insert(self.fields.connect()?),
        };
        let (status, body) = server.ask(request)?;
        if status != StatusCode::OK {
            return Err(self.fields.problem(status, &body));
        }
        // Do not show the parser's error: it could quote the answer.
        serde_json::from_slice(&body)
            .map_err(|_| StoreError::Unavailable("this is not the answer of a Vault server".to_owned()))
    }
}

impl VaultKey {
    fn connect(&self) -> Result<Server, StoreError> {
        let target = self.target.clone();
        let settings = Settings { authorities: self.ca_file.as_deref(), ..SIGNING };
        let Some((certificate, key)) = &self.client else { return Server::open(target, &settings) };
        let chain = interlock_document::read_text(certificate, CHAIN_BYTES_MAX).map_err(|error| {
            StoreError::Refused(format!("client_cert_file {}: {error}", certificate.display()))
        })?;
        let key = read_private(key)?;
        let certificate = Some(ClientCertificate { chain: chain.as_bytes(), key: key.as_bytes() });
        Server::open(target, &Settings { certificate, ..settings })
    }

    fn token(&self) -> Result<Option<HeaderValue>, StoreError> {
        let Some(file) = &self.token_file else { return Ok(None) };
        // Any problem with the file may pass, because an agent renews it.
        let token = read_secret(file).map_err(StoreError::into_interrupted)?;
        let token = secret_header(token.trim_end());
        token.map(Some).map_err(|error| StoreError::Interrupted(format!("{}: {error}", file.display())))
    }

    /// The version is not lost. So the key signs again when the setting is corrected, without a restart.
    fn archived(&self) -> String {
        let Self { mount, name, version, .. } = self;
        format!(
            "version {version} of the key is archived: run `vault write {mount}/keys/{name}/config \
             min_decryption_version={version}`"
        )
    }

    fn problem(&self, status: StatusCode, body: &[u8]) -> StoreError {
        let errors = serde_json::from_slice(body).map(|Errors { errors }| errors).unwrap_or_default();
        let errors = log_text(&errors.join("; "));
        let Self { mount, name, version, .. } = self;
        // The status of these two depends on the release of the server.
        if errors.contains("no such key version") {
            return StoreError::Unavailable(self.archived());
        }
        if errors.contains("minimum encryption key version") {
            return StoreError::Unavailable(format!(
                "the server refuses version {version} of the key: run `vault write {mount}/keys/{name}/config \
                 min_encryption_version={version}`"
            ));
        }
        let problem = match status.as_u16() {
            403 => {
                let token = match &self.token_file {
                    Some(file) => format!("the token in {}", file.display()),
                    None => "the token (without token_file, a Vault agent must add it)".to_owned(),
                };
                format!(
                    "permission denied: check that {token} is valid, and that its policy has \"read\" for \
                     {mount}/keys/{name} and \"update\" for {mount}/sign/{name}"
                )
            }
            404 => format!("key {name} not found in {mount}: check mount, key_name and namespace"),
            300..400 => {
                "it is a standby that does not forward requests: use the address of the active server"
                    .to_owned()
            }
            503 if errors.contains("sealed") => "it is sealed: unseal it".to_owned(),
            status if errors.is_empty() => format!("HTTP status {status}"),
            status => format!("HTTP status {status}: {errors}"),
        };
        failure(status, problem)
    }
}

#[cfg(test)]
mod tests;
