//! Credentials for Google Cloud.
//!
//! Invariant: the metadata server of an instance or a cluster is asked only if `metadata` is set.

use super::GoogleSecrets;
use crate::Hidden;
use crate::cloud::Variables;
use crate::cloud::api::{access_token, parse, with_token};
use crate::cloud::service::{Failure, READING, Service, post_form};
use crate::folder::read_text;
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD as BASE64;
use interlock_http::Request;
use interlock_http::header::{CONTENT_TYPE, HeaderName, HeaderValue};
use serde::Deserialize;
use serde_json::{Value, json};
use std::path::{Path, PathBuf};
use time::OffsetDateTime;
use tokio_rustls::rustls::SignatureScheme;
use tokio_rustls::rustls::crypto::ring::sign::any_supported_type;
use tokio_rustls::rustls::pki_types::PrivateKeyDer;
use tokio_rustls::rustls::pki_types::pem::PemObject as _;

const SCOPE: &str = "https://www.googleapis.com/auth/cloud-platform";
const METADATA: &str = "metadata.google.internal";
const FLAVOR: HeaderName = HeaderName::from_static("metadata-flavor");
/// A service account always names this audience, also if it gets its token from a private endpoint.
const AUDIENCE: &str = "https://oauth2.googleapis.com/token";

/// The fields of all files that Google creates. Each type has its own.
#[derive(Default, Deserialize)]
#[serde(default)]
struct File {
    r#type: String,
    client_email: String,
    private_key_id: String,
    private_key: Option<Hidden>,
    token_uri: String,
    audience: String,
    subject_token_type: String,
    token_url: String,
    credential_source: Value,
    service_account_impersonation_url: Option<String>,
}

impl GoogleSecrets {
    pub(in crate::cloud) fn check(&self) -> Result<(), &'static str> {
        if self.credentials_file.is_some() && self.metadata {
            return Err("google_secrets: use either credentials_file or metadata = true");
        }
        self.project.as_ref().map(drop).ok_or("google_secrets: project is missing")
    }

    pub(super) fn token(&self, variable: Variables<'_>) -> Result<Hidden, Failure> {
        if self.metadata {
            let host = variable("GCE_METADATA_HOST");
            let service = Service::metadata(&format!("http://{}", host.as_deref().unwrap_or(METADATA)))?;
            let request = Request::get("/computeMetadata/v1/instance/service-accounts/default/token");
            let request = request.header(FLAVOR, HeaderValue::from_static("Google"));
            return service.ask(|| Ok(request.clone()), access_token);
        }
        let named = || variable("GOOGLE_APPLICATION_CREDENTIALS").map(PathBuf::from);
        let path = self.credentials_file.clone().or_else(named).ok_or(
            "no Google credentials: set GOOGLE_APPLICATION_CREDENTIALS to a file with them, or credentials_file in \
             [ethereum.google_secrets]. For the service account of this instance or pod, set metadata = true there",
        )?;
        let file: Option<File> = parse(read_text(&path)?.as_bytes());
        let token = match file {
            Some(file) if file.r#type == "service_account" => file.of_service_account(),
            Some(file) if file.r#type == "external_account" => file.of_federation(&path),
            _ => Err(Failure::from(
                "this is not a file with Google credentials: use a key of a service account, or workload identity \
                 federation",
            )),
        };
        token.map_err(|failure| Failure {
            reason: format!("{}: {}", path.display(), failure.reason),
            ..failure
        })
    }
}

fn request_token(address: &str, request: &Request) -> Result<Hidden, Failure> {
    Service::open(address, &READING)?.ask(|| Ok(request.clone()), access_token)
}

impl File {
    fn of_service_account(&self) -> Result<Hidden, Failure> {
        let now = OffsetDateTime::now_utc().unix_timestamp();
        let claims = json!({"iss": self.client_email, "scope": SCOPE, "aud": AUDIENCE, "iat": now, "exp": now + 3_600});
        let assertion =
            self.private_key.as_ref().and_then(|key| signed(&self.private_key_id, &claims, key.as_str()));
        let assertion = assertion.ok_or("its private_key is not an RSA key")?;
        let fields =
            [("grant_type", "urn:ietf:params:oauth:grant-type:jwt-bearer"), ("assertion", &assertion)];
        request_token(&self.token_uri, &post_form("", &fields))
    }

    fn of_federation(&self, path: &Path) -> Result<Hidden, Failure> {
        let subject = self.subject_token(path)?;
        let fields = [
            ("grant_type", "urn:ietf:params:oauth:grant-type:token-exchange"),
            ("requested_token_type", "urn:ietf:params:oauth:token-type:access_token"),
            ("audience", &self.audience),
            ("scope", SCOPE),
            ("subject_token_type", &self.subject_token_type),
            ("subject_token", subject.as_str()),
        ];
        let token = request_token(&self.token_url, &post_form("", &fields))?;
        let Some(address) = &self.service_account_impersonation_url else { return Ok(token) };
        // The federated identity gets the token of a service account.
        let request = Request::post("", json!({ "scope": [SCOPE], "lifetime": "3600s" }).to_string());
        let request = request.header(CONTENT_TYPE, HeaderValue::from_static("application/json"));
        request_token(address, &with_token(request, &token)?)
    }

    /// The token of the other identity provider. The provider renews the file before the token expires.
    fn subject_token(&self, path: &Path) -> Result<Hidden, Failure> {
        let source = &self.credential_source;
        let file = source["file"].as_str().ok_or("its credential_source must be a file")?;
        let text = read_text(&path.with_file_name("").join(file))?;
        let Some(field) = source["format"]["subject_token_field_name"].as_str() else {
            return Ok(text.trim().into());
        };
        let fields: Value = parse(text.as_bytes()).unwrap_or_default();
        let token = fields[field].as_str().map(Hidden::from);
        Ok(token.ok_or_else(|| format!("the file of its credential_source has no field {field}"))?)
    }
}

/// Signs claims with RS256, as a JSON Web Token.
pub(super) fn signed(key_id: &str, claims: &Value, private_key: &str) -> Option<String> {
    let key = PrivateKeyDer::from_pem_slice(private_key.as_bytes()).ok()?;
    let key = any_supported_type(&key).ok()?;
    let signer = key.choose_scheme(&[SignatureScheme::RSA_PKCS1_SHA256])?;
    let header = json!({ "alg": "RS256", "typ": "JWT", "kid": key_id });
    let text = format!("{}.{}", BASE64.encode(header.to_string()), BASE64.encode(claims.to_string()));
    let signature = signer.sign(text.as_bytes()).ok()?;
    Some(format!("{text}.{}", BASE64.encode(signature)))
}
