//! Credentials for Google Cloud.
//!
//! Invariant: the metadata server of an instance or a cluster is asked only with [`GoogleLogin::Metadata`].

use crate::cloud::Variables;
use crate::cloud::form::form_of;
use crate::cloud::service::{Failure, Service, ServiceSettings};
use crate::cloud::session::Session;
use crate::folder::read_text;
use crate::web3signer::Hidden;
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD as BASE64;
use interlock_http::header::{AUTHORIZATION, CONTENT_TYPE, HeaderName, HeaderValue};
use interlock_http::{Request, StatusCode, secret_header};
use serde::Deserialize;
use serde_json::{Value, json};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use time::OffsetDateTime;
use tokio_rustls::rustls::SignatureScheme;
use tokio_rustls::rustls::crypto::ring::sign::any_supported_type;
use tokio_rustls::rustls::pki_types::PrivateKeyDer;
use tokio_rustls::rustls::pki_types::pem::PemObject as _;
use zeroize::Zeroizing;

const SCOPE: &str = "https://www.googleapis.com/auth/cloud-platform";
const METADATA: &str = "metadata.google.internal";
const FLAVOR: HeaderName = HeaderName::from_static("metadata-flavor");
const VARIABLE: &str = "GOOGLE_APPLICATION_CREDENTIALS";

/// Where the credentials are.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum GoogleLogin {
    /// A key of a service account, or a configuration of workload identity federation. Absent: the environment names
    /// the file.
    File(Option<PathBuf>),
    /// The service account of this instance or pod.
    Metadata,
}

pub(super) struct Credentials<'a> {
    login: &'a GoogleLogin,
    variables: Variables<'a>,
    session: Session<Hidden>,
}

/// The fields of all files that Google creates. Each type has its own.
#[derive(Deserialize)]
struct File {
    r#type: String,
    client_email: Option<String>,
    private_key_id: Option<String>,
    private_key: Option<Hidden>,
    token_uri: Option<String>,
    audience: Option<String>,
    subject_token_type: Option<String>,
    token_url: Option<String>,
    credential_source: Option<Value>,
    service_account_impersonation_url: Option<String>,
}

#[derive(Deserialize)]
struct Token {
    #[serde(alias = "accessToken")]
    access_token: Hidden,
}

impl<'a> Credentials<'a> {
    pub(super) fn new(login: &'a GoogleLogin, variables: Variables<'a>) -> Self {
        Self { login, variables, session: Session::default() }
    }

    pub(super) fn token(&self) -> Result<Arc<Hidden>, Failure> {
        self.session.get(|| match self.login {
            GoogleLogin::Metadata => self.of_metadata(),
            GoogleLogin::File(Some(path)) => of_file(path),
            GoogleLogin::File(None) => match (self.variables)(VARIABLE) {
                Some(path) => of_file(Path::new(&path)),
                None => Err(Failure::lasting(format!(
                    "no Google credentials: set {VARIABLE} to a file with them, or credentials_file in \
                     [ethereum.google_secrets]. For the service account of this instance or pod, set metadata = true there"
                ))),
            },
        })
    }

    /// Call this after Google rejected the token. `true`: a retry can get a new one.
    pub(super) fn renew(&self) -> bool {
        self.session.end()
    }

    fn of_metadata(&self) -> Result<Hidden, Failure> {
        let host = (self.variables)("GCE_METADATA_HOST").unwrap_or_else(|| METADATA.to_owned());
        let service = Service::open(
            &format!("http://{host}"),
            ServiceSettings { allows_http: true, ..ServiceSettings::default() },
        )?;
        let path = "/computeMetadata/v1/instance/service-accounts/default/token";
        service.ask(|| Ok(Request::get(path).header(FLAVOR, HeaderValue::from_static("Google"))), token)
    }
}

fn token(status: StatusCode, answer: &[u8]) -> Result<Hidden, Failure> {
    let token: Option<Token> = serde_json::from_slice(answer).ok().filter(|_| status == StatusCode::OK);
    let refused = || {
        let answer: Value = serde_json::from_slice(answer).unwrap_or_default();
        let kind = answer.get("error").and_then(Value::as_str).unwrap_or("no access token");
        Failure::lasting(format!("HTTP status {}: {kind}: check the Google credentials", status.as_u16()))
    };
    token.map(|token| token.access_token).ok_or_else(refused)
}

