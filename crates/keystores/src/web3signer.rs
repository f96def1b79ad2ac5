//! Web3Signer's key configuration files. Each YAML document describes a key, and where it is.

use super::cloud::{AwsSecrets, AzureSecrets, CloudSecrets, CloudStore, VaultKey, VaultLogin};
use super::folder::{KeyFailure, Origin, PasswordFile, read_text};
use blst::min_pk as bls;
use interlock_document::explain_yaml;
use serde::Deserialize;
use std::path::{Path, PathBuf};
use zeroize::{ZeroizeOnDrop, Zeroizing};

/// Web3Signer's types that Interlock does not support.
const OTHER_TYPES: [&str; 3] = ["gcp-secret", "interlock", "yubihsm"];
/// Web3Signer's types whose keys are never validator keys.
const TYPES_WITHOUT_BLS: [&str; 2] = ["aws-kms", "azure-key"];

/// The key of one document. There may be 100,000, so large variants are boxed.
pub(super) enum Entry {
    /// `file-raw`: the key itself.
    Key(bls::SecretKey),
    /// `file-keystore`.
    Keystore { file: PathBuf, password: PasswordFile },
    /// `hashicorp`.
    Vault(Box<VaultKey>),
    /// `aws-secret` and `azure-secret`.
    Cloud(Box<CloudSecrets>),
}

/// A secret text: wiped when it is dropped, and never printed.
#[derive(Clone, PartialEq, Eq, Deserialize, ZeroizeOnDrop, derive_more::Debug)]
#[serde(transparent)]
#[debug("(hidden)")]
pub struct Hidden(String);

impl Hidden {
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl From<&str> for Hidden {
    fn from(text: &str) -> Self {
        Self(text.to_owned())
    }
}

impl From<String> for Hidden {
    fn from(text: String) -> Self {
        Self(text)
    }
}

/// The fields of all types. Each type uses some of them.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Document {
    r#type: String,
    key_type: Option<String>,
    private_key: Option<Hidden>,
    keystore_file: Option<PathBuf>,
    keystore_password_file: Option<PathBuf>,
    server_host: Option<String>,
    server_port: Option<u16>,
    key_path: Option<String>,
    key_name: Option<String>,
    timeout: Option<u64>,
    tls_enabled: Option<bool>,
    tls_known_servers_path: Option<PathBuf>,
    auth_method: Option<String>,
    token: Option<Hidden>,
    kubernetes_role: Option<String>,
    kubernetes_service_account_token_path: Option<PathBuf>,
    kubernetes_auth_path: Option<String>,
    authentication_mode: Option<String>,
    secret_name: Option<String>,
    endpoint_override: Option<String>,
    region: Option<String>,
    access_key_id: Option<String>,
    secret_access_key: Option<Hidden>,
    session_token: Option<Hidden>,
    vault_name: Option<String>,
    tenant_id: Option<String>,
    client_id: Option<String>,
    client_secret: Option<Hidden>,
    authority_host_override: Option<String>,
    trust_certificate_override: Option<PathBuf>,
}

/// Reads a configuration file. Its relative paths start in `folder`.
pub(super) fn read(folder: &Path, file: &Path) -> Vec<(Origin, Result<Entry, KeyFailure>)> {
    let entry = |document: Document| {
        let name = document.name();
        // An entry without a name has its key in itself, so nothing else can have it.
        let failed = if name.is_empty() { KeyFailure::gone } else { KeyFailure::new };
        (Origin::of(file).entry(&name), document.entry(folder).map_err(|why| failed(file, why)))
    };
    match read_text(file).and_then(|text| parse(file, &text)) {
        Ok(documents) => {
            // `collect` would keep the memory of the documents, which is 3 kB for a file with one key.
            let mut entries = Vec::with_capacity(documents.len());
            entries.extend(documents.into_iter().filter(Document::is_of_a_validator).map(entry));
            entries
        }
        Err(failure) => vec![(Origin::of(file), Err(failure))],
    }
}

fn parse(file: &Path, text: &str) -> Result<Vec<Document>, KeyFailure> {
    // The parser needs no budget: the size of the file is limited, and its owner is the operator.
    let options = serde_saphyr::options! { budget: None, with_snippet: false };
    serde_saphyr::from_multiple_with_options(text, options).map_err(|error| {
        KeyFailure::new(file, format!("it is not a key configuration: {}", explain_yaml(text, &error)))
    })
}

