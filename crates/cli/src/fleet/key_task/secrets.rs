//! The directory `KEY.secrets` on the operator's machine, and which of its files each signer gets.

use super::copies::{Copies, Original};
use super::error::{NodeProblem, TaskError};
use super::machine::{Machine, threshold_of};
use super::node::Node;
use super::shell::Word;
use super::signers::Delivery;
use super::{Task, files_of};
use crate::base::error::{CliError, PkiError};
use crate::base::git_ignore;
use crate::base::new_files::{NewFile, create_all, create_directory, sync_directory};
use interlock_core::PublicKey;
use interlock_disk::directory_of;
use interlock_signer::{check_share_files, public_half, split_key_file};
use sha2::{Digest as _, Sha256};
use std::ffi::OsStr;
use std::path::{Path, PathBuf};
use tempfile::TempDir;

const SHARES: &str = "shares";

pub(super) struct Secrets {
    pub(super) directory: PathBuf,
    /// The whole key. It may be absent.
    pub(super) key_file: PathBuf,
    pub(super) threshold: Option<u16>,
}

/// `None`: it is no plain key of a CometBFT validator.
pub(super) fn public_key_in(file: &Path) -> Option<PublicKey> {
    public_half(file).ok().map(|key| key.to_core())
}

/// As `sha256sum` prints it.
pub(super) fn digest_of(bytes: &[u8]) -> String {
    hex::encode(Sha256::digest(bytes))
}

/// `None`: the host has no such file, or an empty one.
pub(super) async fn original(task: &Task, host: &str, path: &str) -> Result<Option<Original>, TaskError> {
    let printed = task.shell.call("digest", host, &[path]).await?;
    let digest = printed.split_whitespace().next().filter(|digest| *digest != digest_of(b""));
    Ok(digest.map(|digest| Original {
        host: host.to_owned(),
        path: path.to_owned(),
        digest: digest.to_owned(),
    }))
}

/// Copies a secret of a host. The file is empty if the host has none.
async fn fetch(task: &Task, host: &str, from: &str, to: &Path) -> Result<(), TaskError> {
    let to = to.to_string_lossy();
    task.shell.call_with("fetch", host, &[Word::Remote(from), Word::Quoted(&to)], "").await.map(drop)
}

/// Makes the place for a secret that [`create_all`] does not write.
fn prepare(path: &Path) -> Result<(), TaskError> {
    let prepared = create_directory(directory_of(path)).and_then(|()| git_ignore::add_secret(path));
    prepared.map_err(|error| TaskError::file(path, error))
}

fn file_name(path: &str) -> &OsStr {
    Path::new(path).file_name().unwrap_or_default()
}

fn rename(from: &Path, to: &Path) -> Result<(), TaskError> {
    let renamed = std::fs::rename(from, to).and_then(|()| sync_directory(directory_of(to)));
    renamed.map_err(|error| TaskError::file(to, error))
}

impl Secrets {
    pub(super) fn new(task: &Task, machines: &[Machine], given: Option<&Path>) -> Self {
        let directory = PathBuf::from(format!("./{}.secrets", task.name));
        let threshold = machines.iter().find_map(|machine| threshold_of(&machine.section));
        let key_file = match (given, machines.iter().rev().find_map(Machine::secret)) {
            (Some(given), _) => given.to_owned(),
            (None, Some(path)) if threshold.is_none() => directory.join(file_name(&path)),
            (None, _) => directory.join("priv_validator_key.json"),
        };
        Self { directory, key_file, threshold }
    }

    /// Copies the key of a node, and returns its public key. `None`: an earlier run has taken the key from the node.
    pub(super) async fn fetch(
        &self,
        task: &Task,
        node: &Node,
        expected: Option<&PublicKey>,
    ) -> Result<Option<PublicKey>, TaskError> {
        let failed = |error| TaskError::file(&self.directory, error);
        prepare(&self.directory)?;
        prepare(&self.key_file)?;
        let draft = tempfile::NamedTempFile::new_in(&self.directory).map_err(failed)?;
        let from = node.settings.key_file.to_string_lossy();
        fetch(task, &node.place.host, &from, draft.path()).await?;

        // An unreadable file could still be the key, so only an empty one counts as gone.
        let found = match public_half(draft.path()) {
            Ok(key) => Some(key.to_core()).filter(|found| expected.is_none_or(|expected| expected == found)),
            Err(_) if draft.as_file().metadata().map_err(failed)?.len() == 0 => None,
            Err(error) => {
                let host = node.place.host.clone();
                return Err(TaskError::RemoteFile {
                    host,
                    path: from.into_owned(),
                    problem: error.to_string(),
                });
            }
        };

        // Signers may have the first copy already, so it stays.
        if !self.key_file.exists() {
            if found.is_none() {
                return Err(node.wrong(NodeProblem::OtherKey));
            }
            rename(draft.path(), &self.key_file)?;
        }
        if let Some(key) = expected.or(found.as_ref())
            && public_key_in(&self.key_file).as_ref() != Some(key)
        {
            return Err(TaskError::file(&self.key_file, "it is of another key: move its directory away"));
        }
        Ok(found)
    }