/// Requests a token with a form.
fn exchange(address: &str, fields: &[(&str, &str)]) -> Result<Hidden, Failure> {
    let form = HeaderValue::from_static("application/x-www-form-urlencoded");
    let request = || Ok(Request::post("", form_of(fields)).header(CONTENT_TYPE, form.clone()));
    Service::open(address, ServiceSettings::default())?.ask(request, token)
}

fn of_file(path: &Path) -> Result<Hidden, Failure> {
    let wrong = |problem: &str| Failure::lasting(format!("{}: {problem}", path.display()));
    let text = read_text(path).map_err(|failure| Failure::lasting(failure.to_string()))?;
    // Do not show the parser's error: it could quote the key.
    let file: File =
        serde_json::from_str(&text).map_err(|_| wrong("this is not a file with Google credentials"))?;
    match file.r#type.as_str() {
        "service_account" => {
            let assertion = file.assertion().ok_or_else(|| wrong("its private_key is not an RSA key"))?;
            let grant = "urn:ietf:params:oauth:grant-type:jwt-bearer";
            let fields = [("grant_type", grant), ("assertion", &assertion)];
            exchange(file.token_uri.as_deref().unwrap_or_default(), &fields)
        }
        "external_account" => {
            let subject = subject_token(path, file.credential_source.as_ref())?;
            let fields = [
                ("grant_type", "urn:ietf:params:oauth:grant-type:token-exchange"),
                ("requested_token_type", "urn:ietf:params:oauth:token-type:access_token"),
                ("audience", file.audience.as_deref().unwrap_or_default()),
                ("scope", SCOPE),
                ("subject_token_type", file.subject_token_type.as_deref().unwrap_or_default()),
                ("subject_token", &subject),
            ];
            let token = exchange(file.token_url.as_deref().unwrap_or_default(), &fields)?;
            match file.service_account_impersonation_url {
                Some(address) => impersonate(&address, &token),
                None => Ok(token),
            }
        }
        _ => Err(wrong("use a key of a service account, or workload identity federation")),
    }
}

impl File {
    /// The signed claims with which a service account requests a token.
    fn assertion(&self) -> Option<String> {
        let now = OffsetDateTime::now_utc().unix_timestamp();
        let claims = json!({
            "iss": self.client_email, "scope": SCOPE, "aud": self.token_uri, "iat": now, "exp": now + 3_600,
        });
        signed(self.private_key_id.as_deref()?, &claims, self.private_key.as_ref()?.as_str())
    }
}

/// The token of the other identity provider. The provider renews the file before the token expires.
fn subject_token(path: &Path, source: Option<&Value>) -> Result<Zeroizing<String>, Failure> {
    let wrong = |problem: &str| Failure::lasting(format!("{}: {problem}", path.display()));
    let file = source.and_then(|source| source.get("file")?.as_str());
    let file = file.ok_or_else(|| wrong("its credential_source must be a file"))?;
    let text = read_text(&path.with_file_name("").join(file));
    let text = text.map_err(|failure| Failure::lasting(failure.to_string()))?;
    let field = source.and_then(|source| source.pointer("/format/subject_token_field_name")?.as_str());
    let Some(field) = field else { return Ok(Zeroizing::new(text.trim().to_owned())) };
    let fields: Value = serde_json::from_str(&text).unwrap_or_default();
    let token = fields.get(field).and_then(Value::as_str).map(|token| Zeroizing::new(token.to_owned()));
    token.ok_or_else(|| wrong(&format!("the file of its credential_source has no field {field}")))
}

/// Uses the access token of a federated identity to get one of a service account.
fn impersonate(address: &str, caller_token: &Hidden) -> Result<Hidden, Failure> {
    let bearer = Zeroizing::new(format!("Bearer {}", caller_token.as_str()));
    let bearer = secret_header(&bearer).map_err(|error| Failure::lasting(error.to_string()))?;
    let body = json!({ "scope": [SCOPE], "lifetime": "3600s" }).to_string();
    let request = || {
        let request = Request::post("", body.clone()).header(AUTHORIZATION, bearer.clone());
        Ok(request.header(CONTENT_TYPE, HeaderValue::from_static("application/json")))
    };
    Service::open(address, ServiceSettings::default())?.ask(request, token)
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
