//! Keys in clouds: sections of `[ethereum]` that load many secrets.

use crate::config::ConfigError;
use crate::config::ethereum::wrong;
use interlock_keystores::{
    AwsLogin, AwsSecrets, AzureLogin, AzureSecrets, CloudSecrets, CloudStore, GoogleLogin, GoogleSecrets,
    Hidden, KeyFolder,
};
use serde::Deserialize;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// `[ethereum.aws_secrets]`: all secrets of AWS Secrets Manager that match the filters.
#[derive(Debug, Clone, PartialEq, Eq, Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct AwsSecretsConfig {
    /// Absent: the environment names it.
    pub region: Option<String>,
    /// Address of an endpoint, instead of that of the region.
    pub endpoint: Option<String>,
    /// File in the format of `~/.aws/credentials`; absent: the environment has the credentials.
    pub credentials_file: Option<PathBuf>,
    /// Section of `credentials_file`.
    pub profile: Option<String>,
    /// Uses the role of this instance or container, from its metadata address.
    pub metadata: bool,
    /// Names of secrets begin with one of these.
    pub prefixes: Vec<String>,
    /// Names of their tags begin with one of these.
    pub tag_names: Vec<String>,
    /// Values of their tags begin with one of these.
    pub tag_values: Vec<String>,
    /// ID and secret of an access key, from command-line options.
    #[serde(skip)]
    pub access_key: Option<(String, Hidden)>,
}

impl AwsSecretsConfig {
    pub(super) fn resolve_paths(&mut self, directory: &Path) {
        if let Some(path) = &mut self.credentials_file {
            *path = interlock_host::credentials::resolve(directory, path);
        }
    }

    pub(super) fn folder(&self) -> Result<KeyFolder, ConfigError> {
        let login = match (&self.access_key, &self.credentials_file, self.metadata) {
            (Some((id, secret)), None, false) => AwsLogin::Specified {
                access_key_id: id.clone(),
                secret_access_key: secret.clone(),
                session_token: None,
            },
            (None, Some(path), false) => AwsLogin::File {
                path: path.clone(),
                profile: self.profile.clone().unwrap_or_else(|| "default".to_owned()),
            },
            (None, None, false) => AwsLogin::Environment,
            (None, None, true) => AwsLogin::Metadata,
            _ => {
                return Err(wrong(
                    "aws_secrets: use one of credentials_file, metadata = true and the options with an access key",
                ));
            }
        };
        if self.profile.is_some() && self.credentials_file.is_none() {
            return Err(wrong(
                "aws_secrets: profile needs credentials_file; for other files, set AWS_PROFILE",
            ));
        }
        let store = CloudStore::Aws(AwsSecrets {
            region: self.region.clone(),
            endpoint: self.endpoint.clone(),
            login,
            prefixes: self.prefixes.clone(),
            tag_names: self.tag_names.clone(),
            tag_values: self.tag_values.clone(),
        });
        Ok(KeyFolder::Cloud(CloudSecrets { store, name: None }))
    }
}

/// `[ethereum.google_secrets]`: all secrets of Google Secret Manager that match the filter.
#[derive(Debug, Clone, PartialEq, Eq, Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct GoogleSecretsConfig {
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

impl GoogleSecretsConfig {
    pub(super) fn resolve_paths(&mut self, directory: &Path) {
        if let Some(path) = &mut self.credentials_file {
            *path = interlock_host::credentials::resolve(directory, path);
        }
    }

    pub(super) fn folder(&self) -> Result<KeyFolder, ConfigError> {
        let login = match (&self.credentials_file, self.metadata) {
            (Some(_), true) => {
                return Err(wrong("google_secrets: use either credentials_file or metadata = true"));
            }
            (path, false) => GoogleLogin::File(path.clone()),
            (None, true) => GoogleLogin::Metadata,
        };
        let project = self.project.clone().ok_or_else(|| wrong("google_secrets: project is missing"))?;
        let (endpoint, filter) = (self.endpoint.clone(), self.filter.clone());
        let store = CloudStore::Google(GoogleSecrets { project, endpoint, login, filter });
        Ok(KeyFolder::Cloud(CloudSecrets { store, name: None }))
    }
}

/// `[ethereum.azure_secrets]`: all secrets of an Azure Key Vault that have the tags.
#[derive(Debug, Clone, PartialEq, Eq, Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct AzureSecretsConfig {
    /// Name of the vault.
    pub vault: String,
    /// Tags that a secret must have, with these values.
    pub tags: BTreeMap<String, String>,
    /// Tenant; absent: the environment names it.
    pub tenant_id: Option<String>,
    /// Application or managed identity; absent: the environment names it.
    pub client_id: Option<String>,
    /// File with the secret of the application.
    pub client_secret_file: Option<PathBuf>,
    /// File with a token of another identity provider; absent: the environment names it.
    pub federated_token_file: Option<PathBuf>,
    /// Uses the managed identity of this instance, from its metadata address.
    pub managed_identity: bool,
    /// Address of the vault, if it is not in the public cloud.
    pub endpoint: Option<String>,
    /// Address for access tokens, if it is not that of the public cloud.
    pub authority_host: Option<String>,
    /// PEM file with the CAs of both addresses; absent: the CAs that this machine trusts.
    pub ca_file: Option<PathBuf>,
    /// Longest time for one answer.
    pub timeout_s: Option<u64>,
    /// Secret of the application, from command-line options.
    #[serde(skip)]
    pub client_secret: Option<Hidden>,
}

