//! A simple CA: two files for the CA itself, and two for each owner of a certificate.
//!
//! It never overwrites a file, and never leaves a file half written. Only the owner of a key file can read it.

use super::{PkiError, random};
use crate::base::new_files::{NewFile, create_all, create_directory, replace_all};
use interlock_document::read_text;
use interlock_proto::Identity;
use interlock_tls::{Csr, Trust, certificates_in, facts_of, is_issued_by};
use rcgen::{
    BasicConstraints, Certificate, CertificateParams, DistinguishedName, DnType, ExtendedKeyUsagePurpose,
    GeneralSubtree, IsCa, Issuer, KeyPair, KeyUsagePurpose, NameConstraints, PublicKeyData, SanType,
    SubjectPublicKeyInfo,
};
use std::path::{Path, PathBuf};
use time::{Duration, OffsetDateTime};

/// `ca.pem` grows with each revocation.
const PEM_BYTES_MAX: u64 = 16 * 1024 * 1024;
/// A random number follows this name. A revocation list names its CA only by the subject. During the change to a new
/// CA, both are trusted, so their subjects must differ.
const AUTHORITY_NAME: &str = "Interlock certificate authority";
/// The CA can issue certificates only for this domain.
const DOMAIN: &str = "interlock";
/// A new certificate is valid from this long ago, because the clocks of the machines may differ.
const CLOCK_TOLERANCE: Duration = Duration::hours(1);
/// The default of rcgen is P-384. Its handshakes take much longer, and a failover can wait for one.
static KEY_TYPE: &rcgen::SignatureAlgorithm = &rcgen::PKCS_ECDSA_P256_SHA256;

/// Creates a CA in `directory`. Returns the path of its certificate.
pub(crate) fn create_authority(directory: &Path, valid_days: u32) -> Result<PathBuf, PkiError> {
    create_directory(directory)
        .map_err(|source| PkiError::Directory { path: directory.to_owned(), source })?;
    let mut parameters = CertificateParams::new(Vec::new())?;
    let name = format!("{AUTHORITY_NAME} {}", hex::encode(random::<8>()?));
    set_subject_and_time(&mut parameters, &name, valid_days);
    parameters.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    parameters.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    parameters.name_constraints = Some(NameConstraints {
        permitted_subtrees: vec![GeneralSubtree::DnsName(DOMAIN.to_owned())],
        excluded_subtrees: Vec::new(),
    });
    let key = KeyPair::generate_for(KEY_TYPE)?;
    let certificate = parameters.self_signed(&key)?;
    write_pair(directory, "ca", &certificate.pem(), &key.serialize_pem())
}

/// Issues a certificate for `identity` with the CA in `directory`. Returns its path.
pub(crate) fn issue_certificate(
    directory: &Path,
    identity: &Identity,
    valid_days: u32,
) -> Result<PathBuf, PkiError> {
    let (certificate, key) = make_certificate(directory, identity, valid_days)?;
    write_pair(directory, &file_stem(identity), &certificate, &key)
}

/// How the files of an owner are called, without their extension.
pub(crate) fn file_stem(owner: &Identity) -> String {
    format!("{}-{}", owner.role, owner.name)
}

/// Creates a certificate with the CA in `directory`. Returns it and its key, both in PEM.
pub(crate) fn make_certificate(
    directory: &Path,
    identity: &Identity,
    valid_days: u32,
) -> Result<(String, String), PkiError> {
    let key = KeyPair::generate_for(KEY_TYPE)?;
    Ok((certify(directory, identity, &key, valid_days)?.pem(), key.serialize_pem()))
}

/// Signs a request for this owner, and records the certificate. Returns it in PEM.
pub(super) fn sign_request(
    directory: &Path,
    csr: &Csr,
    owner: &Identity,
    valid_days: u32,
) -> Result<String, PkiError> {
    let certificate =
        certify(directory, owner, &SubjectPublicKeyInfo::from_der(&csr.public_key)?, valid_days)?;
    let facts = facts_of(certificate.der()).map_err(|error| PkiError::unreadable(directory, error))?;
    record(directory, owner, &facts.serial, &certificate.pem())?;
    Ok(certificate.pem())
}

/// Keeps a certificate whose key is elsewhere, so that it can be revoked by its owner's name.
pub(super) fn record(directory: &Path, owner: &Identity, serial: &str, pem: &str) -> Result<(), PkiError> {
    let path = directory.join(format!("{}.{serial}.pem", file_stem(owner)));
    Ok(replace_all(directory, &[NewFile { path, mode: 0o644, text: pem }])?)
}

