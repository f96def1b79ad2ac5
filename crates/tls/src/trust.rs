//! The trusted CAs and their revocation lists.

use crate::damage::{self, RESTORE};
use crate::error::TlsError;
use crate::expiry::{Expiry, Of};
use crate::owner::facts_of;
use sha2::{Digest as _, Sha256};
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Arc;
use tokio_rustls::rustls::RootCertStore;
use tokio_rustls::rustls::pki_types::pem::PemObject as _;
use tokio_rustls::rustls::pki_types::{CertificateDer, CertificateRevocationListDer};
use x509_parser::prelude::{CertificateRevocationList, FromDer as _, X509Certificate};

/// One entry of a revocation list.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RevokedSerial {
    /// Serial number of the certificate, lower-case hex.
    pub serial: String,
    /// When it was revoked, seconds since 1970.
    pub at_unix_seconds: i64,
}

/// What one trusted CA has revoked. A CA without a list has number 0 and no serial numbers.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AuthorityList {
    /// SHA-256 of the CA's name and public key, in hex. These two decide which certificates it makes valid, so a
    /// renewed certificate of the CA has the same value.
    pub authority: String,
    /// The number of the list, or `u64::MAX` if it is higher.
    pub number: u64,
    /// Lower-case hex.
    pub serials: BTreeSet<String>,
}

/// The trusted CAs from one file.
pub(crate) struct Trust {
    pub(crate) roots: Arc<RootCertStore>,
    pub(crate) lists: Vec<CertificateRevocationListDer<'static>>,
    /// The number of each CA's list, by the CA's name in DER. Numbers are big-endian without leading zeros.
    pub(crate) numbers: BTreeMap<Vec<u8>, Vec<u8>>,
    /// Names of the CAs, in DER.
    authorities: Vec<Vec<u8>>,
    pub(crate) revoked: usize,
    /// One entry for each CA.
    pub(crate) by_authority: Vec<AuthorityList>,
    pub(crate) expiry: Expiry,
}

/// The newest list of a CA. Older lists in the same file are ignored.
struct InForce {
    number: Vec<u8>,
    revoked: usize,
    content: AuthorityList,
    list: CertificateRevocationListDer<'static>,
}

impl Trust {
    /// Parses the text of a file. Every list in it must be signed by a CA in it.
    pub(crate) fn parse(path: &Path, pem: &[u8]) -> Result<Self, TlsError> {
        let malformed = |what, reason: String| TlsError::Malformed { what, path: path.to_owned(), reason };
        let authority = || malformed("CA certificate", damage::CERTIFICATE.to_owned());
        let list = |reason: String| malformed("revocation list", reason);
        let (mut roots, mut certificates) = (RootCertStore::empty(), Vec::new());
        let mut first_expiry = i64::MAX;
        for certificate in CertificateDer::pem_slice_iter(pem) {
            // The damaged block may also be a revocation list.
            let certificate = certificate.map_err(|error| malformed("CA file", damage::of_pem(&error)))?;
            let facts = facts_of(&certificate).map_err(|_| authority())?;
            first_expiry = first_expiry.min(facts.until_unix_seconds);
            roots.add(certificate.clone()).map_err(|_| authority())?;
            certificates.push(certificate);
        }
        let parsed: Vec<X509Certificate<'_>> = certificates
            .iter()
            .map(|der| X509Certificate::from_der(der).map(|(_, parsed)| parsed))
            .collect::<Result<_, _>>()
            .map_err(|_| authority())?;
        let mut newest: BTreeMap<Vec<u8>, InForce> = BTreeMap::new();
        for der in lists_in(pem).map_err(list)? {
            let parsed_list = parse_list(&der).map_err(list)?;
            let issuer = parsed_list.issuer().as_raw();
            let signer = parsed.iter().find(|authority| {
                authority.subject().as_raw() == issuer
                    && parsed_list.verify_signature(authority.public_key()).is_ok()
            });
            let Some(signer) = signer else { return Err(TlsError::ForeignList { path: path.to_owned() }) };
            let content = AuthorityList::of(signer, Some(&parsed_list));
            let revoked = parsed_list.iter_revoked_certificates().count();
            let number = parsed_list.crl_number().map_or_else(Vec::new, |number| number.to_bytes_be());
            // Keep only one list per CA, because the verifier uses the first one that it finds.
            if newest.get(issuer).is_none_or(|known| is_newer(&number, &known.number)) {
                newest.insert(issuer.to_vec(), InForce { number, revoked, content, list: der.clone() });
            }
        }
        let revoked = newest.values().map(|list| list.revoked).sum();
        let lists = newest.values().map(|list| list.list.clone()).collect();
        let in_force = |authority| {
            let empty = AuthorityList::of(authority, None);
            let mut contents = newest.values().map(|list| &list.content);
            contents.find(|content| content.authority == empty.authority).cloned().unwrap_or(empty)
        };
        let by_authority = parsed.iter().map(in_force).collect();
        let numbers = newest.into_iter().map(|(issuer, list)| (issuer, list.number)).collect();
        let authorities = parsed.iter().map(|authority| authority.subject().as_raw().to_vec()).collect();
        let expiry = Expiry { of: Of::Authority, at_unix_seconds: first_expiry };
        Ok(Self { roots: Arc::new(roots), lists, numbers, authorities, revoked, by_authority, expiry })
    }

