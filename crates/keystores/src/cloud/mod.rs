//! Validator keys that a cloud stores as secrets. They are read once, and then stay in the memory of this process.
//!
//! Invariant: one bad secret does not stop others. Its report has its name, but not its content. Metadata addresses of
//! instances and containers are asked only if the configuration names this type of credentials.

mod aws;
mod azure;
mod bearer;
mod form;
mod google;
mod service;
mod session;

use super::folder::{KeyFailure, ValidatorKey};
use super::parallel::{on_all_processors, on_threads};
use super::web3signer::secret_key;
use interlock_host::Mutex;
use service::{Failure, Kind, Service};
use std::collections::BTreeMap;
use std::io;
use std::path::Path;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};
use zeroize::Zeroizing;

pub use aws::{AwsLogin, AwsSecrets};
pub use azure::{AzureLogin, AzureSecrets};
pub use google::{GoogleLogin, GoogleSecrets};

/// Secrets that are read at the same time. A service answers in tens of milliseconds, and allows hundreds of requests
/// a second or more.
const AT_ONCE: usize = 32;
/// Most pages of a list that are read. Without this limit, a faulty server could send pages forever.
const PAGES_MAX: usize = 100_000;
/// How often the progress is logged.
const PROGRESS_EVERY: Duration = Duration::from_secs(5);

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

/// Environment variables. Tests have their own.
type Variables<'a> = &'a (dyn Fn(&str) -> Option<String> + Sync);

/// Lists and reads the secrets of one cloud. Many threads share it.
trait Store: Sync {
    /// A connection for one thread.
    fn connect(&self) -> Result<Service, Failure>;
    /// Names of secrets.
    fn list(&self, service: &Service) -> Result<Vec<String>, Failure>;
    fn read(&self, service: &Service, name: &str) -> Result<Zeroizing<String>, Failure>;
}

impl CloudStore {
    pub(super) fn name(&self) -> &'static str {
        match self {
            Self::Aws(_) => "AWS Secrets Manager",
            Self::Google(_) => "Google Secret Manager",
            Self::Azure(_) => "Azure Key Vault",
        }
    }

    fn open<'a>(&'a self, variables: Variables<'a>) -> Box<dyn Store + 'a> {
        match self {
            Self::Aws(secrets) => Box::new(secrets.open(variables)),
            Self::Google(secrets) => Box::new(secrets.open(variables)),
            Self::Azure(secrets) => Box::new(secrets.open(variables)),
        }
    }
}

/// An opened store that secrets are read from.
struct Source<'a> {
    settings: &'a CloudStore,
    store: Box<dyn Store + 'a>,
    /// Why the store is unreachable or overloaded. Then its other secrets are not requested.
    unreachable: OnceLock<String>,
}

/// Reads all keys. Blocks.
///
/// # Errors
/// If a store is unreachable or overloaded, or does not list its secrets. A reload must not treat these keys as
/// removed. If a start is repeated, it finds them all.
pub(super) fn load(wanted: &[CloudSecrets]) -> io::Result<Vec<Result<ValidatorKey, KeyFailure>>> {
    let variable = |name: &str| std::env::var(name).ok().filter(|value| !value.is_empty());
    load_with(wanted, &variable)
}

fn load_with(
    wanted: &[CloudSecrets],
    variables: Variables<'_>,
) -> io::Result<Vec<Result<ValidatorKey, KeyFailure>>> {
    let (mut stores, mut secrets): (Vec<Source<'_>>, _) = (Vec::new(), Vec::new());
    for CloudSecrets { store: settings, name } in wanted {
        let known = stores.iter().position(|known| known.settings == settings);
        let index = known.unwrap_or_else(|| {
            stores.push(Source { settings, store: settings.open(variables), unreachable: OnceLock::new() });
            stores.len() - 1
        });
        match name {
            Some(name) => secrets.push((index, name.clone())),
            None => {
                let store = &stores[index].store;
                let names = store.connect().and_then(|service| store.list(&service));
                let names = names.map_err(|failure| io::Error::other(failure.reason))?;
                secrets.extend(names.into_iter().map(|name| (index, name)));
            }
        }
    }
    let progress =
        Progress { last_logged: Mutex::new(Instant::now()), done: AtomicUsize::new(0), of: secrets.len() };
    let texts = on_threads(AT_ONCE, &secrets, BTreeMap::new, |services, (index, name)| {
        let text = stores[*index].read(services.entry(*index), name);
        progress.log_progress();
        text.map_err(|reason| KeyFailure::new(Path::new(name), reason))
    });
    if let Some(reason) = stores.iter().find_map(|store| store.unreachable.get()) {
        return Err(io::Error::other(reason.clone()));
    }
    let texts: Vec<_> = secrets.iter().zip(texts).collect();
    let keys = on_all_processors(&texts, |((_, name), text)| match text {
        Ok(text) => keys_in(name, text),
        Err(failure) => vec![Err(failure.clone())],
    });
    Ok(keys.into_iter().flatten().collect())
}

/// The connection of one thread to one store. Vacant until the thread first reads from that store.
type Entry<'a> = std::collections::btree_map::Entry<'a, usize, Service>;

impl Source<'_> {
    fn read(&self, service: Entry<'_>, name: &str) -> Result<Zeroizing<String>, String> {
        if let Some(reason) = self.unreachable.get() {
            return Err(reason.clone());
        }
        let read = || {
            let service = match service {
                Entry::Occupied(known) => known.into_mut(),
                Entry::Vacant(free) => free.insert(self.store.connect()?),
            };
            self.store.read(service, name)
        };
        read().map_err(|Failure { reason, kind }| {
            if kind != Kind::Lasting {
                // Another thread may have set it already.
                let _known = self.unreachable.set(reason.clone());
            }
            reason
        })
    }
}

struct Progress {
    last_logged: Mutex<Instant>,
    done: AtomicUsize,
    of: usize,
}

impl Progress {
    fn log_progress(&self) {
        let done = self.done.fetch_add(1, Ordering::Relaxed) + 1;
        let mut last_logged = self.last_logged.lock();
        if last_logged.elapsed() >= PROGRESS_EVERY {
            *last_logged = Instant::now();
            tracing::info!("read {done} of {} secrets", self.of);
        }
    }
}

/// One key on each line, as Web3Signer reads them.
fn keys_in(name: &str, text: &str) -> Vec<Result<ValidatorKey, KeyFailure>> {
    let lines = text.lines().enumerate().filter(|(_, line)| !line.trim().is_empty());
    let key = |(index, line): (usize, &str)| {
        let key = secret_key(line.trim()).map(|secret| ValidatorKey::new(secret, None));
        let problem = || format!("line {} of this secret is not a validator key in hex digits", index + 1);
        key.ok_or_else(|| KeyFailure::new(Path::new(name), problem()))
    };
    let keys: Vec<_> = lines.map(key).collect();
    if keys.is_empty() { vec![Err(KeyFailure::new(Path::new(name), "this secret is empty"))] } else { keys }
}

/// Reads all pages of a list. `next` reads the page at a cursor, and returns its names and the next cursor.
fn pages(
    mut next: impl FnMut(Option<String>) -> Result<(Vec<String>, Option<String>), Failure>,
) -> Result<Vec<String>, Failure> {
    let mut names = Vec::new();
    let mut cursor = None;
    for _ in 0..PAGES_MAX {
        let (page, further) = next(cursor)?;
        names.extend(page);
        cursor = further.filter(|cursor| !cursor.is_empty());
        if cursor.is_none() {
            return Ok(names);
        }
    }
    Err(Failure::lasting("its list of secrets does not end"))
}

#[cfg(test)]
mod tests;
