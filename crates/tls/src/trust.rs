//! The trusted CAs, and all that they have revoked.
//!
//! Invariant: a certificate is revoked if any list of its CA has it. So neither an older list, nor the list of a second
//! administrator, takes a revocation back.

use crate::damage::{self, RESTORE};
use crate::error::TlsError;
use crate::expiry::{Expiry, Of};
use crate::owner::facts_of;
use crate::verifier::{Revoked, Verifier};
use sha2::{Digest as _, Sha256};
use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;
use tokio_rustls::rustls::pki_types::pem::PemObject as _;
use tokio_rustls::rustls::pki_types::{CertificateDer, CertificateRevocationListDer};
use tokio_rustls::rustls::{CertificateError, RootCertStore};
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
    /// The highest number of its lists, or `u64::MAX` if that is higher.
    pub number: u64,
    /// Lower-case hex.
    pub serials: BTreeSet<String>,
}

/// A revocation list that a trusted CA has signed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SignedList {
    pub id: u64,
    pub der: Vec<u8>,
    pub content: AuthorityList,
    /// The name of its CA, in DER.
    issuer: Vec<u8>,
}

/// The trusted CAs from one file, with the lists of that file and those that came in other ways.
#[derive(Debug)]
pub struct Trust {
    /// The certificates of the CAs, in DER.
    authorities: Vec<CertificateDer<'static>>,
    /// No list includes another one.
    lists: Vec<SignedList>,
    pub(crate) verifier: Arc<Verifier>,
    pub(crate) expiry: Expiry,
}

/// The ID of a revocation list in DER.
pub fn list_id(der: &[u8]) -> u64 {
    let digest: [u8; 32] = Sha256::digest(der).into();
    u64::from_be_bytes(std::array::from_fn(|at| digest[at]))
}

impl Trust {
    /// Parses the text of a file. Every list in it must be signed by a CA in it. Of the `learned` lists, only those of
    /// these CAs count.
    pub fn parse(path: &Path, pem: &[u8], learned: &[Vec<u8>]) -> Result<Self, TlsError> {
        let malformed = |what, reason: String| TlsError::Malformed { what, path: path.to_owned(), reason };
        let damaged = || malformed("CA certificate", damage::CERTIFICATE.to_owned());
        let (mut roots, mut authorities) = (RootCertStore::empty(), Vec::new());
        let mut first_expiry = i64::MAX;
        for certificate in CertificateDer::pem_slice_iter(pem) {
            // The damaged block may also be a revocation list.
            let certificate = certificate.map_err(|error| malformed("CA file", damage::of_pem(&error)))?;
            first_expiry =
                first_expiry.min(facts_of(&certificate).map_err(|_| damaged())?.until_unix_seconds);
            roots.add(certificate.clone()).map_err(|_| damaged())?;
            authorities.push(certificate);
        }

        let mut lists = Vec::new();
        for der in lists_in(pem).map_err(|reason| malformed("revocation list", reason))? {
            parse_list(&der).map_err(|reason| malformed("revocation list", reason))?;
            let list = SignedList::verify(&der, &authorities);
            add(&mut lists, list.ok_or_else(|| TlsError::ForeignList { path: path.to_owned() })?);
        }
        for list in learned.iter().filter_map(|der| SignedList::verify(der, &authorities)) {
            add(&mut lists, list);
        }

        let mut revoked = Revoked::new();
        for list in &lists {
            revoked.entry(list.issuer.clone()).or_default().extend(list.content.serials.iter().cloned());
        }
        let verifier = Verifier::new(roots, revoked)
            .map_err(|_| malformed("CA file", "it has no complete certificate".to_owned()))?;
        let expiry = Expiry { of: Of::Authority, at_unix_seconds: first_expiry };
        Ok(Self { authorities, lists, verifier: Arc::new(verifier), expiry })
    }

    pub fn lists(&self) -> &[SignedList] {
        &self.lists
    }