    /// Refuses a file whose revocation lists are older than the known ones, because it would trust revoked certificates
    /// again. `known`: the number of the newest list of each CA.
    pub(crate) fn check_lists(
        &self,
        path: &Path,
        known: &BTreeMap<Vec<u8>, Vec<u8>>,
    ) -> Result<(), TlsError> {
        for (issuer, known) in known {
            // A CA that is not trusted needs no list.
            if !self.authorities.contains(issuer) {
                continue;
            }
            let found = self.numbers.get(issuer);
            if found.is_none_or(|found| is_newer(known, found)) {
                return Err(TlsError::ListWentBack {
                    path: path.to_owned(),
                    known: hex::encode(known),
                    found: found.map_or_else(|| "none".to_owned(), hex::encode),
                });
            }
        }
        Ok(())
    }
}

impl AuthorityList {
    fn of(authority: &X509Certificate<'_>, list: Option<&CertificateRevocationList<'_>>) -> Self {
        let key = &authority.public_key().subject_public_key.data;
        let digest = Sha256::new().chain_update(authority.subject().as_raw()).chain_update(key).finalize();
        let number = list.and_then(CertificateRevocationList::crl_number);
        let entries = list.into_iter().flat_map(CertificateRevocationList::iter_revoked_certificates);
        Self {
            authority: hex::encode(digest),
            number: number.map_or(0, |number| u64::try_from(number).unwrap_or(u64::MAX)),
            serials: entries.map(|entry| hex::encode(entry.raw_serial())).collect(),
        }
    }
}

/// The revocation lists in a PEM text.
fn lists_in(pem: &[u8]) -> Result<Vec<CertificateRevocationListDer<'static>>, String> {
    let lists = CertificateRevocationListDer::pem_slice_iter(pem).collect::<Result<Vec<_>, _>>();
    let lists = lists.map_err(|error| damage::of_pem(&error))?;
    // The library skips a block without a correct BEGIN line. Its revocations would be lost.
    let text = String::from_utf8_lossy(pem);
    let markers = text.matches("X509 CRL-----").count();
    if markers > 2 * lists.len() {
        return Err("a revocation list has a damaged BEGIN or END line".to_owned());
    }
    Ok(lists)
}

fn parse_list(der: &[u8]) -> Result<CertificateRevocationList<'_>, String> {
    match CertificateRevocationList::from_der(der) {
        Ok(([], list)) => Ok(list),
        _ => Err(damage::LIST.to_owned()),
    }
}

/// Whether `number` is larger than `than`.
fn is_newer(number: &[u8], than: &[u8]) -> bool {
    let significant =
        |bytes: &[u8]| bytes.iter().position(|byte| *byte != 0).map_or(0, |at| bytes.len() - at);
    let (left, right) = (significant(number), significant(than));
    (left, &number[number.len() - left..]) > (right, &than[than.len() - right..])
}

/// The entries of all revocation lists in a PEM text, and the highest of their numbers.
///
/// # Errors
/// A text that says what is wrong with a list, and what to do.
pub fn revoked_in(pem: &[u8]) -> Result<(Vec<RevokedSerial>, u64), String> {
    let (mut entries, mut newest) = (Vec::new(), 0);
    let with_remedy = |cause: String| format!("{cause}; {RESTORE}");
    for der in lists_in(pem).map_err(with_remedy)? {
        let list = parse_list(&der).map_err(with_remedy)?;
        entries.extend(list.iter_revoked_certificates().map(|entry| RevokedSerial {
            serial: hex::encode(entry.raw_serial()),
            at_unix_seconds: entry.revocation_date.timestamp(),
        }));
        let number = list.crl_number().map_or(Some(0), |number| u64::try_from(number).ok());
        let too_high =
            "the number of a revocation list does not fit 64 bits; use the tool that made this list";
        newest = newest.max(number.ok_or(too_high)?);
    }
    Ok((entries, newest))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_of_lists_compare_as_numbers() {
        assert!(is_newer(&[1], &[]));
        assert!(is_newer(&[1, 0], &[255]));
        assert!(is_newer(&[0, 2], &[1]));
        assert!(!is_newer(&[0, 1], &[1]));
        assert!(!is_newer(&[], &[0]));
    }
}
