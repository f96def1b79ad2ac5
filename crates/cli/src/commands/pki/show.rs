//! `interlock pki show`: shows the contents of certificates, and which are revoked.

use crate::base::error::{CliError, PkiError};
use crate::base::output::{self, OutputFormat, table};
use crate::commands::pki::DAY_SECONDS;
use crate::commands::pki::authority::read_file;
use crate::commands::pki::renew::all_in;
use interlock_proto::Identity;
use interlock_tls::{
    CertificateFacts, Expiry, Of, Urgency, certificates_in, facts_of, revoked_in, unix_seconds,
};
use serde::Serialize;
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

#[derive(Debug, Serialize)]
struct CertificateView {
    file: String,
    /// `<name>.<role>.interlock`; absent for a CA, and for a certificate without such a name.
    owner: Option<String>,
    /// The patterns of a limited certificate; null: no limit.
    keys: Option<Vec<String>>,
    subject: String,
    state: &'static str,
    expires_at: i64,
    days_left: i64,
    serial: String,
    fingerprint: String,
}

pub(crate) fn show(dir: Option<&Path>, cert: Option<&Path>, format: OutputFormat) -> Result<(), CliError> {
    let (found, revoked) = match (dir, cert) {
        (Some(directory), _) => (all_in(directory)?, revoked_of(&directory.join("ca.pem"))?),
        (None, Some(path)) => (all_of(path)?, revoked_of(path)?),
        (None, None) => (Vec::new(), BTreeSet::new()),
    };
    let now = unix_seconds(SystemTime::now());
    let views: Vec<_> = found.into_iter().map(|(path, facts)| view(&path, facts, &revoked, now)).collect();
    let rows = views.iter().map(
        |CertificateView { file, owner, keys, subject, state, days_left, serial, .. }| {
            let owner = owner.as_ref().unwrap_or(subject);
            let keys = output::cell(keys.as_ref().map(|keys| keys.join(",")));
            [file.as_str(), owner, state, &days_left.to_string(), serial, &keys].map(str::to_owned)
        },
    );
    output::show(format, &views, |_| {
        table(["FILE", "OWNER", "STATE", "DAYS LEFT", "SERIAL", "ONLY KEYS"], rows)
    })
}

pub(super) fn certificates_of(path: &Path) -> Result<Vec<Vec<u8>>, PkiError> {
    certificates_in(read_file(path)?.as_bytes()).map_err(|error| PkiError::unreadable(path, error))
}

pub(super) fn all_of(path: &Path) -> Result<Vec<(PathBuf, CertificateFacts)>, PkiError> {
    let facts = |der: Vec<u8>| facts_of(&der).map_err(|error| PkiError::unreadable(path, error));
    certificates_of(path)?.into_iter().map(|der| Ok((path.to_owned(), facts(der)?))).collect()
}

/// The serial numbers on the revocation lists in a file.
pub(super) fn revoked_of(path: &Path) -> Result<BTreeSet<String>, PkiError> {
    let (revoked, _) =
        revoked_in(read_file(path)?.as_bytes()).map_err(|error| PkiError::unreadable(path, error))?;
    Ok(revoked.into_iter().map(|entry| entry.serial).collect())
}

fn view(path: &Path, facts: CertificateFacts, revoked: &BTreeSet<String>, now: i64) -> CertificateView {
    let expiry = Expiry { of: Of::Own, at_unix_seconds: facts.until_unix_seconds };
    let state = match expiry.urgency(now) {
        _ if revoked.contains(&facts.serial) => "revoked",
        Some(Urgency::Over) => "expired",
        Some(Urgency::Soon | Urgency::Now) => "expires soon",
        None if facts.is_authority => "authority",
        None => "good",
    };
    CertificateView {
        file: path.file_name().unwrap_or(path.as_os_str()).to_string_lossy().into_owned(),
        keys: facts.owner.as_ref().ok().and_then(Identity::patterns),
        owner: facts.owner.ok().map(|owner| owner.dns_name()),
        subject: facts.subject,
        state,
        expires_at: facts.until_unix_seconds,
        days_left: (facts.until_unix_seconds - now).div_euclid(DAY_SECONDS),
        serial: facts.serial,
        fingerprint: facts.fingerprint,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_state_of_a_certificate_names_its_worst_problem() {
        let scratch = tempfile::tempdir().unwrap();
        let authority = crate::commands::pki::create_authority(scratch.path(), 100).unwrap();
        let identity = crate::commands::pki::parse_identity("signer", "alpha").unwrap();
        let leaf = crate::commands::pki::issue_certificate(scratch.path(), &identity, 100).unwrap();
        for (path, well) in [(authority, "authority"), (leaf, "good")] {
            let shown = |left_seconds: i64, is_revoked: bool| {
                let (_, facts) = all_of(&path).unwrap().remove(0);
                let revoked =
                    BTreeSet::from([if is_revoked { facts.serial.clone() } else { "01".to_owned() }]);
                let now = facts.until_unix_seconds - left_seconds;
                let view = view(&path, facts, &revoked, now);
                (view.state, view.days_left)
            };
            assert_eq!(shown(31 * DAY_SECONDS, false), (well, 31));
            assert_eq!(shown(29 * DAY_SECONDS, false), ("expires soon", 29));
            assert_eq!(shown(1, false), ("expires soon", 0));
            assert_eq!(shown(-1, false), ("expired", -1));
            assert_eq!(shown(1, true), ("revoked", 0));
        }
    }
}
