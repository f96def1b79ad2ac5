//! Keys in Azure Key Vault that are stored there as secrets.

mod credentials;

use super::form::escaped;
use super::service::{Failure, Service, ServiceSettings, TIMEOUT};
use super::{Store, Variables, bearer, pages};
use crate::web3signer::Hidden;
use credentials::Credentials;
use interlock_http::StatusCode;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;
use zeroize::Zeroizing;

pub use credentials::AzureLogin;

const VERSION: &str = "api-version=7.4";

/// Secrets of one vault.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AzureSecrets {
    pub vault: String,
    /// Absent: the address of the vault in the public cloud.
    pub endpoint: Option<String>,
    pub login: AzureLogin,
    /// Address for access tokens, if it is not that of the public cloud.
    pub authority: Option<String>,
    /// PEM file with the CAs of both addresses; absent: the CAs that this machine trusts.
    pub ca_file: Option<PathBuf>,
    /// Longest time for one answer.
    pub timeout: Option<Duration>,
    /// Tags that a secret must have, with these values.
    pub tags: BTreeMap<String, String>,
}

impl AzureSecrets {
    pub(super) fn open<'a>(&'a self, variables: Variables<'a>) -> Manager<'a> {
        Manager { secrets: self, credentials: Credentials::new(self, variables) }
    }

    fn service_settings(&self) -> ServiceSettings<'_> {
        let timeout = self.timeout.unwrap_or(TIMEOUT);
        ServiceSettings { timeout, authorities: self.ca_file.as_deref(), allows_http: false }
    }

    fn address(&self) -> Result<String, Failure> {
        let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || byte == b'-';
        match &self.endpoint {
            Some(endpoint) => Ok(endpoint.clone()),
            None if !self.vault.is_empty() && self.vault.bytes().all(is_plain) => {
                Ok(format!("https://{}.vault.azure.net", self.vault))
            }
            None => Err(Failure::lasting(format!("{} is not the name of an Azure vault", self.vault))),
        }
    }

    /// The service that an access token is for. Each national cloud has its own.
    fn resource(&self) -> String {
        let domain = self.endpoint.as_deref().and_then(|endpoint| endpoint.split_once(".vault."));
        let domain = domain.map_or("azure.net", |(_, domain)| domain.trim_end_matches('/'));
        format!("https://vault.{domain}")
    }
}

/// The vault. Many threads share it.
pub(super) struct Manager<'a> {
    secrets: &'a AzureSecrets,
    credentials: Credentials<'a>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Page {
    value: Vec<Listed>,
    next_link: Option<String>,
}

#[derive(Deserialize)]
struct Listed {
    /// `https://VAULT/secrets/NAME`.
    id: String,
    tags: Option<BTreeMap<String, String>>,
}

#[derive(Deserialize)]
struct Secret {
    value: Hidden,
}

impl Store for Manager<'_> {
    fn connect(&self) -> Result<Service, Failure> {
        Service::open(&self.secrets.address()?, self.secrets.service_settings())
    }

    fn list(&self, service: &Service) -> Result<Vec<String>, Failure> {
        let fits = |secret: &Listed| {
            let mut wanted = self.secrets.tags.iter();
            wanted.all(|(name, value)| secret.tags.as_ref().and_then(|tags| tags.get(name)) == Some(value))
        };
        pages(|cursor| {
            let path = cursor.unwrap_or_else(|| format!("/secrets?{VERSION}&maxresults=25"));
            let page: Page = self.ask(service, &path)?;
            let names = page.value.iter().filter(|secret| fits(secret));
            let names = names.filter_map(|secret| secret.id.rsplit('/').next().map(str::to_owned));
            // Use only the query of the link, so that the token cannot reach another server.
            let next = page.next_link.as_deref().and_then(|link| link.split_once("/secrets?"));
            Ok((names.collect(), next.map(|(_, query)| format!("/secrets?{query}"))))
        })
    }

    fn read(&self, service: &Service, name: &str) -> Result<Zeroizing<String>, Failure> {
        let secret: Secret = self.ask(service, &format!("/secrets/{}?{VERSION}", escaped(name)))?;
        Ok(Zeroizing::new(secret.value.as_str().to_owned()))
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
    let answer: Value = serde_json::from_slice(answer).unwrap_or_default();
    let text = |path| answer.pointer(path).and_then(Value::as_str);
    let kind = text("/error/innererror/code").or_else(|| text("/error/code")).unwrap_or_default();
    let remedy = match (status.as_u16(), kind) {
        (404, _) => "this vault has no such secret",
        (_, "SecretDisabled") => "enable this secret",
        (403, _) => {
            "allow \"get\" for secrets, and \"list\" to load all of them, and check the firewall of the vault"
        }
        (401, _) => "check the tenant and the credentials: the vault does not accept them",
        _ => "the vault refused the request",
    };
    let kind = if kind.is_empty() { format!("HTTP status {}", status.as_u16()) } else { kind.to_owned() };
    Failure::lasting(format!("{kind}: {remedy}"))
}

#[cfg(test)]
mod tests;