impl Document {
    /// Web3Signer ignores other keys too, because the same folder can serve its command `eth1`.
    fn is_of_a_validator(&self) -> bool {
        let is_bls = self.key_type.as_ref().is_none_or(|key_type| key_type.eq_ignore_ascii_case("BLS"));
        is_bls && !TYPES_WITHOUT_BLS.contains(&self.r#type.as_str())
    }

    /// Tells this entry from the others of its file, by where its key is. Credentials are not part of it.
    fn name(&self) -> String {
        let keystore = self.keystore_file.as_ref().map(|file| file.to_string_lossy().into_owned());
        let store = [&self.server_host, &self.region, &self.vault_name];
        let parts = store.into_iter().chain([&keystore, &self.key_path, &self.key_name, &self.secret_name]);
        parts.flatten().map(String::as_str).collect::<Vec<_>>().join(" ")
    }

    fn entry(self, folder: &Path) -> Result<Entry, String> {
        match self.r#type.as_str() {
            "file-raw" => {
                let text = needed("privateKey", self.private_key)?;
                secret_key(text.as_str())
                    .map(Entry::Key)
                    .ok_or_else(|| "privateKey is not a validator key in hex digits".to_owned())
            }
            "file-keystore" => {
                let file = folder.join(needed("keystoreFile", self.keystore_file)?);
                let password = folder.join(needed("keystorePasswordFile", self.keystore_password_file)?);
                Ok(Entry::Keystore { file, password: PasswordFile::FirstLine(password) })
            }
            "hashicorp" => self.vault_key(folder).map(Box::new).map(Entry::Vault),
            "aws-secret" => self.aws_secret().map(Box::new).map(Entry::Cloud),
            "azure-secret" => self.azure_secret(folder).map(Box::new).map(Entry::Cloud),
            other => {
                let known = OTHER_TYPES.iter().find(|known| **known == other);
                let what =
                    known.map_or("keys of this type".to_owned(), |known| format!("keys of type {known}"));
                Err(format!(
                    "{what} are not supported: use file-raw, file-keystore, hashicorp, aws-secret or azure-secret"
                ))
            }
        }
    }

    fn vault_key(self, folder: &Path) -> Result<VaultKey, String> {
        let method = self.auth_method.as_deref().unwrap_or("TOKEN").to_ascii_uppercase();
        let login = match method.as_str() {
            "TOKEN" => VaultLogin::Token(needed("token", self.token)?),
            "KUBERNETES" => VaultLogin::Kubernetes {
                role: needed("kubernetesRole", self.kubernetes_role)?,
                token_file: self.kubernetes_service_account_token_path.map(|path| folder.join(path)),
                auth_path: self.kubernetes_auth_path.map(|path| path.trim_matches(['/', ' ']).to_owned()),
            },
            _ => return Err("its authMethod must be TOKEN or KUBERNETES".to_owned()),
        };
        Ok(VaultKey {
            host: needed("serverHost", self.server_host)?,
            port: self.server_port.unwrap_or(8200),
            path: needed("keyPath", self.key_path)?,
            field: self.key_name.unwrap_or_else(|| "value".to_owned()),
            login,
            uses_tls: self.tls_enabled.unwrap_or(false),
            known_servers: self.tls_known_servers_path.map(|path| folder.join(path)),
            timeout_ms: self.timeout.unwrap_or(10_000),
        })
    }

    fn aws_secret(self) -> Result<CloudSecrets, String> {
        let mut store = AwsSecrets { endpoint: self.endpoint_override, ..AwsSecrets::default() };
        match self.authentication_mode.as_deref().unwrap_or("SPECIFIED") {
            "SPECIFIED" => {
                let id = needed("accessKeyId", self.access_key_id)?;
                store.access_key = Some((id, needed("secretAccessKey", self.secret_access_key)?));
                store.session_token = self.session_token;
            }
            "ENVIRONMENT" => {}
            "METADATA" => store.metadata = true,
            _ => return Err("its authenticationMode must be SPECIFIED, ENVIRONMENT or METADATA".to_owned()),
        }
        store.region = Some(needed("region", self.region)?);
        let name = Some(needed("secretName", self.secret_name)?);
        Ok(CloudSecrets { store: CloudStore::Aws(store), name })
    }

    fn azure_secret(self, folder: &Path) -> Result<CloudSecrets, String> {
        let mut store = AzureSecrets {
            vault: needed("vaultName", self.vault_name)?,
            endpoint: self.endpoint_override,
            authority_host: self.authority_host_override,
            ca_file: self.trust_certificate_override.map(|path| folder.join(path)),
            timeout_s: self.timeout,
            ..AzureSecrets::default()
        };
        match self.authentication_mode.as_deref().unwrap_or("CLIENT_SECRET") {
            "CLIENT_SECRET" => {
                store.tenant_id = Some(needed("tenantId", self.tenant_id)?);
                store.client_id = Some(needed("clientId", self.client_id)?);
                store.client_secret = Some(needed("clientSecret", self.client_secret)?);
            }
            "SYSTEM_ASSIGNED_MANAGED_IDENTITY" => store.managed_identity = true,
            "USER_ASSIGNED_MANAGED_IDENTITY" => {
                store.client_id = Some(needed("clientId", self.client_id)?);
                store.managed_identity = true;
            }
            _ => {
                let modes =
                    "CLIENT_SECRET, SYSTEM_ASSIGNED_MANAGED_IDENTITY or USER_ASSIGNED_MANAGED_IDENTITY";
                return Err(format!("its authenticationMode must be {modes}"));
            }
        }
        let name = Some(needed("secretName", self.secret_name)?);
        Ok(CloudSecrets { store: CloudStore::Azure(store), name })
    }
}

/// A private key of a validator in hexadecimal.
pub(super) fn secret_key(text: &str) -> Option<bls::SecretKey> {
    let digits = text.strip_prefix("0x").unwrap_or(text);
    let bytes = hex::decode(digits).map(Zeroizing::new).ok()?;
    bls::SecretKey::from_bytes(&bytes).ok()
}

fn needed<T>(field: &str, value: Option<T>) -> Result<T, String> {
    value.ok_or_else(|| format!("{field} is missing"))
}

#[cfg(test)]
#[path = "web3signer_tests.rs"]
mod tests;
