//! Decides which certificate and which `ca.pem` a signer gets. A team has no key of the CA, so it gets the
//! certificates of its hosts as files.

use super::error::TaskError;
use super::machine::Machine;
use crate::base::error::{CliError, PkiError};
use crate::commands::pki::{self};
use interlock_client::TlsFiles;
use interlock_proto::{Identity, Role};
use interlock_tls::{certificates_in, facts_of, revoked_in};
use std::path::Path;

pub(super) const CA: &str = "ca.pem";
/// As for `pki issue`.
const VALID_DAYS: u32 = 365;

pub(super) enum Certificate {
    Installed,
    /// It waits in the working directory, with its key.
    Given,
    ToIssue,
}

impl Certificate {
    /// `ca` is the file that the operator trusts.
    pub(super) fn find(machine: &Machine, ca: &Path, authority: &Path) -> Result<Self, CliError> {
        let signer = machine.signer.clone();
        let owner = owner_of(machine)?;
        let name = format!("signer-{signer}.pem");
        let installed = machine.facts.files.get(&name);

        let files = TlsFiles { ca: ca.to_owned(), cert: name.clone().into(), key: key_path(machine).into() };
        if files.key.exists() {
            if let Some(installed) = installed
                && issued_at(&pki::read_file(&files.cert)?) < issued_at(installed)
            {
                crate::base::output::note(&format!("{name} is not used: {} has a newer one", machine.host));
                return Ok(Self::Installed);
            }
            let loaded = files.load().map_err(|error| TaskError::file(&name, error))?;
            if *loaded.identity() != owner {
                return Err(TaskError::file(&name, format!("it belongs to {}", loaded.identity())).into());
            }
            return Ok(Self::Given);
        }

        if installed.is_some() {
            return Ok(Self::Installed);
        }
        if !authority.join("ca.key").exists() {
            return Err(TaskError::NoCertificate { signer }.into());
        }
        crate::fleet::setup::replace::check_authority(authority, &files)?;
        // One name never belongs to two machines.
        if pki::issued(authority)?.iter().any(|(other, valid)| *other == owner && valid.is_some()) {
            return Err(TaskError::CertificateInUse { signer }.into());
        }
        Ok(Self::ToIssue)
    }
}

/// Issues the certificate into the working directory.
pub(super) fn issue(machine: &Machine, authority: &Path) -> Result<(), PkiError> {
    // That of a replaced machine may still be there.
    let _if_any = std::fs::remove_file(format!("signer-{}.pem", machine.signer));
    pki::issue_to(authority, &owner_of(machine)?, VALID_DAYS, Path::new("."))
}

pub(super) fn key_path(machine: &Machine) -> String {
    format!("signer-{}.key", machine.signer)
}

fn owner_of(machine: &Machine) -> Result<Identity, PkiError> {
    Ok(Identity::new(&machine.signer, Role::Signer)?)
}

fn issued_at(pem: &str) -> Option<i64> {
    Some(facts_of(certificates_in(pem.as_bytes()).ok()?.first()?).ok()?.from_unix_seconds)
}

/// A machine never loses a revocation, and keeps its CAs.
pub(super) fn replaces_ca(ours: &str, installed: Option<&String>) -> bool {
    let Some(installed) = installed else { return true };
    let authorities = |pem: &str| certificates_in(pem.as_bytes()).ok();
    let (Ok((new, _)), Ok((old, _))) = (revoked_in(ours.as_bytes()), revoked_in(installed.as_bytes())) else {
        return false;
    };
    let keeps_all = old.iter().all(|revoked| new.iter().any(|it| it.serial == revoked.serial));
    authorities(ours) == authorities(installed) && keeps_all && new.len() > old.len()
}
