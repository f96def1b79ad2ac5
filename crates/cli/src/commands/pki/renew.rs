//! `interlock pki renew` and `pki revoke`: change the certificates in a directory.
//!
//! After a renewal, the old certificate stays in the directory with its serial number in the name, so that it can still
//! be revoked. A revocation list only grows, and its number increases each time. Every file is replaced completely.
//! A new limit revokes each certificate of its owner that has another one.

use crate::base::error::{CliError, PkiError};
use crate::base::new_files::{NewFile, NewFileError, create_all, replace_all};
use crate::base::output::{self, OutputFormat};
use crate::commands::pki::args::{PkiRenewArgs, PkiRevokeArgs};
use crate::commands::pki::authority::{make_certificate, read_authority, read_file, write_pair};
use crate::commands::pki::show::{all_of, certificates_of, revoked_of};
use crate::commands::pki::{DAY_SECONDS, MadeView, file_stem, parse_identity, with_limit};
use interlock_core::KeyPattern;
use interlock_proto::{Identity, Role};
use interlock_tls::{CertificateFacts, RevokedSerial, facts_of, is_issued_by, revoked_in};
use rcgen::{CertificateRevocationListParams, KeyIdMethod, RevokedCertParams, SerialNumber};
use serde::Serialize;
use std::collections::BTreeSet;
use std::fs::File;
use std::path::{Path, PathBuf};
use time::{Duration, OffsetDateTime};

/// Each list must state when the next one is due. This date has no effect: a list stays in force until a newer one
/// replaces it.
const LIST_DAYS: i64 = 3650;
const LIST_BEGIN: &str = "-----BEGIN X509 CRL-----";
const LIST_END: &str = "-----END X509 CRL-----";

/// The result of a revocation. Programs rely on the JSON names.
#[derive(Debug, Serialize)]
pub(crate) struct RevokedView {
    revoked: Vec<String>,
    /// Serial numbers that were already on the list.
    already: Vec<String>,
    /// The file with the list.
    list: String,
    /// The log of the guard cluster has the list. Otherwise, copy that file.
    pub(super) in_force: bool,
}

impl RevokedView {
    pub(super) fn next_step(&self) -> String {
        match self.revoked.len() {
            0 if self.in_force => "already revoked: the guard cluster has the revocation".to_owned(),
            count if self.in_force => {
                format!("revoked {count} certificate(s): each process refuses them within seconds")
            }
            0 => format!("already revoked in {}: nothing changed", self.list),
            count => format!(
                "revoked {count} certificate(s), which can work until you copy {} to a guard node; with release 0.4.0, \
                 copy it to every node, signer and agent",
                self.list
            ),
        }
    }
}

pub(super) fn renew(args: &PkiRenewArgs, identity: &Identity) -> Result<MadeView, CliError> {
    let view = renew_one(args, identity)?;
    if let Some(kept) = &view.replaced {
        output::note(&format!(
            "created {} for {}; install it with its key in place of the old files; no restart is necessary",
            view.certificate,
            output::cell(view.owner.as_ref())
        ));
        let validity = if view.revoked.is_empty() { "; a renewal does not revoke it" } else { "" };
        output::note(&format!("the old certificate is now {kept}{validity}"));
    }
    Ok(view)
}

/// The result of `pki renew --all`.
pub(crate) struct Renewals {
    pub(crate) views: Vec<MadeView>,
    /// The file stems of the owners that are not revoked.
    pub(crate) valid: Vec<String>,
}

impl Renewals {
    /// How many certificates are new.
    pub(crate) fn count(&self) -> usize {
        self.views.iter().filter(|view| view.made).count()
    }

    pub(crate) fn show(&self, format: OutputFormat) -> Result<(), CliError> {
        let row = |view: &MadeView| {
            [view.certificate.clone(), view.key.clone(), output::cell(view.copy_to.as_ref())]
        };
        let rows = self.views.iter().filter(|view| view.made).map(row);
        output::show(format, &self.views, |_| output::table(["NEW CERTIFICATE", "KEY", "COPY BOTH TO"], rows))
    }
}

/// Renews every certificate in the directory, and shows where each one belongs.
pub(crate) fn renew_all(args: &PkiRenewArgs) -> Result<Renewals, CliError> {
    let mut views = Vec::new();
    // After a renewal, the old certificate has another file name. Only the current one counts.
    let mut owners = BTreeSet::new();
    let mut valid = Vec::new();
    for (path, facts) in all_in(&args.dir)? {
        let Ok(owner) = facts.owner else { continue };
        let stem = file_stem(&owner);
        if path.file_stem().is_none_or(|name| *name != *stem) || !owners.insert(stem) {
            continue;
        }
        // A revoked owner must not get a new certificate by accident.
        if is_revoked(&args.dir, &facts.serial)? {
            output::note(&format!("{} is revoked: not renewed", path.display()));
            continue;
        }
        views.push(MadeView { copy_to: Some(place_of(&owner)), ..renew_one(args, &owner)? });
        valid.push(file_stem(&owner));
    }
    Ok(Renewals { views, valid })
}

