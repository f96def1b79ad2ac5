//! Certificates for the tests of all crates. Only tests enable this module, so it may panic.
//!
//! It is not in `interlock-testkit`, because `cargo xtask` would then have to build the certificate libraries.
#![allow(clippy::unwrap_used, reason = "only tests use it")]

use crate::{TlsFiles, certificates_in};
use interlock_proto::Identity;
use rcgen::{
    BasicConstraints, CertificateParams, CertificateRevocationListParams, CertifiedIssuer, DnType, IsCa,
    KeyIdMethod, KeyPair, KeyUsagePurpose, RevokedCertParams, SanType, SerialNumber, SignatureAlgorithm,
};
use std::io::Write as _;
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

const DAY: Duration = Duration::from_secs(24 * 60 * 60);

/// A CA in memory.
pub struct Authority {
    pub issuer: CertifiedIssuer<'static, KeyPair>,
}

/// A certificate with its key.
pub struct Issued {
    pub certificate: rcgen::Certificate,
    pub key: KeyPair,
}

impl Authority {
    #[allow(clippy::new_without_default, reason = "each one has a new key")]
    pub fn new() -> Self {
        Self::named("first")
    }

    pub fn named(name: &str) -> Self {
        Self::with(&rcgen::PKCS_ECDSA_P256_SHA256, |params| {
            params.distinguished_name.push(DnType::CommonName, name);
            params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
        })
    }

    /// The certificates that it signs have keys of the same algorithm.
    pub fn with(algorithm: &'static SignatureAlgorithm, change: impl FnOnce(&mut CertificateParams)) -> Self {
        let mut params = CertificateParams::default();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        change(&mut params);
        Self {
            issuer: CertifiedIssuer::self_signed(params, KeyPair::generate_for(algorithm).unwrap()).unwrap(),
        }
    }

    /// Issues a certificate for host names or IP addresses. By default, it is valid for centuries.
    pub fn sign(&self, names: &[&str], change: impl FnOnce(&mut CertificateParams)) -> Issued {
        let names: Vec<String> = names.iter().map(|name| (*name).to_owned()).collect();
        let mut params = CertificateParams::new(names).unwrap();
        change(&mut params);
        let key = KeyPair::generate_for(self.issuer.key().algorithm()).unwrap();
        Issued { certificate: params.signed_by(&key, &self.issuer).unwrap(), key }
    }

    /// A revocation list as PEM, for these certificates as PEM.
    pub fn revocation_list(&self, number: u64, revoked: impl Iterator<Item = String>) -> String {
        let now = SystemTime::now();
        let entry = |pem: String| {
            let certificates = certificates_in(pem.as_bytes()).unwrap();
            let (_, certificate) = x509_parser::parse_x509_certificate(&certificates[0]).unwrap();
            RevokedCertParams {
                serial_number: SerialNumber::from_slice(certificate.raw_serial()),
                revocation_time: now.into(),
                reason_code: None,
                invalidity_date: None,
            }
        };
        let list = CertificateRevocationListParams {
            this_update: now.into(),
            next_update: (now + DAY).into(),
            crl_number: SerialNumber::from(number),
            issuing_distribution_point: None,
            revoked_certs: revoked.map(entry).collect(),
            key_identifier_method: KeyIdMethod::Sha256,
        };
        list.signed_by(&self.issuer).unwrap().pem().unwrap()
    }
}

/// A CA whose certificates and keys are files. They have the same names as those of `interlock pki issue`.
pub struct CaDirectory {
    directory: PathBuf,
    pub authority: Authority,
}

impl CaDirectory {
    pub fn new(directory: &Path) -> Self {
        Self::with(directory, Authority::new())
    }

    pub fn with(directory: &Path, authority: Authority) -> Self {
        std::fs::create_dir_all(directory).unwrap();
        std::fs::write(directory.join("ca.pem"), authority.issuer.pem()).unwrap();
        Self { directory: directory.to_owned(), authority }
    }

    /// Issues a certificate that is valid for a year.
    pub fn issue(&self, identity: &Identity) -> TlsFiles {
        let stem = format!("{}-{}", identity.role, identity.name);
        self.issue_to(&identity.dns_name(), identity.uri_names(), &stem, SystemTime::now() + 365 * DAY)
    }

    pub fn issue_for_name(&self, name: &str, stem: &str) -> TlsFiles {
        self.issue_until(name, stem, 365 * DAY)
    }

    /// Issues a certificate that expires after `valid`.
    pub fn issue_until(&self, name: &str, stem: &str, valid: Duration) -> TlsFiles {
        self.issue_to(name, Vec::new(), stem, SystemTime::now() + valid)
    }

    /// Issues an expired certificate. It expired a minute ago, because a certificate is valid until the end of its last
    /// second (RFC 5280, 4.1.2.5). A fast machine would still accept one that expires now.
    pub fn issue_expired(&self, name: &str, stem: &str) -> TlsFiles {
        self.issue_to(name, Vec::new(), stem, SystemTime::now() - Duration::from_secs(60))
    }

    fn issue_to(&self, name: &str, uris: Vec<String>, stem: &str, end: SystemTime) -> TlsFiles {
        let issued = self.authority.sign(&[name], |params| {
            params.distinguished_name.push(DnType::CommonName, stem);
            params
                .subject_alt_names
                .extend(uris.into_iter().map(|uri| SanType::URI(uri.try_into().unwrap())));
            params.not_before = (SystemTime::now() - DAY).into();
            params.not_after = end.into();
        });
        self.write(stem, &issued)
    }

    /// Writes `<stem>.pem` and `<stem>.key`.
    pub fn write(&self, stem: &str, issued: &Issued) -> TlsFiles {
        let files = TlsFiles {
            ca: self.directory.join("ca.pem"),
            cert: self.directory.join(format!("{stem}.pem")),
            key: self.directory.join(format!("{stem}.key")),
        };
        std::fs::write(&files.cert, issued.certificate.pem()).unwrap();
        write_private(&files.key, &issued.key.serialize_pem());
        files
    }

    /// Writes a revocation list next to the CA certificate, for all nodes and clients that use it.
    pub fn revoke(&self, number: u64, revoked: &[&TlsFiles]) {
        let certificates = revoked.iter().map(|files| std::fs::read_to_string(&files.cert).unwrap());
        let list = self.authority.revocation_list(number, certificates);
        let draft = self.directory.join("ca.pem.new");
        std::fs::write(&draft, self.authority.issuer.pem() + &list).unwrap();
        std::fs::rename(draft, self.directory.join("ca.pem")).unwrap();
    }
}

/// Writes a file that only its owner can read.
pub fn write_private(path: &Path, text: &str) {
    let _absent = std::fs::remove_file(path);
    let mut file = std::fs::OpenOptions::new().write(true).create_new(true).mode(0o600).open(path).unwrap();
    file.write_all(text.as_bytes()).unwrap();
}