impl AzureSecretsConfig {
    pub(super) fn resolve_paths(&mut self, directory: &Path) {
        let files = [&mut self.client_secret_file, &mut self.federated_token_file, &mut self.ca_file];
        for path in files.into_iter().flatten() {
            *path = interlock_host::credentials::resolve(directory, path);
        }
    }

    pub(super) fn folder(&self) -> Result<KeyFolder, ConfigError> {
        if self.vault.is_empty() {
            return Err(wrong("azure_secrets: vault is missing"));
        }
        let store = CloudStore::Azure(AzureSecrets {
            vault: self.vault.clone(),
            endpoint: self.endpoint.clone(),
            login: self.login()?,
            authority: self.authority_host.clone(),
            ca_file: self.ca_file.clone(),
            timeout: self.timeout_s.map(|seconds| Duration::from_secs(seconds.max(1))),
            tags: self.tags.clone(),
        });
        Ok(KeyFolder::Cloud(CloudSecrets { store, name: None }))
    }

    fn login(&self) -> Result<AzureLogin, ConfigError> {
        let (tenant, client) = (self.tenant_id.clone(), self.client_id.clone());
        let app_ids = || {
            let app_ids = tenant.clone().zip(client.clone());
            app_ids.ok_or_else(|| wrong("azure_secrets: a client secret needs tenant_id and client_id"))
        };
        match (
            &self.client_secret,
            &self.client_secret_file,
            &self.federated_token_file,
            self.managed_identity,
        ) {
            (Some(secret), None, None, false) => {
                let (tenant, client) = app_ids()?;
                Ok(AzureLogin::ClientSecret { tenant, client, secret: secret.clone() })
            }
            (None, Some(file), None, false) => {
                let (tenant, client) = app_ids()?;
                Ok(AzureLogin::ClientSecretFile { tenant, client, file: file.clone() })
            }
            (None, None, file, false) => {
                Ok(AzureLogin::FederatedToken { tenant, client, file: file.clone() })
            }
            (None, None, None, true) => Ok(AzureLogin::ManagedIdentity { client }),
            _ => Err(wrong(
                "azure_secrets: use one of client_secret_file, federated_token_file and managed_identity = true",
            )),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn credentials_of_aws_come_from_one_place() {
        let login = |text: &str| {
            let config: AwsSecretsConfig = toml::from_str(text).unwrap();
            config.folder().map(|folder| match folder {
                KeyFolder::Cloud(CloudSecrets { store: CloudStore::Aws(secrets), name: None }) => {
                    secrets.login
                }
                other => panic!("{other:?}"),
            })
        };
        assert_eq!(login("region = 'r'\nprefixes = ['validators/']").unwrap(), AwsLogin::Environment);
        assert_eq!(login("metadata = true").unwrap(), AwsLogin::Metadata);
        let file = AwsLogin::File { path: "c".into(), profile: "default".to_owned() };
        assert_eq!(login("credentials_file = 'c'").unwrap(), file);
        for text in ["credentials_file = 'c'\nmetadata = true", "profile = 'p'"] {
            assert!(login(text).unwrap_err().to_string().contains("credentials_file"));
        }
    }
    #[test]
    fn credentials_of_google_come_from_one_place() {
        let problem = |text: &str| {
            let config: GoogleSecretsConfig = toml::from_str(text).unwrap();
            config.folder().err().map(|error| error.to_string()).unwrap_or_default()
        };
        assert_eq!(problem("project = 'p'\ncredentials_file = 'c'"), "");
        assert!(problem("metadata = true").contains("project is missing"));
        assert!(problem("project = 'p'\ncredentials_file = 'c'\nmetadata = true").contains("either"));
    }
    #[test]
    fn credentials_of_azure_come_from_one_place() {
        let login = |text: &str| {
            let config: AzureSecretsConfig = toml::from_str(text).unwrap();
            config.login().map_err(|error| error.to_string())
        };
        let of_pod = AzureLogin::FederatedToken { tenant: None, client: None, file: None };
        assert_eq!(login("vault = 'v'"), Ok(of_pod));
        assert_eq!(login("managed_identity = true"), Ok(AzureLogin::ManagedIdentity { client: None }));
        for (text, problem) in [
            ("client_secret_file = 'f'\nclient_id = 'c'", "needs tenant_id and client_id"),
            ("federated_token_file = 'f'\nmanaged_identity = true", "use one of"),
        ] {
            assert!(login(text).unwrap_err().contains(problem), "{text}");
        }
    }
}