/// The serial number follows from the public key. So a key whose certificate is revoked never gets a valid one.
fn certify(
    directory: &Path,
    identity: &Identity,
    key: &impl PublicKeyData,
    valid_days: u32,
) -> Result<Certificate, PkiError> {
    let issuer = read_authority(directory)?;
    let mut parameters = CertificateParams::new(vec![identity.dns_name()])?;
    for uri in identity.uri_names() {
        parameters.subject_alt_names.push(SanType::URI(uri.try_into()?));
    }
    set_subject_and_time(&mut parameters, &identity.name, valid_days);
    parameters.use_authority_key_identifier_extension = true;
    parameters.key_usages = vec![KeyUsagePurpose::DigitalSignature];
    parameters.extended_key_usages =
        vec![ExtendedKeyUsagePurpose::ClientAuth, ExtendedKeyUsagePurpose::ServerAuth];
    Ok(parameters.signed_by(key, &issuer)?)
}

/// The CA in this directory, with its list.
pub(super) fn read_trust(directory: &Path) -> Result<Trust, PkiError> {
    let path = directory.join("ca.pem");
    Trust::parse(&path, read_file(&path)?.as_bytes(), &[]).map_err(|error| PkiError::unreadable(&path, error))
}

fn set_subject_and_time(parameters: &mut CertificateParams, common_name: &str, valid_days: u32) {
    let mut subject = DistinguishedName::new();
    subject.push(DnType::CommonName, common_name);
    parameters.distinguished_name = subject;
    let now = OffsetDateTime::now_utc();
    parameters.not_before = now - CLOCK_TOLERANCE;
    parameters.not_after = now + Duration::days(i64::from(valid_days));
}

pub(crate) fn read_authority(directory: &Path) -> Result<Issuer<'static, KeyPair>, PkiError> {
    let read = |name: &str| {
        let path = directory.join(name);
        read_text(&path, PEM_BYTES_MAX).map_err(|source| PkiError::Read { path, source })
    };
    let unusable = |name: &str, problem| PkiError::Authority { path: directory.join(name), problem };
    let certificate = read("ca.pem")?;
    let key = KeyPair::from_pem(&read("ca.key")?)
        .map_err(|_| unusable("ca.key", "it contains no supported private key in PEM format"))?;
    crate::base::git_ignore::protect(directory);
    let issuer = Issuer::from_ca_cert_pem(&certificate, key)
        .map_err(|_| unusable("ca.pem", "it contains no supported certificate in PEM format"))?;
    // With the key of another CA, signing succeeds, but no process accepts the result.
    let trial = CertificateParams::default().signed_by(issuer.key(), &issuer)?;
    let first = certificates_in(certificate.as_bytes()).ok().and_then(|found| found.into_iter().next());
    if first.is_some_and(|first| is_issued_by(trial.der(), &first).is_ok_and(|issued| issued)) {
        return Ok(issuer);
    }
    let problem = "it does not belong to the first certificate in ca.pem; use both files of one CA";
    Err(unusable("ca.key", problem))
}

pub(crate) fn read_file(path: &Path) -> Result<String, PkiError> {
    let text =
        read_text(path, PEM_BYTES_MAX).map_err(|source| PkiError::Read { path: path.to_owned(), source })?;
    Ok(text.as_str().to_owned())
}

pub(super) fn write_pair(dir: &Path, stem: &str, pem: &str, key: &str) -> Result<PathBuf, PkiError> {
    let path = dir.join(format!("{stem}.pem"));
    let key = NewFile { path: dir.join(format!("{stem}.key")), mode: 0o600, text: key };
    create_all(dir, &[key, NewFile { path: path.clone(), mode: 0o644, text: pem }])?;
    Ok(path)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::test_disk::assert_synced;

    #[test]
    fn a_power_cut_loses_no_ca_and_no_certificate() {
        let scratch = tempfile::tempdir().unwrap();
        let directory = scratch.path().join("new/pki");
        create_authority(&directory, 1).unwrap();
        assert_synced(scratch.path());
        let identity = Identity::new("alpha", interlock_proto::Role::Signer).unwrap();
        issue_certificate(&directory, &identity, 1).unwrap();
        assert_synced(scratch.path());
    }

    #[test]
    fn the_broken_file_of_a_ca_is_named_in_plain_words() {
        for (name, what) in [("ca.key", "private key"), ("ca.pem", "certificate")] {
            let scratch = tempfile::tempdir().unwrap();
            create_authority(scratch.path(), 1).unwrap();
            std::fs::write(scratch.path().join(name), "broken").unwrap();
            let error = read_authority(scratch.path()).map(drop).unwrap_err().to_string();
            let expected =
                format!("{name}: not usable as a CA: it contains no supported {what} in PEM format");
            assert!(error.ends_with(&expected), "{error}");
        }
    }

    #[test]
    fn the_key_of_another_ca_is_refused() {
        let scratch = tempfile::tempdir().unwrap();
        let [one, other] = ["one", "other"].map(|name| scratch.path().join(name));
        create_authority(&one, 1).unwrap();
        create_authority(&other, 1).unwrap();
        std::fs::copy(other.join("ca.key"), one.join("ca.key")).unwrap();
        let error = read_authority(&one).map(drop).unwrap_err().to_string();
        assert!(error.contains("ca.key: not usable as a CA: it does not belong"), "{error}");
    }
}
