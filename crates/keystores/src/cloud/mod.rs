//! Validator keys that a cloud or Vault stores as secrets. They are read once, and then stay in the memory of this
//! process.
//!
//! Invariant: one bad secret does not stop others. Its report has its name, but not its content. Only the store's own
//! answer about a secret can be [`Gone`]: the code for credentials and connections has only [`Failure`]. Metadata
//! addresses of instances and containers are asked only if the configuration names this type of credentials.

mod api;
mod aws;
mod azure;
mod google;
mod service;
mod session;
mod vault;

use super::folder::{KeyFailure, LoadedKeys, Origin, ValidatorKey};
use super::parallel::{Progress, on_threads};
use super::web3signer::{Hidden, secret_key};
use api::{Api, Cloud};
use service::{Failure, Kind};
use std::collections::BTreeSet;
use std::path::Path;
use std::sync::OnceLock;

pub use aws::AwsSecrets;
pub use azure::AzureSecrets;
pub use google::GoogleSecrets;
pub(super) use vault::{VaultKey, VaultLogin};

/// Secrets that are read at the same time. A service answers in tens of milliseconds, and allows hundreds of requests
/// a second or more.
const AT_ONCE: usize = 32;

/// Where secrets are, and the credentials to read them.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum CloudStore {
    Aws(AwsSecrets),
    Google(GoogleSecrets),
    Azure(AzureSecrets),
}

/// Secrets with one key on each line.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CloudSecrets {
    pub store: CloudStore,
    /// Name of one secret; absent: all secrets that match the filters of the store.
    pub name: Option<String>,
}

impl CloudStore {
    /// Fails if a setting is missing, or the settings name several kinds of credentials.
    pub fn check(&self) -> Result<(), &'static str> {
        match self {
            Self::Aws(cloud) => cloud.check(),
            Self::Google(cloud) => cloud.check(),
            Self::Azure(cloud) => cloud.check(),
        }
    }

    pub(super) fn name(&self) -> &'static str {
        match self {
            Self::Aws(_) => "AWS Secrets Manager",
            Self::Google(_) => "Google Secret Manager",
            Self::Azure(_) => "Azure Key Vault",
        }
    }
}

fn are_several<const N: usize>(given: [bool; N]) -> bool {
    given.into_iter().filter(|is_given| *is_given).count() > 1
}

/// The store answered that a secret was deleted or disabled, or the secret has no key.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
struct Gone(String);

type Found<T> = Result<T, Gone>;

/// Environment variables. Tests have their own.
type Variables<'a> = &'a (dyn Fn(&str) -> Option<String> + Sync);

/// A variable of this process. An empty one counts as absent.
pub(super) fn variable(name: &str) -> Option<String> {
    std::env::var(name).ok().filter(|value| !value.is_empty())
}

/// Splits items into groups that use the same store.
fn by_store<'a, T, S: PartialEq>(items: &'a [T], store: impl Fn(&'a T) -> S) -> Vec<(S, Vec<&'a T>)> {
    let mut groups: Vec<(S, Vec<&T>)> = Vec::new();
    for item in items {
        let store = store(item);
        match groups.iter_mut().find(|(known, _)| *known == store) {
            Some((_, group)) => group.push(item),
            None => groups.push((store, vec![item])),
        }
    }
    groups
}

impl LoadedKeys {
    /// Reads the secrets, except those in `skipped`. Blocks.
    pub(super) fn add_from_clouds(
        &mut self,
        wanted: &[(Origin, CloudSecrets)],
        skipped: &BTreeSet<Origin>,
        variables: Variables<'_>,
    ) {
        for (store, wanted) in by_store(wanted, |(_, secrets)| &secrets.store) {
            match store {
                CloudStore::Aws(cloud) => self.add_from(cloud, &wanted, skipped, variables),
                CloudStore::Google(cloud) => self.add_from(cloud, &wanted, skipped, variables),
                CloudStore::Azure(cloud) => self.add_from(cloud, &wanted, skipped, variables),
            }
        }
    }

    fn add_from<C: Cloud>(
        &mut self,
        cloud: &C,
        wanted: &[&(Origin, CloudSecrets)],
        skipped: &BTreeSet<Origin>,
        variables: Variables<'_>,
    ) {
        let api = Api::open(cloud, variables);
        let api = || api.as_ref().map_err(Failure::clone);
        let mut secrets = Vec::new();
        for (origin, CloudSecrets { name, .. }) in wanted {
            if let Some(name) = name {
                secrets.push((origin.clone(), name.clone(), ()));
                continue;
            }
            match api().and_then(Api::list) {
                Ok(names) => secrets.extend(names.into_iter().map(|name| (origin.entry(&name), name, ()))),
                Err(Failure { reason, .. }) => {
                    self.add(origin, Err(KeyFailure::new(&origin.list, &reason)));
                    self.outage.get_or_insert(reason);
                }
            }
        }
        secrets.retain(|(origin, ..)| !skipped.contains(origin));
        self.add_secrets(&secrets, |name, ()| cloud.read(api()?, name));
    }

    /// Reads the secrets of one store. Each has its name, and what else `read` needs.
    fn add_secrets<T: Sync>(
        &mut self,
        secrets: &[(Origin, String, T)],
        read: impl Fn(&str, &T) -> Result<Found<Hidden>, Failure> + Sync,
    ) {
        // After an outage, the other secrets are not requested, because each would wait as long.
        let outage = OnceLock::new();
        let progress = Progress::new("read", secrets.len(), "secrets");
        let keys = on_threads(AT_ONCE, secrets, |(_, name, more)| {
            let found = outage.get().cloned().map_or_else(|| read(name, more), Err);
            progress.count_one();
            let file = Path::new(name);
            match found {
                Ok(Ok(text)) => keys_in(file, text.as_str()),
                Ok(Err(Gone(reason))) => vec![Err(KeyFailure::gone(file, reason))],
                Err(failure) => {
                    if failure.kind == Kind::Outage {
                        outage.get_or_init(|| failure.clone());
                    }
                    vec![Err(KeyFailure::new(file, failure.reason))]
                }
            }
        });
        for ((origin, ..), keys) in secrets.iter().zip(keys) {
            keys.into_iter().for_each(|key| self.add(origin, key));
        }
        self.outage = self.outage.take().or(outage.into_inner().map(|failure| failure.reason));
    }
}

/// One key on each line, as Web3Signer reads them.
fn keys_in(name: &Path, text: &str) -> Vec<Result<ValidatorKey, KeyFailure>> {
    let lines = text.lines().enumerate().filter(|(_, line)| !line.trim().is_empty());
    let key = |(index, line): (usize, &str)| {
        let key = secret_key(line.trim()).map(|secret| ValidatorKey::new(secret, None));
        let problem = || format!("line {} of this secret is not a validator key in hex digits", index + 1);
        key.ok_or_else(|| KeyFailure::gone(name, problem()))
    };
    let keys: Vec<_> = lines.map(key).collect();
    if keys.is_empty() { vec![Err(KeyFailure::gone(name, "this secret is empty"))] } else { keys }
}

#[cfg(test)]
mod tests;