    /// The lists in DER, without those that have one of these IDs.
    pub fn lists_beyond(&self, known: &[u64]) -> Vec<Vec<u8>> {
        self.lists.iter().filter(|list| !known.contains(&list.id)).map(|list| list.der.clone()).collect()
    }

    /// `None`: no trusted CA has signed these bytes.
    pub fn verify_list(&self, der: &[u8]) -> Option<SignedList> {
        SignedList::verify(der, &self.authorities)
    }

    /// Whether this is a list of a trusted CA that would change the lists in force.
    pub(crate) fn lacks(&self, der: &[u8]) -> bool {
        let id = list_id(der);
        if self.lists.iter().any(|known| known.id == id) {
            return false;
        }
        self.verify_list(der).is_some_and(|list| !self.lists.iter().any(|known| known.replaces(&list)))
    }

    /// Whether the first certificate of a PEM text is revoked.
    pub fn revokes(&self, certificate: &str) -> bool {
        let leaf = CertificateDer::from_pem_slice(certificate.as_bytes());
        leaf.is_ok_and(|leaf| self.verifier.check_unrevoked(&leaf) == Err(CertificateError::Revoked))
    }

    /// Whether a list of any of these CAs has this serial number.
    pub fn revokes_serial(&self, serial: &str) -> bool {
        self.lists.iter().any(|list| list.content.serials.contains(serial))
    }

    /// One entry for each CA, with the entries of all its lists.
    pub fn by_authority(&self) -> Vec<AuthorityList> {
        let mut all = Vec::new();
        for (_, certificate) in self.authorities.iter().flat_map(|der| X509Certificate::from_der(der)) {
            let mut union =
                AuthorityList { authority: authority_id(&certificate), number: 0, serials: BTreeSet::new() };
            for list in self.lists.iter().filter(|list| list.content.authority == union.authority) {
                union.number = union.number.max(list.content.number);
                union.serials.extend(list.content.serials.iter().cloned());
            }
            all.push(union);
        }
        all
    }
}

/// Keeps only the lists that no other one replaces. The result does not depend on the order of the lists.
fn add(lists: &mut Vec<SignedList>, new: SignedList) {
    if !new.content.serials.is_empty() && !lists.iter().any(|known| known.replaces(&new)) {
        lists.retain(|known| !new.replaces(known));
        lists.push(new);
        lists.sort_by_key(|list| list.id);
    }
}

impl SignedList {
    fn verify(der: &[u8], authorities: &[CertificateDer<'_>]) -> Option<Self> {
        let list = parse_list(der).ok()?;
        let issuer = list.issuer().as_raw();
        let mut authorities = authorities.iter().flat_map(|der| X509Certificate::from_der(der));
        let (_, signer) = authorities.find(|(_, authority)| {
            authority.subject().as_raw() == issuer && list.verify_signature(authority.public_key()).is_ok()
        })?;

        let content = AuthorityList {
            authority: authority_id(&signer),
            number: list.crl_number().map_or(0, |number| u64::try_from(number).unwrap_or(u64::MAX)),
            serials: list.iter_revoked_certificates().map(|entry| hex::encode(entry.raw_serial())).collect(),
        };
        Some(Self { id: list_id(der), der: der.to_vec(), content, issuer: issuer.to_vec() })
    }

    /// Whether the other list is not needed beside this one. Of two with the same entries, the newer one stays.
    pub fn replaces(&self, other: &Self) -> bool {
        let rank = |list: &Self| (list.content.serials.len(), list.content.number, list.id);
        self.content.authority == other.content.authority
            && rank(self) >= rank(other)
            && self.content.serials.is_superset(&other.content.serials)
    }

    pub fn pem(&self) -> String {
        crate::request::to_pem("X509 CRL", &self.der)
    }
}

fn authority_id(authority: &X509Certificate<'_>) -> String {
    let key = &authority.public_key().subject_public_key.data;
    hex::encode(Sha256::new().chain_update(authority.subject().as_raw()).chain_update(key).finalize())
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
