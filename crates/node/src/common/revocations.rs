//! Keeps revocations beyond the life of a CA file: in the data directory, in backups, and through a restore.
//!
//! Invariant: a restore makes no certificate valid that its backup or its surviving node knows as revoked.

use interlock_core::State;
use interlock_disk::{DiskError, RealDisk};
use interlock_proto::v1;
use interlock_store::{RevocationFile, RevocationFileError, RevocationList, Revocations, Roster};
use interlock_tls::{AuthorityList, LOOK_EVERY, TlsError, TlsFiles, TlsMaterial};
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// Most serial numbers in an error.
const SERIALS_SHOWN_MAX: usize = 10;

/// Why a restore may go on.
#[derive(Debug, Clone, Copy, PartialEq, Eq, derive_more::Display)]
#[must_use = "the operator must learn if nothing was checked"]
pub enum RevocationCheck {
    /// The new node refuses all certificates that the old cluster knew as revoked.
    #[display("revoked certificates in the old cluster: {revoked}; none becomes valid again")]
    Passed { revoked: usize },
    /// An older release wrote the backup or the data directory, without its revocations.
    #[display(
        "could not check revocations: an older release wrote this data without them. Make sure that each new guard node has the newest \
            ca.pem of your CA"
    )]
    Unknown,
}

#[derive(Debug, thiserror::Error)]
pub enum RevocationError {
    #[error(
        "{} would make {} revoked certificate(s) valid again: serial {}. Replace it with the newest ca.pem of your CA",
        path.display(), serials.len(), shown(serials)
    )]
    Revived { path: PathBuf, serials: Vec<String> },
    #[error(transparent)]
    Tls(#[from] TlsError),
    #[error("cannot store the revocations: {source}. Remove {}, and restore again", data_dir.display())]
    NotStored { data_dir: PathBuf, source: RevocationFileError },
}

fn shown(serials: &[String]) -> String {
    let more = if serials.len() > SERIALS_SHOWN_MAX { ", and more" } else { "" };
    serials[..serials.len().min(SERIALS_SHOWN_MAX)].join(", ") + more
}

/// Checks the CA file of a new node, with the lists that it gets from the old state. Changes nothing.
pub fn check_revocations(
    old: &Roster,
    state: &State,
    tls: &TlsFiles,
) -> Result<RevocationCheck, RevocationError> {
    let Some(known) = &old.revocations else { return Ok(RevocationCheck::Unknown) };
    let revoked = known.certificates().count();
    if revoked > 0 {
        let logged: Vec<Vec<u8>> = state.book().fleet().lists.values().map(|list| list.to_vec()).collect();
        let file = of_lists(&tls.trust(&logged)?.by_authority());
        let serials: Vec<String> = known.revived_by(&file).map(|(_, serial)| serial.clone()).collect();
        if !serials.is_empty() {
            return Err(RevocationError::Revived { path: tls.ca.clone(), serials });
        }
    }
    Ok(RevocationCheck::Passed { revoked })
}

/// Writes the revocations of the old cluster into the data directory that a restore has created. A second restore needs
/// them, also those of a CA that the new cluster does not trust.
pub fn inherit_revocations(old: &Roster, data_dir: &Path) -> Result<(), RevocationError> {
    let Some(known) = &old.revocations else { return Ok(()) };
    let stored = RevocationFile::open(Arc::new(RealDisk), data_dir).and_then(|file| Ok(file.record(known)?));
    stored.map_err(|source| RevocationError::NotStored { data_dir: data_dir.to_owned(), source })
}

fn of_lists(lists: &[AuthorityList]) -> Revocations {
    let entry = |list: &AuthorityList| {
        (list.authority.clone(), RevocationList { number: list.number, serials: list.serials.clone() })
    };
    Revocations(lists.iter().map(entry).collect())
}

fn loaded(tls: &TlsMaterial) -> Revocations {
    of_lists(&tls.revocation_lists().borrow())
}

/// All revocations that this node knows, even if its disk does not have the newest yet.
pub(crate) fn known(file: &RevocationFile, tls: &TlsMaterial) -> Revocations {
    file.stored().unwrap_or_default().after_loading(&loaded(tls))
}

/// The lists in force, for the status of this node.
pub(crate) fn to_wire(file: &RevocationFile, tls: &TlsMaterial) -> Vec<v1::RevocationList> {
    let (known, loaded) = (known(file, tls), loaded(tls));
    let list = |(authority, list): (&String, &RevocationList)| {
        let missing = known.revived_by(&loaded).filter(|(of, _)| *of == authority);
        v1::RevocationList {
            authority: authority.clone(),
            serials: list.serials.iter().cloned().collect(),
            missing_serials: missing.map(|(_, serial)| serial.clone()).collect(),
        }
    };
    loaded.0.iter().map(list).collect()
}

/// Writes the lists in force into the data directory.
pub(crate) fn record(file: &RevocationFile, tls: &TlsMaterial) -> Result<(), DiskError> {
    file.record(&loaded(tls))
}

/// Writes the lists after each reload of the certificates.
pub(crate) async fn keep_recorded(file: Arc<RevocationFile>, tls: TlsMaterial) -> String {
    let mut lists = tls.revocation_lists();
    // The first check finds a reload between the start and this line.
    lists.mark_changed();
    while lists.changed().await.is_ok() {
        let (file, tls) = (Arc::clone(&file), tls.clone());
        if let Ok(Err(error)) = interlock_host::blocking(move || record(&file, &tls)).await {
            // A retry is safe: it writes a whole new file, and no approval depends on it.
            tracing::error!(%error, "cannot store the revocations in the data directory");
            tokio::time::sleep(LOOK_EVERY).await;
            lists.mark_changed();
        }
    }
    "recording of revocations stopped".to_owned()
}