    /// Splits the key once: the shares of two splits do not fit together.
    pub(super) fn split(&self, machines: &[Machine]) -> Result<(), CliError> {
        let Some(threshold) = self.threshold else { return Ok(()) };
        let shares = self.directory.join(SHARES);
        let files_in =
            |directory: &Path| machines.iter().map(|it| share_path(directory, it)).collect::<Vec<_>>();

        if !shares.exists() {
            let draft = self.draft()?;
            let made = split_key_file(&self.key_file, threshold, machines.len()).map_err(CliError::Shares)?;
            for (path, text) in files_in(draft.path()).into_iter().zip(&made.texts) {
                let directory = directory_of(&path).to_owned();
                create_directory(&directory).map_err(|error| TaskError::file(&directory, error))?;
                create_all(&directory, &[NewFile { path, mode: 0o600, text }]).map_err(PkiError::from)?;
            }
            rename(draft.path(), &shares)?;
        }
        check_share_files(&files_in(&shares), threshold).map(drop).map_err(CliError::Shares)
    }

    /// Copies the share of each machine, and returns their directory. `originals` are in the order of the machines.
    pub(super) async fn fetch_shares(
        &self,
        task: &Task,
        machines: &[Machine],
        originals: &[Original],
    ) -> Result<PathBuf, TaskError> {
        let shares = self.directory.join(SHARES);
        let has_all = |place: &Path| Copies::read(place, originals).cover(originals, self.threshold).is_ok();
        if has_all(&shares) {
            return Ok(shares);
        }

        let draft = self.draft()?;
        for (machine, Original { host, path, .. }) in machines.iter().zip(originals) {
            let file = share_path(draft.path(), machine);
            prepare(&file)?;
            fetch(task, host, path, &file).await?;
            sync_directory(directory_of(&file)).map_err(|error| TaskError::file(&file, error))?;
        }
        if !has_all(draft.path()) {
            return Err(TaskError::SharesDoNotFit);
        }
        self.outdate_shares()?;
        rename(draft.path(), &shares)?;
        Ok(shares)
    }

    /// A directory for shares that are not complete yet.
    fn draft(&self) -> Result<TempDir, TaskError> {
        prepare(&self.directory)?;
        let made = create_directory(&self.directory).and_then(|()| TempDir::new_in(&self.directory));
        made.map_err(|error| TaskError::file(&self.directory, error))
    }

    /// No later run may give one of the old shares to a signer.
    pub(super) fn outdate_shares(&self) -> Result<(), TaskError> {
        let shares = self.directory.join(SHARES);
        if !shares.exists() {
            return Ok(());
        }
        rename(
            &shares,
            &shares.with_extension(format!("old-{}", time::OffsetDateTime::now_utc().unix_timestamp())),
        )
    }

    /// Decides whether a machine gets the operator's copy of its secret. It must have all other files of the key.
    pub(super) async fn assign(
        &self,
        task: &Task,
        delivery: &mut Delivery<'_>,
        source: Source,
    ) -> Result<(), TaskError> {
        let machine = delivery.machine;
        let host = machine.host.clone();
        if let Some(path) = machine.secret()
            && source != Source::Signers
        {
            let file = match self.threshold {
                Some(_) => share_path(&self.directory.join(SHARES), machine),
                None => self.key_file.clone(),
            };
            let found = task.shell.call("digest", &host, &[&path]).await?;
            if !found.is_empty() && source == Source::CopyIfMissing {
                return Ok(());
            }

            let missing = |error| {
                TaskError::file(
                    &file,
                    format!("{error}: put your copy there; for a lost share, use --update --new-shares"),
                )
            };
            let ours = digest_of(&crate::base::input_file::read_bytes(&file).map_err(missing)?);
            if !found.is_empty() && !found.starts_with(&ours) {
                return Err(TaskError::OtherSecret { host, path });
            }
            delivery.secret = Some((file, path));
            return Ok(());
        }

        for path in files_of(&machine.section) {
            if !task.shell.call("unreadable", &host, &[&path]).await?.is_empty() {
                return Err(TaskError::NoSecret { host, path });
            }
        }
        Ok(())
    }
}

/// Who has the key or its shares.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Source {
    Signers,
    /// The operator. A signer with another secret is an error.
    Copy,
    /// The signers, except new ones.
    CopyIfMissing,
}

/// With its name on the signer, a copy cannot be mistaken for the share of another key.
fn share_path(shares: &Path, machine: &Machine) -> PathBuf {
    shares.join(&machine.signer).join(file_name(machine.secret().as_deref().unwrap_or("share.json")))
}
