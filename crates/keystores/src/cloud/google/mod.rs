//! Keys in Google Secret Manager.

mod credentials;

use super::form::{escaped, form_of};
use super::service::{Failure, Service, ServiceSettings};
use super::{Store, Variables, bearer, pages};
use crate::web3signer::Hidden;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use credentials::Credentials;
use interlock_http::StatusCode;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use zeroize::Zeroizing;

pub use credentials::GoogleLogin;

const ENDPOINT: &str = "https://secretmanager.googleapis.com";
/// Longest page of a list. It fits into the longest answer.
const PAGE: &str = "5000";

/// Secrets of one project.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct GoogleSecrets {
    pub project: String,
    /// Absent: the public endpoint.
    pub endpoint: Option<String>,
    pub login: GoogleLogin,
    /// In Google's filter language for lists.
    pub filter: Option<String>,
}

impl GoogleSecrets {
    pub(super) fn open<'a>(&'a self, variables: Variables<'a>) -> Manager<'a> {
        Manager { secrets: self, credentials: Credentials::new(&self.login, variables) }
    }
}

/// The service. Many threads share it.
pub(super) struct Manager<'a> {
    secrets: &'a GoogleSecrets,
    credentials: Credentials<'a>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Page {
    #[serde(default)]
    secrets: Vec<Listed>,
    next_page_token: Option<String>,
}

#[derive(Deserialize)]
struct Listed {
    /// `projects/PROJECT/secrets/NAME`.
    name: String,
}

#[derive(Deserialize)]
struct Version {
    payload: Payload,
}

#[derive(Deserialize)]
struct Payload {
    data: Hidden,
}

#[derive(Deserialize, Default)]
struct Problem {
    #[serde(default)]
    error: Status,
}

#[derive(Deserialize, Default)]
struct Status {
    #[serde(default)]
    status: String,
}

impl Store for Manager<'_> {
    fn connect(&self) -> Result<Service, Failure> {
        Service::open(self.secrets.endpoint.as_deref().unwrap_or(ENDPOINT), ServiceSettings::default())
    }

    fn list(&self, service: &Service) -> Result<Vec<String>, Failure> {
        let GoogleSecrets { project, filter, .. } = self.secrets;
        pages(|cursor| {
            let mut fields = vec![("pageSize", PAGE)];
            fields.extend(filter.as_deref().map(|filter| ("filter", filter)));
            fields.extend(cursor.as_deref().map(|cursor| ("pageToken", cursor)));
            let path = format!("/v1/projects/{}/secrets?{}", escaped(project), form_of(&fields));
            let page: Page = self.ask(service, &path)?;
            Ok((page.secrets.into_iter().map(|secret| secret.name).collect(), page.next_page_token))
        })
    }

    fn read(&self, service: &Service, name: &str) -> Result<Zeroizing<String>, Failure> {
        let name = name.split('/').map(escaped).collect::<Vec<_>>().join("/");
        let version: Version = self.ask(service, &format!("/v1/{name}/versions/latest:access"))?;
        let bytes = BASE64.decode(version.payload.data.as_str()).map(Zeroizing::new).unwrap_or_default();
        let text = std::str::from_utf8(&bytes).map(|text| Zeroizing::new(text.to_owned()));
        text.map_err(|_| Failure::lasting("this secret is not a text"))
    }
}

impl Manager<'_> {
    fn ask<T: DeserializeOwned>(&self, service: &Service, path: &str) -> Result<T, Failure> {
        let credentials = &self.credentials;
        bearer::get(service, path, || credentials.token(), || credentials.renew(), problem)
    }
}

/// Names only the type of the error: its text may repeat the request.
fn problem(status: StatusCode, answer: &[u8]) -> Failure {
    let Problem { error } = serde_json::from_slice(answer).unwrap_or_default();
    let remedy = match error.status.as_str() {
        "" => return Failure::lasting(format!("HTTP status {}", status.as_u16())),
        "PERMISSION_DENIED" => {
            "allow secretmanager.versions.access for the secrets, and secretmanager.secrets.list to load all of them"
        }
        "NOT_FOUND" => "this project has no such secret, or it has no version",
        "FAILED_PRECONDITION" => "enable the newest version of this secret",
        "UNAUTHENTICATED" => "check the credentials: Google does not accept them",
        "INVALID_ARGUMENT" => "check the project and the filter",
        _ => return Failure::lasting(format!("it answered {}", error.status)),
    };
    Failure::lasting(format!("{}: {remedy}", error.status))
}

#[cfg(test)]
mod tests;
