//! Reads certificates: their owner, number and dates.

use crate::damage::{self, RESTORE};
use interlock_proto::{Identity, IdentityError};
use sha2::{Digest as _, Sha256};
use tokio_rustls::rustls::pki_types::CertificateDer;
use tokio_rustls::rustls::pki_types::pem::PemObject as _;
use x509_parser::extensions::GeneralName;
use x509_parser::prelude::{FromDer as _, X509Certificate};

/// Why a certificate has no identity.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum OwnerError {
    #[error("malformed: {0}; {remedy}", remedy = RESTORE)]
    Malformed(String),
    #[error("it has no DNS name")]
    NoName,
    /// Its DNS names are not of the form `<name>.<role>.interlock`.
    #[error("it has no identity: {0}")]
    NotOurs(IdentityError),
}

/// The content of a certificate. Nothing here is verified.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CertificateFacts {
    /// The identity. It is an error for a CA, for example.
    pub owner: Result<Identity, OwnerError>,
    /// Its common name, or its complete subject if it has none.
    pub subject: String,
    /// Serial number in lower-case hex, without colons.
    pub serial: String,
    /// SHA-256 of the certificate, lower-case hex.
    pub fingerprint: String,
    /// Start of its validity, in seconds since 1970.
    pub from_unix_seconds: i64,
    /// End of its validity, in seconds since 1970.
    pub until_unix_seconds: i64,
    /// Whether it is a CA.
    pub is_authority: bool,
}

fn parse(der: &[u8]) -> Result<X509Certificate<'_>, OwnerError> {
    match X509Certificate::from_der(der) {
        Ok(([], certificate)) => Ok(certificate),
        Ok((rest, _)) => Err(OwnerError::Malformed(format!("{} bytes follow it", rest.len()))),
        Err(_) => Err(OwnerError::Malformed(damage::CERTIFICATE.to_owned())),
    }
}

/// Whether this CA has issued a certificate. Both are in DER.
pub fn is_issued_by(certificate: &[u8], authority: &[u8]) -> Result<bool, OwnerError> {
    let (certificate, authority) = (parse(certificate)?, parse(authority)?);
    let is_named = certificate.issuer().as_raw() == authority.subject().as_raw();
    Ok(is_named && certificate.verify_signature(Some(authority.public_key())).is_ok())
}

/// Reads the owner from a certificate in DER.
pub fn owner_of(der: &[u8]) -> Result<Identity, OwnerError> {
    owner(&parse(der)?)
}

fn owner(certificate: &X509Certificate<'_>) -> Result<Identity, OwnerError> {
    let names = certificate
        .subject_alternative_name()
        .map_err(|_| OwnerError::Malformed("its list of names is damaged".to_owned()))?;
    let mut dns_names = Vec::new();
    let mut uris = Vec::new();
    for name in names.iter().flat_map(|extension| &extension.value.general_names) {
        match name {
            GeneralName::DNSName(name) => dns_names.push(*name),
            GeneralName::URI(uri) => uris.push(*uri),
            _ => {}
        }
    }
    if let Some(limited) = Identity::from_limited_names(&dns_names, &uris).map_err(OwnerError::NotOurs)? {
        return Ok(limited);
    }

    let mut wrong = OwnerError::NoName;
    for name in dns_names {
        match Identity::from_dns_name(name) {
            Ok(identity) => return Ok(identity),
            Err(error) => wrong = OwnerError::NotOurs(error),
        }
    }
    Err(wrong)
}

/// Reads all facts from a certificate in DER.
pub fn facts_of(der: &[u8]) -> Result<CertificateFacts, OwnerError> {
    let certificate = parse(der)?;
    let subject = certificate.subject();
    let common_name = subject.iter_common_name().find_map(|name| name.as_str().ok());
    Ok(CertificateFacts {
        owner: owner(&certificate),
        subject: common_name.map_or_else(|| subject.to_string(), str::to_owned),
        serial: hex::encode(certificate.raw_serial()),
        fingerprint: hex::encode(Sha256::digest(der)),
        from_unix_seconds: certificate.validity().not_before.timestamp(),
        until_unix_seconds: certificate.validity().not_after.timestamp(),
        is_authority: certificate.is_ca(),
    })
}

/// The certificates in a PEM text, in DER.
pub fn certificates_in(pem: &[u8]) -> Result<Vec<Vec<u8>>, OwnerError> {
    CertificateDer::pem_slice_iter(pem)
        .map(|found| {
            found.map(|der| der.to_vec()).map_err(|error| OwnerError::Malformed(damage::of_pem(&error)))
        })
        .collect()
}
