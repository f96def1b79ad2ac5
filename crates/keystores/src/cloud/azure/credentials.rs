//! Credentials for Azure.
//!
//! Invariant: the metadata address of an instance is asked only if `managed_identity` is set.

use super::AzureSecrets;
use crate::Hidden;
use crate::cloud::api::access_token;
use crate::cloud::service::{Failure, Kind, Service, escaped, form_of, post_form};
use crate::cloud::{Variables, are_several};
use crate::credential::read_secret;
use crate::folder::read_text;
use interlock_http::header::{HeaderName, HeaderValue};
use interlock_http::{Request, StatusCode, secret_header};
use std::path::PathBuf;
use std::time::Duration;

const AUTHORITY: &str = "https://login.microsoftonline.com";
const INSTANCE: &str = "http://169.254.169.254";
const METADATA: HeaderName = HeaderName::from_static("metadata");
const IDENTITY: HeaderName = HeaderName::from_static("x-identity-header");
/// During an update, the address of an instance answers 410 for up to 70 s. A request has seven pauses.
const UPDATE_PAUSE: Duration = Duration::from_secs(10);
const ASSERTION: &str = "urn:ietf:params:oauth:client-assertion-type:jwt-bearer";

impl AzureSecrets {
    pub(in crate::cloud) fn check(&self) -> Result<(), &'static str> {
        let has_secret = self.client_secret.is_some();
        let has_secret_file = self.client_secret_file.is_some();
        let has_token_file = self.federated_token_file.is_some();
        if self.vault.is_empty() {
            Err("azure_secrets: vault is missing")
        } else if are_several([has_secret, has_secret_file, has_token_file, self.managed_identity]) {
            Err(
                "azure_secrets: use one of client_secret_file, federated_token_file and managed_identity = true",
            )
        } else if (has_secret || has_secret_file) && (self.tenant_id.is_none() || self.client_id.is_none()) {
            Err("azure_secrets: a client secret needs tenant_id and client_id")
        } else {
            Ok(())
        }
    }

    /// Gets an access token. As in the SDK, a managed identity is that of the app, else of the pod, else of the
    /// instance.
    pub(super) fn token(&self, variable: Variables<'_>) -> Result<Hidden, Failure> {
        if let Some(secret) = &self.client_secret {
            return self.exchange(&[("client_secret", secret.as_str())], variable);
        }
        if let Some(file) = &self.client_secret_file {
            return self.exchange(&[("client_secret", &read_secret(file)?)], variable);
        }
        let app = variable("IDENTITY_ENDPOINT").zip(variable("IDENTITY_HEADER"));
        let named = || variable("AZURE_FEDERATED_TOKEN_FILE").map(PathBuf::from);
        match (app, self.federated_token_file.clone().or_else(named)) {
            (Some((address, secret)), _) if self.managed_identity => self.of_app(&address, &secret),
            (_, Some(file)) => {
                let token = read_text(&file)?;
                let proof = [("client_assertion_type", ASSERTION), ("client_assertion", token.trim())];
                self.exchange(&proof, variable)
            }
            _ if self.managed_identity => self.of_instance(variable),
            _ => Err("no Azure credentials: AZURE_FEDERATED_TOKEN_FILE is missing".into()),
        }
    }

    fn exchange(&self, proof: &[(&str, &str)], variable: Variables<'_>) -> Result<Hidden, Failure> {
        let needed =
            |name: &str| variable(name).ok_or_else(|| format!("no Azure credentials: {name} is missing"));
        // The tenant of a managed identity is always that of its pod.
        let tenant = self.tenant_id.clone().filter(|_| !self.managed_identity);
        let tenant = tenant.map_or_else(|| needed("AZURE_TENANT_ID"), Ok)?;
        let client = self.client_id.clone().map_or_else(|| needed("AZURE_CLIENT_ID"), Ok)?;
        let authority = self.authority_host.clone().or_else(|| variable("AZURE_AUTHORITY_HOST"));
        let service = Service::open(authority.as_deref().unwrap_or(AUTHORITY), &self.settings())?;
        let scope = format!("{}/.default", self.resource());
        let mut fields =
            vec![("client_id", &*client), ("grant_type", "client_credentials"), ("scope", &scope)];
        fields.extend(proof);
        let path = format!("/{}/oauth2/v2.0/token", escaped(&tenant));
        service.ask(|| Ok(post_form(&path, &fields)), access_token)
    }

    /// In App Service and Container Apps.
    fn of_app(&self, address: &str, secret: &str) -> Result<Hidden, Failure> {
        let service = Service::metadata(&format!("{address}?{}", self.query("2019-08-01")))?;
        service.ask(|| Ok(Request::get("").header(IDENTITY, secret_header(secret)?)), access_token)
    }

    fn of_instance(&self, variable: Variables<'_>) -> Result<Hidden, Failure> {
        let service =
            Service::metadata(variable("AZURE_POD_IDENTITY_AUTHORITY_HOST").as_deref().unwrap_or(INSTANCE))?;
        let path = format!("/metadata/identity/oauth2/token?{}", self.query("2018-02-01"));
        let read = |status, answer: &[u8]| {
            access_token(status, answer).map_err(|failure| match status {
                StatusCode::NOT_FOUND => Failure { kind: Kind::Passing(None), ..failure },
                StatusCode::GONE => Failure { kind: Kind::Passing(Some(UPDATE_PAUSE)), ..failure },
                _ => failure,
            })
        };
        service.ask(|| Ok(Request::get(&path).header(METADATA, HeaderValue::from_static("true"))), read)
    }

    /// Asks for the token of a managed identity.
    fn query(&self, version: &str) -> String {
        let resource = self.resource();
        let mut fields = vec![("api-version", version), ("resource", &resource)];
        fields.extend(self.client_id.as_deref().map(|client| ("client_id", client)));
        form_of(&fields)
    }
}