/// Where an installation by the guide has the files of this owner.
fn place_of(Identity { name, role, .. }: &Identity) -> String {
    match role {
        Role::Node => format!("/etc/interlock on guard node {name}"),
        Role::Signer => format!("/etc/interlock on signer {name}"),
        Role::Operator | Role::Viewer | Role::Backup => {
            format!("the directory of the operator.toml of {name}")
        }
    }
}

fn renew_one(args: &PkiRenewArgs, identity: &Identity) -> Result<MadeView, CliError> {
    let dir = &args.dir;
    let stem = file_stem(identity);
    let path = dir.join(format!("{stem}.pem"));
    let old_text = read_file(&path).map_err(|_| PkiError::NoSuchCertificate {
        directory: dir.clone(),
        what: format!("of {identity} ({stem}.pem)"),
    })?;
    let old = MadeView::read(&path)?;

    // A limit that cannot be read must not become a certificate for all keys.
    let mut old_owner = first_facts(&path)?.owner.map_err(|error| PkiError::unreadable(&path, error))?;
    let is_old_revoked = is_revoked(dir, &old.serial)?;
    if is_old_revoked {
        // Another copy of the CA may have given the owner a new limit.
        match valid_for_name(dir, identity)?.into_iter().find(|(other, _)| other.role == identity.role) {
            Some((valid, _)) => old_owner = valid,
            None => output::note(&format!("{identity} is revoked: the new certificate gives access again")),
        }
    }
    let owner = with_limit(Identity { keys: old_owner.keys.clone(), ..identity.clone() }, &args.keys)?;

    let left = (old.expires_at - OffsetDateTime::now_utc().unix_timestamp()).div_euclid(DAY_SECONDS);
    if let Some(within) = args.within_days
        && left > i64::from(within)
        && limit_of(&owner) == limit_of(&old_owner)
        && !is_old_revoked
    {
        output::note(&format!("{} is valid for {left} more days: nothing changed", path.display()));
        return Ok(MadeView { made: false, ..old });
    }
    let (certificate, key) = make_certificate(dir, &owner, args.valid_days)?;
    // First the revocation, so that no interruption leaves a new limit beside the old rights.
    let revoked = if args.keys.is_empty() { Vec::new() } else { revoke_other_limits(dir, &owner)? };

    let kept = dir.join(format!("{stem}.{}.pem", old.serial));
    let files = [
        NewFile { path: kept.clone(), mode: 0o644, text: &old_text },
        NewFile { path: dir.join(format!("{stem}.key")), mode: 0o600, text: &key },
        NewFile { path: path.clone(), mode: 0o644, text: &certificate },
    ];
    replace_all(dir, &files).map_err(PkiError::from)?;
    Ok(MadeView { replaced: Some(kept.display().to_string()), revoked, ..MadeView::read(&path)? })
}

/// The order of the patterns means nothing. `None`: all keys.
fn limit_of(owner: &Identity) -> Option<BTreeSet<&KeyPattern>> {
    Some(owner.keys.as_ref()?.iter().collect())
}

/// Revokes each valid certificate of this owner that has another limit. Returns their serial numbers.
pub(super) fn revoke_other_limits(directory: &Path, owner: &Identity) -> Result<Vec<String>, CliError> {
    let is_replaced = |other: &Identity| other.role == owner.role && limit_of(other) != limit_of(owner);
    let valid = valid_for_name(directory, owner)?.into_iter();
    let serials: BTreeSet<String> =
        valid.filter(|(other, _)| is_replaced(other)).map(|(_, serial)| serial).collect();
    if serials.is_empty() {
        return Ok(Vec::new());
    }

    let view = revoke_serials(directory, &serials)?;
    output::note(&format!("the limit of {owner} has changed: {}", view.next_step()));
    Ok(view.revoked)
}

