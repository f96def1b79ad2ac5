//! Keys in Google Secret Manager.

mod credentials;

use super::api::{Api, Cloud, Page, Refusal, decoded, with_token};
use super::service::{Failure, READING, Service, escaped, form_of};
use super::{Found, Variables};
use crate::Hidden;
use interlock_http::Request;
use serde::Deserialize;
use serde_json::Value;
use std::path::PathBuf;

const ENDPOINT: &str = "https://secretmanager.googleapis.com";
/// Longest page of a list. It fits into the longest answer.
const PAGE: &str = "5000";
const PERMISSIONS: &str =
    "allow secretmanager.versions.access for the secrets, and secretmanager.secrets.list to load all of them";

/// `[ethereum.google_secrets]`: all secrets of Google Secret Manager that match the filter.
#[derive(Debug, Clone, PartialEq, Eq, Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct GoogleSecrets {
    /// Project with the secrets; absent: the options of a command name it.
    pub project: Option<String>,
    /// In Google's filter language for lists.
    pub filter: Option<String>,
    /// A key of a service account, or a configuration of workload identity federation. Absent: the environment names
    /// the file.
    pub credentials_file: Option<PathBuf>,
    /// Uses the service account of this instance or pod, from its metadata address.
    pub metadata: bool,
    /// Address of an endpoint, instead of the public one.
    pub endpoint: Option<String>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct List {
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

impl Cloud for GoogleSecrets {
    type Credentials = Hidden;

    fn connect(&self, _: Variables<'_>) -> Result<Service, Failure> {
        Service::open(self.endpoint.as_deref().unwrap_or(ENDPOINT), &READING)
    }

    fn log_in(&self, variables: Variables<'_>) -> Result<Hidden, Failure> {
        self.token(variables)
    }

    fn page(&self, api: &Api<'_, Self>, cursor: Option<&str>) -> Result<Page, Failure> {
        let mut fields = vec![("pageSize", PAGE)];
        fields.extend(self.filter.as_deref().map(|filter| ("filter", filter)));
        fields.extend(cursor.map(|cursor| ("pageToken", cursor)));
        let project = escaped(self.project.as_deref().unwrap_or_default());
        let path = format!("/v1/projects/{project}/secrets?{}", form_of(&fields));
        let list: List = api.ask(|token| with_token(Request::get(&path), token))??;
        Ok((list.secrets.into_iter().map(|secret| secret.name).collect(), list.next_page_token))
    }

    fn read(&self, api: &Api<'_, Self>, name: &str) -> Result<Found<Hidden>, Failure> {
        let name = name.split('/').map(escaped).collect::<Vec<_>>().join("/");
        let path = format!("/v1/{name}/versions/latest:access");
        let found = api.ask(|token| with_token(Request::get(&path), token))?;
        Ok(found.and_then(|Version { payload }| decoded(&payload.data)))
    }

    fn refusal(status: u16, answer: &Value) -> (Refusal, String) {
        let kind = answer["error"]["status"].as_str();
        let (refusal, remedy) = match (status, kind) {
            (_, Some("NOT_FOUND")) => {
                (Refusal::Gone, "this project has no such secret, or it has no version")
            }
            (_, Some("FAILED_PRECONDITION")) => (Refusal::Gone, "enable the newest version of this secret"),
            (401, _) => (Refusal::Expired, "check the credentials: Google does not accept them"),
            (_, Some("PERMISSION_DENIED")) => (Refusal::Other, PERMISSIONS),
            (_, Some("INVALID_ARGUMENT")) => (Refusal::Other, "check the project and the filter"),
            _ => (Refusal::Other, "Google refused the request"),
        };
        (refusal, format!("{}: {remedy}", kind.unwrap_or(&format!("HTTP status {status}"))))
    }
}

#[cfg(test)]
mod tests;
