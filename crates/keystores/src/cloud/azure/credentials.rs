//! Credentials for Azure.
//!
//! Invariant: the metadata address of an instance is asked only with [`AzureLogin::ManagedIdentity`].

use super::AzureSecrets;
use crate::cloud::Variables;
use crate::cloud::form::form_of;
use crate::cloud::service::{Failure, Service, ServiceSettings};
use crate::cloud::session::Session;
use crate::folder::read_text;
use crate::web3signer::Hidden;
use interlock_http::header::{CONTENT_TYPE, HeaderName, HeaderValue};
use interlock_http::{Request, StatusCode};
use serde::Deserialize;
use serde_json::Value;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use zeroize::Zeroizing;

const AUTHORITY: &str = "https://login.microsoftonline.com";
const INSTANCE: &str = "http://169.254.169.254";
const METADATA: HeaderName = HeaderName::from_static("metadata");
const ASSERTION: &str = "urn:ietf:params:oauth:client-assertion-type:jwt-bearer";

/// How an application or a machine proves its identity.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum AzureLogin {
    ClientSecret {
        tenant: String,
        client: String,
        secret: Hidden,
    },
    /// The secret is the only line of a file.
    ClientSecretFile {
        tenant: String,
        client: String,
        file: PathBuf,
    },
    /// With a token that Kubernetes or another identity provider writes. The environment has the fields that are
    /// absent.
    FederatedToken {
        tenant: Option<String>,
        client: Option<String>,
        file: Option<PathBuf>,
    },
    /// The identity of this instance, or of this pod if the environment has a federated token. Without `client`, it is
    /// the identity that the system assigned.
    ManagedIdentity {
        client: Option<String>,
    },
}

pub(super) struct Credentials<'a> {
    secrets: &'a AzureSecrets,
    variables: Variables<'a>,
    session: Session<Hidden>,
}

#[derive(Deserialize)]
struct Token {
    access_token: Hidden,
}

impl<'a> Credentials<'a> {
    pub(super) fn new(secrets: &'a AzureSecrets, variables: Variables<'a>) -> Self {
        Self { secrets, variables, session: Session::default() }
    }

    pub(super) fn token(&self) -> Result<Arc<Hidden>, Failure> {
        let variable = self.variables;
        self.session.get(|| match &self.secrets.login {
            AzureLogin::ClientSecret { tenant, client, secret } => {
                self.log_in(tenant, client, &[("client_secret", secret.as_str())])
            }
            AzureLogin::ClientSecretFile { tenant, client, file } => {
                let secret = crate::credential::read_secret(file);
                let secret = secret.map_err(|error| Failure::lasting(error.to_string()))?;
                self.log_in(tenant, client, &[("client_secret", &secret)])
            }
            AzureLogin::FederatedToken { tenant, client, file } => {
                self.with_federated_token(tenant.as_deref(), client.as_deref(), file.as_deref())
            }
            AzureLogin::ManagedIdentity { client } if variable("AZURE_FEDERATED_TOKEN_FILE").is_some() => {
                self.with_federated_token(None, client.as_deref(), None)
            }
            AzureLogin::ManagedIdentity { client } => self.of_metadata(client.as_deref()),
        })
    }

    /// Call this after the vault rejected the token. `true`: a retry can get a new one.
    pub(super) fn renew(&self) -> bool {
        self.session.end()
    }

    fn with_federated_token(
        &self,
        tenant: Option<&str>,
        client: Option<&str>,
        file: Option<&Path>,
    ) -> Result<Hidden, Failure> {
        let given = |value: Option<String>, name: &str| {
            let missing = || Failure::lasting(format!("no Azure credentials: {name} is missing"));
            value.or_else(|| (self.variables)(name)).ok_or_else(missing)
        };
        let file = match file {
            Some(file) => file.to_owned(),
            None => PathBuf::from(given(None, "AZURE_FEDERATED_TOKEN_FILE")?),
        };
        let tenant = given(tenant.map(str::to_owned), "AZURE_TENANT_ID")?;
        let client = given(client.map(str::to_owned), "AZURE_CLIENT_ID")?;
        let token = read_text(&file).map_err(|failure| Failure::lasting(failure.to_string()))?;
        self.log_in(
            &tenant,
            &client,
            &[("client_assertion_type", ASSERTION), ("client_assertion", token.trim())],
        )
    }

    fn log_in(&self, tenant: &str, client: &str, proof: &[(&str, &str)]) -> Result<Hidden, Failure> {
        let authority = self.secrets.authority.clone().or_else(|| (self.variables)("AZURE_AUTHORITY_HOST"));
        let authority = authority.as_deref().unwrap_or(AUTHORITY);
        let scope = format!("{}/.default", self.secrets.resource());
        let mut fields = vec![("client_id", client), ("grant_type", "client_credentials"), ("scope", &scope)];
        fields.extend(proof);
        let body = Zeroizing::new(form_of(&fields));
        let path = format!("/{}/oauth2/v2.0/token", crate::cloud::form::escaped(tenant));
        let form = HeaderValue::from_static("application/x-www-form-urlencoded");
        let request = || Ok(Request::post(path.clone(), body.to_string()).header(CONTENT_TYPE, form.clone()));
        Service::open(authority, self.secrets.service_settings())?.ask(request, token)
    }

    fn of_metadata(&self, client: Option<&str>) -> Result<Hidden, Failure> {
        let address = (self.variables)("AZURE_POD_IDENTITY_AUTHORITY_HOST");
        let address = address.as_deref().unwrap_or(INSTANCE);
        let service =
            Service::open(address, ServiceSettings { allows_http: true, ..ServiceSettings::default() })?;
        let resource = self.secrets.resource();
        let mut fields = vec![("api-version", "2018-02-01"), ("resource", resource.as_str())];
        fields.extend(client.map(|client| ("client_id", client)));
        let path = format!("/metadata/identity/oauth2/token?{}", form_of(&fields));
        service
            .ask(|| Ok(Request::get(path.clone()).header(METADATA, HeaderValue::from_static("true"))), token)
    }
}

fn token(status: StatusCode, answer: &[u8]) -> Result<Hidden, Failure> {
    let token: Option<Token> = serde_json::from_slice(answer).ok().filter(|_| status == StatusCode::OK);
    let refused = || {
        let answer: Value = serde_json::from_slice(answer).unwrap_or_default();
        let kind = answer.get("error").and_then(Value::as_str).unwrap_or("no access token");
        // Microsoft documents the meaning of each number.
        let number = answer.pointer("/error_codes/0").map(|number| format!(" (AADSTS{number})"));
        Failure::lasting(format!("{kind}{}: check the Azure credentials", number.unwrap_or_default()))
    };
    token.map(|token| token.access_token).ok_or_else(refused)
}