/// The unrevoked certificates with this owner's name, in any role, and their serial numbers.
pub(super) fn valid_for_name(
    directory: &Path,
    owner: &Identity,
) -> Result<Vec<(Identity, String)>, PkiError> {
    let revoked = revoked_of(&directory.join("ca.pem"))?;
    let own_start = format!("{}.", file_stem(owner));

    let mut valid = Vec::new();
    for path in pem_files(directory)? {
        let is_own = path.file_name().is_some_and(|name| name.to_string_lossy().starts_with(&own_start));
        let certificates = match all_of(&path) {
            Ok(certificates) => certificates,
            Err(error) if is_own => return Err(error),
            // The damaged file of another owner must not stop a certificate for a new host.
            Err(_) => continue,
        };
        for (_, facts) in certificates {
            if let Ok(other) = facts.owner
                && other.name == owner.name
                && !revoked.contains(&facts.serial)
            {
                valid.push((other, facts.serial));
            }
        }
    }
    Ok(valid)
}

/// Whether the CA in this directory has revoked a certificate.
fn is_revoked(directory: &Path, serial: &str) -> Result<bool, CliError> {
    Ok(revoked_of(&directory.join("ca.pem"))?.contains(serial))
}

/// Issues a certificate into the directory of its owner. The CA keeps no key: fewer copies are harder to steal.
/// It records the certificate first, so that each one can be revoked.
pub(crate) fn issue_to(dir: &Path, owner: &Identity, days: u32, home: &Path) -> Result<(), PkiError> {
    let (certificate, key) = make_certificate(dir, owner, days)?;
    let stem = file_stem(owner);
    let path = dir.join(format!("{stem}.pem"));
    if path.exists() {
        let kept = dir.join(format!("{stem}.{}.pem", first_facts(&path)?.serial));
        std::fs::rename(&path, &kept).map_err(|source| NewFileError::Write { path: kept, source })?;
        // Only a renewal leaves a key here. It belongs to the old certificate.
        let _if_any = std::fs::remove_file(path.with_extension("key"));
    }
    create_all(dir, &[NewFile { path, mode: 0o644, text: &certificate }])?;
    write_pair(home, &stem, &certificate, &key).map(drop)
}

/// The owner of each certificate of this CA, and its serial number unless it is revoked.
pub(crate) fn issued(directory: &Path) -> Result<Vec<(Identity, Option<String>)>, CliError> {
    let revoked = revoked_of(&directory.join("ca.pem"))?;
    let all = all_in(directory)?.into_iter().filter_map(|(_, facts)| Some((facts.owner.ok()?, facts.serial)));
    Ok(all.map(|(owner, serial)| (owner, (!revoked.contains(&serial)).then_some(serial))).collect())
}

pub(crate) fn revoke_serials(directory: &Path, serials: &BTreeSet<String>) -> Result<RevokedView, CliError> {
    // Two commands at once would each replace the list with one that lacks the entries of the other.
    let _lock = lock(directory)?;
    let path = directory.join("ca.pem");
    let bundle = read_file(&path)?;
    let count = certificates_of(&path)?.len();
    if count != 1 {
        return Err(PkiError::ManyAuthorities { path, count }.into());
    }
    let (mut revoked, number) =
        revoked_in(bundle.as_bytes()).map_err(|error| PkiError::unreadable(&path, error))?;
    let known: BTreeSet<String> = revoked.iter().map(|entry| entry.serial.clone()).collect();
    let now = OffsetDateTime::now_utc();
    let view = RevokedView {
        revoked: serials.difference(&known).cloned().collect(),
        already: serials.intersection(&known).cloned().collect(),
        list: path.display().to_string(),
        in_force: false,
    };
    if view.revoked.is_empty() {
        return Ok(view);
    }
    let at_unix_seconds = now.unix_timestamp();
    revoked.extend(view.revoked.iter().cloned().map(|serial| RevokedSerial { serial, at_unix_seconds }));
    let text = without_lists(&bundle) + &sign_list(directory, &revoked, number + 1, now)?;
    replace_all(directory, &[NewFile { path, mode: 0o644, text: &text }]).map_err(PkiError::from)?;
    Ok(view)
}

/// Waits for other commands in this directory. The lock ends with the result.
fn lock(directory: &Path) -> Result<File, PkiError> {
    let locked = File::open(directory).and_then(|file| file.lock().map(|()| file));
    locked.map_err(|source| PkiError::Read { path: directory.to_owned(), source })
}

pub(super) fn serials_to_revoke(args: &PkiRevokeArgs) -> Result<BTreeSet<String>, PkiError> {
    if let Some(path) = &args.cert {
        let found = first_facts(path)?;
        if found.is_authority {
            return Err(PkiError::IsAuthority { path: path.clone() });
        }
        check_issuer(&args.dir, path)?;
        return Ok(BTreeSet::from([found.serial]));
    }
    if let Some(serial) = &args.serial {
        let serial = serial.to_ascii_lowercase();
        return match hex::decode(&serial) {
            Ok(bytes) if (1..=20).contains(&bytes.len()) => Ok(BTreeSet::from([serial])),
            _ => Err(PkiError::Serial(serial)),
        };
    }
    let (role, name) = (args.role.as_deref().unwrap_or_default(), args.name.as_deref().unwrap_or_default());
    let identity = parse_identity(role, name)?;
    let all = all_in(&args.dir)?.into_iter().map(|(_, facts)| facts);
    let is_theirs = |owner: &Identity| owner.role == identity.role && owner.name == identity.name;
    let theirs = all.filter(|facts| facts.owner.as_ref().is_ok_and(is_theirs));
    let serials: BTreeSet<String> = theirs.map(|facts| facts.serial).collect();
    if serials.is_empty() {
        let what = format!("of {identity}");
        return Err(PkiError::NoSuchCertificate { directory: args.dir.clone(), what });
    }
    Ok(serials)
}

/// Checks that the CA in this directory issued the certificate. The list of another CA has no effect on it.
fn check_issuer(directory: &Path, certificate: &Path) -> Result<(), PkiError> {
    let issued = is_issued_by(&first_in(certificate)?, &first_in(&directory.join("ca.pem"))?);
    if issued.is_ok_and(|issued| issued) {
        return Ok(());
    }
    let what = format!("that {} could revoke: another CA issued it", certificate.display());
    Err(PkiError::NoSuchCertificate { directory: directory.to_owned(), what })
}

/// The first certificate in a file.
fn first_in(path: &Path) -> Result<Vec<u8>, PkiError> {
    let first = certificates_of(path)?.into_iter().next();
    first.ok_or_else(|| PkiError::unreadable(path, "it contains no certificate"))
}

pub(super) fn first_facts(path: &Path) -> Result<CertificateFacts, PkiError> {
    facts_of(&first_in(path)?).map_err(|error| PkiError::unreadable(path, error))
}

/// Every certificate in the `*.pem` files of a directory, ordered by file name.
pub(crate) fn all_in(directory: &Path) -> Result<Vec<(PathBuf, CertificateFacts)>, PkiError> {
    let mut all = Vec::new();
    for path in pem_files(directory)? {
        all.extend(all_of(&path)?);
    }
    Ok(all)
}

/// Like [`all_in`], for a task that the damaged file of another owner must not stop.
pub(super) fn readable_in(directory: &Path) -> Result<impl Iterator<Item = CertificateFacts>, PkiError> {
    let files = pem_files(directory)?.into_iter();
    Ok(files.filter_map(|path| all_of(&path).ok()).flatten().map(|(_, facts)| facts))
}

fn pem_files(directory: &Path) -> Result<Vec<PathBuf>, PkiError> {
    let failed = |source| PkiError::Read { path: directory.to_owned(), source };
    let entries = std::fs::read_dir(directory).and_then(|all| all.map(|entry| Ok(entry?.path())).collect());
    let mut paths: Vec<PathBuf> = entries.map_err(failed)?;
    paths.retain(|path| path.extension().is_some_and(|extension| extension == "pem"));
    paths.sort();
    Ok(paths)
}

fn sign_list(
    directory: &Path,
    revoked: &[RevokedSerial],
    number: u64,
    now: OffsetDateTime,
) -> Result<String, PkiError> {
    let entry = |revoked: &RevokedSerial| RevokedCertParams {
        serial_number: SerialNumber::from_slice(&hex::decode(&revoked.serial).unwrap_or_default()),
        revocation_time: OffsetDateTime::from_unix_timestamp(revoked.at_unix_seconds).unwrap_or(now),
        reason_code: None,
        invalidity_date: None,
    };
    let list = CertificateRevocationListParams {
        this_update: now,
        next_update: now + Duration::days(LIST_DAYS),
        crl_number: SerialNumber::from(number),
        issuing_distribution_point: None,
        revoked_certs: revoked.iter().map(entry).collect(),
        key_identifier_method: KeyIdMethod::Sha256,
    };
    Ok(list.signed_by(&read_authority(directory)?)?.pem()?)
}

fn without_lists(text: &str) -> String {
    let (mut kept, mut inside) = (String::new(), false);
    for line in text.lines() {
        inside |= line.trim() == LIST_BEGIN;
        if !inside {
            kept.push_str(line);
            kept.push('\n');
        }
        inside &= line.trim() != LIST_END;
    }
    kept
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_lists_are_taken_out() {
        let certificate = "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n";
        let list = format!("{LIST_BEGIN}\nBBBB\n{LIST_END}\n");
        let text = format!("# ours\n{certificate}{list}{certificate}{list}");
        assert_eq!(without_lists(&text), format!("# ours\n{certificate}{certificate}"));
    }
}
